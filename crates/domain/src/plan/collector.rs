//! The collector: deletes the objects whose owners are gone and the contents of ending namespaces and definitions, and ends the deletions that have
//! waited. It deletes as a user would, and never by force: a held pod stays held, and keeps whatever waits for it.
//!
//! The index of dependents stores an owner's uid as a number, because the uid's text changes with the cluster's name.

use super::turn::CALL_WORK;
use super::waits::{ordinal_of, templates_of};
use super::{namespace, orphan_revisions};
use crate::decide::{deletion, finalizers_changed, removal, set_removal};
use crate::draft::Draft;
use crate::event::{Event, RemovalCause};
use crate::extra::{FOREGROUND, ORPHAN, OWNER_TEXT_BYTES_MAX, OWNERS_MAX, Owner, Propagation};
use crate::id::{Key, Name};
use crate::object::Meta;
use crate::object_kind::ObjectKind;
use crate::spec::Retention;
use crate::state::State;
use mutants::{Mutant, is_on};

/// One step deletes or orphans no more objects than this.
const STEP_OBJECTS_MAX: usize = 4_096;

/// Takes the next step for the objects of all kinds that have this key.
pub(crate) fn reconcile(draft: &mut Draft, key: &Key) {
    let is_namespaced = !key.namespace.as_str().is_empty();
    let kinds: Vec<_> = draft.state().kinds().filter(|kind| kind.is_namespaced() == is_namespaced).collect();
    for kind in kinds {
        let state = draft.state();
        let Some(meta) = state.meta(kind, key) else { continue };
        if !state.is_deleting(kind, key) {
            let events = check_owners(state, kind, key, meta);
            draft.record_all(events);
            continue;
        }
        let events = finalize(state, kind, key, meta, STEP_OBJECTS_MAX / draft.share.divisor());
        if !events.is_empty() {
            draft.record_all(events);
            draft.dirty.collected.insert(key.clone());
        } else if kind == ObjectKind::Namespace {
            if !namespace::is_spared(state, &key.name) {
                let kinds = namespace::next_kinds(state, &key.name);
                delete_all(draft, key, &kinds, Some(&key.name));
            }
        } else if let Some(defined) = state.defined_by(kind, key) {
            delete_all(draft, key, &[defined], None);
        }
    }
}

/// Whether an object waits until its dependents are gone.
pub(super) fn awaits_dependents(state: &State, kind: ObjectKind, key: &Key) -> bool {
    state.is_deleting(kind, key) && state.finalizers(kind, key).iter().any(|name| name.as_str() == FOREGROUND)
}

/// For each owner of a template, the reference that a new claim in the namespace of `key` gets, or else that owner and the reason
/// against it. If the owner is gone or going, the collector would delete the claim, and the set make it again, without end.
pub(crate) fn inherited<'a>(
    state: &'a State,
    key: &'a Key,
    owners: &'a [Owner],
) -> impl Iterator<Item = Result<Owner, (&'a Owner, &'static str)>> {
    let mut has_controller = false;
    owners.iter().enumerate().map(move |(index, given)| {
        if OWNERS_MAX <= index || OWNER_TEXT_BYTES_MAX < given.api_version.as_str().len() {
            return Err((given, "it is beyond the limits for the owners of an object"));
        }
        let owner = state.resolve_owner(key, given);
        let place =
            owner.place(key).filter(|place| !owner.api_version.as_str().is_empty() && state.has_owner(&owner, place));
        match place {
            None => Err((given, "no object has its apiVersion, kind, name and uid")),
            Some((kind, key)) if awaits_dependents(state, kind, &key) => Err((given, "it is being deleted")),
            Some(_) if owner.is_controller == Some(true) && std::mem::replace(&mut has_controller, true) => {
                Err((given, "an object may have only one controller"))
            }
            Some(_) => Ok(owner),
        }
    })
}

/// Deletes an object if no owner keeps it. Otherwise it forgets the owners that do not.
fn check_owners(state: &State, kind: ObjectKind, key: &Key, meta: &Meta) -> Vec<Event> {
    let mut is_awaited = false;
    let mut keeps = |owner: &&Owner| {
        let Some(place) = owner.place(key) else { return true };
        let (is_there, waits) = (state.has_owner(owner, &place), awaits_dependents(state, place.0, &place.1));
        is_awaited |= is_there && waits;
        is_there && !waits
    };
    let owners: Vec<Owner> = meta.owners().iter().filter(&mut keeps).cloned().collect();
    if owners.len() == meta.owners().len() {
        return Vec::new();
    }
    if !owners.is_empty() || has_set(state, kind, key, meta) {
        return vec![Event::OwnersChanged { kind, object: key.clone(), owners }];
    }
    let has_dependents = kind == ObjectKind::StatefulSet || state.dependents(meta.uid).next().is_some();
    // Two objects that own each other would wait for ever.
    let is_circle = state.dependents(meta.uid).any(|(kind, key)| awaits_dependents(state, kind, key));
    let propagation = match (is_awaited, is_circle) {
        (true, true) => Propagation::Background,
        (true, false) if has_dependents => Propagation::Foreground,
        _ => Propagation::Unsaid,
    };
    delete(state, kind, key, propagation)
}

/// Whether a set owns an object without a reference: its pod, or a claim that is to go with it and has no other controller.
fn has_set(state: &State, kind: ObjectKind, key: &Key, meta: &Meta) -> bool {
    match kind {
        ObjectKind::Pod => state.pods.get(key).is_some_and(|pod| pod.owner.is_some()),
        ObjectKind::PersistentVolumeClaim if meta.controller().is_none() => templates_of(state, key).any(|(set, _)| {
            let set = &state.sets[&set];
            let has_made = ordinal_of(key).is_some_and(|ordinal| set.incarnations.contains_key(&ordinal));
            has_made && set.spec.retention.when_deleted == Retention::Delete && !set.meta.is_deleting()
        }),
        _ => false,
    }
}

fn delete(state: &State, kind: ObjectKind, key: &Key, propagation: Propagation) -> Vec<Event> {
    if let Some(pod) = state.pods.get(key).filter(|pod| kind == ObjectKind::Pod && pod.hold.is_some())
        && is_on(Mutant::CollectorForces)
    {
        return removal(state, key, pod, &RemovalCause::ForceDeleted);
    }
    let events = deletion::delete(state, kind, key, propagation);
    events.expect("invariant: the object exists, and those that cannot be deleted have no owner and no namespace")
}

/// The next step of an object that is being deleted.
fn finalize(state: &State, kind: ObjectKind, key: &Key, meta: &Meta, objects_max: usize) -> Vec<Event> {
    let finalizers = state.finalizers(kind, key);
    let has = |wanted: &str| finalizers.iter().any(|name| name.as_str() == wanted);
    let without = |done: &str| {
        let rest: Vec<Name> = finalizers.iter().filter(|name| name.as_str() != done).cloned().collect();
        vec![finalizers_changed(state, kind, key, rest)]
    };
    let set = state.sets.get(key).filter(|_| kind == ObjectKind::StatefulSet);
    let members = || set.into_iter().flat_map(|_| state.members(key));
    let dependents =
        || state.dependents(meta.uid).filter_map(|(kind, key)| Some((kind, key, state.meta(kind, key)?.owners())));
    if has(ORPHAN) {
        let release = |(kind, key, owners): (ObjectKind, &Key, &[Owner])| {
            let owners = owners.iter().filter(|owner| owner.uid != meta.uid).cloned().collect();
            Event::OwnersChanged { kind, object: key.clone(), owners }
        };
        let pods = members().map(|(pod, record)| Event::PodOrphaned { pod: pod.clone(), uid: record.meta.uid });
        let revisions = set.into_iter().flat_map(|set| orphan_revisions(state, key, set));
        let events: Vec<Event> = dependents().map(release).chain(pods).chain(revisions).take(objects_max).collect();
        return match set {
            _ if !events.is_empty() => events,
            Some(set) if finalizers.len() == 1 => set_removal(state, key, set, true),
            // Other finalizers keep the set, and its claims must stay when it goes.
            Some(set) if set.spec.retention.when_deleted == Retention::Delete => {
                let (labels, annotations, mut spec) = (meta.labels.clone(), meta.annotations.clone(), set.spec.clone());
                spec.retention.when_deleted = Retention::Retain;
                vec![Event::SetUpdated { set: key.clone(), labels, annotations, spec }]
            }
            Some(_) | None => without(ORPHAN),
        };
    }
    if has(FOREGROUND) {
        let staying = members().filter(|(_, pod)| pod.deletion.is_none()).take(objects_max);
        let events: Vec<Event> =
            staying.flat_map(|(pod, _)| delete(state, ObjectKind::Pod, pod, Propagation::Unsaid)).collect();
        return if state.blockers(kind, key).next().is_some() { events } else { without(FOREGROUND) };
    }
    if finalizers.is_empty() { deletion::removal(state, kind, key) } else { Vec::new() }
}

/// Deletes the next objects of some kinds, for the namespace or the definition with this key.
fn delete_all(draft: &mut Draft, key: &Key, kinds: &[ObjectKind], namespace: Option<&Name>) {
    let state = draft.state().clone();
    let mut left = STEP_OBJECTS_MAX / draft.share.divisor();
    for &kind in kinds {
        for object in state.keys(kind, namespace) {
            draft.count_work(CALL_WORK);
            let now = draft.state();
            if now.meta(kind, &object).is_some() && !now.is_deleting(kind, &object) {
                let events = delete(now, kind, &object, Propagation::Unsaid);
                draft.record_all(events);
                draft.dirty.collected.insert(key.clone());
                left -= 1;
                if left == 0 {
                    return;
                }
            }
        }
    }
}
