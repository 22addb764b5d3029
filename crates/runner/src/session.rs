//! The state of a run from the start of its setup until it is recorded as a timeline.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use console::duration;
use console::error::CliError;
use scenario::archive::Archive;
use scenario::{Scenario, Step};
use timeline::facts::{Facts, StepDone};
use timeline::source::Source;
use timeline::{Inputs, Snapshot, Timeline};
use tokio::time::Instant;

use crate::container_logs::Collector;
use crate::installation::unless_refused;
use crate::installed::Installed;
use crate::steps::Steps;
use crate::{Cluster, now_ms};

/// If the machine's clock jumps by more than this, the run's verdict is undecided.
const CLOCK_JUMP_MAX: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default)]
pub struct RunOptions {
    pub source: Source,
    pub inputs: Inputs,
    pub seed: u64,
    /// The archive that has the scenario.
    pub archive: Option<Arc<Archive>>,
    /// Whether the steps come in episodes, and so are not known beforehand. Their output is not printed.
    pub has_episodes: bool,
    /// Whether the steps of episodes may wait for log lines, container starts and roles. Watching for those costs processor time.
    pub watches_events: bool,
}

/// The runner's record of a run or an episode. The cluster adds its own data in [`Cluster::record`].
#[derive(Debug, Default)]
pub struct RunState {
    pub picked: BTreeMap<String, String>,
    /// The beginning of the setup.
    pub setup_ms: u64,
    /// The start of the period that the timeline covers.
    pub since_ms: u64,
    /// The objects at about `since_ms`. `None` until the setup is over.
    pub first_objects: Option<Snapshot>,
    /// `None` if the run has not got as far as its first step.
    pub objects_before_steps: Option<Snapshot>,
    pub facts: Facts,
    /// The error of a step or a load.
    pub failure: Option<CliError>,
    /// The error that kept the run from being executed.
    pub abort: Option<CliError>,
}

impl RunState {
    /// A run that begins now.
    pub fn new() -> Self {
        let now_ms = now_ms();
        Self {
            setup_ms: now_ms,
            since_ms: now_ms,
            facts: Facts { began_ms: now_ms, ..Facts::default() },
            ..Self::default()
        }
    }

    /// Builds the timeline. `complete` adds the cluster's part; if that fails, the run counts as aborted.
    pub fn record(
        &mut self,
        options: &RunOptions,
        complete: impl FnOnce(&mut Timeline, &mut Self) -> Result<(), CliError>,
    ) -> Timeline {
        let mut timeline = Timeline {
            source: options.source.clone(),
            picked: self.picked.clone(),
            seed: options.seed,
            facts: std::mem::take(&mut self.facts),
            never_began: self.objects_before_steps.is_none(),
            inputs: options.inputs.clone(),
            ..Timeline::default()
        };
        timeline.facts.ended_ms = timeline.facts.ended_ms.max(timeline.facts.began_ms);
        if let Err(error) = complete(&mut timeline, self) {
            self.abort.get_or_insert(error);
        }
        // After a jump, new processes and the logs of containers have times that do not match the earlier ones.
        let jump = fault_hooks::clock_jump();
        if jump > CLOCK_JUMP_MAX {
            self.failure = Some(CliError::refused(format!(
                "the machine was suspended, or its clock has jumped, by {}; start the command again",
                duration::format_ms(jump.as_millis() as u64)
            )));
        }
        let failure = self.abort.as_ref().or(self.failure.as_ref());
        timeline.failure =
            failure.map(|error| [std::slice::from_ref(&error.message), &error.details].concat().join("; "));
        timeline
    }
}

/// The parts of a run that exist from its setup on: the step interpreter and the log collector.
#[derive(Debug)]
pub struct Session {
    pub options: RunOptions,
    pub(crate) steps: Steps,
    pub(crate) logs: Collector,
    /// Whether a step may wait for an event.
    pub(crate) has_events: bool,
}

impl Session {
    /// Starts to collect the logs of containers. `plan` is the scenario before its picks are resolved.
    pub fn new(cluster: Arc<dyn Cluster>, plan: &Scenario, options: RunOptions) -> Self {
        let steps = Steps {
            cluster: Arc::clone(&cluster),
            source: options.source.clone(),
            archive: options.archive.clone(),
            picked: BTreeMap::new(),
            has_picked_again: false,
            seed: options.seed,
            began: Instant::now(),
            previous_ms: 0,
            observations: Arc::default(),
            event_pod: None,
            is_shown: !options.has_episodes,
            operator: None,
            done: Arc::default(),
        };
        let has_events = options.watches_events || plan.steps.iter().any(|step| step.events().next().is_some());
        let logs = Collector::start(cluster, now_ms(), has_events.then(|| Arc::clone(&steps.observations)));
        Self { options, steps, logs, has_events }
    }

    /// Executes `setup`, and resolves the picks into `picked`. A pick may depend on the setup, so it is resolved as late as possible.
    pub async fn set_up(&self, plan: &Scenario, picked: &mut BTreeMap<String, String>) -> Result<(), CliError> {
        let run =
            async |steps: Vec<Step>| Box::pin(self.steps.run(steps, None)).await.map_err(|error| self.in_file(error));
        let early = plan.setup.iter().take_while(|step| !plan.picks.are_in(&step.template)).count();
        let first = run(self.steps.parse(picked)?.setup.drain(..early).collect());
        // Only episodes fail early when admission rejects a pod. In a user's scenario, a later step may remove the cause.
        if self.options.has_episodes { unless_refused(&*self.steps.cluster, first).await } else { first.await }?;
        let found = self.pick_all(plan).await.map_err(|error| self.in_file(error))?;
        let last = self.steps.parse(&found)?.setup.split_off(early);
        *picked = found;
        run(last).await
    }

    async fn pick_all(&self, plan: &Scenario) -> Result<BTreeMap<String, String>, CliError> {
        let names: Vec<String> = plan.picks.names().cloned().collect();
        Box::pin(self.steps.pick(&names, BTreeMap::new(), self.options.seed, plan.ready_ms)).await
    }

    /// The steps of the setup so far.
    pub fn take_setup(&self) -> Vec<StepDone> {
        self.steps.take_done()
    }

    pub const fn installed<'a>(&'a self, plan: &'a Scenario) -> Installed<'a> {
        Installed { scenario: plan, steps: &self.steps }
    }

    /// Switches to another scenario, and returns the values of its picks. Its setup must describe the cluster's current state.
    pub async fn adopt(
        &mut self,
        source: Source,
        plan: &Scenario,
        inputs: Inputs,
    ) -> Result<BTreeMap<String, String>, CliError> {
        self.steps.source = source.clone();
        let picked = self.pick_all(plan).await?;
        self.options.source = source;
        self.options.inputs = inputs;
        Ok(picked)
    }

    pub(crate) fn in_file(&self, error: CliError) -> CliError {
        self.options.in_file(error)
    }

    pub(crate) fn record(&self, run_state: &mut RunState) -> Timeline {
        run_state.record(&self.options, |timeline, run_state| self.steps.cluster.record(timeline, run_state))
    }

    /// Notes the end of the run, and the logs of its containers.
    pub async fn finish(self, facts: &mut Facts) -> Result<(), CliError> {
        facts.ended_ms = now_ms();
        facts.container_logs = self.logs.finish().await?;
        Ok(())
    }
}

impl RunOptions {
    /// Prefixes an error message with the path of the scenario.
    pub fn in_file(&self, error: CliError) -> CliError {
        CliError { message: format!("{}: {}", self.source.path.display(), error.message), ..error }
    }
}
