//! Why a set is as it is, and why a pod that it wants is not there.

use super::workload::{not_admitted, waits_for};
use super::{Exit, Explanation, Reason, claim, pod};
use crate::draft::display_name;
use crate::driver::REASON_VOLUME_PENDING;
use crate::id::{Key, Ordinal};
use crate::images::{CREATING, PULLED, PULLING};
use crate::object::{COMPLETED, INITIALIZING, Pod, Set};
use crate::object_kind::ObjectKind;
use crate::spec::{PodManagement, UpdateStrategy};
use crate::state::State;

/// The reasons of agents for pods that are on their way. All others are failures.
const PASSING: [&str; 8] =
    ["", COMPLETED, INITIALIZING, PULLING, CREATING, PULLED, REASON_VOLUME_PENDING, "EndingLeftovers"];

/// A pod that its set wants, and has not made yet.
pub(super) fn explain_owed_pod(state: &State, key: &Key) -> Option<Explanation> {
    let (set_name, ordinal) = key.name.as_str().rsplit_once('-')?;
    let set_key = Key::new(key.namespace.as_str(), set_name);
    let set = state.sets.get(&set_key)?;
    if !set.spec.keeps(Ordinal(ordinal.parse().ok()?)) {
        return None;
    }
    let inner = explain(state, &set_key, set);
    let sentence = format!("pod {} does not exist yet: {}", display_name(key), inner.sentence);
    Some(Explanation { sentence, ..inner })
}

/// Explains the wait of a set by its lowest pod that is not available, because the set continues in this order.
pub(super) fn explain(state: &State, key: &Key, set: &Set) -> Explanation {
    let name = display_name(key);
    if let Some(explanation) = set.spec.kept().find_map(|ordinal| explain_kept(state, key, set, ordinal)) {
        return explanation;
    }
    // An ordered set deletes the highest pod first. A parallel one deletes all at once, and a held one stays longest.
    let is_parallel = set.spec.policy == PodManagement::Parallel;
    let surplus = state.members(key).filter(|(_, pod)| !set.spec.keeps(pod.ordinal));
    if let Some(pod) = surplus.max_by_key(|(_, pod)| (is_parallel && pod.hold.is_some(), pod.ordinal)) {
        return waits_for(state, &format!("statefulset {name}"), Reason::WaitsForPodToGo, "is gone", pod);
    }
    if let Some(explanation) = explain_rollout(state, key, set) {
        return explanation;
    }
    let sentence = format!("statefulset {name} is as wanted: {0}/{0} pods are Ready", set.spec.replicas);
    Explanation { sentence, ..Explanation::default() }
}

/// The explanation of an object that keeps a set from its wanted state, and that the cluster cannot mend itself. `None` if the set
/// only waits for work in progress. A program that runs and is not ready counts as such: nobody knows how long it needs.
#[must_use]
pub fn obstacle(state: &State, key: &Key, set: &Set) -> Option<Explanation> {
    let cause = |why: &Explanation| why.blocking.as_ref().and_then(|(kind, key)| super::explain(state, *kind, key));
    let is_stuck = |pod: &Pod, why: &Explanation| match why.reason {
        Reason::Held | Reason::PodFinalizing | Reason::RollCall => true,
        Reason::NoNodeFits => cause(why).is_none_or(|inner| inner.reason != Reason::WaitsForProvisioner),
        Reason::NotReady => !PASSING.contains(&pod.status.reason.as_str()),
        _ => false,
    };
    let unwell = state.members(key).filter(|(_, pod)| !pod::is_as_wanted(pod));
    let mut explained = unwell.map(|(key, pod)| (pod, pod::explain(state, key, pod)));
    if let Some((_, why)) = explained.find(|(pod, why)| is_stuck(pod, why)) {
        return Some(why.with_safe_exits_first());
    }
    let why = explain(state, key, set);
    match (why.reason, cause(&why)) {
        (Reason::NameIsTaken | Reason::WaitsToMakePod, Some(inner))
            if matches!(inner.reason, Reason::Stopping | Reason::WaitsForDetach) =>
        {
            None
        }
        (Reason::WaitsToMakePod, inner) => inner,
        (Reason::NameIsTaken | Reason::RolloutPaused | Reason::PodNotAdmitted, _) => Some(why),
        _ => None,
    }
}

/// `None`: the pod is there, and available.
fn explain_kept(state: &State, key: &Key, set: &Set, ordinal: Ordinal) -> Option<Explanation> {
    let (name, pod_key) = (display_name(key), key.pod(ordinal));
    let blocking = Some((ObjectKind::Pod, pod_key.clone()));
    match state.pods.get(&pod_key) {
        Some(pod) if pod.owner != Some(set.meta.uid) && pod.deletion.is_some() => {
            let inner = pod::explain(state, &pod_key, pod);
            let sentence = format!("statefulset {name} waits for the name {}: {}", pod_key.name, inner.sentence);
            Some(Explanation { reason: Reason::NameIsTaken, sentence, blocking, ..inner })
        }
        Some(pod) if pod.owner != Some(set.meta.uid) => Some(Explanation {
            reason: Reason::NameIsTaken,
            sentence: format!(
                "statefulset {name} waits for the name {}: the pod with this name has other labels and does not belong to the set",
                pod_key.name
            ),
            blocking,
            exits: vec![Exit::DeletePod(pod_key)],
            ..Explanation::default()
        }),
        Some(pod) if pod.is_ready() && pod.is_available && pod.deletion.is_none() => None,
        Some(pod) => {
            let inner = pod::explain(state, &pod_key, pod);
            let mut sentence = format!("statefulset {name} waits for pod {}: {}", pod_key.name, inner.sentence);
            let mut exits = inner.exits.clone();
            if state.blocks_rollout(set, pod) {
                sentence += "; as in Kubernetes, the rollout does not replace it while it is not ready";
                exits.push(Exit::DeletePod(pod_key));
            }
            Some(Explanation { reason: Reason::WaitsForPod, sentence, blocking, exits, ..inner })
        }
        None => {
            let waits = format!("statefulset {name} waits before it creates pod {}", pod_key.name);
            let Some(claim) = going_claim(state, key, set, ordinal) else {
                if let Some(refusal) = crate::plan::stateful_set::refusal(state, key, set, ordinal) {
                    return Some(not_admitted(&format!("statefulset {name}"), &refusal));
                }
                return Some(Explanation { reason: Reason::WaitsToMakePod, sentence: waits, ..Explanation::default() });
            };
            let inner = claim::explain(state, &claim).unwrap_or_default();
            let sentence = format!("{waits}: {}", inner.sentence);
            let blocking = Some((ObjectKind::PersistentVolumeClaim, claim));
            Some(Explanation { reason: Reason::WaitsToMakePod, sentence, blocking, ..inner })
        }
    }
}

/// Why pods of two revisions stay beside each other, if they do.
fn explain_rollout(state: &State, key: &Key, set: &Set) -> Option<Explanation> {
    let outdated_count = state.members(key).filter(|(_, pod)| pod.revision != set.update_revision).count();
    if outdated_count == 0 {
        return None;
    }
    let has_two = format!("statefulset {} has {outdated_count} pods of another revision", display_name(key));
    let (reason, why, exits) = match set.spec.update {
        _ if set.spec.is_paused => {
            (Reason::RolloutPaused, "its rollout is paused".to_owned(), vec![Exit::ResumeRollout(key.clone())])
        }
        UpdateStrategy::RollingUpdate { partition, .. } => {
            (Reason::RolloutPartitioned, format!("its partition excludes the pods below {partition}"), Vec::new())
        }
        UpdateStrategy::OnDelete => (
            Reason::RolloutByHand,
            "its update strategy OnDelete replaces them only after you delete them".to_owned(),
            Vec::new(),
        ),
    };
    Some(Explanation { reason, sentence: format!("{has_two}: {why}"), exits, ..Explanation::default() })
}

/// A claim that is being deleted, and whose pod is created after that.
fn going_claim(state: &State, key: &Key, set: &Set, ordinal: Ordinal) -> Option<Key> {
    set.spec
        .claim_templates
        .iter()
        .map(|template| key.claim(&template.name, ordinal))
        .find(|claim| state.claims.get(claim).is_some_and(|c| c.deleting_at_ms.is_some()))
}
