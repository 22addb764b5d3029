//! The metadata that kubectl has written into the templates of sets at event level 2 takes effect after the upgrade.

use std::path::Path;

use serde_json::Value;

use super::{read, recorded, unpacked};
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
    // With the same revision, no pod is replaced.
    let lasting = |set: &Value| [set["spec"].clone(), set["status"]["updateRevision"].clone()];
    let [found, expected] = [sets(&cluster), recorded(Path::new(FIXTURE), "sets.json")];
    assert_eq!(Vec::from_iter(found.iter().map(lasting)), Vec::from_iter(expected.iter().map(lasting)));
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
fn a_set_that_is_too_large_for_its_owners_is_named_and_gets_them_after_a_scale_down() {
    let scale_as_json = |cluster: &Cluster, replicas: u32| {
        let mut set = sets(cluster).remove(0);
        set["spec"]["replicas"] = replicas.into();
        write_as_json(cluster, &set).concat()
    };
    for is_typed in [false, true] {
        let (_lock, cluster) = unpacked(Path::new(FIXTURE));
        cluster.up_again();
        let is_named = |line: &str| line.contains("stays without effect") && line.contains("huge");
        assert!(cluster.log("s1").lines().any(is_named), "{}", cluster.log("s1"));
        let owners = || cluster.field("sts", "huge", "/spec/volumeClaimTemplates/0/metadata/ownerReferences");

        // gRPC does not show the owners, so an apply without them changes nothing of the spec.
        cluster.file("shown.yaml", &ok(&cluster, "get sts huge -o yaml"));
        let said = run(&cluster, "apply -f shown.yaml");
        assert!(said.code == Some(0) && said.stderr.contains("have no effect until"), "{said:#?}");
        assert!(scale_as_json(&cluster, 19_000).contains("have no effect until"));
        assert_eq!(owners(), None);

        if is_typed {
            ok(&cluster, "scale sts huge --replicas=1");
        } else {
            assert!(!scale_as_json(&cluster, 1).contains("have no effect until"));
        }
        assert!(owners().is_some(), "over gRPC: {is_typed}");
        assert_eq!(cluster.field("sts", "huge", "/spec/template/metadata/name"), Some("first".into()));
    }
}
