//! The operations that change the data or the attributes of a file.

use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::UNIX_EPOCH;

use disk_model::{Change, Operation, PAGE_BYTES, SECTOR_BYTES, Verb, WriteMode};
use fuser::{SetAttr, TimeOrNow};
use rustix::fs::{AtFlags, CWD, FallocateFlags, Mode, SeekFrom, Timespec, Timestamps, UTIME_NOW, UTIME_OMIT};
use rustix::io::Errno;

use crate::Fault;
use crate::inodes::{Inode, proc_path};
use crate::recorder::attributes_of;
use crate::state::State;
use crate::undo::{Undo, Unsynced};

impl State {
    pub(crate) fn write(&mut self, inode: &Arc<Inode>, offset: u64, data: &[u8], mode: WriteMode) -> io::Result<()> {
        let range = offset..offset + data.len() as u64;
        // ext4 reserves the block of a mapped page when the program touches it, so its writeback needs no room.
        if mode != WriteMode::Mapped {
            self.check_room(inode, &range)?;
        }
        let mode = if mode == WriteMode::Buffered && has_data(inode, &range)? { WriteMode::Overwrite } else { mode };
        let open = || Unsynced::open(inode, &self.undo_dir);
        self.disk.write(inode.id, range.clone(), mode, open, || inode.file.write_all_at(data, offset))?;
        let operation = Operation { range: Some(range.clone()), ..self.operation(Verb::Write, inode) };
        self.record_operation(&operation, Change::Write { id: inode.id, range, mode }, data);
        self.note(operation);
        Ok(())
    }

    pub(crate) fn allocate(&mut self, inode: &Arc<Inode>, range: Range<u64>, flags: FallocateFlags) -> io::Result<()> {
        if !flags.contains(FallocateFlags::PUNCH_HOLE) {
            self.check_room(inode, &range)?;
            inode.is_preallocated.store(true, Ordering::Relaxed);
        }
        let apply = || Ok(rustix::fs::fallocate(&inode.file, flags, range.start, range.end - range.start)?);
        if !FallocateFlags::KEEP_SIZE.contains(flags) {
            // Holes and zeroed ranges are not undone. The file is synced with them, to keep the order of its changes.
            apply()?;
            self.disk.forget(inode.id);
            let range = range.start..range.end.min(inode.file.metadata()?.len());
            self.record(Change::Write { id: inode.id, range, mode: WriteMode::Buffered });
            self.record(Change::Sync(inode.id));
            Ok(())
        } else if flags.is_empty() && range.end > inode.file.metadata()?.len() {
            self.disk.resize(inode.id, range.end, || Unsynced::open(inode, &self.undo_dir), apply)?;
            self.record(Change::Resize { id: inode.id, len: range.end });
            Ok(())
        } else {
            apply()
        }
    }

    pub(crate) fn set_attributes(&mut self, inode: &Arc<Inode>, changes: &SetAttr) -> io::Result<()> {
        let path = proc_path(&inode.file);
        if let Some(len) = changes.size {
            self.disk.resize(inode.id, len, || Unsynced::open(inode, &self.undo_dir), || inode.file.set_len(len))?;
            let operation = self.operation(Verb::Truncate, inode);
            self.record_operation(&operation, Change::Resize { id: inode.id, len }, &[]);
            self.note(operation);
        }
        let changes_owner = changes.uid.is_some() || changes.gid.is_some();
        if changes_owner || changes.mode.is_some() {
            let undo = Undo::Attributes(Arc::clone(inode), inode.file.metadata()?);
            self.note_change(self.operation(Verb::Setattr, inode), undo);
        }
        if changes_owner {
            std::os::unix::fs::chown(&path, changes.uid, changes.gid)?;
        }
        if let Some(mode) = changes.mode {
            rustix::fs::chmod(&path, Mode::from_raw_mode(mode.bits().into()))?;
        }
        if self.recorder.is_some() && (changes_owner || changes.mode.is_some()) {
            let change = Change::SetAttributes { id: inode.id, attributes: attributes_of(&inode.file.metadata()?) };
            self.record_operation(&self.operation(Verb::Setattr, inode), change, &[]);
        }
        if changes.atime.is_some() || changes.mtime.is_some() {
            let times =
                Timestamps { last_access: timespec(changes.atime)?, last_modification: timespec(changes.mtime)? };
            rustix::fs::utimensat(CWD, &path, &times, AtFlags::empty())?;
        }
        Ok(())
    }

    /// Fails on a full volume, unless the file has the blocks of this range already.
    fn check_room(&mut self, inode: &Inode, range: &Range<u64>) -> io::Result<()> {
        if !self.has(&Fault::Full) {
            return Ok(());
        }
        let metadata = inode.file.metadata()?;
        let allocated = metadata.blocks() * SECTOR_BYTES;
        // Preallocated blocks look like holes, so only a sparse file is searched for one.
        let room_until = match metadata.len() {
            len if allocated >= len => allocated,
            len => rustix::fs::seek(&inode.file, SeekFrom::Hole(range.start.min(len - 1) / PAGE_BYTES * PAGE_BYTES))?,
        };
        if range.end <= room_until.next_multiple_of(PAGE_BYTES) {
            Ok(())
        } else {
            Err(self.reject(&Fault::Full, Errno::NOSPC))
        }
    }
}

/// Whether a range is known to have been written before.
fn has_data(inode: &Inode, range: &Range<u64>) -> io::Result<bool> {
    // Preallocated blocks look like data once their pages are in the cache.
    if inode.is_preallocated.load(Ordering::Relaxed) {
        return Ok(false);
    }
    match rustix::fs::seek(&inode.file, SeekFrom::Hole(range.start)) {
        Err(Errno::NXIO) => Ok(false),
        hole => Ok(range.end <= hole?),
    }
}

/// Clears the bits that a change by an unprivileged user clears. The kernel leaves them alone for the daemon.
pub(crate) fn clear_set_ids(inode: &Inode) -> io::Result<()> {
    let mode = Mode::from_raw_mode(inode.file.metadata()?.mode());
    let cleared = if mode.contains(Mode::XGRP) { Mode::SUID | Mode::SGID } else { Mode::SUID };
    if mode.intersects(cleared) {
        rustix::fs::chmod(proc_path(&inode.file), mode - cleared)?;
    }
    Ok(())
}

fn timespec(time: Option<TimeOrNow>) -> io::Result<Timespec> {
    let converted = match time {
        None => Ok(Timespec { tv_sec: 0, tv_nsec: UTIME_OMIT }),
        Some(TimeOrNow::Now) => Ok(Timespec { tv_sec: 0, tv_nsec: UTIME_NOW }),
        Some(TimeOrNow::SpecificTime(time)) => match time.duration_since(UNIX_EPOCH) {
            Ok(after) => Timespec::try_from(after),
            Err(before) => Timespec::try_from(before.duration()).map(|before| -before),
        },
    };
    converted.map_err(|_| Errno::INVAL.into())
}
