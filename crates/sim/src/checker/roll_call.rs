//! Two promises about a cluster whose servers went back in time: `roll-call` (no pod starts beside another one of its name, or
//! takes a volume that another node has, without a person's word), and `shown-pods-run` (at rest the roll call is over, and
//! every pod that is shown as ready has a process).

use super::single_writer::has_one_writing_node;
use super::{Checker, Committed};
use crate::history::{Fact, What};
use crate::scene::Scene;
use domain::Event;
use domain::id::{NodeName, Uid};
use std::collections::{BTreeMap, BTreeSet};

/// `roll-call`.
#[derive(Debug, Default)]
pub struct RollCall {
    judged_count: u64,
    /// How often the servers went back.
    loss_count: u64,
    /// The pods that each node has ever received.
    received: BTreeSet<(Uid, NodeName)>,
    /// Those that it has received, or may yet receive, from servers that are lost.
    former: BTreeSet<(Uid, NodeName)>,
    /// Those that may run beside others: a person has said that they do not run, or no answering agent knew of their node.
    excused: BTreeSet<(Uid, NodeName)>,
    /// The number of the last join of each node.
    joins: BTreeMap<NodeName, u64>,
    /// The highest such number that an answering agent remembered.
    joins_remembered: u64,
}

/// `shown-pods-run`.
#[derive(Debug, Default)]
pub struct ShownPodsRun {
    judged_count: u64,
    has_gone_back: bool,
}

impl RollCall {
    fn excuse(&mut self, is_meant: impl Fn(&NodeName) -> bool) {
        self.excused.extend(self.former.iter().filter(|(_, node)| is_meant(node)).cloned());
    }

    fn judge<'a>(
        &mut self,
        scene: &Scene,
        own: (Uid, &NodeName),
        mut others: impl Iterator<Item = (Uid, &'a NodeName)>,
    ) -> Result<(), String> {
        self.judged_count += 1;
        let is_excused = |(uid, node): (Uid, &NodeName)| {
            scene.asserted.contains(&uid) || self.excused.contains(&(uid, node.clone()))
        };
        match others.find(|other| *other != own && !is_excused(*other) && !is_excused(own)) {
            Some((uid, node)) => {
                Err(format!("uid {} on {} and uid {uid} on {node}, without a person's word", own.0, own.1))
            }
            None => Ok(()),
        }
    }
}

impl Checker for RollCall {
    fn name(&self) -> &'static str {
        "roll-call"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_committed(&mut self, scene: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for step in committed.steps() {
            match step.event {
                Event::PodBound { pod, node, .. } => {
                    self.received.extend(step.after.pods.get(pod).map(|pod| (pod.meta.uid, node.clone())));
                }
                Event::NodeRegistered { node, .. } if !step.before.nodes.contains_key(node) => {
                    self.joins.insert(node.clone(), step.after.past.joins);
                }
                // The log of a real cluster shows neither machines nor losses.
                Event::RollCallBegan { .. } if self.loss_count == 0 && !scene.machines.is_empty() => {
                    return Err("a roll call began, and no change was lost".to_owned());
                }
                Event::NodeAnswered { joins, .. } => self.joins_remembered = self.joins_remembered.max(*joins),
                Event::NodeRemoved { node } => self.excuse(|other| other == node),
                Event::RollCallEnded { is_asserted: true } => self.excuse(|_| true),
                Event::RollCallEnded { is_asserted: false } => {
                    // Joins are not counted before an upgrade, and those of several lost histories cannot be told apart.
                    let was_known = |join: &u64| self.loss_count == 1 && (1..=self.joins_remembered).contains(join);
                    let unknown = self.joins.iter().filter(|(_, join)| !was_known(join));
                    let unknown: Vec<NodeName> = unknown.map(|(node, _)| node.clone()).collect();
                    self.excuse(|node| unknown.contains(node) && !step.after.nodes.contains_key(node));
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        match &fact.what {
            What::WentBack { state } => {
                self.loss_count += 1;
                self.former.clone_from(&self.received);
                // A backup without nodes has none to ask.
                self.excuse(|_| state.nodes.is_empty());
                Ok(())
            }
            What::ProcessStarted { node, pod, uid, .. } if 0 < self.loss_count => {
                let namesakes = scene.live.iter().filter(|(_, living)| living.pod == *pod);
                let others = namesakes.map(|((uid, node), _)| (*uid, node));
                self.judge(scene, (*uid, node), others).map_err(|both| format!("pod {pod} runs twice: {both}"))
            }
            What::Attached { node, uid, volume, .. } if 0 < self.loss_count => {
                let record = scene.log.state().volumes.get(volume);
                let is_exclusive = record.is_some_and(|record| !record.spec.access.is_shared());
                let elsewhere = scene.mounts_of(volume).filter(|(_, home, _)| is_exclusive && *home != node);
                let others = elsewhere.map(|(uid, home, _)| (uid, home));
                self.judge(scene, (*uid, node), others)
                    .map_err(|both| format!("volume {volume} has two writers: {both}"))
            }
            // Several nodes may mount a volume that only one of them may write to.
            What::Wrote { node, uid, volume, .. }
                if self.loss_count > 0 && has_one_writing_node(scene.log.state(), volume) =>
            {
                let others = scene.writers_of(volume).filter(|(_, home)| *home != node);
                self.judge(scene, (*uid, node), others)
                    .map_err(|both| format!("volume {volume} is written on two nodes: {both}"))
            }
            _ => Ok(()),
        }
    }
}

impl Checker for ShownPodsRun {
    fn name(&self) -> &'static str {
        "shown-pods-run"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        self.has_gone_back |= matches!(fact.what, What::WentBack { .. });
        if !self.has_gone_back || !matches!(fact.what, What::Rest) {
            return Ok(());
        }
        let state = scene.log.state();
        if let Some(call) = state.open_roll_call() {
            return Err(format!("the roll call does not end: {call:?}"));
        }
        for (key, pod) in state.pods.iter().filter(|(_, pod)| pod.is_ready()) {
            self.judged_count += 1;
            let living = pod.binding.as_ref().and_then(|at| scene.live.get(&(pod.meta.uid, at.node.clone())));
            if living.is_none_or(|living| living.pod != *key) {
                return Err(format!("pod {key} (uid {}) is shown as ready, and has no process", pod.meta.uid));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::story::Story;

    /// The log goes back to a pod whose successor runs.
    fn story(checker: impl Checker + 'static) -> Story {
        let mut story = Story::judged_by(checker);
        story.has_set("web", 1, &["n1", "n2"]);
        story.runs("web-0");
        let state = story.state().clone().into();
        story.ends("web-0");
        story.is_replaced_after_stop("web-0");
        story.runs("web-0");
        story.fact(What::WentBack { state });
        story
    }

    #[test]
    fn a_pod_starts_beside_its_lost_successor_only_after_an_assertion() {
        for is_asserted in [false, true] {
            let mut story = story(RollCall::default());
            story.commits("user", vec![Event::RollCallEnded { is_asserted }]);
            story.runs("web-0");
            if is_asserted { story.holds() } else { story.is_broken("runs twice") }
        }
    }

    #[test]
    fn a_ready_pod_needs_a_process() {
        let (mut ended, mut running) = (story(ShownPodsRun::default()), story(ShownPodsRun::default()));
        ended.fact(What::Rest);
        ended.is_broken("has no process");
        running.runs("web-0");
        running.fact(What::Rest);
        running.holds();
    }
}
