//! How much planning goes into one batch. All requests wait while the leader plans a batch, and again while it applies it.
//! So each kind of object has a share of every batch, and the objects that do not fit wait for the next one.

use crate::draft::Draft;
use crate::id::Key;
use crate::plan::{self, Dirty};
use std::collections::BTreeSet;
use std::ops::Bound;

/// The share of a kind of object, counted in nodes or pods that a planner looks at: about 50 ms.
const WORK_MAX: u64 = 1 << 19;
/// Recording an event takes as long as looking at so many pods.
pub(crate) const EVENT_WORK: u64 = 64;
/// The same for a call of a planner, and for each object that it checks.
pub(crate) const CALL_WORK: u64 = 8;
/// The same for each pod of a new [roster](super::rosters).
pub(crate) const ROSTER_WORK: u64 = 16;

/// The number of shares in a batch.
pub(crate) const TURNS: usize = 10;

/// How much of a batch planning may take.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Share {
    /// Nobody else waits, and fewer batches cost less. Small ones would schedule a third fewer pods a second, because
    /// each agent would get a message for each pod.
    #[default]
    Whole,
    /// Other requests arrive, each of which waits for several batches. One then takes about a millisecond.
    Small,
}

impl Share {
    pub(crate) const fn divisor(self) -> usize {
        match self {
            Self::Whole => 1,
            Self::Small => 128,
        }
    }
}

/// One kind of object, and its share of the present batch.
#[derive(Clone, Debug, Default)]
pub(crate) struct Turn {
    done: u64,
    /// The last object that fitted into the former batch: the next batch begins after it. Otherwise objects that need another
    /// look again and again would keep all others waiting.
    after: Key,
}

impl Turn {
    /// Begins the share of another batch.
    pub(crate) const fn begin(&mut self) {
        self.done = 0;
    }

    /// Takes the next object, if there is one and the share is not used up.
    pub(crate) fn next(&self, waiting: &mut BTreeSet<Key>) -> Option<Key> {
        if self.is_over() {
            return None;
        }
        if self.after == Key::default() {
            return waiting.pop_first();
        }
        let next = waiting.range::<Key, _>((Bound::Excluded(&self.after), Bound::Unbounded)).next().cloned();
        next.and_then(|key| waiting.take(&key)).or_else(|| waiting.pop_first())
    }

    /// Counts work.
    pub(crate) const fn count(&mut self, work: u64) {
        self.done = self.done.saturating_add(work);
    }

    /// Uses the rest of the share up.
    pub(crate) const fn use_up(&mut self) {
        self.count(WORK_MAX);
    }

    /// Whether the share is used up.
    pub(crate) const fn is_over(&self) -> bool {
        WORK_MAX <= self.done
    }

    /// Ends the share of a batch, in which `last` was the last object. `is_done`: nothing was left.
    pub(crate) fn end(&mut self, last: Option<Key>, is_done: bool) {
        if is_done {
            self.after = Key::default();
        } else if let Some(last) = last {
            self.after = last;
        }
    }
}

/// Takes the next step for an object.
pub(crate) type Planner = fn(&mut Draft, &Key);

impl Dirty {
    /// The kinds of objects with their planners, in the order of their turns.
    pub(crate) fn by_turn(&mut self) -> [(&mut BTreeSet<Key>, Planner); TURNS] {
        let [deployments, replica_sets, daemon_sets, jobs, cron_jobs] = self.workloads.each_mut();
        [
            (&mut self.claims, plan::claim::reconcile),
            (&mut self.never_placed, plan::pod::reconcile),
            (&mut self.collected, plan::collector::reconcile),
            (&mut self.sets, plan::stateful_set::reconcile),
            (&mut self.pods, plan::pod::reconcile),
            // These decide by the numbers of their pods, so they come after them.
            (replica_sets, plan::replica_set::reconcile),
            (deployments, plan::deployment::reconcile),
            (daemon_sets, plan::daemon_set::reconcile),
            (jobs, plan::job::reconcile),
            (cron_jobs, plan::cron_job::reconcile),
        ]
    }

    /// Whether there is nothing to plan.
    pub(crate) fn is_empty(&self) -> bool {
        let Self { claims, never_placed, collected, sets, pods, workloads } = self;
        [claims, never_placed, collected, sets, pods].iter().all(|objects| objects.is_empty())
            && workloads.iter().all(|(_, objects)| objects.is_empty())
    }

    /// Adds everything in `other`, and leaves nothing there.
    pub(crate) fn append(&mut self, other: &mut Self) {
        if other.is_empty() {
            return;
        }
        for ((objects, _), (others, _)) in self.by_turn().into_iter().zip(other.by_turn()) {
            // `BTreeSet::append` takes time for both sets, and one of them may stay large for many batches.
            if objects.len() < others.len() {
                std::mem::swap(objects, others);
            }
            objects.extend(std::mem::take(others));
        }
    }

    /// Removes everything that is also in `other`.
    pub(crate) fn leave_out(&mut self, other: &mut Self) {
        if !other.is_empty() {
            for ((objects, _), (others, _)) in self.by_turn().into_iter().zip(other.by_turn()) {
                objects.retain(|key| !others.contains(key));
            }
        }
    }
}
