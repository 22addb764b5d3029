//! The former copies of pods that may still run, since only a user has called them dead.

use super::{Exit, Explanation, Reason};
use crate::draft::display_name;
use crate::id::{Key, NodeName};
use crate::object::{Pod, Volume};
use crate::object_kind::ObjectKind;
use crate::state::State;
use crate::storage_client::OldWriter;
use std::collections::BTreeSet;
use std::fmt::Write as _;

/// The most pods with former copies that the explanation of a workload names.
const PODS_MAX: usize = 10;

/// Explains a pod that does not exist any more, as long as a former copy of it may still run.
pub(super) fn explain_gone(state: &State, key: &Key) -> Option<Explanation> {
    let (_, _, left) = state.former_copies(key).next()?;
    Some(Explanation {
        reason: Reason::FormerCopyMayRun,
        sentence: format!("pod {} does not exist any more", display_name(key)),
        since_ms: Some(left.at_ms),
        ..Explanation::default()
    })
}

/// Adds the former copies of a pod. For a force-deleted pod, it also names the successors.
pub(super) fn with_copies_of_pod(state: &State, key: &Key, mut found: Explanation) -> Explanation {
    for (former, _, left) in state.former_copies(key) {
        let alias = if former == key { String::new() } else { format!(", pod {},", display_name(former)) };
        let _ = write!(found.sentence, "; a former copy of it{alias} may still run on node {}", left.node);
        if former == key {
            for successor in state.successors(left).filter(|successor| *successor != key).take(PODS_MAX) {
                found.evidence.push(format!("pod {} has started on a volume of that copy", display_name(successor)));
            }
        }
    }
    add_evidence(state, key, &mut found);
    found
}

/// Adds the former copies of the pods of a workload. Objects of other kinds have none.
pub(super) fn with_copies_of_workload(
    state: &State,
    kind: ObjectKind,
    key: &Key,
    mut found: Explanation,
) -> Explanation {
    let named = state.former_pods().flat_map(|(former, left)| state.successors(left).chain([former]));
    let pods: BTreeSet<&Key> = named.filter(|pod| pod.namespace == key.namespace).collect();
    let is_own = |pod: &&Key| state.pods.get(*pod).is_some_and(|record| belongs_to(state, pod, record, kind, key));
    for pod in pods.into_iter().filter(is_own).take(PODS_MAX) {
        if let Some((_, _, left)) = state.former_copies(pod).next() {
            let _ = write!(found.sentence, "; a former copy of pod {} may still run on node {}", pod.name, left.node);
        }
        add_evidence(state, pod, &mut found);
    }
    found
}

/// Whether a workload has a pod, directly or through a replica set or a job.
pub(super) fn belongs_to(state: &State, pod_key: &Key, pod: &Pod, kind: ObjectKind, key: &Key) -> bool {
    if kind == ObjectKind::StatefulSet {
        return pod.set_key(pod_key) == *key;
    }
    let controller = pod.meta.controller().and_then(|owner| owner.place(pod_key));
    let above = controller.as_ref().and_then(|(kind, key)| state.meta(*kind, key)?.controller()?.place(key));
    [controller, above].contains(&Some((kind, key.clone())))
}

/// Adds the facts about the former copies of a pod, and the ways to end them.
fn add_evidence(state: &State, key: &Key, found: &mut Explanation) {
    let mut nodes: BTreeSet<&NodeName> = BTreeSet::new();
    for (former, uid, left) in state.former_copies(key) {
        let node = &left.node;
        nodes.insert(node);
        found.evidence.push(format!(
            "a user declared the copy of {} on {node} dead, and {node} has not reported the end of its processes (uid {})",
            display_name(former),
            crate::uid_text(&state.cluster, uid)
        ));
        for exit in [Exit::EndFormerCopies(node.clone()), Exit::RestartNode(node.clone())] {
            if !found.exits.contains(&exit) {
                found.exits.push(exit);
            }
        }
    }
    let is_common = |volume: &Volume| {
        state.former_copies(key).any(|(former, _, left)| former == key || left.may_write_to(&volume.spec.handle))
    };
    let volumes = state.pods.get(key).into_iter().flat_map(|pod| state.volumes_of(pod));
    for (volume, record) in volumes.filter(|(_, record)| is_common(record)) {
        for OldWriter { is_refused, words } in nodes.iter().map(|node| state.old_writer(record, node)) {
            let writers = if is_refused { "only one copy can" } else { "both copies may" };
            found.evidence.push(format!("{writers} write to volume {volume}; driver {} {words}", record.spec.driver));
        }
    }
}
