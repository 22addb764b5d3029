//! The patience of the profile `kubernetes` with a silent node, and the exits during it.

use super::world::{World, apply_set, request};
use control_core::{FallbackHeartbeat, Input, TICK_MS};
use domain::extra::Propagation;
use domain::id::{Key, NodeName};
use domain::profile::Profile;
use domain::{Command, ObjectKind};

/// Three servers, and their leader. The node `n1` has a pod, and is silent from now on.
fn with_silent_node() -> (World, u64) {
    let mut world = World::with(3, |config| config.rules = Profile::Kubernetes.rules());
    let leader = world.elect();
    world.register(leader, "n1", "boot-1");
    world.call(leader, request("r1", apply_set("web", 1)));
    world.steps(2);
    (world, leader)
}

fn pass(world: &mut World, seconds: u64) {
    world.steps((seconds * 1_000 / TICK_MS) as usize);
}

fn is_unreachable(world: &World, server: u64) -> bool {
    world.control(server).state().nodes[&NodeName::new("n1")].unreachable.is_some()
}

#[test]
fn a_silent_node_counts_as_reachable_for_about_fifty_seconds() {
    let (mut world, leader) = with_silent_node();
    pass(&mut world, 45);
    assert!(!is_unreachable(&world, leader));
    pass(&mut world, 10);
    assert!(is_unreachable(&world, leader));
    assert!(world.control(leader).state().pods[&Key::new("default", "web-0")].hold.is_some());
}

fn is_silent(world: &World, server: u64) -> bool {
    world.control(server).state().is_silent(&NodeName::new("n1"))
}

fn heartbeat(world: &mut World, leader: u64) {
    let node = &world.control(leader).state().nodes[&NodeName::new("n1")];
    let heartbeat =
        FallbackHeartbeat { node: "n1".into(), boot_id: node.boot_id.clone(), directory_id: node.directory_id.clone() };
    for server in 1..=3 {
        world.step_raw(server, vec![Input::FallbackHeartbeats(vec![heartbeat.clone()])]);
    }
}

#[test]
fn the_log_has_the_silence_from_the_end_of_the_lease_until_the_next_heartbeat() {
    let (mut world, leader) = with_silent_node();
    for _ in 0..2 {
        heartbeat(&mut world, leader);
        pass(&mut world, 1);
        assert!(!is_silent(&world, leader));
        pass(&mut world, 3);
        assert!(is_silent(&world, leader) && !is_unreachable(&world, leader));
    }
}

#[test]
fn a_new_leader_does_not_begin_the_patience_anew() {
    let (mut world, mut leader) = with_silent_node();
    heartbeat(&mut world, leader);
    for ticket in 1_000..1_004 {
        pass(&mut world, 11);
        assert!(is_silent(&world, leader) && !is_unreachable(&world, leader));
        leader = leader % 3 + 1;
        let former = (leader + 1) % 3 + 1;
        world.step_raw(former, vec![Input::TransferLeader { ticket, to: Some(leader) }]);
    }
    pass(&mut world, 6);
    assert_eq!(world.elect(), leader);
    assert!(is_unreachable(&world, leader) && !is_silent(&world, leader));
}

#[test]
fn no_exit_waits_for_that() {
    let (node, pod) = (NodeName::new("n1"), Key::new("default", "web-0"));
    for exit in [
        Command::RemoveNode { node: node.clone() },
        Command::Delete {
            kind: ObjectKind::Node,
            object: Key::new("", "n1"),
            propagation: Propagation::Background,
            grace_ms: None,
            force: false,
        },
        Command::ConfirmRestart { node, ended_boot: "boot-1".into(), new_boot: "".into(), is_proven: false },
        Command::DeletePod { pod: pod.clone(), grace_ms: Some(0), force: true, uid: None },
    ] {
        let (mut world, leader) = with_silent_node();
        let uid = world.control(leader).state().pods[&pod].meta.uid;
        pass(&mut world, 10);
        world.call(leader, request("r2", exit.clone()));
        pass(&mut world, 1);
        assert_ne!(world.control(leader).state().pods[&pod].meta.uid, uid, "{exit:?}");
    }
}
