//! Finds snapshots and log entries in the files of a server that runs. The server may remove the oldest files at any time.

use std::collections::{BTreeMap, VecDeque};
use std::io::ErrorKind;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use consensus::{EntriesAfter, record_start};
use domain::{EventLevel, State};
use journal::{DiskError, FileError, ReadOnlyDir, Seq, SnapshotId, SnapshotStore};

use super::{PastError, Position};
use crate::{DataDir, Part};

/// The journal and the snapshots.
#[derive(Debug)]
pub(super) struct Files {
    journal: ReadOnlyDir,
    snapshots: SnapshotStore<ReadOnlyDir>,
    /// Neither a snapshot nor a full segment ever changes.
    positions: Mutex<BTreeMap<SnapshotId, Position>>,
    outlines: Mutex<BTreeMap<Seq, Outline>>,
}

/// The place of a segment in the log.
#[derive(Clone, Copy, Debug)]
struct Outline {
    /// No earlier segment is needed for the entries after this one. `None` if the segment has no entries.
    after: Option<u64>,
    /// The last snapshot that has replaced the log.
    reset: Option<u64>,
    /// The record that follows its last one.
    next: Seq,
}

impl Files {
    pub(super) fn new(dir: DataDir<'_>) -> Self {
        Self {
            journal: ReadOnlyDir(dir.path(Part::Journal)),
            snapshots: SnapshotStore::for_reading(ReadOnlyDir(dir.path(Part::Snapshots))),
            positions: Mutex::default(),
            outlines: Mutex::default(),
        }
    }

    /// The snapshots, oldest first.
    pub(super) fn snapshots(&self) -> Result<Vec<SnapshotId>, PastError> {
        let ids = self.snapshots.list()?;
        lock(&self.positions).retain(|id, _| ids.binary_search(id).is_ok());
        Ok(ids)
    }

    /// `None` if the snapshot is gone.
    pub(super) fn position(&self, id: SnapshotId) -> Result<Option<Position>, PastError> {
        if let Some(position) = lock(&self.positions).get(&id) {
            return Ok(Some(*position));
        }
        let Some(bytes) = self.snapshot(id)? else { return Ok(None) };
        let (revision, at_ms) = codec::decode_revision_and_time(&bytes)?;
        Ok(Some(*lock(&self.positions).entry(id).or_insert(Position { revision, at_ms })))
    }

    /// `None` if the snapshot is gone.
    pub(super) fn state(&self, id: SnapshotId) -> Result<Option<State>, PastError> {
        Ok(self.snapshot(id)?.map(|bytes| codec::decode_state(&bytes, EventLevel::NEWEST)).transpose()?)
    }

    fn snapshot(&self, id: SnapshotId) -> Result<Option<Vec<u8>>, PastError> {
        match self.snapshots.read(id) {
            Err(FileError::Disk(error)) if is_gone(&error) => Ok(None),
            read => Ok(Some(read?.bytes)),
        }
    }

    /// The payloads of the next committed entries, about one segment of them. Empty if the files lack the entry after `index`.
    /// The server has applied the entry `applied`, which the journal may not show as committed yet.
    pub(super) fn entries_after(&self, index: u64, applied: u64) -> Result<VecDeque<Bytes>, PastError> {
        let segments = self.segments()?;
        let begins_early = |at: usize| {
            // A segment without entries stands for the one before it.
            for at in (0..=at).rev() {
                match self.outline(&segments, at)? {
                    Some(Outline { after: None, .. }) => {}
                    Some(Outline { after: Some(after), .. }) => return Ok(after <= index),
                    None => break,
                }
            }
            Ok(true)
        };
        let Some(mut start) = last_where(segments.len(), begins_early)? else { return Ok(VecDeque::new()) };
        while 0 < start && self.outline(&segments, start)?.is_some_and(|outline| outline.after.is_none()) {
            start -= 1;
        }
        let mut entries = EntriesAfter::new(index);
        for (at, first) in segments.iter().enumerate().skip(start) {
            let Some(records) = self.records(*first)? else { break };
            let next = Seq(first.0 + records.len() as u64);
            records.into_iter().try_for_each(|record| entries.add(record))?;
            match segments.get(at + 1) {
                None => entries.note_commit(applied),
                Some(later) if *later == next && entries.needs_more() => {}
                Some(_) => break,
            }
        }
        Ok(entries.into_committed())
    }

    /// The entry after which the journal has all entries. `None` if it has none.
    pub(super) fn complete_after(&self) -> Result<Option<u64>, PastError> {
        let (segments, mut after) = (self.segments()?, None);
        for at in (0..segments.len()).rev() {
            let continues = |outline: &Outline| segments.get(at + 1).is_none_or(|later| *later == outline.next);
            let Some(outline) = self.outline(&segments, at)?.filter(continues) else { break };
            if outline.reset.is_some() {
                return Ok(outline.reset);
            }
            after = outline.after.or(after);
        }
        Ok(after)
    }

    fn segments(&self) -> Result<Vec<Seq>, PastError> {
        let segments = journal::segments(&self.journal).map_err(FileError::from)?;
        lock(&self.outlines).retain(|first, _| segments.binary_search(first).is_ok());
        Ok(segments)
    }

    /// `None` if the segment is gone.
    fn outline(&self, segments: &[Seq], at: usize) -> Result<Option<Outline>, PastError> {
        let first = segments[at];
        if let Some(outline) = lock(&self.outlines).get(&first) {
            return Ok(Some(*outline));
        }
        let Some(records) = self.records(first)? else { return Ok(None) };
        let mut outline = Outline { after: None, reset: None, next: Seq(first.0 + records.len() as u64) };
        for record in records {
            if let Some(start) = record_start(record)? {
                outline.after = outline.after.or(Some(start.after));
                outline.reset = start.is_reset.then_some(start.after).or(outline.reset);
            }
        }
        if segments.get(at + 1) == Some(&outline.next) {
            lock(&self.outlines).insert(first, outline);
        }
        Ok(Some(outline))
    }

    fn records(&self, first: Seq) -> Result<Option<Vec<Vec<u8>>>, PastError> {
        match journal::records_in(&self.journal, first) {
            Err(error) if is_gone(&error) => Ok(None),
            read => Ok(Some(read.map_err(FileError::from)?)),
        }
    }
}

fn is_gone(error: &DiskError) -> bool {
    error.source.kind() == ErrorKind::NotFound
}

/// A binary search for the last of `count` places at which a test holds, if it holds for the first ones.
pub(super) fn last_where(
    count: usize,
    mut holds: impl FnMut(usize) -> Result<bool, PastError>,
) -> Result<Option<usize>, PastError> {
    let (mut low, mut high) = (0, count);
    while low < high {
        let middle = low.midpoint(high);
        (low, high) = if holds(middle)? { (middle + 1, high) } else { (low, middle) };
    }
    Ok(low.checked_sub(1))
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
