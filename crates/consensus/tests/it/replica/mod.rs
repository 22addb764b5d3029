//! Conversations between replicas over a simulated network and simulated disks.

#![expect(clippy::unwrap_used, reason = "a test that finds nothing there has failed")]

mod batching;
mod members;
mod network;

use bytes::Bytes;
use consensus::{Config, ConsensusError, Input, Output, Recovered, Replica};
use network::Network;
use protobuf::Message as _;
use raft::eraftpb::EntryType::{EntryConfChange, EntryConfChangeV2};
use raft::eraftpb::{Entry, Message, MessageType};

#[test]
fn three_replicas_elect_exactly_one_leader() {
    let mut network = Network::new(1, 100);
    let leader = network.elect();
    network.converge();
    let (term, all) = (network.replica(leader).term(), network.ids());
    assert!(all.iter().all(|&id| network.replica(id).leader_id() == Some(leader)));
    assert!(all.iter().all(|&id| network.replica(id).term() == term));
    assert_eq!(all.iter().filter(|&&id| network.replica(id).is_leader()).count(), 1);
}

#[test]
fn a_group_that_starts_does_not_sit_out_an_election_timeout() {
    for seed in 0..20 {
        let mut network = Network::new(seed, 100);
        // Half the shortest election timeout.
        (0..Config::new(1, vec![1, 2, 3], seed).election_ticks / 2).for_each(|_| network.tick());
        network.deliver_all();
        assert!(network.leader().is_some(), "seed {seed}");
    }
}

#[test]
fn one_gives_in_where_all_have_asked_before_they_heard_of_each_other() {
    for ticks in 3..10 {
        let mut network = Network::new(1, 100);
        (0..ticks).for_each(|_| network.pass_time());
        network.deliver_all();
        assert!(network.leader().is_some(), "after {ticks} ticks\n{}", network.trace.join("\n"));
    }
}

#[test]
fn a_member_that_starts_again_without_hearing_the_leader_does_not_depose_it() {
    for seed in 0..20 {
        let mut network = Network::new(seed, 100);
        let leader = network.elect();
        network.converge();
        let term = network.replica(leader).term();
        let other = leader % 3 + 1;
        network.restart(other);
        network.cut_off(other);
        (0..4).for_each(|_| network.tick());
        network.heal();
        network.converge();
        assert_eq!((network.leader(), network.replica(leader).term()), (Some(leader), term), "seed {seed}");
    }
}

#[test]
fn a_leader_that_is_gone_is_followed_at_once() {
    for seed in 0..20 {
        let mut network = Network::with_members(seed, 100, [3, 5][seed as usize % 2]);
        let old = network.elect();
        network.converge();
        network.end(old);
        network.deliver_all();
        let new = network.leader().expect("without a tick");
        assert_ne!(new, old, "seed {seed}");
        network.propose(new, &["a"]);
        network.deliver_all();
        assert_eq!(network.payloads(new), ["a"]);
    }
}

#[test]
fn no_time_passes_until_a_leader_is_followed_whoever_sees_its_end_first_and_holds_more_of_the_log() {
    for seed in 0..400 {
        let mut network = Network::new(seed, 100);
        let old = network.elect();
        network.converge();
        let mut others = [old % 3 + 1, (old + 1) % 3 + 1];
        if network.random.percent(50) {
            others.swap(0, 1);
        }
        if network.random.percent(66) {
            network.cut_off(others[0]);
            network.propose(old, &["only one has this"]);
            network.deliver_all();
            network.heal();
        }
        network.crash(old);
        if network.random.percent(50) {
            others.swap(0, 1);
        }
        let between = network.random.below(5);
        network.input(others[0], Input::Disconnected(old));
        (0..between).for_each(|_| network.deliver_next());
        network.input(others[1], Input::Disconnected(old));
        network.deliver_all();
        assert!(network.leader().is_some(), "seed {seed}\n{}", network.trace.join("\n"));
    }
}

/// A follower that has just started asks for pre-votes in the same way.
#[test]
fn an_old_request_for_pre_votes_does_not_delay_the_next_election() {
    for seed in 0..40 {
        let mut network = Network::new(seed, 100);
        let old = network.elect();
        network.converge();
        network.input((old + seed % 2) % 3 + 1, Input::Disconnected(old));
        network.deliver_all();
        network.propose(old, &["after the request"]);
        network.deliver_all();
        network.end(old);
        network.deliver_all();
        assert!(network.leader().is_some(), "seed {seed}\n{}", network.trace.join("\n"));
    }
}

#[test]
fn a_leader_is_followed_where_only_one_of_the_others_reaches_a_majority() {
    for seed in 0..40 {
        let mut network = Network::with_members(seed, 100, 4);
        let old = network.elect();
        network.converge();
        let others: Vec<u64> = network.ids().into_iter().filter(|id| *id != old).collect();
        // Each of the three members in turn reaches both others, which do not reach each other.
        let hub = others[seed as usize % 3];
        let ends: Vec<u64> = others.iter().copied().filter(|id| *id != hub).collect();
        network.part(ends[0], ends[1]);
        network.end(old);
        network.run_until("another leads", |network| network.leader().is_some_and(|id| id != old));
        assert_eq!(network.leader(), Some(hub), "seed {seed}");
    }
}

#[test]
fn a_vote_is_not_interrupted_by_those_who_wait_for_it() {
    // An answer may come after a candidate has given up, but not always: raft's own timeouts differ from term to term.
    const TICKS_PER_WAY: u64 = 3;
    for seed in 0..40 {
        let mut network = Network::new(seed, 100);
        let old = network.elect();
        network.converge();
        network.end(old);
        let mut ways = 0;
        while network.leader().is_none() {
            ways += 1;
            assert!(ways < 80, "seed {seed}: nobody leads");
            (0..TICKS_PER_WAY).for_each(|_| network.pass_time());
            network.deliver_sent();
        }
    }
}

#[test]
fn a_leader_that_only_one_member_misses_stays() {
    for seed in 0..20 {
        let mut network = Network::new(seed, 100);
        let leader = network.elect();
        network.converge();
        let term = network.replica(leader).term();
        network.input(leader % 3 + 1, Input::Disconnected(leader));
        network.deliver_all();
        (0..4).for_each(|_| network.tick());
        network.converge();
        assert_eq!((network.leader(), network.replica(leader).term()), (Some(leader), term), "seed {seed}");
    }
}

#[test]
fn a_single_replica_commits_alone() {
    let mut network = Network::with_members(1, 100, 1);
    assert_eq!(network.elect(), 1);
    network.propose(1, &["a", "b"]);
    assert_eq!(network.payloads(1), ["a", "b"], "within the same step");
    let read = network.read(1);
    assert_eq!(network.servers[&1].reads_ready[&read], 3);
    network.restart(1);
    network.elect();
    assert_eq!(network.payloads(1), ["a", "b"]);
}

#[test]
fn a_group_can_begin_in_a_term_that_an_earlier_one_has_not_reached() {
    let config = |first_term| Config { first_term, ..Config::new(1, vec![1], 7) };
    let mut replica = Replica::new(config(50), Recovered::default()).unwrap();
    let mut records = Vec::new();
    for _ in 0..10 {
        records.extend(replica.step(Input::Tick).into_iter().filter_map(|output| match output {
            Output::Persist { record, .. } => Some(record.to_vec()),
            _ => None,
        }));
    }
    assert_eq!((replica.is_leader(), replica.term()), (true, 51));
    let again = Replica::new(config(0), Recovered { records, snapshot: None }).unwrap();
    assert_eq!(again.term(), 51);
}

#[test]
fn proposals_reach_all_replicas_in_order() {
    let mut network = Network::new(2, 100);
    let leader = network.elect();
    network.propose(leader, &["a", "b"]);
    network.propose(leader, &["c"]);
    network.converge();
    for id in network.ids() {
        assert_eq!(network.payloads(id), ["a", "b", "c"]);
    }
}

#[test]
fn followers_drop_proposals() {
    let mut network = Network::new(3, 100);
    let leader = network.elect();
    let follower = leader % 3 + 1;
    network.propose(follower, &["a", "b"]);
    assert_eq!(network.servers[&follower].dropped, ["a", "b"]);
    network.converge();
    assert!(network.payloads(leader).is_empty());
}

#[test]
fn grouped_inputs_share_one_synced_record() {
    let mut network = Network::with_members(4, 100, 1);
    network.elect();
    let replica = network.servers.get_mut(&1).unwrap().replica.as_mut().unwrap();
    let outputs = replica.step_all((0..50).map(|n| Input::Propose(vec![Bytes::from(format!("{n}"))])));
    let synced = outputs.iter().filter(|output| matches!(output, Output::Persist { must_sync: true, .. })).count();
    let committed = outputs.iter().filter(|output| matches!(output, Output::Committed { .. })).count();
    assert_eq!((synced, committed), (1, 50));
}

#[test]
fn everything_committed_survives_a_restart_of_all() {
    let mut network = Network::new(5, 100);
    let leader = network.elect();
    network.propose(leader, &["a", "b"]);
    network.converge();
    network.ids().into_iter().for_each(|id| network.restart(id));
    let leader = network.elect();
    network.propose(leader, &["c"]);
    network.converge();
    assert_eq!(network.payloads(leader), ["a", "b", "c"]);
}

#[test]
fn a_new_leader_takes_over_and_the_old_ones_uncommitted_entries_are_replaced() {
    let mut network = Network::new(6, 100);
    let old = network.elect();
    network.propose(old, &["a"]);
    network.converge();
    network.cut_off(old);
    network.propose(old, &["lost"]);
    let new = network.elect();
    assert_ne!(new, old);
    network.propose(new, &["b"]);
    network.run_until("old leader steps down", |network| !network.replica(old).is_leader());
    network.heal();
    network.converge();
    assert_eq!(network.payloads(old), ["a", "b"]);
    network.restart(old);
    network.converge();
    assert_eq!(network.payloads(old), ["a", "b"], "the replaced entry does not come back from the journal");
}

#[test]
fn a_member_that_was_cut_off_does_not_depose_the_leader() {
    let mut network = Network::new(7, 100);
    let leader = network.elect();
    let term = network.replica(leader).term();
    network.cut_off(leader % 3 + 1);
    (0..100).for_each(|_| network.tick());
    network.heal();
    network.converge();
    assert_eq!((network.leader(), network.replica(leader).term()), (Some(leader), term));
}

#[test]
fn leadership_is_handed_over_on_request() {
    let mut network = Network::new(8, 100);
    let old = network.elect();
    let successor = old % 3 + 1;
    network.input(old, Input::TransferLeader(successor));
    network.run_until("handover", |network| network.leader() == Some(successor));
    network.converge();
}

#[test]
fn a_follower_behind_the_compacted_log_catches_up_by_snapshot() {
    let mut network = Network::new(9, 2);
    let leader = network.elect();
    let late = leader % 3 + 1;
    network.propose(leader, &["a"]);
    network.converge();
    network.cut_off(late);
    for n in 0..20 {
        network.propose(leader, &[&format!("{n}")]);
        network.deliver_all();
    }
    let before = network.servers[&leader].disk.record_count();
    network.snapshot(leader);
    assert!(network.servers[&leader].disk.record_count() < before, "the journal's prefix went");
    network.propose(leader, &["after"]);
    network.heal();
    network.converge();
    assert_eq!(network.servers[&late].installed, [22]);
    assert_eq!(network.payloads(late), network.payloads(leader));
    assert_eq!(network.replica(late).snapshot_index(), 22);
    network.restart(late);
    network.restart(leader);
    network.converge();
    assert_eq!(network.payloads(late).len(), 22);
}

#[test]
fn a_crash_between_saving_a_received_snapshot_and_recording_it_is_survived() {
    let mut network = Network::new(9, 0);
    let leader = network.elect();
    let late = leader % 3 + 1;
    network.propose(leader, &["a"]);
    network.converge();
    network.cut_off(late);
    network.propose(leader, &["b", "c"]);
    network.deliver_all();
    network.snapshot(leader);
    network.heal();
    network.run_up_to_snapshot();
    network.servers.get_mut(&late).unwrap().crash_after = Some(0);
    network.deliver_one();
    network.start(late);
    assert_eq!(network.replica(late).applied(), 4);
    network.propose(leader, &["d"]);
    network.converge();
    network.restart(late);
    network.converge();
    assert_eq!(network.payloads(late), ["a", "b", "c", "d"]);
}

#[test]
fn a_follower_within_the_margin_catches_up_from_the_log() {
    let mut network = Network::new(10, 100);
    let leader = network.elect();
    let late = leader % 3 + 1;
    network.cut_off(late);
    for n in 0..20 {
        network.propose(leader, &[&format!("{n}")]);
        network.deliver_all();
    }
    network.snapshot(leader);
    network.heal();
    network.converge();
    assert!(network.servers[&late].installed.is_empty());
    assert_eq!(network.payloads(late).len(), 20);
}

#[test]
fn reads_are_answered_on_leader_and_follower() {
    let mut network = Network::new(11, 100);
    let leader = network.elect();
    network.propose(leader, &["a"]);
    network.converge();
    for id in network.ids() {
        let read = network.read(id);
        network.deliver_all();
        assert_eq!(network.servers[&id].reads_ready.get(&read), Some(&2), "on {id}");
    }
}

#[test]
fn a_deposed_leader_answers_no_read() {
    let mut network = Network::new(12, 100);
    let old = network.elect();
    network.cut_off(old);
    let read = network.read(old);
    let new = network.elect();
    network.propose(new, &["a"]);
    network.run_until("read dropped", |network| network.servers[&old].reads_dropped.contains(&read));
    network.heal();
    network.converge();
    assert!(network.servers[&old].reads_ready.is_empty());
}

#[test]
fn a_question_of_an_earlier_start_is_not_answered_again() {
    let mut network = Network::new(12, 100);
    let leader = network.elect();
    network.converge();
    let (follower, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    network.read(follower);
    network.deliver_one();
    // The leader has received the read, but the members that could confirm its leadership are cut off.
    network.cut_off(other);
    network.crash(follower);
    network.deliver_all();
    network.start(follower);
    network.propose(leader, &["a"]);
    network.deliver_all();
    assert_eq!(network.payloads(leader), ["a"]);
    let read = network.read(follower);
    network.deliver_all();
    assert_eq!(network.servers[&follower].reads_ready.get(&read), Some(&2));
}

#[test]
fn a_read_without_a_leader_is_dropped_at_once() {
    let mut network = Network::new(13, 100);
    let read = network.read(2);
    assert!(network.servers[&2].reads_dropped.contains(&read));
}

#[test]
fn messages_for_others_and_garbage_are_refused() {
    let mut network = Network::new(14, 100);
    network.elect();
    let to_bytes = |message: Message| Bytes::from(message.write_to_bytes().unwrap());
    let entry = |kind, data: &'static [u8]| {
        let mut entry = Entry { index: 1_000, term: 1_000, data: data.into(), ..Entry::default() };
        entry.set_entry_type(kind);
        entry
    };
    let message = |from, to, kind, entries: Vec<Entry>| {
        let mut message = Message { from, to, term: 1_000, index: 999, log_term: 1_000, ..Message::default() };
        message.set_msg_type(kind);
        message.set_entries(entries.into());
        to_bytes(message)
    };
    let before = (network.replica(1).last_index(), network.replica(1).term());
    for (what, message) in [
        ("forwarded", message(2, 1, MessageType::MsgPropose, vec![Entry::default()])),
        ("for another", message(2, 3, MessageType::MsgRequestVote, Vec::new())),
        ("in the name of another", message(3, 1, MessageType::MsgRequestVote, Vec::new())),
        ("no change of the members", message(2, 1, MessageType::MsgAppend, vec![entry(EntryConfChange, b"\xff")])),
        ("groups in an entry", message(2, 1, MessageType::MsgAppend, vec![entry(EntryConfChange, b"\x2b\x2b")])),
        ("a kind without use", message(2, 1, MessageType::MsgAppend, vec![entry(EntryConfChangeV2, b"")])),
        ("a snapshot without its state", message(2, 1, MessageType::MsgSnapshot, Vec::new())),
        ("garbage", Bytes::from_static(b"\xff\xff")),
    ] {
        network.input(1, Input::Message { from: 2, message });
        assert_eq!((network.replica(1).last_index(), network.replica(1).term()), before, "{what}");
    }
    network.input(1, Input::SnapshotReceived { from: None, message: Bytes::new() });
    let append = message(2, 1, MessageType::MsgAppend, Vec::new());
    network.input(1, Input::SnapshotReceived { from: Some(2), message: append });
    assert_eq!((network.replica(1).last_index(), network.replica(1).term()), before);
    let vote = message(2, 1, MessageType::MsgRequestVoteResponse, Vec::new());
    network.input(1, Input::Message { from: 2, message: vote });
    assert_eq!(network.replica(1).term(), 1_000, "a message with nothing wrong is taken");
}

#[test]
fn a_snapshot_without_a_journal_does_not_start() {
    let mut network = Network::new(15, 100);
    let leader = network.elect();
    let meta = network.replica(leader).applied_meta();
    let recovered = Recovered { records: Vec::new(), snapshot: Some(meta) };
    let refused = Replica::new(Config::new(1, vec![1, 2, 3], 1), recovered);
    assert!(matches!(refused, Err(ConsensusError::JournalMissing { .. })), "{refused:?}");
}

#[test]
fn a_damaged_record_does_not_start() {
    let mut network = Network::new(16, 100);
    network.elect();
    let record = network.servers[&1].disk.record_at(0).to_vec();
    let records = vec![record.clone(), record[..record.len() - 1].to_vec()];
    let refused = Replica::new(Config::new(1, vec![1, 2, 3], 1), Recovered { records, snapshot: None });
    assert!(matches!(refused, Err(ConsensusError::Record { position: 1, .. })), "{refused:?}");
}

/// Loss, doubling, reordering, partitions, crashes between any two outputs, snapshots, reads.
fn run_chaos(seed: u64) -> Network {
    const ROUNDS: usize = 400;
    let mut network = Network::new(seed, seed % 7);
    network.disorder = seed % 4 * 8;
    for round in 0..ROUNDS {
        let id = 1 + network.random.below(3);
        match network.random.below(100) {
            0..4 => network.servers.get_mut(&id).unwrap().crash_after = Some(0),
            4..10 => {
                let outputs = network.random.below(6);
                network.servers.get_mut(&id).unwrap().crash_after = Some(outputs);
            }
            10..13 => network.cut_off(id),
            13..20 => network.heal(),
            20..30 => network.snapshot(id),
            30..45 => {
                network.read(id);
            }
            45..48 => network.input(id, Input::Unreachable(id % 3 + 1)),
            48..50 => network.input(id, Input::Disconnected(id % 3 + 1)),
            50..52 => network.input(id, Input::TransferLeader(id % 3 + 1)),
            _ => {
                let leader = network.leader().unwrap_or(id);
                network.propose(leader, &[&format!("{round}"), &format!("{round}+")]);
            }
        }
        network.tick();
        for id in network.ids() {
            if network.servers[&id].replica.is_none() && network.random.percent(20) {
                network.start(id);
            }
        }
    }
    network.disorder = 0;
    network.heal();
    for id in network.ids() {
        let server = network.servers.get_mut(&id).unwrap();
        server.crash_after = None;
        if server.replica.is_none() {
            network.start(id);
        }
    }
    // Not at once: a handover that was asked for may still be going on, and drops proposals.
    network.converge();
    (0..40).for_each(|_| network.tick());
    let leader = network.elect();
    network.propose(leader, &["last"]);
    network.converge();
    assert_eq!(network.payloads(leader).last().unwrap(), "last", "seed {seed}");
    network
}

#[test]
fn nothing_committed_is_lost_in_chaos() {
    let (mut committed, mut installed, mut reads) = (0, 0, 0);
    for seed in 0..40 {
        let network = run_chaos(seed);
        committed += network.committed.len();
        installed += network.servers.values().map(|server| server.installed.len()).sum::<usize>();
        reads += network.servers.values().map(|server| server.reads_ready.len()).sum::<usize>();
    }
    // The runs must have covered the situations that they test.
    assert!(2_000 < committed && 20 < installed && 100 < reads, "{committed} {installed} {reads}");
}

#[test]
fn same_seed_gives_same_trace() {
    for seed in [3, 17, 29] {
        let (first, second) = (run_chaos(seed), run_chaos(seed));
        let difference = first.trace.iter().zip(&second.trace).find(|(one, other)| one != other);
        assert_eq!(difference, None, "seed {seed}");
        assert_eq!(first.trace.len(), second.trace.len());
    }
}
