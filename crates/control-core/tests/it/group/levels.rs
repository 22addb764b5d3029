//! Servers of different versions: the event level is raised once all know it, and one that does not know it ends.

use super::members::{add, ask, done, grow, remove};
use super::world::{Answer, World, apply_set, request};
use codec::CodecError;
use control_core::CallError;
use domain::EventLevel;
use domain::agent::ToAgent;
use domain::command::{Command, Rejection};
use domain::id::Key;
use domain::profile::Rules;

const OLD: EventLevel = EventLevel::BASE;
const NEW: EventLevel = EventLevel::NEWEST;

/// Three servers with version 0.6.0.
fn old_group() -> World {
    World::with(3, |config| config.event_level = OLD)
}

fn upgrade(world: &mut World, id: u64) {
    world.install(id, NEW);
    world.restart(id);
}

fn level(world: &World, id: u64) -> EventLevel {
    world.control(id).state().event_level
}

#[track_caller]
fn wait_raised(world: &mut World) {
    world.run_until("the level is raised", |world| world.servers().all(|id| level(world, id) == NEW));
}

#[test]
fn the_level_is_raised_once_the_last_server_is_upgraded() {
    let mut world = old_group();
    world.elect();
    for id in [1, 2] {
        upgrade(&mut world, id);
        let leader = world.elect();
        done(ask(&mut world, leader, &format!("set-{id}"), apply_set(&format!("set-{id}"), 0)));
        world.steps(20);
        assert_eq!(level(&world, leader), OLD);
    }
    upgrade(&mut world, 3);
    wait_raised(&mut world);
    world.assert_equal_states();
}

#[test]
fn a_majority_reaches_the_base_level_and_the_identity_waits_for_all() {
    let mut world = World::with(3, |config| config.drawn_identity = "drawn".into());
    world.stop(3);
    let leader = world.elect();
    done(ask(&mut world, leader, "web", apply_set("web", 0)));
    assert_eq!(level(&world, leader), EventLevel::BASE);
    assert_eq!(world.control(leader).state().identity.as_str(), "");
    world.start(3);
    wait_raised(&mut world);
    world.assert_equal_states();
    assert_eq!(world.control(3).state().identity.as_str(), "drawn");
}

#[test]
fn the_first_node_of_a_new_cluster_registers_once() {
    for servers in [1, 3] {
        let mut world = World::new(servers);
        world.run_until("a server leads", |world| {
            world.servers().any(|id| world.control(id).status().leader == Some(id))
        });
        let leader = world.servers().find(|id| world.control(*id).status().leader == Some(*id)).unwrap();
        let session = world.register(leader, "n1", "boot-1");
        world.steps(10);
        let frames = world.frames(session);
        assert!(matches!(frames, [ToAgent::Registered { .. }, ToAgent::Assign(_)]), "{servers} servers: {frames:?}");
        assert_eq!(level(&world, leader), NEW);
    }
}

#[test]
fn a_server_that_is_down_may_come_back_with_the_old_program() {
    let mut world = old_group();
    world.elect();
    world.stop(3);
    upgrade(&mut world, 1);
    upgrade(&mut world, 2);
    let leader = world.elect();
    world.steps(20);
    assert_eq!(level(&world, leader), OLD, "nobody knows which program it has");
    world.start(3);
    world.steps(20);
    assert_eq!((level(&world, 3), world.end_of(3)), (OLD, None), "it still takes part");
    upgrade(&mut world, 3);
    wait_raised(&mut world);
}

#[test]
fn a_server_that_was_added_and_never_started_keeps_the_level() {
    let mut world = old_group();
    let leader = world.elect();
    done(ask(&mut world, leader, "add", add(4)));
    (1..=3).for_each(|id| upgrade(&mut world, id));
    let leader = world.elect();
    world.steps(20);
    assert_eq!(level(&world, leader), OLD);
    done(ask(&mut world, leader, "remove", remove(4)));
    wait_raised(&mut world);
}

#[test]
fn a_server_that_is_started_with_an_older_program_ends_and_loses_nothing() {
    let mut world = World::with(3, |config| (config.snapshot_entries, config.keep_entries) = (10, 2));
    let leader = world.elect();
    let other = world.other_than(leader);
    world.stop(other);
    world.install(other, OLD);
    let needed =
        |source: &CodecError| *source == CodecError::LevelUnknown { level: NEW, version: NEW.version().into() };

    // It meets the event in its log, or the level in its snapshot.
    world.start(other);
    world.run_until("it ends", |world| world.end_of(other).is_some());
    assert!(needed(world.end_of(other).unwrap()), "{:?}", world.end_of(other));
    for round in 0..30 {
        done(ask(&mut world, leader, &format!("r{round}"), apply_set(&format!("set-{round}"), 0)));
    }
    world.install(other, NEW);
    world.start(other);
    world.run_until("it follows", |world| world.control(other).state().sets.len() == 30);
    world.assert_equal_states();
    world.stop(other);
    world.install(other, OLD);
    let refused = world.try_start(other).unwrap_err();
    assert!(std::error::Error::source(&refused).is_some_and(|source| source.to_string().contains("need version")));
    world.install(other, NEW);
    world.start(other);
    world.steps(20);
    world.assert_equal_states();
}

#[test]
fn an_older_program_ends_at_the_snapshot_of_a_newer_leader() {
    let mut world = World::with(3, |config| (config.snapshot_entries, config.keep_entries) = (10, 2));
    let leader = world.elect();
    for round in 0..30 {
        done(ask(&mut world, leader, &format!("r{round}"), apply_set(&format!("set-{round}"), 0)));
    }
    done(ask(&mut world, leader, "add", add(4)));
    world.join_with(4, OLD);
    world.run_until("it ends", |world| world.end_of(4).is_some());
    assert!(!world.was_restored(4));
    world.install(4, NEW);
    world.start(4);
    world.run_until("it votes", |world| world.control(4).status().voters.contains(&4));
    world.assert_equal_states();
}

#[test]
fn a_new_server_counts_as_soon_as_it_is_added() {
    let mut world = old_group();
    let leader = world.elect();
    grow(&mut world, leader, 4);
    (1..=3).for_each(|id| upgrade(&mut world, id));
    let leader = world.elect();
    world.steps(20);
    assert_eq!(level(&world, leader), OLD);
    upgrade(&mut world, 4);
    wait_raised(&mut world);
}

#[test]
fn a_request_that_some_servers_do_not_know_is_refused() {
    let mut world = old_group();
    upgrade(&mut world, 1);
    let leader = world.elect();
    let newer = Command::SetRules { rules: Rules { admits_pods: true, ..Rules::default() } };
    let refused = Rejection::ServersOutdated { version: NEW.version() };
    assert_eq!(ask(&mut world, leader, "newer", newer), Answer::Replied(Err(CallError::Rejected(refused))));
    done(ask(&mut world, leader, "known", apply_set("web", 0)));
}

/// A group whose migration scales a set without replicas to 2, and its leader, which has looked at all sets before it got the set
/// `left`.
fn with_unmigrated_set() -> (World, u64) {
    let mut world = World::with(3, |config| {
        config.migration = |_, key, set| {
            let scale = Command::ScaleSet { set: key.clone(), replicas: 2, current: None, force_unready: false };
            (set.spec.replicas == 0).then_some(scale)
        };
    });
    let leader = world.elect();
    done(ask(&mut world, leader, "left", apply_set("left", 0)));
    (world, leader)
}

fn replicas(world: &World, id: u64) -> Vec<u32> {
    world.control(id).state().sets.values().map(|set| set.spec.replicas).collect()
}

#[test]
fn a_new_leader_migrates_what_the_former_one_has_left() {
    let (mut world, former) = with_unmigrated_set();
    world.stop(former);
    let leader = world.elect_other_than(former);
    world.run_until("it is migrated", |world| replicas(world, leader) == [2]);
}

#[test]
fn a_leader_whose_proposals_are_dropped_does_not_repeat_its_own_without_end() {
    let (mut world, leader) = with_unmigrated_set();
    let away = world.other_than(leader);
    world.stop(away);
    world.transfer(leader, Some(away));
    world.call(leader, request("dropped", apply_set("dropped", 1)));
    world.run_until("it is migrated after the transfer has failed", |world| replicas(world, leader) == [2]);
}

#[test]
fn a_migration_precedes_a_call_that_waits_already() {
    let (mut world, leader) = with_unmigrated_set();
    let set = Key::new("default", "left");
    let undo = Command::UndoRollout { set: set.clone(), to: None };
    let scale = Command::ScaleSet { set, replicas: 3, current: Some(2), force_unready: false };
    let (_, ticket) = world.call_both(leader, request("undo", undo), request("scale", scale));
    world.run_until("the call is answered", |world| world.has_answer(leader, ticket));
    done(world.answer(leader, ticket));
    assert_eq!(replicas(&world, leader), [3]);
}
