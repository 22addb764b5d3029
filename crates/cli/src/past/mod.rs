//! The past of a local cluster or of a kept run: read from files, and never changed.

pub mod kept;
pub mod logs;
pub(crate) mod moment;
pub mod objects;
mod rivals;
pub mod runs;
pub mod source;
pub mod spans;
pub mod summary;
pub mod trace;
pub(crate) mod view;

use std::path::{Path, PathBuf};

use client::ClusterAddress;
use console::error::CliError;

use trace::Trace;

/// The directory whose past a command reads: that of `--run`, or else that of the cluster.
pub fn directory(past: Option<&PathBuf>, address: &ClusterAddress) -> Result<PathBuf, CliError> {
    match (past, address) {
        (Some(run), _) => Ok(runs::find(run)?),
        (None, ClusterAddress::Directory(dir)) => Ok(dir.clone()),
        (None, ClusterAddress::Servers(_)) => Err(CliError::usage(
            "the past is read from files: expected a data directory in --cluster or --run, not servers",
        )),
    }
}

/// Reads a kept run, or the data directory of a local cluster, which may run or be a copy.
pub fn read(dir: &Path) -> Result<Trace, CliError> {
    tokio::task::block_in_place(|| match kept::read(dir)? {
        Some(run) => Ok(run.trace()),
        None => Ok(Trace::of_cluster(dir, &logs::read_logs(dir, None)?)?),
    })
}
