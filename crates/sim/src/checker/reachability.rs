//! `heard-not-held`: a node that reaches a working majority is not held, and returns if it was.
//! `dead-held-in-time`: a node that can send nothing is held in time, also while syncs take a second.

use super::{Checker, Committed};
use crate::history::{Fact, Reach, What};
use crate::scene::Scene;
use domain::Event;
use domain::id::NodeName;
use domain::object::Node;
use std::collections::BTreeMap;

/// An earlier silence may be committed up to so long after a node reaches a server again.
const SETTLING_MS: u64 = 10_000;
/// A held node returns within this time. It may first wait at stalled servers, or for its own disk.
const RETURN_MS_MAX: u64 = 45_000;
/// A silent node is held within this time, even by a new leader that knows none of its heartbeats. A profile and a lease add to it.
const HOLD_MS_MAX: u64 = 15_000;

/// See the module.
#[derive(Debug, Default)]
pub struct HeardNotHeld {
    judged_count: u64,
    /// Since when each node has reached each server without a break.
    since_ms: BTreeMap<(NodeName, u64), u64>,
}

impl HeardNotHeld {
    /// Describes a contact of a node that has lasted for longer than `lasted_ms`.
    fn contact(&self, node: &NodeName, at_ms: u64, lasted_ms: u64) -> Option<String> {
        let mut contacts = self.since_ms.iter().filter(|((other, _), _)| other == node);
        let ((_, server), since_ms) = contacts.find(|(_, since_ms)| at_ms > **since_ms + lasted_ms)?;
        Some(format!("and has reached s{server} of a working majority since {since_ms} ms"))
    }

    fn restart(&mut self, at_ms: u64, is_meant: impl Fn(&NodeName, u64) -> bool) {
        for ((node, server), since_ms) in &mut self.since_ms {
            if is_meant(node, *server) {
                *since_ms = at_ms;
            }
        }
    }
}

impl Checker for HeardNotHeld {
    fn name(&self) -> &'static str {
        "heard-not-held"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        match &fact.what {
            What::Reaches { node, reach } => {
                let servers = match reach {
                    Reach::Servers(servers) => servers.as_slice(),
                    Reach::Silent { .. } | Reach::Uncertain => &[],
                };
                self.since_ms.retain(|(other, server), _| other != node || servers.contains(server));
                for server in servers {
                    self.judged_count += 1;
                    self.since_ms.entry((node.clone(), *server)).or_insert(fact.at_ms);
                }
            }
            What::AgentDied { node } | What::NodeDied { node } => self.restart(fact.at_ms, |other, _| other == node),
            What::ServerStopped { server } => self.restart(fact.at_ms, |_, other| other == *server),
            _ => {}
        }
        let state = scene.log.state();
        let is_missed = |node: &Node| node.unreachable.is_some() || node.silence.is_some();
        for (name, _) in state.nodes.iter().filter(|(name, node)| is_missed(node) && !state.awaits(name)) {
            if let Some(contact) = self.contact(name, fact.at_ms, RETURN_MS_MAX) {
                return Err(format!("node {name} is still unreachable, {contact}"));
            }
        }
        Ok(())
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for event in &committed.batch.events {
            if let Event::NodeUnreachable { node, .. } | Event::NodeSilent { node } = event
                && let Some(contact) = self.contact(node, committed.at_ms, SETTLING_MS)
            {
                return Err(format!("node {node} was called unreachable, {contact}"));
            }
        }
        Ok(())
    }
}

/// See the module.
#[derive(Debug, Default)]
pub struct DeadHeldInTime {
    judged_count: u64,
    silent_since_ms: BTreeMap<NodeName, u64>,
}

impl Checker for DeadHeldInTime {
    fn name(&self) -> &'static str {
        "dead-held-in-time"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        self.silent_since_ms
            .retain(|name, _| scene.log.state().nodes.get(name).is_some_and(|node| node.unreachable.is_none()));
        let limit_ms = HOLD_MS_MAX + scene.lease_ms + scene.log.state().rules.silence_patience_ms;
        if let Some((node, since_ms)) =
            self.silent_since_ms.iter().find(|(_, since_ms)| fact.at_ms > **since_ms + limit_ms)
        {
            return Err(format!(
                "node {node} is not held, and has been silent beside a working majority since {since_ms} ms"
            ));
        }
        match &fact.what {
            What::Reaches { node, reach: Reach::Silent { .. } } => {
                self.judged_count += 1;
                self.silent_since_ms.insert(node.clone(), fact.at_ms);
            }
            What::Reaches { node, .. } | What::AgentStarted { node } => drop(self.silent_since_ms.remove(node)),
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::story::Story;

    fn story(checker: impl Checker + 'static, reach: Reach) -> Story {
        let mut story = Story::judged_by(checker);
        story.has_nodes(&["n1"]);
        story.fact(What::Reaches { node: "n1".into(), reach });
        story
    }

    #[test]
    fn the_hold_of_a_node_that_reaches_a_follower_is_noticed() {
        let mut story = story(HeardNotHeld::default(), Reach::Servers(vec![1, 2]));
        story.waits(SETTLING_MS + 1);
        story.fact(What::Reaches { node: "n1".into(), reach: Reach::Servers(vec![2]) });
        story.is_silent("n1");
        story.is_broken("was called unreachable");
    }

    #[test]
    fn a_node_that_does_not_return_is_noticed() {
        let mut story = story(HeardNotHeld::default(), Reach::Servers(vec![2]));
        story.is_silent("n1");
        story.holds_so_far();
        story.waits(RETURN_MS_MAX + 1);
        story.fact(What::Calm);
        story.is_broken("still unreachable");
    }

    #[test]
    fn a_dead_node_that_stays_ready_is_noticed() {
        let [mut held, mut ready] = [(); 2].map(|()| story(DeadHeldInTime::default(), Reach::Silent { term: 1 }));
        held.is_silent("n1");
        for story in [&mut held, &mut ready] {
            story.waits(HOLD_MS_MAX + 1);
            story.fact(What::Calm);
        }
        held.holds();
        ready.is_broken("is not held");
    }
}
