//! The inputs and outputs of the core. Plain data, no decisions.

use crate::csi_calls::CsiEvent;
use crate::ledger::Ledger;
use domain::agent::{AssignedPod, AssignedVolume, FromAgent, ToAgent, VolumeRemoval};
use domain::config::Blob;
use domain::csi::{MountCalls, NodeDriver};
use domain::event::Registration;
use domain::id::{Name, NodeName, Uid, VolumeName};
use domain::notice::PodNotice;
use domain::profile::NodeSettings;
use domain::spec::{Hook, Labels, Probe};
use domain::storage_client::MountReport;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// The container that holds the namespaces which the others of a pod share. The shell starts it with the first of them. No manifest
/// can have this name.
pub const FIRST_PROCESS: &str = "_pod";

/// The configuration of an agent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Config {
    /// The name of its node.
    pub node: NodeName,
    /// The data that it sends when it registers.
    pub registration: Registration,
    /// The time between heartbeats.
    pub heartbeat_ms: u64,
    /// The settings of its profile.
    pub settings: NodeSettings,
}

/// A pod that a former agent of this node left: processes, or only a directory.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LivePod {
    /// The identity of the pod.
    pub uid: Uid,
    /// The last attempt of each container.
    pub containers: Vec<LiveContainer>,
    /// The time since it came to the node.
    pub age_ms: u64,
}

/// The last attempt of a container that a former agent left.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LiveContainer {
    /// The name of the container.
    pub name: Name,
    /// The number of the attempt; the first is 0.
    pub attempt: u32,
    /// A description of the command that runs in place of the image.
    pub runs: String,
    /// The wall-clock time of its start.
    pub started_at_ms: u64,
    /// Whether it is still running.
    pub state: LiveContainerState,
    /// How the container ended the last time, in this attempt or the one before it.
    pub last_exit: Option<Exit>,
    /// Its termination message from then, or the reason why it could not run.
    pub exit_message: String,
    /// The recorded milestones of this attempt. `None` if an agent of a release that records none has started it.
    pub milestones: Option<Milestones>,
}

/// The end of a container's process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Exit {
    /// Its exit code.
    pub code: i32,
    /// Whether the memory limit was the cause.
    pub is_out_of_memory: bool,
}

/// The events of an attempt that the next agent cannot find out from the process.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Milestones {
    /// The postStart hook has succeeded.
    pub is_post_start_done: bool,
    /// The startup probe has succeeded.
    pub is_startup_done: bool,
    /// The grace period, once the stop has begun. The preStop hook begins with it.
    pub grace: Option<Grace>,
    /// The preStop hook has ended, or its time was over.
    pub is_pre_stop_done: bool,
    /// The container is being stopped, to be started again.
    pub is_restarting: bool,
    /// The probe that caused the last restart of the container, or causes it now, with its message. `None` once this probe
    /// has succeeded.
    pub failed_probe: Option<(ProbeKind, String)>,
}

/// A grace period that has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grace {
    /// How much of it had passed when this agent began. The shell fills it in, from the time at which it first recorded the grace.
    pub passed_ms: u64,
    /// Its length.
    pub length_ms: u64,
}

/// The state in which a container was found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LiveContainerState {
    /// It is still running, and the shell watches it again. `ran_ms` is the time since its start.
    Running { pid: u32, ran_ms: u64 },
    /// It has ended.
    #[default]
    Ended,
}

/// The kind of a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProbeKind {
    /// Decides whether the container receives traffic.
    Readiness,
    /// Decides whether the container is restarted.
    Liveness,
    /// Decides whether the container has started.
    Startup,
}

/// The kind of a hook.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HookKind {
    /// Runs after the container has started.
    PostStart,
    /// Runs before the container is stopped.
    PreStop,
}

impl fmt::Display for HookKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::PostStart => "postStart hook",
            Self::PreStop => "preStop hook",
        })
    }
}

impl fmt::Display for ProbeKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Readiness => "readiness probe",
            Self::Liveness => "liveness probe",
            Self::Startup => "startup probe",
        })
    }
}

/// The result of one check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProbeResult {
    /// Whether the check succeeded.
    pub is_ok: bool,
    /// The reason for a failure, as a sentence.
    pub message: String,
}

/// The content of a volume that ends with its pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeContent {
    /// An empty directory, to which the containers write.
    Empty,
    /// An empty directory in memory, if the machine supports that; a size of 0 means no limit.
    Memory { size_max_bytes: u64 },
    /// Files by their paths in the volume; all of them are replaced at once.
    Files(BTreeMap<String, PodFile>),
}

/// A file for containers to read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodFile {
    /// The permissions of the file.
    pub mode: u32,
    /// The content of the file.
    pub content: Blob,
}

/// One of the `imagePullSecrets` of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PullSecret {
    /// Its name.
    pub name: Name,
    /// Its logins, as Docker writes them; empty if the secret does not exist, or has none.
    pub json: Blob,
}

/// Why an operation failed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failure {
    /// The reason in one word, for example `ImageNotFound`.
    pub reason: Name,
    /// The reason in a sentence.
    pub message: String,
}

/// Every event that an agent reacts to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The time of the next tick has come.
    Tick,
    /// The connection to a server is open.
    SessionOpened,
    /// The server of this session has answered a first call, so it runs. The registration is on its way from now on.
    ServerAnswered,
    /// The connection has ended.
    SessionClosed,
    /// A long message of the server is arriving. That counts as a sign of life.
    Receiving,
    /// The server sent a message.
    FromServer(ToAgent),
    /// The result of [`Output::AttachVolume`]. On success, the size of the volume's file system; 0 if it can only grow
    /// when the volume is attached the next time.
    AttachDone { uid: Uid, volume: VolumeName, result: Result<u64, Failure> },
    /// A volume whose storage knows its clients is mounted, after its former clients were blocked. [`Input::AttachDone`] follows.
    Mounted { uid: Uid, mount: MountReport },
    /// The mount of such a volume has died, or the storage blocks it.
    MountLost { uid: Uid, volume: VolumeName },
    /// The client with this address has ended with all its data written. [`Input::PodCleaned`] or [`Input::PodReleased`] follows.
    Unmounted { uid: Uid, client: Name },
    /// The result of [`Output::PlaceVolume`].
    VolumePlaced { uid: Uid, volume: Name, result: Result<(), Failure> },
    /// The result of [`Output::MeasureVolume`]; `None` if it failed.
    VolumeMeasured { uid: Uid, volume: Name, used_bytes: Option<u64> },
    /// A container has started. `started_at_ms` is the wall-clock time, for users.
    ContainerStarted { uid: Uid, container: Name, pid: u32, runs: String, started_at_ms: u64 },
    /// A container could not be started in this attempt. With the reason [`PULLING`](domain::images::PULLING), the shell pulls its image.
    StartFailed { uid: Uid, container: Name, failure: Failure },
    /// The progress of that pull; or with the reason [`PULL_FAILED`](domain::images::PULL_FAILED), its end.
    PullReported { uid: Uid, container: Name, state: Failure },
    /// The image for which a container waits is there now.
    ImageArrived { uid: Uid, container: Name },
    /// A started container has ended completely. The message, if there is one, explains the exit code. With
    /// `no_backoff`, a restart is immediate, and does not lengthen the back-off.
    ContainerExited { uid: Uid, container: Name, code: i32, message: String, is_out_of_memory: bool, no_backoff: bool },
    /// The next end of a container counts as its first one.
    BackOffReset { uid: Uid, container: Name },
    /// The shell has done something to a pod that the control plane is to record.
    Noticed { uid: Uid, notice: PodNotice },
    /// A check of a probe has ended.
    ProbeDone { uid: Uid, container: Name, attempt: u32, kind: ProbeKind, result: ProbeResult },
    /// A hook has ended; the error is a sentence.
    HookDone { uid: Uid, container: Name, attempt: u32, kind: HookKind, result: Result<(), String> },
    /// The pod has no process any more, its volumes are unpublished, and its directory is removed.
    PodCleaned { uid: Uid },
    /// The result of [`Output::ReleasePod`].
    PodReleased { uid: Uid },
    /// Something of a pod that is to end cannot be removed yet, or a killed process does not end. This is tried again.
    CleanFailed { uid: Uid, failure: Failure },
    /// The machine is shutting down: the pods must end within this time, and the control plane must receive that. If
    /// only the agent is being stopped, this input is not sent, and the pods keep running.
    ShutDown { grace_ms: u64 },
    /// CSI drivers have registered or left. `labels` are all that the agent gives its node, with the topologies of drivers.
    DriversChanged { drivers: Vec<NodeDriver>, labels: Labels },
    /// A feature of the node has stopped or begun to work. `text` is its [state](domain::feature::Feature).
    FeatureChanged { key: Name, text: Name },
    /// News about the calls for the volume of a CSI driver. Answered by [`Output::CsiCallsRecorded`], also without events.
    RecordCsiCalls { request: u64, storage: Name, events: Vec<CsiEvent> },
    /// The result of [`Output::RemoveVolume`].
    VolumeRemoved { volume: VolumeName, result: Result<(), Failure> },
}

impl Input {
    /// The pod that this input is about.
    pub(crate) const fn pod(&self) -> Option<Uid> {
        match self {
            Self::AttachDone { uid, .. }
            | Self::Mounted { uid, .. }
            | Self::MountLost { uid, .. }
            | Self::Unmounted { uid, .. }
            | Self::VolumePlaced { uid, .. }
            | Self::VolumeMeasured { uid, .. }
            | Self::ContainerStarted { uid, .. }
            | Self::StartFailed { uid, .. }
            | Self::PullReported { uid, .. }
            | Self::ImageArrived { uid, .. }
            | Self::ContainerExited { uid, .. }
            | Self::BackOffReset { uid, .. }
            | Self::Noticed { uid, .. }
            | Self::ProbeDone { uid, .. }
            | Self::HookDone { uid, .. }
            | Self::PodReleased { uid }
            | Self::CleanFailed { uid, .. }
            | Self::PodCleaned { uid } => Some(*uid),
            Self::Tick
            | Self::SessionOpened
            | Self::ServerAnswered
            | Self::SessionClosed
            | Self::Receiving
            | Self::ShutDown { .. }
            | Self::FromServer(_)
            | Self::VolumeRemoved { .. }
            | Self::RecordCsiCalls { .. }
            | Self::FeatureChanged { .. }
            | Self::DriversChanged { .. } => None,
        }
    }
}

/// Every effect that an agent has. The shell executes the outputs in order; actions for one pod must also start in
/// order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Make the ledger durable before the next output is executed.
    SaveLedger(Arc<Ledger>),
    /// Send a message to the server; it is lost if there is no session.
    Send(FromAgent),
    /// Close the session, and try the named leader next, or any server if there is none. Has no result.
    CloseSession { leader: Option<u64>, reason: String, cause: CloseCause },
    /// Attach a volume under its fence and with its size, and publish it to a pod. Repeated for an attached volume that
    /// has to grow, has lost its mount, or has other former clients. Answered by [`Input::AttachDone`].
    AttachVolume { uid: Uid, pod: Arc<AssignedPod>, volume: AssignedVolume },
    /// Create a volume that ends with its pod, or replace its content. Answered by [`Input::VolumePlaced`].
    PlaceVolume { uid: Uid, pod: Arc<AssignedPod>, volume: Name, content: VolumeContent },
    /// Measure in the background how much data is in a volume that ends with its pod. Answered by
    /// [`Input::VolumeMeasured`].
    MeasureVolume { uid: Uid, volume: Name },
    /// Start a container. `env` has its own variables in order: `$(NAME)` refers to an earlier one, and `$$` is a
    /// dollar sign. Answered by [`Input::ContainerStarted`] and later [`Input::ContainerExited`], or by
    /// [`Input::StartFailed`].
    StartContainer {
        uid: Uid,
        pod: Arc<AssignedPod>,
        container: Name,
        attempt: u32,
        env: Vec<(Name, String)>,
        pull_secrets: Vec<PullSecret>,
    },
    /// Send SIGTERM, and SIGKILL after the grace. A second request may shorten the grace. Answered by
    /// [`Input::ContainerExited`].
    StopContainer { uid: Uid, container: Name, grace_ms: u64 },
    /// Kill all processes of the pod at once, then do the same as for [`Output::CleanPod`]. It does not wait for a CSI driver, and
    /// may follow a `CleanPod` that does.
    KillPod { uid: Uid },
    /// Execute a probe once. Answered by [`Input::ProbeDone`].
    RunProbe { uid: Uid, container: Name, attempt: u32, kind: ProbeKind, probe: Probe },
    /// Record the milestones of an attempt for the next agent, before the next output is executed.
    SaveMilestones { uid: Uid, container: Name, attempt: u32, milestones: Milestones },
    /// Execute a hook within this time. Answered by [`Input::HookDone`].
    RunHook { uid: Uid, container: Name, attempt: u32, kind: HookKind, hook: Hook, timeout_ms: u64 },
    /// Make sure that the pod has no process left, unpublish its volumes, and remove its directory. Answered by
    /// [`Input::PodCleaned`], however long that takes: the end of the pod is not reported before. Until then,
    /// [`Input::CleanFailed`] may say why.
    CleanPod { uid: Uid },
    /// The same for a pod that has finished, except that its directory stays, with its logs. Answered by
    /// [`Input::PodReleased`].
    ReleasePod { uid: Uid },
    /// Unmount the volumes of a pod that is being cleaned without waiting for their CSI drivers. [`Input::PodCleaned`] still comes only
    /// after the unmount.
    ForceUnmount { uid: Uid },
    /// The ledger has the events of this request. `open` are the calls that may still mount the volume: its unmount is not complete
    /// before they have ended.
    CsiCallsRecorded { request: u64, open: Vec<MountCalls> },
    /// Remove the storage of a volume. Answered by [`Input::VolumeRemoved`].
    RemoveVolume(VolumeRemoval),
    /// The node is shut down as far as possible: the process of the agent may end.
    End,
}

/// Why the core closes a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CloseCause {
    /// The leader has changed, or is silent.
    Ordinary,
    /// The registration was refused, and may succeed later. The reason is for a person.
    Refused,
    /// The name of the node is invalid, so no registration can succeed.
    InvalidName,
}
