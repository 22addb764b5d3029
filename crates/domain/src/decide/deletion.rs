//! Decides the deletion of an object of any kind. Planners delete by the same rules as users.

use super::extra::finalizers_changed;
use super::{Decision, node, not_found, pod, set, storage};
use crate::command::Rejection;
use crate::config::ConfigKind;
use crate::event::Event;
use crate::extra::{FOREGROUND, ORPHAN, Propagation};
use crate::id::{Key, Name};
use crate::lookup::DEFINITION;
use crate::object_kind::{ObjectKind, StoredKind};
use crate::plan::notes::FIRST_NAMESPACES;
use crate::state::State;
use crate::workload::WorkloadKind;

/// Deletes an object, never by force. It stays while it has finalizers.
pub(crate) fn delete(state: &State, kind: ObjectKind, key: &Key, propagation: Propagation) -> Decision {
    match kind {
        ObjectKind::Pod => return delete_pod(state, key, propagation, None, false),
        ObjectKind::Node => return node::remove(state, &key.name.shared().into()),
        // A node may have its order already, so the finalizer of a propagation could not keep the volume.
        ObjectKind::PersistentVolume if state.loses_storage(key) || state.awaits_fence(key) => return Ok(Vec::new()),
        ObjectKind::Namespace if FIRST_NAMESPACES.contains(&key.name.as_str()) => {
            let rule = "this namespace may not be deleted".to_owned();
            return Err(Rejection::Invalid {
                kind: kind.word(),
                name: key.name.to_string(),
                field: "metadata.name",
                rule,
            });
        }
        _ => {}
    }
    with_propagation(state, kind, key, propagation, |state| {
        if kind == ObjectKind::PersistentVolumeClaim {
            return storage::delete_claim(state, key);
        }
        let may_go = ![ObjectKind::Namespace, DEFINITION].contains(&kind) && state.finalizers(kind, key).is_empty();
        let mut events = if may_go { removal(state, kind, key) } else { Vec::new() };
        if events.is_empty() && !state.is_deleting(kind, key) {
            events.push(Event::DeletionRequested { kind, object: key.clone() });
        }
        Ok(events)
    })
}

pub(super) fn delete_pod(
    state: &State,
    key: &Key,
    propagation: Propagation,
    grace_ms: Option<u64>,
    force: bool,
) -> Decision {
    with_propagation(state, ObjectKind::Pod, key, propagation, |state| pod::delete(state, key, grace_ms, force, None))
}

/// A set that nothing else depends on is deleted at once, without finalizers.
pub(super) fn delete_set(state: &State, key: &Key, orphan: bool) -> Decision {
    let kind = ObjectKind::StatefulSet;
    let record = state.sets.get(key).ok_or_else(|| not_found(kind.word(), &key.name))?;
    if state.finalizers(kind, key).is_empty() && state.dependents(record.meta.uid).next().is_none() {
        return Ok(set::removal(state, key, record, orphan));
    }
    delete(state, kind, key, if orphan { Propagation::Orphan } else { Propagation::Unsaid })
}

/// Gives an object the finalizer of a propagation, and decides the rest on the state after that.
fn with_propagation(
    state: &State,
    kind: ObjectKind,
    key: &Key,
    propagation: Propagation,
    rest: impl FnOnce(&State) -> Decision,
) -> Decision {
    state.meta(kind, key).ok_or_else(|| not_found(kind.word(), &key.name))?;
    let own = match propagation {
        Propagation::Unsaid => return rest(state),
        Propagation::Background => None,
        Propagation::Foreground => Some(Name::new(FOREGROUND)),
        Propagation::Orphan => Some(Name::new(ORPHAN)),
    };
    let known = state.finalizers(kind, key);
    let stays = |name: &&Name| ![FOREGROUND, ORPHAN].contains(&name.as_str()) || Some(*name) == own.as_ref();
    let mut wanted: Vec<Name> = known.iter().filter(stays).cloned().collect();
    wanted.extend(own.filter(|own| !known.contains(own)));
    if wanted == known {
        return rest(state);
    }
    let (change, mut after) = (finalizers_changed(state, kind, key, wanted), state.clone());
    after.apply(&change);
    Ok([change].into_iter().chain(rest(&after)?).collect())
}

/// Removes an object that no finalizer keeps. There are no events for a bound volume, for a namespace or a definition that has objects, and for the
/// kinds that have their own way to end.
pub(crate) fn removal(state: &State, kind: ObjectKind, key: &Key) -> Vec<Event> {
    let object = key.clone();
    vec![match kind {
        ObjectKind::StatefulSet => {
            return state.sets.get(key).map_or_else(Vec::new, |record| set::removal(state, key, record, false));
        }
        ObjectKind::PersistentVolume => {
            return storage::volume_removal(state, &key.name.shared().into()).into_iter().collect();
        }
        ObjectKind::Namespace if state.kinds_in(&key.name).next().is_none() => {
            Event::NamespaceRemoved { namespace: object.name }
        }
        // Running containers keep their content. A container that starts without it waits until one with this name exists.
        ObjectKind::ConfigMap => Event::ConfigRemoved { kind: ConfigKind::ConfigMap, config: object },
        ObjectKind::Secret => Event::ConfigRemoved { kind: ConfigKind::Secret, config: object },
        ObjectKind::Deployment => Event::WorkloadRemoved { kind: WorkloadKind::Deployment, workload: object },
        ObjectKind::ReplicaSet => Event::WorkloadRemoved { kind: WorkloadKind::ReplicaSet, workload: object },
        ObjectKind::CronJob => Event::WorkloadRemoved { kind: WorkloadKind::CronJob, workload: object },
        ObjectKind::DaemonSet => Event::WorkloadRemoved { kind: WorkloadKind::DaemonSet, workload: object },
        ObjectKind::Job => Event::WorkloadRemoved { kind: WorkloadKind::Job, workload: object },
        ObjectKind::PodDisruptionBudget => Event::BudgetRemoved { budget: object },
        // As in Kubernetes, written Endpoints go with their service.
        ObjectKind::Service => {
            let written = delete(state, ObjectKind::Stored(StoredKind::Endpoints), key, Propagation::Unsaid);
            return written.into_iter().flatten().chain([Event::ServiceRemoved { service: object }]).collect();
        }
        DEFINITION if state.defined_by(kind, key).is_some_and(|own| state.keys(own, None).next().is_some()) => {
            return Vec::new();
        }
        ObjectKind::StorageClass => Event::ClassRemoved { class: key.name.shared().into() },
        ObjectKind::Stored(kind) => Event::StoredRemoved { kind, object },
        ObjectKind::Namespace
        | ObjectKind::Pod
        | ObjectKind::PersistentVolumeClaim
        | ObjectKind::Node
        | ObjectKind::Cluster
        | ObjectKind::Server
        | ObjectKind::Token => return Vec::new(),
    }]
}
