//! Finds the committed entries in a stretch of journal records, for readers of the past that do not have the whole journal.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::error::RecordError;
use crate::record;
use crate::store::payload_of;

/// The place of a record in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordStart {
    /// The record replaces all entries after this one, so no earlier record is needed for them.
    pub after: u64,
    /// Whether a snapshot has replaced the log up to there. The entries before it may never have arrived.
    pub is_reset: bool,
}

/// Where a record begins; `None` if it has only a term, a vote and a commit index.
///
/// # Errors
/// If it is not a record of a log.
pub fn record_start(record: Vec<u8>) -> Result<Option<RecordStart>, RecordError> {
    let record = record::decode(record.into())?;
    let of_reset = record.reset.map(|snapshot| RecordStart { after: snapshot.index, is_reset: true });
    Ok(of_reset.or_else(|| Some(RecordStart { after: record.entries.first()?.index.checked_sub(1)?, is_reset: false })))
}

/// The entries after an index, as far as the records so far have them without a gap.
#[derive(Debug)]
pub struct EntriesAfter {
    after: u64,
    payloads: VecDeque<Bytes>,
    commit: u64,
    /// Whether the log went on from a snapshot with entries that are missing here.
    is_cut: bool,
}

impl EntriesAfter {
    /// None yet.
    #[must_use]
    pub const fn new(after: u64) -> Self {
        Self { after, payloads: VecDeque::new(), commit: 0, is_cut: false }
    }

    /// Adds the next record of the journal.
    ///
    /// # Errors
    /// If it is not a record of a log.
    pub fn add(&mut self, record: Vec<u8>) -> Result<(), RecordError> {
        let record = record::decode(record.into())?;
        self.is_cut |= record.reset.as_ref().is_some_and(|snapshot| self.after < snapshot.index);
        if self.is_cut {
            return Ok(());
        }
        // A later leader may have replaced entries of earlier records.
        if let Some(first) = record.entries.first().map(|entry| entry.index).or(record.reset.map(|_| 0)) {
            self.payloads.truncate(usize::try_from(first.saturating_sub(self.after + 1)).unwrap_or(usize::MAX));
        }
        for entry in &record.entries {
            if entry.index == self.after + 1 + self.payloads.len() as u64 {
                self.payloads.push_back(payload_of(entry));
            }
        }
        self.commit = self.commit.max(record.hard_state.commit);
        Ok(())
    }

    /// Adds the knowledge that the entries up to an index are committed. All records that have them must have been added.
    pub fn note_commit(&mut self, index: u64) {
        if !self.is_cut {
            self.commit = self.commit.max(index);
        }
    }

    /// Whether further records can still give a first committed entry.
    #[must_use]
    pub const fn needs_more(&self) -> bool {
        !self.is_cut && self.commit <= self.after
    }

    /// The payloads of the committed entries, in order. That of a leader's first entry is empty.
    #[must_use]
    pub fn into_committed(mut self) -> VecDeque<Bytes> {
        self.payloads.truncate(usize::try_from(self.commit.saturating_sub(self.after)).unwrap_or(usize::MAX));
        self.payloads
    }
}

#[cfg(test)]
mod tests {
    use raft::eraftpb::{Entry, HardState};

    use super::*;
    use crate::store::SnapshotMeta;

    /// A record with one entry for each letter.
    fn record(commit: u64, reset: Option<u64>, first: u64, letters: &str) -> Vec<u8> {
        let entry = |(index, letter)| Entry { index, data: vec![letter].into(), ..Entry::default() };
        let entries: Vec<_> = (first..).zip(letters.bytes()).map(entry).collect();
        let reset = reset.map(|index| SnapshotMeta { index, ..SnapshotMeta::default() });
        record::encode(&HardState { commit, ..HardState::default() }, reset.as_ref(), &entries).to_vec()
    }

    #[test]
    fn only_entries_that_are_committed_and_follow_without_a_gap_are_returned() {
        let (start, replaced) = (record(1, None, 1, "abcd"), record(3, None, 3, "X"));
        for (after, records, applied, expected) in [
            (0, vec![&start], 0, "a"),
            (1, vec![&start], 3, "bc"),
            (1, vec![&start, &replaced], 9, "bX"),
            (3, vec![&start, &replaced], 9, ""),
            (1, vec![&replaced], 9, ""),
            (0, vec![&start, &record(7, Some(7), 8, "h")], 9, "a"),
            (7, vec![&start, &record(7, Some(7), 8, "h")], 9, "h"),
            (2, vec![&start, &record(2, Some(2), 0, "")], 9, ""),
        ] {
            let mut entries = EntriesAfter::new(after);
            records.into_iter().for_each(|record| entries.add(record.clone()).unwrap());
            entries.note_commit(applied);
            assert_eq!(Vec::from(entries.into_committed()).concat(), expected.as_bytes(), "after {after}");
        }
    }
}
