//! The faults that only a process itself can bring about. The launcher writes them to a file and sends SIGURG, which a program
//! that does not know the file ignores.

use std::fmt;
use std::fs;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

const EXTENSION: &str = "imposed";

/// The faults of one process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InjectedFaults {
    pub disk: Option<DiskFault>,
    /// By how much its wall clock is ahead.
    pub clock_ahead_ms: i64,
}

/// A fault of the disk on which a server has its log, or an agent its ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DiskFault {
    /// Writes fail for want of room.
    Full,
    /// Writes and syncs fail with an I/O error.
    Failing,
    /// Each sync takes longer by this time.
    Slow { sync_ms: u64 },
}

impl fmt::Display for DiskFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Full => f.write_str("full"),
            Self::Failing => f.write_str("failing"),
            Self::Slow { sync_ms } => write!(f, "slow by {sync_ms} ms a sync"),
        }
    }
}

impl InjectedFaults {
    /// Reads the faults of the process with this path.
    pub fn read(path: &Path) -> io::Result<Self> {
        match fs::read(path.with_extension(EXTENSION)) {
            Ok(bytes) => Ok(serde_json::from_slice(&bytes)?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error),
        }
    }

    /// Replaces them at once, because the process may be reading them.
    pub fn write(self, path: &Path) -> io::Result<()> {
        let aside = path.with_extension("new");
        fs::write(&aside, serde_json::to_vec(&self)?)?;
        fs::rename(aside, path.with_extension(EXTENSION))
    }
}
