//! Handles agents: sessions, reports and assignments. Never changes the state: every effect is a request.

use super::Control;
use crate::callers::AgentCaller;
use crate::io::Output;
use crate::leader::{Call, Waiter};
use crate::session::AgentUpdate;
use domain::agent::{FromAgent, ToAgent};
use domain::event::Registration;
use domain::id::{Name, NodeName};
use domain::object::Node;
use domain::{Command, Rejection, Request};
use mutants::{Mutant, is_on};
use std::sync::Arc;

impl Control {
    pub(super) fn on_agent_opened(&mut self, session: u64, caller: AgentCaller) {
        if self.leader.is_none() || !self.sessions.open(session, caller) {
            self.redirect(session);
        }
    }

    pub(super) fn on_agent_frame(&mut self, session: u64, frame: FromAgent) {
        if !self.sessions.is_open(session) {
            self.redirect(session);
            return;
        }
        match frame {
            FromAgent::Register { node, .. } if !self.sessions.may_speak_for(session, &node) => {
                let caller = self.sessions.caller(session);
                let reason = format!("the token of {caller} does not allow to register node {node}");
                self.send_to_agent(session, ToAgent::Refused { reason });
                self.close(session);
            }
            FromAgent::Register { node, registration, .. }
                if self.is_former_boot_alive(session, &node, &registration) =>
            {
                let boot = self.state.nodes.get(&node).map(|record| record.boot_id.clone()).unwrap_or_default();
                self.answer(
                    Waiter::Register { session, node: node.clone() },
                    Err(Rejection::NameIsInUse { node, boot }),
                );
            }
            FromAgent::Register { node, registration, running, .. } => {
                if let Some(leader) = &mut self.leader {
                    leader.leases.note_arrival(&node, self.at.now_ms);
                }
                let command = Command::RegisterNode { node: node.clone(), registration, running };
                let request = agent_request(&node, self.sessions.caller(session), command);
                self.on_call(Call::new(Waiter::Register { session, node }, request));
            }
            FromAgent::Heartbeat { sent_at_ms, shutdown_within_ms, .. } => {
                let Some(node) = self.sessions.node(session).cloned() else { return };
                self.on_heartbeat(session, &node, sent_at_ms);
                self.note_shutdown(session, node, shutdown_within_ms);
            }
            FromAgent::Report { number, incarnation, pods, ended, removed_volumes } => {
                let Some(node) = self.sessions.node(session).cloned() else {
                    self.redirect(session);
                    return;
                };
                let command =
                    Command::Report { node: node.clone(), incarnation, reports: pods, ended, removed_volumes };
                let request = agent_request(&node, self.sessions.caller(session), command);
                self.on_call(Call::new(Waiter::Report { session, number }, request));
            }
        }
    }

    /// Whether the agent of a node is still connected in another boot than the one that is being registered. A machine has
    /// one boot at a time, so the new boot is on another machine, or the end of the old connection is on its way.
    fn is_former_boot_alive(&self, session: u64, node: &NodeName, registration: &Registration) -> bool {
        let is_unchecked = is_on(Mutant::SecondAgentAccepted) || is_on(Mutant::FormerBootUnchecked);
        let is_new_boot = |record: &Arc<Node>| record.boot_id != registration.boot_id;
        self.state.nodes.get(node).is_some_and(is_new_boot)
            && self.sessions.is_registered_elsewhere(session, node)
            && !is_unchecked
    }

    /// Every heartbeat says whether the node is being shut down; only a change leads to a decision.
    fn note_shutdown(&mut self, session: u64, node: NodeName, grace_ms: Option<u64>) {
        let draft = self.leader.as_ref().and_then(|leader| leader.draft());
        let Some(record) = draft.and_then(|state| state.nodes.get(&node)) else { return };
        if record.shutdown.is_some() != grace_ms.is_some() {
            let incarnation = record.incarnation;
            let command = Command::NoteShutdown { node: node.clone(), incarnation, grace_ms };
            let request = agent_request(&node, self.sessions.caller(session), command);
            self.on_call(Call::new(Waiter::Nobody, request));
        }
    }

    pub(super) fn finish_registration(&mut self, session: u64, node: &NodeName, has_changed: bool) {
        // The node exists even if its agent has disconnected meanwhile, so its lease starts now.
        self.renew_lease(node);
        if !self.sessions.is_open(session) {
            // A connection that the agent gave up may deliver its registration after a later one, with pods that have ended since.
            // The state would wait for their end for ever.
            if let Some(later) = self.sessions.of_node(node).filter(|_| has_changed) {
                self.redirect(later);
            }
            return;
        }
        // A roll call may have begun since the registration was decided.
        let Some(incarnation) = self.state.nodes.get(node).filter(|_| !self.state.awaits(node)).map(|n| n.incarnation)
        else {
            self.redirect(session);
            return;
        };
        if let Some(former) = self.sessions.register(session, node, incarnation) {
            self.close(former);
        }
        if let Some(heartbeat_ms) = self.slower_heartbeat_ms() {
            // Otherwise the agent would expect its first answer as soon as in a small cluster, and then connect to all servers.
            // After the registration, it would take this for the answer to its first heartbeat.
            self.send_to_agent(
                session,
                ToAgent::HeartbeatAcked { sent_at_ms: 0, seen: self.state.seen(), heartbeat_ms },
            );
        }
        self.send_to_agent(session, ToAgent::Registered { incarnation });
        self.touched.note_node(node);
    }

    /// Sends the agents of touched nodes the changes of their assignments.
    pub(super) fn send_assignments(&mut self) {
        for update in self.sessions.updates(std::mem::take(&mut self.touched), &self.state) {
            match update {
                AgentUpdate::Send { session, frame } => self.send_to_agent(session, frame),
                AgentUpdate::RegisterAgain { session } => self.redirect(session),
            }
        }
    }

    pub(super) fn send_to_agent(&mut self, session: u64, frame: ToAgent) {
        if self.sessions.is_open(session) {
            self.out.push(Output::ToAgent { session, frame });
        }
    }

    /// Sends an agent to the leader, which may be this server again. The agent has to register again.
    pub(super) fn redirect(&mut self, session: u64) {
        self.out.push(Output::ToAgent { session, frame: ToAgent::Redirect { leader: self.leader_id } });
        self.close(session);
    }

    pub(super) fn close(&mut self, session: u64) {
        self.sessions.close(session);
        self.out.push(Output::CloseAgent { session });
    }
}

fn agent_request(node: &NodeName, caller: Name, command: Command) -> Request {
    Request { actor: format!("agent/{node}").into(), caller, id: None, is_plain: false, expected: None, command }
}
