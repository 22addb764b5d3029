//! Why a deployment or a replica set is as it is, and whether another pod starts beside a held one of theirs.

use super::{Explanation, Reason, pod, seconds};
use crate::draft::display_name;
use crate::id::Key;
use crate::object::Pod;
use crate::object_kind::ObjectKind;
use crate::state::State;
use crate::workload::{StandIn, Workload};
use std::sync::Arc;

/// A sentence about a held pod of a replica set or of a job.
pub(super) fn stand_in(state: &State, key: &Key, pod: &Pod) -> Option<String> {
    if let Some((job, _)) = state.job_of(key, pod).filter(|_| pod.may_run()) {
        return Some(format!("job {} starts no other attempt in its place", job.name));
    }
    let (hold, (set, _)) = (pod.hold.as_ref()?, state.replica_set_of(key, pod)?);
    let none = |why: &str| format!("replicaset {} starts no other pod in its place, because {why}", set.name);
    Some(match state.stand_in(key, pod)? {
        _ if hold.is_discounted => {
            format!("it has no claims, so replicaset {} has started another pod beside it", set.name)
        }
        StandIn::HasClaim => {
            none(&format!("it may still write to persistentvolumeclaim {}", pod.claims.first()?.claim.name))
        }
        StandIn::Recreates => none("its deployment has the strategy Recreate"),
        _ if !pod.is_replica() => format!("it has no claims, so replicaset {} does not wait for it", set.name),
        StandIn::Tolerated => none("it tolerates an unreachable node without a time limit"),
        StandIn::At(at_ms) => format!(
            "it has no claims, so replicaset {} starts another pod beside it after the {} of its toleration",
            set.name,
            seconds(at_ms - hold.at_ms)
        ),
    })
}

pub(super) fn explain_replica_set(state: &State, key: &Key, set: &Workload) -> Explanation {
    let name = format!("replicaset {}", display_name(key));
    let pods: Vec<_> = state.pods_of(key, set).collect();
    let strays: Vec<_> = state.strays_of_set(key, set).into_iter().collect();
    explain_pods(
        state,
        &name,
        (key, set),
        &pods,
        &strays,
        state.silent_place_keeper(key, state.governing_spec(key, set)),
    )
}

pub(super) fn explain_deployment(state: &State, key: &Key, deployment: &Workload) -> Explanation {
    let name = format!("deployment {}", display_name(key));
    let (mut new, mut old, mut has_newest) = (Vec::new(), Vec::new(), false);
    let mut strays = state.strays_of_deployment(key, deployment);
    for (set_key, set) in state.replica_sets_of(key, deployment) {
        let is_newest = !has_newest && set.has_template_of(deployment);
        has_newest |= is_newest;
        if is_newest { &mut new } else { &mut old }.extend(state.pods_of(set_key, set));
        if is_newest {
            strays.extend(state.strays_of_set(set_key, set));
        }
    }
    if deployment.spec.rollout.is_paused && (!has_newest || old.iter().any(|(_, pod)| pod.is_replica())) {
        let sentence = format!("the rollout of {name} is paused: kubectl rollout resume continues it");
        return Explanation { reason: Reason::RolloutPaused, sentence, ..Explanation::default() };
    }
    old.extend(strays);
    explain_pods(state, &name, (key, deployment), &new, &old, state.silent_place_keeper(key, &deployment.spec))
}

/// Explains a workload by a pod that it waits for.
pub(super) fn waits_for(
    state: &State,
    name: &str,
    reason: Reason,
    what: &str,
    (key, pod): (&Key, &Arc<Pod>),
) -> Explanation {
    let inner = pod::explain(state, key, pod);
    let sentence = format!("{name} waits until pod {} {what}: {}", key.name, inner.sentence);
    Explanation { reason, sentence, blocking: Some((ObjectKind::Pod, key.clone())), ..inner }
}

/// Explains a workload whose next pod admission refuses.
pub(super) fn not_admitted(name: &str, refusal: &crate::admission::Refusal) -> Explanation {
    let sentence = format!("{name} cannot create its next pod: {refusal}");
    Explanation { reason: Reason::PodNotAdmitted, sentence, ..Explanation::default() }
}

type Pods<'a> = [(&'a Key, &'a Arc<Pod>)];

/// Explains a workload by its first pod that is in the way. `old` has those of former templates and replica sets.
/// `silent` keeps it from making pods.
fn explain_pods(
    state: &State,
    name: &str,
    (key, workload): (&Key, &Workload),
    new: &Pods<'_>,
    old: &Pods<'_>,
    silent: Option<(&Key, &Arc<Pod>)>,
) -> Explanation {
    let (all, wanted) = (|| new.iter().chain(old), workload.spec.replicas);
    let waits = |reason, what: &str, pod: &(&Key, &Arc<Pod>)| waits_for(state, name, reason, what, *pod);
    let keeps_place = |(key, pod): &&(&Key, &Arc<Pod>)| {
        matches!(state.stand_in(key, pod), Some(StandIn::HasClaim | StandIn::Recreates))
    };
    if let Some(held) = all().find(keeps_place) {
        return waits(Reason::WaitsForPod, "returns or is gone", held);
    }
    if let Some(unwell) = new.iter().find(|(_, pod)| pod.is_replica() && !pod::is_as_wanted(pod)) {
        return waits(Reason::WaitsForPod, "is available", unwell);
    }
    let count = new.iter().filter(|(_, pod)| pod.is_replica()).count();
    if count < wanted as usize
        && let Some(refusal) = state.pod_refusal(&key.namespace, &workload.spec.template)
    {
        return not_admitted(name, &refusal);
    }
    if let Some(silent) = silent.filter(|_| count < wanted as usize) {
        return waits(Reason::WaitsForPod, "returns or is gone", &silent);
    }
    let former = old.iter().filter(|(_, pod)| pod.is_replica() || count < wanted as usize);
    if let Some(former) = former.min_by_key(|(_, pod)| pod::is_as_wanted(pod)) {
        return waits(Reason::WaitsForPodToGo, "is gone", former);
    }
    if count < wanted as usize {
        if let Some(ending) = new.iter().find(|(_, pod)| pod.is_held_or_ending() && pod.has_writable_claim()) {
            return waits(Reason::WaitsForPodToGo, "has stopped", ending);
        }
        let sentence = format!("{name} has {count} of {wanted} pods, and is about to make the others");
        return Explanation { reason: Reason::WaitsToMakePod, sentence, ..Explanation::default() };
    }
    // The numbers of the status leave out the pods that are being deleted, which may still run.
    let going = all().filter(|(_, pod)| pod.deletion.is_some());
    let surplus = going.chain(new.iter().filter(|(_, pod)| pod.is_replica()).skip(wanted as usize));
    if let Some(surplus) = surplus.min_by_key(|(_, pod)| pod.hold.is_none()) {
        return waits(Reason::WaitsForPodToGo, "is gone", surplus);
    }
    let held = all().filter_map(|(key, pod)| {
        Some(format!("pod {} is held on node {}: {}", key.name, pod.hold.as_ref()?.node, stand_in(state, key, pod)?))
    });
    let sentence = format!("{name} is as wanted: {wanted}/{wanted} pods are Ready");
    Explanation { sentence, evidence: held.take(10).collect(), ..Explanation::default() }
}
