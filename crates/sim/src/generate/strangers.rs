//! Strangers: programs with the token of a node or of a server, which speak in the name of others.

use crate::chance::{Chance, Stream};
use crate::scenario::{Action, Setup, Step};

/// Of a thousand seeds, so many have strangers.
const PERMILLE: u32 = 250;

/// The strangers of a random scenario; mostly none.
pub(super) fn strangers(seed: u64, setup: &Setup) -> Vec<Step> {
    let mut chance = Chance::new(seed, Stream::Strangers);
    if chance.hits(PERMILLE) { visits(&mut chance, setup, 20_000) } else { Vec::new() }
}

/// One stranger after another, with pauses of this length at most.
pub(crate) fn visits(chance: &mut Chance, setup: &Setup, pause_ms_max: u64) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut at_ms = chance.between(500..=pause_ms_max);
    while at_ms < setup.faults_ms {
        let (server, pick) = (chance.between(1..=setup.servers), chance.draw());
        steps.push(Step { at_ms, action: Action::Impersonate { server, pick } });
        at_ms += chance.between(1..=pause_ms_max);
    }
    steps
}
