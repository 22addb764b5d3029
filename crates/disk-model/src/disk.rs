//! The unsynced files of a disk, and the running transaction of its journal.
//!
//! ext4 may commit its journal or write back a file at any moment. So each limit here is kept by doing that early.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::file::{Content, Kept, LostData, UnsyncedFile};

/// The age at which a transaction is committed: the default of ext4's option `commit`.
pub const COMMIT_AFTER: Duration = Duration::from_secs(5);
/// The time from the first unsynced write to the writeback of the file: the default of `vm.dirty_expire_centisecs`.
pub const WRITEBACK_AFTER: Duration = Duration::from_secs(30);
/// The most directory changes in a transaction.
const CHANGES_MAX: usize = 2_048;
/// The most files that wait for their writeback.
const FILES_MAX: usize = 2_048;
/// The most separate ranges of unsynced bytes in all files.
const RANGES_MAX: usize = 300_000;
/// A truncation by more bytes is committed at once, because saving them would take long.
const TRUNCATION_BYTES_MAX: u64 = 64 << 20;

/// An inode number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FileId(pub u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteMode {
    Buffered,
    /// Buffered, and only over bytes that were written before. It needs no new blocks.
    Overwrite,
    /// With `O_DIRECT`. The data is in the cache of the drive, which each commit flushes.
    Direct,
    /// A page of a shared mapping. The kernel may have held it for the whole of [`WRITEBACK_AFTER`].
    Mapped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PowerLoss {
    /// Everything that is not durable is lost.
    Plain,
    /// The journal is committed just before, so only data is lost.
    AfterCommit,
    /// As `AfterCommit`, but the seed chooses unsynced sectors that stay.
    Torn { seed: u64 },
}

/// Decides the cases in which ext4 may do either.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timing {
    /// A writeback that nobody waits for ends before the next commit.
    Usual,
    /// It ends at once, and is committed.
    Eager,
    /// The next commit has only the file's length, so new blocks read as zeros. The sync of an unchanged file commits nothing.
    /// A truncation to the present length journals that length. ext4 journals no append into a hole, and the model knows only the
    /// holes of the open transaction.
    Lazy { journals_appends: bool },
}

/// The result of a power loss.
#[derive(Debug)]
pub struct Rollback<C, D> {
    /// The files that were set back.
    pub files: Vec<(C, LostData)>,
    /// The directory changes that the caller must undo, newest first.
    pub changes: Vec<D>,
}

/// `C` is the content of a file. `D` is a directory change, which is dropped when it is durable.
#[derive(Clone, Debug)]
pub struct Disk<C, D> {
    now: Duration,
    timing: Timing,
    files: BTreeMap<FileId, Tracked<C>>,
    /// The files that wait for their writeback, by its time.
    queue: BTreeSet<(Duration, FileId)>,
    range_count: usize,
    transaction: Option<Transaction<D>>,
}

#[derive(Clone, Debug)]
struct Tracked<C> {
    content: C,
    file: UnsyncedFile,
    due: Option<Duration>,
    was_emptied: bool,
    /// Whether its length and its blocks are those on the disk.
    is_only_overwritten: bool,
}

#[derive(Clone, Debug)]
struct Transaction<D> {
    due: Duration,
    changes: Vec<D>,
    resized: BTreeSet<FileId>,
    /// The files whose data is written before the commit.
    ordered: BTreeSet<FileId>,
}

impl<C, D> Default for Disk<C, D> {
    fn default() -> Self {
        Self::new(Timing::Usual)
    }
}

impl<C, D> Disk<C, D> {
    pub(crate) fn new(timing: Timing) -> Self {
        let (files, queue) = (BTreeMap::new(), BTreeSet::new());
        Self { now: Duration::ZERO, timing, files, queue, range_count: 0, transaction: None }
    }
}

impl<C: Content, D> Disk<C, D> {
    /// Sets the time, and makes everything durable that is due or beyond a limit. Call it before each operation.
    pub fn advance(&mut self, now: Duration) {
        self.now = now;
        if self.transaction.as_ref().is_some_and(|open| open.due <= now || open.changes.len() >= CHANGES_MAX) {
            self.commit();
        }
        while let Some(&(due, id)) = self.queue.first()
            && (due <= now || self.queue.len() >= FILES_MAX || self.range_count >= RANGES_MAX)
        {
            self.sync(id);
        }
    }

    /// Executes a write by calling `apply`. `open` returns the content and the length of the file, if they are needed.
    pub fn write(
        &mut self,
        id: FileId,
        range: Range<u64>,
        mode: WriteMode,
        open: impl FnOnce() -> io::Result<(C, u64)>,
        apply: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        if range.is_empty() {
            return apply();
        }
        let delay = if mode == WriteMode::Mapped { COMMIT_AFTER } else { WRITEBACK_AFTER };
        let timing = self.timing;
        let Tracked { content, file, is_only_overwritten, .. } = self.track(id, delay, open)?;
        *is_only_overwritten &= mode == WriteMode::Overwrite;
        file.preserve(content, range.clone())?;
        apply()?;
        let journals_append = match timing {
            Timing::Usual | Timing::Eager => true,
            Timing::Lazy { journals_appends } => journals_appends && !file.ends_in_hole(),
        };
        if journals_append && matches!(mode, WriteMode::Buffered | WriteMode::Overwrite) && file.note_append(&range) {
            self.transaction().resized.insert(id);
        }
        self.update(id, |file| file.note_write(range));
        if mode == WriteMode::Direct {
            self.order(id);
        }
        Ok(())
    }

    /// Executes a change of a file's length by calling `apply`.
    pub fn resize(
        &mut self,
        id: FileId,
        len: u64,
        open: impl FnOnce() -> io::Result<(C, u64)>,
        apply: impl FnOnce() -> io::Result<()>,
    ) -> io::Result<()> {
        let tracked = self.track(id, WRITEBACK_AFTER, open)?;
        let former_len = tracked.file.len();
        let is_large = former_len.saturating_sub(len) > TRUNCATION_BYTES_MAX;
        if !is_large {
            tracked.file.preserve(&mut tracked.content, len..former_len)?;
        }
        apply()?;
        tracked.was_emptied |= len == 0;
        tracked.is_only_overwritten = false;
        if len == former_len && !matches!(self.timing, Timing::Lazy { .. }) {
            return Ok(());
        }
        self.update(id, |file| file.note_resize(len));
        self.transaction().resized.insert(id);
        // ext4 writes the page at the new end with the commit, and may write the others, too.
        if self.timing == Timing::Usual {
            self.order(id);
        }
        if is_large {
            self.commit();
        }
        Ok(())
    }

    /// Records a change of a directory, or of the attributes of a file.
    pub fn record(&mut self, change: D) {
        self.transaction().changes.push(change);
    }

    /// Starts to write a file without waiting, as ext4 does for one that is renamed over another.
    pub fn start_writeback(&mut self, id: FileId) {
        match self.timing {
            _ if !self.is_dirty(id) => {}
            Timing::Usual => self.order(id),
            Timing::Eager => self.sync(id),
            Timing::Lazy { .. } => {
                self.update(id, UnsyncedFile::note_allocation);
                self.transaction().resized.insert(id);
            }
        }
    }

    /// Whether a sync of this file does nothing, provided that the open transaction has not changed its inode.
    pub(crate) fn skips_sync(&self, id: FileId) -> bool {
        let waits = |open: &Transaction<D>| open.resized.contains(&id) || !open.ordered.is_empty();
        matches!(self.timing, Timing::Lazy { .. })
            && !self.is_dirty(id)
            && !self.transaction.as_ref().is_some_and(waits)
    }

    /// Lets the data of a file reach the disk with the next commit.
    pub fn order(&mut self, id: FileId) {
        if self.is_dirty(id) {
            self.transaction().ordered.insert(id);
        }
    }

    /// Notes the closing of a file. If it was truncated to nothing, ext4 starts to write its new data.
    pub fn close(&mut self, id: FileId) {
        if self.files.get(&id).is_some_and(|tracked| tracked.was_emptied) {
            self.start_writeback(id);
        }
    }

    /// Whether a sync of this file would write data.
    pub fn is_dirty(&self, id: FileId) -> bool {
        self.files.get(&id).is_some_and(|tracked| tracked.file.is_dirty())
    }

    /// Makes all directory changes and truncations durable.
    pub fn commit(&mut self) {
        let Some(Transaction { resized, ordered, .. }) = self.transaction.take() else { return };
        for id in resized {
            self.update(id, UnsyncedFile::commit);
        }
        for id in ordered {
            self.write_back(id);
        }
    }

    /// `fsync` of a file or a directory.
    pub fn sync(&mut self, id: FileId) {
        self.commit();
        self.write_back(id);
    }

    /// `fdatasync`. ext4 needs no commit for a file that was only overwritten, so earlier directory changes can still be lost.
    pub fn sync_data(&mut self, id: FileId) {
        let is_only_overwritten = self.files.get(&id).is_some_and(|tracked| tracked.is_only_overwritten);
        // It flushes the cache of the drive in any case, which may hold the data of ordered files.
        if !is_only_overwritten || self.transaction.as_ref().is_some_and(|open| !open.ordered.is_empty()) {
            self.commit();
        }
        self.write_back(id);
    }

    /// An `fsync` that fails. No later sync writes its data, unless the program changes the same pages again.
    pub fn fail_sync(&mut self, id: FileId) {
        self.transaction().ordered.remove(&id);
        self.commit();
        self.update(id, UnsyncedFile::drop_dirty);
    }

    /// `sync` or `syncfs`.
    pub fn sync_all(&mut self) {
        self.commit();
        while let Some(&(_, id)) = self.queue.first() {
            self.write_back(id);
        }
    }

    /// Takes the present content of a file as durable, after it was changed from outside.
    pub fn forget(&mut self, id: FileId) {
        self.sync(id);
        self.files.remove(&id);
    }

    /// Sets all files back to their content on the disk.
    pub fn lose_power(mut self, kind: PowerLoss) -> io::Result<Rollback<C, D>> {
        if kind != PowerLoss::Plain {
            self.commit();
        }
        let mut files = Vec::new();
        for Tracked { mut content, file, .. } in self.files.into_values() {
            let kept = if let PowerLoss::Torn { seed } = kind { file.tear(seed) } else { Kept::default() };
            let lost = file.roll_back(&mut content, &kept)?;
            if !lost.is_empty() {
                files.push((content, lost));
            }
        }
        let changes = self.transaction.into_iter().flat_map(|open| open.changes).rev().collect();
        Ok(Rollback { files, changes })
    }

    pub(crate) fn unsynced_files(&self) -> impl Iterator<Item = (FileId, &C, &UnsyncedFile)> {
        self.files.iter().map(|(id, tracked)| (*id, &tracked.content, &tracked.file))
    }

    pub(crate) fn unsynced_file(&self, id: FileId) -> Option<&UnsyncedFile> {
        self.files.get(&id).map(|tracked| &tracked.file)
    }

    pub(crate) fn content_mut(&mut self, id: FileId) -> Option<&mut C> {
        self.files.get_mut(&id).map(|tracked| &mut tracked.content)
    }

    /// Oldest first.
    pub(crate) fn uncommitted_changes(&self) -> &[D] {
        self.transaction.as_ref().map_or(&[], |open| &open.changes)
    }

    /// Returns a file, which is written back after `delay` at the latest.
    fn track(
        &mut self,
        id: FileId,
        delay: Duration,
        open: impl FnOnce() -> io::Result<(C, u64)>,
    ) -> io::Result<&mut Tracked<C>> {
        let tracked = match self.files.entry(id) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(vacant) => {
                let (content, len) = open()?;
                vacant.insert(Tracked {
                    content,
                    file: UnsyncedFile::new(len),
                    due: None,
                    was_emptied: false,
                    is_only_overwritten: true,
                })
            }
        };
        let due = self.now + delay;
        if tracked.due.is_none_or(|former| due < former) {
            if let Some(former) = tracked.due.replace(due) {
                self.queue.remove(&(former, id));
            }
            self.queue.insert((due, id));
        }
        Ok(tracked)
    }

    fn update(&mut self, id: FileId, change: impl FnOnce(&mut UnsyncedFile)) {
        if let Some(Tracked { file, .. }) = self.files.get_mut(&id) {
            self.range_count -= file.range_count();
            change(file);
            self.range_count += file.range_count();
        }
    }

    fn write_back(&mut self, id: FileId) {
        let Some(Tracked { content, mut file, due, .. }) = self.files.remove(&id) else { return };
        self.range_count -= file.range_count();
        if let Some(due) = due {
            self.queue.remove(&(due, id));
        }
        if file.has_dropped_data() {
            file.write_back();
            self.files.insert(id, Tracked { content, file, due: None, was_emptied: false, is_only_overwritten: false });
        }
    }

    fn transaction(&mut self) -> &mut Transaction<D> {
        self.transaction.get_or_insert_with(|| Transaction {
            due: self.now + COMMIT_AFTER,
            changes: Vec::new(),
            resized: BTreeSet::new(),
            ordered: BTreeSet::new(),
        })
    }
}
