//! A sweep on real clusters. Each run is a process of `experiment run`, with a cluster of its own.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::process::{Output, Stdio};

use anyhow::Context as _;
use cli::commands::fault::draw_seed;
use console::error::CliError;
use console::terminal;
use report::sweep::{RunResult, Verdict};
use report::{PAGE_FILE, RESULT_FILE};
use rustix::process::{Pid, Signal, kill_process};
use scenario::Scenario;
use scenario::confinement::announce_rights;
use serde::Deserialize;
use timeline::source::Source;
use tokio::process::Command;
use verdict::Measures;

use super::{Job, Plan, Settings, load, with_values};
use crate::local::needs;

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
    let execute = async |job: Job<'_>| Ok(execute(&combinations[job.combination], job, &options.passed_on).await?);
    super::run(plan, &settings, execute).await
}

async fn execute(source: &Source, job: Job<'_>, flags: &[String]) -> anyhow::Result<Option<RunResult>> {
    let parent = format!("runs/{}", job.number);
    // An interrupted attempt may have left this directory.
    container_runtime::files::remove_tree(&job.dir.join(&parent))?;
    let mut command = Command::new(std::env::current_exe().context("finding this program")?);
    command.args(["experiment", "run", "--times=1"]).arg(format!("--seed={}", job.seed)).args(flags);
    command.args(source.with.iter().map(|(name, value)| format!("--with={name}={value}")));
    command.arg(format!("--table-page=../../../{PAGE_FILE}"));
    command.arg("--out").arg(job.dir.join(&parent)).arg("--").arg(&source.path);
    let (output, overloaded) = load::watching(output_unless_interrupted(&mut command)).await?;
    let Some(output) = output.context("starting a run")? else { return Ok(None) };
    let errors = String::from_utf8_lossy(&output.stderr);
    let error = errors.lines().rev().find_map(|line| line.strip_prefix("error: ")).map(str::to_owned);
    let kept = format!("{parent}/{}-1", source.name());
    let path = job.dir.join(&kept).join(RESULT_FILE);
    let Summary { conclusion, headline, measures } = match std::fs::read(&path) {
        Err(missing) if missing.kind() == io::ErrorKind::NotFound => {
            let note = error.unwrap_or_else(|| format!("the run has ended without a result ({})", output.status));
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

/// Runs a command. After a signal to this process, it stops the command, waits until that has cleaned up, and returns `None`.
async fn output_unless_interrupted(command: &mut Command) -> io::Result<Option<Output>> {
    let signal = terminal::wait_for_signal();
    // Ctrl-C must reach only this process, or the end of a run would be taken for its result.
    let child = command.process_group(0).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
    let pid = child.id().and_then(|id| Pid::from_raw(id.cast_signed())).expect("invariant: it was not waited for");
    let mut output = std::pin::pin!(child.wait_with_output());
    tokio::select! {
        output = &mut output => return output.map(Some),
        _ = signal => kill_process(pid, Signal::TERM)?,
    }
    output.await.map(|_| None)
}
