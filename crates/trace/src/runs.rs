//! Finds kept runs by the names that `--run` takes.

use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use anyhow::Context as _;
use local_cluster::shell_word;
use timeline::kept::{self, RUNS_DIR};

use crate::Error;

/// The name for the newest run.
const LAST: &str = "last";

/// A run in the default directory.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Listed {
    pub kept_at: SystemTime,
    /// The name of its scenario, a hyphen, and a number.
    pub name: String,
    pub dir: PathBuf,
}

/// The runs in the default directory, the oldest first. One that is still being written is left out.
pub fn list() -> Result<Vec<Listed>, Error> {
    Ok(list_in(Path::new(RUNS_DIR)).with_context(|| format!("listing {RUNS_DIR}"))?)
}

fn list_in(parent: &Path) -> io::Result<Vec<Listed>> {
    let entries = match fs::read_dir(parent) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut runs = Vec::new();
    for entry in entries {
        let entry = entry?;
        let metadata = match fs::metadata(kept::run_file(&entry.path())) {
            Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => continue,
            // The run of another user, whose report may still be readable.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => entry.metadata()?,
            metadata => metadata?,
        };
        let name = entry.file_name().to_string_lossy().into_owned();
        runs.push(Listed { kept_at: metadata.modified()?, name, dir: entry.path() });
    }
    runs.sort();
    Ok(runs)
}

/// The directory that a value of `--run` means. A run or a data directory at that very path comes first.
pub fn find(given: &Path) -> Result<PathBuf, Error> {
    let has_past = kept::run_file(given).exists() || given.join(api::cluster_file::NAME).exists();
    let Some(name) = given.to_str().filter(|name| !has_past && !name.contains('/')) else {
        return Ok(given.to_owned());
    };
    match named(&list()?, name) {
        Some(run) => Ok(run.dir.clone()),
        None if given.exists() => Ok(given.to_owned()),
        None => Err(Error::NotFound {
            message: format!("there is no run {name:?} in {RUNS_DIR}, and no such directory"),
            hint: "holdfast experiment list".to_owned(),
        }),
    }
}

fn named<'a>(runs: &'a [Listed], name: &str) -> Option<&'a Listed> {
    let is_of_scenario = |run: &&Listed| {
        run.name.rsplit_once('-').is_some_and(|(scenario, number)| scenario == name && number.parse::<u64>().is_ok())
    };
    match name {
        LAST => runs.last(),
        _ => runs.iter().find(|run| run.name == name).or_else(|| runs.iter().rfind(is_of_scenario)),
    }
}

/// Says that `dir` does not exist. An experiment removes its own cluster, so the user often means the newest run.
pub(crate) fn missing(dir: &Path) -> Error {
    let hint = match list().as_deref() {
        Ok([.., run]) => format!("to read the newest kept run, add: --run {}", shell_word(Path::new(&run.name))),
        Ok([]) => "--run DIR reads a kept run or a copy of a data directory".to_owned(),
        Err(error) => format!("--run DIR reads a kept run ({error:#})"),
    };
    Error::NotFound { message: format!("there is no cluster and no kept run in {}", dir.display()), hint }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_run_is_found_by_its_name_its_scenario_or_its_time() {
        let parent = tempfile::tempdir().unwrap();
        // A free number is used again, so the numbers do not give the order.
        for (second, name) in (1..).zip(["cut-10", "cut-2", "cut-1", "cut-2-1", "cut-off-1"]) {
            let file = kept::run_file(&parent.path().join(name));
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            let time = SystemTime::UNIX_EPOCH + Duration::from_secs(second);
            fs::File::create(file).unwrap().set_modified(time).unwrap();
        }
        fs::create_dir(parent.path().join("unfinished-1")).unwrap();
        fs::write(parent.path().join(".gitignore"), "*").unwrap();

        let runs = list_in(parent.path()).unwrap();
        for (given, expected) in [
            ("last", Some("cut-off-1")),
            ("cut", Some("cut-1")),
            ("cut-2", Some("cut-2")),
            ("cut-off", Some("cut-off-1")),
            ("cu", None),
            ("unfinished", None),
        ] {
            assert_eq!(named(&runs, given).map(|run| run.name.as_str()), expected, "{given}");
        }
    }
}
