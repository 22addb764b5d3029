//! The revisions of a set: chooses the target and the revision of a new pod, ends rollouts, and removes old revisions.
//! Never changes a pod.

use super::Step;
use crate::event::Event;
use crate::id::{Key, Ordinal, RevisionName};
use crate::object::Set;
use crate::object_kind::StoredKind;
use crate::spec::UpdateStrategy;
use crate::state::State;
use mutants::{Mutant, is_on};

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
    if let Some(old) = set.revisions.iter().find(|r| r.template.means_same(wanted)) {
        let revision = old.name.clone();
        let number = if is_on(Mutant::RevisionNumberKept) { old.number } else { number };
        return Some(Event::RevisionTargeted { set: key.clone(), revision, number, is_collision: false });
    }
    let is_taken = |name: &RevisionName| {
        let written = (StoredKind::ControllerRevision, Key::new(key.namespace.as_str(), name.as_str()));
        set.template(name).is_some() || state.stored.contains_key(&written)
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
pub(super) fn finish_rollout(step: Step<'_>) -> Vec<Event> {
    let Step { key, set, roster, .. } = step;
    let may_end = match set.spec.update {
        // A set without pods says nothing about those below its partition.
        UpdateStrategy::RollingUpdate { partition, .. } => partition <= set.spec.start || 0 < set.spec.replicas,
        UpdateStrategy::OnDelete => !is_on(Mutant::OnDeleteNeverEnds),
    };
    let is_done = roster.outdated.is_empty()
        && roster.available.missing(step.kept()).next().is_none()
        && roster.members.outside(step.kept()).next().is_none();
    if set.current_revision != set.update_revision && may_end && is_done {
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
