//! The lease of each node: how long its agent may send nothing. Kept in the memory of the leader only; the consequences
//! of an expired lease are decided elsewhere.

use domain::id::NodeName;
use std::collections::{BTreeMap, BTreeSet};

/// A point in time on both clocks: the monotonic one for durations, the wall clock for users.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Moment {
    /// Monotonic time.
    pub(crate) now_ms: u64,
    /// Wall-clock time since 1970.
    pub(crate) wall_ms: u64,
}

/// The leases of all nodes that are not known to be unreachable.
#[derive(Clone, Debug)]
pub(crate) struct Leases {
    /// The duration of a lease and its grace together.
    silence_max_ms: u64,
    /// The time that agents may need to find this server after the former leader ended.
    reconnect_max_ms: u64,
    /// Silence before this moment does not count, because this server did not receive heartbeats then.
    active_since: Moment,
    renewed_at: BTreeMap<NodeName, Renewal>,
    /// The next time at which each lease must be checked. A heartbeat does not change it, which makes heartbeats cheap.
    due: BTreeSet<(u64, NodeName)>,
}

/// The start of a lease, in monotonic time.
#[derive(Clone, Copy, Debug)]
struct Renewal {
    now_ms: u64,
    /// The last heartbeat, or the beginning of the leadership if there was none.
    silent_since_ms: u64,
}

/// A node whose lease and grace have expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ExpiredLease {
    pub(crate) node: NodeName,
    /// How long this leader has received no heartbeat from it, on the monotonic clock.
    pub(crate) silent_ms: u64,
}

impl Leases {
    pub(crate) fn new(silence_max_ms: u64, reconnect_max_ms: u64, at: Moment) -> Self {
        Self { silence_max_ms, reconnect_max_ms, active_since: at, renewed_at: BTreeMap::new(), due: BTreeSet::new() }
    }

    /// Starts a lease for a node that may not have connected to this server yet.
    pub(crate) fn start(&mut self, node: &NodeName) {
        if !self.renewed_at.contains_key(node) {
            // The lease starts once the agent has had time to reconnect.
            let silent_since_ms = self.active_since.now_ms;
            let first_expected = Renewal { now_ms: silent_since_ms + self.reconnect_max_ms, silent_since_ms };
            self.renewed_at.insert(node.clone(), first_expected);
            self.due.insert((first_expected.now_ms + self.silence_max_ms, node.clone()));
        }
    }

    /// Renews a node's lease.
    pub(crate) fn renew(&mut self, node: &NodeName, at: Moment) {
        let before = self.renewed_at.insert(node.clone(), Renewal { now_ms: at.now_ms, silent_since_ms: at.now_ms });
        // Only the first heartbeat makes the lease end earlier: until then, the lease starts in the future.
        if before.is_none_or(|before| at.now_ms < before.now_ms) {
            if let Some(before) = before {
                self.due.remove(&(before.now_ms + self.silence_max_ms, node.clone()));
            }
            self.due.insert((at.now_ms + self.silence_max_ms, node.clone()));
        }
    }

    /// Starts every lease anew. This server was suspended, so it cannot know which nodes sent nothing meanwhile.
    pub(crate) fn restart(&mut self, at: Moment) {
        self.active_since = at;
    }

    /// The nodes whose lease has expired. Each is returned once, until its next heartbeat.
    pub(crate) fn take_expired(&mut self, now_ms: u64) -> Vec<ExpiredLease> {
        let mut expired = Vec::new();
        while let Some((at_ms, _)) = self.due.first()
            && *at_ms <= now_ms
        {
            let (_, node) = self.due.pop_first().expect("invariant: just seen");
            let Some(renewed_at) = self.renewed_at.get(&node).copied() else { continue };
            let over_at_ms = renewed_at.now_ms.max(self.active_since.now_ms) + self.silence_max_ms;
            if now_ms < over_at_ms {
                self.due.insert((over_at_ms, node));
            } else {
                self.renewed_at.remove(&node);
                expired.push(ExpiredLease { node, silent_ms: now_ms - renewed_at.silent_since_ms });
            }
        }
        expired
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(now_ms: u64) -> Moment {
        Moment { now_ms, wall_ms: 1_000_000 + now_ms }
    }

    #[test]
    fn a_lease_expires_once_after_its_grace() {
        let mut leases = Leases::new(100, 0, at(0));
        let node = NodeName::new("n1");
        leases.start(&node);
        leases.renew(&node, at(50));
        assert_eq!(leases.take_expired(149), []);
        assert_eq!(leases.take_expired(150), [ExpiredLease { node, silent_ms: 100 }]);
        assert_eq!(leases.take_expired(1_000), []);
    }

    #[test]
    fn leases_restart_after_the_server_was_suspended() {
        let mut leases = Leases::new(100, 0, at(0));
        let node = NodeName::new("n1");
        leases.renew(&node, at(10));
        leases.restart(at(5_000));
        assert_eq!(leases.take_expired(5_099), []);
        assert_eq!(leases.take_expired(5_100), [ExpiredLease { node, silent_ms: 5_090 }]);
    }

    #[test]
    fn a_new_leader_gives_agents_time_to_reconnect() {
        let mut leases = Leases::new(100, 300, at(1_000));
        let nodes = ["n1", "n2"].map(NodeName::new);
        nodes.iter().for_each(|node| leases.start(node));
        leases.renew(&nodes[0], at(1_200));
        assert_eq!(leases.take_expired(1_399), [ExpiredLease { node: nodes[0].clone(), silent_ms: 199 }]);
        assert_eq!(leases.take_expired(1_400), [ExpiredLease { node: nodes[1].clone(), silent_ms: 400 }]);
    }
}
