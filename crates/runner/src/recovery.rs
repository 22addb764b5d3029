//! Waits after the faults until the pods are back and writes succeed, and records what is missing then.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::manifest::Object;
use api::v1;
use client::Resource;
use consistency::Conclusion;
use console::error::CliError;
use console::print;
use scenario::Scenario;
use timeline::recovery::{Absence, AbsentPod, Recovery, Unsettled};
use timeline::spans::short;
use tokio::time::Instant;
use verdict::recovery::judge;

use crate::cluster::grace_ms;
use crate::container_logs::Collector;
use crate::containers::Container;
use crate::load::Clients;
use crate::objects::Objects;
use crate::rollouts::outdated_pods;
use crate::settling::SettleTracker;
use crate::{Cluster, now_ms};

const LOOK_EVERY: Duration = Duration::from_millis(250);
const REFUTING_LOOKS: u32 = 4;
/// A progress message is printed once the wait has lasted this long.
pub(crate) const ANNOUNCE_AFTER_MS: u64 = 5_000;
/// While a program keeps making progress, the wait may last up to this multiple of the scenario's patience.
const PATIENCES_MAX: u64 = 3;
/// Three times the longest restart back-off. Back-offs and grace periods extend the wait by at most this plus the longest grace period.
const BACK_OFFS_MS_MAX: u64 = 900_000;
/// A new container must run this long to count as recovered. Without a probe, even one that exits at once is briefly ready.
const STEADY_MS: u64 = 1_000;
/// Kubernetes reasons for a container in the `Waiting` state.
const CRASHING: &str = "CrashLoopBackOff";
const INITIALIZING: &str = "PodInitializing";
const CONFIG_ERROR: &str = "CreateContainerConfigError";
const PROBE_PERIOD_DEFAULT_S: i32 = 10;

/// The pods before the first step.
#[derive(Debug, Default)]
pub(crate) struct Baseline {
    pub(crate) at_ms: u64,
    /// The pods that were ready, each with the uid of its owner.
    ready: BTreeMap<String, String>,
    unready: BTreeMap<String, String>,
    /// `None` unless the programs must settle.
    pub(crate) settling: Option<SettleTracker>,
}

impl Baseline {
    /// Records the baseline. First waits up to `within_ms` for unready pods to pass their probes, since the setup may have just started them.
    pub(crate) async fn take(cluster: &dyn Cluster, within_ms: u64) -> Result<Self, CliError> {
        let began = Instant::now();
        let is_awaited =
            |pod: &v1::Pod| !is_ready(pod) && began.elapsed() < Duration::from_millis(probing_ms(pod).min(within_ms));
        let mut pods = lasting_pods(cluster).await?;
        while pods.values().any(is_awaited) {
            tokio::time::sleep(LOOK_EVERY).await;
            pods = lasting_pods(cluster).await?;
        }
        let mut baseline = Self { at_ms: now_ms(), ..Self::default() };
        for (name, pod) in pods {
            let pods = if is_ready(&pod) { &mut baseline.ready } else { &mut baseline.unready };
            pods.insert(name, owner(&pod));
        }
        Ok(baseline)
    }

    pub(crate) fn was_ready(&self, pod: &str) -> bool {
        self.ready.contains_key(pod)
    }

    /// The pods that are gone and have no replacement. A step may have scaled down, or an operator may have failed.
    fn vanished(&self, pods: &BTreeMap<String, v1::Pod>) -> Vec<String> {
        let has_shrunk = pods.len() < self.ready.len() + self.unready.len();
        self.ready.keys().filter(|name| has_shrunk && !pods.contains_key(*name)).cloned().collect()
    }

    /// Removes from `absent` the pods that need not be ready. In some programs only the leader is ready, so a pod may be unready if
    /// another pod of the same owner has become ready instead.
    fn excuse(&self, absent: &mut Vec<AbsentPod>, pods: &BTreeMap<String, v1::Pod>) {
        if self.settling.is_some() {
            return;
        }
        let now_ready = self.unready.iter().filter(|(name, _)| pods.get(*name).is_none_or(is_ready));
        let mut places: Vec<&String> = now_ready.map(|(_, owner)| owner).filter(|owner| !owner.is_empty()).collect();
        absent.retain(|one| {
            let may_swap = one.absence == Absence::NotReady && one.failed_starts == 0;
            let place = places.iter().position(|of| may_swap && **of == owner(&pods[&one.pod]));
            !self.unready.contains_key(&one.pod) && place.map(|index| places.remove(index)).is_none()
        });
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Watcher<'a> {
    pub(crate) cluster: &'a dyn Cluster,
    pub(crate) logs: &'a Collector,
    pub(crate) clients: &'a Clients,
    pub(crate) scenario: &'a Scenario,
    pub(crate) baseline: &'a Baseline,
    pub(crate) healed_ms: u64,
}

/// The state that is kept between polls.
#[derive(Default)]
struct Memory {
    /// The time of the first poll. Earlier responses do not count, because a program may have stopped working since.
    began_ms: u64,
    /// The pods that any poll has found recovered. `returned_ms` is when this set last grew.
    returned: BTreeSet<String>,
    returned_ms: Option<u64>,
    /// The last time at which each pod waited for the cluster, a back-off or its startup probe.
    waited_ms: BTreeMap<String, u64>,
    /// The latest end of each grace period, by the uid of a deleted pod or the ID of a restarting container.
    grace_ends_ms: BTreeMap<String, u64>,
    longest_grace_ms: u64,
    settling: Option<SettleTracker>,
}

impl Memory {
    fn new(baseline: &Baseline) -> Self {
        Self { began_ms: now_ms(), settling: baseline.settling.clone(), ..Self::default() }
    }

    fn note_stops(&mut self, pods: &BTreeMap<String, v1::Pod>, restarting: &[&Container], now_ms: u64) {
        let deleted = pods.values().filter(|pod| pod.status.as_ref().is_none_or(|status| status.hold.is_none()));
        let graces = deleted.filter_map(|pod| {
            let meta = pod.metadata.as_ref()?;
            Some((meta.uid.clone(), meta.deletion_grace_period_seconds?.unsigned_abs().saturating_mul(1_000)))
        });
        let known = std::mem::take(&mut self.grace_ends_ms);
        let restarts = restarting.iter().filter_map(|one| Some((one.id.clone(), grace_ms(pods.get(&one.pod)?))));
        for (uid, grace_ms) in graces.chain(restarts) {
            self.longest_grace_ms = self.longest_grace_ms.max(grace_ms);
            let ends_ms = known.get(&uid).copied().unwrap_or_else(|| now_ms.saturating_add(grace_ms));
            self.grace_ends_ms.insert(uid, ends_ms);
        }
    }

    fn is_any_in_grace(&self) -> bool {
        self.grace_ends_ms.values().any(|ends_ms| now_ms() < *ends_ms)
    }
}

impl Watcher<'_> {
    /// Waits until the `recovers` expectation is decided, or for the `settle` time if the scenario has no such expectation. Returns
    /// `None` if the pods could never be listed.
    pub(crate) async fn wait(&self) -> Result<Option<Recovery>, CliError> {
        let patience_ms = self.scenario.patience_ms();
        let limit_ms = |memory: &Memory, excused_ms: u64| match self.scenario.expects_recovery() {
            true => {
                let excused_ms = excused_ms.min(BACK_OFFS_MS_MAX.saturating_add(memory.longest_grace_ms));
                patience_ms.saturating_mul(PATIENCES_MAX).saturating_add(excused_ms)
            }
            false => self.scenario.settle_ms(),
        };
        let mut memory = Memory::new(self.baseline);
        let (mut waited_ms, mut excused_ms) = (0, 0);
        let mut refuting_looks = 0;
        loop {
            let seen = match self.list().await {
                Ok((pods, outdated)) => Ok(self.look(&pods, outdated, &mut memory)?),
                Err(error) => Err(error),
            };
            let earlier_ms = std::mem::replace(&mut waited_ms, now_ms().saturating_sub(memory.began_ms));
            let is_over = waited_ms >= limit_ms(&memory, excused_ms);
            match seen {
                Ok(seen) => {
                    let missing = missing(&seen);
                    let is_refuted =
                        self.scenario.expects_recovery() && judge(&seen, patience_ms).conclusion == Conclusion::Wrong;
                    // The exit code and the last lines of a container arrive a little after its end.
                    refuting_looks = if is_refuted { refuting_looks + 1 } else { 0 };
                    if is_over || missing.is_empty() || refuting_looks == REFUTING_LOOKS {
                        return Ok(Some(seen));
                    }
                    if seen.absent.iter().any(|pod| pod.absence == Absence::BackingOff) || memory.is_any_in_grace() {
                        excused_ms += waited_ms.saturating_sub(earlier_ms);
                    }
                    if (earlier_ms..waited_ms).contains(&ANNOUNCE_AFTER_MS) {
                        print::note(format!("waiting for {}", print::some_names(missing)));
                    }
                }
                Err(error) if is_over => {
                    print::note(format!("warning: the pods could not be listed after the faults: {error}"));
                    return Ok(None);
                }
                // The servers may be recovering, too.
                Err(_) => {}
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Waits until the pods have recovered and writes succeed. On timeout, the error names the pods and writes that are still missing.
    pub(crate) async fn wait_until_back(&self, until: Instant) -> Result<(), CliError> {
        let mut memory = Memory::new(self.baseline);
        let mut awaited = vec!["the servers".to_owned()];
        while Instant::now() < until {
            // The servers may be recovering, too.
            if let Ok(Ok((pods, outdated))) = tokio::time::timeout_at(until, self.list()).await {
                awaited = missing(&self.look(&pods, outdated, &mut memory)?);
            }
            if awaited.is_empty() {
                return Ok(());
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
        Err(CliError::refused(format!("timed out: recovers (waiting for {})", print::some_names(awaited))))
    }

    /// Returns the long-running pods, and the names of the pods that a rollout has yet to replace.
    async fn list(&self) -> Result<(BTreeMap<String, v1::Pod>, Vec<String>), CliError> {
        let pods = lasting_pods(self.cluster).await?;
        let outdated = outdated_pods(self.cluster, &pods).await?;
        Ok((pods, outdated))
    }

    fn look(
        &self,
        pods: &BTreeMap<String, v1::Pod>,
        outdated: Vec<String>,
        memory: &mut Memory,
    ) -> Result<Recovery, CliError> {
        let now_ms = now_ms();
        let mut containers = self.cluster.containers()?;
        containers.sort_by_key(|container| container.since_ms);
        let mut restarting = Vec::new();
        for container in &containers {
            restarting.extend(container.runtime.is_restarting()?.then_some(container));
        }
        memory.note_stops(pods, &restarting, now_ms);
        let absence = |(name, pod): (&String, &v1::Pod)| {
            let is_stopping = restarting.iter().any(|container| container.pod == *name);
            self.absence(name, pod, &containers, is_stopping, memory.began_ms)
        };
        let mut absent: Vec<AbsentPod> = pods.iter().filter_map(absence).collect();
        let back: BTreeSet<&String> = pods.keys().filter(|name| absent.iter().all(|one| one.pod != **name)).collect();
        self.baseline.excuse(&mut absent, pods);
        let excused = pods.keys().filter(|name| !back.contains(name) && absent.iter().all(|one| one.pod != **name));
        let exempt = excused.cloned().chain(self.baseline.vanished(pods)).collect();
        let restarted =
            || containers.iter().filter(|one| one.since_ms >= self.baseline.at_ms && back.contains(&one.pod));
        let restarted_ms = restarted().map(|one| one.since_ms).fold(self.healed_ms, u64::max);

        let returned_count = memory.returned.len();
        memory.returned.extend(back.iter().copied().cloned());
        let returned_ms = match memory.returned_ms {
            Some(_) if memory.returned.len() > returned_count => now_ms,
            known => known.unwrap_or(restarted_ms),
        };
        memory.returned_ms = Some(returned_ms);
        for pod in &mut absent {
            let waited_ms = memory.waited_ms.entry(pod.pod.clone()).or_default();
            if !matches!(pod.absence, Absence::NotReady | Absence::Silent | Absence::Behind) {
                *waited_ms = now_ms;
            }
            pod.quiet_ms = pod.quiet_ms.min(now_ms.saturating_sub(*waited_ms));
            pod.failing_ms = pod.failing_ms.saturating_sub(returned_ms.saturating_sub(self.healed_ms));
        }

        // Report outdated pods only once all pods have recovered, because the rollout may be waiting for an absent pod.
        if absent.is_empty() {
            let waiting = |pod| AbsentPod {
                pod,
                absence: Absence::Waiting,
                status: "not updated yet".to_owned(),
                ..AbsentPod::default()
            };
            absent.extend(outdated.into_iter().map(waiting));
        }
        let mut unsettled = Vec::new();
        match &mut memory.settling {
            Some(settling) if absent.is_empty() => {
                unsettled = settling.look(&Objects::new(&self.cluster.objects()?)?, now_ms)
            }
            Some(settling) if absent.iter().any(|pod| !matches!(pod.absence, Absence::Silent | Absence::Behind)) => {
                settling.disturb(now_ms)
            }
            _ => {}
        }
        if memory.settling.is_some() && absent.is_empty() {
            let failing = self.clients.failing_entrances(restarted_ms.max(memory.began_ms)).into_iter();
            unsettled.extend(failing.map(|sentence| Unsettled { sentence, is_progress: false }));
        }
        let stalled_loads = self.clients.stalled_loads(restarted_ms.max(memory.began_ms));
        // A pod without a probe seems to be back while it is still starting.
        let news = restarted().filter(|_| !stalled_loads.is_empty()).map(|one| self.logs.news_ms(one));
        Ok(Recovery {
            took_ms: now_ms.saturating_sub(self.healed_ms),
            pods_back: back.len(),
            // Count from the first poll, so that a long `rest` period is not mistaken for a lack of progress.
            quiet_ms: now_ms.saturating_sub(news.fold(returned_ms.max(memory.began_ms), u64::max)),
            absent,
            exempt,
            stalled_loads,
            unsettled,
        })
    }

    /// Describes why a pod has not recovered, or returns `None` if it has. `containers` covers all pods, oldest first. Only
    /// responses since `since_ms` count.
    fn absence(
        &self,
        name: &str,
        pod: &v1::Pod,
        containers: &[Container],
        is_stopping: bool,
        since_ms: u64,
    ) -> Option<AbsentPod> {
        let now_ms = now_ms();
        let status = pod.status.as_ref()?;
        let newest = containers.iter().rfind(|one| one.pod == name);
        let attempts = |status: &v1::ContainerStatus| -> Vec<&Container> {
            containers
                .iter()
                .filter(|one| Some(one.uid) == newest.map(|one| one.uid) && one.name == status.name)
                .collect()
        };
        let all = status.init_container_statuses.iter().filter(|one| exit_code(one.state.as_ref()) != Some(0));
        let troubles = all
            .chain(&status.container_statuses)
            .filter_map(|one| Some((one, self.trouble(pod, one, &attempts(one))?)));
        let started_ms = newest.map_or(0, |one| one.since_ms).max(self.healed_ms);
        let is_deleted = pod.metadata.as_ref().is_some_and(|meta| !meta.deletion_timestamp.is_empty());
        let main = pod.spec.as_ref().and_then(|spec| spec.containers.first());
        let first = status.container_statuses.iter().find(|one| main.is_some_and(|main| main.name == one.name));
        let behind_since_ms = self.clients.behind_since(name, started_ms.max(since_ms));
        let (container, absence) = match troubles.min_by_key(|(one, _)| std::cmp::Reverse(one.restart_count)) {
            _ if is_deleted || is_stopping || status.hold.is_some() || first.is_none() => (None, Absence::Waiting),
            Some((container, absence)) => (Some(container), absence),
            None if status.phase != "Running" => (None, Absence::Waiting),
            None if !is_ready(pod) => (first, Absence::NotReady),
            None if self.clients.is_silent(name, started_ms.max(since_ms)) => (first, Absence::Silent),
            None if behind_since_ms.is_some() => (first, Absence::Behind),
            None => return None,
        };
        let progress_ms = started_ms.max(behind_since_ms.filter(|_| absence == Absence::Behind).unwrap_or(0));
        let attempts = container.map(attempts).unwrap_or_default();
        let failed: Vec<&Container> = attempts.iter().copied().filter(|one| self.has_failed(one)).collect();
        let shown = failed.last().filter(|_| !matches!(absence, Absence::Silent | Absence::Behind)).or(attempts.last());
        Some(AbsentPod {
            pod: name.to_owned(),
            absence,
            status: api::status_column::pod_status(pod),
            container: container.map(|one| one.name.clone()).unwrap_or_default(),
            failed_starts: failed.len(),
            failing_ms: failed.last().map_or(0, |one| one.since_ms - self.healed_ms),
            quiet_ms: now_ms.saturating_sub(attempts.last().map_or(0, |one| self.logs.news_ms(one)).max(progress_ms)),
            exit_code: container
                .and_then(|one| exit_code(one.state.as_ref()).or_else(|| exit_code(one.last_state.as_ref()))),
            last_lines: shown.map(|one| self.logs.last_lines(one)).unwrap_or_default(),
        })
    }

    fn has_failed(&self, attempt: &Container) -> bool {
        attempt.since_ms >= self.healed_ms && !attempt.is_alive()
    }

    /// Returns why a container keeps its pod from counting as recovered. `status` may predate the container's last start.
    fn trouble(&self, pod: &v1::Pod, status: &v1::ContainerStatus, attempts: &[&Container]) -> Option<Absence> {
        let age_ms = |attempt: &Container| now_ms().saturating_sub(attempt.since_ms);
        let is_young = match attempts {
            // After a failed attempt, the new attempt must run longer than the failed one did.
            [.., failed, last] if self.has_failed(failed) => {
                age_ms(last) < STEADY_MS + (last.since_ms - failed.since_ms).min(self.scenario.patience_ms() / 2)
            }
            [.., last] => age_ms(last) < STEADY_MS,
            [] => false,
        };
        let mut declared = pod.spec.iter().flat_map(|spec| spec.init_containers.iter().chain(&spec.containers));
        let probe = declared.find(|one| one.name == status.name).and_then(|one| one.readiness_probe.as_ref());
        let delay_ms = probe.map_or(0, |probe| u64::from(probe.initial_delay_seconds.unsigned_abs()) * 1_000);
        let is_young = is_young || !status.ready && attempts.last().is_some_and(|last| age_ms(last) < delay_ms);
        match status.state.as_ref().and_then(|state| state.waiting.as_ref()).map(|waiting| waiting.reason.as_str()) {
            Some(CRASHING) => Some(Absence::BackingOff),
            Some(INITIALIZING) => None,
            // The cluster cannot fix a missing ConfigMap or Secret, so this counts against the release.
            Some(CONFIG_ERROR) => Some(Absence::NotReady),
            Some(_) => Some(Absence::Waiting),
            None if attempts.last().is_some_and(|last| !last.is_alive()) => Some(Absence::Starting),
            None if is_young || status.started == Some(false) => Some(Absence::Starting),
            None => (!status.ready).then_some(Absence::NotReady),
        }
    }
}

/// Describes the pods and the writes that a recovery still lacks.
fn missing(seen: &Recovery) -> Vec<String> {
    let pods = seen.absent.iter().map(|pod| format!("{} ({})", short(&pod.pod), pod.status));
    let pods = pods.chain(seen.unsettled.iter().map(|one| one.sentence.clone()));
    pods.chain(seen.stalled_loads.iter().map(|load| format!("a write of {load}"))).collect()
}

/// Lists the long-running pods (restart policy `Always`), by `NAMESPACE/NAME`.
async fn lasting_pods(cluster: &dyn Cluster) -> Result<BTreeMap<String, v1::Pod>, CliError> {
    let lasting = |object| {
        let Object::Pod(pod) = object else { return None };
        let name = pod.metadata.as_ref().map(|meta| format!("{}/{}", meta.namespace, meta.name))?;
        matches!(pod.spec.as_ref()?.restart_policy.as_str(), "" | "Always").then(|| (name, *pod))
    };
    Ok(cluster.list(Resource::Pod, "", "").await?.into_iter().filter_map(lasting).collect())
}

fn is_ready(pod: &v1::Pod) -> bool {
    pod.status.iter().flat_map(|status| &status.conditions).any(|one| one.r#type == "Ready" && one.status == "True")
}

/// Returns the longest time that a healthy pod needs to become ready, given its probes.
fn probing_ms(pod: &v1::Pod) -> u64 {
    let seconds = |probe: &v1::Probe| {
        let period = if probe.period_seconds == 0 { PROBE_PERIOD_DEFAULT_S } else { probe.period_seconds };
        probe.initial_delay_seconds.saturating_add(period.saturating_mul(probe.success_threshold.max(1)))
    };
    let of_container = |one: &v1::Container| -> u64 {
        one.startup_probe.iter().chain(&one.readiness_probe).map(|probe| u64::from(seconds(probe).unsigned_abs())).sum()
    };
    pod.spec.iter().flat_map(|spec| &spec.containers).map(of_container).max().unwrap_or(0) * 1_000 + STEADY_MS
}

/// The uid of the pod's controller, or empty.
fn owner(pod: &v1::Pod) -> String {
    let mut owners = pod.metadata.iter().flat_map(|meta| &meta.owner_references);
    owners.find(|owner| owner.controller).map(|owner| owner.uid.clone()).unwrap_or_default()
}

fn exit_code(state: Option<&v1::ContainerState>) -> Option<i32> {
    Some(state?.terminated.as_ref()?.exit_code)
}
