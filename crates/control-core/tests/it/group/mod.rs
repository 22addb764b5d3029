//! Stories of three servers on a network and disks of the test's making.

mod levels;
mod members;
mod profiles;
mod stalls;
mod world;

use control_core::{AgentCaller, CallError, FallbackHeartbeat, Input, Output, Reply, SharedHeartbeats};
use domain::agent::{AssignedPod, FromAgent, ToAgent};
use domain::command::{Command, PodReport, Rejection};
use domain::event::Registration;
use domain::id::{Key, NodeName, Revision, Uid};
use domain::object::{Phase, PodStatus};
use std::sync::Arc;
use world::{Answer, World, apply_set, registration, request};

#[test]
fn a_change_is_taken_by_the_leader_alone_and_reaches_every_server() {
    let mut world = World::new(3);
    let leader = world.elect();
    let follower = world.other_than(leader);
    let refused = world.call(follower, request("r1", apply_set("web", 0)));
    assert_eq!(world.answer(follower, refused), Answer::NotLeader { leader: Some(leader) });

    let taken = world.call(leader, request("r1", apply_set("web", 0)));
    world.run_until("the change is answered", |world| world.has_answer(leader, taken));
    let Answer::Replied(Ok(Reply { revision, changed: true })) = world.answer(leader, taken) else {
        panic!("it was carried out")
    };
    world.run_until("all servers have it", |world| world.revisions().iter().all(|&reached| reached == revision));
    world.assert_equal_states();
}

#[test]
fn the_seed_of_the_leader_goes_into_the_names_of_new_volumes() {
    use domain::spec::{ClaimSpec, ClassSpec, Labels};
    let volume = |seed| {
        let mut world = World::with(1, |config| config.seed = seed);
        let leader = world.elect();
        let class = Command::ApplyClass {
            class: "standard".into(),
            labels: Labels::new(),
            annotations: Labels::new(),
            spec: ClassSpec {
                provisioner: domain::driver::DRIVER_DIR.into(),
                is_default: true,
                ..ClassSpec::default()
            },
        };
        let claim = Command::ApplyClaim {
            claim: domain::id::Key::new("default", "data"),
            labels: Labels::new(),
            annotations: Labels::new(),
            finalizers: Vec::new(),
            spec: ClaimSpec::default(),
        };
        world.call(leader, request("r1", class));
        let last = world.call(leader, request("r2", claim));
        world.run_until("the claim is answered", |world| world.has_answer(leader, last));
        let state = world.control(leader).state();
        (state.at_ms, state.volumes.keys().next().expect("the claim has a volume").clone())
    };
    let [first, second] = [1, 2].map(volume);
    assert_eq!(first.0, second.0, "only the seed differs");
    assert_ne!(first.1, second.1);
}

#[test]
fn a_request_id_is_applied_once() {
    let mut world = World::new(3);
    let leader = world.elect();
    let first = world.call(leader, request("r1", apply_set("web", 0)));
    let retry = world.call(leader, request("r1", apply_set("web", 0)));
    world.run_until("both are answered", |world| world.has_answer(leader, first) && world.has_answer(leader, retry));
    assert_eq!(world.answer(leader, first), world.answer(leader, retry));
    let revision = world.control(leader).state().revision;

    world.stop(leader);
    let next = world.elect();
    let late = world.call(next, request("r1", apply_set("web", 0)));
    world.run_until("the retry is answered", |world| world.has_answer(next, late));
    assert!(matches!(world.answer(next, late), Answer::Replied(Ok(Reply { revision: same, .. })) if same == revision));
    assert_eq!(world.control(next).state().revision, revision);
}

#[test]
fn a_refusal_waits_for_what_it_relied_on() {
    let mut world = World::new(3);
    let leader = world.elect();
    world.cut_off(leader);
    let first = world.call(leader, request("r1", apply_set("web", 0)));
    let second = world.call(
        leader,
        request(
            "r2",
            Command::DeletePod { pod: Key::new("default", "gone-0"), grace_ms: None, force: false, uid: None },
        ),
    );
    world.steps(2);
    assert!(!world.has_answer(leader, first) && !world.has_answer(leader, second));
    world.heal();
    world.run_until("both are answered", |world| world.has_answer(leader, first) && world.has_answer(leader, second));
    assert!(matches!(world.answer(leader, first), Answer::Replied(Ok(_))));
    assert!(matches!(
        world.answer(leader, second),
        Answer::Replied(Err(CallError::Rejected(Rejection::NotFound { .. })))
    ));
}

#[test]
fn a_leader_that_is_cut_off_refuses_nothing_though_nothing_is_in_flight() {
    let mut world = World::new(3);
    let leader = world.elect();
    world.cut_off(leader);
    let gone = Command::DeletePod { pod: Key::new("default", "gone-0"), grace_ms: None, force: false, uid: None };
    let refused = world.call(leader, request("r1", gone));
    world.elect_other_than(leader);
    assert!(
        !world.has_answer(leader, refused)
            || matches!(
                world.answer(leader, refused),
                Answer::NotLeader { .. } | Answer::Replied(Err(CallError::OutcomeUnknown))
            ),
        "by the state of the new leader it may be there"
    );
}

#[test]
fn a_paused_leader_does_not_answer_from_its_old_state_with_the_read_index_of_its_successor() {
    for is_read_under_way in [false, true] {
        let mut world = World::new(3);
        let old = world.elect();
        let created = world.call(old, request("r1", apply_set("web", 0)));
        world.run_until("the set is created", |world| world.has_answer(old, created));
        let new = world.while_paused(old, |world| {
            let new = world.elect_other_than(old);
            let scaled = world.call(new, request("r2", apply_set("web", 1)));
            world.run_until("the set is scaled", |world| world.has_answer(new, scaled));
            new
        });
        if is_read_under_way {
            world.read(old);
        }
        world.step_raw(new, vec![Input::Tick]);
        // In the state of the old leader, this changes nothing.
        let scaled_back = world.call_with_messages(old, request("r3", apply_set("web", 0)));
        world.run_until("the call is answered", |world| world.has_answer(old, scaled_back));
        assert_eq!(world.answer(old, scaled_back), Answer::NotLeader { leader: Some(new) });
    }
}

#[test]
fn a_deposed_leader_says_that_it_does_not_know() {
    let mut world = World::new(3);
    let old = world.elect();
    world.cut_off(old);
    let lost = world.call(old, request("r1", apply_set("web", 0)));
    let read = world.read(old);
    let new = world.elect_other_than(old);
    world.run_until("the old leader gives up", |world| world.has_answer(old, lost));
    assert_eq!(world.answer(old, lost), Answer::Replied(Err(CallError::OutcomeUnknown)));
    assert!(
        matches!(world.answer(old, read), Answer::NotLeader { .. }),
        "it must not read from a state that may be old"
    );

    world.heal();
    let retried = world.call(new, request("r1", apply_set("web", 0)));
    world.run_until("the retry is answered", |world| world.has_answer(new, retried));
    world.run_until("the old leader catches up", |world| world.revisions().windows(2).all(|two| two[0] == two[1]));
    world.assert_equal_states();
}

#[test]
fn any_server_answers_reads_with_everything_acknowledged() {
    let mut world = World::new(3);
    let leader = world.elect();
    let taken = world.call(leader, request("r1", apply_set("web", 0)));
    world.run_until("the change is answered", |world| world.has_answer(leader, taken));
    for server in 1..=3 {
        let read = world.read(server);
        world.run_until("the read is answered", |world| world.has_answer(server, read));
        let Answer::Read(revision) = world.answer(server, read) else { panic!("the cluster is whole") };
        assert_eq!(revision, world.control(leader).state().revision);
    }
}

#[test]
fn a_silent_node_becomes_unreachable_and_its_pod_is_held() {
    let mut world = World::new(3);
    let leader = world.elect();
    let session = world.register(leader, "n1", "boot-1");
    let applied = world.call(leader, request("r1", apply_set("web", 1)));
    world.run_until("the pod is assigned", |world| {
        world.has_answer(leader, applied) && has_one_pod(world.frames(session))
    });
    let pod = Key::new("default", "web-0");
    let uid = world.control(leader).state().pods[&pod].meta.uid;
    world.report_running(leader, session, &pod, uid);
    world.run_until("the report is acknowledged", |world| {
        world.frames(session).contains(&ToAgent::ReportAcked { number: 1 })
    });

    for round in 0..40 {
        world.say(leader, session, heartbeat(round, None));
        world.steps(2);
    }
    assert!(world.frames(session).iter().any(|frame| matches!(frame, ToAgent::HeartbeatAcked { sent_at_ms: 7, .. })));
    assert!(
        world.control(leader).state().nodes[&NodeName::new("n1")].unreachable.is_none(),
        "heartbeats renew the lease"
    );
    world.run_until("the silent node is noticed", |world| {
        world.control(leader).state().nodes[&NodeName::new("n1")].unreachable.is_some()
    });
    assert!(world.control(leader).state().pods[&pod].hold.is_some());
    assert!(world.frames(session).contains(&ToAgent::Redirect { leader: Some(leader) }), "it has to register again");

    let again = world.register(leader, "n1", "boot-1");
    world.run_until("the node is back", |world| {
        world.frames(again).iter().any(|frame| matches!(frame, ToAgent::Registered { .. }))
    });
    let back = &world.control(leader).state().pods[&pod];
    assert!(back.hold.is_none() && back.meta.uid == uid, "the same pod goes on");
}

/// Whether an agent was sent one pod.
fn has_one_pod(frames: &[ToAgent]) -> bool {
    frames.iter().any(|frame| match frame {
        ToAgent::Assign(whole) => whole.pods.len() == 1,
        ToAgent::Change(change) => change.pods.len() == 1,
        _ => false,
    })
}

const fn heartbeat(sent_at_ms: u64, shutdown_within_ms: Option<u64>) -> FromAgent {
    FromAgent::Heartbeat { sent_at_ms, shutdown_within_ms, looks_for_leader: true }
}

#[test]
fn a_heartbeat_says_that_the_node_is_being_shut_down_and_the_next_that_it_is_not() {
    let mut world = World::new(1);
    let leader = world.elect();
    let session = world.register(leader, "n1", "boot-1");
    let applied = world.call(leader, request("r1", apply_set("web", 1)));
    world.run_until("the pod is assigned", |world| {
        world.has_answer(leader, applied) && has_one_pod(world.frames(session))
    });
    world.say(leader, session, heartbeat(1, Some(7_000)));
    world.run_until("the agent hears that this is known, and that the pod is to stop", |world| {
        let is_stopping = |pods: &[Arc<AssignedPod>]| matches!(pods, [pod] if pod.stop_within_ms.is_some());
        let is_told =
            |frame: &ToAgent| matches!(frame, ToAgent::Change(change) if change.is_shutting_down && is_stopping(&change.pods));
        world.frames(session).iter().any(is_told)
    });
    let revision = world.control(leader).state().revision;
    world.say(leader, session, heartbeat(2, Some(7_000)));
    world.steps(10);
    assert_eq!(world.control(leader).state().revision, revision, "said twice, it is no news");
    world.say(leader, session, heartbeat(3, None));
    world.run_until("the node goes on", |world| {
        world.control(leader).state().nodes[&NodeName::new("n1")].shutdown.is_none()
    });
}

#[test]
fn a_new_leader_gives_every_node_a_whole_lease() {
    let mut world = World::new(3);
    let old = world.elect();
    let session = world.register(old, "n1", "boot-1");
    world.run_until("the node is there", |world| {
        world.frames(session).iter().any(|frame| matches!(frame, ToAgent::Registered { .. }))
    });
    world.stop(old);
    let new = world.elect();
    let elected_at_ms = world.now_ms();
    world.run_until("the silent node is noticed", |world| {
        world.control(new).state().nodes[&NodeName::new("n1")].unreachable.is_some()
    });
    assert!(elected_at_ms + 2_400 <= world.now_ms());
}

#[test]
fn a_node_that_fails_together_with_the_leader_is_noticed_when_its_lease_ends() {
    for servers in [3, 5] {
        let mut world = World::new(servers);
        let old = world.elect();
        let session = world.register(old, "n1", "boot-1");
        world.run_until("the node is there", |world| 1 < world.frames(session).len());
        world.say(old, session, heartbeat(1, None));
        let sent_at_ms = world.now_ms();
        world.run_until("it is answered", |world| {
            world.frames(session).iter().any(|frame| matches!(frame, ToAgent::HeartbeatAcked { .. }))
        });
        world.cut_off(old);
        let new = world.elect_other_than(old);
        world.run_until("the silent node is noticed", |world| {
            world.control(new).state().nodes[&NodeName::new("n1")].unreachable.is_some()
        });
        let took_ms = world.now_ms() - sent_at_ms;
        assert!((2_500..3_000).contains(&took_ms), "{servers} servers: {took_ms} ms");
    }
}

#[test]
fn the_agents_of_a_large_cluster_are_asked_for_fewer_heartbeats() {
    let mut world = World::new(1);
    let leader = world.elect();
    let session = world.register(leader, "n1", "boot-1");
    world.run_until("the node is there", |world| 1 < world.frames(session).len());
    for (others, expected_ms) in [(0, 0), (999, 2_000)] {
        for _ in 0..others {
            world.open_session(leader);
        }
        world.say(leader, session, heartbeat(others, None));
        let asked = |world: &World| {
            world.frames(session).iter().find_map(|frame| match frame {
                ToAgent::HeartbeatAcked { sent_at_ms, heartbeat_ms, .. } if *sent_at_ms == others => {
                    Some(*heartbeat_ms)
                }
                _ => None,
            })
        };
        world.run_until("it is answered", |world| asked(world).is_some());
        assert_eq!(asked(&world), Some(expected_ms));
    }
}

#[test]
fn a_large_set_is_created_in_small_batches_while_other_changes_arrive() {
    let mut world = World::new(1);
    let leader = world.elect();
    world.steps(10);
    let service = |number: u64| Command::ApplyService {
        service: Key::new("default", &format!("s{number}")),
        labels: Default::default(),
        annotations: Default::default(),
        spec: Default::default(),
        address: None,
    };
    let mut large = Some(control_core::testing::set_of(0, 500));
    for round in 0..100 {
        let commands = [Some(service(round)), large.take()].into_iter().flatten();
        let call = |(command, ticket)| Input::Call {
            ticket,
            request: request(&format!("r{ticket}"), command),
            sent_after: None,
        };
        let before = world.control(leader).state().pods.len();
        world.step_raw(leader, commands.zip(1_000 + 2 * round..).map(call).collect());
        assert!(world.control(leader).state().pods.len() <= before + 16, "round {round}");
    }
    // No tick was needed.
    assert_eq!((world.control(leader).state().pods.len(), world.control(leader).has_work()), (500, false));
}

#[test]
fn a_tick_does_not_double_the_share_of_planning() {
    let mut world = World::new(1);
    let leader = world.elect();
    world.steps(10);
    let request = request("large", control_core::testing::set_of(0, 5_000));
    world.step_raw(leader, vec![Input::Call { ticket: 1_000, request, sent_after: None }]);
    let first_count = world.control(leader).state().pods.len();
    world.step_raw(leader, vec![Input::Tick]);
    let count = world.control(leader).state().pods.len();
    assert!(first_count < count && count <= 2 * first_count, "{first_count} pods, then {count}");
}

#[test]
fn an_agent_registers_again_after_a_registration_of_a_connection_that_it_gave_up() {
    let mut world = World::new(3);
    let leader = world.elect();
    let (old, new) = (world.open_session(leader), world.register(leader, "n1", "boot-1"));
    world.run_until("the node is there", |world| 1 < world.frames(new).len());
    let (registration, running) = (registration("boot-1"), vec![Uid(7)]);
    let frame = FromAgent::Register { node: "n1".into(), registration, running, takes_changes: true };
    world.step_raw(leader, vec![Input::AgentFrame { session: old, frame }, Input::AgentClosed { session: old }]);
    world.run_until("the agent is asked", |world| {
        world.frames(new).contains(&ToAgent::Redirect { leader: Some(leader) })
    });
    assert_eq!(world.control(leader).state().nodes[&NodeName::new("n1")].leftovers, [Uid(7)]);
}

#[test]
fn a_server_that_slept_does_not_blame_the_nodes() {
    let mut world = World::new(1);
    let leader = world.elect();
    let session = world.register(leader, "n1", "boot-1");
    world.run_until("the node is there", |world| {
        world.frames(session).iter().any(|frame| matches!(frame, ToAgent::Registered { .. }))
    });
    world.sleep(60_000);
    world.steps(10);
    world.say(leader, session, heartbeat(1, None));
    world.steps(10);
    assert!(world.control(leader).state().nodes[&NodeName::new("n1")].unreachable.is_none());
}

#[test]
fn only_the_registered_agent_keeps_a_lease_with_fallback_heartbeats() {
    for (boot, directory, is_kept) in [("boot-1", "own", true), ("boot-2", "own", false), ("boot-1", "other", false)] {
        let mut world = World::new(1);
        let leader = world.elect();
        let node = NodeName::new("n1");
        let registration = Registration { directory_id: "own".into(), ..registration("boot-1") };
        let session = world.open_session(leader);
        world.say(
            leader,
            session,
            FromAgent::Register { node: node.clone(), registration, running: Vec::new(), takes_changes: true },
        );
        let heartbeat = FallbackHeartbeat { node: node.clone(), boot_id: boot.into(), directory_id: directory.into() };
        // Each step is as slow as a sync of a second.
        for _ in 0..5 {
            world.sleep(1_000);
            world.step_raw(leader, vec![Input::FallbackHeartbeats(vec![heartbeat.clone()]), Input::Tick]);
        }
        assert_eq!(world.control(leader).state().nodes[&node].unreachable.is_none(), is_kept, "{heartbeat:?}");
    }
}

#[test]
fn no_lease_expires_while_the_connections_are_not_read() {
    let mut world = World::new(1);
    let leader = world.elect();
    world.register(leader, "n1", "boot-1");
    let is_unreachable =
        |world: &World| world.control(leader).state().nodes[&NodeName::new("n1")].unreachable.is_some();
    for stall_ms in (200..10_000).step_by(200) {
        world.sleep(200);
        world.step_raw(leader, vec![Input::ConnectionsStalled { stall_ms }, Input::Tick]);
    }
    assert!(!is_unreachable(&world));
    world.run_until("the rest of the lease ends", is_unreachable);
}

#[test]
fn the_next_leader_knows_that_heartbeats_were_slowed_down() {
    let mut world = World::new(3);
    let old = world.elect();
    let session = world.register(old, "n1", "boot-1");
    world.run_until("the node is there", |world| {
        world.frames(session).iter().any(|frame| matches!(frame, ToAgent::Registered { .. }))
    });
    world.step_raw(old, vec![Input::PeerHeartbeats(SharedHeartbeats { ages: Vec::new(), extra_nodes: 4_000 })]);
    world.say(old, session, FromAgent::Heartbeat { sent_at_ms: 1, shutdown_within_ms: None, looks_for_leader: true });
    world.steps(10);
    world.cut_off(old);
    let new = world.elect_other_than(old);
    let session = world.register(new, "n1", "boot-1");
    world.run_until("the agent gets the long interval", |world| {
        world.frames(session).iter().any(|frame| matches!(frame, ToAgent::HeartbeatAcked { heartbeat_ms: 5_000.., .. }))
    });
}

#[test]
fn a_node_whose_agent_hung_up_at_once_is_noticed() {
    let mut world = World::new(1);
    let leader = world.elect();
    let register = FromAgent::Register {
        node: "n1".into(),
        registration: registration("boot-1"),
        running: Vec::new(),
        takes_changes: true,
    };
    let session = 1_000;
    let opened = Input::AgentOpened { session, caller: AgentCaller::default() };
    let frame = Input::AgentFrame { session, frame: register };
    let _ = world.step_raw(leader, vec![opened, frame, Input::AgentClosed { session }]);
    world.run_until("the silent node is noticed", |world| {
        world.control(leader).state().nodes.get(&NodeName::new("n1")).is_some_and(|node| node.unreachable.is_some())
    });
}

#[test]
fn an_agent_with_the_token_of_a_node_registers_no_other() {
    let mut world = World::new(1);
    let leader = world.elect();
    let mut register = |node: &str| {
        let caller = AgentCaller { name: "node/n1".into(), only_node: Some("n1".into()) };
        let session = world.open_session_of(leader, caller);
        let registration = registration("boot-1");
        let frame = FromAgent::Register { node: node.into(), registration, running: Vec::new(), takes_changes: true };
        world.say(leader, session, frame);
        world.say(leader, session, heartbeat(1, None));
        world.steps(10);
        (world.frames(session).to_vec(), world.is_closed(session), world.control(leader).state().nodes.len())
    };
    let (frames, is_closed, node_count) = register("n2");
    assert!(matches!(&frames[..], [ToAgent::Refused { reason }, ..] if reason.contains("n2")), "{frames:?}");
    assert!(is_closed && node_count == 0);
    let (frames, is_closed, node_count) = register("n1");
    assert!(matches!(&frames[..], [ToAgent::Registered { .. }, ..]), "{frames:?}");
    assert!(!is_closed && node_count == 1);
}

#[test]
fn an_agent_of_a_follower_is_sent_to_the_leader() {
    let mut world = World::new(3);
    let leader = world.elect();
    let follower = world.other_than(leader);
    let session = world.open_session(follower);
    assert_eq!(world.frames(session), [ToAgent::Redirect { leader: Some(leader) }]);
}

#[test]
fn a_new_boot_waits_until_the_agent_of_the_former_one_is_gone() {
    let mut world = World::new(1);
    let leader = world.elect();
    let is_registered =
        |world: &World, session| world.frames(session).iter().any(|frame| matches!(frame, ToAgent::Registered { .. }));
    let first = world.register(leader, "n1", "boot-1");
    world.run_until("the first is registered", |world| is_registered(world, first));

    // Even an agent that remembers the former boot: its machine may have been copied while it ran.
    let follow = |world: &mut World| {
        let session = world.open_session(leader);
        let registration = Registration { former_boot: "boot-1".into(), ..registration("boot-2") };
        let register =
            FromAgent::Register { node: "n1".into(), registration, running: Vec::new(), takes_changes: true };
        world.say(leader, session, register);
        session
    };
    let too_early = follow(&mut world);
    world.run_until("the second agent is refused by name", |world| {
        let is_refusal =
            |frame: &ToAgent| matches!(frame, ToAgent::Refused { reason } if reason.contains("node name \"n1\""));
        world.frames(too_early).iter().any(is_refusal)
    });
    assert!(world.is_closed(too_early) && !world.is_closed(first));

    let _ = world.step_raw(leader, vec![Input::AgentClosed { session: first }]);
    let second = follow(&mut world);
    world.run_until("the new boot is registered", |world| is_registered(world, second));
}

#[test]
fn a_boot_is_told_which_one_it_has_to_follow() {
    let mut world = World::new(1);
    let leader = world.elect();
    let first = world.register(leader, "n1", "boot-1");
    world.run_until("the node is known", |world| !world.control(leader).state().nodes.is_empty());
    let _ = world.step_raw(leader, vec![Input::AgentClosed { session: first }]);
    let second = world.register(leader, "n1", "boot-2");
    world.run_until("the second is told whom it follows", |world| {
        world.frames(second) == [ToAgent::KnownIn { boot_id: "boot-1".into() }]
    });
}

#[test]
fn a_server_that_was_away_for_long_gets_a_snapshot() {
    let mut world = World::with(3, |config| {
        config.snapshot_entries = 8;
        config.keep_entries = 2;
    });
    let leader = world.elect();
    let away = world.other_than(leader);
    world.cut_off(away);
    for round in 0..40 {
        let ticket = world.call(leader, request(&format!("r{round}"), apply_set(&format!("set-{round}"), 0)));
        world.run_until("the change is answered", |world| world.has_answer(leader, ticket));
    }
    world.heal();
    world.run_until("it has caught up", |world| world.revisions().windows(2).all(|two| two[0] == two[1]));
    assert!(world.was_restored(away));
    world.assert_equal_states();
    world.restart(away);
    world.run_until("it has read everything again", |world| world.revisions().windows(2).all(|two| two[0] == two[1]));
    world.assert_equal_states();
}

#[test]
fn the_journal_is_cut_though_the_next_snapshot_is_due_already() {
    let mut world = World::with(1, |config| config.snapshot_entries = 1);
    let leader = world.elect();
    for number in 0..4 {
        let set = request(&format!("r{number}"), apply_set(&format!("web{number}"), 1));
        world.call(leader, set);
    }
    // The world looks at the journal whenever a snapshot was written.
    world.steps(4);
    assert!(world.control(leader).state().sets.len() == 4);
}

#[test]
fn a_retry_whose_id_is_forgotten_is_not_executed() {
    let mut world = World::new(1);
    let leader = world.elect();
    let before = world.control(leader).state().revision;
    let attempt = |world: &mut World, ticket, id, sent_after| {
        let call = Input::Call { ticket, request: request(id, apply_set("web", 1)), sent_after: Some(sent_after) };
        world.step_raw(leader, vec![call]);
        world.run_until("the call is answered", |world| world.has_answer(leader, ticket));
        world.answer(leader, ticket)
    };
    let first = attempt(&mut world, 1_000, "scale", before);
    world.call(leader, request("later", apply_set("web", 3)));
    assert_eq!(attempt(&mut world, 1_001, "scale", before), first);

    let other = |number: u64| {
        let command = Command::ScaleSet {
            set: Key::new("default", "web"),
            replicas: 4 - u32::from(number % 2 == 1),
            current: None,
            force_unready: false,
        };
        Input::Call { ticket: 2_000 + number, request: request(&format!("r{number}"), command), sent_after: None }
    };
    world.step_raw(leader, (0..domain::REQUESTS_MAX as u64).map(other).collect());
    let after = world.control(leader).state().revision;
    assert_eq!(attempt(&mut world, 1_002, "scale", before), Answer::Replied(Err(CallError::Expired)));
    assert_eq!(world.control(leader).state().revision, after);
    assert!(matches!(attempt(&mut world, 1_003, "new", after), Answer::Replied(Ok(Reply { changed: true, .. }))));
}

#[test]
fn a_late_attempt_of_a_no_op_does_not_undo_a_later_change() {
    let mut world = World::new(1);
    let leader = world.elect();
    let responses = [("first", 1), ("no-op", 1), ("later", 3), ("no-op", 1)].map(|(id, replicas)| {
        let ticket = world.call(leader, request(id, apply_set("web", replicas)));
        world.run_until("the call is answered", |world| world.has_answer(leader, ticket));
        world.answer(leader, ticket)
    });
    assert_eq!(responses[3], responses[1]);
    assert_eq!(world.control(leader).state().sets[&Key::new("default", "web")].spec.replicas, 3);
}

#[test]
fn a_rejection_counts_for_all_attempts_of_its_call() {
    let mut world = World::new(1);
    let leader = world.elect();
    let is_executed = |world: &mut World, ticket, sent_after| {
        let scale =
            Command::ScaleSet { set: Key::new("default", "web"), replicas: 1, current: None, force_unready: false };
        let sent_after = Some(Revision(sent_after));
        world.step_raw(leader, vec![Input::Call { ticket, request: request("scale", scale), sent_after }]);
        world.run_until("the call is answered", |world| world.has_answer(leader, ticket));
        matches!(world.answer(leader, ticket), Answer::Replied(Ok(_)))
    };
    assert!(!is_executed(&mut world, 1_000, 1));
    world.call(leader, request("create", apply_set("web", 3)));
    assert!(!is_executed(&mut world, 1_001, 1), "a late attempt of the same call");
    assert!(is_executed(&mut world, 1_002, 2), "a new call");
    assert!(is_executed(&mut world, 1_003, 1), "the log has the id now");
}

#[test]
fn one_step_makes_one_record_of_many_calls() {
    let mut world = World::new(1);
    let leader = world.elect();
    let inputs = (0..50)
        .map(|n| Input::Call {
            ticket: 1_000 + n,
            request: request(&format!("r{n}"), apply_set(&format!("set-{n}"), 0)),
            sent_after: None,
        })
        .collect();
    let outputs = world.step_raw(leader, inputs);
    let synced = outputs.iter().filter(|output| matches!(output, Output::Persist { must_sync: true, .. })).count();
    let replied = outputs.iter().filter(|output| matches!(output, Output::Replied { result: Ok(_), .. })).count();
    assert_eq!((synced, replied), (1, 50));
}

impl World {
    fn register(&mut self, server: u64, node: &str, boot: &str) -> u64 {
        let session = self.open_session(server);
        let running = Vec::new();
        self.say(
            server,
            session,
            FromAgent::Register { node: node.into(), registration: registration(boot), running, takes_changes: true },
        );
        session
    }

    fn report_running(&mut self, server: u64, session: u64, pod: &Key, uid: Uid) {
        let incarnation = self.control(server).state().nodes[&NodeName::new("n1")].incarnation;
        let status = PodStatus { phase: Phase::Running, is_ready: true, ..PodStatus::default() };
        let report = PodReport { pod: pod.clone(), uid, status, has_volumes: true, ..PodReport::default() };
        let frame = FromAgent::Report {
            number: 1,
            incarnation,
            pods: vec![report],
            ended: Vec::new(),
            removed_volumes: Vec::new(),
        };
        self.say(server, session, frame);
    }

    fn revisions(&self) -> Vec<Revision> {
        self.servers().map(|server| self.control(server).state().revision).collect()
    }
}
