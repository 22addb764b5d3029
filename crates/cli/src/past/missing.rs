//! The error for a past whose directory does not exist. `fault run` removes its own cluster, so the user often means a kept run.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use local_cluster::{Refused, shell_word};

use super::kept::RUNS_DIR;

/// Says that `dir` does not exist, and names the newest kept run.
pub(super) fn refusal(dir: &Path) -> Refused {
    let hint = match newest_run() {
        Ok(Some(run)) => format!("to read the newest kept run, add: --past {}", shell_word(&run)),
        Ok(None) => "--past DIR reads a kept run or a copy of a data directory".to_owned(),
        Err(error) => format!("--past DIR reads a kept run, but {RUNS_DIR} cannot be listed: {error}"),
    };
    Refused { message: format!("there is no cluster and no kept run in {}", dir.display()), hint: Some(hint) }
}

fn newest_run() -> io::Result<Option<PathBuf>> {
    let entries = match fs::read_dir(RUNS_DIR) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        entries => entries?,
    };
    let mut runs = Vec::new();
    for entry in entries {
        let entry = entry?;
        let metadata = entry.metadata()?;
        if metadata.is_dir() {
            runs.push((metadata.modified()?, entry.path()));
        }
    }
    Ok(runs.into_iter().max().map(|(_, run)| run))
}
