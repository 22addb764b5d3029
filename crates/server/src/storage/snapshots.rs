//! The thread that owns the files of the snapshots and of the history. Encoding and writing a state takes long, and the
//! core must continue meanwhile.

use crate::ServerError;
use crate::engine::core::{Core, CoreMessage};
use crate::engine::long_work::at_low_priority;
use crate::storage::saved_history::{SavedHistory, Unsaved};
use bytes::Bytes;
use control_core::{Input, SnapshotBytes};
use domain::State;
use journal::{DirDisk, FileError, SnapshotStore};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::JoinHandle;
use tokio::sync::{mpsc, oneshot};

/// How many jobs may wait.
const JOBS_MAX: usize = 16;

#[derive(Debug)]
enum Job {
    Write { index: u64, term: u64, state: Arc<State> },
    Save { snapshot: SnapshotBytes, done: oneshot::Sender<Result<(), FileError>> },
    Read { index: u64, found: oneshot::Sender<Option<Bytes>> },
    End,
}

/// The files that the thread owns.
#[derive(Debug)]
pub(crate) struct Files {
    pub(crate) snapshots: SnapshotStore<DirDisk>,
    pub(crate) history: SavedHistory<DirDisk>,
}

/// The handle on the thread.
#[derive(Clone, Debug)]
pub(crate) struct Snapshots {
    jobs: mpsc::Sender<Job>,
}

impl Snapshots {
    /// Starts the thread, which [`Self::end`] ends. Must be called within the runtime.
    pub(crate) fn spawn(files: Files, core: Core) -> Result<(Self, JoinHandle<()>), ServerError> {
        let (jobs, waiting) = mpsc::channel(JOBS_MAX);
        // The core may wait for this thread, so this thread must never wait for the core. A task of the runtime does
        // that instead.
        let runtime = tokio::runtime::Handle::current();
        let notified = core.clone();
        let notify_core = move |message| {
            let core = notified.clone();
            drop(runtime.spawn(async move { core.send_message(message).await }));
        };
        let run = move || {
            // Without this thread no snapshots would be written, and the disk would fill up.
            if catch_unwind(AssertUnwindSafe(|| run_jobs(files, waiting, &core, &notify_core))).is_err() {
                let why = std::io::Error::other("the thread that writes snapshots panicked");
                notify_core(CoreMessage::Failed(ServerError::System(why)));
            }
        };
        let thread =
            std::thread::Builder::new().name("snapshots".to_owned()).spawn(run).map_err(ServerError::System)?;
        Ok((Self { jobs }, thread))
    }

    /// Waits until the thread has closed its files, even if other handles exist: the next server must be able to open
    /// the directory. Called from the core's thread.
    pub(crate) async fn end(&self, thread: JoinHandle<()>) {
        // If the thread has already ended, its files are closed, too.
        let _ = self.jobs.send(Job::End).await;
        // The thread itself has reported a panic.
        let _ = thread.join();
    }

    /// Starts to write a state; the core gets an input when it is durable. Called from the core's thread.
    pub(crate) async fn write(&self, index: u64, term: u64, state: Arc<State>) -> Result<(), ServerError> {
        self.jobs.send(Job::Write { index, term, state }).await.map_err(|_| ServerError::CoreStopped)
    }

    /// Makes a received snapshot durable. Called from the core's thread.
    pub(crate) async fn save(&self, snapshot: SnapshotBytes) -> Result<(), ServerError> {
        let (done, outcome) = oneshot::channel();
        self.jobs.send(Job::Save { snapshot, done }).await.map_err(|_| ServerError::CoreStopped)?;
        outcome.await.map_err(|_| ServerError::CoreStopped)??;
        Ok(())
    }

    /// The bytes of a snapshot, if it still exists.
    pub(crate) async fn read(&self, index: u64) -> Option<Bytes> {
        let (found, answer) = oneshot::channel();
        self.jobs.send(Job::Read { index, found }).await.ok()?;
        answer.await.ok()?
    }
}

fn run_jobs(mut files: Files, mut waiting: mpsc::Receiver<Job>, core: &Core, notify_core: &dyn Fn(CoreMessage)) {
    while let Some(job) = waiting.blocking_recv() {
        match job {
            Job::Write { index, term, state } => {
                // A thread of low priority could hold the lock of the ring for long, and the core waits for this lock.
                let unsaved = files.history.unsaved(&core.ring(), state.revision);
                // Writing a large state takes seconds, on every server at the same time. This thread keeps its priority, because
                // the core waits for it after receiving a snapshot.
                match at_low_priority("snapshot", || write(&mut files, &unsaved, index, term, &state)) {
                    Ok(bytes) => {
                        tracing::info!(index, bytes, revision = state.revision.0, "snapshot written");
                        notify_core(CoreMessage::Input(Input::SnapshotWritten { index }));
                    }
                    Err(error) => notify_core(CoreMessage::Failed(error.into())),
                }
            }
            // The receiver is gone only while the server stops.
            Job::Save { snapshot, done } => {
                let _ = done.send(files.snapshots.save(snapshot.index, snapshot.term, &snapshot.bytes));
            }
            Job::Read { index, found } => {
                let _ = found.send(at_low_priority("snapshot", || read(&files.snapshots, index)));
            }
            Job::End => return,
        }
    }
}

/// Writes the new batches and a state, and returns the size of the state.
fn write(files: &mut Files, unsaved: &Unsaved, index: u64, term: u64, state: &State) -> Result<usize, FileError> {
    // The batches come first, because the journal may delete them after the snapshot. If they cannot be written, the
    // server continues with the snapshot: the batches are no state, and on a full disk, the journal makes room after the
    // snapshot. Only if the snapshot cannot be written either, the server ends.
    if let Err(error) = files.history.save(unsaved) {
        let error = &error as &dyn std::error::Error;
        tracing::warn!(error, "events could not be saved: a restart before the next snapshot would lose them");
    }
    let mut len_bytes = 0;
    files.snapshots.save_with(index, term, |body| {
        codec::encode_in_pieces(state, |piece| {
            len_bytes += piece.len();
            body.write(piece)
        })
    })?;
    Ok(len_bytes)
}

fn read(store: &SnapshotStore<DirDisk>, index: u64) -> Option<Bytes> {
    let id = store.list().ok()?.into_iter().find(|id| id.index == index)?;
    match store.read(id) {
        Ok(snapshot) => Some(snapshot.bytes.into()),
        Err(error) => {
            tracing::error!(index, error = &error as &dyn std::error::Error, "a snapshot cannot be read");
            None
        }
    }
}
