//! The patience of the profile `kubernetes` with a silent node, and the exits during it.

use super::world::{World, apply_set, request};
use control_core::TICK_MS;
use domain::extra::Propagation;
use domain::id::{Key, NodeName};
use domain::profile::{Profile, Rules};
use domain::{Command, EventLevel, ObjectKind};

/// Three servers, and their leader. The node `n1` has a pod, and is silent from now on.
fn with_silent_node(level: EventLevel) -> (World, u64) {
    let mut world = World::with(3, |config| (config.rules, config.event_level) = (Profile::Kubernetes.rules(), level));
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
    let (mut world, leader) = with_silent_node(EventLevel::NEWEST);
    pass(&mut world, 45);
    assert!(!is_unreachable(&world, leader));
    pass(&mut world, 10);
    assert!(is_unreachable(&world, leader));
    assert!(world.control(leader).state().pods[&Key::new("default", "web-0")].hold.is_some());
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
        Command::ConfirmRestart { node, ended_boot: "boot-1".into(), new_boot: "boot-2".into() },
        Command::DeletePod { pod: pod.clone(), grace_ms: Some(0), force: true, uid: None },
    ] {
        let (mut world, leader) = with_silent_node(EventLevel::NEWEST);
        let uid = world.control(leader).state().pods[&pod].meta.uid;
        pass(&mut world, 10);
        world.call(leader, request("r2", exit.clone()));
        pass(&mut world, 1);
        assert_ne!(world.control(leader).state().pods[&pod].meta.uid, uid, "{exit:?}");
    }
}

#[test]
fn a_cluster_with_older_servers_gets_no_rules() {
    let (mut world, leader) = with_silent_node(EventLevel(4));
    pass(&mut world, 10);
    assert_eq!(world.control(leader).state().rules, Rules::default());
}
