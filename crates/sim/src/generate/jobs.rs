//! Jobs, cron jobs and daemon sets, which are applied again and again, suspended and resumed.

use super::{FLAVORS, small, step};
use crate::chance::{Chance, Stream};
use crate::scenario::{ObjectChange, Operation, Setup, Step};

/// The requests of a seed. Those of [`super::objects`] delete these objects, and give them owners and finalizers.
pub(crate) fn jobs(seed: u64, setup: &Setup) -> Vec<Step> {
    let (mut chance, mut steps, mut at_ms) = (Chance::new(seed, Stream::Jobs), Vec::new(), 2_500);
    while at_ms < setup.faults_ms {
        let pick = chance.draw();
        let change = match chance.below(10) {
            0 => ObjectChange::SuspendJob { pick, is_suspended: chance.hits(500) },
            _ => ObjectChange::Job { namespace: chance.below(2), name: pick, flavor: small(chance.below(FLAVORS)) },
        };
        steps.push(step(at_ms, chance.between(1..=setup.clients), Operation::ChangeObject(change)));
        at_ms += chance.between(100..=3_000);
    }
    steps
}
