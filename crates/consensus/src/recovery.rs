//! Rebuilds the log and the hard state from the recovered data. Refuses to start if an entry or a vote is missing.

use std::collections::VecDeque;

use bytes::Bytes;
use raft::eraftpb::{Entry, HardState};

use crate::error::ConsensusError;
use crate::members::Members;
use crate::record::{self, Record};
use crate::store::{SnapshotMeta, Store};

/// The recovered data: all journal records in order, and the newest snapshot.
#[derive(Clone, Debug, Default)]
pub struct Recovered {
    /// The records of the `Persist` outputs, oldest first. Records at the beginning may be missing if the snapshot
    /// covers them.
    pub records: Vec<Vec<u8>>,
    /// The snapshot with the highest index.
    pub snapshot: Option<SnapshotMeta>,
}

/// The state from which a replica continues.
#[derive(Debug)]
pub(crate) struct Folded {
    pub(crate) store: Store,
    /// Whether the log was dropped in favour of the snapshot, and the journal does not contain that yet. It must be
    /// recorded before any new entry: otherwise the next recovery would find a gap, or take new entries for a part of
    /// the old log.
    pub(crate) must_record_reset: bool,
}

impl Recovered {
    /// Combines the records and the snapshot. `voters` is used only if there is no snapshot.
    pub(crate) fn fold(self, voters: Vec<u64>) -> Result<Folded, ConsensusError> {
        let snapshot = match self.snapshot {
            Some(meta) if self.records.is_empty() => {
                return Err(ConsensusError::JournalMissing { index: meta.index });
            }
            Some(meta) => meta,
            None => SnapshotMeta { members: Members::of_voters(voters), ..SnapshotMeta::default() },
        };
        let mut log = Log::default();
        for (position, bytes) in self.records.into_iter().enumerate() {
            let decoded = record::decode(Bytes::from(bytes));
            let record = decoded.map_err(|source| ConsensusError::Record { position, source })?;
            log.fold(record, snapshot.index)?;
        }
        let must_record_reset = !log.continue_from(&snapshot)?;
        let hard_state = log.checked_hard_state(&snapshot)?;
        Ok(Folded { store: Store::new(hard_state, snapshot, log.entries), must_record_reset })
    }
}

/// The whole log of a member, for tools that continue without its group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WholeLog {
    /// The index of the last entry.
    pub last_index: u64,
    /// The term of that entry.
    pub last_term: u64,
    /// The payloads of all entries after the snapshot, oldest first.
    pub payloads: Vec<Bytes>,
}

/// The end of a log, which is not known to be committed.
#[derive(Clone, Debug)]
pub struct Tail<T> {
    /// The term of its last entry.
    pub term: u64,
    /// Its content.
    pub items: Vec<T>,
}

impl Recovered {
    /// The payloads of all committed entries after the snapshot, oldest first, for tools that only read the log. A
    /// replica would return the same payloads in the same order.
    ///
    /// # Errors
    /// As for a replica that starts from this data.
    pub fn committed_payloads(self) -> Result<Vec<Bytes>, ConsensusError> {
        let store = self.fold(Vec::new())?.store;
        Ok(store.payloads_up_to(store.hard_state().commit))
    }

    /// The same, and the later payloads with their term, if the leader that has sent them is the last one that this replica knows.
    /// Those that a majority has in this way are committed, although no record says so yet.
    ///
    /// # Errors
    /// As [`Self::committed_payloads`].
    pub fn payloads_with_tail(self) -> Result<(Vec<Bytes>, Option<Tail<Bytes>>), ConsensusError> {
        let store = self.fold(Vec::new())?.store;
        let (term, committed) = (store.hard_state().term, store.payloads_up_to(store.hard_state().commit));
        let is_current = store.term_at(store.last()).is_some_and(|last_term| last_term == term);
        let tail =
            is_current.then(|| Tail { term, items: store.payloads_up_to(store.last()).split_off(committed.len()) });
        Ok((committed, tail))
    }

    /// The log with the entries that are not known to be committed. The members that are lost may have committed them.
    ///
    /// # Errors
    /// As for a replica that starts from this data.
    pub fn whole_log(self) -> Result<WholeLog, ConsensusError> {
        let store = self.fold(Vec::new())?.store;
        let last_index = store.last();
        let last_term = store.term_at(last_index).expect("invariant: the term of the last entry is known");
        Ok(WholeLog { last_index, last_term, payloads: store.payloads_up_to(last_index) })
    }
}

/// The first record in the journal of a member that begins with a snapshot, and has not received it from a leader.
#[must_use]
pub fn first_record(snapshot: &SnapshotMeta) -> Bytes {
    let hard_state = HardState { term: snapshot.term, commit: snapshot.index, ..HardState::default() };
    record::encode(&hard_state, Some(snapshot), &[])
}

#[derive(Default)]
struct Log {
    entries: VecDeque<Entry>,
    hard_state: HardState,
}

impl Log {
    fn fold(&mut self, record: Record, snapshot_index: u64) -> Result<(), ConsensusError> {
        if let Some(meta) = record.reset {
            if snapshot_index < meta.index {
                return Err(ConsensusError::SnapshotMissing { needed: meta.index, found: snapshot_index });
            }
            self.entries.clear();
        }
        if let (Some(front), Some(back), Some(first)) =
            (self.entries.front(), self.entries.back(), record.entries.first())
        {
            if back.index + 1 < first.index {
                return Err(ConsensusError::Hole { expected: back.index + 1, found: first.index });
            }
            // A later leader may have replaced entries of earlier records.
            let kept = first.index.saturating_sub(front.index);
            self.entries.truncate(usize::try_from(kept).expect("invariant: the log fits in memory"));
        }
        self.entries.extend(record.entries);
        self.hard_state = record.hard_state;
        Ok(())
    }

    /// Drops the entries that the snapshot covers. If the entry at the snapshot's index is missing or has another term,
    /// the remaining log was never committed: it is dropped completely, and the result is `false`. This happens after a
    /// crash between saving a received snapshot and recording the reset.
    fn continue_from(&mut self, snapshot: &SnapshotMeta) -> Result<bool, ConsensusError> {
        let front = self.entries.front().map_or(snapshot.index + 1, |entry| entry.index);
        if snapshot.index + 1 < front {
            return Err(ConsensusError::Hole { expected: snapshot.index + 1, found: front });
        }
        let covered = usize::try_from(snapshot.index + 1 - front).expect("invariant: the log fits in memory");
        let last_covered = covered.checked_sub(1).map(|at| self.entries.get(at).map(|entry| entry.term));
        let continues = last_covered.is_none_or(|term| term == Some(snapshot.term));
        if continues {
            self.entries.drain(..covered);
        } else {
            self.entries.clear();
        }
        Ok(continues)
    }

    fn checked_hard_state(&self, snapshot: &SnapshotMeta) -> Result<HardState, ConsensusError> {
        let mut hard_state = self.hard_state.clone();
        hard_state.commit = hard_state.commit.max(snapshot.index);
        if hard_state.term < snapshot.term {
            // This, too, follows from that crash. The replica has not voted in that term, or the vote would be in a
            // record.
            hard_state.term = snapshot.term;
            hard_state.vote = 0;
        }
        let last_index = snapshot.index + self.entries.len() as u64;
        if last_index < hard_state.commit {
            return Err(ConsensusError::CommittedEntriesMissing { commit: hard_state.commit, last_index });
        }
        Ok(hard_state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entries(range: std::ops::RangeInclusive<u64>, term: u64) -> Vec<Entry> {
        range.map(|index| Entry { index, term, ..Entry::default() }).collect()
    }

    fn record(term: u64, commit: u64, entries: &[Entry]) -> Vec<u8> {
        record::encode(&HardState { term, vote: 2, commit, ..HardState::default() }, None, entries).to_vec()
    }

    fn snapshot(index: u64, term: u64) -> Option<SnapshotMeta> {
        Some(SnapshotMeta { index, term, members: Members::of_voters(vec![1, 2, 3]) })
    }

    fn terms(store: &Store, range: std::ops::RangeInclusive<u64>) -> Vec<Option<u64>> {
        range.map(|index| store.term_at(index)).collect()
    }

    #[test]
    fn later_records_replace_a_conflicting_suffix() {
        let records = vec![record(1, 1, &entries(1..=5, 1)), record(2, 1, &entries(3..=4, 2)), record(2, 3, &[])];
        let store = Recovered { records, snapshot: None }.fold(vec![1]).unwrap().store;
        assert_eq!(terms(&store, 1..=5), [Some(1), Some(1), Some(2), Some(2), None]);
        assert_eq!((store.hard_state().term, store.hard_state().commit), (2, 3));
    }

    #[test]
    fn entries_covered_by_the_snapshot_are_forgotten() {
        let records = vec![record(1, 2, &entries(1..=4, 1)), record(1, 6, &entries(5..=8, 1))];
        let store = Recovered { records, snapshot: snapshot(6, 1) }.fold(vec![]).unwrap().store;
        assert_eq!(terms(&store, 5..=9), [None, Some(1), Some(1), Some(1), None]);
        assert_eq!(store.snapshot_meta().members.voters, [1, 2, 3]);
    }

    #[test]
    fn committed_payloads_can_be_read_without_a_replica() {
        let mut all = entries(1..=5, 1);
        for entry in &mut all[1..] {
            entry.data = Bytes::from(vec![u8::try_from(entry.index).unwrap()]);
        }
        let records = vec![record(1, 4, &all)];
        let payloads = Recovered { records: records.clone(), snapshot: None }.committed_payloads().unwrap();
        assert_eq!(payloads, [[2], [3], [4]].map(|payload| Bytes::copy_from_slice(&payload)));
        let payloads = Recovered { records, snapshot: snapshot(3, 1) }.committed_payloads().unwrap();
        assert_eq!(payloads, [Bytes::from_static(&[4])]);
    }

    #[test]
    fn the_whole_log_has_the_entries_that_are_not_committed() {
        let mut all = entries(1..=5, 1);
        all.extend(entries(6..=6, 3));
        for entry in &mut all[1..] {
            entry.data = Bytes::from(vec![u8::try_from(entry.index).unwrap()]);
        }
        let records = vec![record(4, 2, &all)];
        let log = Recovered { records: records.clone(), snapshot: snapshot(4, 1) }.whole_log().unwrap();
        assert_eq!((log.last_index, log.last_term), (6, 3));
        assert_eq!(log.payloads, [[5], [6]].map(|payload| Bytes::copy_from_slice(&payload)));
        let log = Recovered { records, snapshot: snapshot(7, 4) }.whole_log().unwrap();
        assert_eq!(log, WholeLog { last_index: 7, last_term: 4, payloads: Vec::new() });
    }

    #[test]
    fn a_member_can_begin_with_a_snapshot() {
        let meta = snapshot(1, 1).unwrap();
        let records = vec![first_record(&meta).to_vec()];
        let folded = Recovered { records, snapshot: Some(meta) }.fold(vec![]).unwrap();
        let hard_state = folded.store.hard_state();
        assert_eq!((folded.store.last(), hard_state.term, hard_state.vote, hard_state.commit), (1, 1, 0, 1));
        assert!(!folded.must_record_reset, "the record says it already");
    }

    #[test]
    fn records_all_below_the_snapshot_leave_an_empty_log() {
        let records = vec![record(1, 4, &entries(1..=4, 1))];
        let folded = Recovered { records, snapshot: snapshot(9, 3) }.fold(vec![]).unwrap();
        assert_eq!((folded.store.last(), folded.must_record_reset), (9, true));
        let hard_state = folded.store.hard_state();
        assert_eq!((hard_state.term, hard_state.vote, hard_state.commit), (3, 0, 9), "a crash before the reset record");
    }

    #[test]
    fn entries_after_a_conflict_with_the_snapshot_are_forgotten() {
        let records = vec![record(2, 1, &entries(1..=9, 2))];
        let folded = Recovered { records, snapshot: snapshot(6, 3) }.fold(vec![]).unwrap();
        assert_eq!((folded.store.last(), folded.must_record_reset), (6, true));
    }

    #[test]
    fn a_reset_starts_the_log_anew() {
        let hard_state = HardState { term: 3, vote: 0, commit: 20, ..HardState::default() };
        let reset = record::encode(&hard_state, snapshot(20, 3).as_ref(), &[]).to_vec();
        let records = vec![record(1, 1, &entries(1..=4, 1)), reset, record(3, 21, &entries(21..=22, 3))];
        let store = Recovered { records: records.clone(), snapshot: snapshot(20, 3) }.fold(vec![]).unwrap().store;
        assert_eq!(terms(&store, 20..=22), [Some(3), Some(3), Some(3)]);
        let refused = Recovered { records, snapshot: None }.fold(vec![1]);
        assert!(matches!(refused, Err(ConsensusError::SnapshotMissing { needed: 20, found: 0 })), "{refused:?}");
    }

    #[test]
    fn missing_data_is_refused() {
        let hole = Recovered { records: vec![record(1, 1, &entries(5..=6, 1))], snapshot: snapshot(3, 1) };
        assert!(matches!(hole.fold(vec![]), Err(ConsensusError::Hole { expected: 4, found: 5 })));
        let no_journal = Recovered { records: vec![], snapshot: snapshot(3, 1) };
        assert!(matches!(no_journal.fold(vec![]), Err(ConsensusError::JournalMissing { index: 3 })));
        let uncommitted = Recovered { records: vec![record(1, 9, &entries(1..=4, 1))], snapshot: None };
        let expected = ConsensusError::CommittedEntriesMissing { commit: 9, last_index: 4 };
        assert_eq!(uncommitted.fold(vec![1]).unwrap_err().to_string(), expected.to_string());
    }
}
