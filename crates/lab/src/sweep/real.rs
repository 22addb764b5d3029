//! A sweep on real clusters. Each run is a process of `experiment run`, with a cluster of its own.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use anyhow::Context as _;
use cli::commands::fault::draw_seed;
use console::error::CliError;
use report::sweep::{RunResult, Verdict};
use report::{PAGE_FILE, RESULT_FILE};
use scenario::Scenario;
use scenario::confinement::announce_rights;
use serde::Deserialize;
use timeline::source::Source;
use tokio::io::AsyncReadExt as _;
use verdict::Measures;

use super::{Job, Plan, Settings, load, with_values};
use crate::local::needs;
use crate::pool::Stop;
use crate::run_process::{self, End};

/// The flags of `experiment run` that a sweep follows.
pub(crate) struct Options<'a> {
    pub(crate) times: Option<u32>,
    pub(crate) seed: Option<u64>,
    pub(crate) jobs: Option<usize>,
    pub(crate) out: Option<&'a Path>,
    /// The flags that each run gets.
    pub(crate) passed_on: Vec<String>,
}

/// The fields of a run's result that a sweep reads.
#[derive(Deserialize)]
struct Summary {
    conclusion: Verdict,
    headline: String,
    measures: Option<Measures>,
}

pub(crate) async fn run(plan: &Plan<'_>, options: &Options<'_>) -> Result<(), CliError> {
    let combinations = &plan.sweep.combinations;
    let check = |source: &Source| {
        let checked = Scenario::parse(source, &BTreeMap::new()).and_then(|scenario| match scenario.own_cluster {
            Some(_) => needs::check(&scenario).map(|()| scenario),
            None => Err("missing field `cluster`: each run of a sweep needs a new cluster".into()),
        });
        checked.map_err(|error| with_values(source, CliError::in_file(&source.path, error)))
    };
    let first = check(&combinations[0])?;
    combinations[1..].iter().try_for_each(|source| check(source).map(drop))?;
    announce_rights(&combinations[0], &first);
    let settings = Settings {
        is_simulated: false,
        first_seed: options.seed.or(first.seed).map_or_else(draw_seed, Ok)?,
        repeats: options.times.unwrap_or(first.times).into(),
        jobs: options.jobs.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from)),
        out: options.out,
    };
    let (sources, flags) = (Arc::<[Source]>::from(combinations.as_slice()), options.passed_on.clone());
    let execute = async move |job: Job, stop| Ok(execute(&sources[job.combination], &job, &flags, stop).await?);
    super::run(plan, &settings, execute).await
}

async fn execute(source: &Source, job: &Job, flags: &[String], stop: Stop) -> anyhow::Result<Option<RunResult>> {
    let parent = format!("runs/{}", job.number);
    // An interrupted attempt may have left this directory.
    container_runtime::files::remove_tree(&job.dir.join(&parent))?;
    let mut command = run_process::command().context("finding this program")?;
    command.arg("--times=1").arg(format!("--seed={}", job.seed)).args(flags);
    command.args(source.with.iter().map(|(name, value)| format!("--with={name}={value}")));
    command.arg(format!("--table-page=../../../{PAGE_FILE}"));
    command.arg("--out").arg(job.dir.join(&parent)).arg("--").arg(&source.path);
    let mut child = command.stderr(Stdio::piped()).spawn().context("starting a run")?;
    let (mut pipe, mut errors) = (child.stderr.take().expect("invariant: it is piped"), Vec::new());
    let running = async { tokio::join!(run_process::wait(child, stop), pipe.read_to_end(&mut errors)) };
    let ((end, read), overloaded) = load::watching(running).await?;
    let End::Exited(status) = read.and(end).context("waiting for a run")? else { return Ok(None) };
    let errors = String::from_utf8_lossy(&errors);
    let error = errors.lines().rev().find_map(|line| line.strip_prefix("error: ")).map(str::to_owned);
    let kept = format!("{parent}/{}-1", source.name());
    let path = job.dir.join(&kept).join(RESULT_FILE);
    let Summary { conclusion, headline, measures } = match std::fs::read(&path) {
        Err(missing) if missing.kind() == io::ErrorKind::NotFound => {
            let note = error.unwrap_or_else(|| format!("the run has ended without a result ({status})"));
            return Ok(Some(RunResult { note: Some(note), ..RunResult::default() }));
        }
        bytes => serde_json::from_slice(&bytes?).with_context(|| format!("reading {}", path.display()))?,
    };
    let note = match conclusion {
        Verdict::Passed => None,
        Verdict::Failed => Some(headline),
        Verdict::Undecided | Verdict::NotTried => error.or(Some(headline)),
    };
    Ok(Some(RunResult { verdict: conclusion, measures, overloaded, note, report: Some(format!("{kept}/{PAGE_FILE}")) }))
}
