//! Handles the heartbeats of agents: renews leases, passes the heartbeats on to the other servers, and reports silence and stalls.

use super::Control;
use crate::heartbeats::{FallbackHeartbeat, HeartbeatAges, SharedHeartbeats};
use crate::io::{Output, Reply};
use crate::leader::{Call, Leader, Waiter};
use crate::lease::Timing;
use domain::Command;
use domain::id::NodeName;
use domain::object::Pod;
use mutants::{Mutant, is_on};

impl Control {
    /// Agents that are not registered yet count, too, because thousands may start at once.
    pub(super) fn timing(&self) -> Timing {
        Timing::of(&self.config, self.state.nodes.len().max(self.sessions.len()) + self.congestion.extra_nodes())
    }

    /// The interval of heartbeats, if the cluster is too large for the configured one.
    pub(super) fn slower_heartbeat_ms(&self) -> Option<u64> {
        Some(self.timing().heartbeat_ms).filter(|ms| self.config.heartbeat_ms < *ms)
    }

    pub(super) fn renew_lease(&mut self, node: &NodeName) {
        let timing = self.timing();
        if let Some(leader) = &mut self.leader {
            leader.leases.renew(node, timing, self.at.now_ms);
        }
    }

    pub(super) fn on_heartbeat(&mut self, session: u64, node: &NodeName, sent_at_ms: u64) {
        self.renew_lease(node);
        self.end_silence(node);
        self.note_agent_stall(node, false);
        self.heartbeats.note(node, self.at.now_ms);
        let waiter = Waiter::Heartbeat { session, sent_at_ms, heartbeat_ms: self.slower_heartbeat_ms().unwrap_or(0) };
        self.answer_confirmed(waiter, Ok(Reply { revision: self.state.revision, changed: false }));
    }

    /// Passes new heartbeats on, before the messages that confirm the leadership. So a majority knows each heartbeat that is
    /// answered, and one of these servers tells the next leader.
    pub(super) fn share_heartbeats(&mut self) {
        let ages = self.heartbeats.take_unshared(self.at.now_ms);
        if ages.is_empty() {
            return;
        }
        for voter in self.replica.members().voters.clone() {
            self.send_heartbeats(voter, ages.clone());
        }
    }

    pub(super) fn send_heartbeats(&mut self, to: u64, ages: HeartbeatAges) {
        if to != self.config.id && !ages.is_empty() {
            let heartbeats = SharedHeartbeats { ages, extra_nodes: self.congestion.extra_nodes() };
            self.out.push(Output::SendHeartbeats { to, heartbeats });
        }
    }

    pub(super) fn on_peer_heartbeats(&mut self, SharedHeartbeats { ages, extra_nodes }: SharedHeartbeats) {
        self.congestion.raise_to(extra_nodes);
        for (node, age_ms) in ages.into_iter().filter(|(node, _)| self.state.nodes.contains_key(node)) {
            self.heartbeats.learn(node, age_ms, self.at.now_ms);
        }
    }

    /// Followers record them, too, for the next election. A node whose lease has expired returns only by a registration.
    pub(super) fn on_fallback_heartbeats(&mut self, heartbeats: Vec<FallbackHeartbeat>) {
        for heartbeat in heartbeats {
            let is_registered = self.state.nodes.get(&heartbeat.node).is_some_and(|node| heartbeat.is_of(node));
            if !is_registered || is_on(Mutant::FallbackHeartbeatsIgnored) {
                continue;
            }
            let timing = self.timing();
            if let Some(leader) = &mut self.leader
                && leader.leases.note_fallback(&heartbeat.node, timing, self.at.now_ms)
            {
                self.note_agent_stall(&heartbeat.node, true);
            }
            self.end_silence(&heartbeat.node);
            self.congestion.note_fallback(&heartbeat.node);
            self.heartbeats.learn(heartbeat.node, 0, self.at.now_ms);
        }
    }

    fn end_silence(&mut self, node: &NodeName) {
        let Some(draft) = self.leader.as_ref().and_then(Leader::draft) else { return };
        if let Some(record) = draft.nodes.get(node).filter(|record| record.silence.is_some()) {
            let command = Command::NoteLapse { node: node.clone(), incarnation: record.incarnation, is_silent: false };
            self.on_call(Call::own(self.config.id, "leases", command));
        }
    }

    /// Only a change leads to a decision. The state keeps a stall, so the next leader need not find it again.
    fn note_agent_stall(&mut self, node: &NodeName, is_stalled: bool) {
        let Some(draft) = self.leader.as_ref().and_then(Leader::draft) else { return };
        let Some(record) = draft.nodes.get(node) else { return };
        if record.stall.is_some() != is_stalled {
            let command = Command::NoteStall { node: node.clone(), incarnation: record.incarnation, is_stalled };
            self.on_call(Call::own(self.config.id, "leases", command));
        }
    }

    /// Handles a time in which this server could not hear the agents. The grace covers a short one.
    pub(super) fn on_stall(&mut self, stall_ms: u64) {
        if let Some(leader) = &mut self.leader
            && stall_ms > self.config.grace_ms
        {
            leader.leases.extend(stall_ms);
        }
    }

    /// Ends the patience with the node for which a command takes an exit, so that the exits work in every profile as soon as a lease
    /// is over.
    pub(super) fn expire_lease_for(&mut self, command: &Command) {
        if let Some(node) = command.node_given_up()
            && self.state.rules.silence_patience_ms > 0
        {
            self.expire_leases(Some(&node));
        }
    }

    /// Reports the silent nodes. There is no patience with `given_up`, nor with a node that has a force-deleted pod.
    pub(super) fn expire_leases(&mut self, given_up: Option<&NodeName>) {
        let timing = self.timing();
        let Some(leader) = &mut self.leader else { return };
        let state = &self.state;
        let is_forced = |pod: &Pod| pod.deletion.as_ref().is_some_and(|deletion| deletion.is_forced);
        let patience_ms = |node: &NodeName| {
            let has_exit = given_up == Some(node) || state.pods_on(node).any(|(_, pod)| is_forced(pod));
            if has_exit { 0 } else { state.rules.silence_patience_ms }
        };
        for expired in leader.leases.take_expired(timing, &self.heartbeats, self.at.now_ms, patience_ms) {
            let Some(node) = self.state.nodes.get(&expired.node) else { continue };
            let incarnation = node.incarnation;
            let command = if expired.has_patience {
                Command::NoteLapse { node: expired.node, incarnation, is_silent: true }
            } else {
                let heard_at_ms = leader.stamp_before(self.at, expired.silent_ms);
                Command::NoteSilence { node: expired.node, incarnation, heard_at_ms }
            };
            self.calls.push_back(Call::own(self.config.id, "leases", command));
        }
    }
}
