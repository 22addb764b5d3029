//! The pods that keep a volume from another pod, and the clients that keep a deleted volume.

use super::{Exit, Explanation, Reason, pod};
use crate::draft::display_name;
use crate::id::{Key, VolumeName};
use crate::object::{ContainerStatus, Pod};
use crate::plan::sharing::{self, Blocker};
use crate::state::State;
use crate::storage_client::ACCEPT_UNFENCED;

/// An explanation names no more clients than this.
const CLIENTS_NAMED_MAX: usize = 8;

/// A pod that has a volume which only one pod, or one node, can have.
#[derive(Clone, Debug)]
pub(super) struct Holder {
    pub(super) pod: Key,
    /// One sentence: the volume, the node, the pod and its processes.
    pub(super) evidence: String,
    /// The ways to end its hold, or its wait for an unmount.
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
            let is_stuck = other.hold.is_some() || state.is_on_silent_node(other) || state.awaits_unmount(other);
            let exits = if is_stuck { found.exits } else { Vec::new() };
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

/// Explains a deleted volume whose storage stays, and whose clients a node has yet to fence.
pub(super) fn explain_unfenced(state: &State, key: &Key) -> Option<Explanation> {
    let name = &key.name;
    let volume = state.volumes.get(&VolumeName::from(name.shared()))?;
    let clients = volume.unfenced_clients().take(CLIENTS_NAMED_MAX);
    let mut evidence: Vec<String> = clients
        .map(|client| format!("client {} of node {} may still write to it", client.address, client.node))
        .collect();
    evidence.push(format!(
        "the fence needs Ceph and a reachable node with driver {}; if it fails, the log of that node's agent has the reason",
        volume.spec.driver
    ));
    evidence.push(format!(
        "to assert that these clients are dead: holdfast annotate pv {name} {ACCEPT_UNFENCED}={} --overwrite",
        volume.fence
    ));
    Some(Explanation {
        reason: Reason::Finalizing,
        sentence: format!(
            "persistentvolume {name} is being deleted, and stays until a node has fenced its former clients; its storage is kept"
        ),
        since_ms: volume.meta.extra().deleting_at_ms,
        evidence,
        ..Explanation::default()
    })
}
