//! Snapshots: whole states, each in a file of its own.
//!
//! Owns how many are kept. Never falls back to an older snapshot on its own: the journal may already begin after it.

use crate::numbered::{Kind, NumberedFiles, Numbers};
use crate::whole_file::BodyWriter;
use crate::{Disk, FileError};

const SNAPSHOT: Kind = Kind { prefix: "snapshot-", magic: *b"hfsnapsh" };

/// How many snapshots are kept; saving another removes the oldest.
pub const SNAPSHOTS_KEPT: usize = 2;

/// Which snapshot: the last log position it contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SnapshotId {
    /// The index of the last contained entry.
    pub index: u64,
    /// Its term.
    pub term: u64,
}

impl SnapshotId {
    const fn numbers(self) -> Numbers {
        (self.index, self.term)
    }
}

/// A whole state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The index of the last contained entry.
    pub index: u64,
    /// Its term.
    pub term: u64,
    /// The state.
    pub bytes: Vec<u8>,
}

/// The snapshots of one directory.
///
/// `D` may be a disk, or `&mut` one that others use too.
#[derive(Debug)]
pub struct SnapshotStore<D> {
    files: NumberedFiles<D>,
}

impl<D: Disk> SnapshotStore<D> {
    /// Opens the snapshots in the directory of the disk. The unfinished files of a process that was killed are deleted.
    pub fn open(disk: D) -> Result<Self, FileError> {
        Ok(Self { files: NumberedFiles::open(disk, SNAPSHOT)? })
    }

    /// The snapshots in a directory that somebody else writes.
    pub const fn for_reading(disk: D) -> Self {
        Self { files: NumberedFiles::for_reading(disk, SNAPSHOT) }
    }

    /// Keeps a snapshot and removes all but the newest [`SNAPSHOTS_KEPT`]. It is durable when this returns; an error
    /// is final.
    pub fn save(&mut self, index: u64, term: u64, bytes: &[u8]) -> Result<(), FileError> {
        self.save_with(index, term, |body| body.write(bytes))
    }

    /// As [`Self::save`], with a state that `write` gives piece by piece.
    pub fn save_with(
        &mut self,
        index: u64,
        term: u64,
        write: impl FnOnce(&mut BodyWriter<'_, D>) -> Result<(), FileError>,
    ) -> Result<(), FileError> {
        self.files.save((index, term), write)?;
        let ids = self.list()?;
        let outdated = ids.len().saturating_sub(SNAPSHOTS_KEPT);
        for id in &ids[..outdated] {
            self.files.remove(id.numbers())?;
        }
        Ok(())
    }

    /// The snapshots on disk, oldest first, unread.
    pub fn list(&self) -> Result<Vec<SnapshotId>, FileError> {
        Ok(self.files.list()?.into_iter().map(|(index, term)| SnapshotId { index, term }).collect())
    }

    /// The newest snapshot, or `None` when there never was one. A damaged one is refused, not passed over.
    pub fn latest(&self) -> Result<Option<Snapshot>, FileError> {
        self.list()?.last().map(|&id| self.read(id)).transpose()
    }

    /// One of the listed snapshots.
    pub fn read(&self, id: SnapshotId) -> Result<Snapshot, FileError> {
        Ok(Snapshot { index: id.index, term: id.term, bytes: self.files.read(id.numbers())? })
    }
}
