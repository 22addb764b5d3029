//! Sessions over a link with a steady delay.

use super::Agent;
use agent_core::{Input, Ledger, Output};
use domain::agent::{FromAgent, ToAgent};
use domain::id::Incarnation;
use std::collections::BTreeMap;

/// The lease and the grace of a server.
const LEASE_MS: u64 = 2_500;
const SESSION_MS_MAX: u64 = 60_000;

/// The course of one session.
#[derive(Debug, Default)]
struct Session {
    length_ms: u64,
    /// The longest time between two messages at the server.
    gap_ms: u64,
}

/// Runs a session until the agent closes it, or for a minute. As in the shell, messages leave only after the server's first response.
fn session(agent: &mut Agent, round_trip_ms: u64) -> Session {
    let opened_at_ms = agent.now_ms;
    let answered_at_ms = opened_at_ms + round_trip_ms;
    let mut inputs =
        BTreeMap::from([(opened_at_ms, vec![Input::SessionOpened]), (answered_at_ms, vec![Input::ServerAnswered])]);
    let mut last_left_at_ms = answered_at_ms;
    let mut session = Session::default();
    while session.length_ms < SESSION_MS_MAX {
        let next_ms = inputs.keys().next().copied().into_iter().chain(agent.core.next_tick_at_ms()).min();
        agent.now_ms = next_ms.expect("a session has a timeout");
        session.length_ms = agent.now_ms - opened_at_ms;
        let due = inputs.remove(&agent.now_ms).unwrap_or_else(|| vec![Input::Tick]);
        let outputs: Vec<Output> = due.into_iter().flat_map(|input| agent.step(input)).collect();
        for output in outputs {
            let response = match output {
                Output::CloseSession { .. } => return session,
                Output::Send(FromAgent::Register { .. }) => ToAgent::Registered { incarnation: Incarnation(1) },
                Output::Send(FromAgent::Heartbeat { sent_at_ms, .. }) => {
                    ToAgent::HeartbeatAcked { sent_at_ms, seen: Default::default(), heartbeat_ms: 0 }
                }
                _ => continue,
            };
            let left_at_ms = agent.now_ms.max(answered_at_ms);
            session.gap_ms = session.gap_ms.max(left_at_ms - last_left_at_ms);
            last_left_at_ms = left_at_ms;
            inputs.entry(left_at_ms + round_trip_ms).or_default().push(Input::FromServer(response));
        }
    }
    session
}

#[test]
fn a_session_behind_a_steady_delay_lasts_and_keeps_the_lease() {
    for round_trip_ms in (10..=5_000).step_by(110) {
        let mut agent = Agent::new("b1", Ledger::default(), Vec::new());
        let mut sessions = (0..3).map(|_| session(&mut agent, round_trip_ms));
        let lasting = sessions.find(|session| session.length_ms >= SESSION_MS_MAX);
        assert!(lasting.as_ref().is_some_and(|session| session.gap_ms < LEASE_MS), "{round_trip_ms} ms: {lasting:?}");
    }
}

#[test]
fn a_silent_server_gets_more_time_only_after_two_late_ones_in_a_row() {
    let mut agent = Agent::registered();
    let silent = |agent: &mut Agent| session(agent, 10 * SESSION_MS_MAX).length_ms;
    assert_eq!([(); 4].map(|()| silent(&mut agent)), [3_000, 3_000, 6_000, 6_000]);
    session(&mut agent, 10);
    let is_closed = agent.after(3_000).iter().any(|output| matches!(output, Output::CloseSession { .. }));
    assert!(is_closed, "a leader that falls silent is left as soon as ever");
    assert_eq!([(); 2].map(|()| silent(&mut agent)), [3_000, 3_000]);
}
