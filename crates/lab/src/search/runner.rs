//! Runs scenarios side by side, each in a process of `experiment run`, and shows the progress.
//!
//! The search confirms and shrinks a finding in this way, so that a user can run its scenario unchanged.

use std::fs::{self, File};
use std::io::IsTerminal as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use cli::privileged::PrivilegedFlag;
use console::error::CliError;
use console::{duration, print};
use futures_util::future::LocalBoxFuture;
use report::{Outcome, PAGE_FILE};
use rustix::process::{Pid, Signal, kill_process};
use scenario::planned::PlannedStep;
use scenario::yaml::Fields;
use timeline::kept;
use tokio::process::{Child, Command};
use tokio::time::Instant;

use super::Shrinking;
use super::draft::Draft;
use super::trial::{OUTPUT_FILE, Trial};
use crate::local::own_cluster::LeftBehind;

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

struct Running {
    number: usize,
    plan: Plan,
    dir: PathBuf,
    child: Child,
}

pub(super) struct Runner {
    pub(super) draft: Draft,
    /// The best result so far, for the status line.
    pub(super) best: String,
    pub(super) keeps_volumes: bool,
    pub(super) is_interrupted: bool,
    program: PathBuf,
    pub(super) allows_privileged: bool,
    out: Option<PathBuf>,
    /// Has the runs that are not kept. It lies beside the kept ones, so that a run can be moved there.
    scratch: PathBuf,
    pub(super) jobs: usize,
    started: usize,
    running: Vec<Running>,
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
            program: std::env::current_exe().context("finding this program")?,
            out: out.map(Path::to_owned),
            scratch: kept::create_dir(out, ".trials")
                .context("creating a directory for the runs; --out names another")?,
            jobs: flags.jobs.map_or(1, usize::from),
            started: 0,
            running: Vec::new(),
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
            let mut command = Command::new(&self.program);
            command.args(["experiment", "run", "--keep-volumes", if self.keeps_volumes { "failed" } else { "never" }]);
            command.args(self.allows_privileged.then_some("--allow-privileged"));
            command.arg("--left-behind").arg(dir.join(LEFT_BEHIND_FILE));
            command.arg("--out").arg(&dir).arg("--named").arg(&source.path).arg(text_file);
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(File::create(dir.join(OUTPUT_FILE))?);
            // Ctrl-C must reach only this process, or the end of a run would be taken for its result.
            command.process_group(0).spawn()
        };
        let child = spawn().with_context(|| format!("starting a run in {}", dir.display()))?;
        self.running.push(Running { number: self.started, plan, dir, child });
        Ok(self.started)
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
        let Some((Running { number, plan, dir, .. }, status)) = ended.context("waiting for a run")? else {
            return Ok(None);
        };
        warn_of_cluster(&dir)?;
        Trial::read(number, plan, dir, status, &self.draft.original).map(Some)
    }

    async fn wait(&mut self) -> std::io::Result<Option<(Running, ExitStatus)>> {
        while !self.is_interrupted && !self.running.is_empty() {
            for index in 0..self.running.len() {
                if let Some(status) = self.running[index].child.try_wait()? {
                    return Ok(Some((self.running.remove(index), status)));
                }
            }
            show_status(&format!("{}; {} running; so far: {}", self.progress(), self.running.len(), self.best));
            self.is_interrupted = tokio::time::timeout(LOOK_EVERY, &mut self.signal).await.is_ok();
        }
        Ok(None)
    }

    fn progress(&self) -> String {
        let Some(until) = self.until else { return self.phase.clone() };
        let left_ms = until.saturating_duration_since(Instant::now()).as_secs().saturating_mul(1_000);
        format!("{}, {} left", self.phase, duration::format_ms(left_ms))
    }

    /// Asks the present runs to end, and kills those that take too long. The guard of a killed run removes its cluster.
    pub(super) async fn stop(&mut self) -> anyhow::Result<()> {
        self.terminate()?;
        let deadline = Instant::now() + STOP_TIMEOUT;
        for run in &mut self.running {
            if tokio::time::timeout_at(deadline, run.child.wait()).await.is_err() {
                run.child.kill().await.context("killing a run")?;
                print::note(format!("note: the cluster of run {} is being removed in the background", run.number));
            }
        }
        Ok(())
    }

    fn terminate(&self) -> anyhow::Result<()> {
        for pid in self.running.iter().filter_map(|run| Pid::from_raw(run.child.id()?.cast_signed())) {
            kill_process(pid, Signal::TERM).context("ending a run")?;
        }
        Ok(())
    }

    /// Ends the present runs without a result. Each removes its cluster.
    pub(super) async fn cancel(&mut self) -> anyhow::Result<()> {
        self.terminate()?;
        while let Some(mut run) = self.running.pop() {
            run.child.wait().await.context("waiting for a run")?;
            warn_of_cluster(&run.dir)?;
            fs::remove_dir_all(&run.dir).with_context(|| format!("removing {}", run.dir.display()))?;
        }
        Ok(())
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
