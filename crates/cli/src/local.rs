//! The local cluster that a command line names: its directory, and the hint for a user whose cluster does not answer.

use std::path::Path;

use client::{ClusterAddress, DATA_DIR};
use console::error::{Cause, CliError, Failure};
use local_cluster::{ClusterFile, Layout, shell_word};

/// The directory of the local cluster, for verbs that work on nothing else.
pub fn local_dir(address: &ClusterAddress) -> Result<&Path, CliError> {
    match address {
        ClusterAddress::Directory(dir) => Ok(dir),
        ClusterAddress::Servers(_) => Err(CliError::usage(
            "this command needs a local cluster: expected its data directory in --cluster, not servers",
        )),
    }
}

/// The flag that names a cluster, unless commands find it without.
pub fn cluster_flag(data_dir: &Path, flag: &str) -> String {
    let is_default = Path::new(&ClusterAddress::name_from_environment()) == data_dir;
    if is_default { String::new() } else { format!(" {flag} {}", shell_word(data_dir)) }
}

/// Adds the command that brings the cluster back, if no server runs or the launcher with its links has ended.
pub fn hint_if_unreachable(error: CliError, address: &ClusterAddress) -> CliError {
    if error.failure != Failure::Unreachable || error.cause == Cause::Undecided {
        return error;
    }
    let is_launcher_gone = is_launcher_gone(address);
    if !is_launcher_gone && error.cause != Cause::NotRunning {
        return error;
    }
    let start = start_hint(address, is_launcher_gone);
    let hint = match error.hint {
        Some(repeat) if error.cause == Cause::OutcomeUnknown => format!("{start}; then {repeat}"),
        _ => start,
    };
    CliError { hint: Some(hint), ..error }
}

fn start_hint(address: &ClusterAddress, is_launcher_gone: bool) -> String {
    match address {
        ClusterAddress::Directory(dir) if is_launcher_gone => {
            format!(
                "the launcher of the cluster has exited, and all links with it; restart it: holdfast up --data-dir {}",
                shell_word(dir)
            )
        }
        ClusterAddress::Directory(dir) if dir == Path::new(DATA_DIR) => {
            "holdfast up; or, if faults killed the servers, holdfast fault restart SERVER".to_owned()
        }
        ClusterAddress::Directory(dir) => format!("holdfast up --data-dir {}", shell_word(dir)),
        ClusterAddress::Servers(_) => "check the addresses in --cluster, and that the servers are running".to_owned(),
    }
}

/// Whether the launcher of a local cluster was killed: after an orderly end, none is on record.
fn is_launcher_gone(address: &ClusterAddress) -> bool {
    let ClusterAddress::Directory(dir) = address else { return false };
    let file = Layout::open(dir).ok().and_then(|layout| ClusterFile::read(&layout).ok().flatten());
    file.and_then(|file| file.launcher).is_some_and(|launcher| !launcher.is_alive())
}
