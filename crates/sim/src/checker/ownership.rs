//! The reasons for which the collector may delete an object, as they are seen from outside.

use domain::extra::{FOREGROUND, Owner};
use domain::id::Key;
use domain::object::{Meta, Pod};
use domain::{ObjectKind, State};

/// The object that a reference names: `Some(None)` if it is gone, and `None` if it cannot be looked for.
pub(super) fn find(state: &State, dependent: &Key, owner: &Owner) -> Option<Option<(ObjectKind, Key)>> {
    let kind = owner.known.filter(|kind| !kind.is_namespaced() || !dependent.namespace.as_str().is_empty())?;
    let key = Key::new(if kind.is_namespaced() { dependent.namespace.as_str() } else { "" }, owner.name.as_str());
    Some(state.meta(kind, &key).filter(|meta| meta.uid == owner.uid).map(|_| (kind, key)))
}

/// Whether an object is being deleted in the foreground.
pub(super) fn awaits_dependents(state: &State, kind: ObjectKind, key: &Key) -> bool {
    state.is_deleting(kind, key) && state.finalizers(kind, key).iter().any(|name| name.as_str() == FOREGROUND)
}

/// Whether an object has owners, each of which is gone or waits for it to go.
pub(super) fn is_abandoned(state: &State, key: &Key, meta: &Meta) -> bool {
    let lets_go = |owner: &Owner| {
        find(state, key, owner)
            .is_some_and(|found| found.is_none_or(|(kind, key)| awaits_dependents(state, kind, &key)))
    };
    !meta.owners().is_empty() && meta.owners().iter().all(lets_go)
}

/// Whether the collector has a reason to delete an object. For a pod of a set, see [`is_pod_collected`].
pub(super) fn is_collected(state: &State, key: &Key, meta: &Meta) -> bool {
    state.is_ending(&key.namespace) || is_abandoned(state, key, meta)
}

/// Whether a set or a workload makes no more pods, because it or its namespace is being deleted.
pub(super) fn is_leaving(state: &State, key: &Key, meta: &Meta) -> bool {
    meta.is_deleting() || state.is_ending(&key.namespace)
}

/// Whether the collector has a reason to delete a pod. One of a set goes only with its set or its namespace.
pub(super) fn is_pod_collected(state: &State, key: &Key, pod: &Pod) -> bool {
    let Some((set_key, set)) = super::owner(state, key, pod) else { return is_collected(state, key, &pod.meta) };
    let is_set_going = match set.meta.is_deleting() {
        true => set.meta.extra().finalizers.is_empty() || awaits_dependents(state, ObjectKind::StatefulSet, &set_key),
        false => is_abandoned(state, &set_key, &set.meta),
    };
    is_set_going || state.is_ending(&key.namespace)
}
