//! Sets: determines which pod is created, deleted or replaced next. Does not look at nodes or volumes. A pod on an
//! unreachable node exists and is not available, so it is neither created again nor replaced.

pub(super) mod claim;
mod ordinals;
mod owner;
pub(super) mod revision;
mod roster;
mod stuck;

use self::claim::creation;
use self::revision::{adopt_revisions, finish_rollout, retarget};
pub(crate) use self::roster::Roster;
use self::stuck::{Stuck, is_being_replaced, is_unready_outdated, stuck};
use crate::admission::{Admission, Refusal};
use crate::draft::Draft;
use crate::event::Event;
use crate::id::{Key, Ordinal};
use crate::object::{Phase, Pod, Set};
use crate::spec::{PodManagement, UpdateStrategy};
use crate::state::State;
use mutants::{Mutant, is_on};
use std::collections::BTreeSet;
use std::ops::Range;

/// One step of a set makes no more events than about this many, and ends with the last whole pod.
const STEP_EVENTS_MAX: usize = 4_096;

/// Takes all steps that are possible for a set now.
pub(crate) fn reconcile(draft: &mut Draft, key: &Key) {
    let events_max = STEP_EVENTS_MAX / draft.share.divisor();
    loop {
        let events = next_step(draft, key, events_max);
        if events.is_empty() {
            return;
        }
        if events.len() >= events_max {
            // The pods of this step have the rest of the batch.
            draft.end_turn();
        }
        draft.record_all(events);
        if draft.is_turn_over() {
            draft.dirty.sets.insert(key.clone());
            return;
        }
        // Recording the events has marked this set again, and the loop already handles it.
        draft.dirty.sets.remove(key);
    }
}

fn next_step(draft: &mut Draft, key: &Key, events_max: usize) -> Vec<Event> {
    let (state, rosters) = draft.with_rosters();
    let Some(set) = state.sets.get(key).filter(|set| !set.meta.is_deleting() && !state.is_ending(&key.namespace))
    else {
        return Vec::new();
    };
    let adoptions = adopt_revisions(state, key, set);
    if !adoptions.is_empty() {
        return adoptions;
    }
    if let Some(event) = retarget(state, key, set) {
        return vec![event];
    }
    let step = Step { state, key, set, roster: rosters.of_set(state, key, set), events_max };
    let pods = match set.spec.policy {
        PodManagement::OrderedReady => ordered,
        PodManagement::Parallel => parallel,
    };
    let aspects = [owner::step, claim::missing, claim::leaving, pods, claim::growth, finish_rollout];
    aspects.into_iter().map(|aspect| admitted(step, aspect(step))).find(|events| !events.is_empty()).unwrap_or_default()
}

/// The events before the first pod or claim that admission refuses.
fn admitted(Step { state, key, set, .. }: Step<'_>, mut events: Vec<Event>) -> Vec<Event> {
    if let Some((index, _)) = first_refusal(state, key, set, &events) {
        events.truncate(index);
    }
    events
}

/// The first of these events of a set that admission refuses, by its index.
fn first_refusal(state: &State, key: &Key, set: &Set, events: &[Event]) -> Option<(usize, Refusal)> {
    events.iter().find(|event| matches!(event, Event::PodCreated { .. } | Event::ClaimCreated { .. }))?;
    let mut admission = Admission::of(state, &key.namespace)?;
    let mut admit = |event: &Event| match event {
        Event::PodCreated { revision, .. } => admission.admit_pod(set.template(revision).unwrap_or(&set.spec.template)),
        Event::ClaimCreated { spec, .. } => admission.admit_claim(spec, None),
        _ => Ok(()),
    };
    events.iter().enumerate().find_map(|(index, event)| Some((index, admit(event).err()?)))
}

/// Why admission keeps a set from creating the pod at an ordinal.
pub(crate) fn refusal(state: &State, key: &Key, set: &Set, ordinal: Ordinal) -> Option<Refusal> {
    first_refusal(state, key, set, &creation(state, key, set, ordinal)).map(|(_, refusal)| refusal)
}

/// The facts from which the next events of a set are computed.
#[derive(Clone, Copy)]
struct Step<'a> {
    state: &'a State,
    key: &'a Key,
    set: &'a Set,
    roster: &'a Roster,
    events_max: usize,
}

impl<'a> Step<'a> {
    /// The wanted ordinals.
    const fn kept(self) -> Range<u32> {
        self.set.spec.start.0..self.set.spec.start.0 + self.set.spec.replicas
    }

    /// The wanted ordinals below a partition, and the other ones.
    fn kept_around(self, partition: Ordinal) -> [Range<u32>; 2] {
        let kept = self.kept();
        let middle = partition.0.clamp(kept.start, kept.end);
        [kept.start..middle, middle..kept.end]
    }

    /// The pod at an ordinal, if the set owns it.
    fn member(self, ordinal: Ordinal) -> Option<(&'a Key, &'a Pod)> {
        let (key, pod) = self.state.pods.get_key_value(&self.key.pod(ordinal))?;
        (pod.owner == Some(self.set.meta.uid)).then_some((key, pod))
    }

    fn members(
        self,
        ordinals: impl DoubleEndedIterator<Item = Ordinal>,
    ) -> impl DoubleEndedIterator<Item = (&'a Key, &'a Pod)> {
        ordinals.filter_map(move |ordinal| self.member(ordinal))
    }

    /// Creates the pod at an ordinal, unless a pod that the set does not own has its name.
    fn fill(self, ordinal: Ordinal) -> Vec<Event> {
        if self.state.pods.contains_key(&self.key.pod(ordinal)) {
            return Vec::new();
        }
        creation(self.state, self.key, self.set, ordinal)
    }

    /// The events of as many ordinals as fit into one step.
    fn limited(self, mut of_ordinals: impl Iterator<Item = Vec<Event>>) -> Vec<Event> {
        let mut events = Vec::new();
        while events.len() < self.events_max
            && let Some(more) = of_ordinals.next()
        {
            events.extend(more);
        }
        events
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

pub(super) fn deletion(key: &Key, pod: &Pod) -> Event {
    // A pod that has ended needs no grace.
    let grace_ms = if is_over(pod) || is_on(Mutant::GraceZero) { 0 } else { pod.template.grace_ms };
    Event::PodDeletionRequested { pod: key.clone(), uid: pod.meta.uid, grace_ms, is_forced: false }
}

/// Reverses ordinals or pods that begin with the lowest, unless a deliberate bug is on.
fn highest_first<T>(mut items: impl DoubleEndedIterator<Item = T>, unless: Mutant) -> impl Iterator<Item = T> {
    std::iter::from_fn(move || if is_on(unless) { items.next() } else { items.next_back() })
}

/// Deletes a pod beyond the wanted number, and its claims if the retention policy says so. The claims come first, so that
/// none is forgotten.
fn delete_surplus(Step { state, key, set, .. }: Step<'_>, pod_key: &Key, pod: &Pod) -> Vec<Event> {
    let mut events = claim::claims_after_scale_down(state, key, set, pod.ordinal);
    events.push(deletion(pod_key, pod));
    events
}

/// Creates the pods that have a [place](crate::places). In Kubernetes they would all start again at once.
fn successors(step: Step<'_>) -> Vec<Event> {
    let ordinal_of = |pod: &Key| Some(Ordinal(pod.name.as_str().rsplit_once('-')?.1.parse().ok()?));
    let ordinals: BTreeSet<Ordinal> = step.state.places_of(step.set.meta.uid).filter_map(ordinal_of).collect();
    step.limited(ordinals.into_iter().filter(|ordinal| step.set.spec.keeps(*ordinal)).map(|ordinal| step.fill(ordinal)))
}

fn ordered(step: Step<'_>) -> Vec<Event> {
    let Step { state, set, roster, .. } = step;
    if is_on(Mutant::CreateWithoutWaiting)
        && let Some(ordinal) = roster.named.missing(step.kept()).next()
    {
        return step.fill(ordinal);
    }
    let successors = successors(step);
    if !successors.is_empty() {
        return successors;
    }
    if let Some(ordinal) = roster.available.missing(step.kept()).next() {
        match step.member(ordinal) {
            None => return step.fill(ordinal),
            Some((_, pod)) if pod.deletion.is_some() => return Vec::new(),
            Some((pod_key, pod)) if is_over(pod) || stuck(state, set, pod).is_some() => {
                return vec![deletion(pod_key, pod)];
            }
            Some(_) if is_on(Mutant::ScaleDownIgnoresKept) => {}
            Some(_) => return Vec::new(),
        }
    }
    let surplus = step.members(roster.members.outside(step.kept()));
    if let Some((pod_key, pod)) = highest_first(surplus, Mutant::DeleteFromBottom).next() {
        let lowest_unready = roster.unready.outside(step.kept()).next();
        let may_go = pod.deletion.is_none() && (pod.is_ready() || lowest_unready == Some(pod.ordinal));
        return if may_go { delete_surplus(step, pod_key, pod) } else { Vec::new() };
    }
    // Every wanted pod is available here, so the whole budget can be used. The next round waits until all are available
    // again.
    let replaceable = highest_first(outdated(step), Mutant::WrongVictim);
    replaceable.take(budget(set)).map(|(pod_key, pod)| deletion(pod_key, pod)).collect()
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

/// The wanted pods that are not at the target revision yet, lowest ordinal first.
fn outdated(step: Step<'_>) -> impl DoubleEndedIterator<Item = (&Key, &Pod)> {
    let partition = match step.set.spec.update {
        UpdateStrategy::RollingUpdate { partition, .. } if !is_on(Mutant::PartitionIgnored) => partition,
        UpdateStrategy::OnDelete if !is_on(Mutant::OnDeleteReplaces) => Ordinal(u32::MAX),
        UpdateStrategy::RollingUpdate { .. } | UpdateStrategy::OnDelete => Ordinal(0),
    };
    let [_, updated] = step.kept_around(partition);
    step.members(step.roster.outdated.within(updated))
}

/// The wanted pods that have not ended, and are stuck in this way, lowest ordinal first.
fn stuck_pods(step: Step<'_>, how: Stuck) -> impl DoubleEndedIterator<Item = (&Key, &Pod)> {
    let Step { state, set, roster, .. } = step;
    let [current, updated] = match set.spec.update {
        _ if budget(set) == 0 => [0..0, 0..0],
        UpdateStrategy::RollingUpdate { partition, .. } => step.kept_around(partition),
        UpdateStrategy::OnDelete => step.kept_around(Ordinal(0)),
    };
    let candidates = roster.unready_not_current.within(current).chain(roster.unready_outdated.within(updated));
    step.members(candidates).filter(move |(_, pod)| !is_over(pod) && stuck(state, set, pod) == Some(how))
}

/// The pod that Kubernetes replaces next in a parallel set: the highest outdated one, once all above it are available. It does not
/// look at lower pods.
fn next_from_the_top(step: Step<'_>) -> Option<(&Key, &Pod)> {
    let (pod_key, pod) = outdated(step).next_back()?;
    let waits = step.roster.available.missing(pod.ordinal.0 + 1..step.kept().end).next().is_some();
    (!waits && (is_available(pod) || is_unready_outdated(step.set, pod))).then_some((pod_key, pod))
}

fn parallel(step: Step<'_>) -> Vec<Event> {
    let Step { state, set, roster, .. } = step;
    // Pods are deleted before missing ones are created, because the new ones may need their capacity.
    let surplus = highest_first(step.members(roster.staying.outside(step.kept())), Mutant::DeleteFromBottom);
    let useless = step.members(roster.ended.within(step.kept())).chain(stuck_pods(step, Stuck::NeverReady));
    let events = step.limited(
        surplus
            .map(|(pod_key, pod)| delete_surplus(step, pod_key, pod))
            .chain(useless.map(|(pod_key, pod)| vec![deletion(pod_key, pod)]))
            .chain(roster.named.missing(step.kept()).map(|ordinal| step.fill(ordinal))),
    );
    if !events.is_empty() {
        return events;
    }
    if state.rules.waits_for_stuck_pods && budget(set) > 0 {
        // Kubernetes takes this pod under any `maxUnavailable`. A larger budget only adds the pods below.
        let next = next_from_the_top(step).map(|(pod_key, pod)| deletion(pod_key, pod));
        if next.is_some() || budget(set) == 1 {
            return Vec::from_iter(next);
        }
    }
    let mut failing = stuck_pods(step, Stuck::Failing).rev().peekable();
    if failing.peek().is_some() {
        // A common cause, such as a failed database, may stop all pods. They are not replaced all at once, because the
        // new revision may be worse. No available pod is replaced before them.
        let unavailable = roster.available.missing(step.kept()).filter_map(|ordinal| step.member(ordinal));
        let in_replacement = unavailable.filter(|(_, pod)| is_being_replaced(state, set, pod)).count();
        let free =
            if is_on(Mutant::FailingAllAtOnce) { usize::MAX } else { budget(set).saturating_sub(in_replacement) };
        return failing.take(free).map(|(pod_key, pod)| deletion(pod_key, pod)).collect();
    }
    // A missing pod counts as unavailable even while a claim that is being deleted prevents its creation.
    let available = if is_on(Mutant::ParallelIgnoresUnavailable) { &roster.members } else { &roster.available };
    let free = budget(set).saturating_sub(available.count_missing(step.kept()));
    let replaceable = outdated(step).rev().filter(|(_, pod)| is_available(pod));
    replaceable.take(free.min(step.events_max)).map(|(pod_key, pod)| deletion(pod_key, pod)).collect()
}
