//! `one-live-pod`: of all pods with the same name, at most one has running processes.
//!
//! The one exception is a person's assertion that a pod is dead, by a forced deletion or the removal of its node. That
//! pod may run beside its successor until its node is reachable again. From then on `stale-agents-obey` and
//! `nothing-leaks` judge the node. While the node is a member, the state shows that the pod may still run there.

use super::{Checker, Committed};
use crate::history::{Fact, What};
use crate::scene::Scene;
use domain::id::{Key, Name, NodeName, Uid};
use domain::object::Node;
use domain::{Event, EventLevel};
use std::collections::BTreeSet;
use std::sync::Arc;

/// See the module.
#[derive(Debug, Default)]
pub struct OneLivePod {
    judged_count: u64,
    /// The pods that were removed at a lower event level: the state could not record that they may still run.
    unrecorded: BTreeSet<Uid>,
}

impl OneLivePod {
    fn judge(&self, scene: &Scene, node: &NodeName, pod: &Key, uid: Uid, container: &Name) -> Result<(), String> {
        let state = scene.log.state();
        for ((other, home), living) in &scene.live {
            if living.pod != *pod {
                continue;
            }
            if *other == uid {
                if home != node {
                    return Err(format!("pod {pod} (uid {uid}) runs on {home}, and was started on {node} as well"));
                }
                if living.containers.contains(container) {
                    return Err(format!("container {container} of pod {pod} (uid {uid}) was started twice on {node}"));
                }
                continue;
            }
            let older = uid.min(*other);
            if !scene.asserted.contains(&older) {
                return Err(format!(
                    "pod {pod} runs twice: uid {other} on {home} still lives, uid {uid} was started on {node}, and nobody \
                 answered for the end of uid {older}"
                ));
            }
            let older_home = if older == uid { node } else { home };
            let is_shown = |record: &Arc<Node>| {
                state.left_behind.contains_key(&(pod.clone(), older)) || record.leftovers.contains(&older)
            };
            if !self.unrecorded.contains(&older) && !state.nodes.get(older_home).is_none_or(is_shown) {
                return Err(format!("pod {pod} runs twice, and the state does not show uid {older} on {older_home}"));
            }
        }
        Ok(())
    }
}

impl Checker for OneLivePod {
    fn name(&self) -> &'static str {
        "one-live-pod"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_committed(&mut self, _scene: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for step in committed.steps().filter(|step| step.after.event_level < EventLevel(1)) {
            if let Event::PodRemoved { uid, .. } | Event::PodEnded { uid, .. } = step.event {
                self.unrecorded.insert(*uid);
            }
        }
        Ok(())
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        let What::ProcessStarted { node, pod, uid, container } = &fact.what else { return Ok(()) };
        self.judged_count += 1;
        self.judge(scene, node, pod, *uid, container)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::story::Story;

    fn story() -> Story {
        let mut story = Story::judged_by(OneLivePod::default());
        story.has_set("web", 1, &["n1", "n2"]);
        story.runs("web-0");
        story
    }

    #[test]
    fn a_pod_may_follow_one_that_has_ended() {
        let mut story = story();
        story.ends("web-0");
        story.is_replaced_after_stop("web-0");
        story.runs("web-0");
        story.holds();
    }

    #[test]
    fn two_of_a_name_may_not_live_at_once() {
        let mut story = story();
        story.is_replaced_after_stop("web-0");
        story.runs("web-0");
        story.is_broken("runs twice");
    }

    #[test]
    fn an_assertion_lets_the_old_one_live_on_and_even_restart_its_container() {
        let mut story = story();
        let old = story.uid("web-0");
        story.is_force_deleted("web-0");
        story.runs("web-0");
        story.process_ends("n1", old);
        story.process_starts("n1", "web-0", old);
        story.holds();
    }

    #[test]
    fn the_assertion_covers_only_the_pod_that_it_named() {
        let mut story = story();
        story.is_force_deleted("web-0");
        story.runs("web-0");
        story.is_replaced_after_stop("web-0");
        story.runs("web-0");
        story.is_broken("nobody answered");
    }

    #[test]
    fn one_pod_is_on_one_node_and_each_container_runs_once() {
        let mut twice = story();
        let uid = twice.uid("web-0");
        twice.process_starts("n1", "web-0", uid);
        twice.is_broken("started twice");

        let mut elsewhere = story();
        let uid = elsewhere.uid("web-0");
        elsewhere.process_starts("n2", "web-0", uid);
        elsewhere.is_broken("as well");
    }

    #[test]
    fn a_machine_that_goes_down_takes_its_pods_along() {
        let mut story = story();
        story.machine_dies("n1");
        story.machine_boots("n1", "n1-2");
        story.registers("n1", "n1-2");
        story.runs("web-0");
        story.holds();
    }
}
