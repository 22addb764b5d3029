//! A stranger: a program with the token of one node or of one server, which sends everything that agents and servers send, in
//! the name of others. The server hears each message in a step of its own, so all effects of the step are due to the message.
//! Mirrors the checks of `server/src/agents/mod.rs` and `server/src/cluster/peers.rs`.

use super::server::ServerEvent;
use super::{Event, World};
use crate::history::What;
use bytes::Bytes;
use control_core::{AgentCaller, Input, Output, Status, check_sender};
use domain::agent::{FromAgent, ToAgent};
use domain::id::{NodeName, ServerId};
use domain::{EventLevel, State};
use std::sync::Arc;

/// How long a stranger waits for a server that writes to its disk.
const PATIENCE_MS: u64 = 2_000;
/// A server that never was, for a stranger without another one.
const NEVER: u64 = 99;

/// A message, and the way in which the shell gives it to the core. Without an input, the shell refuses it.
struct Attempt {
    caller: String,
    message: String,
    input: Option<Input>,
}

impl World<'_> {
    /// Plans the visit of a stranger. `pick` says which token it has, and in whose name it speaks.
    pub(super) fn invite_stranger(&mut self, server: u64, pick: u64) {
        let Some(life) = self.servers.get(&server).map(|server| server.life) else { return };
        let until_ms = self.now_ms + PATIENCE_MS;
        self.after(0, Event::Server(server, Some(life), ServerEvent::Stranger { pick, until_ms }));
    }

    pub(super) fn hear_stranger(&mut self, server: u64, pick: u64, until_ms: u64) {
        if !self.becomes_idle(server) {
            if self.now_ms < until_ms
                && let Some(life) = self.servers.get(&server).map(|server| server.life)
            {
                self.after(1, Event::Server(server, Some(life), ServerEvent::Stranger { pick, until_ms }));
            }
            return;
        }
        for attempt in self.attempts_as_agent(server, pick).into_iter().chain(self.attempts_as_server(server, pick)) {
            let Attempt { caller, message, input } = attempt;
            let Some((outputs, effects)) =
                input.map_or(Some(Default::default()), |input| self.hear_alone(server, input))
            else {
                return;
            };
            let has_effects = !effects.is_empty();
            self.tell(What::Impersonated { server, caller: caller.into(), message: message.into(), effects });
            if has_effects {
                if self.violation.is_none() {
                    self.execute_all(server, outputs);
                }
                return;
            }
        }
    }

    /// Gives the core one input. Returns the outputs, and their effects on others than the stranger.
    fn hear_alone(&mut self, server: u64, input: Input) -> Option<(Vec<Output>, Vec<String>)> {
        let session = match &input {
            Input::AgentOpened { session, .. } | Input::AgentFrame { session, .. } | Input::AgentClosed { session } => {
                Some(*session)
            }
            _ => None,
        };
        let before = self.shown_status(server)?;
        let outputs = self.step(server, vec![input]);
        let after = self.shown_status(server)?;
        let mut effects: Vec<String> =
            outputs.iter().filter(|output| !is_refusal(output, session)).map(brief).collect();
        if before != after {
            effects.push(format!("{before:?} became {after:?}"));
        }
        Some((outputs, effects))
    }

    /// The status of a server. Which servers it hears of late is left out: the stranger has the token of one of them.
    fn shown_status(&mut self, server: u64) -> Option<Status> {
        Some(Status { reachable: Vec::new(), ..self.running(server)?.control.status() })
    }

    /// All that an agent sends, with the token of one node and in the name of another.
    fn attempts_as_agent(&mut self, server: u64, pick: u64) -> Vec<Attempt> {
        let numbers: Vec<u64> = self.machines.keys().copied().collect();
        let [own, other] = [pick, pick / 7 + 1].map(|pick| numbers.get(index(pick, numbers.len())).copied());
        let names = [own, other].map(|number| number.and_then(|number| self.machines.get(&number)));
        let [Some(own), Some(other)] = names else { return Vec::new() };
        let registration = other.registration();
        let (own, other) = (own.node(), other.node());
        // With a single node, the name is one that no node has.
        let other = if own == other { NodeName::new("n99") } else { other };
        let Some(state) = self.running(server).map(|running| Arc::clone(&running.shown)) else { return Vec::new() };
        let register =
            FromAgent::Register { node: other.clone(), registration, running: Vec::new(), takes_changes: true };
        let heartbeat = FromAgent::Heartbeat { sent_at_ms: 1, shutdown_within_ms: Some(1), looks_for_leader: true };
        let report = report_of_end(&state, &other);
        let orders = [[&register, &heartbeat, &report], [&report, &heartbeat, &register]];
        let mut attempts = Vec::new();
        for frames in orders {
            let session = self.draw_number();
            let caller = AgentCaller { name: format!("node/{own}").into(), only_node: Some(own.clone()) };
            let frames = frames.map(|frame| (brief(frame), Input::AgentFrame { session, frame: frame.clone() }));
            let opened = ("a connection".to_owned(), Input::AgentOpened { session, caller });
            let closed = ("its end".to_owned(), Input::AgentClosed { session });
            let inputs = std::iter::once(opened).chain(frames).chain([closed]);
            attempts.extend(inputs.map(|(message, input)| Attempt {
                caller: format!("node/{own}"),
                message: format!("{message} for {other}"),
                input: Some(input),
            }));
        }
        attempts
    }

    /// All that a server sends, with the token of one server and in the name of another; and with the token of a removed
    /// server in its own name.
    fn attempts_as_server(&mut self, server: u64, pick: u64) -> Vec<Attempt> {
        let Some(running) = self.running(server) else { return Vec::new() };
        let (state, term) = (Arc::clone(&running.shown), running.control.status().term + 1);
        let is_removed =
            |number: u64| !state.servers.contains_key(&ServerId(number)) && ServerId(number) <= state.last_server;
        let numbers: Vec<u64> = self.servers.keys().copied().collect();
        let callers: Vec<u64> =
            numbers.iter().copied().filter(|number| *number != server && self.is_running(*number)).collect();
        let caller = callers.get(index(pick, callers.len())).copied().unwrap_or(NEVER);
        let others: Vec<u64> = numbers.iter().copied().filter(|number| *number != caller).collect();
        let other = others.get(index(pick / 7, others.len())).copied().unwrap_or(NEVER);
        let mut attempts = Vec::new();
        let mut attempt = |caller: u64, claimed: u64, message: String, input: Input| {
            let is_heard = check_sender(&state, Some(caller), claimed).is_ok();
            attempts.push(Attempt { caller: format!("server/s{caller}"), message, input: is_heard.then_some(input) });
        };
        // A higher level could be the last one that is missing, so that the group raises its own.
        let event_level = EventLevel::default();
        let messages = |from, message| Input::PeerMessages { from, event_level, messages: vec![message] };
        for (kind, message) in consensus::testing::forged_messages(other, server, term) {
            attempt(caller, other, format!("{kind} as s{other}"), messages(other, message.clone()));
            attempt(caller, caller, format!("{kind} that names s{other}"), messages(caller, message.clone()));
            let bytes = Bytes::from_static(b"no state");
            let snapshot = Input::SnapshotReceived { from: Some(caller), message, bytes, decoded: None };
            attempt(caller, caller, format!("a snapshot with {kind} that names s{other}"), snapshot);
        }
        for removed in numbers.into_iter().filter(|number| is_removed(*number)) {
            for (kind, message) in consensus::testing::forged_messages(removed, server, term) {
                attempt(removed, removed, format!("{kind} after its removal"), messages(removed, message));
            }
        }
        attempts
    }
}

fn index(pick: u64, count: usize) -> usize {
    usize::try_from(pick % count.max(1) as u64).expect("invariant: it is below a length")
}

/// The report that everything on a node has ended, which would let others take its place.
fn report_of_end(state: &State, node: &NodeName) -> FromAgent {
    let is_here = |pod: &domain::object::Pod| pod.binding.as_ref().is_some_and(|binding| binding.node == *node);
    FromAgent::Report {
        number: 1,
        incarnation: state.nodes.get(node).map(|node| node.incarnation).unwrap_or_default(),
        pods: Vec::new(),
        ended: state.pods.values().filter(|pod| is_here(pod)).map(|pod| pod.meta.uid).collect(),
        removed_volumes: state.volumes.keys().cloned().collect(),
    }
}

/// Whether an output only tells the stranger that it is refused, or sent elsewhere.
fn is_refusal(output: &Output, stranger: Option<u64>) -> bool {
    match output {
        Output::ToAgent { session, frame: ToAgent::Refused { .. } | ToAgent::Redirect { .. } }
        | Output::CloseAgent { session } => Some(*session) == stranger,
        _ => false,
    }
}

/// The beginning of a value, which names its kind.
fn brief(value: &impl std::fmt::Debug) -> String {
    format!("{value:?}").chars().take(120).collect()
}
