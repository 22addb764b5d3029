//! `revisions`: the number of the target revision only goes up, the content of a revision never changes, the current
//! revision moves only to a target that every pod has reached, and a pod keeps its revision for life. `rollout-ends`:
//! it moves as soon as every pod has reached the target, no matter whether the set or its users replaced the pods. With the
//! rules of Kubernetes, it stays under `OnDelete`. A set that wants no pods has reached every target.

use super::lasting::Owing;
use super::{Checker, Committed, Step, is_available, member};
use crate::history::{Fact, What};
use crate::scene::Scene;
use domain::id::{Key, Ordinal, RevisionName, Uid};
use domain::object::Set;
use domain::spec::UpdateStrategy;
use domain::{Event, EventLevel, ObjectKind, State};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Servers of 0.6.0 keep the current revision of a set without pods. The log of a kept run may be theirs.
const EMPTY_SETS_END_SINCE: EventLevel = EventLevel(6);

/// See the module.
#[derive(Debug, Default)]
pub struct Revisions {
    judged_count: u64,
    /// The highest number that each set has given.
    numbers: BTreeMap<Uid, u64>,
}

impl Checker for Revisions {
    fn name(&self) -> &'static str {
        "revisions"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for step in committed.steps() {
            match step.event {
                Event::RevisionTargeted { set, revision, number, .. } => {
                    self.judge_target(step, set, revision, *number)?;
                }
                Event::RolloutCompleted { set, revision } => {
                    self.judged_count += 1;
                    judge_completion(step.before, set, revision)?;
                }
                // A set that is deleted forgets all its revisions first.
                Event::RevisionForgotten { set, .. } if !committed.after.sets.contains_key(set) => {}
                Event::RevisionForgotten { set, revision } => {
                    self.judged_count += 1;
                    judge_forgotten(step.before, set, revision)?;
                }
                Event::RevisionOrphaned { set, revision } => {
                    self.judged_count += 1;
                    if committed.after.sets.get(set).is_some_and(|set| !set.meta.is_deleting()) {
                        return Err(format!("set {set} orphaned revision {revision}, and is not being deleted"));
                    }
                }
                Event::PodAdopted { .. } | Event::PodCreated { .. } => {}
                event => judge_label(step, event)?,
            }
        }
        Ok(())
    }
}

/// See the module.
#[derive(Debug, Default)]
pub struct RolloutEnds {
    judged_count: u64,
    owing: Owing,
}

impl Checker for RolloutEnds {
    fn name(&self) -> &'static str {
        "rollout-ends"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        let What::Rest = &fact.what else { return Ok(()) };
        self.owing.judge_rest(scene.log.state(), judge_end)
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        self.owing.judge(committed, |state, key, set| {
            self.judged_count += u64::from(set.current_revision != set.update_revision);
            judge_end(state, key, set)
        })
    }
}

/// Checks that a rollout which has not ended has a reason for that.
fn judge_end(state: &State, key: &Key, set: &Set) -> Result<(), String> {
    let is_there = |ordinal: Ordinal| {
        member(state, key, set, ordinal).is_some_and(|pod| is_available(pod) && pod.revision == set.update_revision)
    };
    let is_due = || match set.spec.replicas {
        0 => state.event_level >= EMPTY_SETS_END_SINCE,
        _ => set.spec.kept().all(is_there) && state.members(key).all(|(_, pod)| set.spec.keeps(pod.ordinal)),
    };
    let never_ends = set.spec.update == UpdateStrategy::OnDelete && state.rules.waits_for_stuck_pods;
    if set.current_revision == set.update_revision || never_ends || !is_due() {
        return Ok(());
    }
    let (current, target) = (&set.current_revision, &set.update_revision);
    Err(format!(
        "every pod of set {key} is available at revision {target}, and its current revision is still {current}"
    ))
}

impl Revisions {
    fn judge_target(&mut self, step: Step<'_>, key: &Key, revision: &RevisionName, number: u64) -> Result<(), String> {
        let (Some(before), Some(after)) = (step.before.sets.get(key), step.after.sets.get(key)) else { return Ok(()) };
        self.judged_count += 1;
        let highest = self.numbers.entry(after.meta.uid).or_default();
        let known = before.revisions.iter().map(|known| known.number).max().unwrap_or(0).max(*highest);
        // The target keeps its number when it only gets another spelling.
        let is_respelled = before.update_revision == *revision && number == known;
        // So does the newest of the revisions that a new set has adopted.
        let is_adopted = before.update_revision == RevisionName::default()
            && before.revision(revision).is_some_and(|adopted| adopted.number == known && number == known);
        if number <= known && !is_adopted && !(is_respelled && before.template(revision) != after.template(revision)) {
            return Err(format!("set {key} targets revision {revision} as number {number} after {known}"));
        }
        *highest = number;
        if !after.template(revision).is_some_and(|template| template.means_same(&after.spec.template)) {
            return Err(format!("set {key} targets revision {revision}, which is not its template"));
        }
        judge_contents(key, before, after)
    }
}

/// Checks that the content of a revision never changes.
fn judge_contents(key: &Key, before: &Arc<Set>, after: &Arc<Set>) -> Result<(), String> {
    for known in &before.revisions {
        let is_same = after.template(&known.name).is_none_or(|template| template.means_same(&known.template));
        if !is_same {
            return Err(format!("revision {} of set {key} says something else than before", known.name));
        }
    }
    Ok(())
}

fn judge_completion(state: &State, key: &Key, revision: &RevisionName) -> Result<(), String> {
    let Some(set) = state.sets.get(key) else { return Ok(()) };
    if *revision != set.update_revision {
        return Err(format!("set {key} completed {revision}, and its target is {}", set.update_revision));
    }
    let is_there = |ordinal: &Ordinal| {
        member(state, key, set, *ordinal).is_some_and(|pod| is_available(pod) && pod.revision == *revision)
    };
    if let Some(ordinal) = set.spec.kept().find(|ordinal| !is_there(ordinal)) {
        return Err(format!("set {key} completed {revision} before pod {} was there", key.pod(ordinal)));
    }
    match state.members(key).find(|(_, pod)| set.spec.replicas > 0 && !set.spec.keeps(pod.ordinal)) {
        Some((surplus, _)) => Err(format!("set {key} completed {revision} while {surplus} is yet to go")),
        None => Ok(()),
    }
}

fn judge_forgotten(state: &State, key: &Key, revision: &RevisionName) -> Result<(), String> {
    let Some(set) = state.sets.get(key) else { return Ok(()) };
    let is_live = set.current_revision == *revision
        || set.update_revision == *revision
        || state.members(key).any(|(_, pod)| pod.revision == *revision);
    if is_live { Err(format!("set {key} forgot revision {revision}, which is in use")) } else { Ok(()) }
}

/// Checks that a pod keeps its revision, except when a set adopts it.
fn judge_label(step: Step<'_>, event: &Event) -> Result<(), String> {
    let (ObjectKind::Pod, key) = event.object() else { return Ok(()) };
    let (Some(before), Some(after)) = (step.before.pods.get(&key), step.after.pods.get(&key)) else { return Ok(()) };
    if before.meta.uid == after.meta.uid && before.revision != after.revision {
        return Err(format!("pod {key} was at revision {}, and is at {} now", before.revision, after.revision));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::story::{Story, key, template};

    fn story() -> Story {
        let mut story = Story::judged_by(Revisions::default());
        story.has_ordered_set("web", 2, &["n1"]);
        story
    }

    #[test]
    fn rollouts_and_rollbacks_raise_the_number() {
        let mut story = story();
        for image in ["b", "a", "c"] {
            story.changes("web", |spec| spec.template = template(image));
            for pod in ["web-1", "web-0"] {
                story.is_said_gone(pod);
                story.runs(pod);
            }
        }
        story.holds();
    }

    #[test]
    fn a_number_that_does_not_go_up_is_noticed() {
        let mut story = story();
        let revision = story.state().sets[&key("web")].update_revision.clone();
        story.plans(vec![Event::RevisionTargeted { set: key("web"), revision, number: 1, is_collision: false }]);
        story.is_broken("as number 1 after 1");
    }

    #[test]
    fn a_rollout_that_is_not_over_is_noticed() {
        let mut story = story();
        story.changes("web", |spec| spec.template = template("b"));
        let revision = story.state().sets[&key("web")].update_revision.clone();
        story.plans(vec![Event::RolloutCompleted { set: key("web"), revision }]);
        story.is_broken("before pod default/web-0 was there");
    }

    #[test]
    fn an_update_by_hand_that_does_not_end_is_noticed() {
        let mut story = Story::judged_by(RolloutEnds::default());
        story.has_ordered_set("web", 1, &["n1"]);
        story.changes("web", |spec| spec.update = UpdateStrategy::OnDelete);
        let old = story.state().sets[&key("web")].current_revision.clone();
        story.changes("web", |spec| spec.template = template("b"));
        story.is_replaced_after_stop("web-0");
        story.runs("web-0");
        story.holds();
        story.plans(vec![Event::RolloutCompleted { set: key("web"), revision: old }]);
        story.idles();
        story.is_broken("is still web-");
    }

    #[test]
    fn a_deleted_set_forgets_the_revisions_in_use() {
        let mut story = story();
        story.submits("server", domain::Command::RaiseEventLevel { level: domain::EventLevel::NEWEST });
        story.submits("user", domain::Command::DeleteSet { set: key("web"), orphan: false });
        story.holds();
    }

    #[test]
    fn a_new_set_goes_on_with_the_numbers_of_the_revisions_that_it_adopts() {
        let mut story = story();
        story.submits("server", domain::Command::RaiseEventLevel { level: EventLevel::NEWEST });
        story.changes("web", |spec| spec.template = template("b"));
        let spec = story.state().sets[&key("web")].spec.clone();
        story.submits("user", domain::Command::DeleteSet { set: key("web"), orphan: true });
        story.applies("web", spec);
        story.holds();
        let revision = story.state().sets[&key("web")].update_revision.clone();
        story.plans(vec![Event::RevisionOrphaned { set: key("web"), revision }]);
        story.is_broken("is not being deleted");
    }

    #[test]
    fn a_revision_in_use_is_not_forgotten() {
        let mut story = story();
        let revision = story.state().sets[&key("web")].current_revision.clone();
        story.plans(vec![Event::RevisionForgotten { set: key("web"), revision }]);
        story.is_broken("which is in use");
    }
}
