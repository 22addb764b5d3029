//! Checks the logs of a local cluster's servers with the checkers of the simulator. It only reads the files, so the
//! cluster may run meanwhile.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use anyhow::Context as _;
use domain::State;
use journal::KEPT_DIR;
use local_cluster::{ClusterFile, Layout};
use sim::recording::{Files, Judged, Recording, ServerFiles, judge};

use crate::{Error, runs};

/// The files of a running server may be read between two of its writes. Reading them again tells that from damage.
const READS_MAX: u32 = 3;

/// Checks the logs of all servers in a cluster's data directory, from the beginning of the cluster if the servers still have
/// it.
///
/// # Errors
/// A log cannot be read, or a checker found a violation.
pub fn check_history(data_dir: &Path) -> anyhow::Result<Judged> {
    judge(&read_logs(data_dir, None)?.servers).map_err(|violation| anyhow::anyhow!("{violation}"))
}

/// The newest state that the log of a server has.
pub fn newest_state(data_dir: &Path) -> Result<Arc<State>, Error> {
    let ends = read_logs(data_dir, None)?.servers.into_iter().map(|(_, recording)| recording.end);
    Ok(ends.max_by_key(|state| state.revision).unwrap_or_default())
}

pub(crate) fn open_layout(data_dir: &Path) -> Result<Layout, Error> {
    match Layout::open(data_dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Err(runs::missing(data_dir)),
        layout => Ok(layout.with_context(|| format!("reading {}", data_dir.display()))?),
    }
}

/// The logs in a data directory.
#[derive(Debug)]
pub struct Logs {
    /// The number and the log of each server.
    pub servers: Vec<(u64, Recording)>,
    /// A sentence for each removed server whose log cannot be read.
    pub warnings: Vec<String>,
}

/// If a server does not have its whole log any more, that begins with `known`, a state that was read earlier.
pub fn read_logs(data_dir: &Path, known: Option<&Arc<State>>) -> Result<Logs, Error> {
    let layout = open_layout(data_dir)?;
    let mut warnings = Vec::new();
    // The file of a copied directory is refused.
    let members: Option<BTreeSet<u64>> =
        ClusterFile::read(&layout).ok().flatten().map(|file| file.servers.into_keys().collect());
    let mut servers = Vec::new();
    for entry in fs::read_dir(data_dir).with_context(|| format!("reading {}", data_dir.display()))? {
        let path = entry.with_context(|| format!("reading {}", data_dir.display()))?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if let Some(number) = name.strip_prefix('s').and_then(|number| number.parse().ok())
            && path.join("journal").is_dir()
        {
            match read_recording(&path, known) {
                Ok(recording) => servers.push((number, recording)),
                // It may have been removed because its files are damaged.
                Err(error) if members.as_ref().is_some_and(|members| !members.contains(&number)) => {
                    warnings.push(format!("the log of the removed server {name} is not checked: {error:#}"));
                }
                Err(error) => return Err(error.context(format!("reading the log of {name}")).into()),
            }
        }
    }
    sim::recording::complete(&mut servers);
    Ok(Logs { servers, warnings })
}

fn read_recording(server: &Path, known: Option<&Arc<State>>) -> anyhow::Result<Recording> {
    let mut read_count = 0;
    loop {
        read_count += 1;
        // In this order, each part may begin after the next one that is taken meanwhile, and never after one that is not: a
        // server writes the history first, then the snapshot, and then it shortens the journal.
        let read = || -> anyhow::Result<Recording> {
            let journal = read_files(&server.join("journal"))?;
            let snapshots = read_files(&server.join("snapshots"))?;
            let history = read_files(&server.join("history"))?;
            let kept_journal = read_files(&server.join("journal").join(KEPT_DIR))?;
            let kept_snapshots = read_files(&server.join("snapshots").join(KEPT_DIR))?;
            Ok(Recording::read(ServerFiles { journal, snapshots, history, kept_journal, kept_snapshots }, known)?)
        };
        match read() {
            Err(_) if read_count < READS_MAX => {}
            outcome => return outcome,
        }
    }
}

/// The contents of all files of a directory; none if it does not exist.
fn read_files(directory: &Path) -> io::Result<Files> {
    let mut files = Files::default();
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(files),
        entries => entries?,
    };
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_file()
            && let Ok(name) = entry.file_name().into_string()
        {
            files.0.insert(name, fs::read(entry.path())?);
        }
    }
    Ok(files)
}
