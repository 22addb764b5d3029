//! The order in which the collector empties a namespace that is being deleted, and the time at which it begins.

use crate::id::{Key, Name};
use crate::lookup::{ACCOUNT, DEFAULT_ACCOUNT};
use crate::object_kind::ObjectKind;
use crate::state::State;

/// For so long, a client may delete the objects of an ending namespace itself, as in Kubernetes. `kubectl delete -f` relies on that if
/// its file begins with the namespace: it fails for each object that is gone.
pub const NAMESPACE_GRACE_MS: u64 = 5_000;

/// The kinds that leave a namespace first, in order. The others follow when no pod is left that may need them.
const RUNNING: [ObjectKind; 7] = [
    ObjectKind::CronJob,
    ObjectKind::Job,
    ObjectKind::DaemonSet,
    ObjectKind::Deployment,
    ObjectKind::ReplicaSet,
    ObjectKind::StatefulSet,
    ObjectKind::Pod,
];

/// The kinds whose objects may be deleted now, in order.
pub(super) fn next_kinds(state: &State, namespace: &Name) -> Vec<ObjectKind> {
    let has_pods = state.keys(ObjectKind::Pod, Some(namespace)).next().is_some();
    let others = state.kinds().filter(|kind| kind.is_namespaced() && !RUNNING.contains(kind) && !has_pods);
    RUNNING.into_iter().chain(others).collect()
}

/// Whether the grace period lasts, and the namespace still has an object that a manifest may name.
pub(super) fn is_spared(state: &State, namespace: &Name) -> bool {
    let since_ms = state.namespaces.get(namespace).and_then(|record| record.meta.extra().deleting_at_ms);
    let is_of_user = |(kind, key): (ObjectKind, Key)| {
        let is_given = match kind {
            ObjectKind::Stored(ACCOUNT) => key.name.as_str() == DEFAULT_ACCOUNT,
            ObjectKind::Pod => state.pods[&key].owner.is_some(),
            _ => state.is_built_in(kind, &key),
        };
        !is_given && state.meta(kind, &key).is_some_and(|meta| meta.owners().is_empty())
    };
    since_ms.is_some_and(|since_ms| state.at_ms < since_ms.saturating_add(NAMESPACE_GRACE_MS))
        && staying(state, namespace, state.kinds().filter(|kind| kind.is_namespaced())).any(is_of_user)
}

/// The ending namespaces with objects that only the time keeps.
pub(crate) fn waiting(state: &State) -> impl Iterator<Item = Key> + '_ {
    let ending = state.namespaces.iter().filter(|(_, record)| record.meta.is_deleting()).map(|(name, _)| name);
    ending
        .filter(|name| staying(state, name, next_kinds(state, name).into_iter()).next().is_some())
        .map(|name| Key::cluster_wide(name.as_str()))
}

/// The objects of these kinds that are not being deleted.
fn staying<'a>(
    state: &'a State,
    namespace: &'a Name,
    kinds: impl Iterator<Item = ObjectKind> + 'a,
) -> impl Iterator<Item = (ObjectKind, Key)> + 'a {
    let all = kinds.flat_map(|kind| state.keys(kind, Some(namespace)).map(move |key| (kind, key)));
    all.filter(|(kind, key)| !state.is_deleting(*kind, key))
}
