//! `known-events`: the program of every server knows the events that the log may have, also while the servers are upgraded one
//! after another. Once nothing is broken, the event level is as high as all of them allow.

use super::{Checker, Committed};
use crate::history::{Fact, What};
use crate::scene::Scene;
use domain::id::ServerId;
use domain::{Event, EventLevel, State};
use std::collections::BTreeMap;

/// See the module.
#[derive(Debug, Default)]
pub struct KnownEvents {
    judged_count: u64,
    /// The highest event level that the program of each server knows.
    programs: BTreeMap<u64, EventLevel>,
}

impl KnownEvents {
    /// Judges a server that runs while the log may have events of this level.
    fn judge(&mut self, server: u64, level: EventLevel) -> Result<(), String> {
        let Some(known) = self.programs.get(&server) else { return Ok(()) };
        self.judged_count += 1;
        if level <= *known {
            return Ok(());
        }
        Err(format!(
            "server {server} runs a program that knows events up to level {}, and the log has level {}",
            known.0, level.0
        ))
    }

    fn judge_rest(&mut self, scene: &Scene) -> Result<(), String> {
        let state = scene.log.state();
        let is_up = |server: &u64| scene.servers.get(server).is_some_and(|server| server.is_up);
        if !members(state).all(|server| is_up(&server)) {
            return Ok(());
        }
        let Some(known) = members(state).filter_map(|server| self.programs.get(&server)).min() else { return Ok(()) };
        self.judged_count += 1;
        if *known <= state.event_level {
            return Ok(());
        }
        Err(format!("every server knows event level {}, and the log stays at {}", known.0, state.event_level.0))
    }
}

fn members(state: &State) -> impl Iterator<Item = u64> {
    state.servers.keys().map(|server| server.0)
}

impl Checker for KnownEvents {
    fn name(&self) -> &'static str {
        "known-events"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_committed(&mut self, scene: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for step in committed.steps() {
            let Event::EventLevelRaised { level, .. } = step.event else { continue };
            for server in members(step.after) {
                if scene.servers.get(&server).is_some_and(|server| server.is_up) {
                    self.judge(server, *level)?;
                }
            }
        }
        Ok(())
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        match &fact.what {
            What::Installed { server, event_level } => {
                self.programs.insert(*server, *event_level);
                Ok(())
            }
            What::ServerStarted { server, .. } if scene.log.state().servers.contains_key(&ServerId(*server)) => {
                self.judge(*server, scene.log.state().event_level)
            }
            What::Rest => self.judge_rest(scene),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::story::Story;
    use std::sync::Arc;

    /// Two servers; the second has a program that knows this level.
    fn story(level: u32) -> Story {
        let mut story = Story::judged_by(KnownEvents::default());
        story.commits("server", vec![Event::ServersFounded { servers: vec![ServerId(1), ServerId(2)] }]);
        for (server, level) in [(1, 1), (2, level)] {
            story.fact(What::Installed { server, event_level: EventLevel(level) });
            story.fact(What::ServerStarted { server, state: Arc::default() });
        }
        story
    }

    fn is_raised(story: &mut Story) {
        story.commits("server", vec![Event::EventLevelRaised { level: EventLevel(1), version: "0.2.0".into() }]);
    }

    #[test]
    fn the_level_is_raised_when_every_server_knows_it() {
        let mut story = story(1);
        is_raised(&mut story);
        story.fact(What::ServerStopped { server: 2 });
        story.fact(What::ServerStarted { server: 2, state: Arc::default() });
        story.fact(What::Rest);
        story.holds_so_far();
    }

    #[test]
    fn a_level_that_a_server_does_not_know_is_noticed() {
        let mut running = story(0);
        is_raised(&mut running);
        running.is_broken("server 2 runs a program that knows events up to level 0");

        let mut down = story(0);
        down.fact(What::ServerStopped { server: 2 });
        is_raised(&mut down);
        down.holds_so_far();
        down.fact(What::ServerStarted { server: 2, state: Arc::default() });
        down.is_broken("server 2 runs a program that knows events up to level 0");
    }

    #[test]
    fn a_level_that_is_never_raised_is_noticed() {
        let mut story = story(1);
        story.fact(What::Rest);
        story.is_broken("the log stays at 0");
    }
}
