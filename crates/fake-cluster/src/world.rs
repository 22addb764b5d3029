//! The state of a fake cluster, and the controllers, the scheduler and the kubelets that change it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fault_hooks::{AccountFault, ApiRequest};
use faults::{Endpoint, Fault, FaultKind, ProcessName};
use runner::now_ms;
use timeline::Key;
use timeline::facts::Process;
use timeline::log::{Deletion, MemoryLog};

use crate::database::{Database, Flaw};
use crate::{CONTAINER, DATABASE, NAMESPACE, OPERATOR, Release, objects};

pub(crate) const NODES: [ProcessName; 3] = [ProcessName::Node(1), ProcessName::Node(2), ProcessName::Node(3)];
/// How long a container takes to start, and to stop.
const DELAY_MS: u64 = 500;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Set {
    pub(crate) replicas: u64,
    pub(crate) revision: u64,
    /// A rolling update skips the pods whose ordinals are below this value.
    pub(crate) partition: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pod {
    pub(crate) uid: u64,
    pub(crate) set: &'static str,
    ordinal: u64,
    pub(crate) revision: u64,
    pub(crate) node: Option<ProcessName>,
    pub(crate) deleted_ms: Option<u64>,
    /// How often its container was started.
    pub(crate) starts: u32,
    /// When the pod was scheduled, or its container last exited.
    idle_since_ms: u64,
    /// The index of the pod's running process in `World::processes`.
    pub(crate) process: Option<usize>,
    pub(crate) is_ready: bool,
}

/// The part of the state that is visible as Kubernetes objects.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Workloads {
    pub(crate) sets: BTreeMap<&'static str, Set>,
    pub(crate) pods: BTreeMap<String, Pod>,
}

#[derive(Debug, Default)]
pub(crate) struct World {
    pub(crate) workloads: Workloads,
    /// The workloads at the time of the log's last snapshot.
    logged: Workloads,
    pub(crate) cordoned: BTreeSet<ProcessName>,
    /// The pods whose volume claims were deleted. Each volume is deleted when its pod is removed.
    pub(crate) deleted_claims: BTreeSet<String>,
    pub(crate) database: Database,
    pub(crate) faults: Vec<Fault>,
    pub(crate) processes: Vec<Process>,
    pub(crate) requests: Vec<ApiRequest>,
    pub(crate) log: MemoryLog,
    last_uid: u64,
}

pub(crate) fn endpoint(pod: &str) -> Endpoint {
    Endpoint::Pod { namespace: NAMESPACE.to_owned(), name: pod.to_owned() }
}

/// Builds the record of a write request from the operator.
fn request(verb: &str, resource: &str, name: &str) -> ApiRequest {
    ApiRequest {
        at_ms: now_ms(),
        account: format!("{NAMESPACE}/default"),
        verb: verb.to_owned(),
        resource: resource.to_owned(),
        namespace: NAMESPACE.to_owned(),
        name: name.to_owned(),
        is_change: true,
        ..ApiRequest::default()
    }
}

impl World {
    pub(crate) fn new(release: Release) -> Self {
        let mut world = Self::default();
        world.database.flaw = release.flaw;
        let set = Set { replicas: release.replicas, revision: 1, partition: release.partition };
        world.workloads.sets.insert(DATABASE, set);
        if release.has_operator {
            world.workloads.sets.insert(OPERATOR, Set { replicas: 1, revision: 1, partition: 0 });
            world.requests.push(request("create", "statefulsets.apps", DATABASE));
        }
        world
    }

    pub(crate) fn active_faults(&self) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(|fault| fault.until_ms.is_none_or(|until_ms| now_ms() < until_ms))
    }

    /// Adds a fault that begins now.
    pub(crate) fn record(&mut self, kind: FaultKind, for_ms: Option<u64>, by: String) {
        let until_ms = if kind.is_momentary() { Some(now_ms()) } else { for_ms.map(|ms| now_ms() + ms) };
        self.faults.push(Fault { id: self.faults.len() as u64 + 1, kind, since_ms: now_ms(), until_ms, by });
    }

    /// Ends the active faults that match the predicate.
    pub(crate) fn end_faults(&mut self, is_meant: impl Fn(&Fault) -> bool) {
        for fault in self.faults.iter_mut().filter(|fault| is_meant(fault)) {
            fault.until_ms = Some(fault.until_ms.unwrap_or(u64::MAX).min(now_ms()));
        }
    }

    pub(crate) fn has_power(&self, node: ProcessName) -> bool {
        self.active_faults().all(|fault| fault.kind != FaultKind::PowerLoss { target: node })
    }

    pub(crate) fn is_paused(&self, pod: &str) -> bool {
        self.active_faults().any(|fault| fault.kind == FaultKind::PodPause { target: endpoint(pod) })
    }

    fn is_cut(&self, one: &str, other: &str) -> bool {
        let cuts = |fault: &Fault, one, other| {
            matches!(&fault.kind, FaultKind::Partition { target, from, .. }
                if *target == endpoint(one) && (from.is_empty() || from.contains(&endpoint(other))))
        };
        one != other && self.active_faults().any(|fault| cuts(fault, one, other) || cuts(fault, other, one))
    }

    /// Returns the names of the pods that match the predicate.
    pub(crate) fn pods_where(&self, is_meant: impl Fn(&Pod) -> bool) -> Vec<String> {
        self.workloads.pods.iter().filter(|(_, pod)| is_meant(pod)).map(|(name, _)| name.clone()).collect()
    }

    /// Begins the deletion of a pod.
    pub(crate) fn delete(&mut self, name: &str) {
        if let Some(pod) = self.workloads.pods.get_mut(name).filter(|pod| pod.deleted_ms.is_none()) {
            pod.deleted_ms = Some(now_ms());
            let cause = "its pod was deleted".to_owned();
            self.log.deletions.insert(pod.uid, Deletion { pod: Key::new(NAMESPACE, name), at_ms: now_ms(), cause });
        }
    }

    /// Removes a pod at once.
    pub(crate) fn remove(&mut self, name: &str) {
        self.kill(name, false);
        self.workloads.pods.remove(name);
        if self.deleted_claims.remove(name) {
            self.database.delete_volume(name);
        }
    }

    /// Ends the container of a pod, if it runs.
    pub(crate) fn kill(&mut self, name: &str, has_lost_power: bool) {
        let Some(pod) = self.workloads.pods.get_mut(name) else { return };
        let Some(index) = pod.process.take() else { return };
        (pod.idle_since_ms, pod.is_ready) = (now_ms(), false);
        self.processes[index].until_ms = Some(now_ms());
        self.database.stop(name, has_lost_power);
    }

    /// Advances the pods, the controllers and the database to the current time, and logs the resulting state.
    pub(crate) fn advance(&mut self) {
        for name in self.pods_where(|_| true) {
            self.advance_pod(&name);
        }
        for (name, set) in self.workloads.sets.clone() {
            self.reconcile(name, &set);
        }
        self.advance_database();
        if self.workloads != self.logged {
            self.logged = self.workloads.clone();
            let since_ms = if self.log.snapshots.is_empty() { 0 } else { now_ms() };
            self.log.snapshots.push((since_ms, Arc::new(objects::render(&self.workloads))));
        }
    }

    fn advance_pod(&mut self, name: &str) {
        let mut pod = self.workloads.pods[name].clone();
        let is_due = |since_ms: u64| now_ms() >= since_ms + DELAY_MS;
        match (pod.node, pod.deleted_ms) {
            (Some(node), _) if !self.has_power(node) => {}
            (_, Some(deleted_ms)) if is_due(deleted_ms) => return self.remove(name),
            (None, None) => {
                let free = NODES.into_iter().filter(|node| self.has_power(*node) && !self.cordoned.contains(node));
                pod.node = free.min_by_key(|node| self.pods_where(|other| other.node == Some(*node)).len());
                pod.idle_since_ms = pod.node.map_or(0, |_| now_ms());
            }
            (Some(node), None) if pod.process.is_none() && is_due(pod.idle_since_ms) => {
                pod.process = Some(self.processes.len());
                pod.is_ready = pod.starts == 0 || self.database.flaw != Some(Flaw::StaysUnreadyAfterCrash);
                self.processes.push(Process {
                    pod: format!("{NAMESPACE}/{name}"),
                    uid: pod.uid,
                    node: node.to_string(),
                    container: CONTAINER.to_owned(),
                    attempt: Some(pod.starts),
                    since_ms: now_ms(),
                    until_ms: None,
                });
                pod.starts += 1;
            }
            _ => {}
        }
        self.workloads.pods.insert(name.to_owned(), pod);
    }

    fn reconcile(&mut self, set: &'static str, &Set { replicas, revision, partition }: &Set) {
        for ordinal in 0..replicas {
            self.workloads.pods.entry(format!("{set}-{ordinal}")).or_insert_with(|| {
                self.last_uid += 1;
                Pod { uid: self.last_uid, set, ordinal, revision, ..Pod::default() }
            });
        }
        let mut doomed = self.pods_where(|pod| pod.set == set && pod.ordinal >= replicas);
        if self.pods_where(|pod| pod.set == set && (!pod.is_ready || pod.deleted_ms.is_some())).is_empty() {
            doomed.extend(self.outdated_pods(set, revision, partition).pop());
        }
        doomed.iter().for_each(|name| self.delete(name));
    }

    fn outdated_pods(&self, set: &str, revision: u64, partition: u64) -> Vec<String> {
        self.pods_where(|pod| pod.set == set && pod.revision != revision && pod.ordinal >= partition)
    }

    pub(crate) fn is_rolled_out(&self, name: &str) -> bool {
        self.workloads.sets.get(name).is_some_and(|set| {
            let ready = self.pods_where(|pod| pod.set == name && pod.is_ready && pod.deleted_ms.is_none());
            ready.len() as u64 == set.replicas && self.outdated_pods(name, set.revision, set.partition).is_empty()
        })
    }

    /// Advances the database. If there is an operator, elections need it. After an election the operator labels a pod, and a fault
    /// may kill the operator at that write.
    fn advance_database(&mut self) {
        let mut running = self.pods_where(|pod| pod.set == DATABASE && pod.is_ready);
        running.retain(|pod| !self.is_paused(pod));
        let peers = |pod: &String| running.iter().filter(|other| !self.is_cut(pod, other)).cloned().collect();
        self.database.peers = running.iter().map(|pod| (pod.clone(), peers(pod))).collect();
        self.database.replicas = self.workloads.sets[DATABASE].replicas;
        let operator = self.pods_where(|pod| pod.set == OPERATOR && pod.is_ready).pop();
        let may_elect = operator.is_some() || !self.workloads.sets.contains_key(OPERATOR);
        if self.database.advance(now_ms(), may_elect)
            && let Some(operator) = operator
        {
            let is_crash =
                |fault: &&Fault| matches!(fault.kind, FaultKind::OfAccount { fault: AccountFault::Crash { .. }, .. });
            let crash = self.active_faults().find(is_crash).cloned();
            let fault = crash.as_ref().map(|crash| crash.id);
            self.requests.push(ApiRequest { fault, ..request("patch", "pods", &running[0]) });
            if let Some(Fault { id, by, .. }) = crash {
                self.end_faults(|fault| fault.id == id);
                self.kill(&operator, false);
                self.record(
                    FaultKind::Crash { target: endpoint(&operator), container: None, no_backoff: false },
                    None,
                    by,
                );
            }
        }
    }
}
