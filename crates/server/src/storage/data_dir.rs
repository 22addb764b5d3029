//! A server's data directory: real files for `server-store`.

use crate::{ServerConfig, ServerError};
use journal::{DirDisk, Options, TornTail};
use server_store::{Directory, Founders, LogError, Owner, Part, StoreError};
use std::io;
use std::path::{Path, PathBuf};

/// The opened files of a server.
pub(crate) type ServerStore = server_store::ServerStore<DirDisk>;

/// Opens the data directory of a server, and recovers its content.
pub(crate) fn open_store(config: &ServerConfig) -> Result<(ServerStore, control_core::Recovered), ServerError> {
    let options = Options { segment_bytes_max: config.segment_bytes_max };
    let directory = KeepingDir { dir: DataDir(&config.data_dir), history_bytes_max: config.history_bytes_max };
    ServerStore::open(&directory, owner_of(config), options).map_err(|error| refusal(config, error))
}

/// The first servers of the group according to the data directory. At the first start, it gets those of the configuration.
pub(crate) fn founders(config: &ServerConfig) -> Result<Founders, ServerError> {
    let options = Options { segment_bytes_max: config.segment_bytes_max };
    let given = config.founders.iter().map(|id| (*id, config.peers.get(id).cloned().unwrap_or_default())).collect();
    let founders = server_store::founders(&DataDir(&config.data_dir), &owner_of(config), options, given);
    founders.map_err(|error| refusal(config, error))
}

/// The server that the data directory must belong to.
pub(crate) fn owner_of(config: &ServerConfig) -> Owner {
    Owner { server: config.id, cluster: config.cluster_id.clone() }
}

/// Opens a directory, and creates it if it does not exist.
pub(crate) fn open_dir(path: &Path) -> Result<DirDisk, ServerError> {
    DirDisk::open(path).map_err(|source| ServerError::Directory { path: path.to_owned(), source })
}

/// Whether a data directory has any file of a journal.
pub(crate) fn has_journal(data_dir: &Path) -> bool {
    DataDir(data_dir).has_journal()
}

/// The directory of one part of a data directory.
pub(crate) fn path_of(data_dir: &Path, part: Part) -> PathBuf {
    DataDir(data_dir).path(part)
}

struct DataDir<'a>(&'a Path);

impl DataDir<'_> {
    fn path(&self, part: Part) -> PathBuf {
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

fn refusal(config: &ServerConfig, error: StoreError) -> ServerError {
    let directory = DataDir(&config.data_dir);
    match error {
        StoreError::Open { part, source } => ServerError::Directory { path: directory.path(part), source },
        StoreError::OtherOwner { owner } => {
            ServerError::OtherOwner { path: config.data_dir.clone(), owner, own: owner_of(config).to_string() }
        }
        StoreError::Removed => ServerError::Removed { id: config.id },
        StoreError::JournalGone => ServerError::JournalGone { path: directory.path(Part::Journal) },
        StoreError::File(error) => error.into(),
        StoreError::Log(error) => error.into(),
        StoreError::Recover(error) => error.into(),
    }
}

impl From<LogError> for ServerError {
    fn from(error: LogError) -> Self {
        match error {
            LogError::Journal(error) => error.into(),
            LogError::Record { seq, source } => Self::Record(format!("{seq}: {source}")),
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_server_whose_journal_is_gone_does_not_begin_again() {
        let directory = tempfile::tempdir().unwrap();
        let listen = ([127, 0, 0, 1], 0).into();
        let peers = [(1, "127.0.0.1:1".to_owned())].into();
        let config = ServerConfig::new(1, listen, directory.path().to_owned(), peers, "test");
        for _ in 0..2 {
            open_store(&config).unwrap();
            for name in ["journal", "snapshots", "history"] {
                let path = directory.path().join(name);
                assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o700, "{name}");
                // Older programs made them readable for everybody.
                std::fs::set_permissions(&path, PermissionsExt::from_mode(0o755)).unwrap();
            }
        }
        let journal = directory.path().join("journal");
        std::fs::remove_dir_all(&journal).unwrap();
        let error = open_store(&config).unwrap_err();
        assert!(matches!(error, ServerError::JournalGone { .. }), "{error}");
        assert!(error.to_string().contains("put it back"), "{error}");
        assert!(!journal.exists(), "a person can put the directory back in its place");
    }
}
