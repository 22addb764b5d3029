//! Waits for an installation, and finds its database: the pods, the protocol, a login that works, and the primary.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use console::duration;
use console::error::CliError;
use console::print::{self, some_names};
use domain::{ObjectKind, State, StoredKind};
use futures_util::future::join_all;
use serde::Serialize;
use serde_json::Value;
use tokio::time::Instant;
use trace::kept::SecretValue;

use super::logins::{self, Login};
use super::objects::{Objects, POD, items, name, namespace, workload_name};
use super::pods::{self, DataPods};
use super::release::Release;
use super::scenario_builder::{self, ScenarioBuilder};
use super::{Job, progress};
use crate::report::output;
use crate::report::secrets::{credentials_among, values_in_state};
use crate::run::disks::DiskFaults;
use crate::run::installed::{Installed, Probe};
use crate::scenario::Scenario;
use crate::scenario::planned::PlannedStep;
use crate::scenario::words::Words;
use crate::scenario::writing;
use crate::verdict::causes;
use crate::verdict::notes::why_unready;

const READY_MS_DEFAULT: u64 = 300_000;
const LOOK_EVERY: Duration = Duration::from_millis(500);
/// The least time between two notes about the pods that are not ready.
const REPORT_EVERY: Duration = Duration::from_secs(10);
/// An operator makes its pods one after another, so all must have been ready for so long.
const OPERATOR_CALM: Duration = Duration::from_secs(20);
/// A container that has been restarted so often during the installation will not start.
const RESTARTS_MAX: u64 = 4;
/// How long a ready pod may take to accept a login, and to know its role.
const HANDSHAKE_WITHIN: Duration = Duration::from_secs(60);

/// A conclusion about an installation.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Found {
    pub(super) subject: &'static str,
    pub(super) value: String,
    pub(super) source: String,
}

impl Found {
    pub(super) fn new(subject: &'static str, value: impl Into<String>, source: impl Into<String>) -> Self {
        Self { subject, value: value.into(), source: source.into() }
    }
}

/// Everything that the scenarios for an installation need.
#[derive(Clone, Debug, Default)]
pub(super) struct Target {
    pub(super) pods: DataPods,
    pub(super) login: Login,
    /// `None` if the roles are unknown.
    pub(super) primaries: Option<Vec<String>>,
    /// Whether each primary has only a part of the data.
    pub(super) is_sharded: bool,
    /// The steps that wait until it is ready.
    pub(super) waits: Vec<PlannedStep>,
    pub(super) disk_faults: DiskFaults,
    pub(super) found: Vec<Found>,
}

impl Target {
    pub(super) fn has_replica(&self) -> bool {
        self.primaries.as_ref().is_some_and(|primaries| primaries.len() < self.pods.names.len())
    }
}

pub(super) struct Discovery<'a> {
    pub(super) job: &'a Job<'a>,
    pub(super) release: &'a Release,
    pub(super) installed: &'a Installed<'a>,
    /// Whether the conclusions are printed.
    pub(super) is_shown: bool,
}

impl Discovery<'_> {
    pub(super) async fn run(&self) -> Result<Target, CliError> {
        let Job { args, protocols, namespace, .. } = self.job;
        self.wait_until_ready().await?;
        let state = self.state()?;
        let objects = Objects::of_state(&state);
        let mut target = Target::default();
        target.pods = pods::find(&objects, &args.database, protocols, *namespace, &mut target.found)?;
        if !state.volumes.is_empty() {
            target.found.push(self.job.class.clone());
        }
        self.show(&target.found).await;
        let shown = target.found.len();
        target.waits = self.waits(&state, &objects, &target.pods);
        target.disk_faults = DiskFaults::from_state(&state);
        let probe = match target.pods.protocol {
            Some(_) => Some(self.log_in(&objects, &mut target).await?),
            None => None,
        };
        self.find_primaries(probe.as_ref(), &mut target).await?;
        self.show(&target.found[shown..]).await;
        if args.database.selector.is_none() && !target.is_sharded {
            pods::check_is_one_database(&objects, &target.pods, target.primaries.as_deref().unwrap_or_default())?;
        }
        if let Some(step) = scenario_builder::password_step(&target) {
            self.installed.execute(&step).await?;
        }
        Ok(target)
    }

    /// The present state of the cluster. Its Secrets are hidden from now on, also if the check is interrupted.
    fn state(&self) -> Result<Arc<State>, CliError> {
        let state = self.installed.state()?;
        output::learn(credentials_among(values_in_state(&state)));
        Ok(state)
    }

    async fn show(&self, found: &[Found]) {
        for Found { subject, value, source } in found.iter().filter(|_| self.is_shown) {
            progress(format!("{:<10}{value} ({source})", format!("{subject}:"))).await;
        }
    }

    fn ready_ms(&self) -> u64 {
        self.job.args.timeout_ms.unwrap_or(READY_MS_DEFAULT)
    }

    async fn wait_until_ready(&self) -> Result<(), CliError> {
        let mut deadline = Instant::now().checked_add(Duration::from_millis(self.ready_ms()));
        let mut reported = Instant::now();
        let mut ready_since = None;
        loop {
            let pulling_since = Instant::now();
            print::recording(self.installed.wait_for_pulls(), 0, self.is_shown).await.0?;
            deadline = deadline.and_then(|at| at.checked_add(pulling_since.elapsed()));
            let state = self.state()?;
            let objects = Objects::of_state(&state);
            let awaited = awaited(&objects);
            if awaited.is_empty() {
                let calm = if has_operator(&state) { OPERATOR_CALM } else { Duration::ZERO };
                if ready_since.get_or_insert_with(Instant::now).elapsed() >= calm {
                    return Ok(());
                }
            } else {
                ready_since = None;
                let refusal = |reason: String| CliError {
                    details: why_unready(&state).chain(causes::of_absent_pods(&state)).collect(),
                    ..CliError::refused(reason)
                };
                if let Some(pod) = objects.lasting_pods().find(|pod| restarts(pod) >= RESTARTS_MAX) {
                    return Err(refusal(format!("the installation fails: {} keeps exiting", name(pod))));
                }
                if deadline.is_some_and(|at| Instant::now() >= at) {
                    let within = duration::format_ms(self.ready_ms());
                    let reason = format!("the installation is not ready after {within}: {}", some_names(&awaited));
                    return Err(refusal(reason).hint("--timeout gives it more time"));
                }
                if reported.elapsed() >= REPORT_EVERY {
                    progress(format!("waiting for {}", some_names(&awaited))).await;
                    reported = Instant::now();
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// The steps with which a scenario does the same.
    fn waits(&self, state: &State, objects: &Objects, pods: &DataPods) -> Vec<PlannedStep> {
        let timeout = writing::time(self.ready_ms());
        let rollout =
            |workload: &Value| (format!("rollout status {}", workload_name(workload)), namespace(workload).to_owned());
        let mut waits: Vec<_> = objects.workloads().map(rollout).collect();
        for pod in pods.names.iter().filter_map(|name| objects.find(POD, &pods.namespace, name)) {
            if objects.workload_of(pod).is_none() {
                waits.push((format!("wait --for=condition=Ready pod/{}", name(pod)), pods.namespace.clone()));
            }
        }
        let step = |(line, namespace): (String, String)| {
            let step = scenario_builder::command_in(&namespace, &format!("{line} --timeout {timeout}"));
            // The object may not exist yet.
            if has_operator(state) { step.retry_for(self.ready_ms()) } else { step }
        };
        waits.into_iter().map(step).collect()
    }

    /// Sets the first login that a pod accepts.
    async fn log_in(&self, objects: &Objects, target: &mut Target) -> Result<Probe, CliError> {
        let pods = target.pods.clone();
        let (protocol, _) = pods.protocol.as_ref().expect("invariant: only a database has logins");
        let mut attempts = Vec::new();
        // A replica may lack the variables of the login, and a primary may be any of the pods.
        for (pod_name, container) in pods.names.iter().zip(&pods.containers) {
            let pod = objects.find(POD, &pods.namespace, pod_name).expect("invariant: it was found there");
            for login in logins::candidates(objects, pod, container, &protocol.logins, &self.job.args.database)? {
                if attempts.iter().all(|(known, ..): &(Login, _, _)| known.values() != login.values()) {
                    attempts.push((login, pod_name, container));
                }
            }
        }
        // A client may repeat a password that no Secret has.
        output::learn(attempts.iter().filter_map(|(login, ..)| login.password.as_ref()).map(|password| SecretValue {
            secret: password.source.clone(),
            key: "password".to_owned(),
            bytes: password.value.clone().into(),
        }));
        let began = Instant::now();
        let mut reasons = BTreeMap::new();
        let mut open: Vec<usize> = (0..attempts.len()).collect();
        while !open.is_empty() && began.elapsed() < HANDSHAKE_WITHIN {
            for index in std::mem::take(&mut open) {
                let (login, pod, container) = &attempts[index];
                target.login = login.clone();
                let probe = self.probe(target)?;
                match self.installed.greet(&probe, &format!("{}/{pod}", pods.namespace), container).await {
                    Ok(status) => {
                        target.is_sharded = status["sharded"] == true;
                        target.found.extend(describe(login, pod, &status));
                        return Ok(probe);
                    }
                    Err(refusal) => {
                        open.extend((!refusal.is_final).then_some(index));
                        reasons.insert(index, format!("{}: {}", login.describe(), refusal.reason));
                    }
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        let mut details: Vec<String> = reasons.into_values().collect();
        let error = if open.is_empty() {
            details.extend(logins::secret_keys(objects, &pods.namespace));
            CliError::usage(format!("{} rejected every login", pods.names[0]))
                .hint("name one with --user, --password-secret SECRET/KEY or --password, and --database")
        } else {
            CliError::usage(format!("{} does not respond to the protocol {}", pods.names[0], protocol.name))
                .hint("--protocol, --port and --recipe name another; with --protocol none, no data is checked")
        };
        Err(CliError { details, ..error })
    }

    /// Uses the load of the scenario itself.
    fn probe(&self, target: &Target) -> Result<Probe, CliError> {
        let source = ScenarioBuilder { job: self.job, release: self.release, target }.of_stage()?;
        let scenario = Scenario::parse(&source, "", &BTreeMap::new()).map_err(CliError::usage)?;
        Probe::new(&scenario.loads[0], target.login.password.as_ref().map(|password| password.value.clone()))
    }

    async fn find_primaries(&self, probe: Option<&Probe>, target: &mut Target) -> Result<(), CliError> {
        let pods = &target.pods;
        let command = self.job.args.database.primary.clone().map(Words::Text);
        let probe = probe.filter(|_| pods.protocol.as_ref().is_some_and(|(protocol, _)| protocol.knows_roles()));
        let ask = async |(pod, container): (&String, &String)| {
            let pod = format!("{}/{pod}", pods.namespace);
            match (&command, probe) {
                (Some(command), _) => self.installed.succeeds(command, &pod, container).await,
                (None, Some(probe)) => self.installed.is_primary(probe, &pod, container).await,
                (None, None) => Ok(false),
            }
        };
        if command.is_none() && probe.is_none() {
            target.found.push(Found::new("primary", "unknown", "pass a command in --primary to identify it"));
            return Ok(());
        }
        let began = Instant::now();
        loop {
            let answers = join_all(pods.names.iter().zip(&pods.containers).map(ask)).await;
            let answers: Vec<_> = pods.names.iter().zip(answers).collect();
            let primaries = answers.iter().filter(|(_, answer)| matches!(answer, Ok(true)));
            let primaries: Vec<String> = primaries.map(|(pod, _)| (*pod).clone()).collect();
            if !primaries.is_empty() && answers.iter().all(|(_, answer)| answer.is_ok()) {
                let source = if command.is_some() { "--primary" } else { "asked of each pod" };
                target.found.push(Found::new("primary", some_names(&primaries), source));
                target.primaries = Some(primaries);
                return Ok(());
            }
            if began.elapsed() >= HANDSHAKE_WITHIN {
                let line = |(pod, answer): &(&String, anyhow::Result<bool>)| match answer {
                    Ok(is_primary) => format!("{pod}: {}", if *is_primary { "a primary" } else { "no primary" }),
                    Err(error) => format!("{pod}: {error:#}"),
                };
                let error = CliError::usage("expected a role from each pod, and a primary among them")
                    .hint("--selector leaves pods out, and --primary names a command that succeeds in the primary");
                return Err(CliError { details: answers.iter().map(line).collect(), ..error });
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

/// `status` is the answer of `pod` to the login.
fn describe(login: &Login, pod: &str, status: &Value) -> Vec<Found> {
    let server = status["version"].as_str().unwrap_or("has answered a read");
    let mut found = vec![Found::new("server", consistency::shorten(server, 200), format!("a handshake with {pod}"))];
    for (subject, setting) in [("user", &login.user), ("database", &login.database)] {
        found.extend(setting.as_ref().map(|setting| Found::new(subject, &setting.value, &setting.source)));
    }
    found.push(match &login.password {
        Some(password) => Found::new("password", "accepted", &password.source),
        None => Found::new("password", "none", "the server needs none"),
    });
    found
}

fn has_operator(state: &State) -> bool {
    let mut custom = state.kinds().filter(|kind| matches!(kind, ObjectKind::Stored(StoredKind::Custom(_))));
    custom.any(|kind| state.keys(kind, None).next().is_some())
}

/// The workloads and the other pods that are not ready.
fn awaited(objects: &Objects) -> Vec<String> {
    let of_workload = |workload: &Value| {
        let wanted = workload["spec"]["replicas"].as_u64().unwrap_or(1);
        let ready = workload["status"]["readyReplicas"].as_u64().unwrap_or(0);
        (ready < wanted).then(|| format!("{} ({ready} of {wanted} pods)", workload_name(workload)))
    };
    let is_ready = |pod: &Value| {
        items(&pod["status"]["conditions"]).iter().any(|one| one["type"] == "Ready" && one["status"] == "True")
    };
    let others = objects.lasting_pods().filter(|pod| objects.workload_of(pod).is_none() && !is_ready(pod));
    objects.workloads().filter_map(of_workload).chain(others.map(|pod| format!("pod/{}", name(pod)))).collect()
}

fn restarts(pod: &Value) -> u64 {
    let statuses =
        ["initContainerStatuses", "containerStatuses"].into_iter().flat_map(|field| items(&pod["status"][field]));
    statuses.filter(|one| one["ready"] != true).filter_map(|one| one["restartCount"].as_u64()).max().unwrap_or(0)
}
