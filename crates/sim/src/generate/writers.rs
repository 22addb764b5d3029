//! Pods of many workloads that write to the same claims, while nodes are cut off and people change the labels and owners of held
//! pods, delete their workloads, and make these again.

use super::objects::PROPAGATIONS;
use super::{FLAVORS, small, step};
use crate::chance::{Chance, Stream};
use crate::scenario::{Action, Direction, Operation, Process, Relative, Setup, Step, WriterChange};

/// The number of claims that the pods of one seed use. With more, few pods would meet on a volume.
const CLAIM_COUNT: usize = 2;

/// Whether a random scenario has such pods: one of eight. No seed that the corpus has for another reason is among them.
pub(super) const fn has_writers(seed: u64) -> bool {
    matches!(seed % 128, 0 | 22 | 25 | 27 | 40 | 46 | 51 | 62 | 66 | 67 | 72 | 73 | 81 | 94 | 107 | 118)
}

/// The requests and the network partitions of a seed.
pub(crate) fn writers(seed: u64, setup: &Setup) -> Vec<Step> {
    let mut chance = Chance::new(seed, Stream::Writers);
    let claims = [(); CLAIM_COUNT].map(|()| chance.draw());
    let mut first: Vec<WriterChange> = claims.into_iter().flat_map(storage).collect();
    first.extend((0..3).map(|_| workload(&mut chance, claims)));
    let mut steps: Vec<Step> =
        first.into_iter().map(|change| step(2_000, 1, Operation::ChangeWriter(change))).collect();
    steps.extend(partitions(&mut chance, setup));
    let longest_ms = chance.between(600..=2_500);
    let mut at_ms = 5_000;
    while at_ms < setup.faults_ms {
        let client = chance.between(1..=setup.clients);
        steps.extend(operations(&mut chance, claims).into_iter().map(|operation| step(at_ms, client, operation)));
        at_ms += chance.between(20..=longest_ms);
    }
    steps
}

/// One node after another is cut off for long enough that its pods are held.
fn partitions(chance: &mut Chance, setup: &Setup) -> Vec<Step> {
    let mut steps = Vec::new();
    let mut at_ms = chance.between(6_000..=12_000);
    while at_ms < setup.faults_ms {
        let target = Process::Node(chance.between(1..=setup.nodes));
        steps.push(Step { at_ms, action: Action::Partition { target, from: Vec::new(), direction: Direction::Both } });
        at_ms += chance.between(8_000..=20_000);
        steps.push(Step { at_ms, action: Action::Heal { target: Some(target) } });
        at_ms += chance.between(3_000..=10_000);
    }
    steps
}

/// The operations that one client does in a row.
fn operations(chance: &mut Chance, claims: [u64; CLAIM_COUNT]) -> Vec<Operation> {
    let pick = chance.draw();
    let claim = one_claim(chance, claims);
    let relative = chance.pick(&[Relative::Pod, Relative::Owner, Relative::Deployment]).copied().unwrap_or_default();
    let propagation = chance.pick(&PROPAGATIONS).copied().unwrap_or_default();
    let delete = WriterChange::Delete { pick, relative, propagation };
    let changes = match chance.below(20) {
        0..=4 => vec![workload(chance, claims)],
        5 => storage(claim).into(),
        6 => vec![WriterChange::Job { name: pick, claim, only_reads: chance.hits(300) }],
        7 => vec![WriterChange::BarePod { name: pick, claim, only_reads: chance.hits(300) }],
        8..=9 => vec![WriterChange::RelabelPod { pick, is_selected: chance.hits(250) }],
        10..=11 => vec![WriterChange::RelabelSet { pick, is_selected: chance.hits(250) }],
        12 => vec![WriterChange::Disown { pick }],
        13..=15 => vec![delete],
        16..=18 => vec![delete, workload(chance, claims)],
        _ => return vec![Operation::ForceDeletePod { pick }],
    };
    changes.into_iter().map(Operation::ChangeWriter).collect()
}

const fn storage(claim: u64) -> [WriterChange; 2] {
    [WriterChange::Volume { claim }, WriterChange::Claim { claim }]
}

fn workload(chance: &mut Chance, claims: [u64; CLAIM_COUNT]) -> WriterChange {
    WriterChange::Workload {
        name: chance.draw(),
        claim: one_claim(chance, claims),
        replicas: small(chance.between(1..=2)),
        flavor: small(chance.below(FLAVORS)),
        only_reads: chance.hits(150),
    }
}

/// One of the claims, mostly the first.
fn one_claim(chance: &mut Chance, [first, second]: [u64; CLAIM_COUNT]) -> u64 {
    if chance.hits(750) { first } else { second }
}
