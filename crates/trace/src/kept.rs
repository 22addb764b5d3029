//! The directory of a run. Its report can be given to anybody. `data/` has the log, and with it all secrets, so only its owner
//! can read it.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io::{self, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use codec::EntryWriter;
use domain::{EventLevel, State};
use serde::{Deserialize, Serialize};
use sim::recording::Recording;

use crate::Error;
use crate::facts::{Facts, Trace, longest};
use crate::source::Source;

/// The directory below which runs are kept, unless another one is named.
pub const RUNS_DIR: &str = "holdfast-runs";
const DATA_DIR: &str = "data";
const RUN_FILE: &str = "run.json";
const NOTE_FILE: &str = "note.txt";
const FORMAT: u32 = 1;
/// Twice as many as a scenario can apply, because the objects are kept with their empty fields.
const MANIFEST_VALUES_MAX: usize = 4_000_000;

/// A run that is over.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    pub source: Source,
    /// The names that `pick` has found.
    pub picked: BTreeMap<String, String>,
    pub is_simulated: bool,
    pub seed: u64,
    pub facts: Facts,
    /// Why the steps ended early.
    pub failure: Option<String>,
    /// Whether it has failed before its load and its steps began.
    #[serde(default)]
    pub never_began: bool,
    /// Whether a search has chosen its steps and its length, so that it may lack the period of an expectation.
    #[serde(default)]
    pub is_generated: bool,
    /// A violation that Holdfast's checkers have found while it ran. The kept logs may lack its cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub violation: Option<String>,
    #[serde(default)]
    pub inputs: Inputs,
    /// A sentence for its report. It has a file of its own, because it may become known after the run is kept.
    #[serde(skip)]
    pub note: Option<String>,
    /// The log of each server, for the time of the run.
    #[serde(skip)]
    pub logs: Vec<(u64, Recording)>,
}

/// The surroundings of a run, for those who read or repeat it elsewhere.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Inputs {
    /// The objects that the scenario has applied.
    pub manifests: Vec<serde_json::Value>,
    /// The files and directories that the scenario names.
    pub files: Vec<NamedFiles>,
    /// The values that Secrets had before the kept log begins.
    pub earlier_secrets: Vec<SecretValue>,
    /// The directories of the machine that messages may name.
    pub directories: Vec<PathBuf>,
    /// The version of Holdfast and the machine. Both are empty in the runs of earlier versions.
    pub version: String,
    pub machine: String,
}

/// A file or a directory that a scenario names.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NamedFiles {
    /// The path as the scenario has it.
    pub named: String,
    /// Each text with its path from the directory, which a kustomization may leave. That path is empty for a single file.
    pub texts: BTreeMap<String, String>,
    /// The files that are not kept, each with the reason.
    pub left_out: Vec<String>,
}

/// One value of a Secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SecretValue {
    /// The name of the Secret, as people read it.
    pub secret: String,
    pub key: String,
    pub bytes: Vec<u8>,
}

#[derive(Serialize, Deserialize)]
struct RunFile<R> {
    format: u32,
    servers: Vec<u64>,
    run: R,
}

/// The part of a run that can hold any JSON, which takes up to 90 times its size in memory.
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

impl Run {
    pub fn trace(&self) -> Trace {
        Trace { log: longest(&self.logs), facts: self.facts.clone() }
    }

    /// Writes the run to an empty directory. `logs` is the directory with the logs of its processes.
    pub fn write(&self, dir: &Path, logs: Option<&Path>) -> io::Result<()> {
        let data = dir.join(DATA_DIR);
        DirBuilder::new().mode(0o700).create(&data)?;
        for (server, log) in &self.logs {
            let mut state = Vec::new();
            codec::encode_in_pieces(&log.start, |piece| state.write_all(piece))?;
            fs::write(data.join(format!("s{server}.state")), state)?;
            let mut entry = EntryWriter::default();
            log.batches.iter().for_each(|batch| entry.push(batch));
            fs::write(data.join(format!("s{server}.batches")), entry.take().unwrap_or_default())?;
        }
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
        let file =
            RunFile { format: FORMAT, servers: self.logs.iter().map(|(server, _)| *server).collect(), run: self };
        fs::write(data.join(RUN_FILE), serde_json::to_vec(&file)?)
    }
}

/// The file that makes a directory a run. It is written last.
pub fn run_file(dir: &Path) -> PathBuf {
    dir.join(DATA_DIR).join(RUN_FILE)
}

/// Adds [`Run::note`] to a kept run.
pub fn write_note(dir: &Path, note: &str) -> io::Result<()> {
    fs::write(dir.join(DATA_DIR).join(NOTE_FILE), note)
}

/// Reads the run in a directory, if it is one.
pub fn read(dir: &Path) -> Result<Option<Run>, Error> {
    Ok(read_files(dir)?)
}

fn read_files(dir: &Path) -> anyhow::Result<Option<Run>> {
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
    let RunFile::<Run> { servers, mut run, .. } = serde_json::from_slice(&bytes).with_context(|| failed(&path))?;
    for server in servers {
        let path = data.join(format!("s{server}.state"));
        let read = || -> anyhow::Result<State> { Ok(codec::decode_state(&fs::read(&path)?, EventLevel::NEWEST)?) };
        let start = read().with_context(|| failed(&path))?;
        let path = path.with_extension("batches");
        let bytes = fs::read(&path).with_context(|| failed(&path))?;
        let batches = if bytes.is_empty() { Ok(Vec::new()) } else { codec::decode_entry(&bytes, EventLevel::NEWEST) };
        let batches = batches.with_context(|| failed(&path))?.into_iter().map(Arc::new).collect();
        run.logs.push((server, Recording::of(Arc::new(start), batches)));
    }
    for history in &mut run.facts.histories {
        let path = dir.join(history.file());
        history.entries = read_history(&path).with_context(|| failed(&path))?.into();
    }
    let path = data.join(NOTE_FILE);
    run.note = path.exists().then(|| fs::read_to_string(&path)).transpose().with_context(|| failed(&path))?;
    let is_whole = longest(&run.logs).batches.len() == run.facts.commits.len();
    anyhow::ensure!(is_whole, "the logs in {} do not have the batches that {RUN_FILE} counts", data.display());
    Ok(Some(run))
}

/// Reads a client history as [`Run::write`] has written it.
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

/// Makes the directory for a run: `NAME-1`, or with the next free number.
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
