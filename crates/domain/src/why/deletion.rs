//! Why an object that is being deleted is still there. Pods and claims have explanations of their own, unless only
//! their dependents keep them.

use super::{Exit, Explanation, Reason, listed};
use crate::draft::display_name;
use crate::extra::FOREGROUND;
use crate::id::{Key, VolumeName};
use crate::object_kind::ObjectKind;
use crate::plan::claim::keeper;
use crate::state::State;

/// So many objects in a row are followed to the cause.
const CHAIN_MAX: usize = 64;

pub(super) fn name_of(key: &Key) -> String {
    if key.namespace.as_str().is_empty() { key.name.to_string() } else { display_name(key) }
}

pub(super) fn explain(state: &State, kind: ObjectKind, key: &Key) -> Explanation {
    let own = format!("{} {} is being deleted", kind.word(), name_of(key));
    let since_ms = state.meta(kind, key).and_then(|meta| meta.extra().deleting_at_ms);
    let mut chain = vec![(kind, key.clone())];
    while chain.len() <= CHAIN_MAX
        && let Some(next) = chain.last().and_then(|(kind, key)| awaited(state, *kind, key))
    {
        if let Some(first) = chain.iter().position(|seen| *seen == next) {
            return Explanation { since_ms, ..circle(&chain[first..], &own) };
        }
        chain.push(next);
    }
    let Some((last_kind, last)) = chain.into_iter().skip(1).next_back() else {
        return Explanation { since_ms, ..kept(state, kind, key, &own) };
    };
    let inner = match last_kind {
        ObjectKind::Pod | ObjectKind::PersistentVolumeClaim if awaited(state, last_kind, &last).is_none() => {
            super::explain(state, last_kind, &last).unwrap_or_default()
        }
        _ => kept(state, last_kind, &last, "it is being deleted"),
    };
    let sentence =
        format!("{own}, and waits until {} {} is gone: {}", last_kind.word(), name_of(&last), inner.sentence);
    Explanation { reason: Reason::WaitsForDependent, sentence, blocking: Some((last_kind, last)), since_ms, ..inner }
}

/// Adds the dependents that a pod or a claim waits for to its own explanation.
pub(super) fn with_dependents(state: &State, kind: ObjectKind, key: &Key, own: Explanation) -> Explanation {
    match awaited(state, kind, key) {
        Some(_) => Explanation { reason: own.reason, since_ms: own.since_ms, ..explain(state, kind, key) },
        None => own,
    }
}

pub(super) fn explain_storage(volume: &Key) -> Explanation {
    let sentence =
        format!("persistentvolume {} is being deleted, and stays until a node has removed its storage", volume.name);
    let evidence = vec![
        "if that fails, the log of the node's agent has the reason, such as a snapshot of a subvolume in Ceph"
            .to_owned(),
    ];
    Explanation { reason: Reason::Finalizing, sentence, evidence, ..Explanation::default() }
}

/// Each of these objects waits for the next one, and the last for the first.
fn circle(members: &[(ObjectKind, Key)], own: &str) -> Explanation {
    let names: Vec<String> = members.iter().map(|(kind, key)| format!("{} {}", kind.word(), name_of(key))).collect();
    Explanation {
        reason: Reason::WaitsForDependent,
        sentence: format!("{own}, and waits for a circle of owners, in which none can go first: {}", names.join(", ")),
        blocking: members.last().cloned(),
        exits: members.iter().take(1).map(|(kind, key)| Exit::DeleteInBackground(kind.word(), key.clone())).collect(),
        ..Explanation::default()
    }
}

/// An object that waits for no other.
fn kept(state: &State, kind: ObjectKind, key: &Key, own: &str) -> Explanation {
    let finalizers = state.finalizers(kind, key);
    if finalizers.is_empty() {
        return Explanation { reason: Reason::Finalizing, sentence: own.to_owned(), ..Explanation::default() };
    }
    Explanation {
        reason: Reason::Finalizing,
        sentence: format!("{own}, and stays until its finalizers are removed: {}", listed(finalizers)),
        blocking: Some((kind, key.clone())),
        exits: vec![Exit::RemoveFinalizers(kind.word(), key.clone())],
        ..Explanation::default()
    }
}

/// An object that has to go before this one: a held pod, if there is one.
fn awaited(state: &State, kind: ObjectKind, key: &Key) -> Option<(ObjectKind, Key)> {
    // A pod that has not ended, and a claim that is in use, have a nearer obstacle.
    let may_go = match kind {
        ObjectKind::Pod => state.pods.get(key)?.end.is_some(),
        ObjectKind::PersistentVolumeClaim => state.is_deleting(kind, key) && keeper(state, key).is_none(),
        _ => state.meta(kind, key)?.is_deleting(),
    };
    if !may_go {
        return None;
    }
    let mut all: Vec<(ObjectKind, Key)> = Vec::new();
    if state.finalizers(kind, key).iter().any(|name| name.as_str() == FOREGROUND) {
        all.extend(state.blockers(kind, key).map(|(kind, key)| (kind, key.clone())));
    }
    if kind == ObjectKind::Namespace {
        let kinds = [ObjectKind::Pod].into_iter().chain(state.kinds_in(&key.name));
        all.extend(kinds.flat_map(|kind| state.keys(kind, Some(&key.name)).map(move |key| (kind, key))));
    }
    if kind == ObjectKind::PersistentVolume {
        let claim = state.volumes.get(&VolumeName::from(key.name.shared())).and_then(|volume| volume.claim.as_ref());
        let bound = claim.filter(|(claim, uid)| state.claims.get(claim).is_some_and(|known| known.meta.uid == *uid));
        all.extend(bound.map(|(claim, _)| (ObjectKind::PersistentVolumeClaim, claim.clone())));
    }
    let is_held = |(kind, key): &&(ObjectKind, Key)| {
        *kind == ObjectKind::Pod && state.pods.get(key).is_some_and(|pod| pod.hold.is_some())
    };
    all.iter().find(is_held).or(all.first()).cloned()
}
