//! A cluster without the driver, and the parts of CSI that Holdfast lacks.

use serde_json::json;

use super::{DRIVER, apply, claim, guest, replace_class, wait_shown};
use crate::harness::{Cluster, SMALL};
use crate::other_kinds::{ok, run};

const SOURCE: &str = "dataSource: {apiGroup: snapshot.storage.k8s.io, kind: VolumeSnapshot, name: nightly}";
const CAPACITY: &str =
    "{apiVersion: storage.k8s.io/v1, kind: CSIStorageCapacity, metadata: {name: free}, storageClassName: csi-fs-sc}";

#[test]
fn a_missing_driver_and_unsupported_features_are_named() {
    let cluster = Cluster::up_with(&SMALL);
    replace_class(&cluster, "");
    apply(&cluster, &claim("restored", &format!("storageClassName: csi-fs-sc, {SOURCE}")));
    wait_shown(&cluster, "why pvc/restored", &format!("needs volume driver {DRIVER}"));
    assert_eq!(cluster.field("pvc", "restored", "/status/phase"), Some(json!("Pending")));
    assert_eq!(cluster.field("pvc", "restored", "/spec/dataSource/name"), Some(json!("nightly")));

    for (manifest, name, reason) in [
        (claim("built-in", &format!("storageClassName: standard, {SOURCE}")), "dataSource", "needs a CSI driver"),
        (
            claim("block", "storageClassName: csi-fs-sc, volumeMode: Block"),
            "volumeMode",
            "every volume is a file system",
        ),
        (guest(&format!("csi: {{driver: {DRIVER}}}")), "csi", "no inline volumes"),
        (CAPACITY.to_owned(), "CSIStorageCapacity", "is skipped"),
    ] {
        cluster.file("refused.yaml", &manifest);
        let said = run(&cluster, "apply -f refused.yaml");
        assert!(
            said.code == Some(1) && said.stderr.contains(name) && said.stderr.contains(reason),
            "{name}: {said:#?}"
        );
    }
    assert_eq!(cluster.list("pvc").len(), 1);
    assert!(cluster.list("pv").is_empty());
}

#[test]
fn a_volume_that_is_applied_with_the_uid_of_a_former_claim_is_not_released() {
    let cluster = Cluster::up_with(&SMALL);
    replace_class(&cluster, "");
    let manifest = claim("data", "storageClassName: csi-fs-sc");
    apply(&cluster, &manifest);
    let uid = cluster.field("pvc", "data", "/metadata/uid").unwrap();
    ok(&cluster, "delete pvc data");
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "pv"},
        "spec": {"storageClassName": "csi-fs-sc", "accessModes": ["ReadWriteOncePod"], "capacity": {"storage": "16Mi"},
            "persistentVolumeReclaimPolicy": "Delete", "claimRef": {"namespace": "default", "name": "data", "uid": uid},
            "csi": {"driver": DRIVER, "volumeHandle": "a"}}});
    for _ in 0..2 {
        apply(&cluster, &volume.to_string());
        assert_eq!(cluster.field("pv", "pv", "/status/phase"), Some(json!("Available")));
    }
    apply(&cluster, &manifest);
    cluster
        .wait("the new claim has the volume", || cluster.field("pvc", "data", "/spec/volumeName") == Some(json!("pv")));
}
