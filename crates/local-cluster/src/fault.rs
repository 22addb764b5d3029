//! The kinds of faults, and their texts.

use std::fmt;

use pod_network::faults::{self, Harm};
use serde::{Deserialize, Serialize};

use crate::layout::ProcessName;

/// One end of the links that a fault affects.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Endpoint {
    /// A server, or a node with its pods.
    Process(ProcessName),
    /// A pod, and each later one of the same name.
    Pod {
        /// Its namespace.
        namespace: String,
        /// Its name.
        name: String,
    },
}

impl Endpoint {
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
}

impl FaultKind {
    /// The process or pod that has the fault.
    pub fn target(&self) -> Endpoint {
        match self {
            Self::Partition { target, .. } | Self::Delay { target, .. } | Self::Loss { target, .. } => target.clone(),
            Self::Pause { target } | Self::Kill { target } | Self::Shutdown { target } => (*target).into(),
        }
    }

    /// The links and the effect of a partition, a delay or a loss.
    pub fn on_links(&self) -> Option<faults::Fault<Endpoint>> {
        let (others, direction, harm) = match self.clone() {
            Self::Partition { from, direction, .. } => (from, direction, Harm::Cut),
            Self::Delay { from, direction, delay_ms, jitter_ms, .. } => {
                (from, direction, Harm::Delay { delay_ms, jitter_ms })
            }
            Self::Loss { from, direction, permille, .. } => (from, direction, Harm::Loss { permille }),
            Self::Pause { .. } | Self::Kill { .. } | Self::Shutdown { .. } => return None,
        };
        let (is_in, is_out) = (direction != Direction::Out, direction != Direction::In);
        Some(faults::Fault { target: self.target(), others, is_in, is_out, harm })
    }

    /// Whether the fault cuts a link between a node and a server, in one direction at least: the node may then be unable to
    /// report to the leader.
    pub fn cuts_from_servers(&self, node: ProcessName) -> bool {
        let Self::Partition { target, from, .. } = self else { return false };
        let is_server = |end: &Endpoint| matches!(end.process(), Some(ProcessName::Server(_)));
        if is_server(target) {
            return from.is_empty() || from.contains(&node.into());
        }
        *target == node && (from.is_empty() || from.iter().any(is_server))
    }

    /// Whether this fault takes the place of an older one that is still active.
    ///
    /// Partitions add up, so that several commands can cut several links: only one of the very same links is replaced, for
    /// example because it ends at another time. A link has only one delay for each of its ends, so the newest counts.
    pub(crate) fn replaces(&self, older: &Self) -> bool {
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
            ) => {
                let has_direction = *direction == Direction::Both || direction == old_direction;
                target == old_target && has_direction && includes(from, old_from)
            }
            _ => false,
        }
    }

    /// Whether the fault is on links, so that `heal` ends it.
    pub fn is_on_links(&self) -> bool {
        match self {
            Self::Partition { .. } | Self::Delay { .. } | Self::Loss { .. } => true,
            Self::Pause { .. } | Self::Kill { .. } | Self::Shutdown { .. } => false,
        }
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (target, from, direction) = match self {
            Self::Pause { target } => return write!(f, "{target} is paused"),
            Self::Kill { target } => return write!(f, "{target} is killed"),
            Self::Shutdown { target } => return write!(f, "{target} is shut down"),
            Self::Partition { target, from, direction } => {
                write!(f, "{target} is partitioned")?;
                (target, from, direction)
            }
            Self::Delay { target, from, direction, delay_ms, jitter_ms } => {
                let jitter = if *jitter_ms == 0 { String::new() } else { format!(" ± {jitter_ms}") };
                write!(f, "{target} is delayed by {delay_ms}{jitter} ms")?;
                (target, from, direction)
            }
            Self::Loss { target, from, direction, permille } => {
                write!(f, "{target} is losing {}% of the packets", f64::from(*permille) / 10.0)?;
                f.write_str(if from.is_empty() { "" } else { " to and" })?;
                (target, from, direction)
            }
        };
        if !from.is_empty() {
            let names: Vec<String> = from.iter().map(Endpoint::to_string).collect();
            write!(f, " from {}", names.join(", "))?;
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

/// An active fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// Its number, which it keeps as long as it lasts. No other fault of this launcher ever has the same.
    pub id: u64,
    /// The kind.
    #[serde(flatten)]
    pub kind: FaultKind,
    /// When it began, in Unix time.
    pub since_ms: u64,
    /// When it ends by itself, in Unix time.
    pub until_ms: Option<u64>,
}
