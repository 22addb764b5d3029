//! Reports which nodes the control plane can hear, judged by the true links, disks and processes.

use super::World;
use super::links::Place;
use super::machine::Machine;
use crate::history::{Reach, What};
use crate::scenario::Process;

/// The time between two surveys. Each step of the scenario causes one, too.
pub(super) const SURVEY_MS: u64 = 500;
/// The longest sync of a working server.
const SYNC_MS_MAX: u64 = 1_000;
/// The longest added delay of a good link.
const DELAY_MS_MAX: u64 = 100;

/// Servers that can commit together.
#[derive(Debug)]
struct Majority {
    servers: Vec<u64>,
    /// The term of their leader, unless they still have to elect one.
    term: Option<u64>,
}

impl World<'_> {
    pub(super) fn survey(&mut self) {
        let majority = self.working_majority();
        for number in self.machines.keys().copied().collect::<Vec<_>>() {
            let machine = &self.machines[&number];
            let node = machine.name.clone();
            let reach = majority.as_ref().map(|majority| self.reach(number, machine, majority)).unwrap_or_default();
            if self.reaches.insert(number, reach.clone()).unwrap_or_default() != reach {
                self.tell(What::Reaches { node, reach });
            }
        }
    }

    fn reach(&self, number: u64, machine: &Machine, majority: &Majority) -> Reach {
        let here = Place::node(number);
        let can_send = !self.frozen.contains_key(&Process::Node(number))
            && self.servers.keys().any(|server| self.links.is_open(here, Place::server(*server)));
        match (&machine.agent, majority.term) {
            (Some(agent), _) if can_send => {
                let record = self.newest_ever.nodes.get(&machine.name);
                let is_registered =
                    agent.core.lookout().is_some() && record.is_some_and(|node| agent.heartbeat().is_of(node));
                let is_near = |server: &u64| self.links.is_within(here, Place::server(*server), DELAY_MS_MAX);
                let servers: Vec<u64> = majority.servers.iter().copied().filter(is_near).collect();
                if is_registered && !servers.is_empty() { Reach::Servers(servers) } else { Reach::Uncertain }
            }
            // A namesake may have taken over the node.
            (_, Some(term)) if self.setup.namesakes.is_empty() => Reach::Silent { term },
            _ => Reach::Uncertain,
        }
    }

    fn working_majority(&self) -> Option<Majority> {
        let voters: Vec<u64> =
            self.newest_ever.servers.iter().filter(|(_, server)| server.is_voter).map(|(id, _)| id.0).collect();
        let is_connected = |one: u64| {
            let hears = |other: &u64| *other != one && self.links.is_open(Place::server(one), Place::server(*other));
            voters.len() == 1 || voters.iter().any(hears)
        };
        let working: Vec<u64> = voters.iter().copied().filter(|id| self.is_working(*id) && is_connected(*id)).collect();
        let statuses = self.servers.values().filter_map(|server| Some(server.running.as_ref()?.control.status()));
        let leader = statuses
            .filter(|status| status.leader == Some(status.id) && is_connected(status.id))
            .max_by_key(|status| status.term);
        let term = leader.as_ref().filter(|leader| working.contains(&leader.id)).map(|leader| leader.term);
        // Each server needs a good link to the leader, and to all that may replace it now.
        let mut needed = if term.is_some() { Vec::new() } else { working.clone() };
        needed.extend(leader.map(|leader| leader.id));
        let is_linked = |one: &u64| {
            needed.iter().all(|other| self.links.is_within(Place::server(*one), Place::server(*other), DELAY_MS_MAX))
        };
        let servers: Vec<u64> = working.into_iter().filter(is_linked).collect();
        (servers.len() > voters.len() / 2).then_some(Majority { servers, term })
    }

    fn is_working(&self, number: u64) -> bool {
        let Some(server) = self.servers.get(&number) else { return false };
        server.running.as_ref().is_some_and(|running| running.disk_done_at_ms <= self.now_ms + SYNC_MS_MAX)
            && server.slow_sync_ms.is_none_or(|sync_ms| sync_ms <= SYNC_MS_MAX)
            && !server.disks.all().iter().any(|disk| disk.is_full())
            && !self.frozen.contains_key(&Process::Server(number))
    }
}
