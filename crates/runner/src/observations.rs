//! The events observed so far in a run: log lines, container starts, and role changes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

use crate::now_ms;

/// Beyond this number, the oldest observation is dropped.
const OBSERVATIONS_MAX: usize = 50_000;
/// Log lines are truncated to this length.
const LINE_BYTES_MAX: usize = 2_048;

#[derive(Clone, Debug)]
pub struct Observation {
    /// When the event was observed. These times never decrease from one observation to the next.
    pub at_ms: u64,
    /// `NAMESPACE/NAME`.
    pub pod: String,
    pub what: Seen,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Seen {
    Line(String),
    Start,
    /// The pod has acquired a role. The string is the name of the pick or the load that defines the role.
    Role(String),
}

impl Seen {
    pub(crate) fn line(text: &[u8]) -> Self {
        Self::Line(String::from_utf8_lossy(&text[..text.len().min(LINE_BYTES_MAX)]).into_owned())
    }
}

#[derive(Debug, Default)]
pub(crate) struct Observations {
    record: Mutex<Record>,
    writes: Notify,
}

#[derive(Debug, Default)]
struct Record {
    /// Each observation with the time at which its event happened, which is slightly before it was observed.
    latest: VecDeque<(u64, Observation)>,
    dropped_count: usize,
    roles: BTreeMap<String, Holders>,
}

#[derive(Debug, Default)]
struct Holders {
    by_witness: BTreeMap<String, String>,
    /// The pods that currently hold the role. While none does, the last holders.
    pods: BTreeSet<String>,
}

impl Observations {
    fn lock(&self) -> MutexGuard<'_, Record> {
        self.record.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, pod: &str, what: Seen, happened_ms: u64) {
        self.lock().add(pod, what, happened_ms);
    }

    /// Notes that a write was acknowledged.
    pub(crate) fn add_write(&self) {
        self.writes.notify_waiters();
    }

    pub(crate) async fn next_write(&self) {
        self.writes.notified().await;
    }

    /// Records which pod holds a role according to one `witness`, such as the clients in one pod.
    pub(crate) fn set_holder(&self, role: &str, witness: &str, pod: Option<&str>) {
        let mut record = self.lock();
        let holders = record.roles.entry(role.to_owned()).or_default();
        if holders.by_witness.get(witness).map(String::as_str) == pod {
            return;
        }
        // A pod that regains its role is not a new holder, unless another pod had the role in between.
        let new = pod.filter(|pod| !holders.pods.contains(*pod));
        match pod {
            Some(pod) => holders.by_witness.insert(witness.to_owned(), pod.to_owned()),
            None => holders.by_witness.remove(witness),
        };
        if !holders.by_witness.is_empty() {
            holders.pods = holders.by_witness.values().cloned().collect();
        }
        if let Some(pod) = new {
            record.add(pod, Seen::Role(role.to_owned()), now_ms());
        }
    }

    /// Returns the current holders of each role, or the last holders if it has none now. Roles that were never held are omitted.
    pub(crate) fn holders(&self) -> BTreeMap<String, BTreeSet<String>> {
        let record = self.lock();
        let held = record.roles.iter().filter(|(_, holders)| !holders.pods.is_empty());
        held.map(|(role, holders)| (role.clone(), holders.pods.clone())).collect()
    }

    pub(crate) fn seen_since(&self, at_ms: u64) -> Vec<Observation> {
        let record = self.lock();
        let first = record.latest.partition_point(|(_, observation)| observation.at_ms < at_ms);
        record.latest.range(first..).map(|(_, observation)| observation.clone()).collect()
    }

    /// Returns the events that happened at `at_ms` or later. `cursor` starts at 0, and is advanced so that later calls skip these events.
    pub(crate) fn happened_since(&self, at_ms: u64, cursor: &mut usize) -> Vec<Observation> {
        let record = self.lock();
        let first = cursor.saturating_sub(record.dropped_count);
        *cursor = record.dropped_count + record.latest.len();
        let new = record.latest.range(first..).filter(|(happened_ms, _)| *happened_ms >= at_ms);
        new.map(|(_, observation)| observation.clone()).collect()
    }
}

impl Record {
    fn add(&mut self, pod: &str, what: Seen, happened_ms: u64) {
        let at_ms = now_ms().max(self.latest.back().map_or(0, |(_, last)| last.at_ms));
        if self.latest.len() == OBSERVATIONS_MAX {
            self.latest.pop_front();
            self.dropped_count += 1;
        }
        self.latest.push_back((happened_ms, Observation { at_ms, pod: pod.to_owned(), what }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_moves_only_to_another_pod() {
        let observations = Observations::default();
        let mut cursor = 0;
        for (witness, pod, moves, holders) in [
            ("x", Some("a"), 1, "a"),
            ("x", None, 0, "a"),
            ("x", Some("a"), 0, "a"),
            ("y", Some("a"), 0, "a"),
            ("y", Some("b"), 1, "ab"),
            ("x", None, 0, "b"),
            ("y", None, 0, "b"),
            ("x", Some("a"), 1, "a"),
        ] {
            observations.set_holder("leader", witness, pod);
            assert_eq!(observations.happened_since(0, &mut cursor).len(), moves);
            assert_eq!(observations.holders()["leader"].iter().map(String::as_str).collect::<String>(), holders);
        }
    }

    #[test]
    fn an_event_counts_once_and_by_its_own_time() {
        let observations = Observations::default();
        let mut cursor = 0;
        for _ in 0..OBSERVATIONS_MAX {
            observations.add("a", Seen::Start, 9);
        }
        assert!(observations.happened_since(10, &mut cursor).is_empty());
        observations.add("b", Seen::Start, 10);
        assert_eq!(observations.happened_since(10, &mut cursor)[0].pod, "b");
        assert!(observations.happened_since(10, &mut cursor).is_empty());
        assert_eq!(observations.seen_since(0).len(), OBSERVATIONS_MAX);
    }
}
