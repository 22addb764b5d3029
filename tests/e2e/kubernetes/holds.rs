//! Pods on a node that is cut off, and the three exits of their hold, with kubectl.

use super::driver::{Kubectl, assert_has};
use crate::harness::{Cluster, SHORT_LEASE};
use crate::sets::brought;

const CONTRAST: &str = include_str!("../../../cluster-config/examples/contrast.yaml");
const WITH_CLAIM: &str = include_str!("manifests/deployment-with-claim.yaml");

fn up(agents: &str) -> Cluster {
    Cluster::up_with(&[&SHORT_LEASE[..], &["--servers=1", agents]].concat())
}

/// Cuts the node of a pod off until the pod is held. Returns the node and the pod's uid.
fn hold(kubectl: Kubectl<'_>, pod: &str) -> (String, String) {
    let cluster = kubectl.cluster;
    let (node, uid) = (cluster.node_of(pod), cluster.uid(pod));
    cluster.ok(&["fault", "partition", &node]);
    kubectl.wait(&format!("wait --for=condition=Held pod/{pod}"));
    (node, uid)
}

#[test]
#[ignore = "needs kubectl"]
fn a_held_pod_moves_only_after_one_of_the_three_exits() {
    const POD: &str = "sample-statefulset-0";
    // Each exit leaves a node behind.
    let cluster = up("--nodes=4");
    let kubectl = Kubectl::newest(&cluster);
    kubectl.apply(&brought::WEB.replace("replicas: 3", "replicas: 1").replace("csi-fs-sc", "standard"));
    cluster.wait_ready(&[POD]);
    let volume = kubectl.each("pvc", "spec.volumeName");
    let storage = format!("volume {} cannot refuse a writer that was left behind", volume[0]);
    let wait_moved = |node: &str, uid: &str| {
        cluster.wait("the pod is replaced", || cluster.is_replaced(POD, uid));
        assert_ne!(cluster.node_of(POD), node);
        assert_eq!(kubectl.each("pvc", "spec.volumeName"), volume);
    };

    let (node, uid) = hold(kubectl, POD);
    let warning = kubectl.warnings(&format!("delete pod {POD} --wait=false"));
    assert_has(&warning, &["Warning:", &node, "unreachable", "--force"]);
    let pod = kubectl.get(&format!("pod/{POD}"));
    assert!(pod["metadata"]["uid"] == uid && pod["metadata"]["deletionTimestamp"].is_string(), "{pod:#}");
    let warning = kubectl.warnings(&format!("delete pod {POD} --force --grace-period=0"));
    assert_has(&warning, &[&format!("may still run on node {node}"), &storage]);
    wait_moved(&node, &uid);

    kubectl.fails(&format!("delete node {}", cluster.node_of(POD)), "is Ready");
    let (node, uid) = hold(kubectl, POD);
    let warning = kubectl.warnings(&format!("delete node {node}"));
    assert_has(&warning, &[&format!("node {node} is gone"), &storage]);
    wait_moved(&node, &uid);

    let (node, uid) = hold(kubectl, POD);
    cluster.ok(&["fault", "restart", &node, "--new-boot"]);
    wait_moved(&node, &uid);
}

#[test]
#[ignore = "needs kubectl"]
fn only_a_pod_without_claims_gets_another_one_beside_it() {
    let cluster = up("--nodes=2");
    let kubectl = Kubectl::newest(&cluster);
    kubectl.apply(&[CONTRAST, WITH_CLAIM].join("---\n"));
    kubectl.wait("rollout status deploy/front deploy/keeper sts/store");
    assert_eq!(kubectl.each("pods", "spec.nodeName"), ["n1"; 3]);
    let names = kubectl.each("pods", "metadata.name");
    let (front, keeper) = (names[0].as_str(), names[1].as_str());

    cluster.ok(&["fault", "partition", "n1"]);
    kubectl.wait(&format!("wait --for=condition=Held pod {}", names.join(" ")));
    let running = "pods --field-selector=spec.nodeName=n2,status.phase=Running";
    cluster.wait("another pod runs", || kubectl.each(running, "metadata.labels.app") == ["front"]);
    kubectl.wait("rollout status deploy/front");
    assert_eq!(kubectl.each("pods", "metadata.labels.app"), ["front", "front", "keeper", "store"]);
    kubectl.shows("get deploy,sts", &["front 1/1", "keeper 0/1", "store 0/1"]);
    assert_has(&cluster.ok(&["why", front]), &["it has no claims", "has started another pod beside it"]);
    assert_has(
        &cluster.ok(&["why", keeper]),
        &["starts no other pod", "may still write to persistentvolumeclaim kept"],
    );
    assert_has(&cluster.ok(&["why", "store-0"]), &["unreachable", "--force --grace-period=0"]);

    cluster.ok(&["fault", "heal"]);
    let is_whole = || kubectl.each("pods", "metadata.labels.app") == ["front", "keeper", "store"];
    cluster.wait("the surplus pod is gone", is_whole);
    cluster.wait_ready(&[keeper, "store-0"]);
}

#[test]
#[ignore = "needs kubectl"]
fn a_held_pod_keeps_its_namespace_and_its_claim() {
    let cluster = up("--nodes=1");
    let kubectl = Kubectl::newest(&cluster);
    cluster.file("contrast.yaml", CONTRAST);
    kubectl.ok("create namespace shop");
    kubectl.ok("apply -n shop -f contrast.yaml");
    kubectl.wait("rollout status -n shop sts/store");
    cluster.ok(&["fault", "partition", "n1"]);
    kubectl.wait("wait -n shop --for=condition=Held pod/store-0");

    kubectl.ok("delete namespace shop --wait=false");
    cluster.wait("the workloads are gone", || kubectl.ok("get -n shop deploy,rs,sts -o name").is_empty());
    kubectl.shows("get -n shop pod/store-0 pvc/data-store-0", &["store-0"]);
    kubectl.shows("get namespace shop", &["Terminating"]);
    kubectl.shows("get namespace shop -o jsonpath={.status.conditions[*].message}", &["held", "store-0"]);
    kubectl.fails("create -n shop configmap late", "being terminated");

    cluster.ok(&["fault", "heal"]);
    kubectl.wait("wait --for=delete namespace/shop");
    cluster.wait("the volume follows its claim", || kubectl.ok("get pods,pvc,pv -A -o name").is_empty());
}
