//! Learns from single faults how long the later episodes have to wait.

use std::collections::BTreeMap;

use super::candidates::{Anchor, Candidate, Event, Move, Role};
use super::episode::{Episode, Order};
use super::kinds::Kinds;

/// The length of a fault to which the program does not react.
const SHORT_MS: u64 = 5_000;

pub(super) struct Pace {
    kinds: Kinds,
    longest_ms: u64,
    /// For each role that was cut off: the longest time to a reaction, if there has been one.
    reactions_ms: BTreeMap<Role, Option<u64>>,
    /// For each single fault that was run: how long after its end the last of its events came.
    aftermaths_ms: BTreeMap<Move, u64>,
}

impl Pace {
    pub(super) fn new(kinds: Kinds, longest_ms: u64, pods: usize) -> Self {
        // Nobody can take over from a single pod.
        let reactions_ms = (pods == 1).then_some((Role::Other, None)).into_iter().collect();
        Self { kinds, longest_ms, reactions_ms, aftermaths_ms: BTreeMap::new() }
    }

    pub(super) fn learn(&mut self, first: &Move, episode: &Episode, events: &[(Event, u64)]) {
        if first.kind.cuts_off() {
            let known = self.reactions_ms.entry(first.role.clone()).or_default();
            *known = (*known).max(episode.reaction_ms);
        }
        let aftermath_ms = self.aftermaths_ms.entry(first.clone()).or_default();
        *aftermath_ms =
            events.iter().map(|(_, at_ms)| at_ms.saturating_sub(episode.healed_ms)).fold(*aftermath_ms, u64::max);
    }

    pub(super) fn order(&self, candidate: Candidate, seed: u64) -> Order {
        let first = &candidate.first;
        // Waiting is most of an episode. So the slowest known reaction bounds later faults, with a margin, and a role
        // whose isolation caused no reaction gets only short faults.
        let slowest_ms = self.reactions_ms.values().flatten().max().map_or(SHORT_MS, |ms| SHORT_MS.max(ms * 3 / 2));
        // A second fault may take the quorum away, and then no reaction comes.
        let is_alone = matches!(candidate.second, None | Some((Anchor::End | Anchor::Heal, _)));
        let limit_ms = match self.reactions_ms.get(&first.role).filter(|_| first.kind.cuts_off()) {
            Some(None) => SHORT_MS,
            Some(Some(_)) if is_alone => slowest_ms * 2,
            None if first.kind.cuts_off() || self.reactions_ms.is_empty() => self.longest_ms,
            _ => slowest_ms,
        };
        Order {
            seed,
            is_new: candidate.second.is_none() && !self.aftermaths_ms.contains_key(first),
            is_patient: candidate.second.is_none()
                && first.kind.cuts_off()
                && !self.reactions_ms.contains_key(&first.role),
            pods_max: self.kinds[&first.kind],
            limit_ms: limit_ms.min(self.longest_ms),
            longest_ms: self.longest_ms,
            aftermath_ms: self.aftermaths_ms.get(first).copied().unwrap_or(0),
            candidate,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::search::kinds::Kind;

    #[test]
    fn only_the_first_fault_of_a_role_waits_long_for_a_reaction_that_never_comes() {
        let first = Move { kind: Kind::Partition, role: Role::Other, index: 0 };
        for (reaction_ms, expected_ms) in [(None, SHORT_MS), (Some(4_000), 12_000), (Some(30_000), 45_000)] {
            let mut pace = Pace::new([(Kind::Partition, 1)].into(), 45_000, 3);
            let waiting = |pace: &Pace| {
                let order = pace.order(Candidate { first: first.clone(), second: None }, 0);
                (order.limit_ms, order.is_patient)
            };
            assert_eq!(waiting(&pace), (45_000, true));
            pace.learn(&first, &Episode { reaction_ms, healed_ms: 45_000, ..Episode::default() }, &[]);
            assert_eq!(waiting(&pace), (expected_ms, false));
        }
    }
}
