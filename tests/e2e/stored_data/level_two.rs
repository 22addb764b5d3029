//! The fixture of event level 2 opens whole, and its objects keep their effect.

use std::path::Path;

use super::{has_every_event, has_every_kubernetes_object, recorded, restore, unpacked};
use crate::harness::Cluster;

const FIXTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/levels/2");

#[track_caller]
fn has_every_object(cluster: &Cluster) {
    has_every_kubernetes_object(cluster, &recorded(Path::new(FIXTURE), "objects.json"));
    assert_eq!(cluster.field("node", "n3", "/spec/taints/0/key"), Some("noisy".into()));
    let note = ["exec", "-n", "shop", "store-0", "--", "sh", "-c", "cat $HOLDFAST_MOUNT_DATA/note"];
    cluster.wait("the volume has its file", || cluster.run(&note).stdout == "kept\n");
}

#[test]
fn a_data_directory_opens_whole_and_its_objects_keep_their_effect() {
    let (_lock, cluster) = unpacked(Path::new(FIXTURE));
    cluster.up_again();
    has_every_object(&cluster);
    has_every_event(&cluster, Path::new(FIXTURE));

    let too_large = ["patch", "-n", "shop", "widget/first", "--type=merge", "-p", r#"{"spec": {"size": 10}}"#];
    assert!(cluster.refused(&too_large).contains("spec.size"));
    cluster.ok(&["delete", "-n", "shop", "widget/first"]);
    cluster.ok(&["wait", "-n", "shop", "--for=delete", "configmap/owned"]);

    let released = r#"{"metadata": {"finalizers": null}}"#;
    cluster.ok(&["patch", "-n", "ending", "configmap/guarded", "--type=merge", "-p", released]);
    cluster.wait("the namespace ends", || cluster.get("namespace", "ending").is_none());
}

#[test]
fn a_backup_is_restored() {
    let (_lock, cluster) = unpacked(Path::new(FIXTURE));
    restore(&cluster, Path::new(FIXTURE));
    has_every_object(&cluster);
}
