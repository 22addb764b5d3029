//! Replica sets: keeps the number of their pods. Never ends a hold: a held pod without claims is no longer counted, and any other keeps
//! its place.

use super::stateful_set::is_over;
use super::turn::CALL_WORK;
use crate::draft::Draft;
use crate::event::Event;
use crate::extra::Owner;
use crate::id::{Key, Name, fnv1a};
use crate::object::{Meta, Phase, Pod};
use crate::object_kind::ObjectKind;
use crate::state::State;
use crate::workload::{StandIn, Workload, WorkloadKind};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// One step makes or deletes no more pods than this.
pub(super) const STEP_PODS_MAX: usize = 4_096;
/// The longest part of the name of a pod before its last five characters: the name is a host name, too.
const PREFIX_BYTES_MAX: usize = 58;
/// Of two pods, a scale-down deletes the one with the lower number in this annotation.
const ANNOTATION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";

/// Takes the next step for a replica set. Its events wake it again.
pub(crate) fn reconcile(draft: &mut Draft, key: &Key) {
    let state = draft.state();
    let Some(set) = state.replica_sets.get(key).filter(|set| !set.meta.is_deleting()).cloned() else { return };
    let (census, pods_max) = (state.census(key, &set), STEP_PODS_MAX / draft.share.divisor());
    let steps = [own_pods, discounts, surplus];
    let mut events =
        steps.into_iter().map(|step| step(state, key, &set)).find(|events| !events.is_empty()).unwrap_or_default();
    let mut missing = set.spec.replicas.saturating_sub(census.replicas + census.blocking);
    if 0 < missing {
        let may_create = events.is_empty() && !state.is_ending(&key.namespace);
        missing = if may_create { missing.saturating_sub(places_of_strays(state, key, &set)) } else { 0 };
    }
    events.truncate(pods_max);
    draft.count_work(CALL_WORK * u64::from(census.total));
    draft.record_all(events);
    for _ in (0..missing).take(pods_max) {
        draft.record(Event::OwnedPodCreated { pod: free_name(draft.state(), key, ""), owner: key.name.clone() });
    }
}

/// The places that held pods of former replica sets keep. With `Recreate`, one of another template keeps them all.
fn places_of_strays(state: &State, key: &Key, set: &Workload) -> u32 {
    let deployment = state.deployment_of(key, set).map(|(_, deployment)| &deployment.spec);
    let recreates = deployment.is_some_and(|spec| spec.rollout.rolling.is_none());
    let places = |pod: &Pod| if recreates && !pod.template.means_same(&set.spec.template) { u32::MAX } else { 1 };
    let strays = state.held_strays(&key.namespace, deployment.unwrap_or(&set.spec), recreates);
    strays.fold(0, |sum, (_, pod)| sum.saturating_add(places(pod)))
}

/// Characters for a name, in the alphabet of Kubernetes, which spells no words.
pub(crate) fn suffix(seed: &str, len: usize) -> String {
    const ALPHABET: &[u8; 27] = b"bcdfghjklmnpqrstvwxz2456789";
    let digits = std::iter::successors(Some(fnv1a(seed).rotate_left(29)), |rest| Some(rest / 27));
    digits.take(len).map(|rest| char::from(ALPHABET[(rest % 27) as usize])).collect()
}

/// A name for a pod of a workload. `infix` stands between the name of the workload and the random part, and is never cut.
pub(super) fn free_name(state: &State, set: &Key, infix: &str) -> Key {
    let stem = format!("{}-", set.name).replace('.', "-");
    let prefix: String = stem.chars().take(PREFIX_BYTES_MAX - infix.len()).chain(infix.chars()).collect();
    let name = |attempt: u64| format!("{prefix}{}", suffix(&format!("{attempt} {} {prefix}", state.revision), 5));
    let mut keys = (0..).map(|attempt| Key { namespace: set.namespace.clone(), name: name(attempt).into() });
    keys.find(|key| !state.pods.contains_key(key)).expect("invariant: there are more names than pods")
}

/// Makes a workload the controller of an object, or, with `None`, takes its controller away.
pub(super) fn with_controller(kind: ObjectKind, key: &Key, meta: &Meta, controller: Option<Owner>) -> Event {
    let is_replaced = |owner: &Owner| {
        owner.is_controller == Some(true) || controller.as_ref().is_some_and(|new| new.uid == owner.uid)
    };
    let others: Vec<Owner> = meta.owners().iter().filter(|owner| !is_replaced(owner)).cloned().collect();
    Event::OwnersChanged { kind, object: key.clone(), owners: others.into_iter().chain(controller).collect() }
}

fn own_pods(state: &State, key: &Key, set: &Workload) -> Vec<Event> {
    ownership(state, WorkloadKind::ReplicaSet, key, set)
}

/// Releases the pods that the selector of a workload no longer matches, and adopts those that it matches and nobody manages.
pub(super) fn ownership(state: &State, kind: WorkloadKind, key: &Key, set: &Workload) -> Vec<Event> {
    let is_selected = |pod: &Pod| set.spec.selects(&pod.meta.labels);
    let strays = state.pods_managed_by(kind, key, set).filter(|(_, pod)| pod.deletion.is_none() && !is_selected(pod));
    let unmanaged = state.index.unmanaged.range(Key { name: Name::default(), ..key.clone() }..);
    let near =
        unmanaged.take_while(|pod| pod.namespace == key.namespace).filter_map(|pod| state.pods.get_key_value(pod));
    let found = near.filter(|(_, pod)| pod.deletion.is_none() && !is_over(pod) && is_selected(pod));
    let own = || Some(Owner::controller(kind.kind(), &key.name, set.meta.uid));
    let released = strays.map(|(key, pod)| with_controller(ObjectKind::Pod, key, &pod.meta, None));
    released.chain(found.map(|(key, pod)| with_controller(ObjectKind::Pod, key, &pod.meta, own()))).collect()
}

/// Stops counting the held pods that do not tolerate their node even for a moment. The others wait for [time](super::due).
fn discounts(state: &State, key: &Key, set: &Workload) -> Vec<Event> {
    let is_due = |key: &Key, pod: &Pod| {
        pod.hold.as_ref().is_some_and(|hold| state.stand_in(key, pod) == Some(StandIn::At(hold.at_ms)))
    };
    let due = state.pods_of(key, set).filter(|(key, pod)| pod.is_replica() && is_due(key, pod));
    due.map(|(key, pod)| Event::PodDiscounted { pod: key.clone(), uid: pod.meta.uid }).collect()
}

/// Deletes the pods that have ended, and those beyond the replicas. Of the discounted ones, as many stay as could count again.
fn surplus(state: &State, key: &Key, set: &Workload) -> Vec<Event> {
    let staying = state.pods_of(key, set).filter(|(_, pod)| pod.deletion.is_none());
    let (mut counted, others): (Vec<_>, Vec<_>) = staying.partition(|(_, pod)| pod.is_replica());
    let (ended, discounted): (Vec<_>, Vec<_>) = others.into_iter().partition(|(_, pod)| is_over(pod));
    let wanted = set.spec.replicas as usize;
    let excess = counted.len().saturating_sub(wanted);
    if 0 < excess {
        sort_for_deletion(&mut counted);
    }
    let leaving = counted.into_iter().take(excess).chain(ended).chain(discounted.into_iter().skip(wanted));
    leaving.map(|(key, pod)| stop(key, pod)).collect()
}

/// Deletes a pod with its whole grace.
pub(super) fn stop(key: &Key, pod: &Pod) -> Event {
    Event::PodDeletionRequested {
        pod: key.clone(),
        uid: pod.meta.uid,
        grace_ms: pod.template.grace_ms,
        is_forced: false,
    }
}

/// The order of Kubernetes: a pod that serves less goes first, then a cheaper one, one from a fuller node, and a newer one.
fn sort_for_deletion(pods: &mut [(&Key, &Arc<Pod>)]) {
    let worth = |pod: &Pod| {
        let cost = pod.meta.annotations.get(&ANNOTATION_COST.into()).and_then(|cost| cost.as_str().parse().ok());
        let health = (pod.binding.is_some(), pod.status.phase == Phase::Running, pod.is_ready(), pod.is_available);
        (health, cost.unwrap_or(0i32))
    };
    pods.sort_by_cached_key(|(_, pod)| (worth(pod), Reverse((pod.ready_at_ms, pod.meta.uid))));
    // The pods that a node still has when it is the turn of each. With one number for all its pods, a node would lose them all.
    let (mut on_node, mut crowds) = (BTreeMap::new(), BTreeMap::new());
    for (_, pod) in pods.iter().rev() {
        let count = on_node.entry(pod.binding.as_ref().map(|binding| binding.node.clone())).or_insert(0u32);
        *count += 1;
        crowds.insert(pod.meta.uid, *count);
    }
    pods.sort_by_cached_key(|(_, pod)| (worth(pod), Reverse(crowds[&pod.meta.uid])));
}
