//! Decides the commands about namespaces, and about objects of the stored kinds.

use super::Decision;
use crate::apply::namespace_labels;
use crate::command::Rejection;
use crate::config::Blob;
use crate::event::Event;
use crate::id::{Key, Name};
use crate::object_kind::{ObjectKind, StoredKind};
use crate::spec::Labels;
use crate::state::State;

/// The most objects of all stored kinds together. Every server has them in its memory.
const OBJECTS_MAX: usize = 200_000;
/// The most bytes of their JSON.
const BYTES_MAX: u64 = 1 << 30;

pub(super) fn apply(
    state: &State,
    kind: StoredKind,
    key: &Key,
    (labels, annotations): (&Labels, &Labels),
    (body, status): (&Blob, &Blob),
) -> Decision {
    let known = state.stored.get(&(kind, key.clone()));
    let wanted = (labels, annotations, body, status);
    if known.is_some_and(|known| (&known.meta.labels, &known.meta.annotations, &known.body, &known.status) == wanted) {
        return Ok(Vec::new());
    }
    let growth = ((body.0.len() + status.0.len()) as u64).saturating_sub(known.map_or(0, |known| known.size_bytes()));
    if known.is_none() && OBJECTS_MAX <= state.stored.len()
        || 0 < growth && BYTES_MAX < state.index.stored_bytes + growth
    {
        let rule = format!("a cluster stores at most {OBJECTS_MAX} such objects, with {} GiB in all", BYTES_MAX >> 30);
        let (kind, name) = (ObjectKind::Stored(kind).word(), key.name.to_string());
        return Err(Rejection::Invalid { kind, name, field: "metadata.name", rule });
    }
    let (labels, annotations) = (labels.clone(), annotations.clone());
    Ok(vec![Event::StoredApplied {
        kind,
        object: key.clone(),
        labels,
        annotations,
        body: body.clone(),
        status: status.clone(),
    }])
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
