//! Applies the events of a roll call, and records the past that agents' memories are compared with.

use crate::event::Event;
use crate::id::{Incarnation, NodeName, Revision};
use crate::roll_call::{ROLL_CALLS_SINCE, RollCall, TERMS_MAX};
use crate::state::State;
use std::sync::Arc;

impl State {
    pub(super) fn apply_roll_call(&mut self, event: &Event) {
        match event {
            Event::RollCallBegan { .. } => self.begin_roll_call(),
            Event::NodeAnswered { node, joins } => {
                // A node that was removed here may have been a member all through the lost changes. Its answer must not count
                // for a node that joined in them.
                let is_new = !self.node_incarnations.contains_key(node);
                self.stop_awaiting(node);
                let Some(call) = self.roll_call_mut().filter(|call| call.is_open) else { return };
                call.joins_seen = call.joins_seen.max(*joins);
                if is_new && call.joins_known < *joins && !call.found.contains(node) {
                    call.found.push(node.clone());
                }
            }
            Event::RollCallEnded { .. } => {
                if let Some(call) = self.roll_call_mut() {
                    (call.is_open, call.found) = (false, Vec::new());
                }
            }
            _ => unreachable!("apply sends only events of roll calls here"),
        }
    }

    fn roll_call_mut(&mut self) -> Option<&mut RollCall> {
        Arc::make_mut(&mut self.past).roll_call.as_mut()
    }

    fn begin_roll_call(&mut self) {
        let awaited: Vec<NodeName> = self.nodes.keys().cloned().collect();
        // Agents refuse an incarnation below one that a lost change has granted.
        let incarnation = Incarnation(self.revision.0);
        for node in &awaited {
            self.node_mut(node, |n| n.incarnation = incarnation);
            self.node_incarnations.insert(node.clone(), incarnation);
        }
        for pod in self.pods.clone().keys() {
            self.pod_mut(pod, None, |p, _| p.binding.iter_mut().for_each(|b| b.incarnation = incarnation));
        }
        for (name, volume) in &self.volumes.clone() {
            for node in volume.attachments.keys() {
                self.volume_mut(name, |v, _| {
                    v.attachments.get_mut(node).into_iter().for_each(|a| a.incarnation = incarnation);
                });
            }
        }
        // The unknown nodes of an open roll call are still waited for.
        let first = RollCall { joins_known: self.past.joins, ..RollCall::default() };
        let former = self.open_roll_call().cloned().unwrap_or(first);
        let call = RollCall { since: self.revision, at_ms: self.at_ms, is_open: true, awaited, ..former };
        Arc::make_mut(&mut self.past).roll_call = Some(call);
    }

    pub(super) fn stop_awaiting(&mut self, node: &NodeName) {
        if let Some(call) = self.roll_call_mut() {
            call.awaited.retain(|other| other != node);
        }
    }

    /// Counts a node that is about to be registered, unless it is a member.
    pub(super) fn count_join(&mut self, node: &NodeName) {
        if ROLL_CALLS_SINCE <= self.event_level && !self.nodes.contains_key(node) {
            Arc::make_mut(&mut self.past).joins += 1;
        }
    }

    /// Records the first batch of a leader.
    pub(crate) fn note_term(&mut self, base: Revision, at_ms: u64) {
        let terms = &mut Arc::make_mut(&mut self.past).terms;
        terms.insert(base, at_ms);
        if TERMS_MAX < terms.len() {
            *terms = terms.without_min().1;
        }
    }
}
