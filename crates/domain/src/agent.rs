//! The messages between servers and agents, and the ledger of an agent. An assignment lists everything that should run
//! on a node; later messages of the same session have only its changes.

use crate::command::PodReport;
use crate::config::{ConfigKind, ConfigSpec};
use crate::csi::{CsiVolume, MountCalls, VolumeWait};
use crate::event::Registration;
use crate::id::{BootId, Fence, Incarnation, Key, Name, NodeName, Ordinal, Revision, Uid, VolumeName};
use crate::roll_call::Seen;
use crate::spec::{Labels, Template};
use crate::storage_client::FormerClient;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

/// The reason for which a server refuses an agent begins with this if the name of its node is invalid.
pub const INVALID_NODE_NAME: &str = "invalid name of a node: ";

/// The default time between two heartbeats of an agent.
pub const HEARTBEAT_MS: u64 = 1_000;
/// How long a node counts as reachable after a heartbeat, by default.
pub const LEASE_MS_DEFAULT: u64 = 2_000;
/// How long after the end of its lease a silent node becomes unreachable, by default.
pub const LEASE_GRACE_MS_DEFAULT: u64 = 500;
/// The shortest time after which an agent gives up a silent server.
const SILENCE_MS_MIN: u64 = 3_000;
const SILENT_HEARTBEATS_MAX: u64 = 3;

/// How long an agent listens to a server that says nothing, before it looks for another one.
#[must_use]
pub const fn silence_ms_max(heartbeat_ms: u64) -> u64 {
    let silence_ms = SILENT_HEARTBEATS_MAX * heartbeat_ms;
    if silence_ms < SILENCE_MS_MIN { SILENCE_MS_MIN } else { silence_ms }
}

/// How long an agent waits for an answer of its leader, before it asks the other servers whether one of them leads.
#[must_use]
pub const fn answer_ms_max(heartbeat_ms: u64) -> u64 {
    if heartbeat_ms < HEARTBEAT_MS { HEARTBEAT_MS / 2 } else { heartbeat_ms / 2 }
}

/// Where a pod with this address listens. All of 127/8 is there, so one that has none yet gets the host's own.
#[must_use]
pub const fn ip_of(address: u32) -> Ipv4Addr {
    if address == 0 { Ipv4Addr::LOCALHOST } else { Ipv4Addr::from_bits(address) }
}

/// From an agent to the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FromAgent {
    /// The first message of a session. `takes_changes` is always true: without it, a server of 0.6.0 sends no [`ToAgent::Change`].
    Register { node: NodeName, registration: Registration, running: Vec<Uid>, takes_changes: bool },
    /// The agent lives; `sent_at_ms` is its own clock, echoed. With `shutdown_within_ms`, its node is being shut down, and
    /// its pods get at most this time to end. `looks_for_leader` is always true: without it, a server of 0.6.0 shares no heartbeat.
    Heartbeat { sent_at_ms: u64, shutdown_within_ms: Option<u64>, looks_for_leader: bool },
    /// News, resent until acknowledged. `number` goes up.
    Report {
        number: u64,
        incarnation: Incarnation,
        pods: Vec<PodReport>,
        ended: Vec<Uid>,
        removed_volumes: Vec<VolumeName>,
    },
}

/// From the leader to an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ToAgent {
    /// The session stands.
    Registered { incarnation: Incarnation },
    /// Heard; committed members agree that this server leads. If `heartbeat_ms` is not 0, the cluster has so many nodes that
    /// heartbeats should be at least this far apart.
    HeartbeatAcked { sent_at_ms: u64, seen: Seen, heartbeat_ms: u64 },
    /// A report is committed, or refused for good.
    ReportAcked { number: u64 },
    /// Everything that should be here, at a revision. The first word about that in a session.
    Assign(Assignment),
    /// The changes since the last assignment or change of this session.
    Change(AssignmentChange),
    /// Go to another server, or register again.
    Redirect { leader: Option<u64> },
    /// The registration is refused.
    Refused { reason: String },
    /// The control plane knows the node with this boot id. The agent must register again, and name it as the boot that
    /// the new one follows.
    KnownIn { boot_id: BootId },
    /// The agent must register again, with its inventory. Sent only to agents whose registration has a memory.
    RollCall,
}

/// Everything that should be on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    /// As of.
    pub revision: Revision,
    /// For this start of the node.
    pub incarnation: Incarnation,
    /// The pods, in the order of their names. Unchanged ones are shared with the last assignment.
    pub pods: Vec<Arc<AssignedPod>>,
    /// Volumes whose storage this node is to remove.
    pub removals: Vec<VolumeRemoval>,
    /// The config maps and secrets that the pods refer to, as far as they are there.
    pub configs: Vec<AssignedConfig>,
    /// The control plane knows that the node is being shut down, and assigns no more pods to it.
    pub is_shutting_down: bool,
    /// The state from which it was sent, for the agent's memory.
    pub seen: Seen,
}

/// The difference between an assignment and the one before it. Removals are applied first, because a new pod may have
/// the name of a removed one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AssignmentChange {
    /// The assignment before it was as of this revision.
    pub base: Revision,
    /// As of.
    pub revision: Revision,
    /// The pods that are new, or another than before, in the order of their names.
    pub pods: Vec<Arc<AssignedPod>>,
    /// The pods that should not be here any more.
    pub gone_pods: Vec<Uid>,
    /// More volumes whose storage this node is to remove.
    pub removals: Vec<VolumeRemoval>,
    /// Those that it need not remove any more.
    pub gone_removals: Vec<VolumeName>,
    /// The config maps and secrets that are new, or another than before.
    pub configs: Vec<AssignedConfig>,
    /// Those that are not there any more, or that no pod refers to.
    pub gone_configs: Vec<(ConfigKind, Key)>,
    /// As in the assignment.
    pub is_shutting_down: bool,
    /// The state from which it was sent, for the agent's memory.
    pub seen: Seen,
}

/// A change of the ledger, the data that the next agent of the node needs. The agent writes these changes to its disk
/// in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LedgerChange {
    /// Nothing that was written before counts any more.
    pub is_whole: bool,
    /// The start of the machine that the rest is true in.
    pub boot_id: BootId,
    /// The last one that was granted.
    pub incarnation: Incarnation,
    /// The highest fence ever seen of each volume whose last one was another.
    pub fences: BTreeMap<VolumeName, Fence>,
    /// The volumes that are no more.
    pub gone_fences: Vec<VolumeName>,
    /// The id of the directory in which all this is kept; empty if it has not changed.
    pub directory_id: Name,
    /// All remembered boots that have ended, oldest first; empty if they are the same as before.
    pub former_boots: Vec<BootId>,
    /// The change of the assignment, without the volumes to remove: the next agent receives these again.
    pub assignment: AssignmentChange,
    /// All calls of CSI drivers that may still mount a volume.
    pub csi_calls: Vec<MountCalls>,
}

/// A config map or a secret that pods refer to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AssignedConfig {
    /// Of which kind.
    pub kind: ConfigKind,
    /// Its name.
    pub config: Key,
    /// Its content.
    pub spec: Arc<ConfigSpec>,
}

/// A pod that should be here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AssignedPod {
    /// Its name.
    pub pod: Key,
    /// Which one of that name.
    pub uid: Uid,
    /// Its identity as people see it.
    pub uid_text: String,
    /// Its place.
    pub ordinal: Ordinal,
    /// Its set.
    pub set: Name,
    /// Its address, as a number.
    pub address: u32,
    /// Its service, or empty.
    pub service_name: Name,
    /// The pod's own labels.
    pub labels: Labels,
    /// Its template.
    pub template: Arc<Template>,
    /// Its volumes.
    pub volumes: Vec<AssignedVolume>,
    /// `Some`: it is to stop, within this time.
    pub stop_within_ms: Option<u64>,
    /// The pod has finished: nothing of it may start, and the node is to keep only its logs.
    pub is_finished: bool,
    /// The pod's own annotations.
    pub annotations: Labels,
    /// Whether it gets the variables with the address of the Kubernetes API.
    pub has_api_address: bool,
    /// `Some`: it gets variables for the services of its namespace. Names of this revision have all that are older than the pod.
    pub links_since: Option<Revision>,
    /// On a node that pulls images, the secrets with its logins.
    pub pull_secrets: Vec<Name>,
    /// On such a node, the `imagePullPolicy` of the containers that have one.
    pub pull_policies: Labels,
    /// Why the node may not mount its volumes yet. It does not concern a pod that has them.
    pub volume_wait: Option<VolumeWait>,
    /// It was force-deleted, so the node unmounts its volumes without waiting for their CSI drivers.
    pub forces_unmount: bool,
    /// The pod whose `emptyDir` volumes it gets, if they are on this node.
    pub predecessor: Option<Uid>,
    /// Whether it has `fsGroupChangePolicy: OnRootMismatch`.
    pub checks_only_root: bool,
}

impl AssignedPod {
    /// Whether a job has made it.
    #[must_use]
    pub fn is_of_job(&self) -> bool {
        self.template.restart != crate::spec::RestartPolicy::Always
            && self.template.labels.contains_key(&crate::job::LABEL_JOB_NAME.into())
    }

    /// Whether it has a volume of a CSI driver.
    #[must_use]
    pub fn has_csi_volumes(&self) -> bool {
        self.volumes.iter().any(|volume| volume.csi.is_some())
    }

    /// Its host name.
    #[must_use]
    pub fn hostname(&self) -> &str {
        self.template.hostname().filter(|_| self.set.as_str().is_empty()).unwrap_or(self.pod.name.as_str())
    }
}

/// A volume of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AssignedVolume {
    /// The name that mounts use.
    pub name: Name,
    /// The volume.
    pub volume: VolumeName,
    /// Its driver.
    pub driver: Name,
    /// The driver's name for it.
    pub handle: Name,
    /// The fence to hold it under.
    pub fence: Fence,
    /// The size that it should have.
    pub capacity_bytes: u64,
    /// The control plane waits to hear that it has that size.
    pub is_growing: bool,
    /// The storage must exist, and have seen this fence or a higher one. 0: the node makes it if it is missing.
    pub stored_fence: Fence,
    /// The parameters for its driver.
    pub parameters: Labels,
    /// The address of the recorded client of this node; empty if there is none.
    pub client: Name,
    /// The clients that may not write any more.
    pub former_clients: Vec<FormerClient>,
    /// The arguments for its driver, if that is a CSI driver.
    pub csi: Option<Arc<CsiVolume>>,
}

impl AssignedVolume {
    /// Whether its storage knows each mount as a [client](crate::storage_client).
    #[must_use]
    pub fn has_clients(&self) -> bool {
        crate::driver::DriverInfo::of(&self.driver).has_clients
    }
}

/// A volume whose object is to go. A node first fences its clients, and then removes its storage, unless that stays.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeRemoval {
    /// The volume.
    pub volume: VolumeName,
    /// Its driver.
    pub driver: Name,
    /// The driver's name for the storage; empty if that stays.
    pub handle: Name,
    /// The parameters for its driver.
    pub parameters: Labels,
    /// The addresses of the clients that may still write.
    pub unfenced: Vec<Name>,
}
