//! Runs each combination of a sweep several times, in parallel, and keeps the results so that the sweep can be resumed.

mod load;
pub(crate) mod real;

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use console::error::CliError;
use console::{print, shell_word, terminal};
use report::PAGE_FILE;
use report::sweep::{CSV_FILE, Results, Run, RunResult, Verdict};
use scenario::Scenario;
use scenario::sweep::{Sweep, SweepFlags};
use timeline::source::Source;
use tokio::time::Instant;

use crate::pool::{Pool, Stop};

/// A sweep with more runs is rejected.
const RUNS_MAX: u64 = 100_000;
/// Simulated runs are quick, so their results are saved and their progress is shown at most this often.
const SAVE_EVERY: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct Flags {
    #[command(flatten)]
    axes: SweepFlags,
    /// Continue the interrupted sweep in this directory; the other arguments must be the same as before.
    #[arg(long, value_name = "DIR")]
    resume: Option<PathBuf>,
}

pub(crate) struct Plan<'a> {
    pub(crate) sweep: Sweep,
    resume: Option<&'a Path>,
}

pub(crate) struct Settings<'a> {
    pub(crate) is_simulated: bool,
    /// The repetitions of each combination have consecutive seeds, from this one on.
    pub(crate) first_seed: u64,
    pub(crate) repeats: u64,
    pub(crate) jobs: usize,
    pub(crate) out: Option<&'a Path>,
}

/// One run that is to be executed.
#[derive(Clone)]
pub(crate) struct Job {
    pub(crate) number: u64,
    pub(crate) combination: usize,
    pub(crate) seed: u64,
    /// The directory of the whole sweep.
    pub(crate) dir: PathBuf,
}

impl Flags {
    pub(crate) const fn are_given(&self) -> bool {
        !self.axes.axes.is_empty() || self.resume.is_some()
    }

    /// Returns `None` if neither the flags nor the file ask for a sweep.
    pub(crate) fn plan(&self, source: &Source) -> Result<Option<Plan<'_>>, CliError> {
        let in_file = |error| CliError::in_file(&source.path, error);
        let scenario = match Scenario::parse(source, &BTreeMap::new()) {
            // A single run reports this error itself, also in its JUnit file.
            Err(_) if !self.are_given() => return Ok(None),
            parsed => parsed.map_err(in_file)?,
        };
        match Sweep::new(source, &scenario, &self.axes).map_err(in_file)? {
            None if self.resume.is_some() => Err(CliError::usage("--resume needs the same --sweep as before")),
            sweep => Ok(sweep.map(|sweep| Plan { sweep, resume: self.resume.as_deref() })),
        }
    }
}

/// Adds the parameters of a combination to an error about it.
pub(crate) fn with_values(combination: &Source, error: CliError) -> CliError {
    CliError { message: format!("{} (for{})", error.message, combination.flags()), ..error }
}

/// Executes the missing runs, and prints the table. `execute` returns `None` for a run that was stopped.
pub(crate) async fn run(
    plan: &Plan<'_>,
    settings: &Settings<'_>,
    execute: impl AsyncFnOnce(Job, Stop) -> Result<Option<RunResult>, CliError> + Clone + Send + 'static,
) -> Result<(), CliError> {
    let (dir, mut results) = open(plan, settings)?;
    let done: BTreeSet<u64> = results.runs.iter().map(|run| run.number).collect();
    let (first_seed, repeats) = (results.first_seed, settings.repeats);
    let job = |number: u64| Job {
        number,
        combination: ((number - 1) / repeats) as usize,
        seed: first_seed.wrapping_add((number - 1) % repeats),
        dir: dir.clone(),
    };
    let mut missing = (1..=results.planned_runs).filter(|number| !done.contains(number)).map(job);
    let (mut pool, mut is_interrupted) = (Pool::new(), false);
    let mut signal = std::pin::pin!(terminal::wait_for_signal());
    let (mut failure, mut saved) = (None, Instant::now());
    let count = results.planned_runs - done.len() as u64;
    let noun = if count == 1 { "run" } else { "runs" };
    print::note(format!("{count} {noun}, {} at a time; the results go to {}", settings.jobs, dir.display()));
    loop {
        while pool.len() < settings.jobs
            && !is_interrupted
            && failure.is_none()
            && let Some(job) = missing.next()
        {
            let execute = execute.clone();
            let started = pool.spawn(async move |stop| (job.clone(), execute(job, stop).await));
            failure = started.err().map(CliError::from);
        }
        let end = tokio::select! {
            _ = &mut signal, if !is_interrupted => {
                is_interrupted = true;
                pool.stop(None);
                continue;
            }
            end = pool.next() => end,
        };
        let Some(end) = end else { break };
        let recorded = end.map_err(CliError::from).and_then(|(job, result)| {
            let Some(result) = result? else { return Ok(()) };
            add(&mut results, plan, &job, result);
            if !settings.is_simulated || saved.elapsed() >= SAVE_EVERY {
                results.write(&dir)?;
                saved = Instant::now();
                show_progress(&results, job.number);
            }
            Ok(())
        });
        failure = failure.or(recorded.err());
    }
    if std::io::stderr().is_terminal() {
        print::status_line("");
    }
    results.write(&dir)?;
    results.print();
    print::command(format!("report: {}", dir.join(PAGE_FILE).display()));
    print::command(format!("data: {}", dir.join(CSV_FILE).display()));
    failure.map_or_else(|| conclude(&results, &dir), Err)
}

/// Creates the directory of a new sweep, or reads that of an interrupted one. Runs that were not tried are tried again.
fn open(plan: &Plan<'_>, settings: &Settings<'_>) -> Result<(PathBuf, Results), CliError> {
    let Sweep { names, combinations } = &plan.sweep;
    let planned_runs = settings.repeats.saturating_mul(combinations.len() as u64);
    if !(1..=RUNS_MAX).contains(&planned_runs) {
        return Err(CliError::usage(format!("a sweep has 1 to {RUNS_MAX} runs, not {planned_runs}")));
    }
    let mut hasher = DefaultHasher::new();
    (&combinations[0].text, settings.repeats, settings.is_simulated).hash(&mut hasher);
    combinations.iter().for_each(|one| one.with.hash(&mut hasher));
    let fingerprint = format!("{:016x}", hasher.finish());
    if let Some(dir) = plan.resume {
        let mut results = Results::read(dir)?;
        if results.fingerprint != fingerprint {
            let reason = "that sweep has another scenario, other values, or another number of runs";
            return Err(CliError::usage(format!("--resume {}: {reason}", dir.display())));
        }
        results.runs.retain(|run| run.result.verdict != Verdict::NotTried);
        return Ok((dir.to_owned(), results));
    }
    let name = combinations[0].name();
    let dir =
        timeline::kept::create_dir(settings.out, &format!("{name}-sweep")).context("creating the sweep's directory")?;
    let results = Results {
        name,
        simulated: settings.is_simulated,
        parameters: names.clone(),
        planned_runs,
        fingerprint,
        first_seed: settings.first_seed,
        runs: Vec::new(),
    };
    results.write(&dir)?;
    Ok((dir, results))
}

fn add(results: &mut Results, plan: &Plan<'_>, &Job { number, combination, seed, .. }: &Job, result: RunResult) {
    let source = &plan.sweep.combinations[combination];
    let verb = if results.simulated { "simulate" } else { "run" };
    let command = format!("holdfast experiment {verb} {}{} --seed {seed}", shell_word(&source.path), source.flags());
    let mut parameters = source.with.clone();
    parameters.retain(|name, _| plan.sweep.names.contains(name));
    let index = results.runs.partition_point(|run| run.number < number);
    results.runs.insert(index, Run { number, combination, parameters, seed, command, result });
}

fn show_progress(results: &Results, number: u64) {
    let Some(run) = results.runs.iter().find(|run| run.number == number) else { return };
    let share = format!("{} of {} runs", results.runs.len(), results.planned_runs);
    if !results.simulated {
        print::note(format!("{share}: {}: {}", results.label(run), run.result.verdict.words()));
    } else if std::io::stderr().is_terminal() {
        print::status_line(&share);
    } else {
        print::note(share);
    }
}

/// The exit code is that of the worst run.
fn conclude(results: &Results, dir: &Path) -> Result<(), CliError> {
    let (worst, all) = (results.worst_verdict(), results.planned_runs);
    let count = results.runs.iter().filter(|run| run.result.verdict == worst).count();
    if (results.runs.len() as u64) < all {
        let error = CliError::refused(format!("interrupted after {} of {all} runs", results.runs.len()));
        return Err(error
            .hint(format!("to continue, repeat the command with --resume {}", shell_word(dir)))
            .undecided());
    }
    match worst {
        Verdict::Passed => Ok(()),
        Verdict::Failed => Err(CliError::refused(format!("{count} of {all} runs failed"))),
        Verdict::Undecided | Verdict::NotTried => {
            Err(CliError::refused(format!("{count} of {all} runs are {}", worst.words())).undecided())
        }
    }
}
