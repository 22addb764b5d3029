//! Why pods and nodes wait during a roll call.

use super::{Exit, Explanation, Reason};
use crate::draft::display_name;
use crate::id::{Key, NodeName};
use crate::object_kind::ObjectKind;
use crate::roll_call::Obstacle;
use crate::state::State;

/// An explanation names at most so many obstacles.
const OBSTACLES_MAX: usize = 10;

/// Explains a pod without a node, if a roll call is open.
pub(super) fn explain_pod(state: &State, key: &Key) -> Option<Explanation> {
    let call = state.open_roll_call()?;
    let mut found = Explanation {
        reason: Reason::RollCall,
        sentence: format!(
            "pod {} is Pending: the cluster continues from older data, and starts no pod before it knows which pods run",
            display_name(key)
        ),
        since_ms: Some(call.at_ms),
        ..Explanation::default()
    };
    for obstacle in state.roll_call_obstacles().take(OBSTACLES_MAX) {
        found.evidence.push(match obstacle {
            Obstacle::Silent(node) => silence(node),
            Obstacle::Unknown(count) => format!(
                "agents remember nodes that joined after the data was saved; up to {count} of them have not answered"
            ),
            Obstacle::Leftovers(node) => format!("node {node} has to end pods that the data does not have"),
            Obstacle::Stopping(pod) => format!("pod {} has to stop", display_name(pod)),
        });
        if let Obstacle::Silent(node) | Obstacle::Leftovers(node) = obstacle {
            found.evidence.extend(state.unknown_clients(node));
            found.blocking.get_or_insert_with(|| (ObjectKind::Node, Key::cluster_wide(node.as_str())));
            if state.nodes.get(node).is_some_and(|record| record.unreachable.is_some()) {
                found.exits.extend([Exit::Heal(node.clone()), Exit::RemoveNode(node.clone())]);
            }
        }
    }
    found.exits.push(Exit::EndRollCall);
    Some(found)
}

/// Explains a node that keeps a roll call open.
pub(super) fn explain_node(state: &State, node: &NodeName) -> Option<Explanation> {
    let call = state.open_roll_call().filter(|_| state.awaits(node))?;
    Some(Explanation {
        reason: Reason::RollCall,
        sentence: format!("{}; no pod is started before that", silence(node)),
        since_ms: Some(call.at_ms),
        evidence: state.unknown_clients(node).into_iter().collect(),
        exits: vec![Exit::Heal(node.clone()), Exit::RemoveNode(node.clone()), Exit::EndRollCall],
        ..Explanation::default()
    })
}

pub(super) fn silence(node: &NodeName) -> String {
    format!("node {node} has not said which pods it runs since the cluster went back to older data")
}
