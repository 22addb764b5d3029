//! The part of an object's status that follows from other objects. The record of the object has a copy of it, and each change of that
//! is an event. So an object can be shown from its record alone, and one version of it has one content.

mod daemon_set;
mod job;
mod workload;

use crate::budget::{BudgetState, budget_state};
use crate::id::{Key, Name, NodeName, Revision, Uid, VolumeName};
use crate::level::EventLevel;
use crate::object::{Budget, Claim, Growth, LeftBehind, Meta, Namespace, Node, Pod, Set, Volume, VolumePhase};
use crate::object_kind::ObjectKind;
use crate::plan::rosters::Rosters;
use crate::spec::AccessModes;
use crate::state::State;
use crate::why::storage_refusal;
use crate::workload::Workload;
use crate::workload::WorkloadKind;
pub use daemon_set::DaemonSetStatus;
pub use job::{ActiveJob, JobStatus};
use mutants::{Mutant, is_on};
use std::collections::BTreeSet;
pub use workload::{Progress, WorkloadStatus};

/// The most held pods that the status of a namespace names.
const HELD_NAMES_MAX: usize = 10;
/// The most finalizers that the status of a namespace names.
const FINALIZER_NAMES_MAX: usize = 10;
/// They are those of so many objects of each kind, because they are found anew for each change in the namespace.
const FINALIZED_OBJECTS_MAX: usize = 100;

/// A stored state of a lower level has neither noted statuses nor namespaces.
pub const NOTED_SINCE: EventLevel = EventLevel(2);

/// The last status that was noted of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Noted {
    /// The revision of the event.
    pub revision: Revision,
    /// The status.
    pub status: Status,
}

/// The status of an object of some kind. One with default values is that of a new object, and is not noted for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Status {
    /// The pods behind a service have changed. They are not stored, because each pod may be behind many services.
    #[default]
    Endpoints,
    /// Of a set.
    Set(SetStatus),
    /// Of a disruption budget.
    Budget(BudgetState),
    /// Of a claim.
    Claim(ClaimStatus),
    /// Of a volume: why its storage cannot be made, or empty.
    Volume(Name),
    /// Of a pod.
    Pod(PodSurroundings),
    /// Of a node: the former pods that may still run on it.
    Node(Vec<FormerCopy>),
    /// Of a deployment.
    Deployment(WorkloadStatus),
    /// Of a replica set.
    ReplicaSet(WorkloadStatus),
    /// Of a namespace that is being deleted.
    Namespace(Remains),
    /// Of a daemon set.
    DaemonSet(DaemonSetStatus),
    /// Of a job.
    Job(JobStatus),
    /// Of a cron job.
    CronJob(Vec<ActiveJob>),
}

/// What keeps a namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Remains {
    /// The kinds of which it still has objects.
    pub kinds: Vec<ObjectKind>,
    /// Its first held pods.
    pub held: Vec<Name>,
    /// The first finalizers of its objects.
    pub finalizers: Vec<Name>,
}

/// The numbers of the pods of a set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SetStatus {
    /// All of them.
    pub replicas: u32,
    /// Those that are ready.
    pub ready: u32,
    /// Those that have been ready long enough.
    pub available: u32,
    /// Those that stay, and have the current revision.
    pub current: u32,
    /// Those that stay, and have the revision of the present template.
    pub updated: u32,
    /// Those that are held.
    pub held: u32,
}

/// How the volume of a claim differs from the one that the claim asks for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClaimStatus {
    /// The size of its file system, if that is another one.
    pub size_bytes: Option<u64>,
    /// Its access modes, if these are others.
    pub access: Option<AccessModes>,
    /// Set while its file system is to grow.
    pub growth: Option<Growth>,
    /// Whether a node has it while it is to grow.
    pub is_growing: bool,
    /// Why its storage cannot be made, or empty.
    pub refusal: Name,
}

/// The facts about a pod that its agent does not report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodSurroundings {
    /// The address of its node, if its binding has another one.
    pub host_address: Name,
    /// Its [former copies](State::former_copies) that may still run.
    pub former: Vec<FormerCopy>,
}

/// A pod that a user has force-deleted, and that may still run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FormerCopy {
    /// Its name.
    pub pod: Key,
    /// Its identity.
    pub uid: Uid,
    /// Its node.
    pub node: NodeName,
    /// When it was deleted.
    pub at_ms: u64,
}

impl Status {
    /// The kind of the object that has it.
    #[must_use]
    pub const fn kind(&self) -> ObjectKind {
        match self {
            Self::Endpoints => ObjectKind::Service,
            Self::Set(_) => ObjectKind::StatefulSet,
            Self::Budget(_) => ObjectKind::PodDisruptionBudget,
            Self::Claim(_) => ObjectKind::PersistentVolumeClaim,
            Self::Volume(_) => ObjectKind::PersistentVolume,
            Self::Pod(_) => ObjectKind::Pod,
            Self::Node(_) => ObjectKind::Node,
            Self::Deployment(_) => ObjectKind::Deployment,
            Self::ReplicaSet(_) => ObjectKind::ReplicaSet,
            Self::Namespace(_) => ObjectKind::Namespace,
            Self::CronJob(_) => ObjectKind::CronJob,
            Self::DaemonSet(_) => ObjectKind::DaemonSet,
            Self::Job(_) => ObjectKind::Job,
        }
    }
}

impl Meta {
    /// The last revision that has changed the object or its noted status.
    #[must_use]
    pub fn version(&self) -> Revision {
        self.noted.as_ref().map_or(self.modified, |noted| noted.revision.max(self.modified))
    }
}

macro_rules! noted_statuses {
    ($($record:ident: $($variant:ident)|+ ($status:ty);)*) => {$(
        impl $record {
            /// Its status, as it was noted last.
            #[must_use]
            pub fn noted(&self) -> $status {
                match self.meta.noted.as_deref() {
                    Some(Noted { status: $(Status::$variant(status))|+, .. }) => Clone::clone(status),
                    _ => <$status>::default(),
                }
            }
        }
    )*};
}

noted_statuses! {
    Set: Set(SetStatus);
    Budget: Budget(BudgetState);
    Claim: Claim(ClaimStatus);
    Volume: Volume(Name);
    Pod: Pod(PodSurroundings);
    Node: Node(Vec<FormerCopy>);
    Workload: Deployment | ReplicaSet(WorkloadStatus);
    Namespace: Namespace(Remains);
}

impl SetStatus {
    /// Counts the pods of a set.
    #[must_use]
    pub fn of(state: &State, key: &Key, set: &Set) -> Self {
        let mut status = Self::default();
        state.members(key).for_each(|(_, pod)| status.count(set, pod, 1));
        status
    }

    /// Adds a pod of the set to the numbers, or takes it away.
    pub(crate) fn count(&mut self, set: &Set, pod: &Pod, sign: i32) {
        // As in Kubernetes, a pod that is being deleted counts as a replica, and for no revision.
        let stays = pod.deletion.is_none();
        for (number, counts) in [
            (&mut self.replicas, true),
            (&mut self.ready, pod.is_ready()),
            (&mut self.available, pod.is_ready() && pod.is_available),
            (&mut self.current, stays && pod.revision == set.current_revision),
            (&mut self.updated, stays && pod.revision == set.update_revision),
            (&mut self.held, pod.hold.is_some() && !is_on(Mutant::HoldNotNoted)),
        ] {
            *number = number.saturating_add_signed(sign * i32::from(counts));
        }
    }
}

impl Volume {
    /// The size of its file system.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        self.growth.as_ref().map_or(self.spec.capacity_bytes, |growth| growth.from_bytes)
    }
}

impl State {
    /// The numbers of the pods of a set, between two batches.
    #[must_use]
    pub fn set_status(&self, key: &Key, set: &Set) -> SetStatus {
        if self.event_level >= NOTED_SINCE { set.noted() } else { SetStatus::of(self, key, set) }
    }

    /// How a budget stands, between two batches.
    #[must_use]
    pub fn budget_status(&self, key: &Key, budget: &Budget) -> BudgetState {
        if self.event_level >= NOTED_SINCE { budget.noted() } else { budget_state(self, key, budget) }
    }

    /// The present status of an object, if it is not the noted one.
    pub(crate) fn unnoted_status(&self, rosters: &mut Rosters, kind: ObjectKind, key: &Key) -> Option<Status> {
        fn changed<T: PartialEq>(now: T, noted: &T, status: fn(T) -> Status) -> Option<Status> {
            (now != *noted).then(|| status(now))
        }
        match kind {
            ObjectKind::StatefulSet => {
                let set = self.sets.get(key)?;
                changed(SetStatus::of(self, key, set), &set.noted(), Status::Set)
            }
            ObjectKind::PodDisruptionBudget => {
                let budget = self.budgets.get(key)?;
                changed(rosters.of_budget(self, key, budget).state(self, key, budget), &budget.noted(), Status::Budget)
            }
            ObjectKind::PersistentVolumeClaim => {
                let claim = self.claims.get(key)?;
                changed(self.claim_status(key, claim), &claim.noted(), Status::Claim)
            }
            ObjectKind::PersistentVolume => {
                let volume = self.volumes.get(&VolumeName::from(key.name.shared()))?;
                let claim = volume.claim.as_ref().filter(|_| volume.phase == VolumePhase::Bound);
                let refusal = claim.and_then(|(claim, _)| storage_refusal(self, claim));
                changed(refusal.cloned().unwrap_or_default(), &volume.noted(), Status::Volume)
            }
            ObjectKind::Pod => {
                let pod = self.pods.get(key)?;
                changed(self.surroundings(key, pod), &pod.noted(), Status::Pod)
            }
            ObjectKind::Node => {
                let (name, node) = self.nodes.get_key_value(&NodeName::from(key.name.shared()))?;
                let former = self.former_pods_on(name).map(|(pod, uid, left)| former_copy(pod, uid, left));
                changed(former.collect(), &node.noted(), Status::Node)
            }
            ObjectKind::Deployment => {
                let deployment = self.workloads[WorkloadKind::Deployment].get(key)?;
                changed(
                    WorkloadStatus::of_deployment(self, rosters, key, deployment),
                    &deployment.noted(),
                    Status::Deployment,
                )
            }
            ObjectKind::ReplicaSet => {
                let set = self.workloads[WorkloadKind::ReplicaSet].get(key)?;
                changed(WorkloadStatus::of_replica_set(self, rosters, key, set), &set.noted(), Status::ReplicaSet)
            }
            ObjectKind::DaemonSet => {
                let set = self.workloads[WorkloadKind::DaemonSet].get(key)?;
                changed(DaemonSetStatus::of(self, key, set), &set.noted_of_daemon_set(), Status::DaemonSet)
            }
            ObjectKind::Job => {
                let job = self.workloads[WorkloadKind::Job].get(key)?;
                changed(JobStatus::of(self, key, job), &job.noted_of_job(), Status::Job)
            }
            ObjectKind::CronJob => {
                let cron = self.workloads[WorkloadKind::CronJob].get(key)?;
                changed(ActiveJob::all_of(self, key, cron), &cron.noted_jobs(), Status::CronJob)
            }
            ObjectKind::Namespace => {
                let namespace = self.namespaces.get(&key.name).filter(|namespace| namespace.meta.is_deleting())?;
                changed(self.remains(&key.name), &namespace.noted(), Status::Namespace)
            }
            ObjectKind::Cluster
            | ObjectKind::ConfigMap
            | ObjectKind::Stored(_)
            | ObjectKind::Secret
            | ObjectKind::Server
            | ObjectKind::Service
            | ObjectKind::StorageClass
            | ObjectKind::Token => None,
        }
    }

    fn remains(&self, namespace: &Name) -> Remains {
        let held = self.held().filter(|(key, _)| key.namespace == *namespace).map(|(key, _)| key.name.clone());
        let kinds: Vec<ObjectKind> = self.kinds_in(namespace).collect();
        let mut finalizers: BTreeSet<&Name> = BTreeSet::new();
        for &kind in &kinds {
            let first = self.keys(kind, Some(namespace)).take(FINALIZED_OBJECTS_MAX);
            finalizers.extend(first.flat_map(|key| self.finalizers(kind, &key)));
        }
        Remains {
            kinds,
            held: held.take(HELD_NAMES_MAX).collect(),
            finalizers: finalizers.into_iter().take(FINALIZER_NAMES_MAX).cloned().collect(),
        }
    }

    fn claim_status(&self, key: &Key, claim: &Claim) -> ClaimStatus {
        let Some(volume) = claim.volume.as_ref().and_then(|name| self.volumes.get(name)) else {
            return ClaimStatus::default();
        };
        ClaimStatus {
            size_bytes: Some(volume.size_bytes()).filter(|size| *size != claim.spec.request_bytes),
            access: Some(volume.spec.access).filter(|access| *access != claim.spec.access),
            growth: volume.growth.as_deref().cloned(),
            is_growing: volume.growth.is_some() && !volume.attachments.is_empty(),
            refusal: storage_refusal(self, key).cloned().unwrap_or_default(),
        }
    }

    fn surroundings(&self, key: &Key, pod: &Pod) -> PodSurroundings {
        let moved = pod.binding.as_ref().and_then(|binding| {
            self.nodes.get(&binding.node)?.address().filter(|address| **address != binding.host_address)
        });
        let former = self.former_copies(key).map(|(pod, uid, left)| former_copy(pod, uid, left));
        PodSurroundings { host_address: moved.cloned().unwrap_or_default(), former: former.collect() }
    }
}

fn former_copy(pod: &Key, uid: Uid, left: &LeftBehind) -> FormerCopy {
    FormerCopy { pod: pod.clone(), uid, node: left.node.clone(), at_ms: left.at_ms }
}
