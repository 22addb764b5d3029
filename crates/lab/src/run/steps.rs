//! Executes the steps of a scenario on a local cluster, and ends their faults.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use cli::commands::fault::{Injector, cluster_view, end_request};
use client::Client;
use console::error::CliError;
use console::{duration, print};
use faults::{Fault, Injection};
use local_cluster::Control;
use tokio::task::{JoinSet, block_in_place};
use tokio::time::Instant;
use trace::facts::StepDone;
use trace::logs::newest_state;
use trace::source::Source;

use super::containers::Containers;
use super::explanation::Explained;
use super::installation;
use super::observations::Observations;
use super::operator::Waiter;
use super::recovery::Watcher;
use crate::report::output;
use crate::report::secrets::{credentials_among, names_secret, values_in_state};
use crate::scenario::archive::Archive;
use crate::scenario::command::StepCommand;
use crate::scenario::step::SETUP;
use crate::scenario::when::{EVENT_POD, Trigger, When};
use crate::scenario::{Place, Scenario, Step};
use crate::verdict::step_writes;

/// A step that begins so much later than planned says when it was planned.
const LATE_MS: u64 = 1_000;
/// Of the output of a step, so many of the last bytes are kept.
const OUTPUT_BYTES_MAX: usize = 32 * 1024;
/// The pause before a step is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The shortest pause between two looks at the faults that end by themselves.
const FAULTS_PAUSE_MS: u64 = 20;
/// Lets a deletion succeed whose first try has timed out. kubectl and Helm have this flag, too.
const IGNORE_NOT_FOUND: &str = "--ignore-not-found";

/// The steps of one run.
#[derive(Clone, Debug)]
pub(super) struct Steps {
    pub(super) client: Client,
    pub(super) dir: PathBuf,
    pub(super) source: Source,
    pub(super) archive: Option<Arc<Archive>>,
    pub(super) containers: Arc<Containers>,
    /// The values of the picks, and whether a step has resolved one again.
    pub(super) picked: BTreeMap<String, String>,
    pub(super) has_picked_again: bool,
    pub(super) seed: u64,
    pub(super) began: Instant,
    /// The beginning of the previous step, from which events count.
    pub(super) previous_ms: u64,
    pub(super) observations: Arc<Observations>,
    /// The name of the pod of the present step's last event.
    pub(super) event_pod: Option<String>,
    pub(super) before: Before,
    /// Whether the output of the steps is printed.
    pub(super) is_shown: bool,
    pub(super) operator: Option<Arc<Waiter>>,
    pub(super) done: Arc<Mutex<Vec<StepDone>>>,
}

impl Steps {
    /// The steps that have been carried out since the last call.
    pub(super) fn take_done(&self) -> Vec<StepDone> {
        std::mem::take(&mut *self.done.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Runs each step when it is due. Ends with the first that fails, unless it may fail.
    pub(super) async fn run(&self, steps: Vec<Step>, watcher: Option<Watcher<'_>>) -> Result<(), CliError> {
        self.clone().run_in_turn(steps, watcher).await
    }

    async fn run_in_turn(mut self, steps: Vec<Step>, watcher: Option<Watcher<'_>>) -> Result<(), CliError> {
        let mut repetitions = JoinSet::<Result<(), CliError>>::new();
        for step in steps {
            while let Some(outcome) = repetitions.try_join_next() {
                outcome.map_err(anyhow::Error::from)??;
            }
            // The steps keep their distances, however long the operator has been away.
            let waited_ms = self.operator.as_ref().map_or(0, |operator| operator.waited_ms());
            tokio::time::sleep_until(
                after(after(self.began, waited_ms), step.at_ms.unwrap_or(0)).max(after(Instant::now(), step.after_ms)),
            )
            .await;
            Box::pin(self.execute(step, watcher, &mut repetitions)).await?;
        }
        repetitions.join_all().await.into_iter().collect()
    }

    /// Executes a step that is due. One with `when: recovers` needs a `watcher`.
    pub(super) async fn execute(
        &mut self,
        step: Step,
        watcher: Option<Watcher<'_>>,
        repetitions: &mut JoinSet<Result<(), CliError>>,
    ) -> Result<(), CliError> {
        self.event_pod = None;
        let step = Box::pin(self.prepare(step, watcher)).await?;
        self.previous_ms = duration::now_ms();
        let Some(step) = step else { return Ok(()) };
        let name = step.name.clone();
        Box::pin(self.run_one(step, repetitions)).await?;
        match name.zip(watcher).filter(|_| self.last_done(|_| true).is_some_and(|done| done.error.is_none())) {
            Some((name, watcher)) => watcher.clients.follow_step(&name).await,
            None => Ok(()),
        }
    }

    /// Resolves the picks of a step, waits for its `when`, and fills in the results. `None` if it has failed, and may.
    async fn prepare(&mut self, mut step: Step, watcher: Option<Watcher<'_>>) -> Result<Option<Step>, CliError> {
        // During a recovery, roles still move.
        let picks_late = step.awaits_recovery();
        if !picks_late && !self.pick_again(&step).await? {
            return Ok(None);
        }
        if self.has_picked_again {
            step = step.refill(&self.cluster(), &self.picked).map_err(CliError::refused)?;
        }
        if !self.wait_for_all(&step, watcher).await? || (picks_late && !self.pick_again(&step).await?) {
            return Ok(None);
        }
        if picks_late || self.event_pod.is_some() {
            step = step.refill_command(&self.cluster(), &self.values()).map_err(CliError::refused)?;
        }
        // It may wait for a state that is over when the operator is at rest, or aim at the moment of an event.
        if !step.has_verb("wait") && !step.has_verb("get") && self.event_pod.is_none() {
            self.let_operator_recover().await?;
        }
        if step.command.injection().is_some_and(changes_a_view) {
            self.let_operator_rest().await?;
        }
        Ok(Some(step))
    }

    /// The value of `--cluster` for the command lines.
    pub(super) fn cluster(&self) -> String {
        self.dir.display().to_string()
    }

    /// The values of the picks, and the pod of the present step's event.
    fn values(&self) -> BTreeMap<String, String> {
        let mut values = self.picked.clone();
        values.extend(self.event_pod.clone().map(|pod| (EVENT_POD.to_owned(), pod)));
        values
    }

    /// Waits for the operator of the scenario, if a fault has just disturbed it. Returns whether one has.
    async fn let_operator_recover(&self) -> Result<bool, CliError> {
        let Some(operator) = &self.operator else { return Ok(false) };
        operator.recovery().await
    }

    /// Waits until the operator has done the work of all steps so far. If it does not come to rest, returns what it does.
    pub(super) async fn let_operator_rest(&self) -> Result<Option<String>, CliError> {
        let Some(operator) = &self.operator else { return Ok(None) };
        operator.rest(self.last_done(|_| true).map_or_else(duration::now_ms, |step| step.at_ms + step.took_ms)).await
    }

    pub(super) fn last_done(&self, fits: impl Fn(&&StepDone) -> bool) -> Option<StepDone> {
        self.done.lock().unwrap_or_else(PoisonError::into_inner).iter().rfind(fits).cloned()
    }

    /// The fault of a step, with a revision in place of the name of an earlier step.
    fn injection_of(&self, step: &Step) -> Result<Option<Injection>, CliError> {
        let mut injection = step.command.injection().cloned();
        if let Some(Injection::Stale { view, at }) = &mut injection
            && let Some(earlier) = self.last_done(|done| Some(done.index) == step.stale_at)
        {
            *at = step_writes::revision_of(&cli::past::read(&self.dir)?, &earlier, &view.kind)?.to_string();
        }
        Ok(injection)
    }

    fn parse(&self, picked: &BTreeMap<String, String>) -> Result<Scenario, CliError> {
        let scenario = Scenario::parse(&self.source, &self.cluster(), picked).map_err(CliError::refused)?;
        if let Some(confinement) = self.archive.as_ref().and_then(|archive| archive.confinement.as_ref()) {
            confinement.check_loads(&scenario)?;
        }
        Ok(scenario)
    }

    /// Resolves the picks with these names, and returns `picked` with their values.
    pub(super) async fn pick(
        &self,
        names: &[String],
        mut picked: BTreeMap<String, String>,
        seed: u64,
        within_ms: Option<u64>,
    ) -> Result<BTreeMap<String, String>, CliError> {
        for (name, pick) in self.parse(&picked)?.picks.only(names).pods {
            let refusal = |error: CliError| CliError { message: format!("pick: {name}: {}", error.message), ..error };
            let pod = pick.resolve(&self.client, &self.containers, &picked, seed, within_ms).await.map_err(refusal)?;
            picked.insert(name, pod);
        }
        // A selector may name a picked pod.
        let picks = self.parse(&picked)?.picks.only(names);
        let status = Control::connect(&self.dir).await?.status().await?;
        let mut view = cluster_view::look(&self.client, &status, &picks.selectors(), seed).await?;
        picked.extend(picks.resolve(&mut view).map_err(CliError::refused)?);
        for (name, value) in picked.iter().filter(|(name, _)| names.contains(name)) {
            print::note(format!("{name} is {value}"));
        }
        Ok(picked)
    }

    /// Returns whether the step is to be executed.
    async fn pick_again(&mut self, step: &Step) -> Result<bool, CliError> {
        if step.picks.is_empty() {
            return Ok(true);
        }
        self.let_operator_recover().await?;
        let seed = Step::seed(step.place.index, 0, self.seed);
        match Box::pin(self.pick(&step.picks, self.picked.clone(), seed, Some(step.within_ms))).await {
            Ok(picked) => {
                self.picked = picked;
                self.has_picked_again = true;
                Ok(true)
            }
            Err(error) => {
                self.note(step.place, duration::now_ms(), Vec::new(), String::new(), Some(&error));
                self.fail(step.place, step.may_fail, error, None).await.map(|()| false)
            }
        }
    }

    /// Returns whether the step is to be executed.
    async fn wait_for_all(&mut self, step: &Step, watcher: Option<Watcher<'_>>) -> Result<bool, CliError> {
        let mut until = after(Instant::now(), step.within_ms);
        for when in &step.when {
            if matches!(when.trigger, Trigger::Recovery) {
                self.before.wait_for_ends(&self.dir).await?;
                until = after(Instant::now(), step.within_ms);
            }
            let mut waited = self.wait_for(when, watcher, until).await;
            if waited.is_err() && self.let_operator_recover().await? {
                until = after(Instant::now(), step.within_ms);
                waited = self.wait_for(when, watcher, until).await;
            }
            if let Err(error) = waited {
                self.note(step.place, duration::now_ms(), Vec::new(), String::new(), Some(&error));
                let explained = when.condition().map(|asked| Explained::of(&asked.command));
                return self.fail(step.place, step.may_fail, error, explained).await.map(|()| false);
            }
        }
        Ok(true)
    }

    async fn wait_for(&mut self, when: &When, watcher: Option<Watcher<'_>>, until: Instant) -> Result<(), CliError> {
        match &when.trigger {
            Trigger::Condition(asked) => asked.wait(&self.client, until).await,
            Trigger::Event(event) => {
                let waiting = event.wait(&self.observations, self.previous_ms, &self.client, &self.dir);
                let waited = tokio::time::timeout_at(until, waiting).await;
                let pod = waited.map_err(|_| CliError::refused(format!("timed out: {}", when.text)))??;
                self.event_pod = pod.rsplit('/').next().map(str::to_owned);
                Ok(())
            }
            Trigger::Write => tokio::time::timeout_at(until, self.observations.next_write())
                .await
                .map_err(|_| CliError::refused("timed out: no write was acknowledged")),
            Trigger::Settled => {
                let within = until.saturating_duration_since(Instant::now()).as_secs_f64().ceil() as u64;
                Box::pin(installation::wait_until_settled(self, within.saturating_mul(1_000))).await
            }
            Trigger::Recovery => {
                let mut watcher = watcher.expect("invariant: a run with such a step has a baseline");
                watcher.healed_ms = duration::now_ms();
                Box::pin(watcher.wait_until_back(until)).await
            }
        }
    }

    async fn run_one(&self, step: Step, repetitions: &mut JoinSet<Result<(), CliError>>) -> Result<(), CliError> {
        let (place, may_fail, text) = (step.place, step.may_fail, step.text());
        let late =
            step.at_ms.filter(|at_ms| step.when.is_empty() && at_ms.saturating_add(LATE_MS) <= self.elapsed_ms());
        match late {
            // The command may have passwords, and the progress of a stage is often kept in the log of a job.
            _ if place.field == SETUP && !self.is_shown => {}
            _ if place.field == SETUP => print::note(format!("setup: {text}")),
            Some(at_ms) => self.announce(&format!("{text} (planned for +{})", duration::format_ms(at_ms))),
            None => self.announce(&text),
        }
        // The refusal of a fault has its own reason and hint, and the state of its target adds nothing.
        let explained = step.command.injection().is_none().then(|| Explained::of(&step.command));
        let injection = match self.injection_of(&step) {
            Ok(injection) => injection,
            Err(error) => {
                self.note(place, duration::now_ms(), Vec::new(), String::new(), Some(&error));
                return self.fail(place, may_fail, error, None).await;
            }
        };
        let outcome = if let Some(injection) = &injection {
            let namespace = step.command.globals.namespace().to_owned();
            let (steps, repeated, first, timing) =
                (self.clone(), injection.clone(), Instant::now(), injection.repetition());
            let outcome = self.inject(injection, &namespace, place, 0).await;
            let repeating = Box::pin(async move {
                for round in 1..timing.times.unwrap_or(1) {
                    tokio::time::sleep(repeated.pause_before(round, first.elapsed())).await;
                    steps.announce(&format!("{text} (time {})", round + 1));
                    if let Err(error) = steps.inject(&repeated, &namespace, place, round).await {
                        steps.fail(place, may_fail, error, None).await?;
                    }
                }
                Ok::<(), CliError>(())
            });
            let is_shown = self.is_shown;
            repetitions.spawn(async move { print::recording(repeating, 0, is_shown).await.0 });
            outcome
        } else {
            self.run_command(step).await
        };
        match outcome {
            Ok(()) => Ok(()),
            Err(error) => self.fail(place, may_fail, error, explained).await,
        }
    }

    /// Carries out a step that is no fault, as often as it may be tried. Only the output of the last try is shown.
    async fn run_command(&self, mut step: Step) -> Result<(), CliError> {
        if step.has_verb("get") && names_secret(&step) {
            // The watch of the run may not have received the newest Secrets yet.
            output::learn(credentials_among(values_in_state(&*block_in_place(|| newest_state(&self.dir))?)));
        }
        let is_deletion = step.has_verb("delete") || step.has_verb("uninstall");
        let (at_ms, mut began, mut command) = (duration::now_ms(), Instant::now(), step.command);
        loop {
            let running = Box::pin(command.run(&step.words, (&self.dir, self.source.dir()), self.archive.as_deref()));
            let running = within(step.timeout_ms.or(step.retry_ms), running);
            let (code, output) =
                print::recording(running, OUTPUT_BYTES_MAX, self.is_shown && step.retry_ms.is_none()).await;
            let outcome = code.and_then(|code| match (code, &step.prints) {
                (1.., _) => Err(CliError::refused(format!("the command ended with exit code {code}"))),
                (0, Some(text)) if !output.contains(text) => {
                    Err(CliError::refused(format!("the command did not print {text:?}")))
                }
                (0, _) => Ok(()),
            });
            if outcome.is_err() && self.let_operator_recover().await? {
                print::note("the operator was unavailable, so the step is retried");
                began = Instant::now();
                if is_deletion && !step.words.iter().any(|word| word.starts_with(IGNORE_NOT_FOUND)) {
                    step.words.push(IGNORE_NOT_FOUND.to_owned());
                }
            } else if outcome.is_ok() || Duration::from_millis(step.retry_ms.unwrap_or(0)) <= began.elapsed() {
                step.retry_ms.iter().for_each(|_| print::data(output.as_bytes()));
                self.note(step.place, at_ms, Vec::new(), output, outcome.as_ref().err());
                return outcome;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
            let again = StepCommand::of(&step.words, &self.cluster());
            command = again.map_err(CliError::refused)?;
        }
    }

    async fn inject(&self, injection: &Injection, namespace: &str, place: Place, round: u32) -> Result<(), CliError> {
        let (by, at_ms) = (place.as_caller(&self.source), duration::now_ms());
        let injector = Injector { dir: &self.dir, namespace, by: &by };
        let outcome = injector.inject(injection, Step::seed(place.index, round, self.seed)).await;
        let resolved = outcome.as_ref().map(|injected| injected.resolved.clone()).unwrap_or_default();
        self.note(place, at_ms, resolved, String::new(), outcome.as_ref().err());
        outcome.map(|injected| injected.print())
    }

    async fn fail(
        &self,
        place: Place,
        may_fail: bool,
        error: CliError,
        explained: Option<Explained>,
    ) -> Result<(), CliError> {
        if may_fail {
            print::note(format!("the step failed, which the scenario allows: {error}"));
            return Ok(());
        }
        let at = duration::format_ms(self.elapsed_ms());
        // The objects are explained now, because their state changes as soon as the faults end.
        let reasons = match explained {
            Some(explained) => explained.explain(&self.client).await,
            None => String::new(),
        };
        let message = format!("{place}, failed at +{at}: {}{reasons}", error.message);
        Err(CliError { message, hint: error.hint.filter(|_| reasons.is_empty()), ..error })
    }

    fn announce(&self, text: &str) {
        print::note(format!("+{} {text}", duration::format_ms(self.elapsed_ms())));
    }

    fn note(&self, place: Place, at_ms: u64, resolved: Vec<String>, output: String, error: Option<&CliError>) {
        let (took_ms, error) = (duration::now_ms().saturating_sub(at_ms), error.map(ToString::to_string));
        let picked = if self.has_picked_again || self.event_pod.is_some() { self.values() } else { BTreeMap::new() };
        let done = StepDone { index: place.index, at_ms, took_ms, resolved, error, output, picked };
        self.done.lock().unwrap_or_else(PoisonError::into_inner).push(done);
    }

    fn elapsed_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

fn after(from: Instant, ms: u64) -> Instant {
    from.checked_add(Duration::from_millis(ms)).unwrap_or(from)
}

/// Whether a command begins or ends a lasting fault of an account.
fn changes_a_view(injection: &Injection) -> bool {
    matches!(injection, Injection::Stale { .. } | Injection::Lag(_) | Injection::Down(_) | Injection::Isolate(_))
        || injection.heals_account()
}

async fn within(limit_ms: Option<u64>, command: impl Future<Output = Result<u8, CliError>>) -> Result<u8, CliError> {
    let Some(limit_ms) = limit_ms else { return command.await };
    let late = |_| CliError::refused(format!("the command did not end within {}", duration::format_ms(limit_ms)));
    tokio::time::timeout(Duration::from_millis(limit_ms), command).await.map_err(late)?
}

/// The faults from before the run. All others belong to the scenario.
#[derive(Clone, Debug, Default)]
pub(super) struct Before {
    pub(super) faults: BTreeSet<u64>,
}

impl Before {
    async fn of_scenario(&self, control: &mut Control) -> Result<Vec<Fault>, CliError> {
        let faults = control.status().await?.faults;
        Ok(faults.into_iter().filter(|fault| !self.faults.contains(&fault.id)).collect())
    }

    /// Waits until the faults of the scenario that have a time have ended.
    pub(super) async fn wait_for_ends(&self, dir: &Path) -> Result<(), CliError> {
        let mut control = Control::connect(dir).await?;
        let mut is_said = false;
        loop {
            let faults = self.of_scenario(&mut control).await?;
            let timed: Vec<&Fault> = faults.iter().filter(|fault| fault.until_ms.is_some()).collect();
            let Some(next_ms) = timed.iter().filter_map(|fault| fault.until_ms).min() else { return Ok(()) };
            if !is_said {
                let last_ms = timed.iter().filter_map(|fault| fault.until_ms).max().unwrap_or(next_ms);
                let left = duration::format_ms(last_ms.saturating_sub(duration::now_ms()));
                let kinds: Vec<String> = timed.iter().map(|fault| fault.kind.to_string()).collect();
                print::note(format!("waiting {left} for the end of: {}", kinds.join("; ")));
                is_said = true;
            }
            let pause_ms = next_ms.saturating_sub(duration::now_ms()).max(FAULTS_PAUSE_MS);
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        }
    }

    /// Ends the faults of the scenario. First those of links and disks, so that the processes that are started reach the others.
    pub(super) async fn end_others(&self, dir: &Path) -> Result<(), CliError> {
        let mut control = Control::connect(dir).await?;
        loop {
            let faults = self.of_scenario(&mut control).await?;
            let Some(fault) = faults.into_iter().min_by_key(|fault| (fault.kind.stopped().is_some(), fault.id)) else {
                return Ok(());
            };
            if let Err(error) = control.ask(&end_request(&fault)).await {
                // It may have ended by itself meanwhile.
                let is_left = self.of_scenario(&mut control).await?.iter().any(|left| left.id == fault.id);
                if is_left {
                    return Err(error.into());
                }
            }
        }
    }
}
