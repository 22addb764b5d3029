//! The records that the state is made of. Plain data: `apply` writes them, `decide` and the planners read them.

use crate::address::AddressRange;
use crate::api_access::ApiAccess;
use crate::config::Blob;
use crate::event::RemovalCause;
use crate::extra::Extra;
use crate::facts::Facts;
use crate::id::{
    BootId, Fence, Generation, Incarnation, Key, MachineId, Name, NodeName, Ordinal, Revision, RevisionName, Uid,
    VolumeName,
};
use crate::small_map::SmallMap;
use crate::spec::{
    BudgetSpec, ClaimSpec, ClassSpec, Labels, Resources, RestartPolicy, ServiceSpec, SetSpec, Taint, Template,
    VolumeSpec,
};
use crate::status::Noted;
use imbl::OrdMap;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The conditions that Holdfast derives, and that are true whenever the containers of a pod are ready.
const IMPLIED_CONDITIONS: [&str; 3] = ["PodScheduled", "Initialized", "ContainersReady"];

/// The metadata of every object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Meta {
    /// Identity: the revision that made it.
    pub uid: Uid,
    /// Counts changes of the spec.
    pub generation: Generation,
    /// The last revision that touched it (`resourceVersion`).
    pub modified: Revision,
    /// When it was made.
    pub created_at_ms: u64,
    /// Labels.
    pub labels: Labels,
    /// Annotations.
    pub annotations: Labels,
    /// Its status, as far as that follows from other objects.
    pub noted: Option<Arc<Noted>>,
    /// Further metadata, if it has any.
    pub extra: Option<Arc<Extra>>,
}

/// An object of a kind of which planners read only the metadata.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stored {
    /// Identity and labels.
    pub meta: Meta,
    /// Its fields as JSON, except for its kind, its metadata and its status.
    pub body: Blob,
    /// Its status as JSON.
    pub status: Blob,
    /// The parts of its JSON that decisions depend on.
    pub facts: Facts,
}

impl Stored {
    /// Its fields, except for its kind, its metadata and its status.
    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        // The server that took the write has encoded it.
        serde_json::from_slice(&self.body.0).unwrap_or_default()
    }

    /// The size of its JSON.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        (self.body.0.len() + self.status.0.len()) as u64
    }
}

/// A namespace. It is made by a user, or with the first object in it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Namespace {
    /// Identity and labels.
    pub meta: Meta,
}

/// A StatefulSet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Set {
    /// Identity and labels.
    pub meta: Meta,
    /// The wanted properties.
    pub spec: SetSpec,
    /// The templates it had, oldest first; numbers go up.
    pub revisions: Vec<Arc<TemplateRevision>>,
    /// The revision of pods that no rollout has reached.
    pub current_revision: RevisionName,
    /// The revision of the present template.
    pub update_revision: RevisionName,
    /// How many pods were made at each ordinal.
    pub incarnations: OrdMap<Ordinal, Incarnation>,
    /// How often a new revision found its name taken by another content.
    pub collision_count: u32,
}

impl Set {
    /// The template of a revision that the set still remembers.
    #[must_use]
    pub fn template(&self, revision: &RevisionName) -> Option<&Arc<Template>> {
        self.revision(revision).map(|r| &r.template)
    }

    /// A revision that the set still remembers.
    #[must_use]
    pub fn revision(&self, name: &RevisionName) -> Option<&Arc<TemplateRevision>> {
        self.revisions.iter().find(|r| r.name == *name)
    }
}

/// A template that a set had.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TemplateRevision {
    /// `<set>-<hash>`.
    pub name: RevisionName,
    /// Goes up; a rollback raises it.
    pub number: u64,
    /// The content.
    pub template: Arc<Template>,
    /// Identity: the revision that first made it.
    pub uid: Uid,
    /// When it was first made.
    pub created_at_ms: u64,
    /// The cause of the change, from the annotation that the set had when it made the revision; may be empty.
    pub cause: Name,
    /// The last revision that touched it; 0 below event level 2.
    pub modified: Revision,
    /// Its labels; empty if it was made below event level 6.
    pub own_labels: Labels,
    /// The annotations that the set had when it made the revision; empty below event level 6.
    pub own_annotations: Labels,
}

impl TemplateRevision {
    /// The labels of its object.
    #[must_use]
    pub fn labels(&self) -> &Labels {
        if self.own_labels.is_empty() { &self.template.labels } else { &self.own_labels }
    }

    /// The annotations of its object.
    #[must_use]
    pub fn annotations(&self) -> Labels {
        let mut annotations = self.own_annotations.clone();
        if !self.cause.as_str().is_empty() {
            annotations.insert(crate::ANNOTATION_CHANGE_CAUSE.into(), self.cause.clone());
        }
        annotations
    }
}

/// One placed instance of an ordinal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pod {
    /// Identity and labels.
    pub meta: Meta,
    /// The set that made it, by name.
    pub set: Name,
    /// The set that owns it; `None` once orphaned.
    pub owner: Option<Uid>,
    /// Its place.
    pub ordinal: Ordinal,
    /// Which pod this is at its ordinal.
    pub incarnation: Incarnation,
    /// Its template.
    pub template: Arc<Template>,
    /// The name of that template's revision.
    pub revision: RevisionName,
    /// Its service, for its domain name.
    pub service_name: Name,
    /// Its claims, by the names that mounts use.
    pub claims: Box<[PodClaim]>,
    /// Where it runs, once placed.
    pub binding: Option<Binding>,
    /// The last status from its agent.
    pub status: PodStatus,
    /// When its readiness began or ended for the last time; 0 if it was never ready. Below event level 1 only beginnings are
    /// recorded.
    pub ready_at_ms: u64,
    /// Whether it has been ready for `min_ready_ms`.
    pub is_available: bool,
    /// Its way to the Kubernetes API.
    pub api: ApiAccess,
    /// Set when it is to go. Elsewhere, as all that is rare: every pod has room for the pointer alone.
    pub deletion: Option<Arc<Deletion>>,
    /// Set while its node is unreachable.
    pub hold: Option<Arc<Hold>>,
    /// Why no node took it.
    pub unplaced: Option<Arc<Unplaced>>,
    /// Its object stays until this list is empty. Each entry names a task, and is removed when that is done.
    pub finalizers: Vec<Name>,
    /// Set when nothing of it is left, and its finalizers keep its object and its name.
    pub end: Option<Arc<PodEnd>>,
    /// The binding that it had until it was released. It has finished, and that node keeps only its logs.
    pub released: Option<Arc<Binding>>,
    /// The readiness gates of its template whose written conditions are true.
    pub open_gates: Box<[Name]>,
    /// The pod whose [place](crate::places) it has taken.
    pub predecessor: Option<Uid>,
    /// What its node has reported beside its status, oldest first.
    pub notices: Box<[crate::notice::PodNotice]>,
}

impl Pod {
    /// Whether no stateful set has made it, but a user or a workload.
    #[must_use]
    pub fn is_bare(&self) -> bool {
        self.set.as_str().is_empty()
    }

    /// Whether it has run to its end. Other pods that have ended are deleted and replaced.
    #[must_use]
    pub fn has_finished(&self) -> bool {
        self.template.restart != RestartPolicy::Always && matches!(self.status.phase, Phase::Succeeded | Phase::Failed)
    }

    /// Its binding, also after it was released.
    #[must_use]
    pub fn last_binding(&self) -> Option<&Binding> {
        self.binding.as_ref().or(self.released.as_deref())
    }

    /// Running, ready, not held, and with all its readiness gates open.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.has_ready_containers() && self.closed_gate().is_none()
    }

    /// Whether it is ready apart from its readiness gates.
    #[must_use]
    pub fn has_ready_containers(&self) -> bool {
        self.hold.is_none() && self.status.is_ready && self.status.phase == Phase::Running
    }

    /// Whether its last report and its readiness gates say that it is ready. It may be held.
    #[must_use]
    pub fn is_reported_ready(&self) -> bool {
        self.status.is_ready && self.closed_gate().is_none()
    }

    /// Its first readiness gate whose condition is missing or not true.
    #[must_use]
    pub fn closed_gate(&self) -> Option<&Name> {
        let mut gates = self.template.readiness_gates.iter();
        gates.find(|gate| !self.open_gates.contains(gate) && !IMPLIED_CONDITIONS.contains(&gate.as_str()))
    }

    /// Whether it was made of this template. It may have got further tolerations since, which raises its generation, or
    /// resources from a limit range.
    pub(crate) fn is_made_of(&self, template: &Template) -> bool {
        let is_changed = self.meta.generation > Generation(1)
            || self.template.annotations.contains_key(&crate::admission::LIMITED.into());
        self.template.means_same(template) || is_changed && self.template.hash == template.hash
    }

    /// The key of its set, which may be gone. `key` is its own.
    #[must_use]
    pub fn set_key(&self, key: &Key) -> Key {
        Key { namespace: key.namespace.clone(), name: self.set.clone() }
    }

    /// The name under which it is spread over the nodes, with the pods like it.
    pub(crate) fn group(&self) -> &Name {
        self.meta.controller().filter(|_| self.is_bare()).map_or(&self.set, |owner| &owner.name)
    }

    /// Its host name, if that is not its name.
    #[must_use]
    pub fn hostname(&self) -> Option<&str> {
        self.template.hostname().filter(|_| self.is_bare())
    }

    /// The service below which it has a name of its own, or empty. As in Kubernetes, a pod without a set needs a host name for that.
    #[must_use]
    pub fn subdomain(&self) -> Name {
        let own = self.hostname().and_then(|_| self.template.subdomain());
        own.map_or_else(|| self.service_name.clone(), Name::new)
    }

    /// Whether it has been ready, and is not now, though it has a reachable node and nobody deletes it.
    #[must_use]
    pub fn is_failing(&self) -> bool {
        let stays = self.hold.is_none() && self.deletion.is_none() && self.released.is_none();
        0 < self.ready_at_ms && !self.is_ready() && stays
    }

    /// Since when it is not ready, if it is not: since its readiness ended, or since it got its node.
    #[must_use]
    pub fn unready_since_ms(&self) -> u64 {
        let placed_at_ms = self.last_binding().map_or(self.meta.created_at_ms, |binding| binding.at_ms);
        self.ready_at_ms.max(placed_at_ms)
    }

    /// The claim behind a mount.
    #[must_use]
    pub fn claim(&self, volume: &Name) -> Option<&Key> {
        self.claims.iter().find(|c| c.volume == *volume).map(|c| &c.claim)
    }
}

/// A claim of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodClaim {
    /// The name that mounts use.
    pub volume: Name,
    /// The claim.
    pub claim: Key,
}

/// Where a pod runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Binding {
    /// The node.
    pub node: NodeName,
    /// Which start of it.
    pub incarnation: Incarnation,
    /// Since when.
    pub at_ms: u64,
    /// The pod's address, as a number.
    pub address: u32,
    /// The address that the node had then; empty below event level 2.
    pub host_address: Name,
}

/// The status of a pod, from its agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodStatus {
    /// How far it is.
    pub phase: Phase,
    /// Whether every container is ready.
    pub is_ready: bool,
    /// A reason in one word, or empty (`ImageNotFound`, `CrashLoopBackOff`).
    pub reason: Name,
    /// The reason in a sentence, or empty.
    pub message: Name,
    /// When the first container started; 0 before.
    pub started_at_ms: u64,
    /// Each container.
    pub containers: Vec<ContainerStatus>,
    /// Each init container.
    pub init_containers: Vec<ContainerStatus>,
}

impl PodStatus {
    /// Whether a container ends again and again, and waits longer before each new start.
    #[must_use]
    pub fn is_crashing(&self) -> bool {
        let mut containers = self.containers.iter().chain(&self.init_containers);
        containers.any(|container| container.reason.as_str() == CRASHING)
    }

    /// Whether a container or an init container has started.
    #[must_use]
    pub fn has_started(&self) -> bool {
        let has_run = |init: &ContainerStatus| init.is_running || init.is_ready || init.last_exit.is_some();
        self.phase != Phase::Pending || self.init_containers.iter().any(has_run)
    }
}

/// The reason of a container that ends again and again, as Kubernetes calls it.
pub const CRASHING: &str = "CrashLoopBackOff";
/// The reason, in the word of Kubernetes, why a container waits for earlier ones.
pub const INITIALIZING: &str = "PodInitializing";
/// The reason of a container of a bare pod that has ended for good with exit code 0.
pub const COMPLETED: &str = "Completed";
/// The same with another exit code.
pub const FAILED: &str = "Error";

/// How far a pod is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// Not started yet.
    #[default]
    Pending,
    /// At least one container was started.
    Running,
    /// Ended well, and does not come back by itself.
    Succeeded,
    /// Ended badly, and does not come back by itself.
    Failed,
}

impl Phase {
    /// Its name in Kubernetes.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "Pending",
            Self::Running => "Running",
            Self::Succeeded => "Succeeded",
            Self::Failed => "Failed",
        }
    }
}

/// The status of a container, from its agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContainerStatus {
    /// Its name.
    pub name: Name,
    /// Whether it runs now.
    pub is_running: bool,
    /// Whether its probe, if any, is good.
    pub is_ready: bool,
    /// How often it was started again.
    pub restart_count: u32,
    /// Process id of its first process on its node; 0 when none.
    pub pid: u32,
    /// The program that runs in place of the image.
    pub runs: Name,
    /// How it ended last, or `None`.
    pub last_exit: Option<i32>,
    /// Whether that was because it used more memory than it may.
    pub was_out_of_memory: bool,
    /// Its termination message from then, or the reason why it could not run.
    pub exit_message: Name,
    /// A reason in one word, or empty.
    pub reason: Name,
    /// Whether it runs, and its startup probe has not been good yet.
    pub is_starting: bool,
}

/// That a pod is to go.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deletion {
    /// Since when.
    pub at_ms: u64,
    /// How long its processes may take.
    pub grace_ms: u64,
    /// Asked for by force: an exit as soon as its node is unreachable.
    pub is_forced: bool,
    /// Whether its job needs it no more, so that its end is no failure.
    pub is_dismissal: bool,
}

/// The end of a pod: no process of it is left on any node, or a person has asserted that.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodEnd {
    /// How it is known.
    pub cause: RemovalCause,
    /// When it was recorded.
    pub at_ms: u64,
    /// Where it was.
    pub node: Option<NodeName>,
}

/// A pod that only a user called dead. Its processes may still run on its node, beside those of its successor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeftBehind {
    /// The node.
    pub node: NodeName,
    /// The time of the assertion.
    pub at_ms: u64,
    /// The volumes that it may write to; empty below event level 4.
    pub volumes: Box<[WrittenVolume]>,
}

/// A volume that a pod may write to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WrittenVolume {
    /// Its name.
    pub name: VolumeName,
    /// Its handle, which names the storage also after the volume is gone.
    pub handle: Name,
}

/// The hold of a pod on an unreachable node, with its evidence.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hold {
    /// The revision that recorded it.
    pub since: Revision,
    /// When.
    pub at_ms: u64,
    /// The node.
    pub node: NodeName,
    /// When the node was last heard.
    pub heard_at_ms: u64,
    /// Whether its replica set no longer counts the pod.
    pub is_discounted: bool,
    /// The replica set that had the pod when the hold began. Empty if there was none, and below event level 4.
    pub replica_set: Name,
    /// The deployment that had that replica set when the hold began, or empty.
    pub deployment: Name,
}

/// Why no node took a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unplaced {
    /// How many nodes there were.
    pub node_count: u32,
    /// How many nodes failed for each reason.
    pub reasons: BTreeMap<Name, u32>,
}

/// The beginnings of the stored reasons, which speak of one node, and their forms for several.
const PLURALS: [(&str, &str); 5] = [
    ("node is ", "nodes are "),
    ("node has ", "nodes have "),
    ("node does ", "nodes do "),
    ("node cannot ", "nodes cannot "),
    ("node still ends ", "nodes still end "),
];

impl std::fmt::Display for Unplaced {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "0/{} nodes are available", self.node_count)?;
        for (index, (reason, count)) in self.reasons.iter().enumerate() {
            let plural = |(one, many): &(&str, &'static str)| Some((*many, reason.as_str().strip_prefix(one)?));
            let (subject, rest) =
                PLURALS.iter().find_map(plural).filter(|_| *count != 1).unwrap_or(("", reason.as_str()));
            write!(f, "{} {count} {subject}{rest}", if index == 0 { ":" } else { "," })?;
        }
        Ok(())
    }
}

/// A wish for a volume, as an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Claim {
    /// Identity and labels.
    pub meta: Meta,
    /// The wanted properties.
    pub spec: ClaimSpec,
    /// The volume, once bound.
    pub volume: Option<VolumeName>,
    /// Whether its volume vanished.
    pub is_lost: bool,
    /// Set when it is to go.
    pub deleting_at_ms: Option<u64>,
    /// The object stays until this list is empty.
    pub finalizers: Vec<Name>,
}

/// A durable volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Volume {
    /// Identity and labels.
    pub meta: Meta,
    /// The wanted properties.
    pub spec: VolumeSpec,
    /// The claim that has it, with the claim's identity.
    pub claim: Option<(Key, Uid)>,
    /// How far it is.
    pub phase: VolumePhase,
    /// The highest fence granted.
    pub fence: Fence,
    /// The nodes that may use it now.
    pub attachments: SmallMap<NodeName, Attachment>,
    /// Set while its file system is smaller than it should be.
    pub growth: Option<Arc<Growth>>,
    /// The highest fence under which a node has reported that it has the storage; 0 if the storage may not exist yet.
    pub stored_fence: Fence,
    /// The clients that may still write to it, or that the storage blocks, oldest first.
    pub clients: Vec<crate::storage_client::StorageClient>,
}

/// That a volume's file system is to be made larger.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Growth {
    /// Its size until then.
    pub from_bytes: u64,
    /// Since when.
    pub at_ms: u64,
}

impl Volume {
    /// Whether another node would share it with those that have it, under their fence.
    #[must_use]
    pub fn is_joined(&self) -> bool {
        self.spec.access.is_shared() && !self.attachments.is_empty()
    }
}

/// How far a volume is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum VolumePhase {
    /// Free to be bound.
    #[default]
    Available,
    /// A claim has it.
    Bound,
    /// Its claim is gone; a person decides.
    Released,
    /// Its storage is being removed.
    Deleting,
}

/// A node's use of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attachment {
    /// Which start of the node.
    pub incarnation: Incarnation,
    /// Its fence.
    pub fence: Fence,
    /// Whether the agent has said that it holds it.
    pub is_attached: bool,
    /// [`Volume::stored_fence`] at the time of the request. With this copy, the node's report does not change its assignment.
    pub stored_fence: Fence,
    /// Since when.
    pub at_ms: u64,
    /// The last revision that touched it; 0 below event level 2.
    pub modified: Revision,
}

/// A storage class.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Class {
    /// Identity and labels.
    pub meta: Meta,
    /// Its settings.
    pub spec: ClassSpec,
}

/// A service.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Service {
    /// Identity and labels.
    pub meta: Meta,
    /// Its selector and ports.
    pub spec: ServiceSpec,
    /// Its own address, as a number; 0 for a headless one.
    pub address: u32,
}

/// A disruption budget.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Budget {
    /// Identity and labels.
    pub meta: Meta,
    /// Its selector and limit.
    pub spec: BudgetSpec,
}

/// A server of the control plane.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Server {
    /// Where it is reached, `host:port`; empty until it has said so.
    pub address: Name,
    /// Whether it votes; until it does, it learns.
    pub is_voter: bool,
    /// The name that it was started with; empty if it has only its number.
    pub name: Name,
}

/// A machine that runs an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// Identity and labels.
    pub meta: Meta,
    /// Counts its boots and removals.
    pub incarnation: Incarnation,
    /// Which start of the machine.
    pub boot_id: BootId,
    /// Which machine.
    pub machine_id: MachineId,
    /// Its resources.
    pub capacity: Resources,
    /// The resources that its pods have reserved.
    pub reserved: Resources,
    /// How many pods are bound to it.
    pub pod_count: u32,
    /// How many pods it takes.
    pub pods_max: u32,
    /// Marks that keep pods away, as its agent gives them.
    pub taints: Vec<Taint>,
    /// Those that people gave it.
    pub own_taints: Vec<Taint>,
    /// Cordoned.
    pub is_cordoned: bool,
    /// Set while it is unreachable.
    pub unreachable: Option<Unreachable>,
    /// Processes of former pods that it must end before it gets work.
    pub leftovers: Vec<Uid>,
    /// The agent's description of the machine: `address`, `kernelVersion`, `agentVersion`, `operatingSystem`,
    /// `osImage`, `architecture`, `runtime`, and `feature/NAME` for each feature: `on`, or the reason against it.
    pub info: Labels,
    /// The labels that people gave it, beside those that its agent gives.
    pub own_labels: Labels,
    /// Set while it is being shut down, and until it is heard to go on.
    pub shutdown: Option<Shutdown>,
    /// The addresses that its pods get, where they are its own.
    pub pod_range: Option<AddressRange>,
    /// The id of its agent's data directory; empty if the agent did not send one.
    pub directory_id: Name,
    /// The CSI drivers that have registered with its agent, in the order of their names.
    pub csi_drivers: Vec<crate::csi::NodeDriver>,
    /// Set while it is reachable, but its agent sends only fallback heartbeats.
    pub stall: Option<Stall>,
    /// Set while its lease is over, and the rules still show it as Ready.
    pub silence: Option<Silence>,
}

impl Node {
    /// The key of [`Self::info`] for the address that the node is reached at.
    pub const INFO_ADDRESS: &str = "address";

    /// The address that it is reached at, if its agent has said one.
    #[must_use]
    pub fn address(&self) -> Option<&Name> {
        self.info.iter().find(|(key, _)| key.as_str() == Self::INFO_ADDRESS).map(|(_, address)| address)
    }

    /// Whether its agent says that the feature with this key is on.
    #[must_use]
    pub fn has_feature(&self, key: &str) -> bool {
        self.info.get(&key.into()).is_some_and(|said| crate::feature::Feature::parse(said.as_str()).is_on())
    }

    /// All its taints.
    pub fn all_taints(&self) -> impl Iterator<Item = &Taint> {
        self.taints.iter().chain(&self.own_taints)
    }

    /// The taints by which Kubernetes shows that a node is cordoned, unreachable or not ready, each with its time if that is known.
    /// Their effect is never `NoExecute`: the pods of an unreachable node are held, and no time evicts them.
    pub fn taints_of_state(&self) -> impl Iterator<Item = (Taint, Option<u64>)> {
        let cordon = self.is_cordoned.then_some(("node.kubernetes.io/unschedulable", None));
        let silence = self.unreachable.as_ref().map(|since| ("node.kubernetes.io/unreachable", Some(since.at_ms)));
        let shutdown_at_ms = self.shutdown.as_ref().map(|since| since.at_ms);
        let unready_at_ms = shutdown_at_ms.or_else(|| self.stall.as_ref().map(|since| since.at_ms));
        let unready = unready_at_ms.map(|at_ms| ("node.kubernetes.io/not-ready", Some(at_ms)));
        let taint = |key: &str| Taint { key: key.into(), value: Name::default(), effect: "NoSchedule".into() };
        [cordon, silence, unready].into_iter().flatten().map(move |(key, at_ms)| (taint(key), at_ms))
    }

    /// The labels that its agent gives.
    pub fn given_labels(&self) -> impl Iterator<Item = (&Name, &Name)> {
        self.meta.labels.iter().filter(|(label, _)| !self.own_labels.contains_key(*label))
    }
}

/// That a node is unreachable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Unreachable {
    /// The revision that recorded it.
    pub since: Revision,
    /// When.
    pub at_ms: u64,
    /// When it was last heard.
    pub heard_at_ms: u64,
}

/// That a node is [silent](crate::silence), and not yet unreachable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Silence {
    /// The revision that recorded it.
    pub since: Revision,
    /// The time of that revision.
    pub at_ms: u64,
}

impl Silence {
    /// The event level from which silence is recorded.
    pub const LEVEL: crate::EventLevel = crate::EventLevel(6);
}

/// That the agent of a node keeps its lease, but neither reports on its pods nor follows its assignment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stall {
    /// The revision that recorded it.
    pub since: Revision,
    /// The time of that revision.
    pub at_ms: u64,
}

impl Stall {
    /// The type of the node's condition, and the reason for which the node is not ready.
    pub const CONDITION: &str = "AgentStalled";
}

/// That a node is being shut down, as its agent says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shutdown {
    /// The revision that recorded it.
    pub since: Revision,
    /// When.
    pub at_ms: u64,
    /// How long its pods may take to end.
    pub grace_ms: u64,
}
