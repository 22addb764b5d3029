//! Fallback heartbeats and the search for the leader, which wait for no disk. Mirrors `agent/src/session/lookout.rs` and
//! `server/src/agents/fallback.rs`.

use super::agent::AgentEvent;
use super::connection::CONNECT_TIMEOUT_MS;
use super::links::Place;
use super::server::ServerEvent;
use super::{Event, World};
use crate::scenario::Process;
use agent_core::{Backoff, LookoutPlan, NewestTerm};
use control_core::{FallbackHeartbeat, Input};
use std::collections::BTreeMap;

/// The time within which a running lookout learns of a new leader.
const LOOK_MS: u64 = 100;

/// The lookout of an agent.
#[derive(Debug, Default)]
pub(super) struct Lookout {
    contacts: BTreeMap<u64, Contact>,
    newest: NewestTerm,
}

/// The calls to one server.
#[derive(Debug)]
struct Contact {
    /// The time of the next heartbeat, or of the next attempt to connect.
    due_at_ms: u64,
    backoff: Backoff,
    is_connected: bool,
    was_leader: bool,
}

impl World<'_> {
    /// Does the work that is due, and plans the next look.
    pub(super) fn look_out(&mut self, node: u64, life: u64) {
        let Some(machine) = self.machines.get_mut(&node) else { return };
        let Some(agent) = &mut machine.agent else { return };
        let plan = agent.core.lookout();
        let wait_ms = plan.map_or(LOOK_MS, |plan| {
            (agent.started_at_ms + machine.clock.lasting(plan.from_ms)).saturating_sub(self.now_ms)
        });
        let next = Event::Agent(node, life, AgentEvent::LookOut);
        match plan {
            Some(plan) if wait_ms == 0 => {
                self.after(LOOK_MS, next);
                for server in self.known_servers() {
                    self.contact(node, life, server, plan);
                }
            }
            _ => {
                agent.lookout = Lookout::default();
                self.after(wait_ms, next);
            }
        }
    }

    fn contact(&mut self, node: u64, life: u64, server: u64, plan: LookoutPlan) {
        let now_ms = self.now_ms;
        let random = self.chances.jitter.draw();
        let is_open = self.links.is_open_both_ways(Place::node(node), Place::server(server));
        let is_paused = self.frozen.contains_key(&Process::Server(server));
        let status = self.running(server).map(|running| running.control.status());
        let Some(agent) = self.agent(node) else { return };
        let heartbeat = agent.heartbeat();
        let new = Contact { due_at_ms: now_ms, backoff: plan.backoff(), is_connected: false, was_leader: false };
        let contact = agent.lookout.contacts.entry(server).or_insert(new);
        let is_due = contact.due_at_ms <= now_ms;
        let (Some(status), true) = (status, is_open) else {
            contact.is_connected = false;
            if is_due {
                let failed_ms = if is_open { 0 } else { CONNECT_TIMEOUT_MS };
                contact.due_at_ms = now_ms + failed_ms + contact.backoff.pause_ms(random);
            }
            return;
        };
        if is_due {
            *contact = Contact {
                due_at_ms: now_ms + plan.heartbeat_ms,
                backoff: plan.backoff(),
                is_connected: true,
                was_leader: false,
            };
        }
        let is_leader = contact.is_connected
            && !is_paused
            && agent.lookout.newest.accept(status.term)
            && status.leader == Some(server);
        let was_leader = std::mem::replace(&mut contact.was_leader, is_leader);
        if is_due {
            let delay_ms = self.draw_delay(Place::node(node), Place::server(server));
            self.after(delay_ms, Event::Server(server, None, ServerEvent::Heartbeat(heartbeat)));
        }
        if is_leader && !was_leader {
            self.on_leader_found(node, life, server);
        }
    }

    /// A server passes a fallback heartbeat to its own core, and to those of the others.
    pub(super) fn spread_heartbeat(&mut self, from: u64, heartbeat: &FallbackHeartbeat) {
        for to in self.known_servers() {
            if self.links.is_open_both_ways(Place::server(from), Place::server(to)) {
                let delay_ms = if to == from { 0 } else { self.draw_delay(Place::server(from), Place::server(to)) };
                let input = Input::FallbackHeartbeats(vec![heartbeat.clone()]);
                self.after(delay_ms, Event::Server(to, None, ServerEvent::Input(input)));
            }
        }
    }
}
