//! Why a daemon set is as it is.

use super::workload::{not_admitted, waits_for};
use super::{Explanation, Reason, pod};
use crate::daemon_set::{Fit, Slot, has_revision};
use crate::draft::display_name;
use crate::id::Key;
use crate::state::State;
use crate::workload::Workload;

/// The most held pods that an explanation names.
const HELD_NAMES_MAX: usize = 10;

pub(super) fn explain(state: &State, key: &Key, set: &Workload) -> Explanation {
    let (name, slots) = (format!("daemonset {}", display_name(key)), state.slots(key, set));
    let wanted = || slots.iter().filter(|slot| slot.fit == Fit::Wanted);
    let mut pods = wanted().flat_map(|slot| slot.pods.iter().copied());
    match pods.find(|(_, pod)| !pod::is_as_wanted(pod)) {
        Some(going) if going.1.deletion.is_some() => {
            return waits_for(state, &name, Reason::WaitsForPodToGo, "is gone", going);
        }
        Some(unwell) => return waits_for(state, &name, Reason::WaitsForPod, "is available", unwell),
        None => {}
    }
    let pods = slots.iter().flat_map(|slot| slot.pods.iter().map(move |pod| (slot.fit, *pod)));
    let surplus = pods.filter(|(fit, (_, pod))| *fit == Fit::Unfit || pod.deletion.is_some());
    if let Some((_, surplus)) = surplus.min_by_key(|(_, (_, pod))| pod.hold.is_none()) {
        return waits_for(state, &name, Reason::WaitsForPodToGo, "is gone", surplus);
    }
    if wanted().any(|slot| slot.pods.is_empty())
        && let Some(refusal) = state.pod_refusal(&key.namespace, &set.spec.template)
    {
        return not_admitted(&name, &refusal);
    }
    let (count, revision) = (wanted().count(), set.revision_label());
    let updated = wanted().filter_map(Slot::daemon).filter(|(_, pod)| has_revision(pod, set, &revision)).count();
    let (reason, sentence) = match set.spec.rollout.rolling {
        _ if updated == count => (Reason::AsWanted, format!("{name} is as wanted: {count}/{count} pods are Ready")),
        None => (
            Reason::RolloutByHand,
            format!("{name} has the strategy OnDelete, and {updated} of its {count} pods have the present template"),
        ),
        Some(_) => {
            (Reason::WaitsToMakePod, format!("{name} has {updated} of {count} pods, and is about to make the others"))
        }
    };
    let held = slots.iter().flat_map(|slot| &slot.pods).filter_map(|(key, pod)| {
        Some(format!(
            "pod {} is held on node {}, which does not count until it returns",
            key.name,
            pod.hold.as_ref()?.node
        ))
    });
    Explanation { reason, sentence, evidence: held.take(HELD_NAMES_MAX).collect(), ..Explanation::default() }
}
