//! The file that names the server to which a directory belongs.

use crate::StoreError;
use journal::{Disk, FileError, Ledger};
use std::fmt;

/// The name of the file.
pub const OWNER_FILE: &str = "owner";

/// Follows the owner in the file of a removed server.
const REMOVED: &str = ", removed";

/// The server to which a directory belongs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owner {
    /// The number of the server.
    pub server: u64,
    /// The name of its cluster.
    pub cluster: String,
}

impl Owner {
    /// The owner that the text of the file names.
    #[must_use]
    pub fn from_text(text: &str) -> Option<Self> {
        let (server, cluster) = text.strip_prefix("server ")?.split_once(" of cluster ")?;
        Some(Self {
            server: server.parse().ok()?,
            cluster: cluster.strip_suffix(REMOVED).unwrap_or(cluster).to_owned(),
        })
    }
}

/// The text in messages and in the file.
impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "server {} of cluster {}", self.server, self.cluster)
    }
}

/// The owner file of a directory.
#[derive(Debug)]
pub struct OwnerFile<D> {
    ledger: Ledger<D>,
    owner: Owner,
}

impl<D: Disk> OwnerFile<D> {
    pub(crate) const fn new(ledger: Ledger<D>, owner: Owner) -> Self {
        Self { ledger, owner }
    }

    /// Whether this server has run with this directory before.
    pub(crate) fn has_run(&self) -> Result<bool, StoreError> {
        match self.ledger.load()? {
            None => Ok(false),
            Some(found) if found == self.owner.to_string().as_bytes() => Ok(true),
            Some(found) if found == self.removed_text().as_bytes() => Err(StoreError::Removed),
            Some(found) => Err(StoreError::OtherOwner { owner: String::from_utf8_lossy(&found).into_owned() }),
        }
    }

    pub(crate) fn note_run(&mut self) -> Result<(), FileError> {
        self.ledger.save(self.owner.to_string().as_bytes())
    }

    /// Records that the server was removed from its cluster, so that a later start fails even if no other server is
    /// reachable.
    ///
    /// # Errors
    /// If the disk refuses it; the file cannot be used afterwards.
    pub fn note_removed(&mut self) -> Result<(), FileError> {
        self.ledger.save(self.removed_text().as_bytes())
    }

    fn removed_text(&self) -> String {
        format!("{}{REMOVED}", self.owner)
    }
}
