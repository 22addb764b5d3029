//! Decides the commands about the further metadata of an object of any kind.

use super::pod::refuse_new_finalizers;
use super::{Decision, not_found};
use crate::command::Rejection;
use crate::event::Event;
use crate::extra::{Details, Extra, Owner};
use crate::id::{Key, Name};
use crate::object::Meta;
use crate::object_kind::ObjectKind;
use crate::plan::notes::FIRST_NAMESPACES;
use crate::state::State;

fn find<'a>(state: &'a State, kind: ObjectKind, key: &Key) -> Result<&'a Meta, Rejection> {
    state.meta(kind, key).ok_or_else(|| not_found(kind.word(), &key.name))
}

/// The removal of a node ends holds. So neither a planner nor a finalizer may do it later, when nobody says that the node is gone.
fn refuse_for_node(kind: ObjectKind, key: &Key, field: &'static str) -> Result<(), Rejection> {
    if kind != ObjectKind::Node {
        return Ok(());
    }
    let rule = "a node cannot have any: only a person removes it, and at once".to_owned();
    Err(Rejection::Invalid { kind: kind.word(), name: key.name.to_string(), field, rule })
}

pub(super) fn set_owners(state: &State, kind: ObjectKind, key: &Key, owners: &[Owner]) -> Decision {
    let owners: Vec<Owner> = owners.iter().map(|owner| state.resolve_owner(key, owner)).collect();
    if find(state, kind, key)?.owners() == owners {
        return Ok(Vec::new());
    }
    let field = "metadata.ownerReferences";
    refuse_for_node(kind, key, field)?;
    if kind == ObjectKind::Namespace && FIRST_NAMESPACES.contains(&key.name.as_str()) {
        let rule = "this namespace may not be deleted, so it cannot have any".to_owned();
        return Err(Rejection::Invalid { kind: kind.word(), name: key.name.to_string(), field, rule });
    }
    Ok(vec![Event::OwnersChanged { kind, object: key.clone(), owners }])
}

pub(super) fn set_finalizers(state: &State, kind: ObjectKind, key: &Key, finalizers: &[Name]) -> Decision {
    find(state, kind, key)?;
    let known = state.finalizers(kind, key);
    if known == finalizers {
        return Ok(Vec::new());
    }
    refuse_for_node(kind, key, "metadata.finalizers")?;
    refuse_new_finalizers(kind.word(), key, known, finalizers, state.is_deleting(kind, key))?;
    Ok(vec![finalizers_changed(state, kind, key, finalizers.to_vec())])
}

pub(super) fn set_details(state: &State, kind: ObjectKind, key: &Key, details: &Details) -> Decision {
    if find(state, kind, key)?.extra().details == *details {
        return Ok(Vec::new());
    }
    Ok(vec![Event::DetailsChanged { kind, object: key.clone(), details: details.clone() }])
}

/// The event that gives an object these finalizers.
pub(crate) fn finalizers_changed(state: &State, kind: ObjectKind, key: &Key, finalizers: Vec<Name>) -> Event {
    let object = key.clone();
    match (kind, state.meta(kind, key)) {
        (ObjectKind::Pod, Some(meta)) => Event::PodFinalizersChanged { pod: object, uid: meta.uid, finalizers },
        (ObjectKind::PersistentVolumeClaim, _) => Event::ClaimFinalizersChanged { claim: object, finalizers },
        _ => Event::FinalizersChanged { kind, object, finalizers },
    }
}

/// The events that give an object which is made anew the further metadata of its predecessor.
pub(super) fn given_again(kind: ObjectKind, key: &Key, former: &Meta) -> impl Iterator<Item = Event> + use<> {
    let Extra { owners, finalizers, details, .. } = former.extra().clone();
    let events = [
        (!owners.is_empty()).then(|| Event::OwnersChanged { kind, object: key.clone(), owners }),
        (!finalizers.is_empty()).then(|| Event::FinalizersChanged { kind, object: key.clone(), finalizers }),
        (details != Details::default()).then(|| Event::DetailsChanged { kind, object: key.clone(), details }),
    ];
    events.into_iter().flatten()
}
