//! Options that people forget or change before a server starts again.

use crate::chance::{Chance, Stream};
use crate::scenario::{Action, Setup, Step};

/// Of a thousand servers, so many get wrong options.
const PERMILLE: u32 = 400;
/// Wrong options name at most so many servers more than the group began with.
const SURPLUS_MAX: u64 = 2;

/// The changes of options in a random scenario. They take effect when other faults restart the servers.
pub(crate) fn wrong_options(seed: u64, setup: &Setup) -> Vec<Step> {
    let mut chance = Chance::new(seed, Stream::Options);
    let mut steps = Vec::new();
    for server in 1..=setup.servers {
        if chance.hits(PERMILLE) {
            let highest = if chance.hits(500) { 0 } else { chance.between(1..=setup.servers + SURPLUS_MAX) };
            let action = Action::ChangeOptions { server, peers: (1..=highest).collect() };
            steps.push(Step { at_ms: chance.between(500..=5_000), action });
        }
    }
    steps
}
