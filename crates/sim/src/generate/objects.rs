//! Objects as clients of the Kubernetes API write them: workloads, bare pods, stored kinds, owners, finalizers, taints, and
//! namespaces that are deleted. All clients also count in one object.

use super::{FLAVORS, small, step};
use crate::chance::{Chance, Stream};
use crate::scenario::{ObjectChange, Operation, Setup, Step};
use domain::extra::Propagation;

pub(super) const PROPAGATIONS: [Propagation; 4] =
    [Propagation::Unsaid, Propagation::Background, Propagation::Foreground, Propagation::Orphan];
const EFFECTS: [&str; 3] = ["PreferNoSchedule", "NoSchedule", "NoExecute"];

/// Whether a random scenario has such objects: about one of five. No seed that the corpus has for another reason is among them.
/// Some also have late changes, restored backups or old directories.
pub(super) const fn has_objects(seed: u64) -> bool {
    matches!(seed % 64, 18 | 19 | 24 | 26 | 33 | 34 | 35 | 42 | 48 | 49 | 56 | 57) || seed % 128 == 123
}

/// The requests of a seed.
pub(crate) fn objects(seed: u64, setup: &Setup) -> Vec<Step> {
    let mut chance = Chance::new(seed, Stream::Objects);
    let first = [ObjectChange::Claim { namespace: 0 }, ObjectChange::Claim { namespace: 1 }];
    let first = first.into_iter().chain((0..4).map(|_| creation(&mut chance)));
    let mut steps: Vec<Step> = first.map(|change| step(2_000, 1, Operation::ChangeObject(change))).collect();
    // Without deletions, rollouts have the time to end.
    let (deletes, longest_ms) = (chance.hits(750), chance.between(400..=2_500));
    let mut at_ms = 3_000;
    while at_ms < setup.faults_ms {
        if chance.hits(100) {
            steps.extend((1..=setup.clients).map(|client| step(at_ms, client, Operation::Increment)));
        }
        let change = match chance.below(10) {
            0..=2 => creation(&mut chance),
            3..=6 if deletes => toward_deletion(&mut chance),
            _ => change(&mut chance, setup),
        };
        steps.push(step(at_ms, chance.between(1..=setup.clients), Operation::ChangeObject(change)));
        at_ms += chance.between(20..=longest_ms);
    }
    steps
}

fn creation(chance: &mut Chance) -> ObjectChange {
    let (namespace, name) = (chance.below(2), chance.draw());
    let (replicas, flavor) = (small(chance.between(1..=4)), small(chance.below(FLAVORS)));
    match chance.below(10) {
        0..=3 => ObjectChange::Workload { namespace, name, replicas, flavor },
        4 => ObjectChange::Set { namespace, name, replicas, flavor },
        5 => ObjectChange::Claim { namespace },
        6..=7 => ObjectChange::BarePod { namespace, name },
        _ => ObjectChange::Stored { namespace, name, content: chance.below(3) },
    }
}

fn change(chance: &mut Chance, setup: &Setup) -> ObjectChange {
    let (pick, node) = (chance.draw(), chance.between(1..=setup.nodes));
    match chance.below(20) {
        0..=5 => ObjectChange::Scale { pick, replicas: small(chance.between(0..=5)) },
        6..=13 => ObjectChange::Update { pick, flavor: small(chance.below(FLAVORS)) },
        14..=15 => ObjectChange::Pause { pick, is_paused: chance.hits(400) },
        16 => ObjectChange::Taint { node, effect: chance.pick(&EFFECTS).copied() },
        _ => ObjectChange::Taint { node, effect: None },
    }
}

fn toward_deletion(chance: &mut Chance) -> ObjectChange {
    let pick = chance.draw();
    match chance.below(20) {
        0..=6 => ObjectChange::Own {
            pick,
            owner: chance.draw(),
            blocks_deletion: chance.hits(600),
            is_former: chance.hits(150),
        },
        7..=9 => ObjectChange::Keep { pick },
        10..=12 => ObjectChange::Release { pick },
        13..=18 => ObjectChange::Delete { pick, propagation: chance.pick(&PROPAGATIONS).copied().unwrap_or_default() },
        _ => ObjectChange::DeleteNamespace { namespace: chance.below(2) },
    }
}
