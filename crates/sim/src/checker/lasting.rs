//! A leader may plan some objects of a batch a tick later. So work that is outstanding breaks a promise only if it stays so.

use super::ownership::is_leaving;
use super::{Committed, touched_sets};
use domain::State;
use domain::id::Key;
use domain::object::Set;
use std::collections::{BTreeMap, BTreeSet};

/// How long work may be outstanding, by the clock of the leaders. They plan postponed objects with every tick.
pub(super) const PATIENCE_MS: u64 = 2_000;

/// The objects that wait without an obstacle.
#[derive(Debug)]
pub(super) struct Lasting<K>(BTreeMap<K, Idle>);

/// Since when an object waits without an obstacle.
#[derive(Debug)]
struct Idle {
    since_ms: u64,
    /// The first batch after [`PATIENCE_MS`]. A leader whose clock jumped, or that stood still, may have had no tick since then.
    overdue_since_ms: Option<u64>,
}

impl<K> Default for Lasting<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> Lasting<K> {
    /// Whether to look for waiting objects after a batch: at a sweep, and for as long as one has been found.
    pub(super) fn is_due(&self, committed: &Committed<'_>) -> bool {
        committed.is_sweep || !self.0.is_empty()
    }

    /// Takes the objects that wait after a batch, each with its complaint. Returns the first complaint that has lasted.
    pub(super) fn judge(&mut self, now_ms: u64, found: BTreeMap<K, String>) -> Result<(), String> {
        self.0.retain(|object, _| found.contains_key(object));
        for (object, why) in found {
            let idle = self.0.entry(object).or_insert(Idle { since_ms: now_ms, overdue_since_ms: None });
            match idle.overdue_since_ms {
                None if idle.since_ms + PATIENCE_MS < now_ms => idle.overdue_since_ms = Some(now_ms),
                Some(overdue_since_ms) if overdue_since_ms + PATIENCE_MS < now_ms => return Err(why),
                None | Some(_) => {}
            }
        }
        Ok(())
    }
}

/// The sets whose planner may owe a step. It takes that in a later batch if there are many pods or many sets.
#[derive(Debug, Default)]
pub(super) struct Owing {
    /// Those that batches have touched, and that were not found in order since.
    sets: BTreeSet<Key>,
    complaints: Lasting<String>,
}

impl Owing {
    /// Returns the first complaint about a set that has lasted. Another complaint about the same set is progress.
    pub(super) fn judge(
        &mut self,
        committed: &Committed<'_>,
        check: impl FnMut(&State, &Key, &Set) -> Result<(), String>,
    ) -> Result<(), String> {
        self.sets.extend(touched_sets(committed));
        if !self.complaints.is_due(committed) {
            return Ok(());
        }
        let found = self.complaints_in(committed.after, check).into_iter().map(|why| (why.clone(), why));
        self.complaints.judge(committed.after.at_ms, found.collect())
    }

    /// Returns the first complaint about a set of a cluster at rest.
    pub(super) fn judge_rest(
        &mut self,
        state: &State,
        check: impl FnMut(&State, &Key, &Set) -> Result<(), String>,
    ) -> Result<(), String> {
        self.complaints_in(state, check).into_iter().next().map_or(Ok(()), Err)
    }

    fn complaints_in(
        &mut self,
        state: &State,
        mut check: impl FnMut(&State, &Key, &Set) -> Result<(), String>,
    ) -> Vec<String> {
        let mut complaints = Vec::new();
        for key in std::mem::take(&mut self.sets) {
            if let Some(set) = state.sets.get(&key).filter(|set| !is_leaving(state, &key, &set.meta))
                && let Err(why) = check(state, &key, set)
            {
                complaints.push(why);
                self.sets.insert(key);
            }
        }
        complaints
    }
}
