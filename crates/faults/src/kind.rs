//! The kinds of faults, and their texts.

use std::fmt;
use std::path::PathBuf;

use api::quantity::format_bytes;
use disk_model::Pattern;
use fault_hooks::{AccountFault, DiskFault};
use pod_network::faults::{Fault as LinkFault, Harm};
use serde::{Deserialize, Serialize};

use crate::ProcessName;

/// The name of the CustomResourceDefinition of `Fault` objects.
pub const FAULT_RESOURCE: &str = "faults.holdfast.dev";

/// One end of the links that a fault affects.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Endpoint {
    /// A server, or a node with its pods.
    Process(ProcessName),
    /// A pod, and each later one of the same name.
    Pod {
        /// The pod's namespace.
        namespace: String,
        /// The pod's name.
        name: String,
    },
}

impl Endpoint {
    /// The pod that `NAMESPACE/NAME` names.
    pub fn of_pod(key: &str) -> Self {
        let (namespace, name) = key.split_once('/').unwrap_or_default();
        Self::Pod { namespace: namespace.to_owned(), name: name.to_owned() }
    }

    /// The server or node, unless this is a pod.
    pub const fn process(&self) -> Option<ProcessName> {
        match self {
            Self::Process(name) => Some(*name),
            Self::Pod { .. } => None,
        }
    }
}

impl From<ProcessName> for Endpoint {
    fn from(name: ProcessName) -> Self {
        Self::Process(name)
    }
}

impl PartialEq<ProcessName> for Endpoint {
    fn eq(&self, name: &ProcessName) -> bool {
        self.process() == Some(*name)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Process(name) => name.fmt(f),
            Self::Pod { namespace, name } if namespace == "default" => write!(f, "pod/{name}"),
            Self::Pod { namespace, name } => write!(f, "pod/{namespace}/{name}"),
        }
    }
}

/// The direction of a fault, seen from its target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// Both directions.
    #[default]
    Both,
    /// Data that the target receives.
    In,
    /// Data that the target sends.
    Out,
}

/// A fault of the volumes of a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum VolumeFault {
    /// Writes that need more room fail.
    Full,
    /// Reads, writes and syncs fail with an I/O error.
    Failing,
    /// Each sync takes longer.
    Slow {
        /// By how much.
        sync_ms: u64,
    },
    /// The next sync of a file with unsynced data fails, which ends the fault.
    FailSync,
}

impl fmt::Display for VolumeFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Full => f.write_str("full"),
            Self::Failing => f.write_str("failing"),
            Self::Slow { sync_ms } => write!(f, "slow by {} for each sync", time_text(*sync_ms)),
            Self::FailSync => f.write_str("set to fail its next sync"),
        }
    }
}

/// The damage to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Damage {
    /// One bit is flipped.
    Bit,
    /// The last bytes of the file are lost.
    End,
}

/// The faults of links that apply to the traffic of pods. That depends on the network of the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PodLinks {
    /// Each pod has a network of its own.
    #[default]
    All,
    /// Each node had a network of its own, in a stored run with the former network `netns`.
    CutsOfNodes,
    /// Pods share the network of the machine.
    None,
}

/// The kinds of faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum FaultKind {
    /// Links of the target are cut.
    Partition {
        /// The process or pod whose links are meant.
        target: Endpoint,
        /// Only the links to these; empty means all.
        from: Vec<Endpoint>,
        /// The direction.
        direction: Direction,
    },
    /// Links of the target are slow.
    Delay {
        /// The process or pod whose links are meant.
        target: Endpoint,
        /// Only the links to these; empty means all.
        from: Vec<Endpoint>,
        /// The direction.
        direction: Direction,
        /// The delay.
        delay_ms: u64,
        /// By how much each delay may be shorter or longer.
        #[serde(default)]
        jitter_ms: u64,
    },
    /// Links of the target lose packets.
    Loss {
        /// The process or pod whose links are meant.
        target: Endpoint,
        /// Only the links to these; empty means all.
        from: Vec<Endpoint>,
        /// The direction, seen from the target.
        direction: Direction,
        /// The share of lost packets, in thousandths.
        permille: u32,
    },
    /// Links of the target carry little.
    Bandwidth {
        /// The process or pod whose links are meant.
        target: Endpoint,
        /// Only the links to these; empty means all.
        from: Vec<Endpoint>,
        /// The direction, seen from the target.
        direction: Direction,
        /// The most that passes each link in a second.
        bytes_per_s: u64,
    },
    /// The links between two groups are cut.
    Split {
        /// One group.
        side: Vec<Endpoint>,
        /// The other one.
        others: Vec<Endpoint>,
    },
    /// The halves of a group are cut from each other, and both reach its middle member.
    Bridge {
        /// The group, in its order.
        members: Vec<Endpoint>,
    },
    /// Each member of a group reaches only its nearest neighbours.
    Ring {
        /// The group, in its order.
        members: Vec<Endpoint>,
    },
    /// A fault of the links of a pod applies only to the packets to or from one port.
    OfPort {
        /// The port of TCP or UDP.
        port: u16,
        /// The fault.
        fault: Box<FaultKind>,
    },
    /// The requests of a service account have a fault.
    OfAccount {
        /// `NAMESPACE/NAME`.
        account: String,
        /// The fault.
        fault: AccountFault,
    },
    /// The disk with the log of a server, or with the ledger of an agent, has a fault.
    Disk {
        /// The process.
        target: ProcessName,
        /// The fault.
        fault: DiskFault,
    },
    /// The wall clock of a server or an agent is wrong.
    Clock {
        /// The process.
        target: ProcessName,
        /// Negative if it is behind.
        ahead_ms: i64,
    },
    /// A server, an agent or a pod runs only a part of the time.
    Cpu {
        /// The process or pod.
        target: Endpoint,
        /// That part.
        percent: u32,
    },
    /// The containers of a pod have a lower limit of memory.
    Memory {
        /// The pod.
        target: Endpoint,
        /// The limit of each container.
        bytes: u64,
    },
    /// All connections of a server or an agent break. This takes no time.
    Reset {
        /// The process.
        target: ProcessName,
    },
    /// The TCP connections of a pod break. This takes no time.
    PodReset {
        /// The pod.
        target: Endpoint,
    },
    /// The containers of a pod are killed. This takes no time.
    Crash {
        /// The pod.
        target: Endpoint,
        /// Only this one.
        container: Option<String>,
        /// They restart at once, and their back-off does not grow.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        no_backoff: bool,
    },
    /// A process is started again. This takes no time.
    Restart {
        /// The process.
        target: ProcessName,
        /// Whether all processes of the node were killed before.
        new_boot: bool,
    },
    /// The process is paused.
    Pause {
        /// The process.
        target: ProcessName,
    },
    /// The process was killed, and is not restarted yet.
    Kill {
        /// The process.
        target: ProcessName,
    },
    /// The node was shut down, and is not restarted yet.
    Shutdown {
        /// The node.
        target: ProcessName,
    },
    /// The node has lost power, and with it the unsynced data of its volumes. It is not restarted yet.
    PowerLoss {
        /// The node.
        target: ProcessName,
    },
    /// The nodes lose power right after the next such operation in one of their volumes, which ends this fault.
    PowerLossAfter {
        /// The nodes.
        nodes: Vec<ProcessName>,
        /// The operation.
        after: Pattern,
        /// It chooses the unsynced sectors that stay. Without it, none does.
        torn_seed: Option<u64>,
        /// How long they stay without power.
        off_ms: Option<u64>,
    },
    /// All processes of a pod are paused.
    PodPause {
        /// The pod.
        target: Endpoint,
    },
    /// The wall clock of a pod is wrong.
    PodClock {
        /// The pod.
        target: Endpoint,
        /// Negative if it is behind.
        ahead_ms: i64,
    },
    /// The volumes of a pod's claims have a fault.
    Volume {
        /// The pod.
        target: Endpoint,
        /// Only the volume that has this name in the pod.
        volume: Option<String>,
        /// The fault.
        fault: VolumeFault,
        /// Only such a sync fails.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        sync: Option<Pattern>,
    },
    /// A file in a volume of a pod is damaged. This takes no time.
    Damage {
        /// The pod.
        target: Endpoint,
        /// The name of the volume in the pod. It is needed only if the pod has several.
        volume: Option<String>,
        /// The file, or a directory above it, from the root of the volume.
        path: PathBuf,
        /// The damage.
        damage: Damage,
        /// It chooses the place, and the file in a directory.
        seed: u64,
    },
}

impl FaultKind {
    /// Whether its amount changes nothing, such as a delay of 0 ms. The command line rejects a loss of 0%.
    pub fn is_zero(&self) -> bool {
        match self {
            Self::OfPort { fault, .. } => fault.is_zero(),
            Self::Delay { delay_ms: 0, jitter_ms: 0, .. }
            | Self::Volume { fault: VolumeFault::Slow { sync_ms: 0 }, .. }
            | Self::PodClock { ahead_ms: 0, .. } => true,
            _ => false,
        }
    }

    /// The processes or the pod that have the fault.
    pub fn targets(&self) -> Vec<Endpoint> {
        match self {
            Self::Partition { target, .. }
            | Self::Delay { target, .. }
            | Self::Loss { target, .. }
            | Self::Bandwidth { target, .. }
            | Self::Cpu { target, .. }
            | Self::Memory { target, .. }
            | Self::PodPause { target }
            | Self::PodReset { target }
            | Self::PodClock { target, .. }
            | Self::Volume { target, .. }
            | Self::Damage { target, .. }
            | Self::Crash { target, .. } => vec![target.clone()],
            Self::Split { side, .. } => side.clone(),
            Self::PowerLossAfter { nodes, .. } => nodes.iter().copied().map(Endpoint::from).collect(),
            Self::Bridge { members } | Self::Ring { members } => members.clone(),
            Self::OfPort { fault, .. } => fault.targets(),
            Self::OfAccount { .. } => Vec::new(),
            Self::Disk { target, .. }
            | Self::Clock { target, .. }
            | Self::Reset { target }
            | Self::Restart { target, .. }
            | Self::Pause { target }
            | Self::Kill { target }
            | Self::Shutdown { target }
            | Self::PowerLoss { target } => vec![(*target).into()],
        }
    }

    /// `NAMESPACE/NAME` of the service account that has the fault.
    pub fn account(&self) -> Option<&str> {
        if let Self::OfAccount { account, .. } = self { Some(account) } else { None }
    }

    /// The targets or the account of the fault, as commands name them.
    pub fn target_names(&self) -> Vec<String> {
        self.targets().iter().map(ToString::to_string).chain(self.account().map(account_name)).collect()
    }

    /// The targets, and the other ends of their links as far as they are named.
    pub fn endpoints(&self) -> Vec<Endpoint> {
        let others = self.on_links().into_iter().next().map(|links| links.others);
        [self.targets(), others.unwrap_or_default()].concat()
    }

    /// For each target, its links and the effect on them. Empty for faults that are not on links.
    pub fn on_links(&self) -> Vec<LinkFault<Endpoint>> {
        let (others, direction, harm) = match self.clone() {
            Self::Partition { from, direction, .. } => (from, direction, Harm::Cut),
            Self::Split { others, .. } => (others, Direction::Both, Harm::Cut),
            Self::Delay { from, direction, delay_ms, jitter_ms, .. } => {
                (from, direction, Harm::Delay { delay_ms, jitter_ms })
            }
            Self::Loss { from, direction, permille, .. } => (from, direction, Harm::Loss { permille }),
            Self::Bandwidth { from, direction, bytes_per_s, .. } => (from, direction, Harm::Narrow { bytes_per_s }),
            Self::Bridge { members } => return crate::shapes::bridge(&members),
            Self::Ring { members } => return crate::shapes::ring(&members),
            Self::OfPort { port, fault } => {
                return fault.on_links().into_iter().map(|links| LinkFault { port: Some(port), ..links }).collect();
            }
            _ => return Vec::new(),
        };
        let (is_in, is_out) = (direction != Direction::Out, direction != Direction::In);
        let of_target =
            |target| LinkFault { target, others: others.clone(), is_in, is_out, harm, port: None, id: None };
        self.targets().into_iter().map(of_target).collect()
    }

    /// Whether the fault cuts a link between a node and a server, in one direction at least: the node may then be unable to
    /// report to the leader.
    pub fn cuts_from_servers(&self, node: ProcessName) -> bool {
        let is_server = |end: &Endpoint| matches!(end.process(), Some(ProcessName::Server(_)));
        self.on_links().iter().filter(|links| links.harm == Harm::Cut).any(|LinkFault { target, others, .. }| {
            if is_server(target) {
                return others.is_empty() || others.contains(&node.into());
            }
            *target == node && (others.is_empty() || others.iter().any(is_server))
        })
    }

    /// The pods and nodes whose pods have the fault. Most faults of a node are those of its agent, and leave its pods alone.
    pub fn ends_with_pods(&self) -> Vec<Endpoint> {
        let has_pods = |end: &Endpoint| !matches!(end.process(), Some(ProcessName::Server(_)));
        let on_links = self.on_links();
        if on_links.is_empty() {
            let is_of_machine =
                matches!(self, Self::PowerLoss { .. } | Self::Shutdown { .. } | Self::Restart { new_boot: true, .. });
            let is_hit = |end: &Endpoint| has_pods(end) && (is_of_machine || end.process().is_none());
            return self.targets().into_iter().filter(is_hit).collect();
        }
        let mut ends = Vec::new();
        for links in on_links.into_iter().filter(|links| has_pods(&links.target)) {
            if links.others.is_empty() || links.others.iter().any(has_pods) {
                ends.push(links.target);
                ends.extend(links.others.into_iter().filter(has_pods));
            }
        }
        ends
    }

    /// Whether the fault is meant for the traffic of pods, and leaves that alone in such a network.
    pub fn spares_pods(&self, links: PodLinks) -> bool {
        let ends = self.ends_with_pods();
        let Some(harm) = self.on_links().first().map(|links| links.harm).filter(|_| !ends.is_empty()) else {
            return false;
        };
        match links {
            PodLinks::All => false,
            PodLinks::CutsOfNodes => harm != Harm::Cut || ends.iter().any(|end| end.process().is_none()),
            PodLinks::None => true,
        }
    }

    /// Whether this fault takes the place of an older one that is still active.
    ///
    /// Partitions add up, so that several commands can cut several links: only one of the very same links is replaced, for
    /// example because it ends at another time. A link has only one delay for each of its ends, so the newest counts.
    pub fn replaces(&self, older: &Self) -> bool {
        match (self, older) {
            (
                Self::Partition { target, from, direction },
                Self::Partition { target: old_target, from: old_from, direction: old_direction },
            ) => {
                target == old_target
                    && direction == old_direction
                    && includes(from, old_from)
                    && includes(old_from, from)
            }
            (
                Self::Delay { target, from, direction, .. },
                Self::Delay { target: old_target, from: old_from, direction: old_direction, .. },
            )
            | (
                Self::Loss { target, from, direction, .. },
                Self::Loss { target: old_target, from: old_from, direction: old_direction, .. },
            )
            | (
                Self::Bandwidth { target, from, direction, .. },
                Self::Bandwidth { target: old_target, from: old_from, direction: old_direction, .. },
            ) => {
                let has_direction = *direction == Direction::Both || direction == old_direction;
                target == old_target && has_direction && includes(from, old_from)
            }
            (Self::OfPort { port, fault }, Self::OfPort { port: old_port, fault: old }) => {
                port == old_port && fault.replaces(old)
            }
            (Self::OfAccount { account, fault }, Self::OfAccount { account: old_account, fault: old }) => {
                let is_of_same_view = fault.held_resource().is_some() && fault.held_resource() == old.held_resource();
                account == old_account && (is_of_same_view || fault == old)
            }
            (Self::Split { .. } | Self::Bridge { .. } | Self::Ring { .. }, _) => self == older,
            (Self::Volume { target, volume, .. }, Self::Volume { target: old_target, volume: old_volume, .. }) => {
                target == old_target && (volume.is_none() || volume == old_volume)
            }
            (Self::Disk { .. }, Self::Disk { .. })
            | (Self::Clock { .. }, Self::Clock { .. })
            | (Self::PodClock { .. }, Self::PodClock { .. })
            | (Self::Cpu { .. }, Self::Cpu { .. })
            | (Self::PowerLossAfter { .. }, Self::PowerLossAfter { .. })
            | (Self::Memory { .. }, Self::Memory { .. }) => self.targets() == older.targets(),
            _ => false,
        }
    }

    /// The process that does not run as long as the fault lasts.
    pub const fn stopped(&self) -> Option<ProcessName> {
        match self {
            Self::Pause { target } | Self::Kill { target } | Self::Shutdown { target } | Self::PowerLoss { target } => {
                Some(*target)
            }
            _ => None,
        }
    }

    /// Whether `heal` ends the fault. It ends none that stops a process or a pod.
    pub const fn is_healed(&self) -> bool {
        self.stopped().is_none() && !matches!(self, Self::PodPause { .. })
    }

    /// Whether the fault is over as soon as it has happened.
    pub const fn is_momentary(&self) -> bool {
        matches!(
            self,
            Self::Reset { .. }
                | Self::PodReset { .. }
                | Self::Crash { .. }
                | Self::OfAccount { fault: AccountFault::Kill, .. }
                | Self::Restart { .. }
                | Self::Damage { .. }
        )
    }

    /// Whether the fault ends only when its process is started.
    pub const fn needs_restart(&self) -> bool {
        matches!(self, Self::Kill { .. } | Self::Shutdown { .. } | Self::PowerLoss { .. })
    }
}

/// The name of the account `NAMESPACE/NAME` in commands.
pub fn account_name(account: &str) -> String {
    format!("account/{}", account.strip_prefix("default/").unwrap_or(account))
}

fn account_fault_text(fault: &AccountFault) -> String {
    match fault {
        AccountFault::Crash { after, nth: 1, .. } => format!("set to crash after '{after}'"),
        AccountFault::Crash { after, nth, .. } => format!("set to crash after '{after}' number {nth}"),
        AccountFault::Stale { resource, revision } => format!("shown the {resource} of revision {revision}"),
        AccountFault::Lag { resource } => format!("missing the changes of {resource}"),
        AccountFault::Fail { request, nth: 1, response } => format!("set to fail '{request}' ({response})"),
        AccountFault::Fail { request, nth, response } => format!("set to fail '{request}' number {nth} ({response})"),
        AccountFault::Down => "down".to_owned(),
        AccountFault::Isolate { pod } => format!("cut off from the API in its leader {}", Endpoint::of_pod(pod)),
        AccountFault::Kill => "killed".to_owned(),
    }
}

fn joined(names: &[impl ToString]) -> String {
    names.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

/// A time in the largest unit of which it is a multiple.
fn time_text(ms: u64) -> String {
    let (unit_ms, unit) = [(3_600_000, "h"), (60_000, "min"), (1_000, "s")]
        .into_iter()
        .find(|(unit_ms, _)| ms.is_multiple_of(*unit_ms))
        .unwrap_or((1, "ms"));
    format!("{} {unit}", ms / unit_ms)
}

fn offset_text(ahead_ms: i64) -> String {
    format!("{} {}", time_text(ahead_ms.unsigned_abs()), if ahead_ms < 0 { "behind" } else { "ahead" })
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.describe(f, "is")
    }
}

impl FaultKind {
    /// The sentence for the end of a lasting fault, such as "n1 is no longer paused".
    pub fn ended(&self) -> String {
        let mut sentence = String::new();
        self.describe(&mut sentence, "is no longer").expect("invariant: a string takes any text");
        sentence
    }

    fn describe(&self, f: &mut dyn fmt::Write, is: &str) -> fmt::Result {
        let (target, from, direction) = match self {
            Self::Pause { target } => return write!(f, "{target} {is} paused"),
            Self::Kill { target } => return write!(f, "{target} {is} killed"),
            Self::Shutdown { target } => return write!(f, "{target} {is} shut down"),
            Self::PowerLoss { target } => return write!(f, "{target} {is} without power"),
            Self::PowerLossAfter { nodes, after, .. } => {
                return write!(f, "the power of {} {is} set to fail after '{after}'", joined(nodes));
            }
            Self::Split { side, others } => {
                return write!(f, "the cluster {is} split: {} | {}", joined(side), joined(others));
            }
            Self::Bridge { members } => {
                return write!(f, "the group {} {is} cut in halves that both reach its middle", joined(members));
            }
            Self::Ring { members } => return write!(f, "the group {} {is} cut to a ring", joined(members)),
            Self::OfAccount { account, fault } => {
                return write!(f, "{} {is} {}", account_name(account), account_fault_text(fault));
            }
            Self::Disk { target, fault } => return write!(f, "the disk of {target} {is} {fault}"),
            Self::Clock { target, ahead_ms } => {
                return write!(f, "the clock of {target} {is} {}", offset_text(*ahead_ms));
            }
            Self::PodClock { target, ahead_ms } => {
                return write!(f, "the clock of {target} {is} {}", offset_text(*ahead_ms));
            }
            Self::PodPause { target } => return write!(f, "{target} {is} paused"),
            Self::Volume { target, volume, fault, sync } => {
                let volume = volume.as_ref().map_or_else(|| "the storage".to_owned(), |name| format!("volume {name}"));
                let file = sync.as_ref().map(|sync| format!(" of {}", sync.path())).unwrap_or_default();
                return write!(f, "{volume} of {target} {is} {fault}{file}");
            }
            Self::Damage { target, path, damage, seed, .. } => {
                let damage = if *damage == Damage::Bit { "a flipped bit" } else { "a lost end" };
                return write!(f, "file {} of {target} {is} damaged by {damage} (seed {seed})", path.display());
            }
            Self::Cpu { target, percent } => return write!(f, "{target} {is} running {percent}% of the time"),
            Self::Memory { target, bytes } => {
                return write!(f, "{target} {is} limited to {} of memory", format_bytes(*bytes));
            }
            Self::Reset { target } => return write!(f, "the connections of {target} are broken"),
            Self::PodReset { target } => return write!(f, "the connections of {target} are broken"),
            Self::OfPort { port, fault } => {
                return fault.describe(f, is).and_then(|()| write!(f, " (only port {port})"));
            }
            Self::Crash { target, container: None, .. } => return write!(f, "the containers of {target} are killed"),
            Self::Crash { target, container: Some(name), .. } => {
                return write!(f, "container {name} of {target} {is} killed");
            }
            Self::Restart { target, new_boot: false } => return write!(f, "{target} {is} started again"),
            Self::Restart { target, new_boot: true } => {
                return write!(f, "{target} {is} started again with a new boot id");
            }
            Self::Bandwidth { target, from, direction, bytes_per_s } => {
                write!(f, "{target} {is} limited to {} bytes a second", format_bytes(*bytes_per_s))?;
                f.write_str(if from.is_empty() { "" } else { " to and" })?;
                (target, from, direction)
            }
            Self::Partition { target, from, direction } => {
                write!(f, "{target} {is} partitioned")?;
                (target, from, direction)
            }
            Self::Delay { target, from, direction, delay_ms, jitter_ms } => {
                let jitter = if *jitter_ms == 0 { String::new() } else { format!(" ± {jitter_ms}") };
                write!(f, "{target} {is} delayed by {delay_ms}{jitter} ms")?;
                (target, from, direction)
            }
            Self::Loss { target, from, direction, permille } => {
                write!(f, "{target} {is} losing {}% of the packets", f64::from(*permille) / 10.0)?;
                f.write_str(if from.is_empty() { "" } else { " to and" })?;
                (target, from, direction)
            }
        };
        if !from.is_empty() {
            write!(f, " from {}", joined(from))?;
        }
        match direction {
            Direction::Both => Ok(()),
            Direction::In => write!(f, " (only traffic to {target})"),
            Direction::Out => write!(f, " (only traffic from {target})"),
        }
    }
}

/// Whether a fault on the links to some processes has all links of another one. An empty list means all links.
fn includes(links: &[Endpoint], others: &[Endpoint]) -> bool {
    links.is_empty() || (!others.is_empty() && others.iter().all(|other| links.contains(other)))
}

/// A fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// The number of the fault, which it keeps as long as it lasts. No other fault of this launcher ever has the same.
    pub id: u64,
    /// The kind.
    #[serde(flatten)]
    pub kind: FaultKind,
    /// When it began, in Unix time.
    pub since_ms: u64,
    /// When it ends by itself, in Unix time.
    pub until_ms: Option<u64>,
    /// Who asked for it, if that is known.
    #[serde(default)]
    pub by: String,
}
