//! Agents that die, hang, come back or are cut off one way: their pods go on, and are adopted; and the fault tool.

use crate::harness::{Cluster, SHORT_LEASE, SMALL, what_happened};
use crate::procs;
use crate::sets::writers;

const PODS: [&str; 3] = ["web-0", "web-1", "web-2"];

fn writing() -> Cluster {
    let cluster = Cluster::up_with(&SHORT_LEASE);
    cluster.apply(&cluster.file("web.yaml", &writers(3)));
    cluster.wait_ready(&PODS);
    cluster
}

/// Which pod it is and in which process it runs.
pub(crate) fn life(cluster: &Cluster, pod: &str) -> (String, i32) {
    (cluster.uid(pod), cluster.process_of(pod))
}

#[track_caller]
fn wait_held(cluster: &Cluster, pod: &str) {
    cluster.ok(&["wait", &format!("pod/{pod}"), "--for=condition=Held", "--timeout=60s"]);
}

/// The pod is ready again, and it is the same in the same process.
#[track_caller]
pub(crate) fn goes_on(cluster: &Cluster, pod: &str, before: &(String, i32)) {
    cluster.wait(&format!("{pod} is ready again"), || cluster.is_ready(pod));
    assert_eq!(life(cluster, pod), *before);
    assert!(procs::is_running(before.1));
}

#[test]
fn pods_survive_the_death_of_their_agent_and_are_adopted() {
    let cluster = writing();
    let before = PODS.map(|pod| life(&cluster, pod));
    let node = cluster.node_of("web-1");
    cluster.ok(&["fault", "kill", &node]);
    let written = cluster.written("data-web-1").len();
    cluster.wait("the pod writes without its agent", || written + 3 < cluster.written("data-web-1").len());
    wait_held(&cluster, "web-1");
    cluster.ok(&["fault", "restart", &node]);
    goes_on(&cluster, "web-1", &before[1]);
    // What the adopted pod is told, it does: it can still be stopped.
    cluster.ok(&["delete", "pod", "web-1"]);
    cluster.wait("it is made anew", || cluster.is_replaced("web-1", &before[1].0));
    assert!(!procs::is_running(before[1].1));

    // An agent that hangs is as good as cut off; resumed, nothing has happened.
    let node = cluster.node_of("web-2");
    cluster.ok(&["fault", "pause", &node]);
    wait_held(&cluster, "web-2");
    assert!(cluster.ok(&["fault", "list"]).contains(&format!("{node} is paused")));
    cluster.ok(&["fault", "resume", &node]);
    goes_on(&cluster, "web-2", &before[2]);

    // A new boot is the end of everything that ran on the node, and the pod is made anew.
    let node = cluster.node_of("web-0");
    let boot = cluster.field("node", &node, "/status/nodeInfo/bootID");
    cluster.ok(&["fault", "restart", &node, "--new-boot"]);
    assert!(!procs::is_running(before[0].1));
    cluster.wait("the lost pod is made anew", || cluster.is_replaced("web-0", &before[0].0));
    assert_ne!(cluster.field("node", &node, "/status/nodeInfo/bootID"), boot);
    assert!(cluster.refused(&["fault", "restart", "s1", "--new-boot"]).contains("--new-boot is only for nodes"));
}

#[test]
fn what_runs_on_a_node_that_forgot_it_ends_before_it_is_started_again() {
    let cluster = writing();
    let (uid, process) = life(&cluster, "web-1");
    let node = cluster.node_of("web-1");
    cluster.ok(&["fault", "kill", &node]);
    crate::overlays::open_work_directories(&cluster);
    std::fs::remove_dir_all(cluster.path(&format!("{node}/pods"))).expect("the directory can be removed");
    assert!(procs::is_running(process));
    cluster.ok(&["fault", "restart", &node]);
    // The pod has no process for a moment, which may come between two looks.
    let id = || cluster.field("pod", "web-1", "/status/containerStatuses/0/containerID");
    cluster.wait("it runs anew", || {
        id().is_some_and(|id| id != format!("process://{process}")) && cluster.is_ready("web-1")
    });
    assert!(!procs::is_running(process), "two of them write to one volume");
    assert_eq!(cluster.uid("web-1"), uid);
    assert!(cluster.log(&node).contains("cannot go on with"), "{}", cluster.log(&node));
}

#[test]
fn a_full_disk_under_the_logs_stops_nobody() {
    let cluster = Cluster::up();
    for process in ["s1", "s2", "n1", "n2", "n3"] {
        cluster.ok(&["fault", "kill", process]);
        let log = cluster.path(&format!("logs/{process}.log"));
        std::fs::remove_file(&log).expect("the log can be removed");
        std::os::unix::fs::symlink("/dev/full", &log).expect("a link can be made");
        cluster.ok(&["fault", "restart", process]);
    }
    cluster.apply(&cluster.file("web.yaml", &writers(3)));
    cluster.wait_ready(&PODS);
    let (_, followers) = cluster.leader();
    cluster.ok(&["member", "transfer-leader", followers[0]]);
    let before = PODS.map(|pod| cluster.uid(pod));
    cluster.ok(&["delete", "pod", "web-0", "web-1", "web-2"]);
    for (pod, uid) in PODS.iter().zip(&before) {
        cluster.wait(&format!("{pod} is made anew"), || cluster.is_replaced(pod, uid));
    }
}

#[test]
fn a_node_that_is_shut_down_hands_its_pod_and_its_data_over_and_nothing_is_held() {
    let cluster = writing();
    let before = life(&cluster, "web-1");
    let node = cluster.node_of("web-1");
    let revision = cluster.revision();
    assert!(cluster.refused(&["fault", "shutdown", "s1"]).contains("expected a node, not the server"));
    cluster.ok(&["fault", "shutdown", &node]);
    cluster.wait("another node has the pod", || cluster.is_replaced("web-1", &before.0));
    assert!(!procs::is_running(before.1));
    assert_ne!(cluster.node_of("web-1"), node);
    cluster.wait_written("data-web-1", &cluster.uid("web-1"));
    assert!(cluster.written("data-web-1").contains(&before.0), "the data went with it");
    cluster.wait("the agent has ended, too", || cluster.ok(&["why", "node", &node]).contains("was shut down"));
    let events = cluster.events_since(revision);
    let sorts = ["NodeShutdownBegan", "PodHeld", "NodeUnreachable"];
    let happened = what_happened(&events, &sorts);
    assert_eq!(happened, [("NodeShutdownBegan", node.as_str()), ("NodeUnreachable", node.as_str())], "nothing is held");

    cluster.ok(&["fault", "restart", &node, "--new-boot"]);
    cluster.ok(&["wait", &format!("node/{node}"), "--for=condition=Ready", "--timeout=60s"]);
    cluster.ok(&["cordon", &cluster.node_of("web-1")]);
    cluster.ok(&["delete", "pod", "web-1"]);
    cluster.wait("the node takes pods again", || {
        cluster.field("pod", "web-1", "/spec/nodeName").is_some_and(|name| name == node) && cluster.is_ready("web-1")
    });
}

#[test]
fn links_break_one_way_and_between_servers_and_nothing_is_moved() {
    let cluster = writing();
    let before = PODS.map(|pod| life(&cluster, pod));
    let node = cluster.node_of("web-1");
    for way in ["out", "in"] {
        cluster.ok(&["fault", "partition", &node, "--one-way", way]);
        wait_held(&cluster, "web-1");
        cluster.ok(&["fault", "heal", &node]);
        goes_on(&cluster, "web-1", &before[1]);
    }

    // A leader that its peers do not hear is followed by another one.
    let (leader, others) = cluster.leader();
    cluster.ok(&["fault", "partition", leader, "--from", &others.join(",")]);
    cluster.wait("another one leads", || {
        cluster.status_of(others[0]).is_some_and(|status| others.iter().any(|other| status["leader"] == *other))
    });
    cluster.ok(&["--cluster", &cluster.address(others[0]), "scale", "sts", "web", "--replicas=4"]);
    let list = cluster.ok(&["fault", "list"]);
    assert!(list.contains(&format!("{leader} is partitioned from {}", others.join(", "))), "{list}");
    cluster.ok(&["fault", "clear"]);
    assert_eq!(cluster.ok(&["fault", "list"]), "");
    cluster.wait_same_digest();

    // So is one that hangs.
    let (leader, others) = cluster.leader();
    cluster.ok(&["fault", "pause", leader]);
    cluster.wait("another one leads", || {
        cluster.status_of(others[0]).is_some_and(|status| others.iter().any(|other| status["leader"] == *other))
    });
    cluster.ok(&["fault", "resume", leader]);
    cluster.wait_same_digest();
    cluster.wait_ready(&["web-3"]);
    for (pod, before) in PODS.iter().zip(&before) {
        goes_on(&cluster, pod, before);
    }
    let events = cluster.events();
    assert_eq!(what_happened(&events, &["PodRemoved"]), []);
}

/// Four times the usual times, which leave an agent only a second to find the next leader. The simulator has those.
const LONG_LEASES: [&str; 4] = [
    "--server-argument=--heartbeat=4s",
    "--server-argument=--lease=8s",
    "--server-argument=--grace=2s",
    "--agent-argument=--heartbeat=4s",
];

/// Agents listen to a silent leader for a while, and the next one has never heard them.
#[test]
fn a_leader_that_is_cut_off_or_stands_still_makes_no_node_unreachable() {
    let cluster = Cluster::up_with(&LONG_LEASES);
    for (begin, end) in [("partition", "heal"), ("pause", "resume")] {
        let (leader, others) = cluster.leader();
        cluster.ok(&["fault", begin, leader]);
        cluster.wait("the next leader hears every agent", || {
            let is_followed = |seen: serde_json::Value| {
                seen["leader"].as_str().is_some_and(|next| others.contains(&next)) && seen["nodesConnected"] == 3
            };
            cluster.status_of(others[0]).is_some_and(is_followed)
        });
        cluster.ok(&["fault", end, leader]);
        cluster.wait_same_digest();
    }
    let events = cluster.ok(&["events"]);
    assert!(events.contains("NodeRegistered") && !events.contains("NodeUnreachable"), "{events}");
}

#[test]
fn an_agent_that_restarts_beside_a_stalled_server_keeps_its_lease() {
    let cluster = Cluster::up_with(&LONG_LEASES);
    let are_all_connected = || cluster.status_of("s1").is_some_and(|seen| seen["nodesConnected"] == 3);
    // An agent tries this one first. Unlike a paused server, it still answers pings.
    cluster.ok(&["fault", "disk", "s2", "slow", "15s"]);
    cluster.ok(&["create", "namespace", "to-be-synced"]);
    cluster.wait("the leader hears every agent", are_all_connected);
    cluster.ok(&["fault", "kill", "n1"]);
    cluster.ok(&["fault", "restart", "n1"]);
    cluster.wait("the leader hears the new agent", are_all_connected);
    cluster.ok(&["fault", "heal"]);
    cluster.wait_same_digest();
    let events = cluster.ok(&["events"]);
    assert!(events.contains("NodeRegistered") && !events.contains("NodeUnreachable"), "{events}");
}

#[test]
fn nodes_that_reach_only_a_follower_keep_working() {
    let cluster = Cluster::up_with(&[&LONG_LEASES[..], &["--nodes=1"]].concat());
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.wait_ready(&["web-0"]);
    let (leader, others) = cluster.leader();
    cluster.ok(&["fault", "partition", "n1", "--from", &format!("{leader},{}", others[0])]);
    cluster.ok(&["scale", "sts", "web", "--replicas=2"]);
    cluster.wait_ready(&["web-1"]);
    assert_eq!(cluster.ok(&["exec", "web-1", "--", "echo", "relayed"]).trim(), "relayed");
    assert_eq!(what_happened(&cluster.events(), &["NodeUnreachable"]), []);

    cluster.ok(&["fault", "partition", "n1"]);
    wait_held(&cluster, "web-0");
}

#[test]
fn a_sync_longer_than_the_lease_causes_no_hold() {
    let cluster = Cluster::up_with(&[&LONG_LEASES[..], &SMALL].concat());
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.wait_ready(&["web-0"]);
    cluster.ok(&["fault", "disk", "n1", "slow", "12s"]);
    cluster.ok(&["scale", "sts", "web", "--replicas=2"]);
    cluster.wait_ready(&["web-1"]);
    assert_eq!(what_happened(&cluster.events(), &["NodeUnreachable"]), []);
    cluster.ok(&["fault", "clear"]);
}

#[test]
fn a_dead_node_is_held_while_every_step_of_the_leader_is_slow() {
    let cluster = Cluster::up_with(&SMALL);
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.wait_ready(&["web-0"]);
    cluster.ok(&["fault", "disk", "s1", "slow", "1s"]);
    cluster.ok(&["fault", "kill", "n1"]);
    let is_held = (0..10).any(|number| {
        cluster.ok(&["create", "configmap", &format!("synced-{number}")]);
        !what_happened(&cluster.events(), &["PodHeld"]).is_empty()
    });
    assert!(is_held, "the node is still ready after ten syncs of a second");
    cluster.ok(&["fault", "clear"]);
}
