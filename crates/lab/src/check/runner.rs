//! Runs the events of a check as episodes of a stage. After an event that has not passed, it installs the release again.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::pin::Pin;
use std::time::Duration;

use anyhow::Context as _;
use clap::ValueEnum as _;
use console::duration::{self, now_ms};
use console::error::CliError;
use console::print;
use faults::PodLinks;
use tokio::task::block_in_place;
use trace::kept::Run;

use super::discovery::{Discovery, Target};
use super::events::{Event, TriedEvent};
use super::pods::failed_hooks;
use super::release::Release;
use super::row::Row;
use super::scenario_builder::{self, LOAD, REST_MS, SEED, ScenarioBuilder, WRITING_MS, main_pick};
use super::table::Table;
use super::{Job, progress};
use crate::report::{self, Outcome, PAGE_FILE};
use crate::run::container_logs;
use crate::run::installed::Installed;
use crate::run::stage::{self, Stage};
use crate::scenario::writing;
use crate::search::reaction::reaction;
use crate::verdict::{Case, Status};

const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The length of a pause when no other pod can take over, or no client could show that one has.
const SHORT_MS: u64 = 10_000;
const OUTPUT_LINES_MAX: usize = 10;
const INTERRUPTED: &str = "the check was interrupted";

/// The pending events and the finished rows of one release.
struct ReleaseRun<'a> {
    job: &'a Job<'a>,
    release: &'a Release,
    pending: VecDeque<Event>,
    /// The event that is being run.
    present: Option<Event>,
    rows: Vec<Row>,
    /// The episodes of the present installation. They are kept when its logs are complete.
    runs: Vec<(Event, Run)>,
    /// The most recently discovered target.
    target: Option<Target>,
}

/// Ends with the first signal, and remembers it.
struct Interrupt<'a> {
    signal: Pin<&'a mut dyn Future<Output = u8>>,
    has_come: &'a Cell<bool>,
}

/// Fills the table. An error means that the first installation has failed, so there is no table.
pub(super) async fn run_events(job: &Job<'_>, table: &mut Table) -> Result<Target, CliError> {
    let has_come = Cell::new(false);
    let waiting = console::terminal::wait_for_signal();
    let signal = std::pin::pin!(async {
        let code = waiting.await;
        has_come.set(true);
        code
    });
    let mut interrupt = Interrupt { signal, has_come: &has_come };
    let is_wanted = |event: &Event| job.args.events.is_empty() || job.args.events.contains(event);
    let (upgrade, others): (Vec<Event>, Vec<Event>) =
        Event::value_variants().iter().copied().filter(is_wanted).partition(|event| *event == Event::Upgrade);

    let mut release_run = ReleaseRun::new(job, &job.release, others);
    if let Err(error) = release_run.install(&mut interrupt).await {
        if release_run.rows.is_empty() || release_run.target.is_none() {
            return Err(error);
        }
        release_run.give_up(&error.message);
    }
    release_run.finish(&mut interrupt).await;
    let target = release_run.target.expect("invariant: the first installation has one");
    table.describe(&target);
    table.rows = release_run.rows;
    if let Some(former) = &job.former {
        let mut release_run = ReleaseRun::new(job, former, upgrade);
        release_run.finish(&mut interrupt).await;
        if let Some(former) =
            release_run.target.map(|former| former.pods).filter(|pods| pods.labels != target.pods.labels)
        {
            let (old, new) = (&former.labels, &target.pods.labels);
            let note = format!(
                "the load stayed with the pods {old}, but the new release has the pods {new}: do they get the data?"
            );
            release_run.rows.iter_mut().for_each(|row| row.case.details.push(note.clone()));
        }
        table.rows.extend(release_run.rows);
    }
    table.rows.sort_by_key(|row| row.event);
    table.is_interrupted = has_come.get();
    Ok(target)
}

impl<'a> ReleaseRun<'a> {
    fn new(job: &'a Job<'a>, release: &'a Release, events: Vec<Event>) -> Self {
        Self { job, release, pending: events.into(), present: None, rows: Vec::new(), runs: Vec::new(), target: None }
    }

    /// Installs the release until each event has its row.
    async fn finish(&mut self, interrupt: &mut Interrupt<'_>) {
        while !self.pending.is_empty() {
            if interrupt.has_come.get() {
                return self.give_up(INTERRUPTED);
            }
            if let Err(error) = self.install(interrupt).await {
                print::error(&error);
                self.give_up(&error.message);
            }
        }
    }

    fn give_up(&mut self, reason: &str) {
        let target = self.target.clone().unwrap_or_default();
        let rows = self.pending.drain(..).map(|event| Row::new(event, &target, |name| Case::undecided(name, reason)));
        self.rows.extend(rows);
    }

    /// Runs events on one installation. After an error, another one is pointless.
    async fn install(&mut self, interrupt: &mut Interrupt<'_>) -> Result<(), CliError> {
        let Self { job, release, .. } = *self;
        let is_first = self.target.is_none();
        print::note(format!("installing {}{}", release.reference, if is_first { "" } else { " again" }));
        let discovered = RefCell::new(None);
        let complete = async |installed: &Installed<'_>| {
            let target = Box::pin(Discovery { job, release, installed, is_shown: is_first }.run()).await?;
            let source = ScenarioBuilder { job, release, target: &target }.of_stage()?;
            discovered.replace(Some(target));
            Ok(Some(source))
        };
        let try_events = async |stage: &mut Stage<'_>| {
            let target: Target = discovered.take().expect("invariant: the discovery comes first");
            self.target = Some(target.clone());
            Box::pin(self.try_events(stage, &ScenarioBuilder { job, release, target: &target })).await
        };
        let options = stage::Options { seed: SEED, allows_privileged: job.allows_privileged, shows_setup: is_first };
        let source = scenario_builder::of_installation(job, release);
        let closed = Box::pin(stage::open(&source, options, interrupt.signal.as_mut(), complete, try_events)).await;
        closed.left_behind.iter().for_each(|cluster| cluster.warn());

        for (event, mut run) in std::mem::take(&mut self.runs) {
            run.facts.container_logs.clone_from(&closed.container_logs);
            block_in_place(|| keep(job, &event.to_string(), &run))?;
        }
        let Err(mut error) = closed.outcome else { return Ok(()) };
        if interrupt.has_come.get() {
            error = CliError::refused(INTERRUPTED);
        }
        if let (Some(event), Some(target)) =
            (self.present.take().filter(|event| *event != Event::NoFault), &self.target)
        {
            self.rows.push(Row::new(event, target, |name| Case::undecided(name, &error.message)));
            return Ok(());
        }
        match closed.not_started {
            Some(run) => Err(explain(job, &run, error)?),
            None => Err(error),
        }
    }

    async fn try_events(&mut self, stage: &mut Stage<'_>, builder: &ScenarioBuilder<'_>) -> Result<(), CliError> {
        let target = builder.target;
        let (mut quiet, run) = self.episode(stage, builder, Event::NoFault).await?;
        if quiet.status() != Status::PASSED {
            if quiet.status() == Status::UNDECIDED {
                quiet.case.details.push("--selector can leave out pods that are no part of the database".to_owned());
            }
            progress(quiet.summary()).await;
            if self.pending.contains(&Event::Upgrade) {
                self.give_up(&format!("the previous release does not pass without a fault: {}", quiet.case.message));
                return Ok(());
            }
            self.rows.push(quiet);
            self.runs.push((Event::NoFault, run));
            self.give_up("the installation must pass without a fault first");
            return Ok(());
        }
        let has_networks = run.facts.pod_links == PodLinks::All;
        for event in std::mem::take(&mut self.pending) {
            match event.obstacle(target, has_networks) {
                Some(reason) => self.rows.push(Row::new(event, target, |name| Case::not_tried(name, reason))),
                None => self.pending.push_back(event),
            }
        }
        while let Some(event) = self.pending.pop_front() {
            progress(format!("trying the {} ({} more to come)", event.title(target), self.pending.len())).await;
            let (row, run) = self.episode(stage, builder, event).await?;
            progress(format!("  {}", row.summary())).await;
            let needs_reinstall = !matches!(row.status(), Status::PASSED | Status::NotTried);
            self.rows.push(row);
            self.runs.push((event, run));
            if needs_reinstall {
                break;
            }
        }
        Ok(())
    }

    async fn episode(
        &mut self,
        stage: &mut Stage<'_>,
        builder: &ScenarioBuilder<'_>,
        event: Event,
    ) -> Result<(Row, Run), CliError> {
        self.present = Some(event);
        let mut tried = TriedEvent { event, for_ms: None };
        stage.begin(&[]).await?;
        tokio::time::sleep(Duration::from_millis(WRITING_MS)).await;
        let mut is_done = true;
        for step in builder.steps(tried, &self.job.dir) {
            is_done &= stage.execute(&step).await?;
        }
        let mut note = None;
        if event.lasts() {
            let began_ms = now_ms();
            note = if is_done { self.wait_for_takeover(stage, builder.target).await } else { None };
            // In a new cluster, a takeover may take longer.
            let lasted_ms = now_ms().saturating_sub(began_ms);
            tried.for_ms = Some((lasted_ms * 5 / 4).min(self.limit_ms(builder.target)).max(1).next_multiple_of(1_000));
        }
        let rest_ms = if event == Event::NoFault { 0 } else { REST_MS };
        let mut run = stage.finish(builder.of_event(tried)?, rest_ms).await?;
        run.picked.retain(|name, _| event.picks(builder.target).contains(&name.as_str()));
        run.note = note;
        let row = block_in_place(|| Row::from_run(tried, builder.target, &run))?;
        self.present = None;
        Ok((row, run))
    }

    /// The longest pause or partition.
    fn limit_ms(&self, target: &Target) -> u64 {
        let longest_ms = self.job.args.longest_ms;
        if can_show_takeover(target) { longest_ms } else { longest_ms.min(SHORT_MS) }
    }

    /// Waits until the clients of the other pods can write. Returns a note if they cannot within the limit.
    async fn wait_for_takeover(&self, stage: &Stage<'_>, target: &Target) -> Option<String> {
        let victim = format!("{}/{}", target.pods.namespace, stage.picked(main_pick(target)).unwrap_or_default());
        let primaries = || stage.holders().remove(LOAD).unwrap_or_default();
        let former_primaries = primaries();
        let began_ms = now_ms();
        while now_ms().saturating_sub(began_ms) < self.limit_ms(target) {
            tokio::time::sleep(LOOK_EVERY).await;
            let mut writes = stage.writes_since(began_ms);
            writes.retain(|write| write.pod != victim && write.server.as_ref() != Some(&victim));
            // The other shards take writes all the time.
            let lacks_promotion = target.is_sharded && primaries().is_subset(&former_primaries);
            if !lacks_promotion && reaction(&writes, None, began_ms, now_ms()).is_some() {
                return None;
            }
        }
        let limit = duration::format_ms(self.limit_ms(target));
        can_show_takeover(target)
            .then(|| format!("no other pod took over within {limit}; --longest waits longer for a failover"))
    }
}

fn can_show_takeover(target: &Target) -> bool {
    target.pods.names.len() > 1 && target.pods.protocol.is_some()
}

/// Writes the scenario of a run, and keeps the run with its report in the directory `name`.
fn keep(job: &Job<'_>, name: &str, run: &Run) -> Result<Outcome, CliError> {
    let outcome = Outcome::from_kept(run)?.with_config(run, job.args.config);
    let dir = job.dir.join(name);
    report::write(&outcome, &dir)?;
    run.write(&dir, None).with_context(|| format!("writing {}", dir.display()))?;
    writing::save_privately(&run.source)?;
    Ok(outcome)
}

/// Keeps an installation that has failed. The error gets the output of Helm, and loses the name of the scenario.
fn explain(job: &Job<'_>, run: &Run, mut error: CliError) -> Result<CliError, CliError> {
    let name = (1..).map(|number| format!("installation-{number}")).find(|name| !job.dir.join(name).exists());
    let name = name.expect("invariant: the numbers do not end");
    let outcome = block_in_place(|| keep(job, &name, run))?;
    let lines: Vec<&str> = outcome.output_of_failed_step().lines().collect();
    if !lines.is_empty() {
        error.message = "the installation has failed".to_owned();
        error.details = lines[lines.len().saturating_sub(OUTPUT_LINES_MAX)..].iter().map(ToString::to_string).collect();
        error.details.extend(failed_hooks(&run.trace()));
    } else if error.is_refusal() {
        container_logs::print_ends(&run.facts.container_logs);
    }
    print::command(format!("report: {}", job.dir.join(name).join(PAGE_FILE).display()));
    Ok(error)
}
