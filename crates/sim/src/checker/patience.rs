//! `patience`: a rollout waits a minute for a pod that was ready and is not ready now, unless its containers end again and
//! again. A parallel set replaces at most `maxUnavailable` such pods at a time: the next ones follow when their successors
//! are available, or after another minute. With the rules of Kubernetes, an ordered set waits for ever, and a parallel one not at all.

use super::rollout::{is_over, victim, wanted};
use super::{Checker, Committed, Step, is_available, member};
use crate::scene::Scene;
use domain::id::{Key, Uid};
use domain::object::Pod;
use domain::spec::{PodManagement, UpdateStrategy};
use domain::{Event, EventLevel, ObjectKind};
use std::collections::BTreeMap;

const MINUTE_MS: u64 = 60_000;

/// See the module.
#[derive(Debug, Default)]
pub struct Patience {
    judged_count: u64,
    /// The pods that were ready and are not ready now, each with the time by the log's clock at which it ceased to be. The
    /// time is missing if the servers did not record it.
    unready: BTreeMap<Uid, Option<u64>>,
}

impl Checker for Patience {
    fn name(&self) -> &'static str {
        "patience"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for step in committed.steps() {
            if let Event::PodDeletionRequested { pod, uid, .. } = step.event
                && step.is_planned
            {
                self.judge(step, committed.after.at_ms, pod, *uid)?;
            }
            self.note(step, committed.after.at_ms);
        }
        Ok(())
    }
}

impl Patience {
    fn note(&mut self, step: Step<'_>, at_ms: u64) {
        let (ObjectKind::Pod, key) = step.event.object() else { return };
        let Some(before) = step.before.pods.get(&key) else { return };
        let uid = before.meta.uid;
        match step.after.pod(&key, uid) {
            Some(after) if before.is_ready() && !after.is_ready() && after.hold.is_none() => {
                self.unready.insert(uid, (EventLevel(1) <= step.before.event_level).then_some(at_ms));
            }
            Some(after) if !after.is_ready() => {}
            Some(_) | None => drop(self.unready.remove(&uid)),
        }
    }

    fn judge(&mut self, step: Step<'_>, at_ms: u64, key: &Key, uid: Uid) -> Result<(), String> {
        let (Some(victim), Some(since_ms)) = (victim(step.before, key, uid), self.unready.get(&uid)) else {
            return Ok(());
        };
        let is_like_kubernetes = step.before.rules.waits_for_stuck_pods;
        if is_over(victim.pod)
            || victim.pod.is_ready()
            || is_like_kubernetes && victim.set.spec.policy == PodManagement::Parallel
        {
            return Ok(());
        }
        self.judged_count += 1;
        if is_like_kubernetes {
            return Err(format!("pod {key} is not ready, and was asked to go by a rollout that must wait for it"));
        }
        match since_ms {
            Some(since_ms) if at_ms < since_ms + MINUTE_MS && !is_crashing(victim.pod) => {
                return Err(format!(
                    "pod {key} was ready until {since_ms} ms by the log's clock, and was asked to go at {at_ms} ms"
                ));
            }
            Some(_) | None => {}
        }
        let (set_key, set) = (&victim.set_key, victim.set);
        let UpdateStrategy::RollingUpdate { max_unavailable, .. } = set.spec.update else { return Ok(()) };
        if set.spec.policy != PodManagement::Parallel {
            return Ok(());
        }
        let pods = set.spec.kept().filter_map(|ordinal| member(step.before, set_key, set, ordinal));
        let is_in_replacement = |pod: &&std::sync::Arc<Pod>| {
            let begun_at_ms = match &pod.deletion {
                Some(deletion) => deletion.at_ms,
                None if pod.revision == *wanted(set, pod.ordinal) => pod.meta.created_at_ms,
                None => return false,
            };
            !is_available(pod) && pod.hold.is_none() && at_ms < begun_at_ms + MINUTE_MS
        };
        let (count, allowed) = (pods.filter(is_in_replacement).count(), max_unavailable.of(set.spec.replicas));
        if count < allowed as usize {
            return Ok(());
        }
        Err(format!(
            "failing pod {key} was asked to go while {count} pods of {set_key} are replaced, and {allowed} may be"
        ))
    }
}

fn is_crashing(pod: &Pod) -> bool {
    let mut containers = pod.status.containers.iter().chain(&pod.status.init_containers);
    containers.any(|container| container.reason.as_str() == "CrashLoopBackOff")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::story::{Story, key, template};
    use domain::Command;
    use domain::object::Phase;

    /// A parallel set of three with a rollout that waits, because no probe succeeds.
    fn story() -> Story {
        let mut story = Story::judged_by(Patience::default());
        story.has_set("web", 3, &["n1", "n2"]);
        story.submits("server", Command::RaiseEventLevel { level: EventLevel::NEWEST });
        let pods = ["web-0", "web-1", "web-2"];
        pods.iter().for_each(|pod| story.runs(pod));
        pods.iter().for_each(|pod| story.says(pod, Phase::Running, false));
        story.changes("web", |spec| spec.template = template("b"));
        story
    }

    #[test]
    fn failing_pods_are_replaced_after_a_minute_one_by_one() {
        let mut story = story();
        for _ in 0..3 {
            story.waits(MINUTE_MS);
            story.submits("clock", Command::PassTime);
        }
        story.holds();
    }

    #[test]
    fn impatience_is_noticed() {
        let mut early = story();
        early.waits(MINUTE_MS / 2);
        let deletion = early.deletion("web-2");
        early.plans(vec![deletion]);
        early.is_broken("was ready until");

        let mut together = story();
        together.waits(MINUTE_MS);
        let deletions = ["web-2", "web-1"].map(|pod| together.deletion(pod));
        together.plans(deletions.into());
        together.is_broken("while 1 pods of default/web are replaced");
    }

    #[test]
    fn a_pod_that_was_never_ready_is_not_waited_for() {
        let mut story = Story::judged_by(Patience::default());
        story.has_set("web", 2, &["n1"]);
        story.changes("web", |spec| spec.template = template("b"));
        assert!(story.state().pods[&key("web-1")].deletion.is_some());
        story.holds_so_far();
    }
}
