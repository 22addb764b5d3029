//! Opens a stage in a cluster or in namespaces of its own, which serves many short episodes.

use std::cell::Cell;
use std::collections::BTreeMap;

use console::error::CliError;
use console::print;
use runner::installed::Installed;
use runner::{RunOptions, RunState, Session, Stage};
use scenario::Scenario;
use scenario::policy::Policy;
use timeline::Timeline;
use timeline::facts::ContainerLog;
use timeline::source::Source;

use super::one_run::{Experiment, Interrupt, Started, unless_interrupted};
use super::own_cluster::{LeftBehind, OwnCluster};
use super::rounds::check_privileged;
use super::site::Site;
use super::{inputs, needs};

/// The result of a stage whose cluster is gone.
#[derive(Debug)]
pub(crate) struct Closed {
    pub(crate) outcome: Result<(), CliError>,
    /// The run, if it has failed before the first episode. A scenario that is refused or stopped has none.
    pub(crate) not_started: Option<Timeline>,
    pub(crate) interrupted: Option<Timeline>,
    pub(crate) container_logs: Vec<ContainerLog>,
    pub(crate) left_behind: Option<LeftBehind>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Options<'a> {
    /// The user's Kubernetes, in place of a local cluster.
    pub(crate) kubernetes: Option<&'a kube_cluster::Options>,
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
    options: Options<'_>,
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
    options: Options<'_>,
    stop: impl Future<Output = u8>,
    complete: impl AsyncFnOnce(&Installed<'_>) -> Result<Option<Source>, CliError>,
    execute: impl AsyncFnOnce(&mut Stage<'_>) -> Result<(), CliError>,
    closed: &mut Closed,
) -> Result<(), CliError> {
    let Options {
        kubernetes,
        seed,
        allows_privileged,
        shows_setup,
        watches_events,
        records_volumes,
        records_interrupted,
    } = options;
    let in_file = |error: scenario::Error| CliError::in_file(&source.path, error);
    let plan = Scenario::parse(source, &BTreeMap::new()).map_err(in_file)?;
    if plan.own_cluster.is_none() {
        return Err(in_file("missing field `cluster`".into()));
    }
    if plan.policy != Policy::Refuse {
        return Err(in_file("policy: a search cannot run one; take the exit in `actions`".into()));
    }
    needs::check(&plan).and_then(|()| needs::check_tools(&plan.actions)).map_err(in_file)?;
    check_privileged(source, &plan, allows_privileged)?;
    let applied = inputs::read_manifests(source, &plan, true, None)?;
    let inputs = inputs::gather(source, &plan, &applied, None)?;
    let is_stopped = Cell::new(false);
    let mut interrupt: Interrupt<'_> = std::pin::pin!(async {
        let code = stop.await;
        is_stopped.set(true);
        code
    });
    let site = if let Some(kubernetes) = kubernetes {
        Site::in_kubernetes(kubernetes, source, &plan).await?
    } else {
        let mut own = OwnCluster::reserve(allows_privileged)?;
        own.records_volumes = records_volumes;
        Site::Own(own)
    };
    let options =
        RunOptions { source: source.clone(), inputs, seed, archive: None, has_episodes: true, watches_events };
    let mut experiment = Experiment { options, site: &site, applied: &applied };
    let mut run_state = RunState::new();
    let preparing = Box::pin(experiment.prepare(&plan, &mut run_state, &mut interrupt));
    let mut started = print::recording(preparing, 0, shows_setup).await.0;
    if let (Ok(Some(Started { session, .. })), None) = (&mut started, &run_state.abort) {
        let completing = async {
            let Some(source) = complete(&session.installed(&plan)).await? else { return Ok(()) };
            let plan =
                Scenario::parse(&source, &BTreeMap::new()).map_err(|error| CliError::in_file(&source.path, error))?;
            let inputs = inputs::gather(&source, &plan, &applied, None)?;
            run_state.picked = session.adopt(source, &plan, inputs).await?;
            Ok(())
        };
        run_state.abort = unless_interrupted(&mut interrupt, completing).await.err();
        experiment.options = session.options.clone();
    }
    let outcome = match started {
        Ok(Some(mut started)) => {
            let mut outcome = Ok(());
            if run_state.abort.is_none() {
                outcome = Box::pin(run_episodes(&mut started.session, &mut run_state, &mut interrupt, execute)).await;
            }
            outcome.and(started.finish(&mut run_state.facts).await)
        }
        other => other.map(drop),
    };
    closed.container_logs.clone_from(&run_state.facts.container_logs);
    let early_error = run_state.abort.clone().or_else(|| Some(experiment.options.in_file(run_state.failure.clone()?)));
    if early_error.is_some() && !is_stopped.get() {
        closed.not_started = Some(experiment.record(&mut run_state).0);
    }
    if records_interrupted && is_stopped.get() {
        run_state.abort = early_error.clone().or_else(|| outcome.clone().err());
        closed.interrupted = Some(experiment.record(&mut run_state).0);
    }
    closed.left_behind = site.remove().await.err();
    early_error.map_or(outcome, Err)
}

/// A failure before the first episode is noted in `run_state`, and not returned.
async fn run_episodes(
    session: &mut Session,
    run_state: &mut RunState,
    interrupt: &mut Interrupt<'_>,
    execute: impl AsyncFnOnce(&mut Stage<'_>) -> Result<(), CliError>,
) -> Result<(), CliError> {
    let mut stage = Stage::open(session, run_state)?;
    let mut outcome = Ok(());
    match unless_interrupted(interrupt, stage.start(run_state)).await {
        Ok(Ok(())) => outcome = unless_interrupted(interrupt, Box::pin(execute(&mut stage))).await,
        Ok(Err(unsteady)) => run_state.failure = Some(unsteady),
        Err(error) => run_state.abort = Some(error),
    }
    stage.abort_loads().await;
    outcome.and(stage.close(&mut run_state.facts).await)
}
