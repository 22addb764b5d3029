//! Reads and writes the directory of a kept run. The report is safe to share. `data/` contains the event log, including all
//! Secrets, so only its owner can read it.

use std::fs::{self, DirBuilder};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use serde::{Deserialize, Serialize};

use crate::Timeline;
use crate::facts::Facts;
use crate::log::ClusterLog;
use crate::watch::WatchLog;

/// The directory below which runs are kept, unless another one is named.
pub const RUNS_DIR: &str = "holdfast-runs";
const DATA_DIR: &str = "data";
const RUN_FILE: &str = "run.json";
const NOTE_FILE: &str = "note.txt";
const FORMAT: u32 = 1;
/// Twice the number of values that a scenario may apply, because objects are kept with their empty fields.
const MANIFEST_VALUES_MAX: usize = 4_000_000;

#[derive(Serialize, Deserialize)]
struct RunFile<R> {
    format: u32,
    servers: Vec<u64>,
    run: R,
}

/// The part of `run.json` that can hold arbitrary JSON. Parsed, that takes up to 90 times its size in memory.
#[derive(Deserialize)]
struct RunSize {
    #[serde(default)]
    inputs: InputsSize,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct InputsSize {
    manifests: api::manifest::Size,
}

impl Timeline {
    /// Writes the run to an empty directory. `logs` is the directory with the logs of its processes.
    pub fn write(&self, dir: &Path, logs: Option<&Path>) -> io::Result<()> {
        let data = dir.join(DATA_DIR);
        DirBuilder::new().mode(0o700).create(&data)?;
        let servers = self.log().write(&data)?;
        // A cluster that could not start may have no logs.
        for entry in logs.filter(|logs| logs.exists()).map(fs::read_dir).transpose()?.into_iter().flatten() {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                fs::copy(entry.path(), data.join(entry.file_name()))?;
            }
        }
        for history in &self.facts.histories {
            let mut file = io::BufWriter::new(fs::File::create(dir.join(history.file()))?);
            for entry in history.entries.iter() {
                serde_json::to_writer(&mut file, entry)?;
                file.write_all(b"\n")?;
            }
            file.flush()?;
        }
        for (index, log) in self.facts.container_logs.iter().enumerate() {
            let path = dir.join(log.file(index));
            path.parent().map(fs::create_dir_all).transpose()?;
            fs::write(path, &log.text)?;
        }
        self.note.as_deref().map(|note| write_note(dir, note)).transpose()?;
        let file = RunFile { format: FORMAT, servers, run: self };
        fs::write(data.join(RUN_FILE), serde_json::to_vec(&file)?)
    }
}

/// Returns the path of the file that marks a directory as a kept run. That file is written last.
pub fn run_file(dir: &Path) -> PathBuf {
    dir.join(DATA_DIR).join(RUN_FILE)
}

/// Adds [`Timeline::note`] to a kept run.
pub fn write_note(dir: &Path, note: &str) -> io::Result<()> {
    fs::write(dir.join(DATA_DIR).join(NOTE_FILE), note)
}

/// Reads the run in `dir`, or returns `None` if `dir` holds no run. `read_log` receives the `data` directory, the server numbers,
/// and the facts.
pub fn read(
    dir: &Path,
    read_log: impl FnOnce(&Path, &[u64], &Facts) -> anyhow::Result<Arc<dyn ClusterLog>>,
) -> anyhow::Result<Option<Timeline>> {
    let (data, path) = (dir.join(DATA_DIR), run_file(dir));
    let failed = |path: &Path| format!("reading {}", path.display());
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        bytes => bytes.with_context(|| failed(&path))?,
    };
    let RunFile { format, run: RunSize { inputs }, .. } =
        serde_json::from_slice(&bytes).with_context(|| failed(&path))?;
    anyhow::ensure!(
        format == FORMAT,
        "{} has format {format}: this version reads only format {FORMAT}",
        path.display()
    );
    anyhow::ensure!(
        inputs.manifests.values <= MANIFEST_VALUES_MAX,
        "the manifests in {} have more than {MANIFEST_VALUES_MAX} values",
        path.display()
    );
    let RunFile::<Timeline> { servers, mut run, .. } = serde_json::from_slice(&bytes).with_context(|| failed(&path))?;
    run.log = Some(match WatchLog::read(&data)? {
        Some(log) => Arc::new(log),
        None => read_log(&data, &servers, &run.facts)?,
    });
    for history in &mut run.facts.histories {
        let path = dir.join(history.file());
        history.entries = read_history(&path).with_context(|| failed(&path))?.into();
    }
    let path = data.join(NOTE_FILE);
    run.note = path.exists().then(|| fs::read_to_string(&path)).transpose().with_context(|| failed(&path))?;
    Ok(Some(run))
}

/// Reads a client history as [`Timeline::write`] has written it.
fn read_history(path: &Path) -> anyhow::Result<Vec<consistency::Entry>> {
    let mut entries = Vec::new();
    for (line, number) in io::BufRead::lines(io::BufReader::new(fs::File::open(path)?)).zip(1..) {
        let line = line?;
        let place = || format!("line {number}");
        consistency::check_entry_size(&line).with_context(place)?;
        for entry in serde_json::Deserializer::from_str(&line).into_iter() {
            entries.push(entry.with_context(place)?);
        }
    }
    Ok(entries)
}

/// Creates the directory for a run, `NAME-N`, where `N` is the first free number from 1.
pub fn create_dir(below: Option<&Path>, name: &str) -> io::Result<PathBuf> {
    let parent = below.unwrap_or(Path::new(RUNS_DIR));
    if below.is_none() && !parent.exists() {
        fs::create_dir_all(parent)?;
        fs::write(parent.join(".gitignore"), "*\n")?;
    }
    fs::create_dir_all(parent)?;
    let mut number = 0_u64;
    loop {
        number += 1;
        let dir = parent.join(format!("{name}-{number}"));
        match fs::create_dir(&dir) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            created => return created.map(|()| dir),
        }
    }
}
