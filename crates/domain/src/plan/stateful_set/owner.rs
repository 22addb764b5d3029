//! The ownership of pods: a set adopts matching pods, releases others, and restores the labels that identify a pod.
//! Never creates or deletes a pod.

use super::{Step, ordinals};
use crate::apply::{LABEL_POD_INDEX, LABEL_POD_NAME, LABEL_REVISION};
use crate::event::Event;
use crate::id::Key;
use crate::object::{Pod, Set};

/// Adopts, releases and relabels pods.
pub(super) fn step(Step { state, key, set, roster, events_max }: Step<'_>) -> Vec<Event> {
    let pods = roster.misowned.within(ordinals::ALL).filter_map(|ordinal| state.pods.get_key_value(&key.pod(ordinal)));
    pods.filter_map(|(pod_key, pod)| correction(set, pod_key, pod)).take(events_max).collect()
}

/// The adoption, the release or the labels that a pod with a name of the set needs.
pub(super) fn correction(set: &Set, pod_key: &Key, pod: &Pod) -> Option<Event> {
    let stays = pod.deletion.is_none();
    match pod.owner {
        None => (stays && matches(set, pod)).then(|| adoption(set, pod_key, pod)),
        Some(owner) if owner != set.meta.uid => None,
        Some(_) if stays && !matches(set, pod) => Some(release(pod_key, pod)),
        Some(_) => (!has_own_labels(pod_key, pod)).then(|| relabelling(pod_key, pod)),
    }
}

fn matches(set: &Set, pod: &Pod) -> bool {
    set.spec.selects(&pod.meta.labels)
}

fn adoption(set: &Set, pod_key: &Key, pod: &Pod) -> Event {
    let same = set.revisions.iter().rev().find(|r| pod.is_made_of(&r.template));
    let revision = same.map_or_else(|| pod.revision.clone(), |r| r.name.clone());
    Event::PodAdopted { pod: pod_key.clone(), uid: pod.meta.uid, owner: set.meta.uid, revision }
}

/// Releases a pod whose labels do not match the selector any more; its name stays in use.
fn release(pod_key: &Key, pod: &Pod) -> Event {
    Event::PodOrphaned { pod: pod_key.clone(), uid: pod.meta.uid }
}

/// The labels that identify a pod, with their values.
fn own_labels<'a>(pod_key: &'a Key, pod: &'a Pod, ordinal: &'a str) -> [(&'static str, &'a str); 3] {
    [(LABEL_POD_NAME, pod_key.name.as_str()), (LABEL_POD_INDEX, ordinal), (LABEL_REVISION, pod.revision.as_str())]
}

fn has_own_labels(pod_key: &Key, pod: &Pod) -> bool {
    let has = |wanted: &(&str, &str)| {
        let mut labels = pod.meta.labels.iter();
        labels.any(|(label, value)| (label.as_str(), value.as_str()) == *wanted)
    };
    own_labels(pod_key, pod, &pod.ordinal.to_string()).iter().all(has)
}

/// Restores the labels that identify a pod if a user has changed them.
fn relabelling(pod_key: &Key, pod: &Pod) -> Event {
    let ordinal = pod.ordinal.to_string();
    let mut labels = pod.meta.labels.clone();
    labels.extend(own_labels(pod_key, pod, &ordinal).map(|(label, value)| (label.into(), value.into())));
    let annotations = pod.meta.annotations.clone();
    Event::PodMarked { pod: pod_key.clone(), uid: pod.meta.uid, labels, annotations }
}
