//! `deleted-set-inert`: nothing is created or deleted for a set that does not exist any more, its pods are deleted with
//! it or soon afterwards, and the owner of a pod is a set that exists.

use super::lasting::Lasting;
use super::{Checker, Committed};
use crate::history::{Fact, What};
use crate::scene::Scene;
use domain::id::Key;
use domain::{Event, State};
use std::collections::BTreeMap;

/// So many pods are deleted in the same batch as their set. Further ones may follow in later batches.
const AT_ONCE_MIN: usize = 64;

/// See the module.
#[derive(Debug, Default)]
pub struct DeletedSetInert {
    judged_count: u64,
    /// Whether a set was deleted, and some of its pods may not be yet.
    has_work: bool,
    outstanding: Lasting<Key>,
}

impl Checker for DeletedSetInert {
    fn name(&self) -> &'static str {
        "deleted-set-inert"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        let What::Rest = &fact.what else { return Ok(()) };
        left_behind(scene.log.state()).into_values().next().map_or(Ok(()), Err)
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for step in committed.steps() {
            match step.event {
                Event::PodCreated { set, .. }
                | Event::SetUpdated { set, .. }
                | Event::SetScaled { set, .. }
                | Event::RevisionTargeted { set, .. }
                | Event::RolloutCompleted { set, .. }
                | Event::RevisionOrphaned { set, .. }
                | Event::RevisionAdopted { set, .. }
                | Event::RevisionForgotten { set, .. } => self.judge_presence(step.before, set, step.event)?,
                Event::PodAdopted { pod, owner, .. } => {
                    self.judged_count += 1;
                    let set =
                        step.before.pods.get(pod).and_then(|record| step.before.sets.get(&super::set_of(pod, record)));
                    if set.is_none_or(|set| set.meta.uid != *owner) {
                        return Err(format!("pod {pod} was adopted by uid {owner}, which is not its set"));
                    }
                }
                Event::SetRemoved { set } => self.judge_end(step.before, committed.after, set)?,
                _ => {}
            }
        }
        if !self.has_work || !self.outstanding.is_due(committed) {
            return Ok(());
        }
        let left = left_behind(committed.after);
        self.has_work = !left.is_empty();
        self.outstanding.judge(committed.after.at_ms, left)
    }
}

/// The pods whose set is gone, and that were not asked to go.
fn left_behind(state: &State) -> BTreeMap<Key, String> {
    let owned = state.pods.iter().filter(|(_, pod)| pod.owner.is_some() && pod.deletion.is_none());
    let left = owned.filter(|(key, pod)| super::owner(state, key, pod).is_none());
    left.map(|(key, _)| (key.clone(), format!("pod {key} stays, and its set is gone"))).collect()
}

impl DeletedSetInert {
    fn judge_presence(&mut self, state: &State, set: &Key, event: &Event) -> Result<(), String> {
        self.judged_count += 1;
        if state.sets.contains_key(set) {
            return Ok(());
        }
        Err(format!("set {set} is not there, and this was done for it: {event:?}"))
    }

    fn judge_end(&mut self, before: &State, after: &State, set: &Key) -> Result<(), String> {
        let Some(uid) = before.sets.get(set).map(|record| record.meta.uid) else { return Ok(()) };
        self.judged_count += 1;
        self.has_work = true;
        let stays = |pod: &Key| after.pods.get(pod).is_some_and(|pod| pod.owner == Some(uid) && pod.deletion.is_none());
        match before.members(set).take(AT_ONCE_MIN).find(|(pod, _)| stays(pod)) {
            Some((pod, _)) => Err(format!("set {set} was deleted, and its pod {pod} was not asked to go")),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::story::{Story, key};

    fn story() -> Story {
        let mut story = Story::judged_by(DeletedSetInert::default());
        story.has_ordered_set("web", 2, &["n1"]);
        story
    }

    #[test]
    fn a_deleted_set_takes_its_pods_along_or_lets_them_go() {
        for orphan in [false, true] {
            let mut story = story();
            story.submits("user", domain::Command::DeleteSet { set: key("web"), orphan });
            story.applies("web", crate::checker::story::spec(2, domain::spec::PodManagement::OrderedReady));
            story.holds();
        }
    }

    #[test]
    fn what_is_done_for_a_deleted_set_is_noticed() {
        let mut story = story();
        let creation = story.creation("web", 2);
        story.submits("user", domain::Command::DeleteSet { set: key("web"), orphan: false });
        story.plans(vec![creation]);
        story.is_broken("is not there");
    }

    #[test]
    fn pods_that_stay_without_being_let_go_are_noticed() {
        let mut story = story();
        story.commits("user", vec![Event::SetRemoved { set: key("web") }]);
        story.is_broken("was not asked to go");
    }

    /// A set of 70 pods is deleted with its first pods.
    fn story_of_a_large_set() -> Story {
        let mut story = Story::judged_by(DeletedSetInert::default());
        story.applies("web", crate::checker::story::spec(70, domain::spec::PodManagement::Parallel));
        assert_eq!(story.state().pods.len(), 70);
        let first = story.state().pods.iter().take(AT_ONCE_MIN).map(|(pod, record)| Event::PodDeletionRequested {
            pod: pod.clone(),
            uid: record.meta.uid,
            grace_ms: 0,
            is_forced: false,
        });
        let events = first.chain([Event::SetRemoved { set: key("web") }]).collect();
        story.commits("user", events);
        story
    }

    #[test]
    fn the_pods_of_a_large_set_may_go_in_several_batches() {
        let mut story = story_of_a_large_set();
        let rest = story.state().pods.keys().skip(AT_ONCE_MIN).map(|pod| story.deletion(pod.name.as_str())).collect();
        story.plans(rest);
        story.fact(What::Rest);
        story.holds();
    }

    #[test]
    fn later_pods_that_never_follow_are_noticed() {
        let mut story = story_of_a_large_set();
        story.holds();
        story.fact(What::Rest);
        story.is_broken("stays, and its set is gone");
    }

    #[test]
    fn another_owner_is_noticed() {
        let mut story = story();
        let (uid, revision) = (story.uid("web-0"), "web-1".into());
        story.plans(vec![Event::PodAdopted { pod: key("web-0"), uid, owner: domain::id::Uid(999), revision }]);
        story.is_broken("not its set");
    }
}
