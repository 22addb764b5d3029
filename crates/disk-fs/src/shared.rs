//! The one lock of a file system, and the waits around it: for a hanging or slow disk, for the real disk, and for the kernel.

use std::io;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use disk_model::{Change, Loss, PowerLoss};
use fuser::{INodeNo, Notifier};
use rustix::io::Errno;

use crate::daemon::log;
use crate::inodes::Inode;
use crate::state::State;
use crate::{Fault, Volume};

const NOT_POISONED: &str = "invariant: a panic ends the daemon";
/// How long a power loss waits for the mapped pages. The kernel does not send a page that a hanging request has locked.
const COLLECT_WITHIN: Duration = Duration::from_millis(250);

/// The reach of `fdatasync`, `fsync` and `syncfs`.
#[derive(Clone, Copy, Debug)]
enum Scope {
    Data,
    File,
    Volume,
}

#[derive(Debug)]
pub(crate) struct Shared {
    state: Mutex<State>,
    changed: Condvar,
    started: Instant,
    /// It exists only after the file system was handed to its session.
    pub(crate) notifier: OnceLock<Notifier>,
}

impl Shared {
    pub(crate) fn open(volume: &Volume) -> io::Result<Self> {
        let state = State::open(volume)?;
        Ok(Self {
            state: Mutex::new(state),
            changed: Condvar::new(),
            started: Instant::now(),
            notifier: OnceLock::new(),
        })
    }

    /// The state, even while the file system hangs. Nothing becomes durable during that time.
    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock().expect(NOT_POISONED);
        if !state.hangs() {
            state.disk.advance(self.started.elapsed());
        }
        state
    }

    /// Executes a request of a program that needs no working disk. It neither begins nor returns while the file system hangs.
    pub(crate) fn inspect<T>(&self, request: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.wait_while_hanging(self.lock())?;
        // The agent has prepared the volume by now.
        if let State { recorder: Some(recorder), inodes, .. } = &mut *state {
            recorder.record_if_new(None, &inodes.root);
        }
        let result = request(&mut state);
        self.wait_while_hanging(state).and(result)
    }

    fn wait_while_hanging<'a>(&self, state: MutexGuard<'a, State>) -> io::Result<MutexGuard<'a, State>> {
        let state = self.changed.wait_while(state, |state| state.hangs() && !state.is_stopping).expect(NOT_POISONED);
        if state.is_stopping { Err(Errno::IO.into()) } else { Ok(state) }
    }

    /// Makes the kernel send the changed pages of these files, and drop its cache of them. Other threads must be free to take the pages.
    pub(crate) fn flush(&self, inodes: &[u64]) -> io::Result<()> {
        {
            let mut state = self.lock();
            if state.is_stopping || state.hangs() {
                return Ok(());
            }
            state.flushing += 1;
        }
        self.complete_flush(inodes)
    }

    /// The caller has counted this thread in [`State::flushing`].
    fn complete_flush(&self, inodes: &[u64]) -> io::Result<()> {
        let flushed =
            inodes.iter().try_for_each(|inode| match self.notifier.wait().inval_inode(INodeNo(*inode), 0, 0) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                dropped => dropped,
            });
        self.lock().flushing -= 1;
        self.changed.notify_all();
        flushed
    }

    /// Collects the mapped pages from the kernel, and then drops everything that is not durable. The programs must be paused.
    pub(crate) fn lose_power(self: &Arc<Self>, torn_seed: Option<u64>) -> io::Result<Loss> {
        let mut state = self.lock();
        if let Some(loss) = &state.loss {
            return Ok(loss.clone());
        }
        state.has_lost_power = true;
        // The last commit must not include the collected pages.
        if state.loss_kind(torn_seed) != PowerLoss::Plain {
            state.disk.commit();
        }
        let mappable: Vec<u64> = state.mappable.keys().copied().collect();
        if !mappable.is_empty() {
            let shared = Arc::clone(self);
            std::thread::Builder::new().spawn(move || {
                shared.complete_flush(&mappable).unwrap_or_else(|error| log("collecting mapped pages", &error));
            })?;
            state.flushing += 1;
            state.collects_pages = true;
            state = self
                .changed
                .wait_timeout_while(state, COLLECT_WITHIN, |state| state.flushing > 0)
                .expect(NOT_POISONED)
                .0;
            state.collects_pages = false;
        }
        state.roll_back(torn_seed)
    }

    /// As [`Self::execute`], for the writeback of mapped pages.
    pub(crate) fn write_back(&self, request: impl FnOnce(&mut State) -> io::Result<()>) -> io::Result<()> {
        let mut state = self.lock();
        if state.collects_pages {
            return request(&mut state);
        }
        drop(state);
        self.execute(request)
    }

    /// Fails all requests from now on. Returns when no thread waits for the kernel, which would keep the process from ending.
    pub(crate) fn stop(&self) {
        let mut state = self.lock();
        state.is_stopping = true;
        state.lift(|_| true);
        state.disk.commit();
        self.changed.notify_all();
        drop(self.changed.wait_while(state, |state| state.flushing > 0).expect(NOT_POISONED));
    }

    /// As [`Self::inspect`], for a request that fails on a failing disk.
    pub(crate) fn execute<T>(&self, request: impl FnOnce(&mut State) -> io::Result<T>) -> io::Result<T> {
        self.inspect(|state| {
            if state.has(&Fault::Failing) { Err(state.reject(&Fault::Failing, Errno::IO)) } else { request(state) }
        })
    }

    /// Ends the faults that `fits` selects, and returns whether there were any.
    pub(crate) fn lift(&self, fits: impl Fn(&Fault) -> bool) -> bool {
        let had_any = self.lock().lift(fits);
        self.changed.notify_all();
        had_any
    }

    /// Syncs a file in the model and on the real disk, which may lose power, too.
    pub(crate) fn sync(&self, number: INodeNo, is_only_data: bool) -> io::Result<()> {
        let inode = self.begin_sync(number)?;
        if is_only_data { inode.file.sync_data() } else { inode.file.sync_all() }?;
        self.complete_sync(&inode, if is_only_data { Scope::Data } else { Scope::File })
    }

    pub(crate) fn sync_all(&self) -> io::Result<()> {
        let root = self.begin_sync(INodeNo::ROOT)?;
        let mappable: Vec<u64> = self.lock().mappable.keys().copied().collect();
        self.flush(&mappable)?;
        rustix::fs::syncfs(&root.file)?;
        self.complete_sync(&root, Scope::Volume)
    }

    fn complete_sync(&self, inode: &Inode, scope: Scope) -> io::Result<()> {
        let is_postponed = self.execute(|state| {
            let change = match scope {
                Scope::Data => Change::SyncData(inode.id),
                Scope::File => Change::Sync(inode.id),
                Scope::Volume => Change::SyncAll,
            };
            state.note_sync(inode, change)?;
            match scope {
                _ if state.is_tearing() => {}
                Scope::Data => state.disk.sync_data(inode.id),
                Scope::File => state.disk.sync(inode.id),
                Scope::Volume => state.disk.sync_all(),
            }
            Ok(state.is_tearing())
        })?;
        // The fault has ended without a power loss.
        if is_postponed { self.complete_sync(inode, scope) } else { Ok(()) }
    }

    /// Waits for the delay of a slow disk. If that fault ends or is replaced, the new delay counts for this sync, too.
    fn begin_sync(&self, number: INodeNo) -> io::Result<Arc<Inode>> {
        let mut state = self.lock();
        let inode = state.inodes.get(number)?;
        state.note_delay(&inode);
        let began = Instant::now();
        loop {
            let left = state.sync_delay().saturating_sub(began.elapsed());
            if left.is_zero() {
                return Ok(inode);
            }
            state = self.changed.wait_timeout(state, left).expect(NOT_POISONED).0;
        }
    }
}
