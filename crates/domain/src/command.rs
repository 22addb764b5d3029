//! Requests to change something, and why they may be refused.

use crate::access::{Refusal, Role};
use crate::config::{Blob, ConfigKind, ConfigSpec};
use crate::event::Registration;
use crate::extra::{Details, Owner, Propagation};
use crate::facts::Facts;
use crate::id::{BootId, ClassName, Incarnation, Key, Name, NodeName, RequestId, Revision, ServerId, Uid, VolumeName};
use crate::level::EventLevel;
use crate::object::PodStatus;
use crate::object_kind::{ObjectKind, StoredKind};
use crate::spec::{
    BudgetSpec, ClaimSpec, ClassSpec, KeptFields, Labels, ServiceSpec, SetSpec, Taint, Template, Toleration, VolumeSpec,
};
use crate::workload::{WorkloadKind, WorkloadSpec};
use std::sync::Arc;

/// A request with its actor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The actor: `user`, `agent/n1`, `clock`.
    pub actor: Name,
    /// The caller of the server: `user/1000`, `token/anna`, `node/n7`, `server/s2`. Empty if it is not known. A server
    /// is the caller of its own requests.
    pub caller: Name,
    /// The client's name for the attempt; a retry with the same is applied once.
    pub id: Option<RequestId>,
    /// Whether the id comes from a unary call that names no revision before its first attempt. Such a client cannot learn that its
    /// id is forgotten, so the id is remembered for longer.
    pub is_plain: bool,
    /// Refuse unless the object was last touched by this revision.
    pub expected: Option<Revision>,
    /// The requested change.
    pub command: Command,
}

impl Request {
    /// A request without a caller, an id or a precondition.
    #[must_use]
    pub fn new(actor: impl Into<Name>, command: Command) -> Self {
        Self { actor: actor.into(), caller: Name::default(), id: None, is_plain: false, expected: None, command }
    }
}

/// A change that can be requested.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Begin.
    FormCluster { cluster: Name },
    /// Make a set, or change it.
    ApplySet { set: Key, labels: Labels, annotations: Labels, spec: SetSpec },
    /// Change only the replicas. With `force_unready`, pods beyond them that are not ready are stopped at once.
    ScaleSet { set: Key, replicas: u32, current: Option<u32>, force_unready: bool },
    /// Rolls back to revision `to`, or to the previous one if `to` is `None`.
    UndoRollout { set: Key, to: Option<u64> },
    /// Let the rollout rest, or go on.
    PauseRollout { set: Key, is_paused: bool },
    /// Delete a set; `orphan` leaves its pods.
    DeleteSet { set: Key, orphan: bool },
    /// Creates a bare pod, or changes its labels, annotations and finalizers: those of the template.
    ApplyPod { pod: Key, template: Arc<Template> },
    /// Delete a pod; with `uid`, as people see it, only the very pod that has it.
    DeletePod { pod: Key, grace_ms: Option<u64>, force: bool, uid: Option<Name> },
    /// Stop a pod as far as disruption budgets allow it.
    EvictPod { pod: Key, grace_ms: Option<u64>, uid: Option<Name> },
    /// Change a pod's labels, annotations and finalizers as a whole.
    MarkPod { pod: Key, labels: Labels, annotations: Labels, finalizers: Vec<Name> },
    /// Open these readiness gates of a pod, and close the others.
    SetGates { pod: Key, open: Vec<Name> },
    /// Replace the tolerations of a pod, with the kept fields and the spelling of its template. None may be removed.
    SetTolerations { pod: Key, tolerations: Vec<Toleration>, kept: KeptFields, spelling: Blob },
    /// Make a claim.
    ApplyClaim { claim: Key, labels: Labels, spec: ClaimSpec, annotations: Labels, finalizers: Vec<Name> },
    /// Delete a claim.
    DeleteClaim { claim: Key },
    /// The resizer of a CSI driver says that the volume of a claim has this size, and needs nothing of a node for that.
    ConfirmGrowth { claim: Key, size_bytes: u64 },
    /// Make a static volume, or change a volume. With `drops_claim`, a released volume does not belong to its former
    /// claim any more, and can be bound again.
    ApplyVolume { volume: VolumeName, labels: Labels, spec: VolumeSpec, annotations: Labels, drops_claim: bool },
    /// Delete a volume.
    DeleteVolume { volume: VolumeName },
    /// Make or change a class.
    ApplyClass { class: ClassName, spec: ClassSpec, labels: Labels, annotations: Labels },
    /// Delete a class.
    DeleteClass { class: ClassName },
    /// Make or change a service.
    ApplyService { service: Key, labels: Labels, annotations: Labels, spec: ServiceSpec, address: Option<u32> },
    /// Delete a service.
    DeleteService { service: Key },
    /// Make or change a disruption budget.
    ApplyBudget { budget: Key, labels: Labels, annotations: Labels, spec: BudgetSpec },
    /// Delete a disruption budget.
    DeleteBudget { budget: Key },
    /// Make or change a config map or a secret.
    ApplyConfig { kind: ConfigKind, config: Key, labels: Labels, annotations: Labels, spec: Arc<ConfigSpec> },
    /// Delete a config map or a secret. Running pods keep its content.
    DeleteConfig { kind: ConfigKind, config: Key },
    /// Make or change a deployment or a replica set.
    ApplyWorkload { kind: WorkloadKind, workload: Key, labels: Labels, annotations: Labels, spec: WorkloadSpec },
    /// Make or change an object of a stored kind.
    ApplyStored {
        kind: StoredKind,
        object: Key,
        labels: Labels,
        annotations: Labels,
        body: Blob,
        status: Blob,
        facts: Facts,
    },
    /// Make or change a namespace.
    ApplyNamespace { namespace: Name, labels: Labels, annotations: Labels },
    /// Replace the owners of an object.
    SetOwners { kind: ObjectKind, object: Key, owners: Vec<Owner> },
    /// Replace its finalizers.
    SetFinalizers { kind: ObjectKind, object: Key, finalizers: Vec<Name> },
    /// Replace the parts of it that only the Kubernetes API shows.
    SetDetails { kind: ObjectKind, object: Key, details: Details },
    /// Several commands for one object: all of them, in order, or none.
    Put { kind: ObjectKind, object: Key, commands: Vec<Command> },
    /// Delete an object of any kind. `grace_ms` and `force` are for pods. A bound volume waits for its claim.
    Delete { kind: ObjectKind, object: Key, propagation: Propagation, grace_ms: Option<u64>, force: bool },
    /// Replace a node's labels and annotations. The labels from its agent stay.
    MarkNode { node: NodeName, labels: Labels, annotations: Labels },
    /// Replace the taints that people gave a node. Its pods that do not endure one with `NoExecute` are deleted.
    TaintNode { node: NodeName, taints: Vec<Taint> },
    /// No new pods on a node.
    CordonNode { node: NodeName },
    /// New pods again.
    UncordonNode { node: NodeName },
    /// A node is gone, a person says.
    RemoveNode { node: NodeName },
    /// The boot of a node has ended, and the node cannot report that. `new_boot` is empty if it is powered off. That is the caller's
    /// assertion, unless the server has proof from the launcher of a local cluster.
    ConfirmRestart { node: NodeName, ended_boot: BootId, new_boot: BootId, is_proven: bool },

    /// An agent begins a session.
    RegisterNode { node: NodeName, registration: Registration, running: Vec<Uid> },
    /// An agent's word about its pods.
    Report {
        node: NodeName,
        incarnation: Incarnation,
        reports: Vec<PodReport>,
        ended: Vec<Uid>,
        removed_volumes: Vec<VolumeName>,
    },
    /// A node's lease and grace are over, and so is the patience of the rules.
    NoteSilence { node: NodeName, incarnation: Incarnation, heard_at_ms: u64 },
    /// The leader's finding on whether the lease of a node is over, while the rules still show it as Ready.
    NoteLapse { node: NodeName, incarnation: Incarnation, is_silent: bool },
    /// An agent's word on whether its node is being shut down; with how long the pods may take, it is.
    NoteShutdown { node: NodeName, incarnation: Incarnation, grace_ms: Option<u64> },
    /// The leader's finding on whether the agent of a node sends only fallback heartbeats.
    NoteStall { node: NodeName, incarnation: Incarnation, is_stalled: bool },
    /// Time passed.
    PassTime,
    /// The data went back in time: ask every node which pods it has, and go on with this revision.
    BeginRollCall { since: Revision },
    /// A person asserts that the nodes which have not answered run no unknown pods.
    EndRollCall,

    /// Note the servers that the control plane began with.
    FoundServers { servers: Vec<ServerId> },
    /// Let a new server learn; without `server`, under the next number.
    AddServer { server: Option<ServerId>, address: Name },
    /// A learner has caught up.
    PromoteServer { server: ServerId },
    /// A server is reached elsewhere.
    AddressServer { server: ServerId, address: Name },
    /// Records the name that a server was started with.
    NameServer { server: ServerId, name: Name },
    /// Gives the cluster its identity, unless it has one.
    IdentifyCluster { identity: Name },
    /// The leader makes the rules of its profile those of the cluster.
    SetRules { rules: crate::profile::Rules },
    /// A server is to go, for good.
    RemoveServer { server: ServerId },
    /// Write events of this level from now on: every server knows them.
    RaiseEventLevel { level: EventLevel },

    /// Let tokens of a further authority count. From now on, it signs the new ones.
    AddAuthority { fingerprint: Name, pem: Name },
    /// Refuse all tokens of an authority. The last one stays.
    RemoveAuthority { fingerprint: Name },
    /// Allow a new token. Its number is then `State.access.tokens[token].number`.
    CreateToken { token: Name, role: Role, expires_at_ms: u64 },
    /// Refuse the tokens that were made under this key until now. `by` is the key of the caller's token, if it has no other way in.
    RevokeToken { token: Name, by: Name },
    /// Use a token that works once.
    UseToken { token: Name, number: Revision },
    /// Refuse callers without a token, on every server.
    RequireTokens,
}

impl Command {
    /// Whether it is one of the three exits from a hold. No limit and no webhook may keep a user from these.
    #[must_use]
    pub const fn is_exit(&self) -> bool {
        matches!(
            self,
            Self::RemoveNode { .. }
                | Self::ConfirmRestart { .. }
                | Self::DeletePod { force: true, .. }
                | Self::Delete { kind: ObjectKind::Node, .. }
                | Self::Delete { kind: ObjectKind::Pod, force: true, .. }
        )
    }

    /// The node, if it is an exit for all pods of one.
    #[must_use]
    pub fn node_given_up(&self) -> Option<NodeName> {
        match self {
            Self::RemoveNode { node } | Self::ConfirmRestart { node, .. } => Some(node.clone()),
            Self::Delete { kind: ObjectKind::Node, object, .. } => Some(object.name.shared().into()),
            _ => None,
        }
    }
}

/// An agent's word about one pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodReport {
    /// The pod.
    pub pod: Key,
    /// Which one of that name.
    pub uid: Uid,
    /// Its status.
    pub status: PodStatus,
    /// Its volumes are attached here.
    pub has_volumes: bool,
    /// Its processes are gone and its volumes are free.
    pub is_gone: bool,
    /// Of its volumes that grow, those that have grown.
    pub grown: Vec<VolumeSize>,
    /// It has finished, and nothing but its logs is left on the node. The rest of such a report says nothing.
    pub is_released: bool,
    /// The mounts of its volumes whose storage knows its clients.
    pub mounts: Vec<crate::storage_client::MountReport>,
    /// Those that were unmounted with all their data written, when it is gone or released.
    pub unmounted: Vec<crate::storage_client::MountReport>,
    /// All notices that this agent has of the pod.
    pub notices: Vec<crate::notice::PodNotice>,
}

/// How large a volume's file system was made.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeSize {
    /// The volume.
    pub volume: VolumeName,
    /// Its size.
    pub size_bytes: u64,
}

/// Why a command is refused: the fact that is missing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// No such object.
    #[error("{kind} \"{name}\" not found")]
    NotFound { kind: &'static str, name: String },
    /// The name is taken.
    #[error("{kind} \"{name}\" already exists")]
    AlreadyExists { kind: &'static str, name: String },
    /// A field that may not change.
    #[error(
        "{kind} \"{name}\": {field}: may not be changed; only replicas, ordinals, template, updateStrategy, revisionHistoryLimit, minReadySeconds, persistentVolumeClaimRetentionPolicy and, with the profile quick, the size of volumeClaimTemplates may"
    )]
    Immutable { kind: &'static str, name: String, field: &'static str },
    /// The object moved on.
    #[error("{kind} \"{name}\" was changed at revision {actual}, after {expected}: read it again")]
    RevisionMoved { kind: &'static str, name: String, expected: Revision, actual: Revision },
    /// The caller has its revision from another cluster, or from changes that were lost.
    #[error(
        "the cluster is at revision {actual}, and has not reached {expected}: is that of another cluster, or from before a restore?"
    )]
    RevisionAhead { expected: Revision, actual: Revision },
    /// The id was used for another change.
    #[error("request id {id} belongs to the change of revision {revision}, and cannot be used to {change}")]
    RequestIdReused { id: String, revision: Revision, change: String },
    /// The id of a plain call would displace one whose retry may still come.
    #[error(
        "the cluster cannot remember another request id of a call without the metadata holdfast-sent-after: send that metadata with a recent log revision, or retry in {wait_seconds} s"
    )]
    TooManyRequestIds { wait_seconds: u64 },
    /// Another pod has the name by now.
    #[error("pod \"{name}\" has uid {actual}, not {expected}: a new pod has replaced it")]
    UidMoved { name: String, expected: String, actual: String },
    /// `--current-replicas` did not match.
    #[error("statefulset \"{name}\" has {actual} replicas, not {expected}")]
    ReplicasMoved { name: String, expected: u32, actual: u32 },
    /// The revision was forgotten, or never was.
    #[error("statefulset \"{name}\" has no revision {number}: it has {}", known(.numbers))]
    RevisionUnknown { name: String, number: u64, numbers: Vec<u64> },
    /// There is nothing to go back to.
    #[error("statefulset \"{name}\" has no previous revision")]
    NothingToUndo { name: String },
    /// The rollout rests.
    #[error("the rollout of statefulset \"{name}\" is paused: resume it first")]
    RolloutIsPaused { name: String },
    /// A disruption budget would be exceeded.
    #[error(
        "pod \"{pod}\" cannot be evicted: disruption budget {budget} needs {desired} healthy pods and has {healthy}"
    )]
    BudgetExhausted { pod: String, budget: String, healthy: u32, desired: u32 },
    /// The budget of a pod lets none go.
    #[error("pod \"{pod}\" cannot be evicted: disruption budget {budget} has neither minAvailable nor maxUnavailable")]
    BudgetHasNoBound { pod: String, budget: String },
    /// Several budgets cover the pod, and it is not clear which one counts.
    #[error("pod \"{pod}\" cannot be evicted: disruption budgets {budgets} both cover it")]
    BudgetsOverlap { pod: String, budgets: String },
    /// Nothing would come of it before an exit.
    #[error(
        "pod \"{pod}\" is held: node {node} is unreachable, and the pod cannot be stopped until the node is back or you take an exit"
    )]
    PodIsHeld { pod: String, node: NodeName },
    /// Its heartbeats say that it lives.
    #[error(
        "node \"{node}\" is Ready and runs {pod_count} pods: removing it would let a second copy of each start while the first still runs"
    )]
    NodeIsAlive { node: NodeName, pod_count: u32 },
    /// Its agent may still run in the boot that the caller calls ended.
    #[error(
        "node \"{node}\" still counts as reachable in boot {boot}: its restart can be confirmed once it is unreachable"
    )]
    NodeIsReachable { node: NodeName, boot: BootId },
    /// The caller calls another boot ended than the one that the pods of the node run in.
    #[error("node \"{node}\" was last registered with boot id {actual}, and not with {ended}")]
    OtherBootEnded { node: NodeName, ended: BootId, actual: BootId },
    /// A session from before a removal or restart.
    #[error("node \"{node}\" has incarnation {actual}, not {offered}: register again")]
    IncarnationSuperseded { node: NodeName, offered: Incarnation, actual: Incarnation },
    /// Another machine has the name.
    #[error(
        "node name \"{node}\" belongs to machine {actual}, not {offered}: remove the node first, or choose another name"
    )]
    NameBelongsToOtherMachine { node: NodeName, offered: String, actual: String },
    /// A second agent uses the name of a node.
    #[error(
        "node name \"{node}\" belongs to another agent, which registered in boot {boot}: choose another name, or remove the node first if that agent and its pods are gone"
    )]
    NameIsInUse { node: NodeName, boot: BootId },
    /// A new boot that does not name the one that it follows: it has to, if it is really the next one.
    #[error(
        "node \"{node}\" was last registered with boot id {actual}, and its new boot id {offered} is not known to follow that one"
    )]
    FollowsOtherBoot { node: NodeName, offered: BootId, actual: BootId },
    /// The agent has to register again, with its inventory.
    #[error("node \"{node}\" has to say which pods it runs, because the cluster continues from older data")]
    RollCallUnanswered { node: NodeName },
    /// Two sets would share claims, and so their data.
    #[error("statefulset \"{name}\": its claims would have the same names as those of statefulset \"{other}\"")]
    ClaimsCollide { name: String, other: String },
    /// The members change one step at a time.
    #[error("another change of the servers is not finished yet: try again in a moment")]
    ServersChanging,
    /// Without its last server, the cluster could not decide anything.
    #[error("server {} is the only voter: add another server first", server.name())]
    ServerIsLast { server: ServerId },
    /// Nothing could be committed any more.
    #[error(
        "server {} cannot be removed now: only {alive} of the {remaining} remaining voters are reachable, and {needed} are needed: start the others, or first remove those that are lost",
        server.name()
    )]
    WouldLoseQuorum { server: ServerId, remaining: usize, alive: usize, needed: usize },
    /// Nobody could change the cluster any more.
    #[error(
        "token \"{token}\" is that of the last administrator: make another one first (holdfast token create NAME --role admin)"
    )]
    AdministratorIsLast { token: String },
    /// The servers whose tokens count would be no majority.
    #[error(
        "without the token of server {0}, the others would have no majority: replace the server (holdfast member remove {0})",
        server.name()
    )]
    ServerIsNeeded { server: ServerId },
    /// A token that works once cannot be used.
    #[error("the token \"{token}\" cannot be used: {why}")]
    TokenRefused { token: String, why: Refusal },
    /// A server is of a version that does not know the command, or the events that follow from it.
    #[error("this needs version {version} or newer on every server: `holdfast status` shows the version of each")]
    ServersOutdated { version: &'static str },
    /// Nothing new comes into a namespace that is being deleted.
    #[error("unable to create new content in namespace {namespace} because it is being terminated")]
    NamespaceEnding { namespace: Name },
    /// Every server has all objects in its memory.
    #[error(
        "the objects of the cluster take {used_bytes} bytes, and their quota is {quota_bytes}: delete some, or start the servers with a higher --quota-bytes"
    )]
    QuotaExceeded { used_bytes: u64, quota_bytes: u64 },
    /// Admission refuses a new pod or claim.
    #[error("{0}")]
    NotAdmitted(Box<crate::admission::Refusal>),
    /// A rule of a field, where only the state can tell.
    #[error("{kind} \"{name}\": {field}: {rule}")]
    Invalid { kind: &'static str, name: String, field: &'static str, rule: String },
}

fn known(numbers: &[u64]) -> String {
    numbers.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}
