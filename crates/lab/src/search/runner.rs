//! Runs scenarios side by side, each in a process of `experiment run`, and shows the progress.
//!
//! The search confirms and shrinks a finding in this way, so that a user can run its scenario unchanged.

use std::fs::{self, File};
use std::io::IsTerminal as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context as _;
use cli::privileged::PrivilegedFlag;
use console::error::CliError;
use console::{duration, print};
use futures_util::future::LocalBoxFuture;
use report::{Outcome, PAGE_FILE};
use scenario::planned::PlannedStep;
use scenario::yaml::Fields;
use timeline::kept;
use tokio::time::Instant;

use super::Shrinking;
use super::draft::Draft;
use super::trial::{OUTPUT_FILE, Trial};
use crate::local::own_cluster::LeftBehind;
use crate::pool::Pool;
use crate::run_process::{self, End};

const LEFT_BEHIND_FILE: &str = "left-behind.json";
const STOP_TIMEOUT: Duration = Duration::from_secs(6);
const LOOK_EVERY: Duration = Duration::from_millis(200);

/// The part of a scenario that differs from run to run.
#[derive(Clone, Debug)]
pub(super) struct Plan {
    pub(super) steps: Vec<PlannedStep>,
    pub(super) seed: u64,
    /// Further fields that it replaces.
    pub(super) fields: Fields,
}

impl Plan {
    pub(super) fn new(steps: Vec<PlannedStep>, seed: u64) -> Self {
        Self { steps, seed, fields: Fields::new() }
    }
}

struct Ended {
    number: usize,
    plan: Plan,
    dir: PathBuf,
    end: std::io::Result<End>,
}

pub(super) struct Runner {
    pub(super) draft: Draft,
    /// The best result so far, for the status line.
    pub(super) best: String,
    pub(super) keeps_volumes: bool,
    pub(super) is_interrupted: bool,
    pub(super) allows_privileged: bool,
    out: Option<PathBuf>,
    /// Has the runs that are not kept. It lies beside the kept ones, so that a run can be moved there.
    scratch: PathBuf,
    pub(super) jobs: usize,
    started: usize,
    running: Pool<Ended>,
    phase: String,
    until: Option<Instant>,
    signal: LocalBoxFuture<'static, u8>,
}

impl Runner {
    /// From here on, a signal does not end this process: [`Self::finish`] must be called.
    pub(super) fn new(
        draft: Draft,
        flags: &Shrinking,
        out: Option<&Path>,
        privileged: PrivilegedFlag,
    ) -> Result<Self, CliError> {
        Ok(Self {
            draft,
            best: "nothing found".to_owned(),
            keeps_volumes: false,
            is_interrupted: false,
            allows_privileged: privileged.consent()?,
            signal: Box::pin(console::terminal::wait_for_signal()),
            out: out.map(Path::to_owned),
            scratch: kept::create_dir(out, ".trials")
                .context("creating a directory for the runs; --out names another")?,
            jobs: flags.jobs.map_or(1, usize::from),
            started: 0,
            running: Pool::new(),
            phase: String::new(),
            until: None,
        })
    }

    /// Runs of this phase may start for so long. They then go on to their end: those that take longest are the likeliest to fail.
    pub(super) fn begin(&mut self, phase: &str, for_ms: Option<u64>) {
        phase.clone_into(&mut self.phase);
        self.until = for_ms.and_then(|ms| Instant::now().checked_add(Duration::from_millis(ms)));
    }

    /// Gives the phase another name, and leaves its time as it is.
    pub(super) fn rename_phase(&mut self, phase: &str) {
        phase.clone_into(&mut self.phase);
    }

    /// The number for an episode.
    pub(super) const fn take_number(&mut self) -> usize {
        self.started += 1;
        self.started
    }

    /// Shows the progress while it waits. `None` after a signal.
    pub(super) async fn unless_interrupted<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        let mut work = std::pin::pin!(work);
        let mut done = None;
        while !self.is_interrupted && done.is_none() {
            show_status(&format!("{}; so far: {}", self.progress(), self.best));
            tokio::select! {
                biased;
                _ = &mut self.signal => self.is_interrupted = true,
                result = tokio::time::timeout(LOOK_EVERY, &mut work) => done = result.ok(),
            }
        }
        show_status("");
        done
    }

    /// Whether a further run may start, however late it is.
    pub(super) fn has_room(&self) -> bool {
        !self.is_interrupted && self.running.len() < self.jobs
    }

    pub(super) fn can_start(&self) -> bool {
        self.has_room() && self.until.is_none_or(|until| Instant::now() < until)
    }

    /// Returns the number of the run.
    pub(super) fn start(&mut self, plan: Plan) -> Result<usize, CliError> {
        self.started += 1;
        let source = self.draft.source_for(&plan);
        let dir = self.scratch.join(self.started.to_string());
        let spawn = || {
            // The text may have Secrets.
            fs::DirBuilder::new().mode(0o700).create(&dir)?;
            let text_file = dir.join("scenario.yaml");
            fs::write(&text_file, &source.text)?;
            let mut command = run_process::command()?;
            command.args(["--keep-volumes", if self.keeps_volumes { "failed" } else { "never" }]);
            command.args(self.allows_privileged.then_some("--allow-privileged"));
            command.arg("--left-behind").arg(dir.join(LEFT_BEHIND_FILE));
            command.arg("--out").arg(&dir).arg("--named").arg(&source.path).arg(text_file);
            command.stderr(File::create(dir.join(OUTPUT_FILE))?).spawn()
        };
        let child = spawn().with_context(|| format!("starting a run in {}", dir.display()))?;
        let number = self.started;
        self.running.spawn(async move |stop| Ended { number, plan, dir, end: run_process::wait(child, stop).await })?;
        Ok(number)
    }

    /// Waits for the next run that ends, and prints its line. `None` if none runs, or after a signal.
    pub(super) async fn next(&mut self) -> Result<Option<Trial>, CliError> {
        Ok(self.next_silently().await?.inspect(|trial| self.print_run(trial, &trial.summary())))
    }

    /// Prints the line of a run.
    pub(super) fn print_run(&self, trial: &Trial, text: &str) {
        print::sentence(&format!("run {} ({}): {text}", trial.number, self.progress()));
        // A run without faults is not meant to cover any.
        for part in trial.not_covered.iter().filter(|_| !trial.faults.is_empty()) {
            print::sentence(&format!("    not covered: {part}"));
        }
        trial.restarts.iter().for_each(|note| print::note(format!("note: {note}")));
    }

    pub(super) async fn next_silently(&mut self) -> Result<Option<Trial>, CliError> {
        let ended = self.wait().await;
        show_status("");
        let Some(Ended { number, plan, dir, end }) = ended.transpose()? else { return Ok(None) };
        let End::Exited(status) = end.context("waiting for a run")? else {
            unreachable!("only end_runs stops runs, and it collects their results")
        };
        warn_of_cluster(&dir)?;
        Trial::read(number, plan, dir, status, &self.draft.original).map(Some)
    }

    async fn wait(&mut self) -> Option<anyhow::Result<Ended>> {
        while !self.is_interrupted {
            show_status(&format!("{}; {} running; so far: {}", self.progress(), self.running.len(), self.best));
            tokio::select! {
                biased;
                _ = &mut self.signal => self.is_interrupted = true,
                ended = self.running.next() => return ended,
                () = tokio::time::sleep(LOOK_EVERY) => {}
            }
        }
        None
    }

    fn progress(&self) -> String {
        let Some(until) = self.until else { return self.phase.clone() };
        let left_ms = until.saturating_duration_since(Instant::now()).as_secs().saturating_mul(1_000);
        format!("{}, {} left", self.phase, duration::format_ms(left_ms))
    }

    /// Ends the present runs without a result, and kills those that take too long.
    pub(super) async fn stop(&mut self) -> anyhow::Result<()> {
        self.end_runs(Some(STOP_TIMEOUT)).await.map(drop)
    }

    /// Ends the present runs without a result. Each removes its cluster.
    pub(super) async fn cancel(&mut self) -> anyhow::Result<()> {
        let remove = |dir: &PathBuf| fs::remove_dir_all(dir).with_context(|| format!("removing {}", dir.display()));
        self.end_runs(None).await?.iter().try_for_each(remove)
    }

    /// Returns the directories of the runs.
    async fn end_runs(&mut self, grace: Option<Duration>) -> anyhow::Result<Vec<PathBuf>> {
        let mut dirs = Vec::new();
        self.running.stop(grace);
        for Ended { number, dir, end, .. } in self.running.join().await? {
            if matches!(end.context("ending a run")?, End::Killed) {
                print::note(format!("note: the cluster of run {number} is being removed in the background"));
            }
            warn_of_cluster(&dir)?;
            dirs.push(dir);
        }
        Ok(dirs)
    }

    /// Moves a run to the kept ones, and returns its directory.
    pub(super) fn keep(&self, trial: &Trial) -> Result<PathBuf, CliError> {
        let dir = kept::create_dir(self.out.as_deref(), &trial.run.source.name()).context("keeping a run")?;
        match &trial.run_dir {
            Some(run_dir) => fs::rename(run_dir, &dir).map_err(anyhow::Error::from),
            None => {
                report::write(&Outcome::from_kept(&trial.run)?, &dir).and_then(|()| Ok(trial.run.write(&dir, None)?))
            }
        }
        .context("keeping a run")?;
        print::command(format!("report: {}", dir.join(PAGE_FILE).display()));
        Ok(dir)
    }

    pub(super) async fn finish(mut self) {
        if let Err(error) = self.cancel().await.and_then(|()| Ok(fs::remove_dir_all(&self.scratch)?)) {
            print::note(format!("warning: {} is left behind: {error:#}", self.scratch.display()));
        }
    }
}

/// Passes on the warning of a run that could not remove its cluster.
fn warn_of_cluster(run: &Path) -> anyhow::Result<()> {
    let file = run.join(LEFT_BEHIND_FILE);
    let left: Option<LeftBehind> =
        container_runtime::files::read_json(&file).with_context(|| format!("reading {}", file.display()))?;
    left.iter().for_each(LeftBehind::warn);
    Ok(())
}

fn show_status(text: &str) {
    if std::io::stderr().is_terminal() {
        print::status_line(text);
    }
}
