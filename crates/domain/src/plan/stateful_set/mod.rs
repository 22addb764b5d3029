//! Sets: determines which pod is created, deleted or replaced next. Does not look at nodes or volumes. A pod on an
//! unreachable node exists and is not available, so it is neither created again nor replaced.

pub(super) mod claim;
mod owner;
mod revision;
mod stuck;

use self::claim::creation;
use self::revision::{finish_rollout, retarget};
use self::stuck::{Stuck, is_being_replaced, stuck};
use super::turn::CALL_WORK;
use crate::draft::Draft;
use crate::event::Event;
use crate::id::{Generation, Key, Ordinal, Uid};
use crate::object::{Phase, Pod, Set};
use crate::spec::{PodManagement, UpdateStrategy};
use crate::state::State;
use mutants::{Mutant, is_on};
use std::sync::Arc;

/// One step of a set makes no more events than about this many, and ends with the last whole pod.
const STEP_EVENTS_MAX: usize = 4_096;

/// A parallel set whose last step has created only some of its missing pods. While its spec stays the same, the next steps go on
/// from there, without a look at all its pods. That look follows the last of them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Creating {
    set: (Uid, Generation),
    last: Ordinal,
}

/// Takes all steps that are possible for a set now.
pub(crate) fn reconcile(draft: &mut Draft, key: &Key) {
    while let Some(set) = draft.state().sets.get(key).cloned() {
        let events_max = STEP_EVENTS_MAX / draft.share.divisor();
        let version = (set.meta.uid, set.meta.generation);
        let creating = draft.creating.remove(key).filter(|creating| creating.set == version);
        let creating = creating.filter(|_| !draft.state().is_ending(&key.namespace));
        let mut events = creating
            .map(|creating| creations_after(draft.state(), key, &set, creating.last, events_max))
            .unwrap_or_default();
        if events.is_empty() {
            draft.count_work(CALL_WORK * draft.state().named_count(key));
            events = next_step(draft.state(), key, &set);
        }
        if events.is_empty() {
            return;
        }
        let last = cut_creations(&mut events, events_max).filter(|_| set.spec.policy == PodManagement::Parallel);
        draft.creating.extend(last.map(|last| (key.clone(), Creating { set: version, last })));
        for event in events {
            draft.record(event);
        }
        if last.is_some() {
            // The new pods have the rest of the batch.
            draft.end_turn();
        }
        if draft.is_turn_over() {
            draft.dirty.sets.insert(key.clone());
            return;
        }
        // Recording the events has marked this set again, and the loop already handles it.
        draft.dirty.sets.remove(key);
    }
    draft.creating.remove(key);
    delete_ownerless(draft, key);
}

/// Drops the events after the creation of a pod that reaches the limit, and returns its ordinal.
fn cut_creations(events: &mut Vec<Event>, events_max: usize) -> Option<Ordinal> {
    let (index, ordinal) = events.iter().enumerate().skip(events_max - 1).find_map(|(index, event)| match event {
        Event::PodCreated { ordinal, .. } => Some((index, *ordinal)),
        _ => None,
    })?;
    events.truncate(index + 1);
    Some(ordinal)
}

/// Creates the next missing pods after an ordinal.
fn creations_after(state: &State, key: &Key, set: &Set, last: Ordinal, events_max: usize) -> Vec<Event> {
    let mut events = Vec::new();
    for ordinal in (last.0 + 1..).map(Ordinal).take_while(|ordinal| set.spec.keeps(*ordinal)) {
        if events_max <= events.len() {
            break;
        }
        if !state.pods.contains_key(&key.pod(ordinal)) {
            events.extend(creation(state, key, set, ordinal));
        }
    }
    events
}

/// Deletes the pods of a deleted set, except for released ones.
fn delete_ownerless(draft: &mut Draft, key: &Key) {
    let orphans: Vec<Event> = draft
        .state()
        .pods_named_by(key)
        .filter(|(_, pod)| pod.owner.is_some() && pod.deletion.is_none())
        .map(|(pod_key, pod)| deletion(pod_key, pod))
        .collect();
    for event in orphans {
        draft.record(event);
    }
}

/// Computes the next events for one aspect of a set.
type Step = fn(&State, &Key, &Set) -> Vec<Event>;

fn next_step(state: &State, key: &Key, set: &Set) -> Vec<Event> {
    if set.meta.is_deleting() || state.is_ending(&key.namespace) {
        return Vec::new();
    }
    if let Some(event) = retarget(key, set) {
        return vec![event];
    }
    let steps: [Step; 6] = [owner::step, claim::missing, claim::leaving, pods, claim::growth, finish_rollout];
    steps.into_iter().map(|step| step(state, key, set)).find(|events| !events.is_empty()).unwrap_or_default()
}

fn pods(state: &State, key: &Key, set: &Set) -> Vec<Event> {
    match set.spec.policy {
        PodManagement::OrderedReady => ordered(state, key, set),
        PodManagement::Parallel => parallel(state, key, set),
    }
}

/// The pod at an ordinal.
enum Occupant<'a> {
    Empty,
    /// The name belongs to a pod that this set does not own: no pod can be created until that one is removed.
    Foreign,
    Member(&'a Arc<Pod>),
}

fn occupant<'a>(state: &'a State, set: &Set, key: &Key) -> Occupant<'a> {
    match state.pods.get(key) {
        None => Occupant::Empty,
        Some(pod) if pod.owner == Some(set.meta.uid) => Occupant::Member(pod),
        Some(_) => Occupant::Foreign,
    }
}

fn is_available(pod: &Pod) -> bool {
    pod.is_available && pod.is_ready() && pod.deletion.is_none()
}

pub(crate) fn is_over(pod: &Pod) -> bool {
    match pod.status.phase {
        Phase::Failed | Phase::Succeeded => true,
        Phase::Pending | Phase::Running => false,
    }
}

fn deletion(key: &Key, pod: &Pod) -> Event {
    // A pod that has ended needs no grace.
    let grace_ms = if is_over(pod) || is_on(Mutant::GraceZero) { 0 } else { pod.template.grace_ms };
    Event::PodDeletionRequested { pod: key.clone(), uid: pod.meta.uid, grace_ms, is_forced: false }
}

/// The pods beyond the wanted number, highest ordinal first.
fn surplus<'a>(state: &'a State, key: &'a Key, set: &Set) -> Vec<(&'a Key, &'a Arc<Pod>)> {
    let mut pods: Vec<_> = state.members(key).filter(|(_, pod)| !set.spec.keeps(pod.ordinal)).collect();
    pods.sort_by_key(|(_, pod)| std::cmp::Reverse(pod.ordinal));
    if is_on(Mutant::DeleteFromBottom) {
        pods.reverse();
    }
    pods
}

/// Deletes a pod beyond the wanted number, and its claims if the retention policy says so. The claims come first, so that
/// none is forgotten.
fn delete_surplus(state: &State, key: &Key, set: &Set, pod_key: &Key, pod: &Pod) -> Vec<Event> {
    if pod.deletion.is_some() {
        return Vec::new();
    }
    let mut events = claim::claims_after_scale_down(state, key, set, pod.ordinal);
    events.push(deletion(pod_key, pod));
    events
}

fn ordered(state: &State, key: &Key, set: &Set) -> Vec<Event> {
    let is_missing = |ordinal: &Ordinal| matches!(occupant(state, set, &key.pod(*ordinal)), Occupant::Empty);
    if is_on(Mutant::CreateWithoutWaiting)
        && let Some(ordinal) = set.spec.kept().find(is_missing)
    {
        return creation(state, key, set, ordinal);
    }
    for ordinal in set.spec.kept() {
        let pod_key = key.pod(ordinal);
        match occupant(state, set, &pod_key) {
            Occupant::Empty => return creation(state, key, set, ordinal),
            Occupant::Foreign => return Vec::new(),
            Occupant::Member(pod) if is_available(pod) => {}
            Occupant::Member(pod) if pod.deletion.is_some() => return Vec::new(),
            Occupant::Member(pod) if is_over(pod) || stuck(state, set, pod).is_some() => {
                return vec![deletion(&pod_key, pod)];
            }
            Occupant::Member(_) if is_on(Mutant::ScaleDownIgnoresKept) => break,
            Occupant::Member(_) => return Vec::new(),
        }
    }
    let surplus = surplus(state, key, set);
    if let Some((pod_key, pod)) = surplus.first() {
        let lowest_unready = surplus.iter().rev().find(|(_, pod)| !pod.is_ready()).map(|(_, pod)| pod.ordinal);
        let may_go = pod.is_ready() || lowest_unready == Some(pod.ordinal);
        return if may_go { delete_surplus(state, key, set, pod_key, pod) } else { Vec::new() };
    }
    // Every wanted pod is available here, so the whole budget can be used. The next round waits until all are available
    // again.
    let mut replaceable: Vec<_> = outdated(state, key, set).collect();
    if is_on(Mutant::WrongVictim) {
        replaceable.reverse();
    }
    replaceable.into_iter().take(budget(set)).map(|(pod_key, pod)| deletion(&pod_key, pod)).collect()
}

/// The number of pods that the rollout may make unavailable; 0 while it is paused.
fn budget(set: &Set) -> usize {
    match set.spec.update {
        _ if set.spec.is_paused && !is_on(Mutant::PauseIgnored) => 0,
        UpdateStrategy::RollingUpdate { max_unavailable, .. } => {
            max_unavailable.of(set.spec.replicas) as usize + usize::from(is_on(Mutant::BudgetOffByOne))
        }
        UpdateStrategy::OnDelete => usize::from(is_on(Mutant::OnDeleteReplaces)),
    }
}

/// The wanted pods that are not at the target revision yet, highest ordinal first.
fn outdated<'a>(state: &'a State, key: &'a Key, set: &'a Set) -> impl Iterator<Item = (Key, &'a Arc<Pod>)> {
    let partition = match set.spec.update {
        UpdateStrategy::RollingUpdate { partition, .. } if !is_on(Mutant::PartitionIgnored) => partition,
        UpdateStrategy::OnDelete if !is_on(Mutant::OnDeleteReplaces) => Ordinal(u32::MAX),
        UpdateStrategy::RollingUpdate { .. } | UpdateStrategy::OnDelete => Ordinal(0),
    };
    let has_any = !state.are_all_at(key, &set.update_revision);
    set.spec.kept().rev().take_while(move |ordinal| has_any && partition <= *ordinal).filter_map(move |ordinal| {
        let pod_key = key.pod(ordinal);
        match occupant(state, set, &pod_key) {
            Occupant::Member(pod) if pod.revision != set.update_revision && pod.deletion.is_none() => {
                Some((pod_key, pod))
            }
            Occupant::Member(_) | Occupant::Empty | Occupant::Foreign => None,
        }
    })
}

fn parallel(state: &State, key: &Key, set: &Set) -> Vec<Event> {
    // Surplus pods are deleted before missing ones are created, because the new ones may need their capacity.
    let mut events: Vec<Event> = surplus(state, key, set)
        .into_iter()
        .flat_map(|(pod_key, pod)| delete_surplus(state, key, set, pod_key, pod))
        .collect();
    let (mut unavailable, mut in_replacement, mut failing) = (0, 0, Vec::new());
    for ordinal in set.spec.kept() {
        // The rest follows in the next step, so that no list of events outgrows the memory.
        if STEP_EVENTS_MAX <= events.len() {
            break;
        }
        let pod_key = key.pod(ordinal);
        let pod = match occupant(state, set, &pod_key) {
            Occupant::Member(pod) => pod,
            Occupant::Foreign => {
                unavailable += 1;
                continue;
            }
            Occupant::Empty => {
                // The pod counts as unavailable even while a claim that is being deleted prevents its creation.
                unavailable += 1;
                events.extend(creation(state, key, set, ordinal));
                continue;
            }
        };
        in_replacement += usize::from(is_being_replaced(state, set, pod));
        match stuck(state, set, pod) {
            _ if is_available(pod) => {}
            _ if pod.deletion.is_none() && is_over(pod) => events.push(deletion(&pod_key, pod)),
            Some(Stuck::NeverReady) => events.push(deletion(&pod_key, pod)),
            Some(Stuck::Failing) => failing.push((pod_key, pod)),
            None => unavailable += usize::from(!is_on(Mutant::ParallelIgnoresUnavailable)),
        }
    }
    if !events.is_empty() {
        return events;
    }
    if !failing.is_empty() {
        // A common cause, such as a failed database, may stop all pods. They are not replaced all at once, because the
        // new revision may be worse. No available pod is replaced before them.
        let free =
            if is_on(Mutant::FailingAllAtOnce) { failing.len() } else { budget(set).saturating_sub(in_replacement) };
        return failing.iter().rev().take(free).map(|(pod_key, pod)| deletion(pod_key, pod)).collect();
    }
    outdated(state, key, set)
        .filter(|(_, pod)| is_available(pod))
        .take(budget(set).saturating_sub(unavailable))
        .map(|(pod_key, pod)| deletion(&pod_key, pod))
        .collect()
}
