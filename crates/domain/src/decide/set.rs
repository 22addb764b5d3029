//! Decides the commands of users about sets.

use super::{Decision, not_found, set_size};
use crate::command::Rejection;
use crate::draft::class_of;
use crate::event::Event;
use crate::id::{Key, Ordinal};
use crate::object::{Pod, Set, TemplateRevision};
use crate::plan::{claim_deletions, claims_after_scale_down, orphan_revisions};
use crate::spec::{ClaimSpec, ClaimTemplate, Labels, Retention, SetSpec, Template};
use crate::state::State;
use std::cmp::Reverse;
use std::sync::Arc;

pub(super) fn apply(state: &State, key: &Key, labels: &Labels, annotations: &Labels, spec: &SetSpec) -> Decision {
    let mut spec = spec.clone().in_cluster(&state.cluster);
    let Some(set) = state.sets.get(key) else {
        set_size::check(key, None, &spec)?;
        refuse_collision(state, key, &spec)?;
        // Pods that a former set of this name has left may be adopted.
        let mut events = no_longer_available(state, key, &spec);
        let (set, labels, annotations) = (key.clone(), labels.clone(), annotations.clone());
        events.push(Event::SetCreated { set, labels, annotations, spec });
        return Ok(events);
    };
    let immutable = |field| Rejection::Immutable { kind: "statefulset", name: key.name.to_string(), field };
    if set.spec.selector != spec.selector || set.spec.conditions != spec.conditions {
        return Err(immutable("spec.selector"));
    }
    if set.spec.service_name != spec.service_name {
        return Err(immutable("spec.serviceName"));
    }
    if set.spec.policy != spec.policy {
        return Err(immutable("spec.podManagementPolicy"));
    }
    for (new, old) in spec.claim_templates.iter_mut().zip(&set.spec.claim_templates) {
        new.metadata.complete_from(&old.metadata);
    }
    let (old_claims, new_claims) = (&set.spec.claim_templates, &spec.claim_templates);
    let has_other_size = old_claims.iter().zip(new_claims).any(|(old, new)| old.spec != new.spec);
    if !is_resize(old_claims, new_claims) || has_other_size && state.rules.has_fixed_claim_templates {
        return Err(immutable("spec.volumeClaimTemplates"));
    }
    refuse_resize(state, key, old_claims, new_claims)?;
    set_size::check(key, Some(&set.spec), &spec)?;
    let known = &set.spec.template;
    // A template that comes without a spelling keeps the former one.
    if spec.template.spelling.is_empty() && !known.spelling.is_empty() {
        Arc::make_mut(&mut spec.template).spelling = known.spelling.clone();
    }
    // Only the digest differs, because a field was added since, and the two would not be equal.
    if *known != spec.template && **known == (Template { hash: known.hash, ..(*spec.template).clone() }) {
        spec.template.clone_from(known);
    }
    if set.spec == spec && set.meta.labels == *labels && set.meta.annotations == *annotations {
        return Ok(Vec::new());
    }
    let waits_longer = spec.min_ready_ms > set.spec.min_ready_ms;
    let mut events = if waits_longer { no_longer_available(state, key, &spec) } else { Vec::new() };
    let claims = claims_without_pods(state, key, set, &spec);
    let (labels, annotations) = (labels.clone(), annotations.clone());
    events.push(Event::SetUpdated { set: key.clone(), labels, annotations, spec });
    events.extend(claims);
    Ok(events)
}

/// Marks pods as unavailable that have not been ready for the new minimum time. This comes before the update of the
/// set, so that no planner counts on them.
fn no_longer_available(state: &State, key: &Key, spec: &SetSpec) -> Vec<Event> {
    let is_early = |pod: &Pod| state.at_ms < pod.ready_at_ms.saturating_add(spec.min_ready_ms);
    state
        .pods_named_by(key)
        .filter(|(_, pod)| pod.is_available && is_early(pod))
        .map(|(pod_key, pod)| Event::PodBecameUnavailable { pod: pod_key.clone(), uid: pod.meta.uid })
        .collect()
}

/// Deletes the claims of ordinals that leave the range and have no pod at the moment, if the retention policy says so. All
/// other claims are deleted with their pods.
fn claims_without_pods(state: &State, key: &Key, set: &Set, spec: &SetSpec) -> Vec<Event> {
    if spec.retention.when_scaled == Retention::Retain {
        return Vec::new();
    }
    let after = Set { spec: spec.clone(), ..set.clone() };
    let below = set.incarnations.range(set.spec.start..).take_while(|(ordinal, _)| **ordinal < spec.start);
    let above = set.incarnations.range(Ordinal(spec.start.0 + spec.replicas).max(set.spec.start)..);
    let leaving = below.chain(above).map(|(ordinal, _)| *ordinal).take_while(|ordinal| set.spec.keeps(*ordinal));
    let ordinals = leaving.filter(|ordinal| !state.pods.contains_key(&key.pod(*ordinal)));
    ordinals.flat_map(|ordinal| claims_after_scale_down(state, key, &after, ordinal)).collect()
}

/// Whether claim templates differ only in their size, which may grow, and in metadata that has no effect. One without owners
/// may get some, because sets that were stored below event level 3 lack those of their manifests.
fn is_resize(old: &[ClaimTemplate], new: &[ClaimTemplate]) -> bool {
    old.len() == new.len()
        && old.iter().zip(new).all(|(old, new)| {
            let spec = ClaimSpec { request_bytes: new.spec.request_bytes, ..old.spec.clone() };
            let has_same_owners = old.metadata.owners.is_empty() || old.metadata.owners == new.metadata.owners;
            has_same_owners && *new == ClaimTemplate { spec, metadata: new.metadata.clone(), ..old.clone() }
        })
}

/// Refuses smaller claims, and larger ones whose class does not allow volumes to grow.
fn refuse_resize(state: &State, key: &Key, old: &[ClaimTemplate], new: &[ClaimTemplate]) -> Result<(), Rejection> {
    for (old, new) in old.iter().zip(new).filter(|(old, new)| old.spec != new.spec) {
        let (name, class) = (new.name.as_str(), class_of(state, new.spec.class.as_ref()));
        let rule = if new.spec.request_bytes < old.spec.request_bytes {
            format!("the size of {name:?} can grow but not shrink")
        } else if !class.is_some_and(|(_, class)| class.spec.may_expand) {
            format!("the storage class of {name:?} does not allow volumes to grow")
        } else {
            continue;
        };
        let (kind, name) = ("statefulset", key.name.to_string());
        return Err(Rejection::Invalid { kind, name, field: "spec.volumeClaimTemplates", rule });
    }
    Ok(())
}

/// Refuses a set whose claims would have the same names as those of another set, because the two would share data.
fn refuse_collision(state: &State, key: &Key, spec: &SetSpec) -> Result<(), Rejection> {
    let stem = |set: &Key, template: &crate::spec::ClaimTemplate| format!("{}-{}", template.name, set.name);
    // Only then can the names of their claims, `<template>-<set>-<ordinal>`, be the same. Most sets need no further look.
    let ends_alike = |other: &Key| {
        let (own, other) = (key.name.as_str(), other.name.as_str());
        own.ends_with(other) || other.ends_with(own)
    };
    let others = state.sets.iter().filter(|(other, _)| other.namespace == key.namespace && ends_alike(other));
    for (other, set) in others {
        let collides = spec
            .claim_templates
            .iter()
            .any(|mine| set.spec.claim_templates.iter().any(|theirs| stem(key, mine) == stem(other, theirs)));
        if collides {
            return Err(Rejection::ClaimsCollide { name: key.name.to_string(), other: other.name.to_string() });
        }
    }
    Ok(())
}

pub(super) fn scale(state: &State, key: &Key, replicas: u32, current: Option<u32>, force_unready: bool) -> Decision {
    let set = find(state, key)?;
    let actual = set.spec.replicas;
    if let Some(expected) = current
        && expected != actual
    {
        return Err(Rejection::ReplicasMoved { name: key.name.to_string(), expected, actual });
    }
    let spec = SetSpec { replicas, ..set.spec.clone() };
    if actual < replicas {
        set_size::check(key, Some(&set.spec), &spec)?;
    }
    let mut events = Vec::new();
    if actual != replicas {
        events.push(Event::SetScaled { set: key.clone(), replicas });
        events.extend(claims_without_pods(state, key, set, &spec));
    }
    if force_unready {
        events.extend(delete_unready(state, key, &spec));
    }
    Ok(events)
}

/// Deletes all pods beyond the wanted number that are not ready, highest ordinal first, without waiting: a scale-down
/// that the user forces. A held pod stays.
fn delete_unready(state: &State, key: &Key, spec: &SetSpec) -> Vec<Event> {
    let mut surplus: Vec<_> = state
        .members(key)
        .filter(|(_, pod)| !spec.keeps(pod.ordinal) && !pod.is_ready())
        .filter(|(_, pod)| pod.hold.is_none() && pod.deletion.is_none())
        .collect();
    surplus.sort_by_key(|(_, pod)| Reverse(pod.ordinal));
    surplus.into_iter().map(|(pod_key, pod)| stop(pod_key, pod)).collect()
}

fn find<'a>(state: &'a State, key: &Key) -> Result<&'a Arc<Set>, Rejection> {
    state.sets.get(key).ok_or_else(|| not_found("statefulset", &key.name))
}

fn stop(key: &Key, pod: &Pod) -> Event {
    let grace_ms = pod.template.grace_ms;
    Event::PodDeletionRequested { pod: key.clone(), uid: pod.meta.uid, grace_ms, is_forced: false }
}

/// Replaces the spec of a set, if it differs.
fn updated(key: &Key, set: &Set, spec: SetSpec) -> Vec<Event> {
    if set.spec == spec {
        return Vec::new();
    }
    let (labels, annotations) = (set.meta.labels.clone(), set.meta.annotations.clone());
    vec![Event::SetUpdated { set: key.clone(), labels, annotations, spec }]
}

/// Rolls back: the template of an old revision becomes the wanted one, and that revision the target.
pub(super) fn undo(state: &State, key: &Key, to: Option<u64>) -> Decision {
    let set = find(state, key)?;
    let name = || key.name.to_string();
    if set.spec.is_paused {
        return Err(Rejection::RolloutIsPaused { name: name() });
    }
    let mut numbers: Vec<u64> = set.revisions.iter().map(|r| r.number).collect();
    numbers.sort_unstable();
    let wanted = match to {
        Some(number) => number,
        None => {
            let before = numbers.iter().rev().nth(1);
            *before.ok_or_else(|| Rejection::NothingToUndo { name: name() })?
        }
    };
    match set.revisions.iter().find(|r| r.number == wanted) {
        Some(revision) => {
            let spec = SetSpec { template: Arc::clone(&revision.template), ..set.spec.clone() };
            set_size::check(key, Some(&set.spec), &spec)?;
            Ok(updated(key, set, spec))
        }
        None => Err(Rejection::RevisionUnknown { name: name(), number: wanted, numbers }),
    }
}

pub(super) fn pause(state: &State, key: &Key, is_paused: bool) -> Decision {
    let set = find(state, key)?;
    Ok(updated(key, set, SetSpec { is_paused, ..set.spec.clone() }))
}

/// Deletes the claims of a deleted set as its retention policy says: all of them, or those of the pods that a scale-down
/// had not deleted yet.
fn claims_of_deleted(state: &State, key: &Key, set: &Set) -> Vec<Event> {
    match set.spec.retention.when_deleted {
        Retention::Delete => set.incarnations.keys().flat_map(|at| claim_deletions(state, key, set, *at)).collect(),
        Retention::Retain if set.spec.retention.when_scaled == Retention::Retain => Vec::new(),
        Retention::Retain => {
            let surplus = state.members(key).filter(|(_, pod)| !set.spec.keeps(pod.ordinal));
            surplus.flat_map(|(_, pod)| claims_after_scale_down(state, key, set, pod.ordinal)).collect()
        }
    }
}

/// The removal of a set deletes so many of its pods itself. The planner of pods deletes the rest, batch by batch.
const DELETED_WITH_SET_MAX: usize = 64;

/// Removes a set. With `orphan`, its pods, claims and revisions stay.
pub(crate) fn removal(state: &State, key: &Key, set: &Set, orphan: bool) -> Vec<Event> {
    let mut events = if orphan { orphan_revisions(state, key, set) } else { Vec::new() };
    let are_revisions_left = events.is_empty();
    let pods_max = if orphan { usize::MAX } else { DELETED_WITH_SET_MAX };
    for (pod_key, pod) in state.members(key).take(pods_max) {
        if orphan {
            events.push(Event::PodOrphaned { pod: pod_key.clone(), uid: pod.meta.uid });
        } else if pod.deletion.is_none() {
            events.push(stop(pod_key, pod));
        }
    }
    if !orphan {
        events.extend(claims_of_deleted(state, key, set));
    }
    if are_revisions_left {
        // Watchers of revisions get an event with a number of its own for each.
        let forget =
            |one: &Arc<TemplateRevision>| Event::RevisionForgotten { set: key.clone(), revision: one.name.clone() };
        events.extend(set.revisions.iter().map(forget));
    }
    events.push(Event::SetRemoved { set: key.clone() });
    events
}
