//! The revisions of a set: chooses the target and the revision of a new pod, ends rollouts, and adopts, orphans and removes
//! revisions. Never changes a pod.

use super::Step;
use crate::apply::ORPHANED_REVISIONS_SINCE;
use crate::event::Event;
use crate::id::{Key, Ordinal, RevisionName};
use crate::names::in_namespace;
use crate::object::{Set, Stored};
use crate::object_kind::{ObjectKind, StoredKind};
use crate::spec::UpdateStrategy;
use crate::state::State;
use mutants::{Mutant, is_on};

/// Releases the revisions of a set that is deleted without its dependents. There are no events if they go with the set after all.
pub(crate) fn orphan_revisions(state: &State, key: &Key, set: &Set) -> Vec<Event> {
    if state.event_level < ORPHANED_REVISIONS_SINCE || state.is_ending(&key.namespace) {
        return Vec::new();
    }
    set.revisions.iter().map(|r| Event::RevisionOrphaned { set: key.clone(), revision: r.name.clone() }).collect()
}

/// Gives a new set the orphaned revisions that its selector matches. They keep their numbers, unless several have the same.
pub(super) fn adopt_revisions(state: &State, key: &Key, set: &Set) -> Vec<Event> {
    if !set.revisions.is_empty() {
        return Vec::new();
    }
    // The revision of a set can have no owners, finalizers and dependents.
    let is_free = |orphan: &Stored| {
        orphan.meta.owners().is_empty()
            && orphan.meta.extra().finalizers.is_empty()
            && state.dependents(orphan.meta.uid).next().is_none()
    };
    let mut orphans: Vec<_> = state
        .keys(ObjectKind::Stored(StoredKind::ControllerRevision), Some(&key.namespace))
        .map(|object| &state.stored[&(StoredKind::ControllerRevision, object)])
        .filter(|orphan| is_free(orphan) && set.spec.selects(&orphan.meta.labels))
        .filter_map(|orphan| orphan.facts.revision.as_ref())
        .collect();
    orphans.sort_by_key(|r| (r.number, r.uid));
    let mut number = 0;
    let mut events = Vec::new();
    for orphan in orphans {
        number = orphan.number.max(number + 1);
        events.push(Event::RevisionAdopted { set: key.clone(), revision: orphan.name.clone(), number });
    }
    events
}

/// Makes the revision of the current template the target. If an old revision has an equal template, it is used again.
pub(super) fn retarget(state: &State, key: &Key, set: &Set) -> Option<Event> {
    let wanted = &set.spec.template;
    if let Some(target) = set.revisions.iter().find(|r| r.name == set.update_revision && r.template.means_same(wanted))
    {
        // Another spelling is for later pods, and replaces none.
        let (revision, number) = (target.name.clone(), target.number);
        return (!target.template.is_written_like(wanted)).then(|| Event::RevisionTargeted {
            set: key.clone(),
            revision,
            number,
            is_collision: false,
        });
    }
    let number = set.revisions.iter().map(|r| r.number).max().unwrap_or(0) + 1;
    if let Some(old) = set.revisions.iter().rfind(|r| r.template.means_same(wanted)) {
        let revision = old.name.clone();
        // The newest of the adopted revisions keeps its number.
        let number = if old.number + 1 == number || is_on(Mutant::RevisionNumberKept) { old.number } else { number };
        return Some(Event::RevisionTargeted { set: key.clone(), revision, number, is_collision: false });
    }
    let is_taken = |name: &RevisionName| {
        let written = (StoredKind::ControllerRevision, Key::new(key.namespace.as_str(), name.as_str()));
        // A set of another name may have adopted it.
        let mut sets = in_namespace(&state.sets, &key.namespace);
        state.stored.contains_key(&written) || sets.any(|(_, set)| set.revision(name).is_some())
    };
    let mut revision: RevisionName = format!("{}-{:010x}", key.name, wanted.hash & 0xff_ffff_ffff).into();
    let is_collision = is_taken(&revision);
    if is_collision {
        let mut names = (number..).map(|suffix| RevisionName::from(format!("{revision}-{suffix}")));
        revision = names.find(|name| !is_taken(name)).expect("invariant: there are more names than revisions");
    }
    Some(Event::RevisionTargeted { set: key.clone(), revision, number, is_collision })
}

/// The revision for a new pod. It depends only on the ordinal of the pod.
pub(super) fn revision_for(set: &Set, ordinal: Ordinal) -> &RevisionName {
    match set.spec.update {
        UpdateStrategy::RollingUpdate { partition, .. } if ordinal < partition => &set.current_revision,
        UpdateStrategy::RollingUpdate { .. } | UpdateStrategy::OnDelete => &set.update_revision,
    }
}

/// Ends the rollout once every wanted pod is available at the target revision, and no other pod is left. It does not
/// matter whether the set or its users replaced the pods: a later rollout must not go back behind this revision.
///
/// As in Kubernetes, a set that wants no pods ends it at once, so all its later pods get the newest template.
pub(super) fn finish_rollout(step: Step<'_>) -> Vec<Event> {
    let Step { state, key, set, roster, .. } = step;
    let may_end = match set.spec.update {
        UpdateStrategy::RollingUpdate { .. } => true,
        // With the rules of Kubernetes, the current revision stays.
        UpdateStrategy::OnDelete => !state.rules.waits_for_stuck_pods && !is_on(Mutant::OnDeleteNeverEnds),
    };
    let is_done = roster.outdated.is_empty()
        && roster.available.missing(step.kept()).next().is_none()
        && roster.members.outside(step.kept()).next().is_none();
    if set.current_revision != set.update_revision && may_end && (is_done || set.spec.replicas == 0) {
        return vec![Event::RolloutCompleted { set: key.clone(), revision: set.update_revision.clone() }];
    }
    forget_revisions(step)
}

fn forget_revisions(Step { state, key, set, roster, .. }: Step<'_>) -> Vec<Event> {
    let excess = set.revisions.len().saturating_sub(set.spec.revision_history_max as usize);
    if excess == 0 {
        return Vec::new();
    }
    let is_live = |name: &RevisionName| {
        *name == set.current_revision
            || *name == set.update_revision
            || state.is_any_at(key, name)
                && (roster.named == roster.members || state.members(key).any(|(_, pod)| pod.revision == *name))
    };
    let dead: Vec<_> = set.revisions.iter().filter(|r| !is_live(&r.name)).collect();
    let excess = dead.len().saturating_sub(set.spec.revision_history_max as usize);
    dead.into_iter()
        .take(excess)
        .map(|r| Event::RevisionForgotten { set: key.clone(), revision: r.name.clone() })
        .collect()
}
