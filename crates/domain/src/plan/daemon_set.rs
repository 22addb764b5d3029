//! Daemon sets: gives each node its pod, and replaces the pods of former templates. A node gets a pod only when its former one is gone.

use super::replica_set::{STEP_PODS_MAX, free_name, ownership, stop};
use super::turn::CALL_WORK;
use crate::daemon_set::{Fit, Slot, has_revision};
use crate::draft::Draft;
use crate::event::Event;
use crate::id::{Key, NodeName};
use crate::workload::{Workload, WorkloadKind};

/// Takes the next step for a daemon set. Its events wake it again.
pub(crate) fn reconcile(draft: &mut Draft, key: &Key) {
    let state = draft.state();
    let Some(set) = state.workloads[WorkloadKind::DaemonSet]
        .get(key)
        .filter(|set| !set.meta.is_deleting() && !state.is_ending(&key.namespace))
    else {
        return;
    };
    let (slots, revision, pods_max) =
        (state.slots(key, set), set.revision_label(), STEP_PODS_MAX / draft.share.divisor());
    let pods = state.pods_managed_by(WorkloadKind::DaemonSet, key, set).map(|(pod, _)| pod);
    let mut events = ownership(state, WorkloadKind::DaemonSet, key, set, pods);
    if events.is_empty() {
        events.extend(slots.iter().flat_map(surplus).chain(outdated(set, &slots)));
    }
    let is_empty = |slot: &&Slot<'_>| slot.fit == Fit::Wanted && slot.pods.is_empty() && events.is_empty();
    let mut missing: Vec<NodeName> =
        slots.iter().filter(is_empty).take(pods_max).map(|slot| slot.node.clone()).collect();
    missing.truncate(state.admitted_pods(&key.namespace, &set.spec.template, missing.len()));
    events.truncate(pods_max);
    draft.count_work(CALL_WORK * slots.len() as u64);
    draft.record_all(events);
    for node in missing {
        let pod = free_name(draft.state(), key, "");
        draft.record(Event::DaemonPodCreated { pod, owner: key.name.clone(), node, revision: revision.clone() });
    }
}

/// Deletes the pods of a node but the one that stays.
fn surplus<'a>(slot: &'a Slot<'_>) -> impl Iterator<Item = Event> + 'a {
    let staying = slot.daemon().filter(|_| slot.fit != Fit::Unfit).map(|(key, _)| key);
    let others = slot.pods.iter().filter(move |(key, pod)| pod.deletion.is_none() && Some(*key) != staying);
    others.map(|(key, pod)| stop(key, pod))
}

/// Deletes the pods of former templates: at once if they are not available, and otherwise as far as the rolling update allows.
fn outdated(set: &Workload, slots: &[Slot<'_>]) -> Vec<Event> {
    let Some(rolling) = set.spec.rollout.rolling else { return Vec::new() };
    let (wanted, revision) = (|| slots.iter().filter(|slot| slot.fit == Fit::Wanted), set.revision_label());
    let allowed = rolling.max_unavailable.rounded_up(wanted().count().try_into().unwrap_or(u32::MAX)).max(1);
    let spare = (allowed as usize).saturating_sub(wanted().filter(|slot| !slot.is_available()).count());
    let old = |is_available| {
        let daemons = wanted().filter(move |slot| slot.is_available() == is_available).filter_map(Slot::daemon);
        daemons.filter(|(_, pod)| !has_revision(pod, set, &revision))
    };
    old(false).chain(old(true).take(spare)).map(|(key, pod)| stop(key, pod)).collect()
}
