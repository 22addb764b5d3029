//! Measures the time that a group needs to replace its leader under load. The replicas are the real ones; links and disks are
//! simulated, in microseconds, and nothing fails but the leader.

use crate::chance::{Chance, Stream};
use bytes::Bytes;
use consensus::{Config, Input, Output, Recovered, Replica};
use control_core::TICK_MS;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

const TICK_US: u64 = TICK_MS * 1_000;
/// The time that a message needs besides that of its link, and the time of a sync.
const PASSING_US: RangeInclusive<u64> = 20..=400;
const SYNC_US: RangeInclusive<u64> = 100..=1_000;
/// The time between two proposals of the leader.
const PROPOSAL_US: RangeInclusive<u64> = 200..=3_000;
/// The entries that the leader commits before it fails, at least.
const ENTRIES_BEFORE: u64 = 8;
/// An election that takes longer is counted with this time.
const ELECTION_US_MAX: u64 = 60_000_000;

/// The way in which the leader fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// Its process ends, and the others see their connections break.
    Killed,
    /// It sends nothing any more, as when its machine loses power.
    Silent,
}

/// A kind of election.
#[derive(Clone, Copy, Debug)]
pub struct Election {
    /// The number of servers.
    pub servers: u64,
    /// The time of a message between two of them, one way.
    pub link_ms: u64,
    /// What happens to the leader.
    pub failure: Failure,
}

impl Election {
    /// The microseconds from the failure until another leader has committed an entry.
    #[must_use]
    pub fn run(self, seed: u64) -> u64 {
        let mut group = Group::new(self, seed);
        // Any server may lead, and any other one may be the first in the order.
        let leader = group.chance.between(1..=self.servers);
        while group.leader != Some(leader) {
            group.step();
            if let Some(other) = group.leader.take_if(|other| *other != leader) {
                group.put(group.now_us, other, other, Input::TransferLeader(leader));
            }
        }
        let (mut propose_at_us, first) = (group.now_us, group.committed);
        let fails_at_us = group.now_us + group.chance.below(TICK_US / 4);
        while group.committed < first + ENTRIES_BEFORE || group.now_us < fails_at_us {
            if propose_at_us <= group.now_us {
                propose_at_us = group.now_us + group.chance.between(PROPOSAL_US);
                group.put(propose_at_us, leader, leader, Input::Propose(vec![Bytes::from_static(b"change")]));
            }
            group.step();
        }
        group.fail(leader);
        let failed_at_us = group.now_us;
        while group.leader.is_none() && group.now_us < failed_at_us + ELECTION_US_MAX {
            group.step();
        }
        group.now_us - failed_at_us
    }
}

#[derive(Debug)]
struct Group {
    election: Election,
    chance: Chance,
    now_us: u64,
    /// Each replica, and the time until which it writes to its disk.
    replicas: BTreeMap<u64, (Replica, u64)>,
    /// Sender, receiver and input, by their time and their number.
    inputs: BTreeMap<(u64, u64), (u64, u64, Input)>,
    input_count: u64,
    /// The arrival of the last message of each link: messages keep their order.
    arrives_at_us: BTreeMap<(u64, u64), u64>,
    /// The last leader that has committed an entry, and the index of that entry.
    leader: Option<u64>,
    committed: u64,
}

impl Group {
    fn new(election: Election, seed: u64) -> Self {
        let mut group = Self {
            election,
            chance: Chance::new(seed, Stream::Elections),
            now_us: 0,
            replicas: BTreeMap::new(),
            inputs: BTreeMap::new(),
            input_count: 0,
            arrives_at_us: BTreeMap::new(),
            leader: None,
            committed: 0,
        };
        let voters: Vec<u64> = (1..=election.servers).collect();
        for &id in &voters {
            let replica = Replica::new(Config::new(id, voters.clone(), group.chance.draw()), Recovered::default());
            group.replicas.insert(id, (replica.expect("invariant: a replica starts without data"), 0));
            let at_us = group.chance.below(TICK_US);
            group.put(at_us, id, id, Input::Tick);
        }
        group
    }

    fn put(&mut self, at_us: u64, from: u64, to: u64, input: Input) {
        self.input_count += 1;
        self.inputs.insert((at_us, self.input_count), (from, to, input));
    }

    fn send(&mut self, sent_at_us: u64, from: u64, to: u64, input: Input) {
        let delay_us = self.election.link_ms * 1_000 + self.chance.between(PASSING_US);
        let last_us = self.arrives_at_us.entry((from, to)).or_default();
        *last_us = (sent_at_us + delay_us).max(*last_us);
        let at_us = *last_us;
        self.put(at_us, from, to, input);
    }

    /// Gives the next input to its replica, and executes the outputs.
    fn step(&mut self) {
        let ((at_us, _), (_, id, input)) =
            self.inputs.pop_first().expect("invariant: each tick is followed by another");
        self.now_us = at_us;
        if input == Input::Tick {
            self.put(at_us + TICK_US, id, id, Input::Tick);
        }
        let Some((replica, busy_until_us)) = self.replicas.get_mut(&id) else { return };
        let mut at_us = at_us.max(*busy_until_us);
        let (outputs, is_leader) = (replica.step(input), replica.is_leader());
        for output in outputs {
            match output {
                Output::Send { to, message } => self.send(at_us, id, to, Input::Message { from: id, message }),
                Output::Persist { must_sync: true, .. } => at_us += self.chance.between(SYNC_US),
                Output::Committed { index, .. } if is_leader => (self.leader, self.committed) = (Some(id), index),
                _ => {}
            }
        }
        self.replicas.entry(id).and_modify(|(_, busy_until_us)| *busy_until_us = at_us);
    }

    /// Ends the leader. Each of its connections loses the last messages, so the logs of the others differ.
    fn fail(&mut self, leader: u64) {
        self.replicas.remove(&leader);
        self.leader = None;
        for other in self.replicas.keys().copied().collect::<Vec<_>>() {
            let last_us = self.now_us + self.election.link_ms * 1_000;
            let lost_from_us = last_us.saturating_sub(self.chance.between(0..=*PROPOSAL_US.end()));
            self.inputs.retain(|(at_us, _), (from, to, _)| (*from, *to) != (leader, other) || *at_us < lost_from_us);
            if self.election.failure == Failure::Killed {
                self.send(self.now_us, leader, other, Input::Disconnected(leader));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn five_and_seven_servers_elect_as_quickly_as_three() {
        // Two round trips for the votes, and up to three for the first entry, after the failure is noticed.
        for (failure, noticed_ms) in [(Failure::Killed, 0), (Failure::Silent, 1_200)] {
            for (servers, link_ms) in [3, 5, 7].into_iter().flat_map(|servers| [0, 50].map(|ms| (servers, ms))) {
                let election = Election { servers, link_ms, failure };
                let slowest_ms = (0..100).map(|seed| election.run(seed) / 1_000).max();
                assert!(slowest_ms < Some(noticed_ms + 11 * (link_ms + 1)), "{election:?}: {slowest_ms:?} ms");
            }
        }
    }
}
