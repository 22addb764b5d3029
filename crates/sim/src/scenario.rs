//! A scenario as plain data: a setup, and actions with their times. It comes from a seed, from a file, or from the
//! shrinker.

use domain::extra::Propagation;
use domain::profile::Profile;
use domain::spec::{BudgetSpec, SetSpec};
use domain::{Command, EventLevel};
use std::fmt;
use std::sync::Arc;

/// A run, before it is run. The same scenario gives the same run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The cluster, and everything that is left to chance.
    pub setup: Setup,
    /// The steps, by time.
    pub steps: Vec<Step>,
}

/// A cluster, and how its surroundings behave as long as no action says otherwise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setup {
    /// Everything that is left to chance follows from it.
    pub seed: u64,
    /// How many servers.
    pub servers: u64,
    /// How many nodes.
    pub nodes: u64,
    /// How many clients make the changes.
    pub clients: u64,
    /// How many watch.
    pub watchers: u64,
    /// How long things are broken.
    pub faults_ms: u64,
    /// How long it may take after that until everything is at rest.
    pub calm_ms: u64,
    /// How messages travel.
    pub network: Network,
    /// The behaviour of pods.
    pub pods: Pods,
    /// The `--lease` of the servers, if they get one.
    pub lease_ms: Option<u64>,
    /// The `--grace` of the servers, if they get one.
    pub lease_grace_ms: Option<u64>,
    /// How far clocks may run off, in millionths.
    pub drift_ppm_max: u64,
    /// How far the clocks that people read may be off.
    pub skew_ms_max: u64,
    /// How many log entries a server applies between two snapshots.
    pub snapshot_entries: u64,
    /// How large a piece of the journal is.
    pub segment_bytes: u64,
    /// How many events a server keeps for watchers.
    pub watch_events_max: usize,
    /// The highest event level that the servers know at the beginning.
    pub event_level: EventLevel,
    /// Whether the first servers ask each other for data before they begin for the first time. Otherwise they begin at
    /// once, because all of them are known to be empty. A server that finds its directory empty later always asks.
    pub founders_ask: bool,
    /// Agents beside those of the nodes, each with the name of one of them.
    pub namesakes: Vec<Namesake>,
    /// Whether the classes make volumes on storage that knows its clients, and can block them.
    pub has_blocklist: bool,
    /// Whether the classes get their volumes from a CSI driver.
    pub has_csi: bool,
    /// The profile of servers and agents.
    pub profile: Profile,
}

/// An agent that uses the name of a node whose own agent is alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Namesake {
    /// The node.
    pub of: u64,
    /// What makes it look like the agent of the node.
    pub kind: NamesakeKind,
}

/// The ways in which an agent may look like another one. All have the machine id of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NamesakeKind {
    /// It runs on the same machine, and so in the same boot, with a directory of its own.
    SecondAgent,
    /// Its machine is a copy that was made when the agent had its directory, and had not registered yet.
    CopiedMachine,
}

impl Setup {
    /// A cluster in which nothing breaks by itself.
    #[must_use]
    pub const fn plain(seed: u64) -> Self {
        Self {
            seed,
            servers: 3,
            nodes: 3,
            clients: 1,
            watchers: 1,
            faults_ms: 60_000,
            calm_ms: 600_000,
            network: Network { delay_ms: (1, 5), loss_permille: 0, duplicate_permille: 0, stray_permille: 0 },
            pods: Pods {
                crash_permille: 0,
                unready_permille: 0,
                stubborn_permille: 0,
                failure_permille: 0,
                ready_ms: (0, 3_000),
                write_ms: (500, 2_000),
            },
            lease_ms: None,
            lease_grace_ms: None,
            drift_ppm_max: 0,
            skew_ms_max: 0,
            snapshot_entries: 200,
            segment_bytes: 64 << 10,
            watch_events_max: 1_000,
            event_level: EventLevel::NEWEST,
            founders_ask: false,
            namesakes: Vec::new(),
            has_blocklist: false,
            has_csi: false,
            profile: Profile::Quick,
        }
    }
}

/// How messages travel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Network {
    /// The least and the longest ordinary delay.
    pub delay_ms: (u64, u64),
    /// How many of a thousand messages between servers are lost.
    pub loss_permille: u32,
    /// How many arrive twice.
    pub duplicate_permille: u32,
    /// How many take far longer, and are overtaken.
    pub stray_permille: u32,
}

/// The behaviour of pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pods {
    /// How many of a thousand starts end by themselves before long.
    pub crash_permille: u32,
    /// How many never get ready.
    pub unready_permille: u32,
    /// How many do not listen when they are told to end.
    pub stubborn_permille: u32,
    /// How many of a thousand attachments, starts and removals fail.
    pub failure_permille: u32,
    /// The shortest and the longest time from the start of a container until it is ready.
    pub ready_ms: (u64, u64),
    /// The shortest and the longest time between two lines that a pod writes.
    pub write_ms: (u64, u64),
}

/// Something that runs and can be broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Process {
    /// A server.
    Server(u64),
    /// A node; where a process is meant, its agent.
    Node(u64),
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Server(number) => write!(f, "s{number}"),
            Self::Node(number) => write!(f, "n{number}"),
        }
    }
}

/// Which way of the target's traffic a fault concerns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Direction {
    /// Everything.
    #[default]
    Both,
    /// The traffic to the target.
    In,
    /// The traffic from the target.
    Out,
}

/// An action, and when.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// In true time.
    pub at_ms: u64,
    /// The action.
    pub action: Action,
}

/// An action on a cluster: a fault, its end, or a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Links of the target are cut: those to `from`, or all.
    Partition { target: Process, from: Vec<Process>, direction: Direction },
    /// Links of the target are slow: by `delay_ms`, give or take up to `jitter_ms`.
    Delay { target: Process, from: Vec<Process>, direction: Direction, delay_ms: u64, jitter_ms: u64 },
    /// Links of the target lose this many thousandths of their packets. TCP repeats them, so messages arrive late.
    Loss { target: Process, from: Vec<Process>, direction: Direction, permille: u32 },
    /// Links are as they were: the target's, or all.
    Heal { target: Option<Process> },
    /// A single partition ends: the one with the same target, links and direction. Links that another one cuts stay cut.
    EndPartition { target: Process, from: Vec<Process>, direction: Direction },
    /// A single delay ends, in the same way.
    EndDelay { target: Process, from: Vec<Process>, direction: Direction },
    /// A single loss ends, in the same way.
    EndLoss { target: Process, from: Vec<Process>, direction: Direction },
    /// Every connection of the target breaks, and may be made anew at once.
    Break { target: Process },
    /// The process ends at once; the machine, its disk's memory and its pods go on.
    Kill { target: Process },
    /// The machine loses its power: all its processes end, and data that was not synced may be lost.
    PowerLoss { target: Process },
    /// A node's machine goes down in good order: its agent ends the pods within the grace first. It boots again after a time.
    ShutDown { node: u64, grace_ms: u64, off_ms: Option<u64> },
    /// Installs the newest program on the machine of a server, and starts the server again if it runs.
    Upgrade { server: u64 },
    /// Starts a process that is down. `new_boot`: the machine of a node restarts in any case.
    Restart { target: Process, new_boot: bool },
    /// The process stands still.
    Pause { target: Process },
    /// It goes on.
    Resume { target: Process },
    /// After so many more writes and syncs the disk fails one, and the process must end.
    FailDisk { target: Process, after_steps: u64 },
    /// The disk takes nothing more.
    FillDisk { target: Process },
    /// A sync takes so long.
    SlowDisk { target: Process, sync_ms: u64 },
    /// The disk has room again, and is as fast as it was.
    MendDisk { target: Process },
    /// A bit that was durable flips; a server that reads it refuses to start until it is put back.
    RotDisk { target: Process },
    /// Everything on the disk is gone. A server never comes again; a node's machine restarts.
    LoseDisk { target: Process },
    /// The server ends, and its directory is empty until it is mounted again. This has no effect unless the server is one of
    /// the first, the group has its address, and another of the first servers has its data.
    Unmount { server: u64 },
    /// The server ends, and its directory is as it was before it was unmounted.
    Mount { server: u64 },
    /// Somebody makes a copy of the server's directory, which replaces an earlier copy.
    CopyDirectory { server: u64 },
    /// The server ends, and the copy takes the place of its directory, if all other servers run and have everything.
    RestoreDirectory { server: u64 },
    /// A person saves a backup, and copies the directories of all servers.
    SaveBackup,
    /// All servers are lost, and a new one begins with the last backup.
    RestoreBackup,
    /// All servers end, and start again with the last copies of their directories.
    PutAllDirectoriesBack,
    /// The clock that people read jumps.
    SetClock { target: Process, ahead_ms: i64 },
    /// A process of some pod ends by itself.
    CrashPod { pick: u64 },
    /// The processes of the pods with this name are killed.
    CrashNamedPod { pod: String },
    /// From now on, a client repeats its requests as the command line does, instead of after random times. With `server`, it
    /// uses only this one.
    Steady { client: u64, server: Option<u64> },
    /// From now on, a client counts up in a config map of its own: at this interval, unless it still waits for an answer.
    Count { client: u64, every_ms: u64 },
    /// No readiness probe succeeds, because all pods need something that is away.
    FailProbes,
    /// Readiness probes succeed again.
    MendProbes,
    /// A program sends a server everything that agents and servers send, in the name of others. `pick` selects whose token it
    /// has, and in whose name it speaks.
    Impersonate { server: u64, pick: u64 },
    /// Everybody who ever had the token of an administrator calls every server with it.
    ShowTokens,
    /// From its next start on, the options of a server name these peers.
    ChangeOptions { server: u64, peers: Vec<u64> },
    /// A client is to make a change, or to look.
    Operate { client: u64, operation: Operation },
}

impl Action {
    /// The kind of fault, for tables; `None` if the action is no fault.
    #[must_use]
    pub const fn fault(&self) -> Option<&'static str> {
        Some(match self {
            Self::Partition { direction: Direction::Both, .. } => "partition",
            Self::Partition { direction: Direction::In | Direction::Out, .. } => "one-way partition",
            Self::Delay { .. } => "delay",
            Self::Loss { .. } => "lost packets",
            Self::Break { .. } => "broken connections",
            Self::Kill { target: Process::Server(_) } => "server killed",
            Self::Kill { target: Process::Node(_) } => "agent killed",
            Self::PowerLoss { target: Process::Server(_) } => "server power loss",
            Self::PowerLoss { target: Process::Node(_) } => "node power loss",
            Self::Restart { target: Process::Node(_), new_boot: true } => "node reboot",
            Self::ShutDown { .. } => "node shutdown",
            Self::Upgrade { .. } => "upgrade",
            Self::Pause { .. } => "pause",
            Self::FailDisk { .. } => "failing disk",
            Self::FillDisk { .. } => "full disk",
            Self::SlowDisk { .. } => "slow disk",
            Self::RotDisk { .. } => "bit rot",
            Self::LoseDisk { .. } => "lost disk",
            Self::Unmount { .. } => "unmounted directory",
            Self::RestoreDirectory { .. } => "outdated directory",
            Self::RestoreBackup => "restored backup",
            Self::PutAllDirectoriesBack => "old directories",
            Self::SetClock { .. } => "clock jump",
            Self::CrashPod { .. } | Self::CrashNamedPod { .. } => "pod crash",
            Self::FailProbes => "failing probes",
            Self::Impersonate { .. } => "stranger",
            Self::ChangeOptions { .. } => "wrong options",
            Self::Operate { operation: Operation::ChangeToken(TokenChange::Rotate { .. }), .. } => "rotation",
            Self::MendProbes
            | Self::ShowTokens
            | Self::Steady { .. }
            | Self::Count { .. }
            | Self::Heal { .. }
            | Self::EndPartition { .. }
            | Self::EndDelay { .. }
            | Self::EndLoss { .. }
            | Self::Restart { .. }
            | Self::Resume { .. }
            | Self::MendDisk { .. }
            | Self::Mount { .. }
            | Self::SaveBackup
            | Self::CopyDirectory { .. }
            | Self::Operate { .. } => return None,
        })
    }
}

/// A request of a client. A number called `pick` selects one of the objects that exist at that time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Apply the storage class that the sets' volumes are made by.
    ApplyClass,
    /// Apply the class whose volumes outlive their claims.
    ApplyRetainingClass,
    /// Apply the claim that the pods of one set share: for all of a node's, or for a single one.
    ApplySharedClaim { for_one_pod: bool },
    /// Apply a disruption budget for a set: one of its pods may be away.
    ApplyBudget { set: String },
    /// Apply a set: its replicas, and which of its templates.
    Apply { set: String, replicas: u32, flavor: u32 },
    /// Apply a set with the settings and claims of a manifest. Its pods have a simulated container in place of their own.
    ApplyLike { set: String, spec: Arc<SetSpec> },
    /// Apply the disruption budget of a manifest.
    ApplyNamedBudget { budget: String, spec: BudgetSpec },
    /// Write the number of this request into the config map of the client.
    Count,
    /// Scale a set.
    Scale { set: String, replicas: u32 },
    /// Scale a set, and stop surplus pods that are not ready at once.
    ScaleUnready { set: String, replicas: u32 },
    /// Replace all pods of a set: its template gets this mark.
    RestartRollout { set: String, mark: String },
    /// Roll a set back.
    Undo { set: String },
    /// Let a rollout rest, or go on.
    PauseRollout { set: String, is_paused: bool },
    /// Delete a set.
    DeleteSet { set: String, orphan: bool },
    /// Delete a pod.
    DeletePod { pick: u64 },
    /// Delete a pod by force, mostly a held one. The client asserts that it is dead.
    ForceDeletePod { pick: u64 },
    /// Evict a pod.
    EvictPod { pick: u64 },
    /// Delete the pod with this name. With `force`, the client asserts that it is dead.
    DeleteNamedPod { pod: String, grace_ms: Option<u64>, force: bool },
    /// Evict the pod with this name.
    EvictNamedPod { pod: String },
    /// Delete a claim.
    DeleteClaim { pick: u64 },
    /// Delete the claim with this name.
    DeleteNamedClaim { claim: String },
    /// No new pods on a node.
    Cordon { node: u64 },
    /// New pods again.
    Uncordon { node: u64 },
    /// A node is gone, a person says.
    RemoveNode { node: u64 },
    /// A node has started again, says the person who did it, because the node itself is not heard.
    ConfirmRestart { node: u64 },
    /// Record the address of one of the first servers. A real server does that itself when it finds a leader: the others
    /// then know that it has run.
    AddressServer { server: u64 },
    /// One server more, with an empty disk.
    AddServer,
    /// One server less: one that lost its disk, if there is one.
    RemoveServer { pick: u64 },
    /// One server less: this one.
    RemoveNamedServer { server: u64 },
    /// No node that has not answered the roll call runs an unknown pod, a person says.
    EndRollCall,
    /// Look at the state.
    Read { stale: bool },
    /// Change something that other objects may wait for.
    ChangeLate(LateChange),
    /// Make, use or revoke a token, or replace the authority.
    ChangeToken(TokenChange),
    /// Write or delete an object, as clients of the Kubernetes API do.
    ChangeObject(ObjectChange),
    /// Change the pods that write to the same claims, or their workloads.
    ChangeWriter(WriterChange),
    /// Read the counter that all clients share, and write the next number unless it has changed meanwhile.
    Increment,
    /// Send a command as it is. The sidecars of a CSI driver build theirs from an older state.
    Send(Arc<Command>),
}

/// A request about the objects of the namespaces that may be deleted. `namespace` and `name` select one of a few.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObjectChange {
    /// Apply a deployment or a replica set. Its name determines its strategy, its claim and its affinities.
    Workload { namespace: u64, name: u64, replicas: u32, flavor: u32 },
    /// Scale a deployment or a replica set, even one that a deployment manages.
    Scale { pick: u64, replicas: u32 },
    /// Give a deployment another template.
    Update { pick: u64, flavor: u32 },
    /// Let the rollout of a deployment rest, or go on.
    Pause { pick: u64, is_paused: bool },
    /// Apply a job, a cron job or a daemon set. Its name determines its kind and its settings.
    Job { namespace: u64, name: u64, flavor: u32 },
    /// Suspend or resume a job.
    SuspendJob { pick: u64, is_suspended: bool },
    /// Suspend one more cron job.
    SuspendCronJob,
    /// Apply a stateful set.
    Set { namespace: u64, name: u64, replicas: u32, flavor: u32 },
    /// Apply the claim that workloads share.
    Claim { namespace: u64 },
    /// Apply a pod without a controller.
    BarePod { namespace: u64, name: u64 },
    /// Apply an object of a stored kind.
    Stored { namespace: u64, name: u64, content: u64 },
    /// Give an object one more owner. With `is_former`, that is an earlier object with the owner's name.
    Own { pick: u64, owner: u64, blocks_deletion: bool, is_former: bool },
    /// Give an object a finalizer.
    Keep { pick: u64 },
    /// Remove that finalizer from an object that has it.
    Release { pick: u64 },
    /// Delete an object.
    Delete { pick: u64, propagation: Propagation },
    /// Delete a namespace.
    DeleteNamespace { namespace: u64 },
    /// Give a node a taint with this effect, or none.
    Taint { node: u64, effect: Option<&'static str> },
}

/// A request about pods that write to the same claims. `name` and `claim` select one of a few. `pick` selects a pod, mostly a
/// held or ending one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriterChange {
    /// Apply the volume of a claim, if that is one that people make by hand.
    Volume { claim: u64 },
    /// Apply a claim. Its name determines its access modes, and those of its volume.
    Claim { claim: u64 },
    /// Apply a deployment or a replica set. Its name determines its selector and its strategy.
    Workload { name: u64, claim: u64, replicas: u32, flavor: u32, only_reads: bool },
    /// Apply a job.
    Job { name: u64, claim: u64, only_reads: bool },
    /// Apply a pod without a controller.
    BarePod { name: u64, claim: u64, only_reads: bool },
    /// Give a pod labels that no selector matches, or those of its template again.
    RelabelPod { pick: u64, is_selected: bool },
    /// Give the replica set of a pod labels that no selector matches, or those of its template again.
    RelabelSet { pick: u64, is_selected: bool },
    /// Remove the owners of a pod of a replica set.
    Disown { pick: u64 },
    /// Delete a pod, or a controller above it.
    Delete { pick: u64, relative: Relative, propagation: Propagation },
}

/// A pod, or a controller above it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Relative {
    /// The pod itself.
    #[default]
    Pod,
    /// Its replica set or its job.
    Owner,
    /// The deployment of its replica set.
    Deployment,
}

/// A request about tokens. `token` is the number of the node that a token for joining is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TokenChange {
    /// Make it.
    Create { token: u64, lasts_ms: u64 },
    /// Use the newest one that the client sees.
    Use { token: u64 },
    /// Revoke it.
    Revoke { token: u64 },
    /// Make the token of an administrator.
    Appoint { person: u64 },
    /// Revoke it, with the token of `by`.
    Dismiss { person: u64, by: u64 },
    /// Add an authority with this name; or remove the former one, if all agents have a token of the newest.
    Rotate { name: u64 },
}

/// Something that comes after the objects that wait for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LateChange {
    /// The set that waits: its replicas, and the size of its claims in MiB.
    Set { replicas: u32, size: u32 },
    /// Its storage class, which makes a volume only for a pod.
    Class { may_expand: bool },
    /// The class is gone.
    NoClass,
    /// A pod becomes one that the pods of this set avoid, or is one no longer.
    Noise { pick: u64, is_loud: bool },
    /// A claim that selects its volume by a label.
    ChoosyClaim,
    /// A volume that was made by hand, with this label or without it.
    Volume { is_chosen: bool },
}
