//! A server's directory in the file system.

use crate::{Directory, Founders, LogError, Owner, Part, ServerStore, StoreError};
use control_core::{RecoverError, Recovered};
use journal::{DirDisk, FileError, JournalError, Options, TornTail};
use std::io;
use std::path::{Path, PathBuf};

/// The default size of a journal segment.
pub const SEGMENT_BYTES_DEFAULT: u64 = 16 << 20;
/// The file with the request to join, and the address in it. A server that is killed before the answer arrives repeats
/// the same request.
pub const JOINING_FILE: &str = "joining";

/// Why a data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// A directory cannot be opened.
    #[error("opening {path}")]
    Open {
        /// The directory.
        path: PathBuf,
        /// The error of the system.
        source: io::Error,
    },
    /// The directory belongs to another server or cluster.
    #[error(
        "{path} belongs to {owner}, and this is {own}: choose the right directory, or leave out --id and --cluster-id"
    )]
    OtherOwner {
        /// The directory.
        path: PathBuf,
        /// Its owner.
        owner: String,
        /// This server.
        own: String,
    },
    /// This server has run before, and its journal is not there.
    #[error(
        "{path} holds no journal, although this server has run before: if it was moved away, put it back; otherwise \
         leave this server stopped, because it no longer knows its votes and the entries that it acknowledged. Remove it \
         (holdfast member remove) and add a new one (holdfast member add)"
    )]
    JournalGone {
        /// The path of the missing journal.
        path: PathBuf,
    },
    /// There is a journal, but no file that names its owner, although this server has run before.
    #[error(
        "{path} holds a journal, but not the file `owner` with the name of its server, although server {name} has run before: \
         put that file back, or leave this server stopped, remove it (holdfast member remove {name}) and add a new one (holdfast \
         member add)"
    )]
    OwnerGone {
        /// The data directory.
        path: PathBuf,
        /// The server.
        name: String,
    },
    /// The server does not belong to its cluster any more.
    #[error("server {id} was removed from the cluster, and stops: its data directory can be deleted")]
    Removed {
        /// The server.
        id: u64,
    },
    /// The journal cannot be read or written.
    #[error("the journal")]
    Journal(#[from] JournalError),
    /// A snapshot or a small file cannot be read or written.
    #[error("a snapshot")]
    Snapshot(#[from] FileError),
    /// The core cannot continue from the content of the disk.
    #[error("recovering")]
    Recover(#[from] RecoverError),
    /// A record on the disk cannot be decoded.
    #[error("journal record {0}")]
    Record(String),
}

impl DataDirError {
    /// Whether data is missing or damaged, or the disk has failed.
    #[must_use]
    pub const fn is_of_disk(&self) -> bool {
        !matches!(self, Self::Open { .. } | Self::OtherOwner { .. } | Self::Removed { .. })
    }
}

impl From<LogError> for DataDirError {
    fn from(error: LogError) -> Self {
        match error {
            LogError::Journal(error) => error.into(),
            LogError::Record { seq, source } => Self::Record(format!("{seq}: {source}")),
        }
    }
}

/// The data directory of a server.
#[derive(Clone, Copy, Debug)]
pub struct DataDir<'a>(pub &'a Path);

impl DataDir<'_> {
    /// Opens the directory of a server, and recovers its content. Removed segments and snapshots are kept up to `history_bytes_max`.
    ///
    /// # Errors
    /// If the directory belongs to another server, or if durable data is missing or damaged.
    pub fn open_store(
        self,
        owner: &Owner,
        options: Options,
        history_bytes_max: u64,
    ) -> Result<(ServerStore<DirDisk>, Recovered), DataDirError> {
        let directory = KeepingDir { dir: self, history_bytes_max };
        ServerStore::open(&directory, owner.clone(), options).map_err(|error| self.refusal(owner, error))
    }

    /// The same for a tool, which does not know how much the server keeps. The kept files stay as they are.
    pub(crate) fn open_for_tool(
        self,
        owner: &Owner,
        options: Options,
    ) -> Result<(ServerStore<DirDisk>, Recovered), DataDirError> {
        ServerStore::open(&self, owner.clone(), options).map_err(|error| self.refusal(owner, error))
    }

    /// The [founders](crate::founders) according to this directory.
    ///
    /// # Errors
    /// As [`Self::open_store`].
    pub fn founders(self, owner: &Owner, options: Options, given: Founders) -> Result<Founders, DataDirError> {
        crate::founders(&self, owner, options, given).map_err(|error| self.refusal(owner, error))
    }

    fn refusal(self, own: &Owner, error: StoreError) -> DataDirError {
        match error {
            StoreError::Open { part, source } => DataDirError::Open { path: self.path(part), source },
            StoreError::OtherOwner { owner } => {
                DataDirError::OtherOwner { path: self.0.to_owned(), owner, own: own.to_string() }
            }
            StoreError::Removed => DataDirError::Removed { id: own.server },
            StoreError::JournalGone => DataDirError::JournalGone { path: self.path(Part::Journal) },
            StoreError::File(error) => error.into(),
            StoreError::Log(error) => error.into(),
            StoreError::Recover(error) => error.into(),
        }
    }

    /// The directory of one part.
    #[must_use]
    pub fn path(self, part: Part) -> PathBuf {
        match part {
            Part::Top => self.0.to_owned(),
            Part::Journal => self.0.join("journal"),
            Part::Snapshots => self.0.join("snapshots"),
            Part::History => self.0.join("history"),
        }
    }
}

impl Directory for DataDir<'_> {
    type Disk = DirDisk;

    fn open(&self, part: Part) -> io::Result<DirDisk> {
        match part {
            // A user may keep other files beside those of the server, which has no secrets here.
            Part::Top => DirDisk::open(self.path(part)),
            Part::Journal | Part::Snapshots | Part::History => DirDisk::open_private(self.path(part)),
        }
    }

    fn has_journal(&self) -> bool {
        std::fs::read_dir(self.path(Part::Journal))
            .is_ok_and(|entries| entries.flatten().any(|entry| !entry.file_name().to_string_lossy().starts_with('.')))
    }

    fn note_torn_tail(&self, torn: &TornTail) {
        tracing::warn!(file = torn.file, offset = torn.offset, bytes = torn.bytes, "removed an interrupted write");
    }
}

/// A data directory that keeps its past.
struct KeepingDir<'a> {
    dir: DataDir<'a>,
    history_bytes_max: u64,
}

impl Directory for KeepingDir<'_> {
    type Disk = DirDisk;

    fn open(&self, part: Part) -> io::Result<DirDisk> {
        let disk = self.dir.open(part)?;
        // The log can be read only from a snapshot on.
        let for_snapshots = self.history_bytes_max / 4;
        match part {
            Part::Journal => disk.keeping(self.history_bytes_max - for_snapshots),
            Part::Snapshots => disk.keeping(for_snapshots),
            Part::Top | Part::History => Ok(disk),
        }
    }

    fn has_journal(&self) -> bool {
        self.dir.has_journal()
    }

    fn note_torn_tail(&self, torn: &TornTail) {
        self.dir.note_torn_tail(torn);
    }
}
