//! The metadata that kubectl has written into the templates of sets at event level 2 takes effect after the upgrade.

use std::path::Path;

use serde_json::Value;

use super::level_two::read;
use super::{recorded, unpacked};
use crate::harness::Cluster;
use crate::other_kinds::{ok, run};
use crate::templates::write_as_json;

const FIXTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/levels/2/templates");

/// The sets `huge` and `web`, as the Kubernetes API shows them now.
fn sets(cluster: &Cluster) -> Vec<Value> {
    let runtime = tokio::runtime::Runtime::new().expect("there are threads");
    runtime.block_on(read(cluster, &recorded(Path::new(FIXTURE), "sets.json")))
}

#[test]
fn new_claims_get_their_owners_and_both_apis_show_the_same() {
    let (_lock, cluster) = unpacked(Path::new(FIXTURE));
    cluster.up_again();
    let specs = |sets: &[Value]| sets.iter().map(|set| set["spec"].clone()).collect::<Vec<_>>();
    assert_eq!(specs(&sets(&cluster)), specs(&recorded(Path::new(FIXTURE), "sets.json")));
    assert_eq!(cluster.field("sts", "web", "/spec/template/metadata/name"), Some("second".into()));
    assert_eq!(cluster.list("controllerrevisions").len(), 3);

    ok(&cluster, "scale sts web --replicas=2");
    let owner = cluster.field("configmap", "owner", "/metadata/uid");
    assert_eq!(cluster.field("pvc", "data-web-1", "/metadata/ownerReferences/0/uid"), owner);
    assert_eq!(cluster.field("pvc", "data-web-0", "/metadata/ownerReferences"), None);

    ok(&cluster, "rollout undo sts/web");
    assert_eq!(cluster.field("sts", "web", "/spec/template/metadata/name"), Some("first".into()));
}

#[test]
fn a_set_that_is_too_large_for_its_owners_is_named_and_can_be_scaled_down() {
    let (_lock, cluster) = unpacked(Path::new(FIXTURE));
    cluster.up_again();
    let owners = "/spec/volumeClaimTemplates/0/metadata/ownerReferences";
    let is_named = |line: &str| line.contains("stays without effect") && line.contains("huge");
    assert!(cluster.log("s1").lines().any(is_named), "{}", cluster.log("s1"));
    let said = run(&cluster, r#"patch sts huge --type=merge -p {"spec":{"minReadySeconds":1}}"#);
    assert!(said.code == Some(0) && said.stderr.contains("have no effect until"), "{said:#?}");
    for (replicas, has_effect) in [(19_000, false), (1, true)] {
        let mut set = sets(&cluster).remove(0);
        set["spec"]["replicas"] = replicas.into();
        let is_warned = write_as_json(&cluster, &set).concat().contains("have no effect until");
        assert_eq!([cluster.field("sts", "huge", owners).is_some(), !is_warned], [has_effect; 2], "{replicas}");
    }
    assert_eq!(cluster.field("sts", "huge", "/spec/template/metadata/name"), Some("first".into()));
}
