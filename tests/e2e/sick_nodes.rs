//! Nodes and servers that are neither well nor dead: a stalled agent, a slow link, and servers without a leader.

use crate::harness::{Cluster, SMALL, SMALL_WITHOUT_HOLDS, Said, what_happened};
use crate::kubernetes::Kubectl;
use crate::monitoring::metric;
use crate::nodes::{goes_on, life};
use crate::sets::idle;
use time_limit::CommandInTime as _;

const WIDGETS: &str = "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.a.test}
spec:
  group: a.test
  scope: Namespaced
  names: {kind: Widget, plural: widgets}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]
";

fn with_pod(flags: &[&str]) -> Cluster {
    let cluster = Cluster::up_with(flags);
    cluster.apply(&cluster.file("db.yaml", &idle("db", 1, "")));
    cluster.wait_ready(&["db-0"]);
    cluster
}

fn node_status(cluster: &Cluster) -> String {
    let row = cluster.ok(&["get", "node", "n1", "--no-headers"]);
    row.split_whitespace().nth(1).unwrap_or_default().to_owned()
}

fn stall_agent(cluster: &Cluster) {
    cluster.ok(&["fault", "disk", "n1", "slow", "45s"]);
    // The agent syncs its ledger for a new pod.
    cluster.apply(&cluster.file("other.yaml", &idle("other", 1, "")));
    cluster.wait("the node shows the stall", || node_status(cluster) == "NotReady,AgentStalled");
}

#[test]
fn a_stalled_agent_is_shown_until_it_works_again() {
    let cluster = with_pod(&SMALL_WITHOUT_HOLDS);
    let before = life(&cluster, "db-0");
    let stalled_count = || metric(&cluster.address("s1"), "holdfast_stalled_nodes ");
    stall_agent(&cluster);
    assert_eq!(stalled_count(), Some(1.0));
    for (line, part) in [
        ("why node/n1", "its agent is stalled"),
        ("why pod/db-0", "may have ended since"),
        ("why pod/other-0", "is stalled"),
        ("why sts/db", "is stalled"),
        ("why", "holdfast why node/n1"),
        ("describe node n1", "OnlyFallbackHeartbeats"),
        ("describe pod db-0", "is stalled"),
        ("status", "0 of 1 ready"),
    ] {
        let said = cluster.run(&line.split(' ').collect::<Vec<_>>());
        assert!(said.stdout.contains(part), "{line}: {said:#?}");
    }

    cluster.ok(&["fault", "clear"]);
    cluster.wait("the node is ready again", || node_status(&cluster) == "Ready");
    assert_eq!(stalled_count(), Some(0.0));
    cluster.wait_ready(&["other-0"]);
    goes_on(&cluster, "db-0", &before);
    let events = cluster.events();
    let happened = what_happened(&events, &["NodeStalled", "NodeStallEnded", "PodHeld", "PodRemoved"]);
    assert_eq!(happened, [("NodeStalled", "n1"), ("NodeStallEnded", "n1")]);
}

#[test]
#[ignore = "needs kubectl"]
fn kubectl_shows_a_stalled_agent() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let kubectl = Kubectl::newest(&cluster);
    stall_agent(&cluster);
    assert!(kubectl.ok("get node n1").contains("NotReady,AgentStalled"));
    let described = kubectl.ok("describe node n1");
    for part in ["OnlyFallbackHeartbeats", "node.kubernetes.io/not-ready:NoSchedule", "Warning  AgentStalled"] {
        assert!(described.contains(part), "{part}: {described}");
    }
    cluster.ok(&["fault", "kill", "n1"]);
}

#[test]
fn a_node_behind_a_steady_delay_returns_and_keeps_working() {
    // The lease and its grace are still shorter than a round trip.
    let cluster = with_pod(&[&SMALL[..], &["--server-argument=--lease=3s"]].concat());
    let before = life(&cluster, "db-0");
    cluster.ok(&["fault", "kill", "n1"]);
    cluster.wait("the node is unreachable", || node_status(&cluster) == "NotReady");
    cluster.ok(&["fault", "delay", "n1", "2s"]);
    cluster.ok(&["fault", "restart", "n1"]);
    cluster.wait_ready(&["db-0"]);
    cluster.ok(&["scale", "sts", "db", "--replicas=2"]);
    cluster.wait_ready(&["db-1"]);
    // During this sync, only fallback heartbeats keep the lease.
    cluster.ok(&["fault", "disk", "n1", "slow", "5s"]);
    cluster.ok(&["scale", "sts", "db", "--replicas=3"]);
    cluster.wait_ready(&["db-2"]);
    goes_on(&cluster, "db-0", &before);
    assert_eq!(what_happened(&cluster.events(), &["NodeUnreachable", "NodeStalled"]), [("NodeUnreachable", "n1")]);
    cluster.ok(&["fault", "clear"]);
}

#[test]
fn the_safe_ways_out_of_a_hold_are_listed_first() {
    let cluster = with_pod(&SMALL);
    cluster.ok(&["fault", "kill", "n1"]);
    cluster.ok(&["wait", "pod/db-0", "--for=condition=Held", "--timeout=60s"]);
    let ways = ["heal the link", "restart node n1", "delete node n1", "delete pod db-0 --force"];
    for command in [["why", "pod/db-0"], ["why", "sts/db"], ["describe", "pod/db-0"]] {
        let text = cluster.ok(&command);
        let places = ways.map(|way| text.find(way));
        assert!(places[0].is_some() && places.is_sorted(), "{command:?}: {text}");
    }
}

/// A cluster with a custom kind, and the address of a server that has missed its definition and knows no leader.
fn with_outdated_server() -> (Cluster, String) {
    let cluster = Cluster::up_with(&["--nodes=1"]);
    cluster.wait_same_digest();
    let outdated = cluster.leader().1[0];
    cluster.ok(&["fault", "partition", outdated]);
    cluster.apply(&cluster.file("widgets.yaml", WIDGETS));
    let address = cluster.address(outdated);
    (cluster, address)
}

#[test]
fn without_a_leader_no_kind_is_called_unknown() {
    let (cluster, _) = with_outdated_server();
    assert!(cluster.refused(&["get", "gadgets"]).contains("there is no kind"));
    cluster.ok(&["fault", "kill", cluster.leader().0]);
    std::thread::scope(|scope| {
        for line in ["get widgets", "describe widget one", "delete widget/one", "why widget/one", "get podz"] {
            let mut command = cluster.command(&line.split(' ').collect::<Vec<_>>());
            scope.spawn(move || {
                let said = Said::from(command.output_in_time().expect("the program starts"));
                assert!(said.code == Some(3) && !said.stderr.contains("no kind"), "{line}: {said:#?}");
                assert_eq!(said.stderr.contains("did you mean \"pod\""), line == "get podz", "{line}: {said:#?}");
            });
        }
    });
}

#[test]
#[ignore = "needs kubectl"]
fn a_server_without_a_leader_gives_kubectl_no_outdated_discovery() {
    let (cluster, address) = with_outdated_server();
    let kubectl = Kubectl::newest(&cluster);
    let server = format!("--server=https://{address}");
    kubectl.fails(&format!("{server} get widgets"), "cannot tell which kinds the cluster has");
    kubectl.fails(&format!("{server} get --raw /apis/a.test/v1"), "cannot tell which kinds the cluster has");
    kubectl.ok(&format!("{server} get --raw /version"));
    cluster.ok(&["fault", "heal"]);
    cluster.wait("the server knows the kind", || kubectl.run(&format!("{server} get widgets"), &[]).code == Some(0));
}
