//! Executes the steps of a scenario, and ends their faults.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use console::error::CliError;
use console::{duration, print};
use faults::{Fault, Injection};
use report::output;
use report::secrets::{credentials_among, values_in_objects};
use scenario::action::Action;
use scenario::archive::Archive;
use scenario::step::SETUP;
use scenario::when::{EVENT_POD, Trigger, When};
use scenario::{Place, Scenario, Step};
use timeline::facts::StepDone;
use timeline::source::Source;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::ending::wait_for_condition;
use crate::observations::Observations;
use crate::operator::Waiter;
use crate::recovery::Watcher;
use crate::{Cluster, FaultRequest, events, installation, now_ms, picking};

/// A step that begins this much later than planned prints its planned time.
const LATE_MS: u64 = 1_000;
/// How many of the last bytes of a step's output are kept.
const OUTPUT_BYTES_MAX: usize = 32 * 1024;
/// The pause before a step is tried again.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The minimum interval between polls while waiting for timed faults to end.
const FAULTS_PAUSE_MS: u64 = 20;
/// Lets a retried deletion succeed if the timed-out first attempt already deleted the object. kubectl and Helm have this flag, too.
const IGNORE_NOT_FOUND: &str = "--ignore-not-found";

/// The interpreter of the steps of one run.
#[derive(Clone, Debug)]
pub(crate) struct Steps {
    pub(crate) cluster: Arc<dyn Cluster>,
    pub(crate) source: Source,
    pub(crate) archive: Option<Arc<Archive>>,
    /// The values of the picks, and whether a step has resolved one again.
    pub(crate) picked: BTreeMap<String, String>,
    pub(crate) has_picked_again: bool,
    pub(crate) seed: u64,
    pub(crate) began: Instant,
    /// When the previous step began. Only events since then can trigger the next step.
    pub(crate) previous_ms: u64,
    pub(crate) observations: Arc<Observations>,
    /// The name of the pod in which the current step's last event occurred.
    pub(crate) event_pod: Option<String>,
    /// Whether the output of the steps is printed.
    pub(crate) is_shown: bool,
    pub(crate) operator: Option<Arc<Waiter>>,
    pub(crate) done: Arc<Mutex<Vec<StepDone>>>,
}

impl Steps {
    /// The steps that have been carried out since the last call.
    pub(crate) fn take_done(&self) -> Vec<StepDone> {
        std::mem::take(&mut *self.done.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Runs each step when it is due. Stops at the first failed step that does not have `mayFail`.
    pub(crate) async fn run(&self, steps: Vec<Step>, watcher: Option<Watcher<'_>>) -> Result<(), CliError> {
        self.clone().run_in_turn(steps, watcher).await
    }

    async fn run_in_turn(mut self, steps: Vec<Step>, watcher: Option<Watcher<'_>>) -> Result<(), CliError> {
        let mut repetitions = JoinSet::<Result<(), CliError>>::new();
        for step in steps {
            while let Some(outcome) = repetitions.try_join_next() {
                outcome.map_err(anyhow::Error::from)??;
            }
            // Shift the steps by the time spent waiting for the operator, so that they keep their spacing.
            let waited_ms = self.operator.as_ref().map_or(0, |operator| operator.waited_ms());
            tokio::time::sleep_until(
                after(after(self.began, waited_ms), step.at_ms.unwrap_or(0)).max(after(Instant::now(), step.after_ms)),
            )
            .await;
            Box::pin(self.execute(step, watcher, &mut repetitions)).await?;
        }
        repetitions.join_all().await.into_iter().collect()
    }

    /// Executes a step that is due. A step with `when: recovers` needs a `watcher`.
    pub(crate) async fn execute(
        &mut self,
        step: Step,
        watcher: Option<Watcher<'_>>,
        repetitions: &mut JoinSet<Result<(), CliError>>,
    ) -> Result<(), CliError> {
        self.event_pod = None;
        let step = Box::pin(self.prepare(step, watcher)).await?;
        self.previous_ms = now_ms();
        let Some(step) = step else { return Ok(()) };
        let name = step.name.clone();
        Box::pin(self.run_one(step, repetitions)).await?;
        match name.zip(watcher).filter(|_| self.last_done(|_| true).is_some_and(|done| done.error.is_none())) {
            Some((name, watcher)) => watcher.clients.follow_step(&name).await,
            None => Ok(()),
        }
    }

    /// Resolves a step's picks, waits for its `when`, and substitutes the results into it. Returns `None` if any of this fails and
    /// the step has `mayFail`.
    async fn prepare(&mut self, mut step: Step, watcher: Option<Watcher<'_>>) -> Result<Option<Step>, CliError> {
        // Roles can still change during a recovery, so a step that waits for one resolves its picks afterwards.
        let picks_late = step.awaits_recovery();
        if !picks_late && !self.pick_again(&step).await? {
            return Ok(None);
        }
        if self.has_picked_again {
            step = step.refill(&self.picked)?;
        }
        if !self.wait_for_all(&step, watcher).await? || (picks_late && !self.pick_again(&step).await?) {
            return Ok(None);
        }
        if picks_late || self.event_pod.is_some() {
            step = step.refill_command(&self.values())?;
        }
        // Do not wait before a step that reads a transient state, or that is timed by an event.
        if !step.has_verb("wait") && !step.has_verb("get") && self.event_pod.is_none() {
            self.let_operator_recover().await?;
        }
        if step.action.injection().is_some_and(changes_a_view) {
            self.let_operator_rest().await?;
        }
        Ok(Some(step))
    }

    /// Returns the values to substitute into a step: the picks, and the event's pod if an event has triggered the step.
    fn values(&self) -> BTreeMap<String, String> {
        let mut values = self.picked.clone();
        values.extend(self.event_pod.clone().map(|pod| (EVENT_POD.to_owned(), pod)));
        values
    }

    /// Waits for the scenario's operator if a fault has just disturbed it. Returns whether it had to wait.
    async fn let_operator_recover(&self) -> Result<bool, CliError> {
        let Some(operator) = &self.operator else { return Ok(false) };
        operator.recovery().await
    }

    /// Waits until the operator has processed all steps so far. If it does not become idle, returns a description of its activity.
    pub(crate) async fn let_operator_rest(&self) -> Result<Option<String>, CliError> {
        let Some(operator) = &self.operator else { return Ok(None) };
        operator.rest(self.last_done(|_| true).map_or_else(now_ms, |step| step.at_ms + step.took_ms)).await
    }

    pub(crate) fn last_done(&self, fits: impl Fn(&&StepDone) -> bool) -> Option<StepDone> {
        self.done.lock().unwrap_or_else(PoisonError::into_inner).iter().rfind(fits).cloned()
    }

    pub(crate) fn parse(&self, picked: &BTreeMap<String, String>) -> Result<Scenario, CliError> {
        self.confine(
            Scenario::parse(&self.source, picked).map_err(|error| CliError::in_file(&self.source.path, error))?,
        )
    }

    /// Rejects the scenario if it has a load that the archive's confinement forbids.
    fn confine(&self, scenario: Scenario) -> Result<Scenario, CliError> {
        if let Some(confinement) = self.archive.as_ref().and_then(|archive| archive.confinement.as_ref()) {
            confinement.check_loads(&scenario)?;
        }
        Ok(scenario)
    }

    /// Resolves the picks with these names, and returns `picked` with their values.
    pub(crate) async fn pick(
        &self,
        names: &[String],
        mut picked: BTreeMap<String, String>,
        seed: u64,
        within_ms: Option<u64>,
    ) -> Result<BTreeMap<String, String>, CliError> {
        let parse = |picked: &_| self.confine(Scenario::parse(&self.source, picked)?);
        for (name, pick) in parse(&picked)?.picks.only(names).pods {
            let refusal = |error: CliError| CliError { message: format!("pick: {name}: {}", error.message), ..error };
            let pod = picking::resolve(&pick, &*self.cluster, &picked, seed, within_ms).await.map_err(refusal)?;
            picked.insert(name, pod);
        }
        // A selector may name a picked pod.
        let picks = parse(&picked)?.picks.only(names);
        let mut view = self.cluster.view(&picks.selectors(), seed).await?;
        picked.extend(picks.resolve(&mut view)?);
        for (name, value) in picked.iter().filter(|(name, _)| names.contains(name)) {
            print::note(format!("{name} is {value}"));
        }
        Ok(picked)
    }

    /// Resolves the step's picks again. Returns whether the step should be executed.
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
                self.note(step.place, now_ms(), Vec::new(), String::new(), Some(&error));
                self.fail(step.place, step.may_fail, error).map(|()| false)
            }
        }
    }

    /// Waits for each trigger in the step's `when`. Returns whether the step should be executed.
    async fn wait_for_all(&mut self, step: &Step, watcher: Option<Watcher<'_>>) -> Result<bool, CliError> {
        let mut until = after(Instant::now(), step.within_ms);
        for when in &step.when {
            if matches!(when.trigger, Trigger::Recovery) {
                self.wait_for_timed_faults().await?;
                until = after(Instant::now(), step.within_ms);
            }
            let mut waited = self.wait_for(when, watcher, until).await;
            if waited.is_err() && self.let_operator_recover().await? {
                until = after(Instant::now(), step.within_ms);
                waited = self.wait_for(when, watcher, until).await;
            }
            if let Err(error) = waited {
                self.note(step.place, now_ms(), Vec::new(), String::new(), Some(&error));
                let failed = self.fail(step.place, step.may_fail, error);
                return self.explain(failed, when.condition().map(|asked| &asked.action)).await.map(|()| false);
            }
        }
        Ok(true)
    }

    async fn wait_for(&mut self, when: &When, watcher: Option<Watcher<'_>>, until: Instant) -> Result<(), CliError> {
        match &when.trigger {
            Trigger::Condition(asked) => wait_for_condition(&*self.cluster, asked, until).await,
            Trigger::Event(event) => {
                let waiting = events::wait(event, &self.observations, self.previous_ms, &*self.cluster);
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
                Box::pin(installation::wait_until_settled(&*self.cluster, within.saturating_mul(1_000))).await
            }
            Trigger::Recovery => {
                let mut watcher = watcher.expect("invariant: a run with such a step has a baseline");
                watcher.healed_ms = now_ms();
                Box::pin(watcher.wait_until_back(until)).await
            }
        }
    }

    async fn run_one(&self, mut step: Step, repetitions: &mut JoinSet<Result<(), CliError>>) -> Result<(), CliError> {
        let (place, may_fail, text) = (step.place, step.may_fail, step.text());
        let late =
            step.at_ms.filter(|at_ms| step.when.is_empty() && at_ms.saturating_add(LATE_MS) <= self.elapsed_ms());
        match late {
            // Do not print the setup command: it may contain passwords, and a stage's output often ends up in a CI log.
            _ if place.field == SETUP && !self.is_shown => {}
            _ if place.field == SETUP => print::note(format!("setup: {text}")),
            Some(at_ms) => self.announce(&format!("{text} (planned for +{})", duration::format_ms(at_ms))),
            None => self.announce(&text),
        }
        let outcome = if let Some(injection) = step.action.injection() {
            let namespace = step.action.globals.namespace().to_owned();
            let stale_at = self.last_done(|done| Some(done.index) == step.stale_at);
            let (steps, repeated, first, timing) =
                (self.clone(), injection.clone(), Instant::now(), injection.repetition());
            let outcome = self.inject(injection, &namespace, stale_at.as_ref(), place, 0).await;
            let repeating = Box::pin(async move {
                for round in 1..timing.times.unwrap_or(1) {
                    tokio::time::sleep(repeated.pause_before(round, first.elapsed())).await;
                    steps.announce(&format!("{text} (time {})", round + 1));
                    if let Err(error) = steps.inject(&repeated, &namespace, stale_at.as_ref(), place, round).await {
                        steps.fail(place, may_fail, error)?;
                    }
                }
                Ok::<(), CliError>(())
            });
            let is_shown = self.is_shown;
            repetitions.spawn(async move { print::recording(repeating, 0, is_shown).await.0 });
            outcome
        } else {
            self.run_command(&mut step).await
        };
        match outcome {
            Ok(()) => Ok(()),
            // A rejected fault has its own reason and hint, so the state of its target is not added.
            Err(error) if step.action.injection().is_some() => self.fail(place, may_fail, error),
            // Describe the objects now, because their state changes as soon as the faults end.
            Err(error) => self.explain(self.fail(place, may_fail, error), Some(&step.action)).await,
        }
    }

    /// Executes a step that injects no fault, retrying as the step allows. Only the output of the last attempt is shown.
    async fn run_command(&self, step: &mut Step) -> Result<(), CliError> {
        if step.has_verb("get") && step.names_secret() {
            // The watch of the run may not have received the newest Secrets yet.
            output::learn(credentials_among(values_in_objects(&self.cluster.objects()?)));
        }
        let is_deletion = step.has_verb("delete") || step.has_verb("uninstall");
        let (at_ms, mut began) = (now_ms(), Instant::now());
        loop {
            let running = self.cluster.execute(&step.action);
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
                    step.action = Action::parse_words(&step.words)?;
                }
            } else if outcome.is_ok() || Duration::from_millis(step.retry_ms.unwrap_or(0)) <= began.elapsed() {
                step.retry_ms.iter().for_each(|_| print::data(output.as_bytes()));
                self.note(step.place, at_ms, Vec::new(), output, outcome.as_ref().err());
                return outcome;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn inject(
        &self,
        injection: &Injection,
        namespace: &str,
        stale_at: Option<&StepDone>,
        place: Place,
        round: u32,
    ) -> Result<(), CliError> {
        let (by, at_ms) = (place.as_caller(&self.source), now_ms());
        let seed = Step::seed(place.index, round, self.seed);
        let outcome = self.cluster.inject(FaultRequest { injection, namespace, by: &by, seed, stale_at }).await;
        self.note(place, at_ms, outcome.clone().unwrap_or_default(), String::new(), outcome.as_ref().err());
        outcome.map(drop)
    }

    /// Returns the error of a failed step, with its position and time. If `may_fail` is set, only prints the error.
    fn fail(&self, place: Place, may_fail: bool, error: CliError) -> Result<(), CliError> {
        if may_fail {
            print::note(format!("the step failed, which the scenario allows: {error}"));
            return Ok(());
        }
        let at = duration::format_ms(self.elapsed_ms());
        Err(CliError { message: format!("{place}, failed at +{at}: {}", error.message), ..error })
    }

    /// If `outcome` is an error, appends why the objects named in `action` are in their current state.
    async fn explain(&self, outcome: Result<(), CliError>, action: Option<&Action>) -> Result<(), CliError> {
        let (Err(error), Some(action)) = (&outcome, action) else { return outcome };
        let (reasons, error) = (self.cluster.explain(action).await, error.clone());
        Err(CliError { message: error.message + &reasons, hint: error.hint.filter(|_| reasons.is_empty()), ..error })
    }

    pub(crate) fn announce(&self, text: &str) {
        print::note(format!("+{} {text}", duration::format_ms(self.elapsed_ms())));
    }

    fn note(&self, place: Place, at_ms: u64, resolved: Vec<String>, output: String, error: Option<&CliError>) {
        let (took_ms, error) = (now_ms().saturating_sub(at_ms), error.map(ToString::to_string));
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

/// Whether a command starts or ends an ongoing fault of a service account: stale, lag, down or isolate.
fn changes_a_view(injection: &Injection) -> bool {
    matches!(injection, Injection::Stale { .. } | Injection::Lag(_) | Injection::Down(_) | Injection::Isolate(_))
        || injection.heals_account()
}

async fn within(limit_ms: Option<u64>, command: impl Future<Output = Result<u8, CliError>>) -> Result<u8, CliError> {
    let Some(limit_ms) = limit_ms else { return command.await };
    let late = |_| CliError::refused(format!("the command did not end within {}", duration::format_ms(limit_ms)));
    tokio::time::timeout(Duration::from_millis(limit_ms), command).await.map_err(late)?
}

impl Steps {
    /// Waits until every fault that has a duration has ended.
    pub(crate) async fn wait_for_timed_faults(&self) -> Result<(), CliError> {
        let mut is_said = false;
        loop {
            let faults = self.cluster.active_faults().await?;
            let timed: Vec<&Fault> = faults.iter().filter(|fault| fault.until_ms.is_some()).collect();
            let Some(next_ms) = timed.iter().filter_map(|fault| fault.until_ms).min() else { return Ok(()) };
            if !is_said {
                let last_ms = timed.iter().filter_map(|fault| fault.until_ms).max().unwrap_or(next_ms);
                let left = duration::format_ms(last_ms.saturating_sub(now_ms()));
                let kinds: Vec<String> = timed.iter().map(|fault| fault.kind.to_string()).collect();
                print::note(format!("waiting {left} for the end of: {}", kinds.join("; ")));
                is_said = true;
            }
            let pause_ms = next_ms.saturating_sub(now_ms()).max(FAULTS_PAUSE_MS);
            tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        }
    }

    /// Ends the scenario's faults. Network and disk faults end first, so that restarted processes can reach their peers.
    pub(crate) async fn end_faults(&self) -> Result<(), CliError> {
        loop {
            let faults = self.cluster.active_faults().await?;
            let Some(fault) = faults.into_iter().min_by_key(|fault| (fault.kind.stopped().is_some(), fault.id)) else {
                return Ok(());
            };
            if let Err(error) = self.cluster.heal(&fault).await {
                // The fault may have expired in the meantime.
                let is_left = self.cluster.active_faults().await?.iter().any(|left| left.id == fault.id);
                if is_left {
                    return Err(error);
                }
            }
        }
    }
}
