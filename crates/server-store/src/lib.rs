//! The directory of a server on any disk: the file that names its owner, the journal of the log, the snapshots, and the
//! history from before the newest snapshot.
//!
//! [`ServerStore::open`] recovers the data in the directory, and returns an error if durable data is missing. The
//! server uses it with the files of a [`DataDir`],
//! the simulator with disks that lose data and fail.

mod data_dir;
mod founders;
mod log;
mod owner;
pub mod past;
mod stopped;

use control_core::{Recovered, SnapshotBytes};
pub use data_dir::{DataDir, DataDirError, JOINING_FILE, SEGMENT_BYTES_DEFAULT};
pub use founders::{FOUNDERS_FILE, Founders, founders};
use journal::{Disk, FileError, HistoryStore, Journal, Ledger, Options, SnapshotStore, TornTail};
pub use log::{LogError, ServerLog};
pub use owner::{OWNER_FILE, Owner, OwnerFile};
use std::io;
pub use stopped::{DataFound, StoppedServer, create_server, create_server_in_term};

/// A part of a server's directory. Each part has its own disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The directory itself, with the file that names its owner.
    Top,
    /// The journal of the log.
    Journal,
    /// The snapshots.
    Snapshots,
    /// The history.
    History,
}

/// Opens the parts of a server's directory.
pub trait Directory {
    /// The disk type of each part.
    type Disk: Disk;

    /// Opens a part, and creates it if it does not exist.
    ///
    /// # Errors
    /// If the system refuses it.
    fn open(&self, part: Part) -> io::Result<Self::Disk>;

    /// Whether the journal has any files. This must not create the directory of the journal: a person who restores a
    /// missing directory would copy it into the new one.
    fn has_journal(&self) -> bool;

    /// Reports that the end of an interrupted write was removed from the journal.
    fn note_torn_tail(&self, torn: &TornTail);
}

/// Why a server must not run with this directory.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A part cannot be opened.
    #[error("opening the server's directory")]
    Open {
        /// The part.
        part: Part,
        /// The error of the system.
        source: io::Error,
    },
    /// The directory belongs to another server. A server must not vote with the log of another one.
    #[error("the directory belongs to {owner}")]
    OtherOwner {
        /// The owner according to the directory.
        owner: String,
    },
    /// The server was removed from its cluster.
    #[error("the server was removed from its cluster")]
    Removed,
    /// The server has run before, and its journal is missing.
    #[error("the journal is gone")]
    JournalGone,
    /// The owner file or a snapshot cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// The journal cannot be read.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The log cannot be searched for the founders.
    #[error(transparent)]
    Recover(#[from] control_core::RecoverError),
}

/// The open directory of a server. No other process can open it while this value exists.
#[derive(Debug)]
pub struct ServerStore<D> {
    /// The file that names the owner.
    pub owner: OwnerFile<D>,
    /// The journal of the log.
    pub log: ServerLog<D>,
    /// The snapshots.
    pub snapshots: SnapshotStore<D>,
    /// The history. It is no state: a server can run without any part of it.
    pub history: HistoryStore<D>,
}

impl<D: Disk> ServerStore<D> {
    /// Opens the directory of a server, or creates a new one, and recovers its data.
    ///
    /// # Errors
    /// If the directory belongs to another server, or if durable data is missing or damaged.
    pub fn open(
        directory: &impl Directory<Disk = D>,
        owner: Owner,
        options: Options,
    ) -> Result<(Self, Recovered), StoreError> {
        let open = |part| directory.open(part).map_err(|source| StoreError::Open { part, source });
        let mut owner = OwnerFile::new(Ledger::open(open(Part::Top)?, OWNER_FILE)?, owner);
        let has_run = owner.has_run()?;
        if has_run && !directory.has_journal() {
            return Err(StoreError::JournalGone);
        }
        let snapshots = SnapshotStore::open(open(Part::Snapshots)?)?;
        let history = HistoryStore::open(open(Part::History)?)?;
        let (journal, found) = Journal::open(open(Part::Journal)?, options).map_err(LogError::from)?;
        if !has_run {
            // Recorded only after the journal was created: from now on, a missing journal is an error.
            owner.note_run()?;
        }
        if let Some(torn) = &found.torn_tail {
            directory.note_torn_tail(torn);
        }
        let log = ServerLog::new(journal, &found.records)?;
        let latest = snapshots.latest()?;
        let snapshot = latest.map(|s| SnapshotBytes { index: s.index, term: s.term, bytes: s.bytes.into() });
        let records = found.records.into_iter().map(|(_, record)| record).collect();
        Ok((Self { owner, log, snapshots, history }, Recovered { records, snapshot }))
    }

    /// Lets a new directory begin in a term with the snapshot of a state in which this server is the only one.
    ///
    /// # Errors
    /// If the disk refuses it.
    pub fn begin_with<E: From<FileError> + From<LogError>>(
        &mut self,
        server: u64,
        term: u64,
        state: &[u8],
    ) -> Result<(), E> {
        let meta = consensus::SnapshotMeta { index: 1, term, members: consensus::Members::of_voters(vec![server]) };
        self.snapshots.save(meta.index, term, state)?;
        self.log.append(&consensus::first_record(&meta))?;
        Ok(self.log.sync().map_err(LogError::from)?)
    }
}
