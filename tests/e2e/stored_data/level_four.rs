//! The fixture of event level 4 opens whole, and its objects keep their effect.

use std::path::Path;

use super::{has_every_event, has_every_kubernetes_object, lost, recorded, restore, unpacked, values};
use crate::harness::Cluster;
use crate::other_kinds::{ok, run, shows};

const FIXTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/levels/4");

#[track_caller]
fn objects_keep_their_effect(cluster: &Cluster) {
    has_every_kubernetes_object(cluster, &recorded(Path::new(FIXTURE), "objects.json"));
    for name in ["held", "forced"] {
        let note = ["exec", &format!("deploy/{name}"), "--", "sh", "-c", "cat $HOLDFAST_MOUNT_DATA/note"];
        cluster.wait("the volume has its file", || cluster.run(&note).stdout.trim_end() == name);
    }

    ok(cluster, "scale sts/gated --replicas=2");
    cluster.wait("the new pod waits for its gate", || run(cluster, "why gated-1").stdout.contains("example.com/open"));
    assert!(!cluster.is_ready("gated-1"));
    shows(cluster, "get pvc -l use=scratch", "gated-1-scratch");

    ok(cluster, "label node n1 place=attic");
    cluster
        .wait("the deadline ends the pod", || cluster.field("pod", "brief", "/status/phase") == Some("Failed".into()));

    ok(cluster, r#"patch -n ending configmap/guarded --type=merge -p {"metadata":{"finalizers":null}}"#);
    cluster.wait("the namespace ends", || cluster.get("namespace", "ending").is_none());
}

#[test]
fn a_data_directory_opens_whole() {
    let (_lock, cluster) = unpacked(Path::new(FIXTURE));
    // A start replaces the pods, so the holds, the former copy and the open gate are read from the files.
    let pods = values(&cluster.ok(&["--run", &cluster.data_dir(), "get", "pods", "-o", "json"]));
    let pods = pods[0]["items"].as_array().expect("a list has items");
    assert_eq!(lost(&recorded(Path::new(FIXTURE), "pods.json"), pods), [""; 0]);

    cluster.up_again();
    has_every_event(&cluster, Path::new(FIXTURE));
    objects_keep_their_effect(&cluster);
}

#[test]
fn a_backup_is_restored() {
    let (_lock, cluster) = unpacked(Path::new(FIXTURE));
    restore(&cluster, Path::new(FIXTURE));
    objects_keep_their_effect(&cluster);
}
