//! Follows a simulated run until something is seen.

use std::collections::BTreeSet;
use std::sync::Arc;

use domain::State;
use sim::Witness;
use sim::checker::Violation;
use sim::history::{Fact, What};
use sim::scenario::Scenario;

use super::played::CLIENT;
use super::quietly;

/// The name under which a run ends that has shown enough.
const STOPPED: &str = "stopped";

/// Runs a scenario, and shows each state from a time on to `look`, with the server that leads, until that returns true. Returns
/// the time of that state. The error is a panic of a core, or something that the world has found.
pub(super) fn look_out(
    scenario: &Scenario,
    from_ms: u64,
    look: impl FnMut(&Arc<State>, Option<u64>) -> bool,
) -> Result<Option<u64>, Violation> {
    let mut watcher = Watcher {
        look,
        from_ms,
        newest: None,
        leader: None,
        has_looked: false,
        asked: BTreeSet::new(),
        idle_since_ms: 0,
        found_ms: None,
    };
    match quietly(|| sim::run(scenario, &mut watcher)).violation {
        Some(violation) if violation.checker != STOPPED => Err(violation),
        _ => Ok(watcher.found_ms),
    }
}

struct Watcher<L> {
    look: L,
    /// States from before this time do not count, nor those from before the end of the changes so far.
    from_ms: u64,
    newest: Option<Arc<State>>,
    leader: Option<u64>,
    has_looked: bool,
    /// The changes that have no answer yet.
    asked: BTreeSet<u64>,
    idle_since_ms: u64,
    found_ms: Option<u64>,
}

impl<L: FnMut(&Arc<State>, Option<u64>) -> bool> Watcher<L> {
    /// Looks at the newest state.
    fn look(&mut self, at_ms: u64) -> Result<(), Violation> {
        self.has_looked = true;
        match &self.newest {
            Some(state) if (self.look)(state, self.leader) => {
                self.found_ms = Some(at_ms);
                Err(stopped(at_ms))
            }
            _ => Ok(()),
        }
    }
}

impl<L: FnMut(&Arc<State>, Option<u64>) -> bool> Witness for Watcher<L> {
    fn see(&mut self, fact: &Fact) -> Result<(), Violation> {
        // A client with several changes requests the next one a millisecond after an answer.
        let is_idle = self.asked.is_empty() && self.idle_since_ms + 1 < fact.at_ms;
        if !self.has_looked && is_idle && self.from_ms < fact.at_ms {
            self.look(self.from_ms.max(self.idle_since_ms))?;
        }
        match &fact.what {
            What::Calm => return Err(stopped(fact.at_ms)),
            What::Asked { client: CLIENT, operation, .. } => {
                self.asked.insert(*operation);
            }
            What::Answered { client: CLIENT, operation, .. } => {
                self.asked.remove(operation);
                self.idle_since_ms = fact.at_ms;
            }
            What::ServerStopped { server } if self.leader == Some(*server) => self.leader = None,
            What::Led { server, .. } => {
                self.leader = Some(*server);
                if self.has_looked {
                    self.look(fact.at_ms)?;
                }
            }
            What::Shown { state, .. } if self.newest.as_ref().is_none_or(|newest| newest.revision < state.revision) => {
                self.newest = Some(Arc::clone(state));
                if self.has_looked {
                    self.look(fact.at_ms)?;
                }
            }
            _ => {}
        }
        Ok(())
    }
}

/// Ends a run whose result is known.
const fn stopped(at_ms: u64) -> Violation {
    Violation { checker: STOPPED, at_ms, message: String::new() }
}
