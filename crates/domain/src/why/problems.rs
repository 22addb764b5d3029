//! What is wrong in the whole cluster: the objects that are not as they should be, joined where the cause is the same.

use std::collections::BTreeMap;

use super::{Explanation, Reason, explain, pod, storage_refusal};
use crate::id::{Key, NodeName};
use crate::job::Verdict;
use crate::object::{Claim, LeftBehind};
use crate::object_kind::ObjectKind;
use crate::state::State;
use crate::workload::WorkloadKind;

/// Objects of one kind that are not as they should be, all for the same cause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// The cause in a word.
    pub reason: Reason,
    /// The cause in a few words that name none of the objects, such as "held: node n1 is unreachable".
    pub summary: String,
    /// The kind of the objects.
    pub kind: ObjectKind,
    /// The first of the objects, in the order of their keys.
    pub first: Key,
    /// The number of objects.
    pub count: usize,
}

/// The problems of nodes, pods, sets, jobs, claims and namespaces, in this order, because a node is often the cause of the others. A
/// namespace limits them to the objects in it and to nodes.
#[must_use]
pub fn problems(state: &State, namespace: Option<&str>) -> Vec<Problem> {
    let is_there = |key: &&Key| namespace.is_none_or(|namespace| key.namespace.as_str() == namespace);
    // Most objects of a large cluster are fine, and need no explanation.
    let pods = state.pods.iter().filter(|(_, pod)| !pod::is_as_wanted(pod)).map(|(key, _)| key);
    let is_bound = |claim: &Claim| claim.volume.is_some() && !claim.is_lost && claim.deleting_at_ms.is_none();
    let is_fine = |key: &Key, claim: &Claim| is_bound(claim) && storage_refusal(state, key).is_none();
    let claims = state.claims.iter().filter(|(key, claim)| !is_fine(key, claim)).map(|(key, _)| key);
    let mut problems = join(state, ObjectKind::Node, state.nodes.keys().map(|name| Key::cluster_wide(name.as_str())));
    problems.extend(former_copies(state.former_pods().filter(|(key, _)| is_there(key))));
    problems.extend(join(state, ObjectKind::Pod, pods.filter(is_there).cloned()));
    problems.extend(join(state, ObjectKind::StatefulSet, state.sets.keys().filter(is_there).cloned()));
    let failed = state.workloads[WorkloadKind::Job]
        .iter()
        .filter(|(_, job)| job.run.verdict.is_some_and(|one| one != Verdict::CompletionsReached));
    problems.extend(join(state, ObjectKind::Job, failed.map(|(key, _)| key).filter(is_there).cloned()));
    problems.extend(join(state, ObjectKind::PersistentVolumeClaim, claims.filter(is_there).cloned()));
    let ending =
        state.keys(ObjectKind::Namespace, None).filter(|key| namespace.is_none_or(|name| key.name.as_str() == name));
    problems.extend(join(state, ObjectKind::Namespace, ending));
    problems
}

/// One problem for each node on which former copies of pods may still run. Their successors may be as wanted, or have problems of
/// their own.
fn former_copies<'a>(copies: impl Iterator<Item = (&'a Key, &'a LeftBehind)>) -> impl Iterator<Item = Problem> {
    let mut by_node: BTreeMap<&NodeName, (&Key, usize)> = BTreeMap::new();
    for (key, left) in copies {
        by_node.entry(&left.node).or_insert((key, 0)).1 += 1;
    }
    by_node.into_iter().map(|(node, (first, count))| Problem {
        reason: Reason::FormerCopyMayRun,
        summary: format!("may run twice: a former copy may still run on node {node}"),
        kind: ObjectKind::Pod,
        first: first.clone(),
        count,
    })
}

/// The problems of these objects, which are all of one kind.
fn join(state: &State, kind: ObjectKind, keys: impl Iterator<Item = Key>) -> Vec<Problem> {
    let mut joined: BTreeMap<(Reason, String), (Key, usize)> = BTreeMap::new();
    for key in keys {
        let Some(explanation) = explain(state, kind, &key) else { continue };
        if let Some(summary) = summary(state, &key, &explanation) {
            joined.entry((explanation.reason, summary)).or_insert((key, 0)).1 += 1;
        }
    }
    let problem = |((reason, summary), (first, count))| Problem { reason, summary, kind, first, count };
    joined.into_iter().map(problem).collect()
}

/// The cause in a few words. `None` if the object is as a person wants it, or if it waits for a pod with a problem of its
/// own.
fn summary(state: &State, key: &Key, explanation: &Explanation) -> Option<String> {
    let blocking = explanation.blocking.as_ref().map(|(_, key)| key);
    Some(match explanation.reason {
        Reason::AsWanted
        | Reason::NodeCordoned
        | Reason::Suspended
        | Reason::RolloutPartitioned
        | Reason::RolloutByHand => return None,
        Reason::Held => format!("held: node {} is unreachable", blocking?.name),
        Reason::RollCall => "waits for the roll call: the cluster continues from older data".to_owned(),
        // `former_copies` lists it.
        Reason::FormerCopyMayRun => return None,
        Reason::Stopping => "stopping".to_owned(),
        Reason::NoNodeFits => format!("pending: {}", pod::placement_obstacle(state.pods.get(key)?)),
        Reason::NotReady => pod::readiness_obstacle(state.pods.get(key)?),
        Reason::NotAvailableYet => "ready, but not long enough to be available".to_owned(),
        Reason::JobFailed => "failed".to_owned(),
        // Its job tries again, or is listed itself.
        Reason::Ended if state.job_of(key, state.pods.get(key)?).is_some() => return None,
        Reason::Ended => "ended, and not replaced yet".to_owned(),
        Reason::PodFinalizing => "ended, and kept by its finalizers".to_owned(),
        Reason::WaitsForPod | Reason::WaitsForPodToGo => {
            let is_listed = !pod::is_as_wanted(state.pods.get(blocking?)?);
            return (!is_listed).then(|| "waits until a pod is gone".to_owned());
        }
        Reason::WaitsToMakePod => "waits before it creates a pod".to_owned(),
        Reason::PodNotAdmitted => "admission refuses its next pod".to_owned(),
        Reason::NameIsTaken => "the name of one of its pods belongs to another pod".to_owned(),
        Reason::RolloutPaused => "its rollout is paused".to_owned(),
        Reason::ClaimInUse => "not deleted yet: a pod uses it".to_owned(),
        Reason::VolumeLost => "lost: its volume does not exist any more".to_owned(),
        Reason::ClassCannotShare => "pending: its class cannot share a volume between nodes".to_owned(),
        Reason::WaitsForConsumer => "pending until a pod uses it".to_owned(),
        Reason::NoVolumeFits => "pending: no volume fits".to_owned(),
        Reason::ClassNotFound => "pending: its class does not exist".to_owned(),
        Reason::DriverNotFound => "pending: no node has the volume driver of its class".to_owned(),
        Reason::NamedVolumeUnfit => "pending: the volume that it names does not fit".to_owned(),
        Reason::WaitsForProvisioner => "pending: its provisioner has not created a volume yet".to_owned(),
        Reason::WaitsForDetach => "not deleted yet: its volume is still attached".to_owned(),
        Reason::StorageNotMade => "pending: a node could not create its volume".to_owned(),
        Reason::WaitsForDependent => "not deleted yet: waits until another object is gone".to_owned(),
        Reason::ClaimFinalizing | Reason::Finalizing => "not deleted yet: kept by its finalizers".to_owned(),
        Reason::NodeUnreachable => "unreachable".to_owned(),
        // The node is listed itself.
        Reason::NodeStalled | Reason::NodeSilent if blocking.is_some() => return None,
        Reason::NodeStalled => "its agent is stalled: the status of its pods may be outdated".to_owned(),
        Reason::NodeSilent => "silent: its lease is over, and the status of its pods may be outdated".to_owned(),
        Reason::NodeShuttingDown => "shutting down".to_owned(),
        Reason::NodeShutDown => "shut down".to_owned(),
        Reason::NodeEndsLeftovers => "stops old pods before it gets new ones".to_owned(),
    })
}
