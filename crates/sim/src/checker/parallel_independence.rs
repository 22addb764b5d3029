//! `parallel-independence`: a parallel set creates and deletes its pods at once, without waiting for the others. Many
//! pods take several batches, so only a creation or a deletion that stays outstanding breaks the promise.

use super::lasting::Owing;
use super::{Checker, Committed};
use crate::history::{Fact, What};
use crate::scene::Scene;
use domain::State;
use domain::id::{Key, Ordinal};
use domain::object::Set;
use domain::spec::PodManagement;

/// See the module.
#[derive(Debug, Default)]
pub struct ParallelIndependence {
    judged_count: u64,
    owing: Owing,
}

impl Checker for ParallelIndependence {
    fn name(&self) -> &'static str {
        "parallel-independence"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        let What::Rest = &fact.what else { return Ok(()) };
        self.owing.judge_rest(scene.log.state(), judge)
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        self.owing.judge(committed, |state, key, set| {
            self.judged_count += u64::from(set.spec.policy == PodManagement::Parallel);
            judge(state, key, set)
        })
    }
}

fn judge(state: &State, key: &Key, set: &Set) -> Result<(), String> {
    if set.spec.policy != PodManagement::Parallel {
        return Ok(());
    }
    for ordinal in set.spec.kept() {
        let pod = key.pod(ordinal);
        if !state.pods.contains_key(&pod) && !waits_for_claim(state, key, set, ordinal) {
            return Err(format!("set {key} is parallel, and did not make its pod {pod} at once"));
        }
    }
    match state.members(key).find(|(_, pod)| !set.spec.keeps(pod.ordinal) && pod.deletion.is_none()) {
        Some((pod, _)) => Err(format!("set {key} is parallel, and did not ask {pod} to go at once")),
        None => Ok(()),
    }
}

fn waits_for_claim(state: &State, key: &Key, set: &Set, ordinal: Ordinal) -> bool {
    let mut claims = set.spec.claim_templates.iter().map(|template| key.claim(&template.name, ordinal));
    claims.any(|claim| state.claims.get(&claim).is_some_and(|claim| claim.deleting_at_ms.is_some()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::story::{Story, key};
    use domain::Event;
    use domain::object::Phase;

    fn story() -> Story {
        let mut story = Story::judged_by(ParallelIndependence::default());
        story.has_set("web", 3, &["n1", "n2"]);
        story
    }

    #[test]
    fn pods_come_and_go_at_once() {
        let mut story = story();
        story.says("web-0", Phase::Running, false);
        story.scales("web", 6);
        story.scales("web", 1);
        for pod in ["web-5", "web-1"] {
            story.is_said_gone(pod);
        }
        story.holds();
    }

    #[test]
    fn a_claim_on_its_way_out_is_waited_for() {
        let mut story = story();
        story.submits("user", domain::Command::DeleteClaim { claim: key("www-web-1") });
        story.is_replaced_after_stop("web-1");
        story.holds();
    }

    #[test]
    fn pods_may_come_in_many_batches() {
        let mut story = story();
        story.commits("user", vec![Event::SetScaled { set: key("web"), replicas: 8 }]);
        for ordinal in 3..8 {
            story.waits(3_000);
            story.plans(vec![story.creation("web", ordinal)]);
        }
        story.idles();
        story.holds();
    }

    #[test]
    fn one_that_waits_is_noticed() {
        let mut missing = story();
        missing.commits("user", vec![Event::SetScaled { set: key("web"), replicas: 4 }]);
        missing.idles();
        missing.is_broken("did not make its pod default/web-3");

        let mut surplus = story();
        surplus.commits("user", vec![Event::SetScaled { set: key("web"), replicas: 2 }]);
        surplus.fact(What::Rest);
        surplus.is_broken("did not ask default/web-2 to go");
    }
}
