//! How a replica handles single messages, and how a leader handles answers that arrive in one group.

use bytes::Bytes;
use consensus::{Config, Input, Output, Recovered, Replica};
use protobuf::Message as _;
use raft::eraftpb::{Entry, Message, MessageType};

fn input(kind: MessageType, from: u64, fill: impl FnOnce(&mut Message)) -> Input {
    let mut message = Message { from, to: 1, term: 1, ..Message::default() };
    message.set_msg_type(kind);
    fill(&mut message);
    Input::Message { from, message: Bytes::from(message.write_to_bytes().unwrap()) }
}

fn sent(outputs: &[Output]) -> Vec<Message> {
    let sent = outputs.iter().filter_map(|output| match output {
        Output::Send { message, .. } => Some(Message::parse_from_bytes(message).unwrap()),
        _ => None,
    });
    sent.collect()
}

fn appends(outputs: &[Output]) -> Vec<Message> {
    sent(outputs).into_iter().filter(|message| message.get_msg_type() == MessageType::MsgAppend).collect()
}

/// Leads, by the votes of peer 2.
fn leader() -> Replica {
    let mut replica = Replica::new(Config::new(1, vec![1, 2, 3], 7), Recovered::default()).unwrap();
    let mut outputs = Vec::new();
    for _ in 0..100 {
        if replica.is_leader() {
            return replica;
        }
        let answers = sent(&outputs).into_iter().filter(|question| question.to == 2).filter_map(|question| {
            let kind = match question.get_msg_type() {
                MessageType::MsgRequestPreVote => MessageType::MsgRequestPreVoteResponse,
                MessageType::MsgRequestVote => MessageType::MsgRequestVoteResponse,
                _ => return None,
            };
            Some(input(kind, 2, |answer| answer.term = question.term))
        });
        outputs = replica.step_all(answers.chain([Input::Tick]).collect::<Vec<_>>());
    }
    panic!("nobody leads");
}

#[test]
fn entries_only_follow_the_index_that_their_message_begins_at() {
    let mut leader = leader();
    for peer in [2, 3] {
        let _ = leader.step(input(MessageType::MsgAppendResponse, peer, |message| message.index = 1));
    }
    let _ = leader.step(Input::Propose(vec![Bytes::from_static(b"second")]));
    // The first answer commits the entry, of which peer 2 is told without entries; with the second, peer 2 asks for the
    // entry again, before that message is on its way.
    let group = [
        input(MessageType::MsgAppendResponse, 3, |message| message.index = 2),
        input(MessageType::MsgAppendResponse, 2, |message| {
            (message.index, message.reject, message.reject_hint) = (2, true, 1);
        }),
    ];
    let sent = appends(&leader.step_all(group));
    assert!(sent.iter().any(|message| message.to == 2 && !message.entries.is_empty()), "{sent:?}");
    for message in sent {
        if let Some(first) = message.entries.first() {
            assert_eq!(first.index, message.index + 1, "the peer would acknowledge entries that it does not have");
        }
    }
}

#[test]
fn a_follower_that_lost_what_it_acknowledged_says_so_and_goes_no_further() {
    let mut follower = Replica::new(Config::new(2, vec![1, 2, 3], 7), Recovered::default()).unwrap();
    let heartbeat = |commit| {
        input(MessageType::MsgHeartbeat, 1, |message| {
            message.to = 2;
            message.term = 2;
            message.commit = commit;
        })
    };
    assert!(!follower.step(heartbeat(0)).iter().any(|output| matches!(output, Output::Forgotten { .. })));
    let last = follower.last_index();
    let said = follower.step(heartbeat(last + 7));
    assert_eq!(said, [Output::Forgotten { acknowledged: last + 7, last }]);
}

fn append(term: u64, (index, log_term): (u64, u64), entries: &[(u64, u64)], commit: u64) -> Input {
    input(MessageType::MsgAppend, 1, |message| {
        (message.to, message.term, message.index, message.log_term, message.commit) =
            (2, term, index, log_term, commit);
        let entries = entries.iter().map(|&(index, term)| Entry { index, term, ..Entry::default() });
        message.set_entries(entries.collect::<Vec<_>>().into());
    })
}

/// Holds entries 1 to 4 of the first term, of which 3 are committed.
fn follower() -> Replica {
    let mut follower = Replica::new(Config::new(2, vec![1, 2, 3], 7), Recovered::default()).unwrap();
    let _ = follower.step(append(1, (0, 0), &[(1, 1), (2, 1), (3, 1), (4, 1)], 3));
    assert_eq!((follower.last_index(), follower.applied()), (4, 3));
    follower
}

#[test]
fn a_leader_that_lacks_what_is_committed_here_is_not_followed() {
    for (what, message) in [
        ("another entry in the place", append(2, (2, 1), &[(3, 2)], 3)),
        ("one that follows another entry", append(2, (3, 2), &[(4, 2)], 4)),
    ] {
        assert_eq!(follower().step(message), [Output::Diverged { index: 3, is_certain: true }], "{what}");
    }
}

#[test]
fn a_snapshot_of_another_past_is_seen_too() {
    let snapshot = |term| {
        let message = input(MessageType::MsgSnapshot, 1, |message| {
            (message.to, message.term) = (2, 2);
            let metadata = message.mut_snapshot().mut_metadata();
            (metadata.index, metadata.term) = (3, term);
        });
        let Input::Message { from, message } = message else { panic!("it is one") };
        follower().step(Input::SnapshotReceived { from: Some(from), message })
    };
    assert_eq!(snapshot(2), [Output::Diverged { index: 3, is_certain: true }]);
    assert!(!snapshot(1).iter().any(|output| matches!(output, Output::Diverged { .. })));
}

#[test]
fn a_leader_with_later_terms_in_the_place_of_compacted_entries_is_not_followed() {
    let config = Config { keep_entries: 0, ..Config::new(2, vec![1, 2, 3], 7) };
    let mut follower = Replica::new(config, Recovered::default()).unwrap();
    let _ = follower.step(append(1, (0, 0), &[(1, 1), (2, 1), (3, 1), (4, 1)], 3));
    let _ = follower.step(Input::SnapshotSaved { index: 3 });
    let repeated = follower.step(append(1, (0, 0), &[(1, 1), (2, 1)], 3));
    assert!(!repeated.iter().any(|output| matches!(output, Output::Diverged { .. })), "{repeated:?}");
    let other = follower.step(append(2, (0, 0), &[(1, 2), (2, 2)], 2));
    assert_eq!(other, [Output::Diverged { index: 1, is_certain: true }]);
}

#[test]
fn an_append_that_comes_twice_at_once_contradicts_nothing() {
    let again = || append(2, (3, 1), &[(4, 2)], 4);
    let mut follower = follower();
    let outputs = follower.step_all([again(), again()]);
    assert!(!outputs.iter().any(|output| matches!(output, Output::Diverged { .. })), "{outputs:?}");
    assert_eq!((follower.last_index(), follower.applied()), (4, 4));
}

#[test]
fn a_leader_that_has_committed_nothing_there_is_not_answered() {
    let mut follower = follower();
    let message = || append(2, (2, 1), &[(3, 2)], 2);
    assert_eq!(follower.step(message()), [Output::Diverged { index: 3, is_certain: false }]);
    assert_eq!(follower.step(message()), [], "said once");
    assert_eq!((follower.last_index(), follower.applied()), (4, 3));
}

#[test]
fn what_is_not_committed_is_replaced_and_an_older_leader_is_not_believed() {
    let mut follower = follower();
    let _ = follower.step(append(2, (3, 1), &[(4, 2), (5, 2)], 5));
    assert_eq!((follower.last_index(), follower.applied()), (5, 5));
    let outputs = follower.step(append(1, (3, 1), &[(4, 1)], 4));
    assert!(!outputs.iter().any(|output| matches!(output, Output::Diverged { .. })), "{outputs:?}");
}

#[test]
fn nobody_reads_here_before_the_log_is_known_to_be_the_leaders() {
    let answer_to = |follower: &mut Replica, term, index| {
        let _ = follower.step(input(MessageType::MsgHeartbeat, 1, |message| (message.to, message.term) = (2, term)));
        let asked = sent(&follower.step(Input::ReadIndex(5)));
        let question = asked.iter().find(|message| message.get_msg_type() == MessageType::MsgReadIndex).unwrap();
        let entries = question.entries.clone();
        follower.step(input(MessageType::MsgReadIndexResp, 1, |message| {
            (message.to, message.term, message.index, message.entries) = (2, term, index, entries);
        }))
    };
    assert_eq!(answer_to(&mut follower(), 1, 3), [Output::ReadReady { ctx: 5, index: 3 }]);
    // The new leader has committed in its term where this replica has an entry of another.
    assert_eq!(answer_to(&mut follower(), 2, 3), [Output::ReadDropped { ctx: 5 }]);
}
