//! The data directory of a server that does not run: tools find out whether it has data, read it, and let the server go on
//! without the others.

use crate::{
    DataDir, DataDirError, Directory as _, JOINING_FILE, OWNER_FILE, Owner, SEGMENT_BYTES_DEFAULT, ServerStore,
};
use control_core::{LogEnd, Recovered, SnapshotBytes};
use domain::State;
use domain::id::ServerId;
use journal::{DirDisk, Ledger, Options};
use std::path::Path;

/// The term of the snapshot with which a new server begins.
const FIRST: u64 = 1;

/// The content of a server's data directory, as far as its files show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataFound {
    /// There is a journal.
    Journal,
    /// The server asked to be added to its cluster, and has not run yet.
    Joining,
    /// The directory has no data, or does not exist.
    Nothing,
}

impl DataFound {
    /// Looks into the data directory of a server, and changes nothing.
    #[must_use]
    pub fn in_directory(data_dir: &Path) -> Self {
        if DataDir(data_dir).has_journal() {
            Self::Journal
        } else if data_dir.join(JOINING_FILE).exists() && !data_dir.join(OWNER_FILE).exists() {
            Self::Joining
        } else {
            Self::Nothing
        }
    }
}

/// The data of a server that does not run. The server cannot start while this exists.
#[derive(Debug)]
pub struct StoppedServer {
    store: ServerStore<DirDisk>,
    end: LogEnd,
}

impl StoppedServer {
    /// Opens the data directory of a server, and reads its whole log.
    ///
    /// # Errors
    /// As for a server that starts with this directory.
    pub fn open(data_dir: &Path, id: u64, cluster_id: &str) -> Result<Self, DataDirError> {
        if !data_dir.join(OWNER_FILE).exists() {
            return Err(DataDirError::OwnerGone { path: data_dir.to_owned(), name: ServerId(id).name() });
        }
        let (store, recovered) = open_store(data_dir, id, cluster_id)?;
        Ok(Self { store, end: LogEnd::read(recovered)? })
    }

    /// The same for the server that the directory names as its owner.
    ///
    /// # Errors
    /// As for a server that starts with this directory.
    pub fn in_directory(data_dir: &Path) -> Result<(ServerId, Self), DataDirError> {
        let disk =
            DirDisk::open(data_dir).map_err(|source| DataDirError::Open { path: data_dir.to_owned(), source })?;
        let bytes = Ledger::open(disk, OWNER_FILE)?.load()?.unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let owner = Owner::from_text(&text).ok_or_else(|| DataDirError::Record(format!("{OWNER_FILE}: {text:?}")))?;
        Ok((ServerId(owner.server), Self::open(data_dir, owner.server, &owner.cluster)?))
    }

    /// The end of its log.
    #[must_use]
    pub const fn end(&self) -> &LogEnd {
        &self.end
    }

    /// Lets the server go on with another state. This is one atomic write: the server starts with the former state or with
    /// the new one.
    ///
    /// # Errors
    /// If the disk refuses it.
    pub fn continue_from(mut self, state: &State) -> Result<(), DataDirError> {
        let SnapshotBytes { index, term, bytes } = self.end.replaced_by(state);
        Ok(self.store.snapshots.save(index, term, &bytes)?)
    }
}

/// Makes the data directory of a new server, which begins with a state in which it is the only server.
///
/// # Errors
/// If the directory belongs to another server, or the disk refuses it.
pub fn create_server(data_dir: &Path, id: u64, cluster_id: &str, state: &State) -> Result<(), DataDirError> {
    create_server_in_term(data_dir, id, cluster_id, FIRST, state)
}

/// Makes a directory like [`create_server`], with a log that begins in a given term.
///
/// # Errors
/// As [`create_server`].
pub fn create_server_in_term(
    data_dir: &Path,
    id: u64,
    cluster_id: &str,
    term: u64,
    state: &State,
) -> Result<(), DataDirError> {
    let (mut store, _) = open_store(data_dir, id, cluster_id)?;
    store.begin_with(id, term, &codec::encode(state))
}

fn open_store(data_dir: &Path, id: u64, cluster_id: &str) -> Result<(ServerStore<DirDisk>, Recovered), DataDirError> {
    let owner = Owner { server: id, cluster: cluster_id.to_owned() };
    DataDir(data_dir).open_for_tool(&owner, Options { segment_bytes_max: SEGMENT_BYTES_DEFAULT })
}
