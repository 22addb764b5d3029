//! A cluster with the loads of a scenario running. It executes either the whole scenario as one run, or many short episodes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api::manifest::Object;
use client::Resource;
use consistency::Conclusion;
use console::error::CliError;
use console::{duration, print};
use scenario::expectation::Mode;
use scenario::planned::PlannedStep;
use scenario::step::STEPS;
use scenario::{Place, Scenario, Step, WARM_UP_MS};
use timeline::Timeline;
use timeline::facts::Facts;
use timeline::source::Source;
use tokio::task::JoinSet;
use tokio::time::Instant;
use verdict::recovery::judge;

use crate::container_logs::Collector;
use crate::load::Clients;
use crate::model_load::probe::Probe;
use crate::model_load::writes::Write;
use crate::model_load::{Additions, Pace};
use crate::objects::Objects;
use crate::observations::Observation;
use crate::operator::Waiter;
use crate::recovery::{Baseline, Watcher};
use crate::roles::RoleWatcher;
use crate::settling::SettleTracker;
use crate::steps::Steps;
use crate::{Cluster, RunState, Session, ending, now_ms, policy};

/// An episode begins after this time even if some clients have had no answer.
const ANSWERS_MS_MAX: u64 = 5_000;
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// A cluster with running loads. Pods are named `NAMESPACE/NAME`, and times are those of [`now_ms`].
#[derive(Debug)]
pub struct Stage<'a> {
    session: &'a mut Session,
    live: Live,
    /// The initial values of the picks. Loads and expectations keep using them even if a step picks again.
    picked: BTreeMap<String, String>,
    /// When the loads with a model were last started.
    resumed_ms: u64,
    episode: RunState,
    step_count: usize,
    repetitions: JoinSet<Result<(), CliError>>,
}

/// The parts of a run that exist once its picks are known.
#[derive(Debug)]
pub(crate) struct Live {
    pub(crate) scenario: Box<Scenario>,
    pub(crate) clients: Clients,
    roles: RoleWatcher,
    /// `None` unless the run waits for a recovery.
    baseline: Option<Baseline>,
}

impl Live {
    /// A watcher for the recovery from faults that have just ended.
    pub(crate) fn watcher<'a>(&'a self, cluster: &'a dyn Cluster, logs: &'a Collector) -> Option<Watcher<'a>> {
        let Self { clients, scenario, baseline, .. } = self;
        Some(Watcher { cluster, logs, clients, scenario, baseline: baseline.as_ref()?, healed_ms: now_ms() })
    }
}

/// A provisional position for a step, until the scenario of its episode is written.
const fn provisional_place(index: usize) -> Place {
    Place { field: STEPS, index, line: index as u64 + 1 }
}

impl<'a> Stage<'a> {
    /// Opens a stage with the picks of `run_state`, and starts watching their roles. The caller must call [`Self::close`] afterwards.
    pub fn open(session: &'a mut Session, run_state: &mut RunState) -> Result<Self, CliError> {
        let steps = &mut session.steps;
        steps.picked.clone_from(&run_state.picked);
        let scenario = Box::new(steps.parse(&run_state.picked)?);
        steps.operator =
            scenario.operator.clone().map(|operator| Arc::new(Waiter::new(operator, Arc::clone(&steps.cluster))));
        run_state.first_objects = Some(steps.cluster.objects()?);
        let observations = session.has_events.then_some(&steps.observations);
        let live = Live {
            roles: RoleWatcher::start(&scenario, &steps.cluster, observations),
            clients: Clients::new(Arc::clone(&steps.observations), scenario.must_settle),
            scenario,
            baseline: None,
        };
        let picked = run_state.picked.clone();
        Ok(Self {
            session,
            live,
            picked,
            resumed_ms: 0,
            episode: RunState::new(),
            step_count: 0,
            repetitions: JoinSet::new(),
        })
    }

    /// Does the work between the setup and the first step. The inner error means that the cluster is not steady.
    pub async fn start(&mut self, run_state: &mut RunState) -> Result<Result<(), CliError>, CliError> {
        if let Some(operator) = &self.session.steps.operator {
            let starting = operator.start(run_state.setup_ms, self.live.scenario.ready_ms);
            starting.await.map_err(|error| self.session.in_file(error))?;
        }
        self.resumed_ms = now_ms();
        let steady = Box::pin(self.start_loads()).await?;
        let (cluster, live) = (&*self.session.steps.cluster, &mut self.live);
        let scenario = &live.scenario;
        if self.session.has_events {
            live.roles.wait_for_answers().await;
        }
        let awaits_recovery = self.session.options.has_episodes
            || scenario.expects_recovery()
            || scenario.steps.iter().any(Step::awaits_recovery)
            || scenario.loads.iter().any(|load| load.model.is_some());
        if steady.is_ok() && awaits_recovery {
            let within_ms = if scenario.expects_recovery() { scenario.patience_ms() } else { 0 };
            let mut baseline = Baseline::take(cluster, within_ms).await?;
            if scenario.must_settle {
                baseline.settling = Some(SettleTracker::after(&Objects::new(&cluster.objects()?)?));
            }
            live.baseline = Some(baseline);
        }
        run_state.objects_before_steps = Some(cluster.objects()?);
        run_state.since_ms = self.resumed_ms;
        run_state.facts.began_ms = self.begin_steps();
        Ok(steady)
    }

    /// Waits for the steady state, and starts the loads. The inner error means that the cluster is not steady.
    async fn start_loads(&mut self) -> Result<Result<(), CliError>, CliError> {
        let Steps { cluster, source, seed, .. } = &self.session.steps;
        let Live { scenario, clients, .. } = &mut self.live;
        if let Err(error) = ending::wait_for(&**cluster, scenario, &[Mode::SteadyBefore], scenario.ready_ms).await {
            return Ok(Err(CliError::refused(format!("the cluster is not steady, so no step was executed: {error}"))));
        }
        for load in &scenario.loads {
            let started = clients.start(load, cluster, *seed, scenario.ready_ms).await;
            started.map_err(|error| CliError::in_file(&source.path, format!("{}: {error}", load.place)))?;
        }
        // Without a pause, the last change of the setup could have the same time as the first step.
        tokio::time::sleep(Duration::from_millis(if scenario.loads.is_empty() { 2 } else { WARM_UP_MS })).await;
        clients.wait_for_answers().await.map_err(|error| self.session.in_file(error))?;
        Ok(Ok(()))
    }

    /// Makes the current time the origin for the steps' times and events, and returns it.
    fn begin_steps(&mut self) -> u64 {
        let (steps, at_ms) = (&mut self.session.steps, now_ms());
        steps.began = Instant::now();
        steps.previous_ms = at_ms;
        steps.cluster.note_first_step(at_ms);
        at_ms
    }

    /// Starts the loads, executes all steps of the scenario, and ends the run. The inner error is that of a step or a load.
    pub async fn run(&mut self, run_state: &mut RunState) -> Result<Result<(), CliError>, CliError> {
        let mut done = Box::pin(self.start(run_state)).await?;
        let Session { steps, logs, .. } = &*self.session;
        if done.is_ok() {
            let executing = async {
                let watcher = self.live.watcher(&*steps.cluster, logs);
                let done = steps.run(steps.parse(&run_state.picked)?.steps, watcher).await;
                if done.is_ok() {
                    steps.wait_for_timed_faults().await?;
                }
                Ok::<_, CliError>(done)
            };
            done = tokio::select! {
                done = Box::pin(executing) => done?,
                error = Box::pin(policy::run(&self.live.scenario.policy, steps)) => Err(error),
            };
        }
        let rest_ms = done.is_ok().then_some(self.live.scenario.rest_ms);
        if let Some(rest) = rest_ms.map(duration::format_ms) {
            // A crash that waits for a write of the operator may still be triggered.
            steps.let_operator_rest().await?;
            print::note(format!("the faults of the scenario are ended; waiting {rest} before the check"));
        }
        let read =
            Box::pin(ending::end(self.session, &mut self.live, rest_ms, Pace::Calm, &mut run_state.facts)).await?;
        Ok(done.and(read))
    }

    /// Stops the clients of loads without a model, even in the middle of a change.
    pub async fn abort_loads(&mut self) {
        self.live.clients.abort().await;
    }

    /// Stops all clients and the collection of logs. Returns a probe for the first load's database, and the values that this load
    /// has added.
    pub async fn halt(&mut self) -> Result<(Probe, Additions), CliError> {
        let halted = self.live.clients.halt().await?;
        self.session.logs.stop();
        Ok(halted)
    }

    /// Stops the loads and the role watcher, and adds their results and the executed steps to `facts`. Any error comes from a load.
    pub async fn close(mut self, facts: &mut Facts) -> Result<(), CliError> {
        facts.roles = self.live.clients.primaries();
        let failure;
        (facts.changes, facts.histories, failure) = self.live.clients.stop().await;
        facts.roles.extend(self.live.roles.finish().await);
        if !self.session.options.has_episodes {
            facts.steps = self.session.steps.take_done();
        }
        failure.map_or(Ok(()), Err)
    }

    pub fn cluster(&self) -> &Arc<dyn Cluster> {
        &self.session.steps.cluster
    }

    pub fn scenario(&self) -> &Scenario {
        &self.live.scenario
    }

    /// Begins an episode once the loads have warmed up. Each load gets an extra reader in each of `reader_pods` where it has clients.
    pub async fn begin(&mut self, reader_pods: &[String]) -> Result<(), CliError> {
        let mut episode = RunState::new();
        episode.picked.clone_from(&self.picked);
        self.live.clients.add_readers(reader_pods);
        episode.first_objects = Some(self.cluster().objects()?);
        episode.objects_before_steps.clone_from(&episode.first_objects);
        loop {
            let now_ms = now_ms();
            let is_warm = now_ms >= self.resumed_ms + WARM_UP_MS && self.live.clients.have_answers(self.resumed_ms);
            if is_warm || now_ms >= episode.since_ms + ANSWERS_MS_MAX {
                break;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        for container in self.cluster().containers()?.iter().filter(|one| one.is_alive()) {
            container.runtime.reset_back_off()?;
        }
        episode.facts.began_ms = self.begin_steps();
        if let Some(baseline) = &mut self.live.baseline {
            baseline.at_ms = episode.facts.began_ms;
        }
        self.session.steps.take_done();
        self.step_count = 0;
        self.episode = episode;
        Ok(())
    }

    /// Executes the next step of the episode, without regard to its `at` and `after`. Returns whether it has succeeded.
    pub async fn execute(&mut self, step: &PlannedStep) -> Result<bool, CliError> {
        let Session { steps, logs, .. } = &mut *self.session;
        let place = provisional_place(self.step_count);
        let read = self.live.scenario.read_step(step, place, &steps.picked);
        let mut step = read?;
        step.may_fail = true;
        self.step_count += 1;
        let cluster = Arc::clone(&steps.cluster);
        Box::pin(steps.execute(step, self.live.watcher(&*cluster, logs), &mut self.repetitions)).await?;
        Ok(steps.last_done(|done| done.index == place.index).is_some_and(|done| done.error.is_none()))
    }

    /// The error of the last step, if that has failed.
    pub fn last_error(&self) -> Option<String> {
        self.session.steps.last_done(|_| true)?.error
    }

    /// Waits between two steps until the recovery is decided, and returns whether the programs have recovered. A failed recovery
    /// becomes the episode's result, and no step may follow.
    pub async fn wait_for_recovery(&mut self) -> Result<bool, CliError> {
        let watcher =
            self.live.watcher(&**self.cluster(), &self.session.logs).expect("invariant: a stage has a baseline");
        let seen = Box::pin(watcher.wait()).await?;
        let patience_ms = self.live.scenario.patience_ms();
        let has_recovered = seen.as_ref().is_some_and(|seen| judge(seen, patience_ms).conclusion == Conclusion::Right);
        self.episode.facts.recovery = seen.filter(|_| !has_recovered);
        Ok(has_recovered)
    }

    /// Whether a pod that was ready before the first episode has started a container at this time or later.
    pub fn has_restart_since(&self, at_ms: u64) -> Result<bool, CliError> {
        let was_ready = |pod: &str| self.live.baseline.as_ref().is_some_and(|baseline| baseline.was_ready(pod));
        Ok(self.cluster().containers()?.iter().any(|one| one.since_ms >= at_ms && was_ready(&one.pod)))
    }

    pub fn objects(&self) -> Result<Objects, CliError> {
        Ok(Objects::new(&self.cluster().objects()?)?)
    }

    /// Whether each application has had a write acknowledged that began at this time or later.
    pub fn have_applications_written(&self, since_ms: u64) -> bool {
        self.live.clients.have_applications_written(since_ms)
    }

    /// The present value of a pick.
    pub fn picked(&self, name: &str) -> Option<&str> {
        self.session.steps.picked.get(name).map(String::as_str)
    }

    /// Ends all faults, and their repetitions.
    pub async fn end_faults(&mut self) -> Result<(), CliError> {
        self.repetitions.shutdown().await;
        self.session.steps.end_faults().await
    }

    /// Ends the episode, and returns it as a run of `source`, which must list the executed steps. The histories go back to the
    /// start of the cluster, so that the loss of an old write is detected.
    pub async fn finish(&mut self, source: Source, rest_ms: u64) -> Result<Timeline, CliError> {
        self.repetitions.shutdown().await;
        let mut episode = std::mem::take(&mut self.episode);
        let read =
            Box::pin(ending::end(self.session, &mut self.live, Some(rest_ms), Pace::Quick, &mut episode.facts)).await?;
        episode.failure = self.live.clients.end_episode(&mut episode.facts, episode.since_ms).and(read).err();
        episode.facts.roles.extend(self.live.roles.since(episode.since_ms));
        episode.facts.steps = self.session.steps.take_done();
        self.resumed_ms = now_ms();
        episode.facts.ended_ms = self.resumed_ms;
        // The loads warm up while this episode is recorded and judged.
        self.live.clients.resume();
        let run = self.session.record(&mut episode);
        match episode.abort {
            Some(error) => Err(error),
            None => self.with_source(run, source),
        }
    }

    /// Sets `source` as the scenario of an episode's timeline, and attributes each fault to the line of its step in `source`.
    fn with_source(&self, mut run: Timeline, source: Source) -> Result<Timeline, CliError> {
        let in_file = |error: scenario::Error| CliError::in_file(&source.path, error);
        let steps = Scenario::parse(&source, &run.picked).map_err(in_file)?.steps;
        if steps.len() != self.step_count {
            return Err(in_file(format!("steps: the episode had {}, not {}", self.step_count, steps.len()).into()));
        }
        for fault in &mut run.facts.faults {
            let author =
                steps.iter().find(|step| provisional_place(step.place.index).as_caller(&run.source) == fault.by);
            if let Some(step) = author {
                fault.by = step.place.as_caller(&source);
            }
        }
        Ok(Timeline { source, ..run })
    }

    /// The node of each scheduled pod that is neither finished nor terminating. The keys are names without a namespace.
    pub async fn pods(&self, namespace: &str, labels: &str) -> Result<BTreeMap<String, String>, CliError> {
        let placed = |object: &Object| {
            let Object::Pod(pod) = object else { return None };
            let node = &pod.spec.as_ref()?.node_name;
            let has_finished = matches!(pod.status.as_ref()?.phase.as_str(), "Succeeded" | "Failed");
            let stays = !has_finished && pod.metadata.as_ref()?.deletion_timestamp.is_empty();
            (stays && !node.is_empty()).then(|| (object.name().to_owned(), node.clone()))
        };
        let found = self.cluster().list(Resource::Pod, namespace, labels).await?;
        Ok(found.iter().filter_map(placed).collect())
    }

    /// The events that were seen at this time or later, in order.
    pub fn observations_since(&self, at_ms: u64) -> Vec<Observation> {
        self.session.steps.observations.seen_since(at_ms)
    }

    /// The pods that hold each role. While nobody holds a role, its last holders are listed.
    pub fn holders(&self) -> BTreeMap<String, BTreeSet<String>> {
        self.session.steps.observations.holders()
    }

    /// The writes of all loads with a model that began at this time or later, in order.
    pub fn writes_since(&self, at_ms: u64) -> Vec<Write> {
        self.live.clients.writes_since(at_ms)
    }

    /// The number of operations in all histories.
    pub fn operations(&self) -> usize {
        self.live.clients.operations()
    }
}
