//! One run of a scenario on a local cluster: it is carried out, recorded, judged and kept, however far it gets.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use client::{Client, ClusterAddress};
use console::error::CliError;
use console::{duration, print};
use domain::State;
use domain::id::Revision;
use fault_hooks::Observation;
use local_cluster::Layout;
use sim::recording::Recording;
use tokio::task::block_in_place;
use tokio::time::Instant;
use trace::facts::{Facts, Trace, requests_of};
use trace::kept::{self, Inputs};
use trace::logs::{newest_state, read_logs};
use trace::source::Source;

use super::container_logs::{self, Collector};
use super::containers::{Container, Containers};
use super::ending::{self, wait_for};
use super::kept_volumes::{self, KeepVolumes};
use super::load::Clients;
use super::model_load::Pace;
use super::operator::Waiter;
use super::operator_command::OperatorCommand;
use super::own_cluster::OwnCluster;
use super::preparation::Preparation;
use super::recovery::{Baseline, Watcher};
use super::roles::RoleWatcher;
use super::rounds::Results;
use super::settling::Settling;
use super::steps::{Before, Steps};
use crate::report::junit::Suite;
use crate::report::{self, Outcome, secrets};
use crate::scenario::archive::Archive;
use crate::scenario::confinement::{Confinement, check_pods};
use crate::scenario::expectation::{Expectation, Mode};
use crate::scenario::manifests::Applied;
use crate::scenario::own_options::OwnOptions;
use crate::scenario::{Scenario, Step, WARM_UP_MS};
use crate::verdict::Conclusion;
use crate::verdict::checks::Checks;

/// A run is undecided after a larger jump of the machine's clock.
const CLOCK_JUMP_MAX: Duration = Duration::from_secs(1);

/// Ends when a signal asks this process to end. It must not be polled after that.
pub(super) type Interrupt<'a> = Pin<&'a mut dyn Future<Output = u8>>;

pub(super) struct Experiment<'a> {
    pub(super) source: &'a Source,
    /// The archive that has the scenario.
    pub(super) archive: Option<&'a Arc<Archive>>,
    pub(super) dir: PathBuf,
    pub(super) own: Option<&'a OwnCluster>,
    pub(super) applied: &'a Applied,
    pub(super) inputs: &'a Inputs,
    pub(super) seed: u64,
    pub(super) results: &'a Results,
    /// Whether its steps come from a stage, and so are not known beforehand.
    pub(super) is_staged: bool,
    /// Whether such steps may wait for events.
    pub(super) watches_events: bool,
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

/// What is known of a run without the files of its cluster.
#[derive(Default)]
pub(super) struct Course {
    pub(super) picked: BTreeMap<String, String>,
    /// The beginning of the setup.
    setup_ms: u64,
    /// The beginning of the time that is kept.
    pub(super) since_ms: u64,
    /// The state at that time, once the setup is over.
    pub(super) known: Option<Arc<State>>,
    /// The last revision before the first step; `None` if the run has not got so far.
    pub(super) began_after: Option<Revision>,
    pub(super) facts: Facts,
    /// A step or a load has failed.
    pub(super) failure: Option<CliError>,
    /// The run could not be carried out.
    pub(super) abort: Option<CliError>,
}

impl Course {
    /// A course that begins now.
    pub(super) fn new() -> Self {
        let now_ms = duration::now_ms();
        Self {
            setup_ms: now_ms,
            since_ms: now_ms,
            facts: Facts { began_ms: now_ms, ..Facts::default() },
            ..Self::default()
        }
    }
}

/// The parts of a run that exist from its setup on.
pub(super) struct Prepared {
    pub(super) steps: Steps,
    pub(super) logs: Collector,
    command: Option<OperatorCommand>,
}

impl Prepared {
    /// Notes the end of the run, and the logs of its containers.
    pub(super) async fn finish(self, facts: &mut Facts) -> Result<(), CliError> {
        facts.ended_ms = duration::now_ms();
        facts.container_logs = self.logs.finish().await?;
        if let Some(command) = self.command {
            command.finish(facts).await?;
        }
        Ok(())
    }
}

/// The parts of a run that exist once its picks are known.
pub(super) struct Live {
    pub(super) scenario: Box<Scenario>,
    pub(super) clients: Clients,
    pub(super) roles: RoleWatcher,
    /// `None` unless the run waits for a recovery.
    pub(super) baseline: Option<Baseline>,
    client: Client,
    containers: Arc<Containers>,
}

impl Live {
    /// Lets the next exit of each running container count as its first one.
    pub(super) fn reset_back_offs(&self) -> anyhow::Result<()> {
        self.containers.all()?.iter().filter(|one| one.is_alive()).try_for_each(Container::reset_back_off)
    }

    /// The watcher of a recovery from faults that have ended now.
    pub(super) fn watcher<'a>(&'a self, logs: &'a Collector) -> Option<Watcher<'a>> {
        let Self { client, containers, clients, scenario, baseline, .. } = self;
        Some(Watcher {
            client,
            containers,
            logs,
            clients,
            scenario,
            baseline: baseline.as_ref()?,
            healed_ms: duration::now_ms(),
        })
    }

    /// Stops the loads and the questions about roles, and notes their results. The error is that of a load.
    pub(super) async fn stop(&mut self, facts: &mut Facts) -> Result<(), CliError> {
        facts.roles = self.clients.primaries();
        let (changes, histories, failure) = self.clients.stop().await;
        facts.changes = changes;
        facts.histories = histories;
        facts.roles.extend(self.roles.finish().await);
        failure.map_or(Ok(()), Err)
    }
}

pub(super) struct Recorded {
    pub(super) run: kept::Run,
    /// The whole log of each server, and the revision after which the run began. `None` if they cannot be read.
    logs: Option<(Vec<(u64, Recording)>, Revision)>,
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
    pub(super) async fn run(&self, plan: &Scenario, interrupt: &mut Interrupt<'_>) -> Result<Ended, CliError> {
        let mut course = Course::new();
        let Some(mut prepared) = Box::pin(self.prepare(plan, &mut course, interrupt)).await? else {
            return self.conclude(course, None).await;
        };
        if course.abort.is_none() {
            let executed = Box::pin(self.execute(&mut prepared, &mut course, interrupt)).await;
            course.abort = executed.err();
        }
        let containers = Arc::clone(&prepared.steps.containers);
        prepared.finish(&mut course.facts).await?;
        if course.abort.is_some() {
            container_logs::print_ends(&course.facts.container_logs);
        }
        self.conclude(course, Some(&containers)).await
    }

    /// Starts the cluster, runs the setup, and resolves the picks. A failure is noted in `course`, and gives `None` if it came before
    /// the setup. An error means that the scenario is refused.
    pub(super) async fn prepare(
        &self,
        plan: &Scenario,
        course: &mut Course,
        interrupt: &mut Interrupt<'_>,
    ) -> Result<Option<Prepared>, CliError> {
        // From here on, signals are caught. A cluster is not left half started, so they are noticed afterwards.
        unless_interrupted(interrupt, async { Ok(()) }).await?;
        if let Some(own) = self.own
            && let Err(error) = own.start(plan, self.confinement()).await
        {
            course.abort = Some(if self.is_staged { error } else { OwnOptions::in_fields(error) });
            return Ok(None);
        }
        let address = ClusterAddress::Directory(self.dir.clone());
        address.servers().map_err(|error| match error {
            client::Error::NoCluster(_) if plan.own_cluster.is_some() => CliError::refused(error.to_string())
                .hint("without --cluster and HOLDFAST_CLUSTER, the scenario gets its own cluster"),
            client::Error::NoCluster(_) => CliError::refused(error.to_string())
                .hint("holdfast up starts one; with `cluster: {servers: 3, nodes: 3}`, a scenario gets its own"),
            error => error.into(),
        })?;
        let client = Client::new(&address);
        let containers = Arc::new(Containers::of(&self.dir)?);
        let mut steps = Steps {
            client,
            dir: self.dir.clone(),
            source: self.source.clone(),
            archive: self.archive.cloned(),
            containers: Arc::clone(&containers),
            picked: BTreeMap::new(),
            has_picked_again: false,
            seed: self.seed,
            began: Instant::now(),
            previous_ms: 0,
            observations: Arc::default(),
            event_pod: None,
            before: Before::default(),
            is_shown: !self.is_staged,
            operator: None,
            done: Arc::default(),
        };
        let preparation = Preparation { experiment: self, plan, steps: &steps };
        let before = match unless_interrupted(interrupt, async { Ok(preparation.check().await) }).await {
            Ok(checked) => checked?,
            Err(interrupted) => {
                course.abort = Some(interrupted);
                return Ok(None);
            }
        };
        let observations = self.has_events(plan).then(|| Arc::clone(&steps.observations));
        let logs = Collector::start(containers, duration::now_ms(), observations);
        let mut command = None;
        let outcome = unless_interrupted(interrupt, preparation.run(&mut course.picked, &mut command)).await;
        course.abort = outcome.err();
        course.facts.setup = steps.take_done();
        steps.before = before;
        Ok(Some(Prepared { steps, logs, command }))
    }

    fn confinement(&self) -> Option<&Confinement> {
        self.archive?.confinement.as_ref()
    }

    /// Whether a step may wait for an event.
    fn has_events(&self, scenario: &Scenario) -> bool {
        self.watches_events || scenario.steps.iter().any(|step| step.events().next().is_some())
    }

    pub(super) fn parse(&self, picked: &BTreeMap<String, String>) -> Result<Scenario, CliError> {
        let scenario = Scenario::parse(self.source, &self.dir.display().to_string(), picked)
            .map_err(|error| CliError::in_file(&self.source.path, error))?;
        if let Some(confinement) = self.confinement() {
            confinement.check_loads(&scenario)?;
        }
        Ok(scenario)
    }

    pub(super) fn layout(&self) -> Result<Layout, CliError> {
        Ok(Layout::open(&self.dir).map_err(anyhow::Error::from)?)
    }

    pub(super) fn in_file(&self, error: CliError) -> CliError {
        CliError { message: format!("{}: {}", self.source.path.display(), error.message), ..error }
    }

    /// Runs the load and the steps, ends the faults, and reads the data for the last time.
    async fn execute(
        &self,
        prepared: &mut Prepared,
        course: &mut Course,
        interrupt: &mut Interrupt<'_>,
    ) -> Result<(), CliError> {
        let mut live = self.watch(&mut prepared.steps, course)?;
        let outcome = unless_interrupted(interrupt, async {
            let Prepared { steps, logs, .. } = &mut *prepared;
            let done = match Box::pin(self.begin(steps, &mut live, course)).await? {
                Ok(()) => steps.run(self.parse(&course.picked)?.steps, live.watcher(logs)).await,
                unsteady => unsteady,
            };
            let rest_ms = done.is_ok().then_some(live.scenario.rest_ms);
            if let Some(rest) = rest_ms.map(duration::format_ms) {
                steps.before.wait_for_ends(&self.dir).await?;
                // The write for which a crash waits may still come.
                steps.let_operator_rest().await?;
                print::note(format!("the faults of the scenario are ended; waiting {rest} before the check"));
            }
            let read = Box::pin(ending::end(prepared, &mut live, rest_ms, Pace::Calm, &mut course.facts)).await?;
            Ok(done.and(read))
        })
        .await;
        let steps = &mut prepared.steps;
        let outcome = match outcome {
            Ok(done) => Ok(done),
            Err(error) => {
                let ended = steps.before.end_others(&self.dir).await;
                course.facts.loads_ended_ms.get_or_insert_with(duration::now_ms);
                live.clients.abort().await;
                ended.and(Err(error))
            }
        };
        let load_failure = live.stop(&mut course.facts).await.err();
        course.facts.steps = steps.take_done();
        if self.own.is_none()
            && let Err(error) = live.clients.clean_up(&steps.client).await
        {
            print::note(format!("warning: removing the load: {error}"));
        }
        course.failure = outcome?.err().or(load_failure);
        Ok(())
    }

    /// Fills in the picks, and begins to watch their roles.
    pub(super) fn watch(&self, steps: &mut Steps, course: &mut Course) -> Result<Live, CliError> {
        steps.picked.clone_from(&course.picked);
        let scenario = Box::new(self.parse(&course.picked)?);
        steps.operator = scenario.operator.clone().map(|operator| Arc::new(Waiter::new(operator, &self.dir)));
        course.known = Some(block_in_place(|| newest_state(&self.dir))?);
        let observations = self.has_events(&scenario).then_some(&steps.observations);
        Ok(Live {
            roles: RoleWatcher::start(&scenario, &steps.client, &steps.containers, observations),
            clients: Clients::new(Arc::clone(&steps.observations), scenario.must_settle),
            scenario,
            baseline: None,
            client: steps.client.clone(),
            containers: Arc::clone(&steps.containers),
        })
    }

    /// Does the work between the setup and the first step. The inner error means that the cluster is not steady.
    pub(super) async fn begin(
        &self,
        steps: &mut Steps,
        live: &mut Live,
        course: &mut Course,
    ) -> Result<Result<(), CliError>, CliError> {
        if let Some(operator) = &steps.operator {
            operator.start(course.setup_ms, live.scenario.ready_ms).await.map_err(|error| self.in_file(error))?;
        }
        let prepared_ms = duration::now_ms();
        let steady = self.start_loads(live).await?;
        let scenario = &live.scenario;
        if self.has_events(scenario) {
            live.roles.wait_for_answers().await;
        }
        let awaits_recovery = self.is_staged
            || scenario.expects_recovery()
            || scenario.steps.iter().any(Step::awaits_recovery)
            || scenario.loads.iter().any(|load| load.model.is_some());
        if steady.is_ok() && awaits_recovery {
            let within_ms = if scenario.expects_recovery() { scenario.patience_ms() } else { 0 };
            let mut baseline = Baseline::take(&live.client, within_ms).await?;
            if scenario.must_settle {
                baseline.settling = Some(Settling::after(&live.containers.objects()?));
            }
            live.baseline = Some(baseline);
        }
        course.began_after = Some(block_in_place(|| newest_state(&self.dir))?.revision);
        course.since_ms = prepared_ms;
        course.facts.began_ms = self.begin_steps(steps)?;
        Ok(steady)
    }

    /// Lets the times and the events of the steps count from now, and returns that time.
    pub(super) fn begin_steps(&self, steps: &mut Steps) -> Result<u64, CliError> {
        let at_ms = duration::now_ms();
        steps.began = Instant::now();
        steps.previous_ms = at_ms;
        local_cluster::record::note(&self.layout()?, &Observation::RunBegan { at_ms });
        Ok(at_ms)
    }

    /// Waits for the steady state, and starts the loads. The inner error means that the cluster is not steady.
    async fn start_loads(&self, live: &mut Live) -> Result<Result<(), CliError>, CliError> {
        let Live { client, containers, scenario, clients, .. } = live;
        if let Err(error) = wait_for(client, scenario, &[Mode::SteadyBefore], scenario.ready_ms).await {
            return Ok(Err(CliError::refused(format!("the cluster is not steady, so no step was executed: {error}"))));
        }
        for load in &scenario.loads {
            let started = clients.start(load, &self.dir, containers, self.source, self.seed, scenario.ready_ms).await;
            started.map_err(|error| CliError::in_file(&self.source.path, format!("{}: {error}", load.place)))?;
        }
        // Otherwise the time of the last change could be that of the first step.
        tokio::time::sleep(Duration::from_millis(if scenario.loads.is_empty() { 2 } else { WARM_UP_MS })).await;
        clients.wait_for_answers().await.map_err(|error| self.in_file(error))?;
        Ok(Ok(()))
    }

    /// Adds the files of the cluster to what is known of a run. Without them, the run is aborted.
    pub(super) fn record(&self, course: &mut Course) -> Recorded {
        let mut run = kept::Run {
            source: self.source.clone(),
            picked: course.picked.clone(),
            seed: self.seed,
            facts: std::mem::take(&mut course.facts),
            never_began: course.began_after.is_none(),
            inputs: self.inputs.clone(),
            ..kept::Run::default()
        };
        run.inputs.directories.extend(std::fs::canonicalize(&self.dir));
        run.facts.ended_ms = run.facts.ended_ms.max(run.facts.began_ms);
        let read = read_logs(&self.dir, course.known.as_ref())
            .inspect(|logs| print::warnings(&logs.warnings))
            .map(|logs| logs.servers);
        let logs = match read.and_then(|logs| Ok((Trace::of_cluster(&self.dir, &logs)?, logs, requests_of(&self.dir)?)))
        {
            Ok((mut trace, logs, requests)) => {
                run.facts.requests = requests.into_iter().filter(|request| request.at_ms >= course.setup_ms).collect();
                run.inputs.earlier_secrets = secrets::values_in_log(&trace).into_iter().collect();
                if self.confinement().is_some()
                    && let Err(error) = check_pods(&trace)
                {
                    course.abort = Some(error);
                }
                if let Some(revision) = course.began_after {
                    run.facts.lacks_first_batches = trace.log.start.revision > revision;
                    trace = trace.with_commit_before(revision, run.facts.began_ms);
                }
                let Trace { log, facts } = trace.since(course.since_ms);
                let Facts { commits, faults, disks, leads, processes, pod_links, .. } = facts;
                run.facts = Facts { commits, faults, disks, leads, processes, pod_links, ..run.facts };
                run.facts.end_at(run.facts.ended_ms);
                run.facts.log_excerpts = super::log_excerpts::collect(&run.facts);
                if let Err(error) = self.read_hits(&mut run.facts) {
                    course.abort.get_or_insert(error.into());
                }
                run.logs = logs_after(&logs, log.start.revision);
                Some((logs, course.known.as_ref().map_or(log.start.revision, |known| known.revision)))
            }
            Err(error) => {
                course.abort.get_or_insert(error.into());
                None
            }
        };
        // Processes that started after the jump have other times, as have the logs of containers.
        let jump = fault_hooks::clock_jump();
        if jump > CLOCK_JUMP_MAX {
            course.failure = Some(CliError::refused(format!(
                "the machine was suspended, or its clock has jumped, by {}; start the command again",
                duration::format_ms(jump.as_millis() as u64)
            )));
        }
        let failure = course.abort.as_ref().or(course.failure.as_ref());
        run.failure = failure.map(|error| [std::slice::from_ref(&error.message), &error.details].concat().join("; "));
        Recorded { run, logs }
    }

    fn read_hits(&self, facts: &mut Facts) -> anyhow::Result<()> {
        facts.hits = local_cluster::record::hits(&self.layout()?, &facts.faults)
            .context("reading the network of the cluster")?;
        Ok(())
    }

    /// Judges a run, and keeps it. It has no containers if it has not got past the checks of its cluster.
    async fn conclude(&self, mut course: Course, containers: Option<&Containers>) -> Result<Ended, CliError> {
        let scenario = self.parse(&course.picked)?;
        let Recorded { mut run, logs } = block_in_place(|| self.record(&mut course));
        let excused = Expectation::excused(&scenario.expectations);
        let checked = match logs {
            Some((logs, began)) => block_in_place(|| Checks::of_logs(&logs, &excused, began)),
            None => Ok(Checks::default()),
        };
        run.violation = checked.as_ref().err().map(ToString::to_string);
        let cluster = if self.own.is_some() { String::new() } else { cli::local::cluster_flag(&self.dir, "--cluster") };
        let mut outcome = Outcome::of(&run, &scenario, &checked, &cluster).with_config(&run, self.results.config);
        if let Some(archive) = self.archive {
            outcome.again = archive.again(self.seed) + &cluster;
        }
        outcome.print_findings();
        let logs = self.layout().ok().map(|layout| layout.logs());
        let kept = report::keep(&run, &outcome, self.results.out.out.as_deref(), logs.as_deref());
        let is_aborted = course.abort.is_some();
        let error = course.abort.or_else(|| Some(self.in_file(course.failure.or_else(|| outcome.judgement.error())?)));
        let keeps_volumes = match self.results.keep_volumes.unwrap_or(KeepVolumes::Failed) {
            KeepVolumes::Failed => error.is_some(),
            KeepVolumes::Always => true,
            KeepVolumes::Never => false,
        };
        if let (Some(kept), Some(containers), true) = (&kept, containers, keeps_volumes && self.own.is_some())
            && let Err(error) = kept_volumes::keep(&self.dir, containers, kept).await
        {
            print::note(format!("warning: the volumes could not be kept: {error:#}"));
        }
        outcome.print_checkers(&checked);
        let conclusion = outcome.judgement.conclusion();
        Ok(Ended { error, conclusion, is_aborted, suite: Suite::from_run(&outcome, kept.as_deref()) })
    }
}

/// The part of each server's log that follows a revision, if the server has reached it.
fn logs_after(logs: &[(u64, Recording)], revision: Revision) -> Vec<(u64, Recording)> {
    let parts = logs.iter().map(|(server, log)| (*server, log.after(revision)));
    parts.filter(|(_, log)| revision <= log.start.revision).collect()
}
