//! A replicated set of numbers. Its primary acknowledges a write when a majority of the pods has it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

/// How long the pods wait for a primary before they elect another.
const FAILOVER_MS: u64 = 2_000;
/// How many of its last values a pod with [`Flaw::SkipsSync`] loses in a power loss.
const UNSYNCED_VALUES: usize = 10;

/// A deliberate bug of the database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Flaw {
    /// A pod loses all data when its container ends.
    KeepsDataInMemory,
    /// A pod loses its last writes in a power loss.
    SkipsSync,
    /// A pod that reaches no other pod acts as a primary.
    WritesWithoutQuorum,
    /// The pod with the least data wins an election.
    ElectsLaggingReplica,
    /// A container that is restarted never becomes ready.
    StaysUnreadyAfterCrash,
}

#[derive(Debug, Default)]
pub(crate) struct Database {
    pub(crate) flaw: Option<Flaw>,
    /// Maps each running pod to the running pods that it can reach, including itself.
    pub(crate) peers: BTreeMap<String, BTreeSet<String>>,
    pub(crate) replicas: u64,
    volumes: BTreeMap<String, Vec<u64>>,
    primary: Option<String>,
    /// When the primary last reached a majority.
    led_ms: u64,
}

impl Database {
    fn has_quorum(&self, pod: &str) -> bool {
        self.peers.get(pod).is_some_and(|peers| peers.len() as u64 > self.replicas / 2)
    }

    fn is_primary(&self, pod: &str) -> bool {
        let is_alone = self.peers.get(pod).is_some_and(|peers| peers.len() == 1);
        self.primary.as_deref() == Some(pod) && self.has_quorum(pod)
            || self.flaw == Some(Flaw::WritesWithoutQuorum) && is_alone
    }

    /// Replicates the primary's data, or holds an election if one is due and `may_elect` is true. Returns whether a pod was elected.
    pub(crate) fn advance(&mut self, now_ms: u64, may_elect: bool) -> bool {
        if let Some(primary) = self.primary.clone().filter(|pod| self.has_quorum(pod)) {
            self.led_ms = now_ms;
            self.replicate(&primary);
            return false;
        }
        let length = |pod: &&String| self.volumes.get(*pod).map_or(0, Vec::len);
        let candidates = self.peers.keys().filter(|pod| self.has_quorum(pod));
        let winner = match self.flaw {
            Some(Flaw::ElectsLaggingReplica) => candidates.min_by_key(length),
            _ => candidates.rev().max_by_key(length),
        };
        let Some(winner) = winner.filter(|_| may_elect && now_ms >= self.led_ms + FAILOVER_MS) else { return false };
        self.primary = Some(winner.clone());
        true
    }

    fn replicate(&mut self, primary: &str) {
        let values = self.volumes.get(primary).cloned().unwrap_or_default();
        self.volumes.extend(self.peers[primary].iter().map(|peer| (peer.clone(), values.clone())));
    }

    pub(crate) fn stop(&mut self, pod: &str, has_lost_power: bool) {
        self.primary.take_if(|primary| primary == pod);
        let values = self.volumes.entry(pod.to_owned()).or_default();
        match self.flaw {
            Some(Flaw::KeepsDataInMemory) => values.clear(),
            Some(Flaw::SkipsSync) if has_lost_power => values.truncate(values.len().saturating_sub(UNSYNCED_VALUES)),
            _ => {}
        }
    }

    pub(crate) fn delete_volume(&mut self, pod: &str) {
        self.volumes.remove(pod);
    }

    /// Responds to a request in the line protocol of ready-made clients.
    pub(crate) fn respond(&mut self, pod: &str, request: &Value) -> Value {
        const ADDRESS: &str = "127.0.0.1";
        let done = |value: Value| json!({"type": "ok", "value": value, "address": ADDRESS});
        match (request["f"].as_str().unwrap_or_default(), request["value"].as_u64()) {
            _ if !self.peers.contains_key(pod) => json!({"type": "fail", "error": "connection refused"}),
            ("ping" | "durability", _) => done(json!({})),
            ("status", _) => done(json!({"address": ADDRESS, "primary": self.is_primary(pod)})),
            ("read", _) => done(self.volumes.get(pod).cloned().unwrap_or_default().into()),
            _ if !self.is_primary(pod) => json!({"type": "fail", "error": "read only", "role": "replica"}),
            ("prepare", _) => done(Value::Null),
            ("add", Some(value)) => {
                self.volumes.entry(pod.to_owned()).or_default().push(value);
                self.replicate(pod);
                done(Value::Null)
            }
            _ => json!({"type": "fail", "error": format!("unknown request {request}"), "unsupported": true}),
        }
    }
}
