//! The latest applied batches, for watchers. Each watcher keeps its own position, and none delays the others.

use domain::AppliedBatch;
use domain::id::Revision;
use mutants::{Mutant, is_on};
use std::collections::VecDeque;
use std::sync::Arc;

/// How many events are kept.
pub const EVENTS_MAX: usize = 65_536;
/// The maximum size of the kept batches in the log. A few large objects can need as much memory as all small ones
/// together.
pub const LOG_BYTES_MAX: usize = 64 * 1024 * 1024;
/// How many batches one poll returns at most.
pub const POLL_BATCHES_MAX: usize = 256;
/// A poll ends with the batch that brings it to this size in the log, because a slow watcher keeps its batches in memory.
const POLL_BYTES: usize = 1 << 20;

/// The latest batches, oldest first.
#[derive(Clone, Debug)]
pub struct Ring {
    events_max: usize,
    event_count: usize,
    log_bytes: usize,
    /// The revision before the first batch.
    floor: Revision,
    batches: VecDeque<Arc<AppliedBatch>>,
}

/// The result of a poll.
#[derive(Clone, Debug)]
pub enum Poll {
    /// The batches after the position of the watcher, in order and without gaps.
    Next(Vec<Arc<AppliedBatch>>),
    /// The batches after this position are no longer kept: the watcher has to list, and continue from `floor` or later.
    Compacted {
        /// The oldest position from which a watcher can continue.
        floor: Revision,
    },
    /// There is no newer batch.
    UpToDate,
}

impl Ring {
    /// An empty ring that starts at `revision`.
    #[must_use]
    pub fn new(revision: Revision, events_max: usize) -> Self {
        Self { events_max, event_count: 0, log_bytes: 0, floor: revision, batches: VecDeque::new() }
    }

    /// A ring with the batches that led to `revision`, oldest first; there may be none.
    #[must_use]
    pub fn of(batches: Vec<Arc<AppliedBatch>>, revision: Revision, events_max: usize) -> Self {
        let floor = batches.first().map_or(revision, |first| first.batch.base);
        let mut ring = Self::new(floor, events_max);
        batches.into_iter().for_each(|applied| ring.push(applied));
        ring
    }

    /// Adds the batch that was applied next.
    pub fn push(&mut self, applied: Arc<AppliedBatch>) {
        assert_eq!(applied.batch.base, self.revision(), "a watcher would miss events");
        self.event_count += applied.batch.events.len();
        self.log_bytes += applied.log_bytes;
        self.batches.push_back(applied);
        // A single batch may exceed the limit; it is kept until the next one arrives.
        while self.is_over() && 1 < self.batches.len() {
            let oldest = self.batches.pop_front().expect("invariant: there are two");
            self.event_count -= oldest.batch.events.len();
            self.log_bytes -= oldest.log_bytes;
            self.floor = oldest.revision;
        }
    }

    const fn is_over(&self) -> bool {
        self.events_max < self.event_count || LOG_BYTES_MAX < self.log_bytes
    }

    /// Drops all batches, because the state was replaced by one at `revision`.
    pub fn reset(&mut self, revision: Revision) {
        *self = Self::new(revision, self.events_max);
    }

    /// The revision after the last batch.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.batches.back().map_or(self.floor, |last| last.revision)
    }

    /// The revision after which batches are kept.
    #[must_use]
    pub const fn floor(&self) -> Revision {
        self.floor
    }

    /// The kept batches with events after one revision, up to another one at which a batch ends.
    #[must_use]
    pub fn between(&self, after: Revision, upto: Revision) -> Vec<Arc<AppliedBatch>> {
        self.after(after).take_while(|applied| applied.revision <= upto).cloned().collect()
    }

    /// The kept batch with the event of a revision.
    #[must_use]
    pub fn containing(&self, revision: Revision) -> Option<Arc<AppliedBatch>> {
        let next = self.after(Revision(revision.0.checked_sub(1)?)).next();
        next.filter(|applied| applied.batch.base < revision).cloned()
    }

    fn after(&self, cursor: Revision) -> impl Iterator<Item = &Arc<AppliedBatch>> {
        let first = self.batches.partition_point(|applied| applied.revision <= cursor);
        self.batches.range(first..)
    }

    /// The batches with events after `cursor`. If the cursor is inside a batch, the whole batch is returned.
    #[must_use]
    pub fn poll(&self, cursor: Revision) -> Poll {
        if cursor < self.floor && !is_on(Mutant::WatchSkipsOnCompaction) {
            return Poll::Compacted { floor: self.floor };
        }
        let mut next = Vec::new();
        let mut bytes = 0;
        for applied in self.after(cursor).take(POLL_BATCHES_MAX) {
            next.push(Arc::clone(applied));
            bytes += applied.log_bytes;
            if bytes >= POLL_BYTES {
                break;
            }
        }
        if next.is_empty() { Poll::UpToDate } else { Poll::Next(next) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::{Batch, Event, State};

    fn ring_of(batch_count: u64, events_max: usize) -> Ring {
        ring_of_bytes(batch_count, events_max, 100)
    }

    fn ring_of_bytes(batch_count: u64, events_max: usize, log_bytes: usize) -> Ring {
        let mut state = State::default();
        let mut ring = Ring::new(Revision(0), events_max);
        for _ in 0..batch_count {
            let events = vec![Event::NodeCordoned { node: "n1".into() }, Event::NodeUncordoned { node: "n1".into() }];
            let batch = Batch { base: state.revision, events, ..Batch::default() };
            assert!(state.apply_batch(&batch));
            ring.push(Arc::new(AppliedBatch::new(batch, &state, log_bytes)));
        }
        ring
    }

    #[test]
    fn a_watcher_gets_every_batch_after_its_position() {
        let ring = ring_of(3, 100);
        let Poll::Next(next) = ring.poll(Revision(2)) else { panic!("two batches follow") };
        assert_eq!(next.iter().map(|applied| applied.revision).collect::<Vec<_>>(), [Revision(4), Revision(6)]);
        assert!(matches!(ring.poll(Revision(6)), Poll::UpToDate));
    }

    #[test]
    fn the_batches_between_two_revisions_are_found_as_far_as_they_are_kept() {
        let ring = ring_of(5, 6);
        let between = |after, upto| {
            let found = ring.between(Revision(after), Revision(upto));
            found.iter().map(|applied| applied.revision.0).collect::<Vec<_>>()
        };
        assert_eq!((ring.floor(), between(0, 8)), (Revision(4), vec![6, 8]));
        assert_eq!((between(6, 8), between(10, 10), between(10, 4)), (vec![8], vec![], vec![]));
    }

    #[test]
    fn a_watcher_that_is_too_far_behind_has_to_list_again() {
        let ring = ring_of(5, 4);
        assert!(matches!(ring.poll(Revision(2)), Poll::Compacted { floor: Revision(6) }));
        assert!(matches!(ring.poll(Revision(6)), Poll::Next(next) if next.len() == 2));
    }

    #[test]
    fn fewer_large_batches_are_kept() {
        let ring = ring_of_bytes(5, 100, LOG_BYTES_MAX / 2);
        assert!(matches!(ring.poll(Revision(4)), Poll::Compacted { floor: Revision(6) }));
        let ring = ring_of_bytes(5, 100, LOG_BYTES_MAX + 1);
        assert!(matches!(ring.poll(Revision(8)), Poll::Next(next) if next.len() == 1), "the newest is kept");
    }

    #[test]
    fn replacing_the_state_drops_all_batches() {
        let mut ring = ring_of(2, 100);
        ring.reset(Revision(50));
        assert!(matches!(ring.poll(Revision(4)), Poll::Compacted { floor: Revision(50) }));
        assert!(matches!(ring.poll(Revision(50)), Poll::UpToDate));
    }
}
