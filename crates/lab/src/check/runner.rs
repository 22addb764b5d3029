//! Runs the events of a check as episodes of stages. Each job has a thread, and one cluster at a time. After an event that has not
//! passed, it installs the release again.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use console::error::CliError;
use console::{duration, print};
use report::{Outcome, PAGE_FILE};
use runner::installed::Installed;
use runner::objects::Objects;
use runner::{Stage, container_logs, now_ms};
use scenario::writing;
use timeline::Timeline;
use verdict::{Case, Cases, FailureKind, Status};

use super::discovery::{Discovery, Target};
use super::events::{self, Event, TriedEvent};
use super::pods::failed_hooks;
use super::row::Row;
use super::scenario_builder::{self, REST_MS, SEED, ScenarioBuilder, WRITING_MS};
use super::schedule::{self, Installation, Schedule};
use super::table::Table;
use super::{Job, operator, progress};
use crate::local::stage;
use crate::pool::Pool;

const LOOK_EVERY: Duration = Duration::from_millis(100);
/// The time between two lines about an episode that has not ended.
const REPORT_EVERY: Duration = Duration::from_secs(30);
/// A run that takes no longer is cheap to repeat.
const QUICK_MS: u64 = 60_000;
const OUTPUT_LINES_MAX: usize = 10;
const INTERRUPTED_RUN: &str = "interrupted";
const INTERRUPTED: &str = "the check was interrupted";
const MUST_PASS_QUIETLY: &str = "the installation must pass without a fault first";

/// What all jobs share.
struct Common {
    job: Arc<Job>,
    schedule: Mutex<Schedule>,
    /// It is held while a run is written, because a worse run of another cluster may replace it.
    keeping: Mutex<()>,
    is_interrupted: AtomicBool,
    /// The first warning that the machine is overloaded.
    overload: OnceLock<String>,
    jobs: usize,
    /// The available memory before the first installation.
    available_kib: Option<u64>,
}

/// One installation, and the episodes on it.
struct Installing<'a> {
    common: &'a Common,
    installation: Installation,
    /// The target of the first installation. `None` in that one.
    first: Option<Arc<Target>>,
    /// Whether it has passed without a fault. For an upgrade: whether it has added its run.
    is_ready: &'a Cell<bool>,
    /// The event that is being run.
    present: Option<Event>,
    /// With their numbers. They are kept when the logs are complete.
    runs: BTreeMap<Event, (usize, Timeline)>,
    /// The events that it has passed, each once.
    passed: Vec<TriedEvent>,
}

/// Fills the table. An error means that the first installation has failed, so there is no table.
pub(super) async fn run_events(job: &Arc<Job>, table: &mut Table) -> Result<Target, CliError> {
    let mut schedule = Schedule::new(job.runs());
    schedule.stops_at_failure = job.args.only_failed && job.args.times.is_none();
    schedule.cases = Cases::new(job.accepted.clone());
    let common = Arc::new(Common {
        job: Arc::clone(job),
        schedule: Mutex::new(schedule),
        keeping: Mutex::default(),
        is_interrupted: AtomicBool::new(false),
        overload: OnceLock::new(),
        // A user's cluster has one installation at a time.
        jobs: if job.kubernetes.is_some() { 1 } else { schedule::wanted_jobs(job.args.jobs) },
        available_kib: schedule::available_kib(),
    });
    let mut pool = Pool::new();
    let started = (0..common.jobs).try_for_each(|number| {
        let (common, signal) = (Arc::clone(&common), console::terminal::wait_for_signal());
        pool.spawn(async move |_| common.work(number, Box::pin(signal)).await)
    });
    pool.join().await.and(started)?;
    let common = Arc::into_inner(common).expect("invariant: all jobs have ended");
    table.is_interrupted = common.is_interrupted.into_inner();
    let mut schedule = common.schedule.into_inner().unwrap_or_else(PoisonError::into_inner);
    let error = schedule.error.take().unwrap_or_else(|| CliError::refused(INTERRUPTED));
    let has_episode = schedule.rows.iter().any(|row| row.status() != Status::NotTried);
    let Some(target) = schedule.target.clone().filter(|_| has_episode || schedule.waiting() == 0) else {
        return Err(error);
    };
    schedule.close(if table.is_interrupted { INTERRUPTED } else { &error.message });
    table.describe(&target, job.args.events.is_empty() && !job.args.thorough && !job.args.only_failed);
    table.notes.extend(common.overload.into_inner());
    table.rows = schedule.rows;
    table.rows.retain(|row| !row.event.hits_operator() || target.operator.is_some() || !job.args.events.is_empty());
    table.rows.iter_mut().for_each(|row| row.shows_runs = job.args.times.is_some() || job.args.only_failed);
    Ok(Target::clone(&target))
}

impl Common {
    fn schedule(&self) -> MutexGuard<'_, Schedule> {
        self.schedule.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_interrupted(&self) -> bool {
        self.is_interrupted.load(Ordering::Relaxed)
    }

    /// Whether the machine is overloaded now. The first time, it warns.
    async fn is_overloaded(&self) -> bool {
        let Some(warning) = schedule::overload(self.job.args.overload_at) else { return false };
        if self.overload.set(warning.clone()).is_ok() {
            progress(format!("warning: {warning}")).await;
        }
        true
    }

    /// Plays an episode. Meanwhile it watches the load of the machine, and says why pods are not ready.
    async fn episode(
        &self,
        stage: &mut Stage<'_>,
        builder: &ScenarioBuilder<'_>,
        event: Event,
        quiet_until_ms: Option<u64>,
    ) -> Result<(Row, Timeline), CliError> {
        let (cluster, began) = (Arc::clone(stage.cluster()), Instant::now());
        let mut playing = Box::pin(episode(stage, builder, event, quiet_until_ms));
        let mut was_overloaded = false;
        let (mut row, run) = loop {
            let played = tokio::time::timeout(REPORT_EVERY, &mut playing).await;
            was_overloaded |= self.is_overloaded().await;
            if let Ok(played) = played {
                break played?;
            }
            let reason = cluster.objects()?.why_waiting().into_iter().next().unwrap_or_else(|| {
                "all pods are ready, so it waits for the clients or the end of the fault".to_owned()
            });
            progress(format!("  {}, after {}s: {reason}", event.title(builder.target), began.elapsed().as_secs()))
                .await;
        };
        if was_overloaded {
            row.excuse_for_overload();
        }
        Ok((row, run))
    }

    /// Installs releases and tries events on them, as long as any is left.
    async fn work(&self, number: usize, mut signal: Pin<Box<impl Future<Output = u8>>>) {
        let mut next = (number == 0).then_some(Installation::New);
        while next.is_none() && !self.schedule().is_decided() {
            tokio::time::sleep(LOOK_EVERY).await;
        }
        while let Some(installation) =
            next.take().or_else(|| (!self.is_interrupted()).then(|| self.schedule().next_installation(number))?)
        {
            let (first, is_ready) = (self.schedule().target.clone(), Cell::new(false));
            let is_optional = first.is_some() && installation == Installation::New;
            let is_needless = Cell::new(false);
            let stop = async {
                loop {
                    if let Ok(code) = tokio::time::timeout(LOOK_EVERY, &mut signal).await {
                        self.is_interrupted.store(true, Ordering::Relaxed);
                        return code;
                    }
                    if is_optional && !is_ready.get() && self.schedule().waiting() == 0 {
                        is_needless.set(true);
                        return 0;
                    }
                }
            };
            let installing = Installing {
                common: self,
                installation,
                first,
                is_ready: &is_ready,
                present: None,
                runs: BTreeMap::new(),
                passed: Vec::new(),
            };
            let outcome = Box::pin(installing.run(stop)).await;
            let mut schedule = self.schedule();
            if installation == Installation::New && !is_ready.get() {
                schedule.end_installing();
            }
            let Some(error) = outcome.err().filter(|_| !is_needless.get()) else { continue };
            let has_table = installation == Installation::Former || is_optional || is_ready.get();
            if has_table && !self.is_interrupted() {
                print::error(&error);
            }
            match installation {
                Installation::Former if is_ready.get() => {}
                Installation::Former => schedule.add_undecided(Event::UPGRADE, &error.message),
                // Another one would fail, too.
                Installation::New => return schedule.error = Some(error),
            }
        }
    }

    fn keep_if_shown(&self, event: Event, number: usize, run: &Timeline) -> Result<(), CliError> {
        let _keeping = self.keeping.lock().unwrap_or_else(PoisonError::into_inner);
        if !self.schedule().shows(event, number) {
            return Ok(());
        }
        let dir = self.job.dir.join(event.to_string());
        if dir.exists() {
            std::fs::remove_dir_all(&dir).with_context(|| format!("removing {}", dir.display()))?;
        }
        keep(&self.job, &event.to_string(), run).map(drop)
    }

    /// How many jobs the machine allows beside the first installation.
    async fn allowed_jobs(&self, target: &Target) -> usize {
        let given = self.job.args.jobs.is_some();
        if !target.has_networks {
            if given && self.jobs > 1 {
                progress("note: one cluster runs at a time, because pods share the ports of this machine").await;
            }
            return 1;
        }
        let memory = self.available_kib.zip(schedule::available_kib()).filter(|_| !given);
        memory.map_or(self.jobs, |(before, after)| self.jobs.min(schedule::jobs_that_fit(before, after)))
    }
}

impl Installing<'_> {
    /// Runs events on one installation. After an error, another one is pointless.
    async fn run(mut self, stop: impl Future<Output = u8>) -> Result<(), CliError> {
        let (common, job, first) = (self.common, &*self.common.job, self.first.clone());
        let former = job.former.as_ref().filter(|_| self.installation == Installation::Former);
        let release = former.unwrap_or(&job.release);
        let purpose = match (former, &first) {
            (Some(_), _) => " for the upgrade",
            (None, Some(_)) if job.kubernetes.is_some() => " again",
            (None, Some(_)) => " in another cluster",
            (None, None) => "",
        };
        print::note(format!("installing {}{purpose}", release.references()));
        let discovered = RefCell::new(None);
        let complete = async |installed: &Installed<'_>| {
            let target = Box::pin(Discovery { job, release, installed, first: first.as_deref() }.run()).await?;
            let next = first
                .as_deref()
                .filter(|_| former.is_some())
                .map(|first| target.after_upgrade(first, &job.release, job.args.database.entrance.is_some()))
                .transpose()?;
            if let Some(step) = next.as_ref().and_then(scenario_builder::next_password_step) {
                installed.execute(&step).await?;
            }
            let source = ScenarioBuilder { job, release, target: &target, next: next.as_ref() }.of_stage()?;
            if first.is_none() {
                let jobs = common.allowed_jobs(&target).await;
                if job.adopts_fix && !job.earlier.as_ref().is_some_and(|earlier| earlier.has_other_values(&target)) {
                    common.schedule().remove(Event::UPGRADE);
                }
                common.schedule().open(Arc::new(target.clone()), jobs);
            }
            discovered.replace(Some((target, next)));
            Ok(Some(source))
        };
        let try_events = async |stage: &mut Stage<'_>| {
            let (target, next): (Target, Option<Target>) =
                discovered.take().expect("invariant: the discovery comes first");
            Box::pin(self.try_events(stage, &ScenarioBuilder { job, release, target: &target, next: next.as_ref() }))
                .await
        };
        let options = stage::Options {
            kubernetes: job.kubernetes.as_ref(),
            records_volumes: false,
            // Only a signal stops the first installation.
            records_interrupted: first.is_none(),
            seed: SEED,
            allows_privileged: job.allows_privileged,
            shows_setup: first.is_none(),
            watches_events: false,
        };
        let source = scenario_builder::of_installation(job, release);
        let closed = Box::pin(stage::open(&source, options, stop, complete, try_events)).await;
        closed.left_behind.iter().for_each(|cluster| cluster.warn());

        for (event, (number, mut run)) in std::mem::take(&mut self.runs) {
            run.facts.container_logs.clone_from(&closed.container_logs);
            common.keep_if_shown(event, number, &run)?;
        }
        if let Some(run) = &closed.interrupted {
            keep(job, INTERRUPTED_RUN, run)?;
            print::command(format!("report: {}", job.dir.join(INTERRUPTED_RUN).join(PAGE_FILE).display()));
        }
        let Err(mut error) = closed.outcome else { return Ok(()) };
        if common.is_interrupted() {
            error = CliError::refused(INTERRUPTED);
        }
        if let Some(event) = self.present.take() {
            common.schedule().add_undecided(event, &error.message);
            return Ok(());
        }
        match closed.not_started {
            Some(run) => Err(explain(job, &run, error)?),
            None => Err(error),
        }
    }

    async fn try_events(&mut self, stage: &mut Stage<'_>, builder: &ScenarioBuilder<'_>) -> Result<(), CliError> {
        let (common, target) = (self.common, builder.target);
        let (quiet, run) = common.episode(stage, builder, Event::NO_FAULT, None).await?;
        if self.installation == Installation::Former {
            if quiet.status() == Status::PASSED {
                self.try_event(stage, builder, Event::UPGRADE).await?;
            } else {
                let reason = format!("the previous release does not pass without a fault: {}", quiet.case.message);
                let case = if common.job.adopts_fix { Case::not_tried } else { Case::undecided };
                common.schedule().add(Row::new(Event::UPGRADE, target, |name| case(name, &reason)));
            }
            self.is_ready.set(true);
            return Ok(());
        }
        self.is_ready.set(true);
        common.schedule().end_installing();
        if quiet.status() != Status::PASSED {
            self.note_failure_without_fault(quiet, run, target).await;
            // The other clusters may still try the events.
            if self.first.is_some() {
                return Err(CliError::refused(MUST_PASS_QUIETLY));
            }
            common.schedule().give_up(MUST_PASS_QUIETLY);
            return Ok(());
        }
        let has_restarts = run.facts.processes.iter().any(|process| process.attempt > Some(0));
        let wait_ms = target.liveness_deadline.map_or(0, |deadline| deadline.wait_ms(now_ms(), has_restarts));
        if wait_ms > 0 {
            progress(format!(
                "waiting {} to see whether the liveness probes succeed",
                duration::format_ms(wait_ms.next_multiple_of(1_000))
            ))
            .await;
            self.present = Some(Event::NO_FAULT);
            let (quiet, run) = common.episode(stage, builder, Event::NO_FAULT, Some(now_ms() + wait_ms)).await?;
            self.present = None;
            if quiet.status() != Status::PASSED {
                self.note_failure_without_fault(quiet, run, target).await;
                return Ok(());
            }
        }
        loop {
            let Some(event) = common.schedule().next_event() else { return Ok(()) };
            if !self.repeat_earlier_events(stage, builder, event).await? {
                return Ok(());
            }
            loop {
                let began_ms = now_ms();
                if !self.try_event(stage, builder, event).await? {
                    return Ok(());
                }
                let is_quick = now_ms().saturating_sub(began_ms) <= QUICK_MS;
                let may_repeat = common.job.args.times.is_none() && target.pods.protocol.is_some();
                if !(is_quick && may_repeat && common.schedule().has_room_for_quick_run(event)) {
                    break;
                }
            }
        }
    }

    /// Before the first run of an event, repeats the events after which it failed in the check of `--compare`. Returns whether the
    /// installation is still fit for it; otherwise the event waits for the next one.
    async fn repeat_earlier_events(
        &mut self,
        stage: &mut Stage<'_>,
        builder: &ScenarioBuilder<'_>,
        event: Event,
    ) -> Result<bool, CliError> {
        let Some(earlier) = self.common.job.earlier.as_ref().filter(|_| self.common.schedule().is_first_turn(event))
        else {
            return Ok(true);
        };
        for before in earlier.events_before(event) {
            let is_due = before.obstacle(builder.target).is_none() && self.passed.iter().all(|one| one.event != before);
            if is_due && !self.try_event(stage, builder, before).await? {
                self.common.schedule().put_back(event);
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Only the first installation that fails so gets a row.
    async fn note_failure_without_fault(&mut self, mut row: Row, run: Timeline, target: &Target) {
        if row.status() == Status::UNDECIDED {
            row.case.details.push("--selector can leave out pods that are no part of the database".to_owned());
        }
        if let Some(entrance) = target.entrance.as_ref().filter(|_| row.case.kinds().contains(&FailureKind::NoRecovery))
        {
            row.case.details.push(format!(
                "if applications do not write to {}, --entrance names another Service",
                entrance.words()
            ));
        }
        let line = format!("  {}: {}", row.title, row.summary());
        {
            let mut schedule = self.common.schedule();
            if schedule.rows.iter().any(|known| known.event == Event::NO_FAULT) {
                return;
            }
            self.runs.insert(Event::NO_FAULT, (schedule.add(row), run));
        }
        progress(line).await;
    }

    /// Returns whether the installation is fit for another event.
    async fn try_event(
        &mut self,
        stage: &mut Stage<'_>,
        builder: &ScenarioBuilder<'_>,
        event: Event,
    ) -> Result<bool, CliError> {
        self.present = Some(event);
        let waiting = self.common.schedule().waiting();
        progress(format!("trying the {} ({waiting} more to come)", event.title(builder.target))).await;
        let (mut row, run) = self.common.episode(stage, builder, event, None).await?;
        self.present = None;
        if let Some(tried) = row.tried.clone() {
            if row.status() == Status::WRONG && self.passed.iter().any(|one| one.event != event) {
                row.earlier_events =
                    self.passed.iter().map(|one| one.event).filter(|before| *before != event).collect();
                let path = self.common.job.dir.join(format!("{event}-in-sequence.yaml"));
                writing::save_privately(&builder.of_all(&path, &[self.passed.as_slice(), &[tried]].concat())?)?;
                let names = print::some_names(row.earlier_events.iter().map(Event::to_string));
                row.case.details.push(format!(
                    "the installation had passed {names} before; {event}-in-sequence.yaml repeats that, too"
                ));
            } else if self.passed.iter().all(|one| one.event != event) {
                self.passed.push(tried);
            }
        }
        progress(format!("  {}: {}", row.title, row.summary())).await;
        let is_fit = matches!(row.status(), Status::PASSED | Status::NotTried);
        let mut schedule = self.common.schedule();
        let number = schedule.add(row);
        if schedule.shows(event, number) {
            self.runs.insert(event, (number, run));
        }
        Ok(is_fit)
    }
}

/// Plays an event under load, waits for the recovery, and judges the run.
pub(super) async fn episode(
    stage: &mut Stage<'_>,
    builder: &ScenarioBuilder<'_>,
    event: Event,
    quiet_until_ms: Option<u64>,
) -> Result<(Row, Timeline), CliError> {
    stage.begin(&[]).await?;
    tokio::time::sleep(Duration::from_millis(WRITING_MS)).await;
    let (tried, notes) = Box::pin(events::play(stage, builder, event, quiet_until_ms)).await?;
    let rest_ms = if event == Event::NO_FAULT { 0 } else { REST_MS };
    let mut run = stage.finish(builder.of_event(&tried)?, rest_ms).await?;
    run.picked.retain(|name, _| tried.picks.contains(name.as_str()));
    run.note = (!notes.is_empty()).then(|| notes.join("; "));
    let target = builder.next.filter(|_| event == Event::UPGRADE).unwrap_or(builder.target);
    let row = Row::from_run(tried, target, &run)?;
    Ok((row, run))
}

/// Writes the scenario of a run, and keeps the run with its report in the directory `name`.
fn keep(job: &Job, name: &str, run: &Timeline) -> Result<Outcome, CliError> {
    let mut outcome = Outcome::from_kept(run)?.with_config(run, job.args.config);
    outcome.table_page = (!run.never_began).then(|| format!("../{}", report::PAGE_FILE));
    let dir = job.dir.join(name);
    report::write(&outcome, &dir)?;
    run.write(&dir, None).with_context(|| format!("writing {}", dir.display()))?;
    writing::save_privately(&run.source)?;
    Ok(outcome)
}

/// Keeps an installation that has failed. The error gets the output of Helm, and loses the name of the scenario.
fn explain(job: &Job, run: &Timeline, mut error: CliError) -> Result<CliError, CliError> {
    static FAILED: AtomicUsize = AtomicUsize::new(0);
    let name = format!("installation-{}", FAILED.fetch_add(1, Ordering::Relaxed) + 1);
    let outcome = keep(job, &name, run)?;
    let lines: Vec<&str> = outcome.output_of_failed_step().lines().collect();
    let objects = Objects::new(&run.last_objects())?;
    // Helm prints its error, and the verbs of Holdfast return theirs.
    let is_of_helm = !lines.is_empty() && outcome.step_errors().any(|error| error.contains("ended with exit code"));
    if is_of_helm {
        error.message = "the installation has failed".to_owned();
        error.details = lines[lines.len().saturating_sub(OUTPUT_LINES_MAX)..].iter().map(ToString::to_string).collect();
        error.details.extend(failed_hooks(run));
    }
    // The scenario of the installation is not saved, so the place of a step says nothing.
    if let Some((_, reason)) = error.message.split_once(", failed at +").and_then(|(_, rest)| rest.split_once(": ")) {
        error.message = reason.to_owned();
    }
    error.details.extend(operator::statuses(&objects));
    match operator::telling_logs(&objects, run).as_slice() {
        [] if is_of_helm || !error.is_refusal() => {}
        [] => container_logs::print_ends(&run.facts.container_logs),
        logs => container_logs::print_ends(logs),
    }
    print::command(format!("report: {}", job.dir.join(name).join(PAGE_FILE).display()));
    Ok(error)
}
