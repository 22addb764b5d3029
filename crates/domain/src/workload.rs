//! The record of all kinds that make pods without identities, and the rules of deployments and replica sets. A held pod of theirs stays
//! held like any other, but if it has no claims, another pod may start beside it.

use crate::affinity::Requirement;
use crate::cron::CronSpec;
use crate::id::{Key, Name, Uid};
use crate::job::{JobSpec, Run};
use crate::object::{Meta, Pod};
use crate::object_kind::ObjectKind;
use crate::plan::stateful_set::is_over;
use crate::spec::{Amount, Labels, Taint, Template};
use crate::state::State;
use imbl::OrdMap;
use mutants::{Mutant, is_on};
use std::ops::{Index, IndexMut};
use std::sync::Arc;

pub use domain_types::object_kind::WorkloadKind;

/// The label that tells the replica sets of a deployment, and their pods, apart.
pub const LABEL_TEMPLATE_HASH: &str = "pod-template-hash";
/// The number of a replica set in the history of its deployment.
pub const ANNOTATION_REVISION: &str = "deployment.kubernetes.io/revision";
/// The replicas of the deployment when it last scaled the replica set.
pub const ANNOTATION_DESIRED: &str = "deployment.kubernetes.io/desired-replicas";
/// The same with the surge.
pub const ANNOTATION_MAX: &str = "deployment.kubernetes.io/max-replicas";

/// One value for each kind of workload.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ByKind<T>([T; WorkloadKind::ALL.len()]);

impl<T> ByKind<T> {
    /// Makes the value of each kind.
    pub fn from_fn(value: impl FnMut(WorkloadKind) -> T) -> Self {
        Self(WorkloadKind::ALL.map(value))
    }

    /// Each kind with its value.
    pub fn iter(&self) -> impl Iterator<Item = (WorkloadKind, &T)> {
        WorkloadKind::ALL.into_iter().zip(&self.0)
    }

    /// The values in the order of [`WorkloadKind::ALL`].
    pub(crate) fn each_mut(&mut self) -> [&mut T; WorkloadKind::ALL.len()] {
        self.0.each_mut()
    }
}

impl<T> Index<WorkloadKind> for ByKind<T> {
    type Output = T;

    fn index(&self, kind: WorkloadKind) -> &T {
        &self.0[kind as usize]
    }
}

impl<T> IndexMut<WorkloadKind> for ByKind<T> {
    fn index_mut(&mut self, kind: WorkloadKind) -> &mut T {
        &mut self.0[kind as usize]
    }
}

/// An object of one of these kinds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Workload {
    /// Identity and labels.
    pub meta: Meta,
    /// The wanted properties.
    pub spec: WorkloadSpec,
    /// Only for a job or a cron job.
    pub run: Run,
}

/// The spec of all these kinds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorkloadSpec {
    /// The wanted number of pods; for a job, how many may run at a time.
    pub replicas: u32,
    /// The labels of the objects that it manages.
    pub selector: Labels,
    /// Further conditions on their labels.
    pub conditions: Vec<Requirement>,
    /// The template of a pod.
    pub template: Arc<Template>,
    /// How long a pod must be ready to count as available.
    pub min_ready_ms: u64,
    /// Only for a deployment or a daemon set.
    pub rollout: Rollout,
    /// Only for a job or a cron job.
    pub job: JobSpec,
    /// Only for a cron job. It is behind a pointer, because every event has room for a spec.
    pub cron: Arc<CronSpec>,
}

/// How a deployment or a daemon set changes from one template to the next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rollout {
    /// `None` is `Recreate`: all old pods are gone before a new one is made. For a daemon set it is `OnDelete`.
    pub rolling: Option<Rolling>,
    /// How many replica sets without pods are kept.
    pub revision_history_max: u32,
    /// After so long without progress, the status says so.
    pub progress_deadline_ms: u64,
    /// Whether a new template makes no replica set.
    pub is_paused: bool,
}

/// The bounds of a rolling update.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rolling {
    /// How many pods there may be beyond the replicas.
    pub max_surge: Amount,
    /// How many of the replicas may be unavailable.
    pub max_unavailable: Amount,
}

impl Default for Rolling {
    fn default() -> Self {
        Self { max_surge: Amount::Percent(25), max_unavailable: Amount::Percent(25) }
    }
}

impl WorkloadSpec {
    /// Whether it manages objects with these labels.
    #[must_use]
    pub fn selects(&self, labels: &Labels) -> bool {
        crate::affinity::selects(&self.selector, &self.conditions, labels)
    }

    /// Whether a deployment has the strategy `Recreate`.
    #[must_use]
    pub const fn recreates(&self) -> bool {
        self.rollout.rolling.is_none()
    }

    /// The most pods that a deployment may have. A surge beyond its replicas would get around their limit.
    #[must_use]
    pub fn total_max(&self) -> u32 {
        let surge = self.rollout.rolling.filter(|_| 0 < self.replicas).map(|rolling| rolling.max_surge);
        self.replicas.saturating_add(surge.map_or(0, |surge| surge.rounded_up(self.replicas).min(self.replicas)))
    }

    /// The fewest available pods that a rolling update may leave. If both bounds are rounded to 0, one pod may be unavailable.
    #[must_use]
    pub fn available_min(&self) -> u32 {
        let unavailable = match self.rollout.rolling.map(|rolling| rolling.max_unavailable) {
            None => return self.replicas,
            Some(Amount::Count(count)) => count,
            Some(Amount::Percent(percent)) => self.replicas.saturating_mul(percent) / 100,
        };
        self.replicas.saturating_sub(unavailable.max((self.total_max() == self.replicas).into()))
    }
}

impl Workload {
    /// A number among its annotations.
    #[must_use]
    pub fn number(&self, annotation: &str) -> Option<u64> {
        self.meta.annotations.get(&annotation.into())?.as_str().parse().ok()
    }

    /// Whether a replica set has the template of a deployment.
    #[must_use]
    pub fn has_template_of(&self, deployment: &Self) -> bool {
        let without_hash = |template: &Template| {
            let mut labels = template.labels.clone();
            labels.remove(&LABEL_TEMPLATE_HASH.into());
            labels
        };
        let (own, wanted) = (&self.spec.template, &deployment.spec.template);
        without_hash(own) == without_hash(wanted) && own.means_same_but_for_labels(wanted)
    }
}

/// Why no pod starts beside a held one of a replica set, or when one does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StandIn {
    /// One starts at this time.
    At(u64),
    /// The held pod has a claim.
    HasClaim,
    /// Its deployment has the strategy `Recreate`.
    Recreates,
    /// It tolerates an unreachable node for ever.
    Tolerated,
}

impl Pod {
    /// Whether it counts for the replicas of its replica set.
    #[must_use]
    pub fn is_replica(&self) -> bool {
        self.deletion.is_none() && !is_over(self) && !self.hold.as_ref().is_some_and(|hold| hold.is_discounted)
    }
}

/// The numbers of the pods of a replica set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Census {
    /// Those that count for its replicas.
    pub replicas: u32,
    /// Those of them that are ready.
    pub ready: u32,
    /// Those that have been so long enough.
    pub available: u32,
    /// All that are held.
    pub held: u32,
    /// Those that are to go, and keep their places until they are gone: held ones, and some ending writers.
    pub blocking: u32,
    /// Held ones with claims.
    pub held_with_claims: u32,
    /// Those that may have processes. Finalizers may keep the object of one that has none.
    pub unended: u32,
    /// All.
    pub total: u32,
}

impl State {
    /// The workload of this kind that manages an object.
    #[must_use]
    pub fn controller_of(&self, kind: WorkloadKind, key: &Key, meta: &Meta) -> Option<(&Key, &Arc<Workload>)> {
        let owner = meta.controller().filter(|owner| owner.known == Some(kind.kind()))?;
        let found =
            self.workloads[kind].get_key_value(&Key { namespace: key.namespace.clone(), name: owner.name.clone() });
        found.filter(|(_, workload)| workload.meta.uid == owner.uid)
    }

    /// The replica set of a pod.
    #[must_use]
    pub fn replica_set_of(&self, key: &Key, pod: &Pod) -> Option<(&Key, &Arc<Workload>)> {
        self.controller_of(WorkloadKind::ReplicaSet, key, &pod.meta).filter(|_| pod.is_bare())
    }

    /// The deployment of a replica set.
    #[must_use]
    pub fn deployment_of(&self, key: &Key, set: &Workload) -> Option<(&Key, &Arc<Workload>)> {
        self.controller_of(WorkloadKind::Deployment, key, &set.meta)
    }

    /// The spec of the deployment of a replica set, or else its own.
    pub(crate) fn governing_spec<'a>(&'a self, key: &Key, set: &'a Workload) -> &'a WorkloadSpec {
        self.deployment_of(key, set).map_or(&set.spec, |(_, deployment)| &deployment.spec)
    }

    /// The objects in a map that a workload manages.
    pub(crate) fn managed<'a, T>(
        &'a self,
        (own_kind, key, uid): (ObjectKind, &'a Key, Uid),
        (kind, map): (ObjectKind, &'a OrdMap<Key, Arc<T>>),
        meta: fn(&T) -> &Meta,
    ) -> impl Iterator<Item = (&'a Key, &'a Arc<T>)> {
        let near = self.dependents(uid).filter(move |(of, other)| *of == kind && other.namespace == key.namespace);
        near.filter_map(|(_, other)| map.get_key_value(other)).filter(move |(_, object)| {
            let controller = meta(object).controller();
            controller.is_some_and(|owner| owner.uid == uid && owner.name == key.name && owner.known == Some(own_kind))
        })
    }

    /// The pods of a replica set, in key order.
    pub fn pods_of<'a>(
        &'a self,
        key: &'a Key,
        set: &Workload,
    ) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> + use<'a> {
        self.pods_managed_by(WorkloadKind::ReplicaSet, key, set)
    }

    /// The pods of a workload of this kind, in key order.
    pub fn pods_managed_by<'a>(
        &'a self,
        kind: WorkloadKind,
        key: &'a Key,
        workload: &Workload,
    ) -> impl Iterator<Item = (&'a Key, &'a Arc<Pod>)> + use<'a> {
        self.managed((kind.kind(), key, workload.meta.uid), (ObjectKind::Pod, &self.pods), |pod| &pod.meta)
            .filter(|(_, pod)| pod.is_bare())
    }

    /// The replica sets of a deployment, the oldest first.
    #[must_use]
    pub fn replica_sets_of<'a>(&'a self, key: &'a Key, deployment: &Workload) -> Vec<(&'a Key, &'a Arc<Workload>)> {
        let kind = (ObjectKind::ReplicaSet, &self.workloads[WorkloadKind::ReplicaSet]);
        let mut sets: Vec<_> =
            self.managed((ObjectKind::Deployment, key, deployment.meta.uid), kind, |set| &set.meta).collect();
        sets.sort_by_key(|(_, set)| set.meta.uid);
        sets
    }

    /// How long a pod must be ready to be available.
    #[must_use]
    pub fn min_ready_ms(&self, key: &Key, pod: &Pod) -> u64 {
        let daemon_set = || self.controller_of(WorkloadKind::DaemonSet, key, &pod.meta).filter(|_| pod.is_bare());
        match self.replica_set_of(key, pod).or_else(daemon_set) {
            Some((_, set)) => set.spec.min_ready_ms,
            None => self.sets.get(&pod.set_key(key)).map_or(0, |set| set.spec.min_ready_ms),
        }
    }

    /// Whether another pod may start beside a held one. `None` if the pod is not held, or has no replica set.
    #[must_use]
    pub fn stand_in(&self, key: &Key, pod: &Pod) -> Option<StandIn> {
        let (hold, (set_key, set)) = (pod.hold.as_ref()?, self.replica_set_of(key, pod)?);
        if !pod.claims.is_empty() && !is_on(Mutant::ClaimedPodReplaced) {
            return Some(StandIn::HasClaim);
        }
        // Its replica set may have left the deployment since the hold began.
        let former = self.workloads[WorkloadKind::Deployment]
            .get(&Key { namespace: key.namespace.clone(), name: hold.deployment.clone() });
        let present = self.deployment_of(set_key, set).map(|(_, deployment)| deployment);
        if present.into_iter().chain(former).any(|deployment| deployment.spec.recreates()) {
            return Some(StandIn::Recreates);
        }
        let patience_ms = patience_ms(&pod.template, self.rules.default_toleration_ms);
        Some(patience_ms.map_or(StandIn::Tolerated, |ms| StandIn::At(hold.at_ms.saturating_add(ms))))
    }
}

/// How long pods of a template tolerate an unreachable node; `None` is for ever.
fn patience_ms(template: &Template, default_ms: u64) -> Option<u64> {
    let taint =
        Taint { key: "node.kubernetes.io/unreachable".into(), value: Name::default(), effect: "NoExecute".into() };
    let matching = template.tolerations.iter().enumerate().filter(|(_, toleration)| toleration.tolerates(&taint));
    let mut times = matching.map(|(index, _)| template.toleration_seconds(index)).peekable();
    if times.peek().is_none() {
        return Some(default_ms);
    }
    times.flatten().min().map(|seconds| u64::try_from(seconds).unwrap_or(0).saturating_mul(1000))
}
