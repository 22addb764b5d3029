//! Finds the data directories of the local clusters of this machine by their processes, as `holdfast clusters` does.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use crate::layout::cluster_dir;

/// Containers that start within this time share a search, because it reads the command line of every process. A new cluster needs
/// longer to become ready.
const SEARCH_LASTS: Duration = Duration::from_millis(100);

#[derive(Debug, Default)]
pub(super) struct Clusters(Mutex<Found>);

#[derive(Debug, Default)]
struct Found {
    searched_at: Option<Instant>,
    /// A cluster stays here after it has stopped, until its data is removed.
    data_dirs: BTreeSet<PathBuf>,
}

impl Clusters {
    /// The data directories of the clusters that run, or have run. It fails if the processes cannot be listed.
    pub(super) fn data_dirs(&self, proc_dir: &Path) -> io::Result<Vec<PathBuf>> {
        let asked_at = Instant::now();
        let mut found = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if found.searched_at.is_none_or(|at| asked_at > at + SEARCH_LASTS) {
            let entries = fs::read_dir(proc_dir)
                .map_err(|error| io::Error::new(error.kind(), format!("listing {}: {error}", proc_dir.display())))?;
            found.searched_at = Some(Instant::now());
            found.data_dirs.retain(|dir| dir.join(api::cluster_file::NAME).exists());
            // A process may end while the others are listed.
            let processes =
                entries.flatten().filter(|entry| entry.file_name().as_bytes().iter().all(u8::is_ascii_digit));
            found.data_dirs.extend(processes.filter_map(|process| cluster_of(&process.path())));
        }
        Ok(found.data_dirs.iter().cloned().collect())
    }
}

/// The data directory of a local cluster, if this directory of `/proc` is that of one of its servers or agents.
fn cluster_of(process: &Path) -> Option<PathBuf> {
    let line = fs::read(process.join("cmdline")).ok()?;
    let mut arguments = line.split(|&byte| byte == 0).map(OsStr::from_bytes).skip(1);
    arguments.next().filter(|verb| *verb == "server" || *verb == "agent")?;
    let own_dir = Path::new(arguments.skip_while(|argument| *argument != "--data-dir").nth(1)?);
    // The command line has the former path of a directory that was moved. The link to the open log has the present one.
    let by_log = || Some(cluster_dir(fs::read_link(process.join("fd/1")).ok()?.parent()?)?.to_owned());
    cluster_dir(own_dir).filter(|dir| dir.is_absolute()).map(Path::to_owned).or_else(by_log)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_that_fails_is_an_error_each_time() {
        let top = tempfile::tempdir().unwrap();
        let clusters = Clusters::default();
        for _ in 0..2 {
            assert_eq!(clusters.data_dirs(&top.path().join("missing")).unwrap_err().kind(), io::ErrorKind::NotFound);
        }
    }

    #[test]
    fn a_cluster_is_found_by_the_command_line_or_the_log_of_a_process() {
        let top = tempfile::tempdir().unwrap();
        let cluster = top.path().join("cluster");
        fs::create_dir(&cluster).unwrap();
        fs::write(cluster.join(api::cluster_file::NAME), "").unwrap();
        let table = [
            ("holdfast server --id 1 --data-dir TOP/cluster/s1", "other/s1.log", true),
            ("holdfast agent --data-dir TOP/cluster/n1", "other/n1.log", true),
            ("holdfast agent --data-dir TOP/former/n1", "cluster/logs/n1.log", true),
            ("consul agent --data-dir TOP/consul", "other/consul.log", false),
            ("holdfast get --data-dir TOP/cluster/n1", "cluster/logs/n1.log", false),
            ("", "other/none.log", false),
        ];
        for (number, (line, log, is_found)) in table.into_iter().enumerate() {
            let process = top.path().join(number.to_string());
            fs::create_dir_all(process.join("fd")).unwrap();
            fs::write(process.join("cmdline"), line.replace(' ', "\0").replace("TOP", top.path().to_str().unwrap()))
                .unwrap();
            std::os::unix::fs::symlink(top.path().join(log), process.join("fd/1")).unwrap();
            assert_eq!(cluster_of(&process), is_found.then(|| cluster.clone()), "{line}");
        }
    }
}
