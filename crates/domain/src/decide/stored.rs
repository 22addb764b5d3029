//! Decides the commands about namespaces, and about objects of the stored kinds.

use super::Decision;
use crate::apply::namespace_labels;
use crate::command::Rejection;
use crate::config::Blob;
use crate::event::Event;
use crate::facts::Facts;
use crate::id::{Key, Name};
use crate::lookup::DEFINITION;
use crate::object_kind::{ObjectKind, StoredKind};
use crate::record::{Store, StoreExt as _};
use crate::spec::Labels;
use crate::state::State;

/// The most objects of all stored kinds together. Every server has them in its memory.
const OBJECTS_MAX: usize = 200_000;
/// The most bytes of their JSON.
const BYTES_MAX: u64 = 1 << 30;
/// The most definitions of custom kinds.
const DEFINITIONS_MAX: usize = 1_000;
/// The most posted events. Another one takes the place of the oldest.
const POSTED_EVENTS_MAX: usize = 10_000;
/// How long a posted event stays after its last change.
const POSTED_EVENT_MS: u64 = 3_600_000;

pub(super) fn apply(
    state: &State,
    (kind, key): (StoredKind, &Key),
    (labels, annotations): (&Labels, &Labels),
    (body, status, facts): (&Blob, &Blob, &Facts),
    now_ms: u64,
) -> Decision {
    let known = state.stored.get(&(kind, key.clone()));
    let wanted = (labels, annotations, body, status);
    if known.is_some_and(|known| (&known.meta.labels, &known.meta.annotations, &known.body, &known.status) == wanted) {
        return Ok(Vec::new());
    }
    let growth = ((body.0.len() + status.0.len()) as u64).saturating_sub(known.map_or(0, |known| known.size_bytes()));
    let is_full = known.is_none() && OBJECTS_MAX <= state.stored.len()
        || 0 < growth && BYTES_MAX < state.index.stored_bytes + growth;
    let refusal = match known {
        _ if is_full => {
            Some(format!("a cluster stores at most {OBJECTS_MAX} such objects, with {} GiB in all", BYTES_MAX >> 30))
        }
        Some(known) => {
            (known.facts.defines != facts.defines).then(|| "its kind and its scope cannot change".to_owned())
        }
        None => refusal_of_new(state, kind, key, facts),
    };
    if let Some(rule) = refusal {
        let (kind, name) = (ObjectKind::Stored(kind).word(), key.name.to_string());
        return Err(Rejection::Invalid { kind, name, field: "metadata.name", rule });
    }
    let (posted, is_event) = (&state.index.posted_events, kind == StoredKind::Event);
    let oldest = posted.get_min().filter(|_| is_event && known.is_none() && POSTED_EVENTS_MAX <= posted.len());
    let applied = Event::StoredApplied {
        kind,
        object: key.clone(),
        labels: labels.clone(),
        annotations: annotations.clone(),
        body: body.clone(),
        status: status.clone(),
        facts: Facts {
            expires_at_ms: if is_event { now_ms + POSTED_EVENT_MS } else { 0 },
            revision: known.and_then(|known| known.facts.revision.clone()),
            ..facts.clone()
        },
    };
    let removed = oldest.map(|(_, object)| Event::StoredRemoved { kind, object: object.clone() });
    Ok(removed.into_iter().chain([applied]).collect())
}

/// Why an object cannot be created.
fn refusal_of_new(state: &State, kind: StoredKind, key: &Key, facts: &Facts) -> Option<String> {
    match (kind, facts.defines) {
        (StoredKind::Custom(custom), _) if !state.index.custom_kinds.contains(&custom) => {
            Some(format!("its definition {} does not exist", custom.definition().name))
        }
        (StoredKind::Custom(custom), _) if state.is_deleting(DEFINITION, &custom.definition()) => {
            Some(format!("its definition {} is being deleted", custom.definition().name))
        }
        (StoredKind::Endpoints | StoredKind::EndpointSlice, _) => {
            let service = state.services.get(key).filter(|service| !service.spec.selector.is_empty());
            service.map(|_| "is that of a service with a selector, which finds its pods itself".to_owned())
        }
        (StoredKind::ControllerRevision, _) => {
            Store::Revisions.find(state, key).map(|_| "is that of a revision of a statefulset".to_owned())
        }
        (_, Some(_)) if DEFINITIONS_MAX <= state.index.custom_kinds.len() => {
            Some(format!("a cluster has at most {DEFINITIONS_MAX} definitions"))
        }
        (_, Some(defined)) => {
            let (name, group) = defined.parts();
            state
                .custom_kind(name, group)
                .map(|other| format!("{} defines the kind {name} already", other.definition().name))
        }
        (_, None) => None,
    }
}

/// The events before that of a service with a selector: its own Endpoints and EndpointSlice take the place of written ones.
pub(super) fn give_way_to_selector<'a>(state: &'a State, service: &'a Key) -> impl Iterator<Item = Event> + 'a {
    [StoredKind::Endpoints, StoredKind::EndpointSlice]
        .into_iter()
        .filter(|kind| state.stored.contains_key(&(*kind, service.clone())))
        .map(|kind| Event::StoredRemoved { kind, object: service.clone() })
}

pub(super) fn apply_namespace(state: &State, name: &Name, labels: &Labels, annotations: &Labels) -> Vec<Event> {
    let (labels, annotations) = (namespace_labels(name, labels), annotations.clone());
    if state
        .namespaces
        .get(name)
        .is_some_and(|known| known.meta.labels == labels && known.meta.annotations == annotations)
    {
        return Vec::new();
    }
    vec![Event::NamespaceApplied { namespace: name.clone(), labels, annotations }]
}
