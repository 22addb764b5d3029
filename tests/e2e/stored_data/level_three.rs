//! The fixture of event level 3 opens whole, and the metadata in the templates of its sets keeps its effect.

use std::path::Path;

use serde_json::Value;

use super::{recorded, restore, unpacked};
use crate::harness::Cluster;
use crate::other_kinds::ok;

const FIXTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/levels/3");

#[track_caller]
fn templates_keep_their_metadata_and_its_effect(cluster: &Cluster) {
    let expected = recorded(Path::new(FIXTURE), "sets.json").remove(0);
    let expected = expected["items"].as_array().expect("a list has items");
    // With the same revision, no pod is replaced.
    let lasting = |set: &Value| [set["spec"].clone(), set["status"]["updateRevision"].clone()];
    assert_eq!(Vec::from_iter(cluster.list("sts").iter().map(lasting)), Vec::from_iter(expected.iter().map(lasting)));

    let keeper = cluster.field("configmap", "keeper", "/metadata/uid").expect("the owner is there");
    for set in ["owned", "typed"] {
        ok(cluster, &format!("scale sts {set} --replicas=2"));
        let owner = || cluster.field("pvc", &format!("data-{set}-1"), "/metadata/ownerReferences/0/uid");
        cluster.wait("the new claim has the owner of its template", || owner().as_ref() == Some(&keeper));
    }
}

#[test]
fn a_data_directory_opens_whole() {
    let (_lock, cluster) = unpacked(Path::new(FIXTURE));
    cluster.up_again();
    templates_keep_their_metadata_and_its_effect(&cluster);
}

#[test]
fn a_backup_is_restored() {
    let (_lock, cluster) = unpacked(Path::new(FIXTURE));
    restore(&cluster, Path::new(FIXTURE));
    templates_keep_their_metadata_and_its_effect(&cluster);
}
