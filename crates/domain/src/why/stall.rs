//! Nodes whose agent is stalled. The last reports about their pods may be outdated.

use super::{Exit, Explanation, Reason, former};
use crate::draft::display_name;
use crate::id::{Key, NodeName};
use crate::object::{Pod, Stall};
use crate::object_kind::ObjectKind;
use crate::plan::stateful_set::is_over;
use crate::state::State;

/// Explains a node, if its agent is stalled.
pub(super) fn explain_node(state: &State, name: &NodeName) -> Option<Explanation> {
    let stall = state.nodes.get(name)?.stall.as_ref()?;
    let unknown =
        state.pods_on(name).map(|(key, _)| format!("the status of pod {} may be outdated", display_name(key)));
    Some(Explanation {
        reason: Reason::NodeStalled,
        sentence: format!(
            "node {name} is not Ready: its agent is stalled, and only keeps its lease; it starts, stops and reports no pod"
        ),
        blocking: None,
        since_ms: Some(stall.at_ms),
        evidence: std::iter::once(evidence(name, stall)).chain(unknown).collect(),
        exits: vec![Exit::RepairAgent(name.clone())],
    })
}

/// Adds the stall of its node to the explanation of a pod.
pub(super) fn with_node_of_pod(state: &State, key: &Key, pod: &Pod, found: Explanation) -> Explanation {
    let Some((node, stall)) = stall_of(state, pod) else { return found };
    let sentence = if found.reason == Reason::AsWanted {
        format!(
            "pod {} was Ready at its last report, but may have ended since: the agent of node {node} is stalled",
            display_name(key)
        )
    } else {
        format!("{}; the agent of node {node} is stalled, so this may be outdated", found.sentence)
    };
    blame(Explanation { sentence, ..found }, node, stall)
}

/// Names a pod on a stalled node, if its workload seems to be as wanted. Objects of other kinds have no pods.
pub(super) fn with_pods_of_workload(state: &State, kind: ObjectKind, key: &Key, found: Explanation) -> Explanation {
    if found.reason != Reason::AsWanted {
        return found;
    }
    let first = match kind {
        ObjectKind::StatefulSet => state.members(key).find_map(|(name, pod)| Some((name, stall_of(state, pod)?))),
        ObjectKind::Deployment
        | ObjectKind::ReplicaSet
        | ObjectKind::DaemonSet
        | ObjectKind::Job
        | ObjectKind::CronJob => {
            let stalled = state.nodes.iter().filter(|(_, node)| node.stall.is_some());
            let pods = stalled.flat_map(|(node, _)| state.pods_on(node));
            let mut own = pods.filter(|(name, pod)| former::belongs_to(state, name, pod, kind, key));
            own.find_map(|(name, pod)| Some((name, stall_of(state, pod)?)))
        }
        _ => None,
    };
    let Some((pod, (node, stall))) = first else { return found };
    let sentence =
        format!("{}; but pod {} may have ended: the agent of node {node} is stalled", found.sentence, pod.name);
    blame(Explanation { sentence, ..found }, node, stall)
}

/// The node of a pod and its stall, if the pod depends on a stalled agent.
fn stall_of<'a>(state: &'a State, pod: &'a Pod) -> Option<(&'a NodeName, &'a Stall)> {
    let node = &pod.binding.as_ref()?.node;
    let stall = state.nodes.get(node)?.stall.as_ref()?;
    let is_settled = pod.end.is_some() || (is_over(pod) && pod.deletion.is_none());
    (!is_settled).then_some((node, stall))
}

fn blame(mut found: Explanation, node: &NodeName, stall: &Stall) -> Explanation {
    if found.reason == Reason::AsWanted {
        found.reason = Reason::NodeStalled;
        found.since_ms = Some(stall.at_ms);
    }
    found.blocking = Some((ObjectKind::Node, Key::cluster_wide(node.as_str())));
    found.evidence.insert(0, evidence(node, stall));
    found.exits.insert(0, Exit::RepairAgent(node.clone()));
    found
}

fn evidence(node: &NodeName, stall: &Stall) -> String {
    format!("revision {} recorded that only fallback heartbeats arrive from the agent of {node}", stall.since)
}
