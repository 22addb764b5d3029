//! Agents from which only fallback heartbeats arrive.

use super::heartbeat;
use super::world::{World, apply_set, request};
use control_core::{FallbackHeartbeat, Input, TICK_MS};
use domain::id::NodeName;
use domain::object::Node;

/// Three servers, their leader, and the session of a node with a pod.
fn with_node() -> (World, u64, u64) {
    let mut world = World::new(3);
    let leader = world.elect();
    let session = world.register(leader, "n1", "boot-1");
    world.call(leader, request("r1", apply_set("web", 1)));
    world.steps(2);
    (world, leader, session)
}

fn node(world: &World, server: u64) -> &Node {
    &world.control(server).state().nodes[&NodeName::new("n1")]
}

/// Lets time pass, with a fallback heartbeat at each running server in each second.
fn fall_back(world: &mut World, seconds: u64) {
    let heartbeat = FallbackHeartbeat { node: "n1".into(), boot_id: "boot-1".into(), directory_id: "".into() };
    for _ in 0..seconds {
        for server in world.servers().collect::<Vec<_>>() {
            world.step_raw(server, vec![Input::FallbackHeartbeats(vec![heartbeat.clone()])]);
        }
        world.steps((1_000 / TICK_MS) as usize);
    }
}

#[test]
fn a_stall_outlasts_its_leader_and_ends_with_a_heartbeat_in_a_session() {
    let (mut world, old, _) = with_node();
    let pods = world.control(old).state().pods.clone();
    fall_back(&mut world, 19);
    assert_eq!(node(&world, old).stall, None);
    fall_back(&mut world, 3);
    let stall = node(&world, old).stall.clone();
    assert!(stall.is_some());

    world.stop(old);
    fall_back(&mut world, 30);
    let new = world.elect();
    assert_eq!(node(&world, new).stall, stall);
    assert!(pods.len() == 1 && world.control(new).state().pods == pods, "no pod is held or replaced");

    let session = world.register(new, "n1", "boot-1");
    world.steps(2);
    world.say(new, session, heartbeat(1, None));
    world.steps(2);
    assert_eq!(node(&world, new).stall, None);
}

#[test]
fn the_next_leader_finds_a_stall_that_was_not_recorded_yet() {
    let (mut world, old, _) = with_node();
    fall_back(&mut world, 10);
    world.stop(old);
    fall_back(&mut world, 30);
    let new = world.elect();
    assert!(node(&world, new).stall.is_some());
}

#[test]
fn late_heartbeats_and_slow_reconnects_are_no_stall() {
    let (mut world, leader, session) = with_node();
    let revision = world.control(leader).state().revision;
    for round in 0..3 {
        fall_back(&mut world, 18);
        world.say(leader, session, heartbeat(round, None));
    }
    for _ in 0..3 {
        fall_back(&mut world, 18);
        world.register(leader, "n1", "boot-1");
    }
    assert_eq!(world.control(leader).state().revision, revision);
}
