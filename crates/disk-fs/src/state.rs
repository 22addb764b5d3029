//! The state of a file system: the model of the disk, the faults, and the record of operations.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;
use std::time::Duration;

use disk_model::{Disk, Loss, LostFile, Operation, Pattern, PowerLoss, Verb};
use rustix::io::Errno;

use crate::inodes::{Inode, Inodes};
use crate::recorder::Recorder;
use crate::undo::{Change, Undo, UndoDir, Unsynced};
use crate::{Fault, Volume};

/// The most files, undone changes and last operations in the record of a power loss.
const LISTED_MAX: usize = 20;
/// The most kinds of operations that are counted.
const KINDS_MAX: usize = 256;

#[derive(Debug)]
pub(crate) struct State {
    pub(crate) inodes: Inodes,
    pub(crate) disk: Disk<Unsynced, Change>,
    pub(crate) undo_dir: Arc<UndoDir>,
    pub(crate) has_lost_power: bool,
    /// Each node that shares the volume asks for the same power loss.
    pub(crate) loss: Option<Loss>,
    pub(crate) kinds: BTreeMap<Pattern, u64>,
    /// How often each file is open for reading and writing, and so may have mapped pages that only the kernel knows.
    pub(crate) mappable: BTreeMap<u64, usize>,
    /// The number of threads that wait for the kernel to drop its cache.
    pub(crate) flushing: usize,
    /// Whether mapped pages are accepted although the file system hangs, so that a power loss can list them.
    pub(crate) collects_pages: bool,
    pub(crate) is_stopping: bool,
    pub(crate) recorder: Option<Recorder>,
    /// The last rename of a file with unsynced data over another one.
    pub(crate) unsynced_rename: Option<Operation>,
    faults: Vec<Imposed>,
    last_operations: VecDeque<Operation>,
}

#[derive(Debug)]
struct Imposed {
    fault: Fault,
    fired: Option<Operation>,
    rejections: u64,
}

impl State {
    pub(crate) fn open(volume: &Volume) -> io::Result<Self> {
        Ok(Self {
            inodes: Inodes::open(&volume.content())?,
            disk: Disk::default(),
            undo_dir: Arc::new(UndoDir::create(&volume.daemon_dir().join("undo"))?),
            has_lost_power: false,
            loss: None,
            kinds: BTreeMap::new(),
            mappable: BTreeMap::new(),
            flushing: 0,
            collects_pages: false,
            is_stopping: false,
            recorder: volume
                .record_mark()
                .try_exists()?
                .then(|| Recorder::create(&volume.recording_file()))
                .transpose()?,
            unsynced_rename: None,
            faults: Vec::new(),
            last_operations: VecDeque::new(),
        })
    }

    pub(crate) fn has(&self, fault: &Fault) -> bool {
        self.faults.iter().any(|imposed| imposed.fault == *fault)
    }

    /// Returns whether the fault is new.
    pub(crate) fn impose(&mut self, fault: Fault) -> bool {
        let is_new = !self.has(&fault);
        if is_new {
            self.faults.push(Imposed { fault, fired: None, rejections: 0 });
        }
        is_new
    }

    /// Ends the faults that `fits` selects, and returns whether there were any.
    pub(crate) fn lift(&mut self, fits: impl Fn(&Fault) -> bool) -> bool {
        self.faults.extract_if(.., |imposed| fits(&imposed.fault)).count() > 0
    }

    pub(crate) fn fired(&self, fault: &Fault) -> Option<Operation> {
        self.faults.iter().find(|imposed| imposed.fault == *fault)?.fired.clone()
    }

    pub(crate) fn rejections(&self, counter: &Fault) -> Option<u64> {
        Some(self.faults.iter().find(|imposed| imposed.fault == *counter)?.rejections)
    }

    /// Counts an operation that this fault rejects, and returns the error for it.
    pub(crate) fn reject(&mut self, cause: &Fault, error: Errno) -> io::Error {
        for imposed in &mut self.faults {
            if matches!(&imposed.fault, Fault::CountRejections { of, .. } if **of == *cause) {
                imposed.rejections += 1;
            }
        }
        error.into()
    }

    pub(crate) fn sync_delay(&self) -> Duration {
        let delay = |imposed: &Imposed| if let Fault::Slow { delay, .. } = imposed.fault { Some(delay) } else { None };
        self.faults.iter().filter_map(delay).max().unwrap_or_default()
    }

    /// Records that a slow disk delays the sync of this file.
    pub(crate) fn note_delay(&mut self, inode: &Inode) {
        for Imposed { fault, fired, .. } in &mut self.faults {
            if matches!(fault, Fault::Slow { .. }) {
                fired.get_or_insert_with(|| Operation::new(Verb::Sync, self.inodes.path(inode.id)));
            }
        }
    }

    /// The operation after which the file system hangs.
    fn trigger(&self) -> Option<&Operation> {
        let mut traps = self.faults.iter().filter(|imposed| matches!(imposed.fault, Fault::HangAfter { .. }));
        traps.find_map(|imposed| imposed.fired.as_ref())
    }

    pub(crate) fn is_tearing(&self) -> bool {
        self.faults
            .iter()
            .any(|one| matches!(one, Imposed { fault: Fault::HangAfter { tears: true, .. }, fired: Some(_), .. }))
    }

    pub(crate) fn hangs(&self) -> bool {
        self.has_lost_power || self.trigger().is_some()
    }

    /// Whether a power loss has begun, and has not dropped the data yet.
    pub(crate) const fn is_losing_power(&self) -> bool {
        self.has_lost_power && self.loss.is_none()
    }

    pub(crate) fn operation(&self, verb: Verb, inode: &Inode) -> Operation {
        Operation::new(verb, self.inodes.path(inode.id))
    }

    /// Adds a change without an operation of its own to the recording, if there is one.
    pub(crate) fn record(&mut self, change: disk_model::Change) {
        if let Some(recorder) = &mut self.recorder {
            recorder.record(change, None, &[]);
        }
    }

    /// Adds an operation to the recording, if there is one.
    pub(crate) fn record_operation(&mut self, operation: &Operation, change: disk_model::Change, data: &[u8]) {
        if let Some(recorder) = &mut self.recorder {
            recorder.record(change, Some(operation.clone()), data);
        }
    }

    /// Notes an operation that was executed.
    pub(crate) fn note(&mut self, operation: Operation) {
        if self.collects_pages {
            return;
        }
        for Imposed { fault, fired, .. } in &mut self.faults {
            if matches!(fault, Fault::HangAfter { pattern, .. } if pattern.matches(&operation)) {
                *fired = Some(operation.clone());
            }
        }
        if let Some(kind) = operation.kind()
            && (self.kinds.len() < KINDS_MAX || self.kinds.contains_key(&kind))
        {
            *self.kinds.entry(kind).or_default() += 1;
        }
        // Consecutive writes count as one, or a large file would push out all other operations.
        if self.last_operations.back_mut().is_some_and(|last| last.absorb(&operation)) {
            return;
        }
        if self.last_operations.len() == LISTED_MAX {
            self.last_operations.pop_front();
        }
        self.last_operations.push_back(operation);
    }

    /// Notes a directory change that was executed.
    pub(crate) fn note_change(&mut self, operation: Operation, undo: Undo) {
        self.disk.record(Change { operation: operation.clone(), undo });
        self.note(operation);
    }

    /// Notes a sync that is about to take effect, or makes it fail.
    pub(crate) fn note_sync(&mut self, inode: &Inode, change: disk_model::Change) -> io::Result<()> {
        let sync = self.operation(Verb::Sync, inode);
        let is_waiting = |imposed: &Imposed| match imposed {
            Imposed { fault: Fault::FailSync { pattern, .. }, fired: None, .. } => {
                pattern.as_ref().is_none_or(|pattern| pattern.matches(&sync))
            }
            _ => false,
        };
        if let Some(index) = self.faults.iter().position(is_waiting)
            && self.disk.is_dirty(inode.id)
        {
            let operation = self.operation(Verb::FailedSync, inode);
            self.faults[index].fired = Some(operation.clone());
            self.disk.fail_sync(inode.id);
            self.note(operation);
            return Err(Errno::IO.into());
        }
        self.record_operation(&sync, change, &[]);
        self.note(sync);
        Ok(())
    }

    pub(crate) fn loss_kind(&self, torn_seed: Option<u64>) -> PowerLoss {
        match (torn_seed, self.trigger()) {
            (Some(seed), _) => PowerLoss::Torn { seed },
            // Without a commit, the operation itself would be undone, and its moment would make no difference.
            (None, Some(_)) => PowerLoss::AfterCommit,
            (None, None) => PowerLoss::Plain,
        }
    }

    /// Drops everything that is not durable.
    pub(crate) fn roll_back(&mut self, torn_seed: Option<u64>) -> io::Result<Loss> {
        let trigger = self.trigger().cloned();
        let kind = self.loss_kind(torn_seed);
        let rollback = std::mem::take(&mut self.disk).lose_power(kind)?;
        let mut files = Vec::new();
        for (Unsynced { ref inode, .. }, data) in rollback.files {
            if inode.file.metadata()?.nlink() > 0 {
                files.push(LostFile { path: self.inodes.path(inode.id), data });
            }
        }
        let mut undone = Vec::new();
        for Change { operation, undo } in rollback.changes {
            undo.apply().map_err(|error| io::Error::other(format!("undoing `{operation}`: {error}")))?;
            undone.push(operation);
        }
        files.sort_by(|a, b| b.data.bytes.cmp(&a.data.bytes).then_with(|| a.path.cmp(&b.path)));
        let loss = Loss {
            trigger,
            torn_seed,
            may_omit_mapped_pages: self.flushing > 0,
            file_count: files.len(),
            bytes: files.iter().map(|file| file.data.bytes).sum(),
            files: files.into_iter().take(LISTED_MAX).collect(),
            undone_count: undone.len(),
            undone: undone.into_iter().take(LISTED_MAX).rev().collect(),
            last_operations: self.last_operations.drain(..).collect(),
            unsynced_rename: self.unsynced_rename.take(),
        };
        Ok(self.loss.insert(loss).clone())
    }
}
