//! Lets verbs read the past of a local cluster or of a kept run.

pub mod view;

use std::path::{Path, PathBuf};

use client::ClusterAddress;
use console::error::CliError;
use trace::{Trace, runs};

/// The directory whose past a command reads: that of `--run`, or else that of the cluster.
pub fn directory(past: Option<&PathBuf>, address: &ClusterAddress) -> Result<PathBuf, CliError> {
    match (past, address) {
        (Some(run), _) => Ok(runs::find(run)?),
        (None, ClusterAddress::Directory(dir)) => Ok(dir.clone()),
        (None, ClusterAddress::Servers(_)) => Err(CliError::usage(
            "this reads the files of a cluster: expected a data directory in --cluster or --run, not servers",
        )),
    }
}

/// Reads a kept run, or the data directory of a local cluster, which may run or be a copy.
pub fn read(dir: &Path) -> Result<Trace, CliError> {
    Ok(tokio::task::block_in_place(|| trace::read(dir))?)
}
