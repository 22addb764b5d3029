//! The time of each node's last heartbeat, as every server keeps it. The leader passes the heartbeats on, so that its successor
//! need not start the leases anew. Times travel as ages, because the servers have no common clock.

use domain::id::{BootId, Name, NodeName};
use domain::object::Node;
use std::collections::{BTreeMap, BTreeSet};

/// Nodes, each with the milliseconds since its last heartbeat.
pub type HeartbeatAges = Vec<(NodeName, u64)>;

/// The knowledge about heartbeats that a server passes to another one.
#[derive(Clone, Debug, Default)]
pub struct SharedHeartbeats {
    /// The heartbeats.
    pub ages: HeartbeatAges,
    /// The number of nodes by which the cluster counts as larger. Without it, a restarted server that becomes the leader would expect
    /// heartbeats more often than the agents send them.
    pub extra_nodes: usize,
}

/// A heartbeat that an agent sends to every server, outside of its session, while the responses of the leader are late.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FallbackHeartbeat {
    /// The name of the node.
    pub node: NodeName,
    /// The boot in which the agent runs.
    pub boot_id: BootId,
    /// The id of the agent's data directory.
    pub directory_id: Name,
}

impl FallbackHeartbeat {
    /// Whether it comes from the registered agent of a node. A namesake or a new boot must not keep a dead node ready.
    #[must_use]
    pub fn is_of(&self, node: &Node) -> bool {
        self.boot_id == node.boot_id
            && (node.directory_id.as_str().is_empty() || self.directory_id == node.directory_id)
    }
}

/// The last heartbeats of the agents that look for a new leader by themselves.
#[derive(Clone, Debug, Default)]
pub(crate) struct Heartbeats {
    last_at_ms: BTreeMap<NodeName, u64>,
    /// The nodes whose last heartbeat this leader has not passed on yet.
    unshared: BTreeSet<NodeName>,
}

impl Heartbeats {
    /// Records a heartbeat that this server has received.
    pub(crate) fn note(&mut self, node: &NodeName, now_ms: u64) {
        self.last_at_ms.insert(node.clone(), now_ms);
        self.unshared.insert(node.clone());
    }

    /// Records a heartbeat that another server knows, unless a later one is known here.
    pub(crate) fn learn(&mut self, node: NodeName, age_ms: u64, now_ms: u64) {
        let at_ms = self.last_at_ms.entry(node).or_default();
        *at_ms = now_ms.saturating_sub(age_ms).max(*at_ms);
    }

    /// Forgets the nodes that were removed, if there are more heartbeats than nodes.
    pub(crate) fn limit(&mut self, state: &domain::State) {
        if state.nodes.len() < self.last_at_ms.len() {
            self.last_at_ms.retain(|node, _| state.nodes.contains_key(node));
        }
    }

    pub(crate) fn last_of(&self, node: &NodeName) -> Option<u64> {
        self.last_at_ms.get(node).copied()
    }

    /// The heartbeats that were received since the last call.
    pub(crate) fn take_unshared(&mut self, now_ms: u64) -> HeartbeatAges {
        let with_age = |node| self.last_at_ms.get(&node).map(|at_ms| (node, now_ms.saturating_sub(*at_ms)));
        std::mem::take(&mut self.unshared).into_iter().filter_map(with_age).collect()
    }

    pub(crate) fn all(&self, now_ms: u64) -> HeartbeatAges {
        self.last_at_ms.iter().map(|(node, at_ms)| (node.clone(), now_ms.saturating_sub(*at_ms))).collect()
    }
}
