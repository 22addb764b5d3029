//! Faults that kubectl imposes and ends.

use super::driver::{Kubectl, assert_has};
use crate::harness::{Cluster, SHORT_LEASE, SMALL};
use serde_json::{Value, json};

fn faults(cluster: &Cluster) -> Vec<Value> {
    serde_json::from_str(&cluster.ok(&["fault", "list", "-o", "json"])).expect("it prints JSON")
}

#[test]
#[ignore = "needs kubectl"]
fn a_fault_lasts_as_long_as_its_object_and_follows_its_spec() {
    let cluster = Cluster::up_with(&[&SHORT_LEASE[..], &["--servers=1", "--nodes=2"]].concat());
    let kubectl = Kubectl::newest(&cluster);
    kubectl.fault("cut", "action: partition, target: n1");
    kubectl.wait("wait --for=condition=Ready=Unknown node/n1");
    kubectl.shows("get faults", &["cut partition n1 Active"]);
    assert_has(&cluster.ok(&["get", "faults"]), &["cut", "Active"]);

    kubectl.ok(r#"patch fault cut --type=merge -p {"spec":{"action":"kill","target":"n2"}}"#);
    kubectl.wait("wait --for=condition=Ready node/n1");
    kubectl.wait("wait --for=condition=Ready=Unknown node/n2");
    assert_eq!(kubectl.get("fault/cut")["status"]["targets"], json!(["n2"]));
    kubectl.ok("delete fault cut");
    assert_eq!(faults(&cluster), Vec::<Value>::new());
    kubectl.wait("wait --for=condition=Ready node/n2");
}

#[test]
#[ignore = "needs kubectl"]
fn a_fault_that_cannot_be_imposed_says_why_and_none_is_imposed_twice() {
    let cluster = Cluster::up_with(&SMALL);
    let kubectl = Kubectl::newest(&cluster);
    for (spec, why) in [("action: kill, target: leader", "needs a duration"), ("action: pause, target: n9", "n9")] {
        kubectl.apply(&format!(
            "{{apiVersion: holdfast.dev/v1, kind: Fault, metadata: {{name: wrong}}, spec: {{{spec}}}}}"
        ));
        kubectl.wait("wait --for=jsonpath={.status.phase}=Failed fault/wrong");
        kubectl.shows("get fault wrong", &[why]);
        kubectl.ok("delete fault wrong");
    }
    let frozen = "{apiVersion: holdfast.dev/v1, kind: Fault, metadata: {name: brief}, spec: {action: pause, target: s1, duration: 1s}}";
    kubectl.apply(frozen);
    kubectl.wait("wait --for=jsonpath={.status.phase}=Ended fault/brief");

    kubectl.fault("slow", "action: delay, target: n1, value: 5ms");
    let imposed = faults(&cluster);
    kubectl.ok("replace -f applied.yaml");
    kubectl.wait("wait --for=jsonpath={.metadata.finalizers[0]} fault/slow");
    assert_eq!(faults(&cluster)[0]["id"], imposed[0]["id"]);
    cluster.ok(&["down"]);
    cluster.up_again();
    kubectl.wait("wait --for=jsonpath={.status.phase}=Ended fault/slow");
    assert_eq!(faults(&cluster), Vec::<Value>::new());
}
