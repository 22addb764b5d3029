//! Replica sets: keeps the number of their pods. Never ends a hold: a held pod without claims is no longer counted, and any other keeps
//! its place. A deleted pod that writes to a claim [may keep it](crate::strays::Keeping) until it has stopped.
//!
//! `PodDiscounted` records that a held pod no longer counts, so that no status depends on the time.

mod roster;

pub(crate) use self::roster::Roster;
use super::stateful_set::is_over;
use super::turn::CALL_WORK;
use crate::draft::Draft;
use crate::event::Event;
use crate::extra::Owner;
use crate::id::{Key, Name, fnv1a};
use crate::object::{Meta, Pod};
use crate::object_kind::ObjectKind;
use crate::state::State;
use crate::workload::{ANNOTATION_DESIRED, StandIn, Workload, WorkloadKind, WorkloadSpec};

/// One step makes or deletes no more pods than this.
pub(super) const STEP_PODS_MAX: usize = 4_096;
/// The longest part of the name of a pod before its last five characters: the name is a host name, too.
const PREFIX_BYTES_MAX: usize = 58;

/// Takes the next step for a replica set. Its events wake it again.
pub(crate) fn reconcile(draft: &mut Draft, key: &Key) {
    let pods_max = STEP_PODS_MAX / draft.share.divisor();
    let (state, rosters) = draft.with_rosters();
    let Some(set) = state.workloads[WorkloadKind::ReplicaSet].get(key).filter(|set| !set.meta.is_deleting()).cloned()
    else {
        return;
    };
    let roster = rosters.of_replica_set(state, key, &set);
    let census = roster.census(state, key, &set);
    let mut events = adoptions_and_releases(state, key, &set, roster);
    if events.is_empty() {
        events = discounts(state, roster);
    }
    let mut excess = 0;
    if events.is_empty() {
        excess = census.replicas.saturating_sub(set.spec.replicas);
        events = useless(state, &set, roster).take(pods_max).collect();
    }
    let mut missing = set.spec.replicas.saturating_sub(census.replicas + census.blocking);
    if 0 < missing {
        let spec = state.governing_spec(key, &set);
        let may_create =
            events.is_empty() && !state.is_ending(&key.namespace) && state.silent_place_keeper(key, spec).is_none();
        missing = if may_create { missing.saturating_sub(places_of_strays(state, key, &set)) } else { 0 };
    }
    let missing = state.admitted_pods(&key.namespace, &set.spec.template, pods_max.min(missing as usize));
    events.truncate(pods_max);
    draft.count_work(CALL_WORK * u64::from(census.held));
    for _ in (0..excess).take(pods_max) {
        let (state, rosters) = draft.with_rosters();
        let pod =
            rosters.of_replica_set(state, key, &set).next_to_go().expect("invariant: there are too many replicas");
        let event = stop(pod, &state.pods[pod]);
        draft.record(event);
    }
    draft.record_all(events);
    for _ in 0..missing {
        draft.record(Event::OwnedPodCreated { pod: free_name(draft.state(), key, ""), owner: key.name.clone() });
    }
}

fn adoptions_and_releases(state: &State, key: &Key, set: &Workload, roster: &Roster) -> Vec<Event> {
    let deployment = state.deployment_of(key, set).map(|(_, deployment)| &deployment.spec);
    // A deployment makes its replica set empty, and scales it afterwards. Until then, each adopted pod would be one too many.
    let is_unscaled = set.spec.replicas == 0 && set.number(ANNOTATION_DESIRED).is_none();
    if is_unscaled && deployment.is_some_and(|spec| 0 < spec.replicas) && roster.unselected.is_empty() {
        return Vec::new();
    }
    // Other labels are no exit: such a pod is released when its hold ends.
    let keeps_place = |key: &Key| {
        let pod = &state.pods[key];
        let will_keep = || !pod.claims.is_empty() || deployment.is_some_and(WorkloadSpec::recreates);
        matches!(state.stand_in(key, pod), Some(StandIn::HasClaim | StandIn::Recreates))
            || state.is_on_silent_node(pod) && will_keep()
    };
    let released = roster.unselected.iter().filter(|pod| !keeps_place(pod));
    ownership(state, WorkloadKind::ReplicaSet, key, set, released)
}

/// The places that [strays](crate::strays) keep. With `Recreate`, one of another template keeps them all.
fn places_of_strays(state: &State, key: &Key, set: &Workload) -> u32 {
    let recreates = state.deployment_of(key, set).is_some_and(|(_, deployment)| deployment.spec.recreates());
    let places = |pod: &Pod| if recreates && !pod.is_made_of(&set.spec.template) { u32::MAX } else { 1 };
    state.strays_of_set(key, set).into_values().fold(0, |sum, pod| sum.saturating_add(places(pod)))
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

/// Releases those `candidates` that the selector of a workload no longer matches, and adopts the pods that it matches and nobody
/// manages.
pub(super) fn ownership<'a>(
    state: &State,
    kind: WorkloadKind,
    key: &Key,
    set: &Workload,
    candidates: impl Iterator<Item = &'a Key>,
) -> Vec<Event> {
    let is_selected = |pod: &Pod| set.spec.selects(&pod.meta.labels);
    let strays =
        candidates.map(|key| (key, &state.pods[key])).filter(|(_, pod)| pod.deletion.is_none() && !is_selected(pod));
    let unmanaged = state.index.unmanaged.range(Key { name: Name::default(), ..key.clone() }..);
    let near =
        unmanaged.take_while(|pod| pod.namespace == key.namespace).filter_map(|pod| state.pods.get_key_value(pod));
    let found = near.filter(|(_, pod)| pod.deletion.is_none() && !is_over(pod) && is_selected(pod));
    let own = || Some(Owner::controller(kind.kind(), &key.name, set.meta.uid));
    let released = strays.map(|(key, pod)| with_controller(ObjectKind::Pod, key, &pod.meta, None));
    released.chain(found.map(|(key, pod)| with_controller(ObjectKind::Pod, key, &pod.meta, own()))).collect()
}

/// Stops counting the held pods that do not tolerate their node even for a moment. The others wait for [time](super::due).
fn discounts(state: &State, roster: &Roster) -> Vec<Event> {
    let is_due = |key: &Key, pod: &Pod| {
        pod.hold.as_ref().is_some_and(|hold| state.stand_in(key, pod) == Some(StandIn::At(hold.at_ms)))
    };
    let due =
        roster.held.iter().map(|key| (key, &state.pods[key])).filter(|(key, pod)| pod.is_replica() && is_due(key, pod));
    due.map(|(key, pod)| Event::PodDiscounted { pod: key.clone(), uid: pod.meta.uid }).collect()
}

/// Deletes the pods that have ended. Of the discounted ones, as many stay as could count again.
fn useless(state: &State, set: &Workload, roster: &Roster) -> impl Iterator<Item = Event> {
    let is_discounted = |pod: &Pod| pod.deletion.is_none() && !is_over(pod) && !pod.is_replica();
    let discounted = roster.held.iter().filter(move |key| is_discounted(&state.pods[*key]));
    roster.ended.iter().chain(discounted.skip(set.spec.replicas as usize)).map(|key| stop(key, &state.pods[key]))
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
