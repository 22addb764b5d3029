//! One cluster and its loads, which serve many short episodes. Each episode is recorded like a run.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::manifest::Object;
use client::{Resource, objects};
use consistency::Conclusion;
use console::error::CliError;
use console::{duration, print};
use fault_hooks::ApiRequest;
use tokio::task::{JoinSet, block_in_place};
use trace::facts::{ContainerLog, requests_of};
use trace::kept;
use trace::logs::newest_state;
use trace::source::Source;

use super::disks::{OperationCounts, take_operation_counts};
use super::installed::Installed;
use super::model_load::Pace;
pub(crate) use super::model_load::writes::{Write, WriteOutcome};
use super::objects::Objects;
pub(crate) use super::observations::{Observation, Seen};
use super::one_run::{Course, Experiment, Interrupt, Live, Prepared, unless_interrupted};
use super::own_cluster::{LeftBehind, OwnCluster};
use super::rounds::{Results, check_privileged};
use super::steps::Steps;
use super::{ending, needs};
use crate::scenario::manifests::Applied;
use crate::scenario::planned::PlannedStep;
use crate::scenario::step::STEPS;
use crate::scenario::{Place, Scenario, WARM_UP_MS};
use crate::verdict::recovery::judge;

/// An episode begins after this time even if some clients have had no answer.
const ANSWERS_MS_MAX: u64 = 5_000;
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// The result of a stage whose cluster is gone.
#[derive(Debug)]
pub(crate) struct Closed {
    pub(crate) outcome: Result<(), CliError>,
    /// The run, if it has failed before the first episode. A scenario that is refused or stopped has none.
    pub(crate) not_started: Option<kept::Run>,
    pub(crate) interrupted: Option<kept::Run>,
    pub(crate) container_logs: Vec<ContainerLog>,
    pub(crate) left_behind: Option<LeftBehind>,
}

/// Pods are named `NAMESPACE/NAME`, and times are those of [`duration::now_ms`].
pub(crate) struct Stage<'a> {
    experiment: &'a Experiment<'a>,
    pub(super) prepared: &'a mut Prepared,
    pub(super) live: &'a mut Live,
    /// The first values of the picks, which loads and expectations keep.
    picked: &'a BTreeMap<String, String>,
    /// When the loads with a model were last started.
    resumed_ms: u64,
    episode: Course,
    step_count: usize,
    repetitions: JoinSet<Result<(), CliError>>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    pub(crate) seed: u64,
    pub(crate) allows_privileged: bool,
    /// Whether the progress of the cluster's start and of the setup is printed.
    pub(crate) shows_setup: bool,
    /// Whether steps may wait for log lines, starts and roles. Watching them closely takes processor time.
    pub(crate) watches_events: bool,
    /// Whether the volumes of the class `fuse` record their changes from the start.
    pub(crate) records_volumes: bool,
    /// Whether an interrupt leaves a run, from the start of the cluster.
    pub(crate) records_interrupted: bool,
}

/// Starts a cluster and the loads of a scenario without steps, calls `execute`, and removes the cluster. `stop` cancels everything but
/// the start of the cluster's processes.
///
/// `complete` is called after the setup. It may return another scenario, whose picks and loads then apply. It must have brought the
/// cluster to the state in which the setup of that scenario leaves it.
///
/// All other output is dropped, also that of `execute`. Within [`print::silently`], the `prints` of a step would find no output.
pub(crate) async fn open(
    source: &Source,
    options: Options,
    stop: impl Future<Output = u8>,
    complete: impl AsyncFnOnce(&Installed<'_>) -> Result<Option<Source>, CliError>,
    execute: impl AsyncFnOnce(&mut Stage<'_>) -> Result<(), CliError>,
) -> Closed {
    let mut closed =
        Closed { outcome: Ok(()), not_started: None, interrupted: None, container_logs: Vec::new(), left_behind: None };
    let running = Box::pin(run_in_own_cluster(source, options, stop, complete, execute, &mut closed));
    let (outcome, _) = print::recording(running, 0, false).await;
    Closed { outcome: outcome.map_err(CliError::without_cluster), ..closed }
}

async fn run_in_own_cluster(
    source: &Source,
    Options { seed, allows_privileged, shows_setup, watches_events, records_volumes, records_interrupted }: Options,
    stop: impl Future<Output = u8>,
    complete: impl AsyncFnOnce(&Installed<'_>) -> Result<Option<Source>, CliError>,
    execute: impl AsyncFnOnce(&mut Stage<'_>) -> Result<(), CliError>,
    closed: &mut Closed,
) -> Result<(), CliError> {
    let in_file = |error: String| CliError::in_file(&source.path, error);
    let plan = Scenario::parse(source, "", &BTreeMap::new()).map_err(in_file)?;
    if plan.own_cluster.is_none() {
        return Err(in_file("missing field `cluster`".to_owned()));
    }
    needs::check(&plan).and_then(|()| needs::check_tools(&plan.actions)).map_err(in_file)?;
    check_privileged(source, &plan, allows_privileged)?;
    let applied = super::inputs::read_manifests(source, &plan, true, None)?;
    let inputs = super::inputs::gather(source, &plan, &applied, None)?;
    let is_stopped = Cell::new(false);
    let mut interrupt: Interrupt<'_> = std::pin::pin!(async {
        let code = stop.await;
        is_stopped.set(true);
        code
    });
    let results = Results::default();
    let mut own = OwnCluster::reserve(allows_privileged)?;
    own.records_volumes = records_volumes;
    let experiment = Experiment {
        source,
        dir: own.dir().to_owned(),
        own: Some(&own),
        applied: &applied,
        inputs: &inputs,
        seed,
        results: &results,
        is_staged: true,
        watches_events,
        archive: None,
    };
    let mut course = Course::new();
    let preparing = Box::pin(experiment.prepare(&plan, &mut course, &mut interrupt));
    let mut prepared = print::recording(preparing, 0, shows_setup).await.0;
    let mut completed = None;
    if let (Ok(Some(Prepared { steps, .. })), None) = (&mut prepared, &course.abort) {
        let completing = async {
            let Some(source) = complete(&Installed { scenario: &plan, steps }).await? else { return Ok(None) };
            Box::pin(adopt(source, &applied, steps)).await.map(Some)
        };
        match unless_interrupted(&mut interrupt, completing).await {
            Ok(adopted) => completed = adopted,
            Err(error) => course.abort = Some(error),
        }
    }
    let experiment = match &completed {
        Some(Adopted { source, inputs, picked }) => {
            course.picked.clone_from(picked);
            Experiment { source, inputs, ..experiment }
        }
        None => experiment,
    };
    let outcome = match prepared {
        Ok(Some(prepared)) => Box::pin(run_episodes(&experiment, prepared, &mut course, &mut interrupt, execute)).await,
        other => other.map(drop),
    };
    closed.container_logs.clone_from(&course.facts.container_logs);
    let early_error = course.abort.clone().or_else(|| Some(experiment.in_file(course.failure.clone()?)));
    if early_error.is_some() && !is_stopped.get() {
        closed.not_started = Some(block_in_place(|| experiment.record(&mut course)).run);
    }
    if records_interrupted && is_stopped.get() {
        course.abort = early_error.clone().or_else(|| outcome.clone().err());
        closed.interrupted = Some(block_in_place(|| experiment.record(&mut course)).run);
    }
    closed.left_behind = Box::pin(own.remove()).await.err();
    early_error.map_or(outcome, Err)
}

/// A scenario that has replaced the one with which its cluster began.
struct Adopted {
    source: Source,
    inputs: kept::Inputs,
    picked: BTreeMap<String, String>,
}

async fn adopt(source: Source, applied: &Applied, steps: &mut Steps) -> Result<Adopted, CliError> {
    let plan =
        Scenario::parse(&source, "", &BTreeMap::new()).map_err(|error| CliError::in_file(&source.path, error))?;
    steps.source = source.clone();
    let names: Vec<String> = plan.picks.names().cloned().collect();
    let picked = steps.pick(&names, BTreeMap::new(), steps.seed, plan.ready_ms).await?;
    Ok(Adopted { inputs: super::inputs::gather(&source, &plan, applied, None)?, source, picked })
}

/// A failure before the first episode is noted in `course`, and not returned.
async fn run_episodes(
    experiment: &Experiment<'_>,
    mut prepared: Prepared,
    course: &mut Course,
    interrupt: &mut Interrupt<'_>,
    execute: impl AsyncFnOnce(&mut Stage<'_>) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let mut outcome = Ok(());
    if course.abort.is_none() {
        let mut live = experiment.watch(&mut prepared.steps, course)?;
        let beginning = Box::pin(experiment.begin(&mut prepared.steps, &mut live, course));
        let begun = unless_interrupted(interrupt, beginning).await;
        match begun {
            Ok(Ok(())) => {
                let mut stage = Stage {
                    experiment,
                    prepared: &mut prepared,
                    live: &mut live,
                    picked: &course.picked,
                    resumed_ms: course.since_ms,
                    episode: Course::new(),
                    step_count: 0,
                    repetitions: JoinSet::new(),
                };
                outcome = unless_interrupted(interrupt, Box::pin(execute(&mut stage))).await;
            }
            Ok(Err(unsteady)) => course.failure = Some(unsteady),
            Err(error) => course.abort = Some(error),
        }
        live.clients.abort().await;
        outcome = outcome.and(live.stop(&mut course.facts).await);
    }
    outcome.and(prepared.finish(&mut course.facts).await)
}

/// The place of a step until the text of its episode is known.
const fn provisional_place(index: usize) -> Place {
    Place { field: STEPS, index, line: index as u64 + 1 }
}

impl Stage<'_> {
    /// Begins an episode, once the loads have warmed up. Each load with clients in one of these pods gets a further reader there.
    pub(crate) async fn begin(&mut self, reader_pods: &[String]) -> Result<(), CliError> {
        let mut episode = Course::new();
        episode.picked.clone_from(self.picked);
        self.live.clients.add_readers(reader_pods);
        let state = block_in_place(|| newest_state(&self.experiment.dir))?;
        episode.began_after = Some(state.revision);
        episode.known = Some(state);
        loop {
            let now_ms = duration::now_ms();
            let is_warm = now_ms >= self.resumed_ms + WARM_UP_MS && self.live.clients.have_answers(self.resumed_ms);
            if is_warm || now_ms >= episode.since_ms + ANSWERS_MS_MAX {
                break;
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        self.live.reset_back_offs()?;
        episode.facts.began_ms = self.experiment.begin_steps(&mut self.prepared.steps)?;
        if let Some(baseline) = &mut self.live.baseline {
            baseline.at_ms = episode.facts.began_ms;
        }
        self.prepared.steps.take_done();
        self.step_count = 0;
        self.episode = episode;
        Ok(())
    }

    /// Executes the next step of the episode, without regard to its `at` and `after`. Returns whether it has succeeded.
    pub(crate) async fn execute(&mut self, step: &PlannedStep) -> Result<bool, CliError> {
        let Prepared { steps, logs, .. } = &mut *self.prepared;
        let place = provisional_place(self.step_count);
        let read = self.live.scenario.read_step(step, place, &steps.cluster(), &steps.picked);
        let mut step = read.map_err(CliError::refused)?;
        step.may_fail = true;
        self.step_count += 1;
        Box::pin(steps.execute(step, self.live.watcher(logs), &mut self.repetitions)).await?;
        Ok(steps.last_done(|done| done.index == place.index).is_some_and(|done| done.error.is_none()))
    }

    /// The error of the last step, if that has failed.
    pub(crate) fn last_error(&self) -> Option<String> {
        self.prepared.steps.last_done(|_| true)?.error
    }

    /// Waits between two steps until the recovery is decided, and returns whether the programs have recovered. If they have not, that
    /// is the result of the episode, and no step may follow.
    pub(crate) async fn wait_for_recovery(&mut self) -> Result<bool, CliError> {
        let watcher = self.live.watcher(&self.prepared.logs).expect("invariant: a stage has a baseline");
        let seen = Box::pin(watcher.wait()).await?;
        let patience_ms = self.live.scenario.patience_ms();
        let has_recovered = seen.as_ref().is_some_and(|seen| judge(seen, patience_ms).conclusion == Conclusion::Right);
        self.episode.facts.recovery = seen.filter(|_| !has_recovered);
        Ok(has_recovered)
    }

    /// Whether a pod that was ready before the first episode has started a container at this time or later.
    pub(crate) fn has_restart_since(&self, at_ms: u64) -> Result<bool, CliError> {
        let was_ready = |pod: &str| self.live.baseline.as_ref().is_some_and(|baseline| baseline.was_ready(pod));
        Ok(self.prepared.steps.containers.all()?.iter().any(|one| one.since_ms >= at_ms && was_ready(&one.pod)))
    }

    pub(crate) fn objects(&self) -> Result<Objects, CliError> {
        Ok(self.prepared.steps.containers.objects()?)
    }

    /// The directory of its cluster.
    pub(crate) fn dir(&self) -> &std::path::Path {
        &self.experiment.dir
    }

    /// The recorded requests of all accounts.
    pub(crate) fn requests(&self) -> Result<Vec<ApiRequest>, CliError> {
        Ok(block_in_place(|| requests_of(&self.experiment.dir))?)
    }

    /// Whether each application has had a write acknowledged that began at this time or later.
    pub(crate) fn have_applications_written(&self, since_ms: u64) -> bool {
        self.live.clients.have_applications_written(since_ms)
    }

    /// The present value of a pick.
    pub(crate) fn picked(&self, name: &str) -> Option<&str> {
        self.prepared.steps.picked.get(name).map(String::as_str)
    }

    /// Ends all faults, and their repetitions.
    pub(crate) async fn end_faults(&mut self) -> Result<(), CliError> {
        self.repetitions.shutdown().await;
        self.prepared.steps.before.end_others(&self.experiment.dir).await
    }

    /// Ends the episode, and returns it as a run of `source`, which has the executed steps in their order. The histories
    /// of the run reach back to the start of the cluster, so that the loss of an old write is seen.
    pub(crate) async fn finish(&mut self, source: Source, rest_ms: u64) -> Result<kept::Run, CliError> {
        self.repetitions.shutdown().await;
        let mut episode = std::mem::take(&mut self.episode);
        let read =
            Box::pin(ending::end(self.prepared, self.live, Some(rest_ms), Pace::Quick, &mut episode.facts)).await?;
        episode.failure = self.live.clients.end_episode(&mut episode.facts, episode.since_ms).and(read).err();
        episode.facts.roles.extend(self.live.roles.since(episode.since_ms));
        episode.facts.steps = self.prepared.steps.take_done();
        self.resumed_ms = duration::now_ms();
        episode.facts.ended_ms = self.resumed_ms;
        // The loads warm up while this episode is recorded and judged.
        self.live.clients.resume();
        let run = block_in_place(|| self.experiment.record(&mut episode)).run;
        match episode.abort {
            Some(error) => Err(error),
            None => self.with_source(run, source),
        }
    }

    /// Gives a run its text, and each fault the line that its step has there.
    fn with_source(&self, mut run: kept::Run, source: Source) -> Result<kept::Run, CliError> {
        let in_file = |error: String| CliError::in_file(&source.path, error);
        let steps = Scenario::parse(&source, "", &run.picked).map_err(in_file)?.steps;
        if steps.len() != self.step_count {
            return Err(in_file(format!("steps: the episode had {}, not {}", self.step_count, steps.len())));
        }
        for fault in &mut run.facts.faults {
            let author =
                steps.iter().find(|step| provisional_place(step.place.index).as_caller(&run.source) == fault.by);
            if let Some(step) = author {
                fault.by = step.place.as_caller(&source);
            }
        }
        Ok(kept::Run { source, ..run })
    }

    /// The node of each pod that has one, and is neither finished nor being deleted. These names have no namespace.
    pub(crate) async fn pods(&self, namespace: &str, labels: &str) -> Result<BTreeMap<String, String>, CliError> {
        let placed = |object: &Object| {
            let Object::Pod(pod) = object else { return None };
            let node = &pod.spec.as_ref()?.node_name;
            let has_finished = matches!(pod.status.as_ref()?.phase.as_str(), "Succeeded" | "Failed");
            let stays = !has_finished && pod.metadata.as_ref()?.deletion_timestamp.is_empty();
            (stays && !node.is_empty()).then(|| (object.name().to_owned(), node.clone()))
        };
        let (_, found) = objects::list(&self.prepared.steps.client, Resource::Pod, namespace, labels).await?;
        Ok(found.iter().filter_map(placed).collect())
    }

    /// The file operations since the last such call.
    pub(crate) fn take_operation_counts(&self) -> Result<OperationCounts, CliError> {
        let state = block_in_place(|| newest_state(&self.experiment.dir))?;
        block_in_place(|| take_operation_counts(&self.experiment.dir, &state))
            .map_err(|error| CliError::refused(format!("counting the operations in volumes: {error}")))
    }

    /// The events that were seen at this time or later, in order.
    pub(crate) fn observations_since(&self, at_ms: u64) -> Vec<Observation> {
        self.prepared.steps.observations.seen_since(at_ms)
    }

    /// The pods of each role, or its last ones while no pod has it.
    pub(crate) fn holders(&self) -> BTreeMap<String, BTreeSet<String>> {
        self.prepared.steps.observations.holders()
    }

    /// The writes of all loads with a model that began at this time or later, in order.
    pub(crate) fn writes_since(&self, at_ms: u64) -> Vec<Write> {
        self.live.clients.writes_since(at_ms)
    }

    /// The number of operations in all histories.
    pub(crate) fn operations(&self) -> usize {
        self.live.clients.operations()
    }
}
