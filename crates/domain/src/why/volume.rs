//! Which pods keep a volume from another pod, and with which processes.

use super::{Exit, pod};
use crate::draft::display_name;
use crate::id::Key;
use crate::object::{ContainerStatus, Pod};
use crate::plan::sharing::{self, Blocker};
use crate::state::State;

/// A pod that has a volume which only one pod, or one node, can have.
#[derive(Clone, Debug)]
pub(super) struct Holder {
    pub(super) pod: Key,
    /// One sentence: the volume, the node, the pod and its processes.
    pub(super) evidence: String,
    /// The ways to end its hold, if its node is unreachable.
    pub(super) exits: Vec<Exit>,
}

/// The pods that keep a pod without a node from its volumes: from all nodes, or from all but one.
pub(super) fn holders(state: &State, pod: &Pod) -> Vec<Holder> {
    let mut holders = Vec::new();
    for claim_key in pod.claims.iter().map(|pod_claim| &pod_claim.claim) {
        let Some(claim) = state.claims.get(claim_key) else { continue };
        let Some((volume, record)) = claim.volume.as_ref().and_then(|name| state.volumes.get_key_value(name)) else {
            continue;
        };
        let blocker = sharing::blocker(state, pod, claim_key, claim).map(Blocker::pod);
        let nodes = sharing::exclusive_nodes(state, pod, claim_key, record);
        if blocker.is_none() && nodes.is_empty() {
            continue;
        }
        for (other_key, other) in state.users(claim_key) {
            let Some(binding) = &other.binding else { continue };
            if blocker != Some(other_key) && !nodes.contains(&&binding.node) {
                continue;
            }
            let mut evidence = format!(
                "volume {volume} of claim {} is on node {}, where pod {} uses it{}",
                display_name(claim_key),
                binding.node,
                display_name(other_key),
                processes_of(other)
            );
            let found = pod::explain(state, other_key, other);
            if !pod::is_as_wanted(other) {
                evidence = format!("{evidence}; {}", found.sentence);
            }
            let exits = if other.hold.is_some() { found.exits } else { Vec::new() };
            holders.push(Holder { pod: other_key.clone(), evidence, exits });
        }
    }
    holders
}

/// The processes of a pod, as its node last reported them, as the end of a phrase.
fn processes_of(pod: &Pod) -> String {
    let all = pod.status.init_containers.iter().chain(&pod.status.containers);
    let running = all.filter(|container| container.is_running && container.pid != 0);
    let named = |container: &ContainerStatus| format!("process {} of container {}", container.pid, container.name);
    let named: Vec<String> = running.map(named).collect();
    if named.is_empty() { String::new() } else { format!(" ({})", named.join(", ")) }
}
