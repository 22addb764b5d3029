//! `cordon`, `drain` and `taint`.

use super::driver::{Kubectl, assert_has};
use crate::harness::{Cluster, Follower, LONG_LEASE};
use crate::sets::idle;

#[test]
#[ignore = "needs kubectl"]
fn cordons_and_taints_keep_pods_away_and_a_drain_respects_budgets() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=2", LONG_LEASE]);
    let kubectl = Kubectl::newest(&cluster);
    let nodes = |app: &str| kubectl.each(&format!("pods -l app={app}"), "spec.nodeName");

    kubectl.shows("cordon n2", &["node/n2 cordoned"]);
    kubectl.shows("get node n2", &["Ready,SchedulingDisabled"]);
    kubectl.apply(&idle("db", 2, ""));
    kubectl.ok("create deployment front --image=pause");
    kubectl.wait("rollout status sts/db deploy/front");
    assert_eq!(kubectl.each("pods", "spec.nodeName"), ["n1"; 3]);
    kubectl.shows("uncordon n2", &["node/n2 uncordoned"]);

    kubectl.ok("create poddisruptionbudget db --selector=app=db --min-available=2");
    // The time limit ends during the 5 s that kubectl pauses after a refusal.
    let said = kubectl.run("drain n1 --pod-selector=app=db --timeout=4s", &[]);
    assert_eq!(said.code, Some(1), "{said:#?}");
    assert_has(&said.stderr, &["disruption budget"]);
    assert_eq!(nodes("db"), ["n1"; 2]);
    kubectl.ok(r#"patch pdb db -p {"spec":{"minAvailable":1}}"#);
    let drain = Follower::of(kubectl.command("drain n1 --ignore-daemonsets", &[]));
    assert_has(&drain.end(&cluster).stdout, &["pod/db-0 evicted", "pod/db-1 evicted", "node/n1 drained"]);
    kubectl.wait("rollout status sts/db deploy/front");
    assert_eq!(kubectl.each("pods", "spec.nodeName"), ["n2"; 3]);
    kubectl.ok("uncordon n1");

    kubectl.shows("taint node n1 dedicated=db:NoSchedule", &["node/n1 tainted"]);
    kubectl.ok("label node n1 disk=fast");
    let selector = "nodeSelector: {disk: fast}";
    kubectl.apply(&idle("plain", 1, selector));
    kubectl.apply(&idle(
        "tolerant",
        1,
        &format!("{selector}\n      tolerations: [{{key: dedicated, operator: Exists}}]"),
    ));
    cluster.wait_ready(&["tolerant-0"]);
    assert_eq!(nodes("plain"), [""; 0]);
    assert_has(&cluster.ok(&["why", "plain-0"]), &["taint"]);
    kubectl.shows("taint node n1 dedicated-", &["node/n1 untainted"]);
    cluster.wait_ready(&["plain-0"]);
}
