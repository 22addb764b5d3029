//! Events, which are the only content of the log. [`crate::State::apply`] must be able to apply each of them for ever.
//! So variants may be added, but the meaning of an existing one must not change.

use crate::access::Role;
use crate::address::AddressRange;
use crate::config::{Blob, ConfigKind, ConfigSpec};
use crate::extra::{Details, Owner};
use crate::facts::Facts;
use crate::id::{
    BootId, ClassName, Fence, Incarnation, Key, MachineId, Name, NodeName, Ordinal, RequestId, Revision, RevisionName,
    ServerId, Uid, VolumeName,
};
use crate::job::Step;
use crate::level::EventLevel;
use crate::lookup::{ACCOUNT, DEFAULT_ACCOUNT};
use crate::object::{PodClaim, PodStatus, Unplaced};
use crate::object_kind::{ObjectKind, StoredKind};
use crate::roll_call::Memory;
use crate::spec::{
    BudgetSpec, ClaimSpec, ClassSpec, KeptFields, Labels, Resources, ServiceSpec, SetSpec, Taint, Template, Toleration,
    VolumeSpec,
};
use crate::status::Status;
use crate::workload::{WorkloadKind, WorkloadSpec};
use std::sync::Arc;

/// The actor of the requests of users.
pub const USER: &str = "user";

/// Ordered events that were decided together: they are applied together or not at all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// The revision that it was decided at; applied at any other, it does nothing.
    pub base: Revision,
    /// The leader's clock, applied as a maximum.
    pub at_ms: u64,
    /// The actor: `user`, `agent/n1`, `planner`.
    pub actor: Name,
    /// The client's name for the attempt.
    pub request: Option<RequestId>,
    /// The events, in order.
    pub events: Vec<Event>,
    /// The number of events at the end that planners have added to the requested ones.
    pub planned: u32,
    /// The caller of the server that asked for the first events: `user/1000`, `token/anna`, `node/n7`. Empty if it is not known.
    pub caller: Name,
    /// Whether it is the first batch of a leader.
    pub begins_term: bool,
    /// Whether its request is [plain](crate::Request::is_plain).
    pub is_plain: bool,
}

impl Batch {
    /// The revision after it.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.events.iter().fold(self.base, |before, event| event.revision_after(before))
    }

    /// Whether planners have added more than [notes](Event::is_note).
    #[must_use]
    pub fn has_plans(&self) -> bool {
        self.events.iter().rev().take(self.planned as usize).any(|event| !event.is_note())
    }

    /// The actor of the event at `index`: that of the request, or the planner.
    #[must_use]
    pub fn decided_by(&self, index: usize) -> &str {
        let asked = self.events.len().saturating_sub(self.planned as usize);
        match self.events.get(index) {
            Some(event) if asked <= index => event.planner(),
            _ => self.actor.as_str(),
        }
    }

    /// The caller that asked for the event at `index`. Empty for the events of planners, because they may also be about objects
    /// that waited since earlier requests.
    #[must_use]
    pub fn called_by(&self, index: usize) -> &str {
        let asked = self.events.len().saturating_sub(self.planned as usize);
        if index < asked { self.caller.as_str() } else { "" }
    }
}

/// One fact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The cluster began.
    ClusterFormed { cluster: Name },
    /// The cluster got its random identity, which tells it from other clusters of the same name.
    ClusterIdentified { identity: Name },
    /// The cluster follows other rules from now on.
    RulesChanged { rules: crate::profile::Rules },
    /// Every server knows the events of this level, so they may be written. `version` is the first one of the program that
    /// knows them, for the message of a server that does not.
    EventLevelRaised { level: EventLevel, version: Name },
    /// A set was made.
    SetCreated { set: Key, labels: Labels, annotations: Labels, spec: SetSpec },
    /// A set's spec, labels or annotations were changed as a whole.
    SetUpdated { set: Key, labels: Labels, annotations: Labels, spec: SetSpec },
    /// Only the number of replicas changed.
    SetScaled { set: Key, replicas: u32 },
    /// A set is gone.
    SetRemoved { set: Key },
    /// The set's template is a new revision, or an old one with a new number; it is the rollout's target.
    RevisionTargeted { set: Key, revision: RevisionName, number: u64, is_collision: bool },
    /// Every pod is at the target.
    RolloutCompleted { set: Key, revision: RevisionName },
    /// A revision that nothing uses was forgotten.
    RevisionForgotten { set: Key, revision: RevisionName },
    /// A revision left its set, which is being deleted, and is a stored object without an owner.
    RevisionOrphaned { set: Key, revision: RevisionName },
    /// A new set took an orphaned revision into its history, under this number.
    RevisionAdopted { set: Key, revision: RevisionName, number: u64 },

    /// A pod was made, not yet placed. Its template is the one that its set keeps under `revision`.
    PodCreated { set: Key, ordinal: Ordinal, revision: RevisionName, claims: Vec<PodClaim> },
    /// A user made a pod that belongs to no set.
    BarePodCreated { pod: Key, template: Arc<Template> },
    /// A replica set made a pod of its template.
    OwnedPodCreated { pod: Key, owner: Name },
    /// It stays held, and its replica set no longer counts it, so another pod starts beside it.
    PodDiscounted { pod: Key, uid: Uid },
    /// A reboot ends this pod, and its [place](crate::places) waits for a successor.
    PodPlaceKept { pod: Key, uid: Uid },
    /// A pod that is about to be bound has taken the place of this predecessor.
    PodPlaceTaken { pod: Key, uid: Uid, predecessor: Uid },
    /// Its node has reported something that is no part of its status.
    PodNoticed { pod: Key, uid: Uid, notice: crate::notice::PodNotice },
    /// A job made a pod of its template.
    JobPodCreated { pod: Key, job: Name, index: Option<u32> },
    /// A daemon set made the pod for a node. `revision` is the label of its template.
    DaemonPodCreated { pod: Key, owner: Name, node: NodeName, revision: Name },
    /// Its job has asked it to stop, and does not count its end as a failure.
    PodDismissed { pod: Key, uid: Uid },
    /// It has finished, and its agent has kept only its logs. It has no place on the node any more, and cannot be held.
    PodReleased { pod: Key, uid: Uid },
    /// A node was chosen.
    PodBound { pod: Key, node: NodeName, address: u32 },
    /// No node fits now.
    PodUnplaced { pod: Key, why: Unplaced },
    /// The agent's word.
    PodReported { pod: Key, uid: Uid, status: PodStatus },
    /// It has been ready long enough.
    PodBecameAvailable { pod: Key, uid: Uid },
    /// It has not been ready long enough any more: its set asks for a longer time.
    PodBecameUnavailable { pod: Key, uid: Uid },
    /// It is to go, gracefully.
    PodDeletionRequested { pod: Key, uid: Uid, grace_ms: u64, is_forced: bool },
    /// It is gone.
    PodRemoved { pod: Key, uid: Uid, cause: RemovalCause },
    /// Its node is unreachable: it stays bound, and its name stays taken.
    PodHeld { pod: Key, uid: Uid, node: NodeName, heard_at_ms: u64 },
    /// Its node is back with the same boot: it goes on.
    PodResumed { pod: Key, uid: Uid },
    /// It lost its owner, and runs on.
    PodOrphaned { pod: Key, uid: Uid },
    /// A set took an orphan as its own.
    PodAdopted { pod: Key, uid: Uid, owner: Uid, revision: RevisionName },
    /// Its labels or annotations were changed as a whole.
    PodMarked { pod: Key, uid: Uid, labels: Labels, annotations: Labels },
    /// Its finalizers were replaced.
    PodFinalizersChanged { pod: Key, uid: Uid, finalizers: Vec<Name> },
    /// A pod has other tolerations than its maker gave it. The kept fields of its template have their seconds.
    PodTolerationsChanged { pod: Key, uid: Uid, tolerations: Vec<Toleration>, kept: KeptFields, spelling: Blob },
    /// The conditions of these readiness gates of a pod are true, and those of the others are not.
    PodGatesChanged { pod: Key, uid: Uid, open: Vec<Name> },
    /// Nothing of it is left on any node, and its object, and so its name, stay for its finalizers.
    PodEnded { pod: Key, uid: Uid, cause: RemovalCause },

    /// A claim was made.
    ClaimCreated { claim: Key, labels: Labels, spec: ClaimSpec, annotations: Labels },
    /// Its spec, labels or annotations were changed as a whole.
    ClaimUpdated { claim: Key, labels: Labels, annotations: Labels, spec: ClaimSpec },
    /// It has its volume, and the volume has it.
    ClaimBound { claim: Key, volume: VolumeName },
    /// It is to go.
    ClaimDeletionRequested { claim: Key },
    /// It is gone.
    ClaimRemoved { claim: Key },
    /// Its volume vanished.
    ClaimLost { claim: Key },
    /// Its finalizers were replaced.
    ClaimFinalizersChanged { claim: Key, finalizers: Vec<Name> },

    /// A volume was made, by a person or for a claim.
    VolumeCreated { volume: VolumeName, labels: Labels, spec: VolumeSpec, annotations: Labels },
    /// Its spec, labels or annotations were changed as a whole.
    VolumeUpdated { volume: VolumeName, labels: Labels, annotations: Labels, spec: VolumeSpec },
    /// Its claim is gone.
    VolumeReleased { volume: VolumeName },
    /// Its storage is to be removed.
    VolumeDeletionRequested { volume: VolumeName },
    /// It is gone.
    VolumeRemoved { volume: VolumeName },
    /// A node may use it, under a fence higher than any before.
    AttachmentRequested { volume: VolumeName, node: NodeName, fence: Fence },
    /// The agent holds it.
    VolumeAttached { volume: VolumeName, node: NodeName, fence: Fence },
    /// The node may no longer use it.
    AttachmentReleased { volume: VolumeName, node: NodeName, fence: Fence, cause: RemovalCause },
    /// It is to be larger than its file system, which had this size before.
    VolumeGrowthBegan { volume: VolumeName, from_bytes: u64 },
    /// A node says that its file system is as large as it should be.
    VolumeGrown { volume: VolumeName },
    /// A volume that was made anew for another claim has the storage of the former one, which has seen this fence.
    VolumeStorageKept { volume: VolumeName, fence: Fence },
    /// A node has mounted a volume as this client of the storage. The node's earlier client may not write any more.
    ClientMounted { volume: VolumeName, node: NodeName, address: Name },
    /// A pod that may still write through this client was given up, while others on its node keep the volume.
    ClientGivenUp { volume: VolumeName, address: Name },
    /// The storage blocks a former client until this day, and that was read back.
    ClientFenced { volume: VolumeName, address: Name, until: Name },
    /// The boot of a client has ended.
    ClientEnded { volume: VolumeName, address: Name },
    /// A client needs no record any more.
    ClientRemoved { volume: VolumeName, address: Name },

    /// A class was made or changed.
    ClassApplied { class: ClassName, spec: ClassSpec, labels: Labels, annotations: Labels },
    /// It is gone.
    ClassRemoved { class: ClassName },
    /// A service was made or changed.
    ServiceApplied { service: Key, labels: Labels, annotations: Labels, spec: ServiceSpec, address: u32 },
    /// It is gone.
    ServiceRemoved { service: Key },

    /// A disruption budget was made or changed.
    BudgetApplied { budget: Key, labels: Labels, annotations: Labels, spec: BudgetSpec },
    /// It is gone.
    BudgetRemoved { budget: Key },
    /// A config map or a secret was made or changed.
    ConfigApplied { kind: ConfigKind, config: Key, labels: Labels, annotations: Labels, spec: Arc<ConfigSpec> },
    /// A config map or a secret is gone.
    ConfigRemoved { kind: ConfigKind, config: Key },

    /// A workload was made or changed.
    WorkloadApplied { kind: WorkloadKind, workload: Key, labels: Labels, annotations: Labels, spec: WorkloadSpec },
    /// Only its annotations changed.
    WorkloadAnnotated { kind: WorkloadKind, workload: Key, annotations: Labels },
    /// A deployment that wants `desired` pods, and may have `total_max`, scaled one of its replica sets.
    ReplicaSetScaled { set: Key, replicas: u32, desired: u32, total_max: u32, deployment: Name, deployment_uid: Uid },
    /// A job or a cron job took a step.
    RunAdvanced { kind: WorkloadKind, workload: Key, step: Step },
    /// A workload is gone.
    WorkloadRemoved { kind: WorkloadKind, workload: Key },
    /// An object of a stored kind was made or changed.
    StoredApplied {
        kind: StoredKind,
        object: Key,
        labels: Labels,
        annotations: Labels,
        body: Blob,
        status: Blob,
        facts: Facts,
    },
    /// It is gone.
    StoredRemoved { kind: StoredKind, object: Key },

    /// The owners of an object were replaced.
    OwnersChanged { kind: ObjectKind, object: Key, owners: Vec<Owner> },
    /// The finalizers of an object were replaced, which is neither a pod nor a claim.
    FinalizersChanged { kind: ObjectKind, object: Key, finalizers: Vec<Name> },
    /// Such an object is to go, and cannot go yet.
    DeletionRequested { kind: ObjectKind, object: Key },
    /// The parts of an object that only the Kubernetes API shows were replaced.
    DetailsChanged { kind: ObjectKind, object: Key, details: Details },

    /// A user made a namespace, or changed its labels or annotations.
    NamespaceApplied { namespace: Name, labels: Labels, annotations: Labels },
    /// It was empty, and is gone.
    NamespaceRemoved { namespace: Name },
    /// The first object in a namespace was made.
    NamespaceCreated { namespace: Name },
    /// A namespace got the account that each one has.
    AccountCreated { namespace: Name },
    /// The service `kubernetes` or a config map `kube-root-ca.crt` was created, or got its content back.
    BuiltInApplied { kind: ObjectKind, object: Key },
    /// The events before it in its batch have changed the status of another object than their own.
    StatusNoted { object: Key, status: Status },

    /// A node came for the first time, after its removal, or with a new boot.
    NodeRegistered { node: NodeName, incarnation: Incarnation, registration: Registration },
    /// Its resources, labels or other properties changed.
    NodeUpdated { node: NodeName, registration: Registration },
    /// It has been silent for its lease and grace.
    NodeUnreachable { node: NodeName, heard_at_ms: u64 },
    /// It is back with the same boot, with processes that it must end.
    NodeReturned { node: NodeName, leftovers: Vec<Uid> },
    /// The processes that it had to end are gone.
    LeftoversEnded { node: NodeName, ended: Vec<Uid> },
    /// No new pods.
    NodeCordoned { node: NodeName },
    /// New pods again.
    NodeUncordoned { node: NodeName },
    /// Its agent says that it is being shut down: its pods end, and it gets no new ones.
    NodeShutdownBegan { node: NodeName, grace_ms: u64 },
    /// Its agent goes on.
    NodeShutdownEnded { node: NodeName },
    /// Its agent sends only fallback heartbeats: the status of its pods may be outdated, and it gets no new ones.
    NodeStalled { node: NodeName },
    /// Its agent sends heartbeats in a session again.
    NodeStallEnded { node: NodeName },
    /// Its lease is over, and the rules still show it as Ready. It gets no new pods, and its pods count as held for other writers.
    NodeSilent { node: NodeName },
    /// Its heartbeats arrive again before it became unreachable.
    NodeSilenceEnded { node: NodeName },
    /// The labels that people gave it, and its annotations, were changed as a whole.
    NodeMarked { node: NodeName, labels: Labels, annotations: Labels },
    /// The taints that people gave it were replaced.
    NodeTainted { node: NodeName, taints: Vec<Taint> },
    /// It is not a member any more, by a person's word.
    NodeRemoved { node: NodeName },

    /// The data went back in time, and every node has to say which pods it has. `since` is the revision of this event, and the
    /// new incarnation of all nodes: the numbers before it are skipped, because lost changes may have used them.
    RollCallBegan { since: Revision },
    /// A node has said which pods it has, and how many joins of nodes it remembers.
    NodeAnswered { node: NodeName, joins: u64 },
    /// Pods get nodes again: every node has answered, or a person asserts that no unknown pod runs.
    RollCallEnded { is_asserted: bool },

    /// The control plane's first servers, all of them voters.
    ServersFounded { servers: Vec<ServerId> },
    /// A new server learns.
    ServerAdded { server: ServerId, address: Name },
    /// It has caught up, and votes.
    ServerPromoted { server: ServerId },
    /// It is reached elsewhere.
    ServerAddressed { server: ServerId, address: Name },
    /// A server was started with this name.
    ServerNamed { server: ServerId, name: Name },
    /// It does not belong to the control plane any more.
    ServerRemoved { server: ServerId },

    /// Tokens of this authority count, and it signs the new ones. `pem` has its private key.
    AuthorityAdded { fingerprint: Name, pem: Name },
    /// Tokens of this authority do not count any more.
    AuthorityRemoved { fingerprint: Name },
    /// A token was made. Its number is the revision of this event.
    TokenCreated { token: Name, role: Role, expires_at_ms: u64 },
    /// All tokens that were made under this key until now are refused.
    TokenRevoked { token: Name },
    /// A token that works once was used.
    TokenUsed { token: Name },
    /// The record of a token is not needed any more.
    TokenForgotten { token: Name },
    /// Every server refuses callers without a token.
    TokensRequired,
}

/// The data with which a node registers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Registration {
    /// Which start of the machine.
    pub boot_id: BootId,
    /// Which machine.
    pub machine_id: MachineId,
    /// Its resources.
    pub capacity: Resources,
    /// How many pods it takes.
    pub pods_max: u32,
    /// Its labels.
    pub labels: Labels,
    /// Its taints.
    pub taints: Vec<Taint>,
    /// The agent's description of the machine.
    pub info: Labels,
    /// Processes of pods that it has and that are not its own any more.
    pub leftovers: Vec<Uid>,
    /// The boot that the control plane had its node in, as far as its agent knows; empty when it knows of none. A new boot
    /// counts only if it names the one that it follows: a word that was on its way for long names one that was followed since.
    pub former_boot: BootId,
    /// The agent's memory of the control plane. `None` in events.
    pub memory: Option<Arc<Memory>>,
    /// The addresses that its pods get, where they are its own.
    pub pod_range: Option<AddressRange>,
    /// The random id of the agent's data directory, which one agent at a time can use. Empty in the events of earlier releases, and
    /// for simulated ones, which have no directory.
    pub directory_id: Name,
    /// The CSI drivers that have registered with the agent, in the order of their names.
    pub csi_drivers: Vec<crate::csi::NodeDriver>,
}

/// Why a pod or an attachment is gone: the evidence, or whose assertion.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RemovalCause {
    /// Evidence: its agent ended it and said so.
    Stopped,
    /// It never had a node.
    NeverPlaced,
    /// Assertion: a person force-deleted it.
    ForceDeleted,
    /// Assertion: a person removed its node.
    NodeRemoved,
    /// The boot of its node has ended, and with it every process.
    NodeRestarted {
        /// The boot that ended.
        old: BootId,
        /// The boot that followed; empty if the machine is powered off.
        new: BootId,
        /// The source of that knowledge.
        witness: Witness,
    },
}

/// The source of the knowledge that a boot has ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Witness {
    /// Evidence: the node's agent has registered in the next boot. Below [`Self::LEVEL`], a user's confirmation has this value, too.
    #[default]
    Agent,
    /// Evidence: the launcher of a local cluster has killed the processes.
    Launcher,
    /// Assertion: a person says so.
    Person,
}

impl Witness {
    /// The event level from which witnesses are recorded.
    pub const LEVEL: EventLevel = EventLevel(6);
}

impl RemovalCause {
    /// Whether a person answers for it, rather than a machine proving it.
    #[must_use]
    pub const fn is_assertion(&self) -> bool {
        match self {
            Self::ForceDeleted | Self::NodeRemoved => true,
            Self::NodeRestarted { witness, .. } => matches!(witness, Witness::Person),
            Self::Stopped | Self::NeverPlaced => false,
        }
    }

    /// Whether the pod counts as a former copy that may still run. After the removal of a node it does not, because the person
    /// says that the whole machine is gone.
    #[must_use]
    pub const fn leaves_former_copy(&self) -> bool {
        self.is_assertion() && !matches!(self, Self::NodeRemoved)
    }
}

/// The revision and name of everything that an event is about, for indexes of events.
pub fn revisions_of(batch: &Batch) -> impl Iterator<Item = (Revision, &Event)> {
    batch.events.iter().scan(batch.base, |revision, event| {
        *revision = event.revision_after(*revision);
        Some((*revision, event))
    })
}

impl Event {
    /// Its revision, if it is applied at this one.
    pub(crate) fn revision_after(&self, before: Revision) -> Revision {
        if let Self::RollCallBegan { since } = self { before.next().max(*since) } else { before.next() }
    }

    /// Whether it only records a consequence of other events. People need not see such events.
    #[must_use]
    pub const fn is_note(&self) -> bool {
        matches!(
            self,
            Self::NamespaceCreated { .. }
                | Self::AccountCreated { .. }
                | Self::BuiltInApplied { .. }
                | Self::StatusNoted { .. }
        )
    }

    /// Whether it is a note, or about a lease or a posted event. Programs write those every few seconds.
    #[must_use]
    pub fn is_routine(&self) -> bool {
        self.is_note() || matches!(self.object().0, ObjectKind::Stored(StoredKind::Lease | StoredKind::Event))
    }

    /// Whether its object is gone after it.
    #[must_use]
    pub const fn is_removal(&self) -> bool {
        matches!(
            self,
            Self::SetRemoved { .. }
                | Self::PodRemoved { .. }
                | Self::ClaimRemoved { .. }
                | Self::VolumeRemoved { .. }
                | Self::ClassRemoved { .. }
                | Self::ServiceRemoved { .. }
                | Self::BudgetRemoved { .. }
                | Self::ConfigRemoved { .. }
                | Self::WorkloadRemoved { .. }
                | Self::StoredRemoved { .. }
                | Self::NamespaceRemoved { .. }
                | Self::NodeRemoved { .. }
        )
    }

    /// Whether it is about the servers of the control plane.
    #[must_use]
    pub const fn is_of_servers(&self) -> bool {
        matches!(
            self,
            Self::ServersFounded { .. }
                | Self::ServerAdded { .. }
                | Self::ServerPromoted { .. }
                | Self::ServerAddressed { .. }
                | Self::ServerRemoved { .. }
        )
    }

    /// The kind and the key of the object that it is about; the namespace is empty for objects of the whole cluster.
    #[must_use]
    #[allow(clippy::too_many_lines, reason = "a table")]
    pub fn object(&self) -> (ObjectKind, Key) {
        use ObjectKind as Kind;
        match self {
            Self::ClusterFormed { cluster } => (Kind::Cluster, Key::cluster_wide(cluster.shared())),
            Self::EventLevelRaised { .. }
            | Self::AuthorityAdded { .. }
            | Self::AuthorityRemoved { .. }
            | Self::RollCallBegan { .. }
            | Self::RollCallEnded { .. }
            | Self::ClusterIdentified { .. }
            | Self::RulesChanged { .. }
            | Self::TokensRequired => (Kind::Cluster, Key::default()),
            Self::TokenCreated { token, .. }
            | Self::TokenRevoked { token }
            | Self::TokenUsed { token }
            | Self::TokenForgotten { token } => (Kind::Token, Key::cluster_wide(token.shared())),
            Self::SetCreated { set, .. }
            | Self::SetUpdated { set, .. }
            | Self::SetScaled { set, .. }
            | Self::SetRemoved { set }
            | Self::RevisionTargeted { set, .. }
            | Self::RolloutCompleted { set, .. }
            | Self::RevisionOrphaned { set, .. }
            | Self::RevisionAdopted { set, .. }
            | Self::RevisionForgotten { set, .. } => (Kind::StatefulSet, set.clone()),
            Self::PodCreated { set, ordinal, .. } => (Kind::Pod, set.pod(*ordinal)),
            Self::BarePodCreated { pod, .. }
            | Self::OwnedPodCreated { pod, .. }
            | Self::PodDiscounted { pod, .. }
            | Self::PodPlaceKept { pod, .. }
            | Self::PodPlaceTaken { pod, .. }
            | Self::PodNoticed { pod, .. }
            | Self::JobPodCreated { pod, .. }
            | Self::DaemonPodCreated { pod, .. }
            | Self::PodDismissed { pod, .. }
            | Self::PodReleased { pod, .. }
            | Self::PodBound { pod, .. }
            | Self::PodUnplaced { pod, .. }
            | Self::PodReported { pod, .. }
            | Self::PodBecameAvailable { pod, .. }
            | Self::PodBecameUnavailable { pod, .. }
            | Self::PodDeletionRequested { pod, .. }
            | Self::PodRemoved { pod, .. }
            | Self::PodHeld { pod, .. }
            | Self::PodResumed { pod, .. }
            | Self::PodOrphaned { pod, .. }
            | Self::PodAdopted { pod, .. }
            | Self::PodMarked { pod, .. }
            | Self::PodFinalizersChanged { pod, .. }
            | Self::PodTolerationsChanged { pod, .. }
            | Self::PodGatesChanged { pod, .. }
            | Self::PodEnded { pod, .. } => (Kind::Pod, pod.clone()),
            Self::ClaimCreated { claim, .. }
            | Self::ClaimUpdated { claim, .. }
            | Self::ClaimBound { claim, .. }
            | Self::ClaimDeletionRequested { claim }
            | Self::ClaimRemoved { claim }
            | Self::ClaimLost { claim }
            | Self::ClaimFinalizersChanged { claim, .. } => (Kind::PersistentVolumeClaim, claim.clone()),
            Self::VolumeCreated { volume, .. }
            | Self::VolumeUpdated { volume, .. }
            | Self::VolumeGrowthBegan { volume, .. }
            | Self::VolumeGrown { volume }
            | Self::VolumeStorageKept { volume, .. }
            | Self::ClientMounted { volume, .. }
            | Self::ClientFenced { volume, .. }
            | Self::ClientGivenUp { volume, .. }
            | Self::ClientEnded { volume, .. }
            | Self::ClientRemoved { volume, .. }
            | Self::VolumeReleased { volume }
            | Self::VolumeDeletionRequested { volume }
            | Self::VolumeRemoved { volume }
            | Self::AttachmentRequested { volume, .. }
            | Self::VolumeAttached { volume, .. }
            | Self::AttachmentReleased { volume, .. } => (Kind::PersistentVolume, Key::cluster_wide(volume.shared())),
            Self::ClassApplied { class, .. } | Self::ClassRemoved { class } => {
                (Kind::StorageClass, Key::cluster_wide(class.shared()))
            }
            Self::ServiceApplied { service, .. } | Self::ServiceRemoved { service } => (Kind::Service, service.clone()),
            Self::BudgetApplied { budget, .. } | Self::BudgetRemoved { budget } => {
                (Kind::PodDisruptionBudget, budget.clone())
            }
            Self::ConfigApplied { kind, config, .. } | Self::ConfigRemoved { kind, config } => {
                (kind.kind(), config.clone())
            }
            Self::NodeRegistered { node, .. }
            | Self::NodeMarked { node, .. }
            | Self::NodeTainted { node, .. }
            | Self::NodeAnswered { node, .. }
            | Self::NodeUpdated { node, .. }
            | Self::NodeUnreachable { node, .. }
            | Self::NodeReturned { node, .. }
            | Self::LeftoversEnded { node, .. }
            | Self::NodeCordoned { node }
            | Self::NodeUncordoned { node }
            | Self::NodeShutdownBegan { node, .. }
            | Self::NodeShutdownEnded { node }
            | Self::NodeStalled { node }
            | Self::NodeStallEnded { node }
            | Self::NodeSilent { node }
            | Self::NodeSilenceEnded { node }
            | Self::NodeRemoved { node } => (Kind::Node, Key::cluster_wide(node.shared())),
            Self::NamespaceCreated { namespace }
            | Self::NamespaceApplied { namespace, .. }
            | Self::NamespaceRemoved { namespace } => (Kind::Namespace, Key::cluster_wide(namespace.shared())),
            Self::BuiltInApplied { kind, object } => (*kind, object.clone()),
            Self::AccountCreated { namespace } => {
                (Kind::Stored(ACCOUNT), Key::new(namespace.as_str(), DEFAULT_ACCOUNT))
            }
            Self::WorkloadApplied { kind, workload, .. }
            | Self::WorkloadAnnotated { kind, workload, .. }
            | Self::RunAdvanced { kind, workload, .. }
            | Self::WorkloadRemoved { kind, workload } => (kind.kind(), workload.clone()),
            Self::ReplicaSetScaled { set, .. } => (Kind::ReplicaSet, set.clone()),
            Self::StoredApplied { kind, object, .. } | Self::StoredRemoved { kind, object } => {
                (Kind::Stored(*kind), object.clone())
            }
            Self::OwnersChanged { kind, object, .. }
            | Self::FinalizersChanged { kind, object, .. }
            | Self::DeletionRequested { kind, object }
            | Self::DetailsChanged { kind, object, .. } => (*kind, object.clone()),
            Self::StatusNoted { object, status } => (status.kind(), object.clone()),
            Self::ServersFounded { .. } => (Kind::Server, Key::default()),
            Self::ServerAdded { server, .. }
            | Self::ServerPromoted { server }
            | Self::ServerAddressed { server, .. }
            | Self::ServerNamed { server, .. }
            | Self::ServerRemoved { server } => (Kind::Server, Key::cluster_wide(server.name())),
        }
    }
}
