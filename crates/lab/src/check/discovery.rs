//! Waits for an installation, and finds its database: the pods, the protocol, a login that works, and the primary.
//!
//! The wait for the installation ends early if an image cannot be pulled, or a container keeps restarting.
//!
//! The stage begins with a scenario that only installs the chart. It then gets one with a load and picks, which saves a second
//! installation.

use std::collections::BTreeSet;
use std::time::Duration;

use console::duration;
use console::error::CliError;
use console::print::{self, some_names};
use futures_util::future::join_all;
use report::output;
use report::secrets::{credentials_among, values_in_objects};
use runner::Ability;
use runner::installed::{Installed, Probe};
use runner::objects::{Objects, Workload};
use scenario::entrance::ApplicationPod;
use scenario::planned::PlannedStep;
use scenario::words::Words;
use scenario::writing;
use serde::Serialize;
use timeline::{ObjectKind, Snapshot};
use tokio::time::Instant;

use super::entrance::{self, Entrance};
use super::logins::Login;
use super::operator::Operator;
use super::pods::{self, Companion, DataPods};
use super::scenario_builder::{self, OWN_SECRET};
use super::stages::{READY_MS_DEFAULT, Stages, once_settled};
use super::untried::{self, Untried};
use super::values::Values;
use super::{Job, handshake, liveness, progress};
use crate::local::disks::DiskFaults;

pub(super) const LOOK_EVERY: Duration = Duration::from_millis(500);
/// How long a ready pod may take to accept a login, and to know its role.
pub(super) const HANDSHAKE_WITHIN: Duration = Duration::from_secs(60);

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
    pub(super) operator: Option<Operator>,
    pub(super) login: Login,
    /// That of the clients, with the name of its Secret.
    pub(super) certificate: Option<(String, db_clients::Certificate)>,
    /// `None` if the roles are unknown.
    pub(super) primaries: Option<Vec<String>>,
    /// Whether each primary has only a part of the data.
    pub(super) is_sharded: bool,
    /// The steps that wait until it is ready.
    pub(super) waits: Vec<PlannedStep>,
    pub(super) disk_faults: DiskFaults,
    pub(super) has_volumes: bool,
    /// What the cluster cannot do, each with the reason.
    pub(super) lacks: Vec<(Ability, &'static str)>,
    /// Whether pods have networks of their own.
    pub(super) has_networks: bool,
    pub(super) entrance: Option<Entrance>,
    pub(super) application: ApplicationPod,
    /// The pods of the entrance, if it is a proxy or a Sentinel.
    pub(super) proxies: Vec<String>,
    /// The other workloads that the events for all pods hit.
    pub(super) companions: Vec<Companion>,
    /// All pods that are meant to run for good, by [their lasting names](untried::lasting_pods).
    pub(super) lasting_pods: BTreeSet<String>,
    pub(super) untried: Vec<Untried>,
    /// Whether the upgrade begins with the values of the check of `--compare`.
    pub(super) adopts_fix: bool,
    /// The time by which a liveness probe that is not known to work would have ended its container.
    pub(super) liveness_deadline: Option<liveness::Deadline>,
    pub(super) found: Vec<Found>,
    /// Only in the first installation.
    pub(super) values: Values,
    /// The limits of the table.
    pub(super) notes: Vec<String>,
}

impl Target {
    /// What stands before a pod's name in the names of its claims, if that is the same for all these pods.
    pub(super) fn claim_prefixes<'a>(&self, pods: impl IntoIterator<Item = &'a String>) -> Option<&[String]> {
        let all: BTreeSet<Option<&[String]>> =
            pods.into_iter().map(|pod| self.pods.claim_prefixes.get(pod).map(Vec::as_slice)).collect();
        all.first().copied().flatten().filter(|prefixes| all.len() == 1 && !prefixes.is_empty())
    }

    pub(super) fn has_replica(&self) -> bool {
        self.replicas().next().is_some()
    }

    pub(super) fn replicas(&self) -> impl Iterator<Item = &String> {
        self.pods.names.iter().filter(|pod| self.primaries.as_ref().is_some_and(|primaries| !primaries.contains(pod)))
    }

    /// The pods that the main pick may be.
    pub(super) fn victims(&self) -> &[String] {
        self.primaries.as_ref().unwrap_or(&self.pods.names)
    }

    /// The target after an upgrade to `release`. `new` is that of an installation of it. The application keeps its entrance, unless
    /// the user has named the new one.
    pub(super) fn after_upgrade(
        &self,
        new: &Self,
        release: &Stages,
        is_entrance_named: bool,
    ) -> Result<Self, CliError> {
        let protocol =
            |target: &Self| target.pods.protocol.as_ref().map(|(protocol, _)| protocol.name.replace("rediss", "redis"));
        if protocol(self) != protocol(new) {
            return Err(CliError::refused("the database has another protocol after the upgrade"));
        }
        let (first, second) = if is_entrance_named { (new, self) } else { (self, new) };
        let entrance = first.entrance.clone().or_else(|| second.entrance.clone());
        let mut next = Self { entrance, application: self.application.clone(), ..new.clone() };
        if let Some(fresh) = new.entrance.as_ref().filter(|fresh| next.entrance.as_ref() != Some(fresh)) {
            next.notes = vec![format!(
                "the application kept its entrance, although a new installation has {}; --entrance moves it there",
                fresh.words()
            )];
        } else {
            next.notes.clear();
        }
        if next.application != new.application {
            let words = next.application.words().unwrap_or_else(|| "a pod without labels".to_owned());
            next.notes.push(format!("in the upgrade, the application stayed in {words}, as the former policies asked"));
        }
        // A chart may have drawn it at random for each installation.
        if let Some((password, old)) = next.login.password.as_mut().zip(self.login.password.as_ref())
            && password.secret.is_none()
            && password.source == old.source
            && release.keeps_values()
        {
            password.value.clone_from(&old.value);
        }
        Ok(next)
    }

    /// Names the data that the check leaves out.
    fn note_other_data(&mut self) {
        let DataPods { left_out, other_servers, .. } = &self.pods;
        if !left_out.is_empty() {
            self.found.push(Found::new(
                "left out",
                some_names(left_out),
                "they may have data, too; --selector checks them",
            ));
            self.notes.push(format!(
                "these pods may have data of their own, which was not checked: {}",
                some_names(left_out)
            ));
        }
        if !other_servers.is_empty() {
            self.found.push(Found::new("left out", some_names(other_servers), "another database; --port checks it"));
            self.notes
                .push(format!("the pods have another database, which was not checked: {}", some_names(other_servers)));
        }
    }
}

pub(super) struct Discovery<'a> {
    pub(super) job: &'a Job,
    pub(super) release: &'a Stages,
    pub(super) installed: &'a Installed<'a>,
    /// The target of the first installation of the new release. `None` in that installation, which prints its conclusions.
    pub(super) first: Option<&'a Target>,
}

impl Discovery<'_> {
    pub(super) async fn run(&self) -> Result<Target, CliError> {
        let Job { args, protocols, namespace, .. } = self.job;
        print::recording(self.installed.wait_until_settled(self.ready_ms()), 0, self.first.is_none()).await.0?;
        let trace = self.installed.timeline()?;
        if let Some(failure) = verdict::notes::failed_job(&trace).or_else(|| pods::evicted_pod(&trace)) {
            return Err(CliError::refused(format!("the installation fails: {failure}")));
        }
        let snapshot = self.snapshot()?;
        let objects = Objects::new(&snapshot)?;
        let mut target = Target {
            adopts_fix: self.job.adopts_fix,
            has_volumes: [ObjectKind::PersistentVolume, ObjectKind::PersistentVolumeClaim]
                .into_iter()
                .any(|kind| !snapshot.keys(kind).is_empty()),
            lacks: Ability::ALL
                .into_iter()
                .filter_map(|one| Some((one, self.installed.cluster().lacks(one)?)))
                .collect(),
            has_networks: self.installed.cluster().has_pod_networks(),
            disk_faults: DiskFaults::from_volumes(&snapshot),
            ..Target::default()
        };
        target.pods = pods::find(&objects, &args.database, protocols, namespace.as_deref(), &mut target.found)?;
        target.operator = Box::pin(Operator::find(self.installed, &objects, &target.pods)).await?;
        target.found.extend(target.operator.as_ref().map(Operator::describe));
        if target.has_volumes {
            target.found.extend(self.job.class.clone());
        }
        self.show(&target.found).await;
        let shown = target.found.len();
        target.waits = self.waits(&objects, &target.pods);
        let client = match target.pods.protocol {
            Some(_) => Some(handshake::log_in(self, &objects, &mut target).await?),
            None => None,
        };
        self.find_primaries(client.as_ref().map(|(_, probe)| probe), &mut target).await?;
        self.show(&target.found[shown..]).await;
        let shown = target.found.len();
        if args.database.selector.is_none() && !target.is_sharded {
            pods::check_is_one_database(&objects, &target.pods, target.primaries.as_deref().unwrap_or_default())?;
        }
        if let Some(step) = scenario_builder::password_step(&target, OWN_SECRET) {
            self.installed.execute(&step).await?;
        }
        match (&client, self.first.filter(|_| !self.is_former())) {
            // All rows must measure the same way in.
            (_, Some(first)) => {
                target.entrance.clone_from(&first.entrance);
                target.application.clone_from(&first.application);
            }
            (Some((load, probe)), None) => Box::pin(entrance::find(self, &objects, (load, probe), &mut target)).await?,
            (None, None) if !target.pods.has_service => {
                target
                    .notes
                    .push("no Service selects the pods with data, so an application may not reach them".to_owned());
            }
            (None, None) => {}
        }
        target.companions = match self.first.filter(|_| !self.is_former()) {
            Some(first) => first.companions.clone(),
            None => pods::companions(&objects, &target.pods, &target.proxies),
        };
        if self.first.is_none() {
            target.lasting_pods = untried::lasting_pods(&snapshot);
            target.untried.extend(untried::of_installation(&objects, &snapshot));
            let is_local = self.job.kubernetes.is_none();
            target.untried.extend(self.release.objections().filter(|_| is_local).map(Untried::doubt));
            let is_sql =
                target.pods.protocol.as_ref().is_some_and(|(one, _)| ["mysql", "postgresql"].contains(&&*one.name));
            if is_local && is_sql && target.has_volumes && !args.cluster.lost_and_found {
                let why = "ext4 disks have it, and the database may refuse it; --lost-and-found tries that";
                target.untried.push(Untried::note(format!("a directory lost+found in new volumes: {why}")));
            }
            target.values = Values::of(&objects, self.release.manifests())?;
            target.liveness_deadline = Box::pin(liveness::deadline(self.installed, &objects, &target)).await;
            let latest_ms = duration::now_ms() + liveness::WAIT_MS_MAX;
            if target.liveness_deadline.is_some_and(|deadline| deadline.at_ms > latest_ms) {
                let limit = duration::format_ms(liveness::WAIT_MS_MAX);
                target.untried.push(Untried::doubt(format!("a liveness probe that would need over {limit} to fail")));
            }
        }
        target.note_other_data();
        self.show(&target.found[shown..]).await;
        Ok(target)
    }

    /// Whether it is about the release before the upgrade.
    pub(super) fn is_former(&self) -> bool {
        !std::ptr::eq(self.release, &raw const self.job.release)
    }

    /// The present objects of the cluster. Its Secrets are hidden from now on, also if the check is interrupted.
    pub(super) fn snapshot(&self) -> Result<Snapshot, CliError> {
        let snapshot = self.installed.cluster().objects()?;
        output::learn(credentials_among(values_in_objects(&snapshot)));
        Ok(snapshot)
    }

    async fn show(&self, found: &[Found]) {
        for Found { subject, value, source } in found.iter().filter(|_| self.first.is_none()) {
            progress(format!("{:<10}{value} ({source})", format!("{subject}:"))).await;
        }
    }

    fn ready_ms(&self) -> u64 {
        self.job.args.timeout_ms.unwrap_or(READY_MS_DEFAULT)
    }

    /// The steps with which a scenario does the same.
    fn waits(&self, objects: &Objects, pods: &DataPods) -> Vec<PlannedStep> {
        if objects.has_operator() {
            return vec![once_settled(PlannedStep::idle(), self.job.args.timeout_ms)];
        }
        let timeout = writing::time(self.ready_ms());
        let rollout = |workload: &Workload| {
            (format!("rollout status {}", workload.reference()), workload.metadata.namespace.clone())
        };
        let mut waits: Vec<_> = objects.workloads.iter().map(rollout).collect();
        for pod in pods.names.iter().filter_map(|name| objects.pod(&pods.namespace, name)) {
            if objects.workload_of(pod).is_none() {
                waits.push((format!("wait --for=condition=Ready pod/{}", pod.name()), pods.namespace.clone()));
            }
        }
        let step = |(line, namespace): (String, String)| {
            scenario_builder::command_in(&namespace, &format!("{line} --timeout {timeout}"))
        };
        waits.into_iter().map(step).collect()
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
