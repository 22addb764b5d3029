//! Decides when the final reads of a load can stop. A replica that is merely slow must not appear to have lost writes.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use scenario::model_load::SETTLE_MS_DEFAULT;

/// While an acknowledged value is missing, the reads continue until nothing has changed for this long.
const QUIET: Duration = Duration::from_secs(10);
/// Replaces `QUIET` if the database seems slow: no read succeeds, the replicas differ, or the newest write is missing.
const QUIET_IF_SLOW: Duration = Duration::from_millis(SETTLE_MS_DEFAULT);
/// Replaces `QUIET` if the replicas differ, and one may still be connected to a primary that lost power. Redis, PostgreSQL and
/// MySQL drop such a connection after a minute.
const QUIET_AFTER_SILENCE: Duration = Duration::from_secs(90);
/// The reads stop after this multiple of the long quiet period, even if the results still change.
const QUIET_TIMES_MAX: u32 = 10;
/// The reads also end when they have returned this many values.
const VALUES_MAX: usize = 10_000_000;

/// The values that each container returned in one round of reads. For a register, the sets are empty.
pub(super) type Round = BTreeMap<String, BTreeSet<String>>;

#[derive(Debug)]
pub(super) struct FinalReads {
    /// The acknowledged values of a set or of all lists, the newest last.
    acknowledged: Vec<String>,
    /// Overrides how long the reads must stay unchanged.
    settle: Option<Duration>,
    /// Whether a node without power leaves its connections open.
    has_silence: bool,
    /// A hash of each response so far, together with its container. A response seen before does not count as a change, because a
    /// Service may alternate between servers with different data.
    answers: BTreeSet<u64>,
    changed_at: Duration,
    values: usize,
}

impl FinalReads {
    pub(super) const fn new(acknowledged: Vec<String>, settle: Option<Duration>, has_silence: bool) -> Self {
        Self { acknowledged, settle, has_silence, answers: BTreeSet::new(), changed_at: Duration::ZERO, values: 0 }
    }

    /// Adds a round that ended `elapsed` after the first one began. Returns whether the reads are over.
    pub(super) fn is_last(&mut self, round: Round, elapsed: Duration) -> bool {
        let holders = |value: &String| round.values().filter(|set| set.contains(value)).count();
        if !round.is_empty() && self.acknowledged.iter().all(|value| holders(value) == round.len()) {
            return true;
        }
        let differs = self.acknowledged.iter().any(|value| (1..round.len()).contains(&holders(value)));
        let usual_quiet = if differs && self.has_silence {
            QUIET_AFTER_SILENCE
        } else if differs || round.is_empty() || self.acknowledged.last().is_some_and(|newest| holders(newest) == 0) {
            QUIET_IF_SLOW
        } else {
            QUIET
        };
        for (container, set) in round {
            self.values += set.len();
            let mut hasher = DefaultHasher::new();
            (container, set).hash(&mut hasher);
            if self.answers.insert(hasher.finish()) {
                self.changed_at = elapsed;
            }
        }
        let quiet = self.settle.unwrap_or(usual_quiet);
        let longest = quiet.max(QUIET_IF_SLOW).saturating_mul(QUIET_TIMES_MAX);
        elapsed - self.changed_at >= quiet || elapsed >= longest || self.values >= VALUES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the second at which the final reads stop. The writes 1 to 3 are acknowledged, and `answers(second)` is what each
    /// container returns.
    fn last_second(settle: Option<Duration>, answers: fn(u64) -> Vec<Vec<u64>>) -> u64 {
        last_second_of(FinalReads::new(acknowledged(), settle, false), answers)
    }

    fn acknowledged() -> Vec<String> {
        ["1", "2", "3"].map(str::to_owned).into()
    }

    fn last_second_of(mut reads: FinalReads, answers: fn(u64) -> Vec<Vec<u64>>) -> u64 {
        let set = |(container, values): (usize, Vec<u64>)| {
            (container.to_string(), values.iter().map(u64::to_string).collect())
        };
        let round = |second| answers(second).into_iter().enumerate().map(set).collect();
        (1..).find(|second| reads.is_last(round(*second), Duration::from_secs(*second))).unwrap()
    }

    #[test]
    fn the_reads_end_when_all_values_are_there_or_nothing_changes_any_more() {
        assert_eq!(last_second(None, |_| vec![vec![1, 2, 3], vec![1, 2, 3, 4]]), 1);
        assert_eq!(last_second(None, |_| vec![vec![1, 3]]), 11);
        assert_eq!(last_second(None, |_| vec![vec![1, 2]]), 31);
        assert_eq!(last_second(None, |_| vec![vec![1, 3], vec![1, 2, 3]]), 31);
        assert_eq!(last_second(None, |_| Vec::new()), 30);
        assert_eq!(last_second(None, |second| vec![(1..=second / 25).collect()]), 75);
        assert_eq!(last_second(None, |second| vec![vec![second + 10]]), 300);
        assert_eq!(last_second(None, |second| vec![vec![1 + second % 2]]), 32);
        assert_eq!(last_second(Some(Duration::from_secs(2)), |_| vec![vec![1, 2]]), 3);
    }

    #[test]
    fn a_replica_gets_the_time_to_notice_a_silent_primary() {
        let reads = || FinalReads::new(acknowledged(), None, true);
        assert_eq!(last_second_of(reads(), |second| vec![vec![1, 2, 3], (1..=2 + second / 65).collect()]), 65);
        assert_eq!(last_second_of(reads(), |_| vec![vec![1, 3], vec![1, 2, 3]]), 91);
        assert_eq!(last_second_of(reads(), |_| vec![vec![1, 3], vec![1, 3]]), 11);
    }
}
