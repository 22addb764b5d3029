//! Nodes that are silent, or whose agent is stalled. The last reports about their pods may be outdated.

use super::{Exit, Explanation, Reason, former, seconds};
use crate::draft::display_name;
use crate::id::{Key, NodeName};
use crate::object::Pod;
use crate::object_kind::ObjectKind;
use crate::plan::stateful_set::is_over;
use crate::state::State;

/// The reason why no reports arrive from a node.
struct Cause {
    reason: Reason,
    /// A clause for the sentences about its pods.
    clause: String,
    /// The sentence about the node itself.
    sentence: String,
    since_ms: u64,
    evidence: String,
    exits: Vec<Exit>,
}

impl Cause {
    fn of_node(state: &State, name: &NodeName) -> Option<Self> {
        let node = state.nodes.get(name)?;
        if let Some(silence) = &node.silence {
            return Some(Self {
                reason: Reason::NodeSilent,
                clause: format!("node {name} is silent"),
                sentence: format!(
                    "node {name} is silent: its agent sent no heartbeat for the lease and the grace time. It gets no new pods, but \
                     shows as Ready for {} after its lease, as in Kubernetes; then its pods are held",
                    seconds(state.rules.silence_patience_ms)
                ),
                since_ms: silence.at_ms,
                evidence: format!("revision {} recorded that the lease of {name} is over", silence.since),
                exits: vec![Exit::Heal(name.clone()), Exit::RestartNode(name.clone()), Exit::RemoveNode(name.clone())],
            });
        }
        node.stall.as_ref().map(|stall| Self {
            reason: Reason::NodeStalled,
            clause: format!("the agent of node {name} is stalled"),
            sentence: format!(
                "node {name} is not Ready: its agent is stalled, and only keeps its lease; it starts, stops and reports no pod"
            ),
            since_ms: stall.at_ms,
            evidence: format!(
                "revision {} recorded that only fallback heartbeats arrive from the agent of {name}",
                stall.since
            ),
            exits: vec![Exit::RepairAgent(name.clone())],
        })
    }

    /// The node of a pod and its cause, if the pod depends on reports that do not arrive.
    fn of_pod<'a>(state: &State, pod: &'a Pod) -> Option<(&'a NodeName, Self)> {
        let node = &pod.binding.as_ref()?.node;
        let is_settled = pod.end.is_some() || (is_over(pod) && pod.deletion.is_none());
        if is_settled { None } else { Some((node, Self::of_node(state, node)?)) }
    }

    fn blame(self, node: &NodeName, mut found: Explanation) -> Explanation {
        if found.reason == Reason::AsWanted {
            found.reason = self.reason;
            found.since_ms = Some(self.since_ms);
        }
        found.blocking = Some((ObjectKind::Node, Key::cluster_wide(node.as_str())));
        found.evidence.insert(0, self.evidence);
        found.exits.splice(..0, self.exits);
        found
    }
}

/// Explains a node, if its reports do not arrive.
pub(super) fn explain_node(state: &State, name: &NodeName) -> Option<Explanation> {
    let Cause { reason, sentence, since_ms, evidence, exits, .. } = Cause::of_node(state, name)?;
    let unknown =
        state.pods_on(name).map(|(key, _)| format!("the status of pod {} may be outdated", display_name(key)));
    let evidence = std::iter::once(evidence).chain(unknown).collect();
    Some(Explanation { reason, sentence, blocking: None, since_ms: Some(since_ms), evidence, exits })
}

/// Adds to the explanation of a pod that the reports of its node do not arrive.
pub(super) fn with_node_of_pod(state: &State, key: &Key, pod: &Pod, found: Explanation) -> Explanation {
    let Some((node, mut cause)) = Cause::of_pod(state, pod) else { return found };
    let force = Exit::ForceDelete(key.clone());
    if cause.reason == Reason::NodeSilent && !found.exits.contains(&force) {
        cause.exits.push(force);
    }
    let sentence = if found.reason == Reason::AsWanted {
        format!("pod {} was Ready at its last report, but may have ended since: {}", display_name(key), cause.clause)
    } else {
        format!("{}; {}, so this may be outdated", found.sentence, cause.clause)
    };
    cause.blame(node, Explanation { sentence, ..found })
}

/// Names a pod on such a node, if its workload seems to be as wanted. Objects of other kinds have no pods.
pub(super) fn with_pods_of_workload(state: &State, kind: ObjectKind, key: &Key, found: Explanation) -> Explanation {
    if found.reason != Reason::AsWanted {
        return found;
    }
    let first = match kind {
        ObjectKind::StatefulSet => state.members(key).find_map(|(name, pod)| Some((name, Cause::of_pod(state, pod)?))),
        ObjectKind::Deployment
        | ObjectKind::ReplicaSet
        | ObjectKind::DaemonSet
        | ObjectKind::Job
        | ObjectKind::CronJob => {
            let nodes = state.nodes.iter().filter(|(_, node)| node.stall.is_some() || node.silence.is_some());
            let pods = nodes.flat_map(|(node, _)| state.pods_on(node));
            let mut own = pods.filter(|(name, pod)| former::belongs_to(state, name, pod, kind, key));
            own.find_map(|(name, pod)| Some((name, Cause::of_pod(state, pod)?)))
        }
        _ => None,
    };
    let Some((pod, (node, cause))) = first else { return found };
    let sentence = format!("{}; but pod {} may have ended: {}", found.sentence, pod.name, cause.clause);
    cause.blame(node, Explanation { sentence, ..found })
}
