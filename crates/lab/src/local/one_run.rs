//! One run of a scenario on a real cluster: it is carried out, recorded, judged and kept, however far it gets.

use std::pin::Pin;
use std::sync::Arc;

use client::ClusterAddress;
use console::error::CliError;
use console::print;
use local_cluster::Layout;
use report::Outcome;
use report::junit::Suite;
use runner::{Cluster as _, RunOptions, RunState, Session, Stage, container_logs, now_ms};
use scenario::Scenario;
use scenario::cluster_options::ClusterOptions;
use scenario::confinement::{Confinement, check_pods};
use scenario::expectation::Expectation;
use scenario::manifests::Applied;
use timeline::Timeline;
use timeline::facts::Facts;
use timeline::log::Checks;
use tokio::task::block_in_place;
use trace::checks::check_logs;
use verdict::Conclusion;

use super::cluster::LocalCluster;
use super::kept_volumes::{self, KeepVolumes};
use super::operator_command::OperatorCommand;
use super::preparation::Preparation;
use super::recording::{self, WholeLogs};
use super::rounds::Results;
use super::site::Site;

/// Ends when a signal asks this process to end. It must not be polled after that.
pub(super) type Interrupt<'a> = Pin<&'a mut dyn Future<Output = u8>>;

pub(super) struct Experiment<'a> {
    pub(super) options: RunOptions,
    pub(super) site: &'a Site,
    pub(super) applied: &'a Applied,
}

/// A run that is kept.
pub(super) struct Ended {
    /// Why it has not passed.
    pub(super) error: Option<CliError>,
    pub(super) conclusion: Conclusion,
    /// Whether it could not be carried out, so that further runs are pointless.
    pub(super) is_aborted: bool,
    pub(super) suite: Suite,
}

/// A run whose setup has begun.
pub(super) struct Started {
    /// `None` in a Kubernetes.
    local: Option<Arc<LocalCluster>>,
    pub(super) session: Session,
    command: Option<OperatorCommand>,
}

impl Started {
    pub(super) async fn finish(self, facts: &mut Facts) -> Result<(), CliError> {
        self.session.finish(facts).await?;
        if let Some(command) = self.command {
            command.finish(facts).await?;
        }
        Ok(())
    }
}

pub(super) async fn unless_interrupted<T>(
    interrupt: &mut Interrupt<'_>,
    work: impl Future<Output = Result<T, CliError>>,
) -> Result<T, CliError> {
    tokio::select! {
        biased;
        _ = interrupt => Err(CliError::refused("interrupted; the faults of the scenario are ended")),
        outcome = Box::pin(work) => outcome,
    }
}

impl Experiment<'_> {
    /// An error means that the scenario is refused, and nothing was changed.
    pub(super) async fn run(
        &self,
        plan: &Scenario,
        results: &Results,
        interrupt: &mut Interrupt<'_>,
    ) -> Result<Ended, CliError> {
        let mut run_state = RunState::new();
        let Some(mut started) = Box::pin(self.prepare(plan, &mut run_state, interrupt)).await? else {
            return self.conclude(run_state, results, None).await;
        };
        if run_state.abort.is_none() {
            run_state.abort = Box::pin(self.execute(&mut started, &mut run_state, interrupt)).await.err();
        }
        let local = started.local.clone();
        started.finish(&mut run_state.facts).await?;
        if run_state.abort.is_some() {
            container_logs::print_ends(&run_state.facts.container_logs);
        }
        self.conclude(run_state, results, local.as_deref()).await
    }

    /// Starts the cluster, runs the setup, and resolves the picks. A failure is noted in `run_state`, and gives `None` if it came before
    /// the setup. An error means that the scenario is refused.
    pub(super) async fn prepare(
        &self,
        plan: &Scenario,
        run_state: &mut RunState,
        interrupt: &mut Interrupt<'_>,
    ) -> Result<Option<Started>, CliError> {
        // From here on, signals are caught. A cluster is not left half started, so they are noticed afterwards.
        unless_interrupted(interrupt, async { Ok(()) }).await?;
        let dir = match self.site {
            Site::Running(dir) => dir,
            Site::Own(own) => own.dir(),
            Site::Kubernetes(cluster) => {
                if !self.applied.all.is_empty() {
                    let reason = "with --context, objects need a namespace: apply them in `setup`, with -n";
                    return Err(CliError::in_file(&self.options.source.path, reason));
                }
                let session = Session::new(cluster.clone(), plan, self.options.clone());
                run_state.abort =
                    unless_interrupted(interrupt, session.set_up(plan, &mut run_state.picked)).await.err();
                run_state.facts.setup = session.take_setup();
                return Ok(Some(Started { local: None, session, command: None }));
            }
        };
        if let Site::Own(own) = self.site
            && let Err(error) = own.start(plan, self.confinement()).await
        {
            run_state.abort = Some(if self.options.has_episodes { error } else { ClusterOptions::in_fields(error) });
            return Ok(None);
        }
        let address = ClusterAddress::Directory(dir.to_owned());
        address.servers().map_err(|error| match error {
            client::Error::NoCluster(_) if plan.own_cluster.is_some() => CliError::refused(error.to_string())
                .hint("without --cluster and HOLDFAST_CLUSTER, the scenario gets its own cluster"),
            client::Error::NoCluster(_) => CliError::refused(error.to_string())
                .hint("holdfast up starts one; with `cluster: {servers: 3, nodes: 3}`, a scenario gets its own"),
            error => error.into(),
        })?;
        let mut cluster = LocalCluster::open(dir, self.options.source.dir(), self.options.archive.clone())?;
        let preparation = Preparation { experiment: self, plan, cluster: &cluster };
        cluster.earlier_faults = match unless_interrupted(interrupt, async { Ok(preparation.check().await) }).await {
            Ok(checked) => checked?,
            Err(interrupted) => {
                run_state.abort = Some(interrupted);
                return Ok(None);
            }
        };
        let cluster = Arc::new(cluster);
        let session = Session::new(cluster.clone(), plan, self.options.clone());
        let preparation = Preparation { experiment: self, plan, cluster: &cluster };
        let mut command = None;
        run_state.abort =
            unless_interrupted(interrupt, preparation.run(&session, &mut run_state.picked, &mut command)).await.err();
        run_state.facts.setup = session.take_setup();
        Ok(Some(Started { local: Some(cluster), session, command }))
    }

    fn confinement(&self) -> Option<&Confinement> {
        self.options.archive.as_ref()?.confinement.as_ref()
    }

    /// Runs the load and the steps, ends the faults, and reads the data for the last time.
    async fn execute(
        &self,
        started: &mut Started,
        run_state: &mut RunState,
        interrupt: &mut Interrupt<'_>,
    ) -> Result<(), CliError> {
        let mut stage = Stage::open(&mut started.session, run_state)?;
        let mut outcome = unless_interrupted(interrupt, stage.run(run_state)).await;
        if outcome.is_err() {
            outcome = stage.end_faults().await.and(outcome);
            run_state.facts.loads_ended_ms.get_or_insert_with(now_ms);
            stage.abort_loads().await;
        }
        let load_failure = stage.close(&mut run_state.facts).await.err();
        if let (Site::Running(_), Some(cluster)) = (self.site, &started.local)
            && let Err(error) = std::mem::take(&mut *cluster.load_objects.lock().await).clean_up(&cluster.client).await
        {
            print::note(format!("warning: removing the load: {error}"));
        }
        run_state.failure = outcome?.err().or(load_failure);
        Ok(())
    }

    /// Adds the files of the cluster to a run state. Without them, the run is aborted, and has no logs.
    pub(super) fn record(&self, run_state: &mut RunState) -> (Timeline, Option<WholeLogs>) {
        let mut logs = None;
        let timeline = run_state.record(&self.options, |timeline, run_state| {
            let dir = match self.site {
                Site::Running(dir) => dir,
                Site::Own(own) => own.dir(),
                Site::Kubernetes(cluster) => return cluster.record(timeline, run_state),
            };
            let whole = logs.insert(block_in_place(|| recording::complete(dir, timeline, run_state))?);
            if self.confinement().is_some()
                && let Err(error) = check_pods(&whole.timeline)
            {
                run_state.abort = Some(error);
            }
            whole.network.clone()
        });
        (timeline, logs)
    }

    /// Judges a run, and keeps it. `cluster` is its local cluster, if it has got past the checks of that.
    async fn conclude(
        &self,
        mut run_state: RunState,
        results: &Results,
        cluster: Option<&LocalCluster>,
    ) -> Result<Ended, CliError> {
        let source = &self.options.source;
        let scenario =
            Scenario::parse(source, &run_state.picked).map_err(|error| CliError::in_file(&source.path, error))?;
        let (mut run, logs) = self.record(&mut run_state);
        let excused = Expectation::excused(&scenario.expectations);
        let checked = match logs {
            Some(WholeLogs { servers, began, .. }) => block_in_place(|| check_logs(&servers, &excused, began)),
            None => Ok(Checks::default()),
        };
        run.violation = checked.as_ref().err().map(ToString::to_string);
        let flag = match self.site {
            Site::Running(dir) => cli::local::cluster_flag(dir, "--cluster"),
            Site::Own(_) | Site::Kubernetes(_) => String::new(),
        };
        let mut outcome = Outcome::new(&run, &scenario, &checked, &flag).with_config(&run, results.config);
        if let Some(archive) = &self.options.archive {
            outcome.again = archive.again(self.options.seed) + &flag;
        }
        outcome.table_page.clone_from(&results.table_page);
        outcome.print_findings();
        let logs = self.site.dir().and_then(|dir| Layout::open(dir).ok()).map(|layout| layout.logs());
        let kept = report::keep(&run, &outcome, results.out.out.as_deref(), logs.as_deref());
        let is_aborted = run_state.abort.is_some();
        let error = run_state
            .abort
            .or_else(|| Some(self.options.in_file(run_state.failure.or_else(|| outcome.judgement.error())?)));
        let keeps_volumes = match results.keep_volumes.unwrap_or(KeepVolumes::Failed) {
            KeepVolumes::Failed => error.is_some(),
            KeepVolumes::Always => true,
            KeepVolumes::Never => false,
        };
        if let (Some(kept), Some(cluster), Site::Own(own), true) = (&kept, cluster, self.site, keeps_volumes)
            && let Err(error) = kept_volumes::keep(own.dir(), cluster, kept).await
        {
            print::note(format!("warning: the volumes could not be kept: {error:#}"));
        }
        if self.site.dir().is_some() {
            outcome.print_checkers(&checked);
        }
        let conclusion = outcome.judgement.conclusion();
        Ok(Ended { error, conclusion, is_aborted, suite: Suite::from_run(&outcome, kept.as_deref()) })
    }
}
