//! Finds the keys of a register whose loss a write may have hidden.

use std::collections::BTreeSet;

use consistency::{Function, Kind, Model};
use trace::facts::{LoadHistory, Process, Trace};
use trace::spans::{Span, short};

use super::faults::deleted_pods;
use super::{PodEvidence, time_ms};

pub(super) fn overwritten(history: &LoadHistory, trace: &Trace, pods: &[PodEvidence]) -> Vec<u64> {
    if history.model != Model::Register {
        return Vec::new();
    }
    let facts = &trace.facts;
    let deleted = deleted_pods(trace);
    let outage = |ended: &Process| {
        let until_ms = ended.until_ms.filter(|_| pods.iter().any(|pod| pod.pod == short(&ended.pod)))?;
        let is_successor =
            |next: &&Process| next.pod == ended.pod && next.container == ended.container && next.since_ms >= until_ms;
        match facts.processes.iter().find(is_successor) {
            Some(next) => Some(until_ms..next.since_ms),
            // In a Deployment, a pod with another name takes over when the deletion begins.
            None => deleted.get(&ended.uid).map(|at_ms| *at_ms..*at_ms),
        }
    };
    let acknowledged = history.entries.iter().filter(|entry| entry.kind == Kind::Ok);
    let operations: Vec<_> =
        acknowledged.filter_map(|entry| Some((time_ms(history, entry), entry.function, entry.key.as_u64()?))).collect();
    let keys = facts.processes.iter().filter_map(outage).flat_map(|outage| written_first(&operations, &outage));
    keys.collect::<BTreeSet<_>>().into_iter().collect()
}

/// The keys that had a value before an outage, and whose next operation was a write after it. Each operation has the time of its answer.
fn written_first(operations: &[(u64, Function, u64)], outage: &Span) -> Vec<u64> {
    let (earlier, later) = operations.split_at(operations.partition_point(|(at_ms, ..)| *at_ms < outage.start));
    let mut unseen: BTreeSet<u64> =
        earlier.iter().filter(|(_, function, _)| *function != Function::Read).map(|(.., key)| *key).collect();
    let next = later.iter().filter(|(.., key)| unseen.remove(key));
    next.filter(|(at_ms, function, _)| *function == Function::Write && *at_ms >= outage.end)
        .map(|(.., key)| *key)
        .collect()
}

#[cfg(test)]
mod tests {
    use consistency::Function::{Cas, Read, Write};

    use super::*;

    #[test]
    fn only_a_write_that_comes_first_after_an_outage_hides_a_value() {
        for (later, expected) in [
            (&[(30, Write, 1), (40, Read, 1)][..], &[1][..]),
            (&[(30, Read, 1), (40, Write, 1)], &[]),
            (&[(30, Cas, 1), (40, Write, 1)], &[]),
            (&[(15, Write, 1), (40, Write, 1)], &[]),
            (&[(30, Write, 2)], &[]),
        ] {
            assert_eq!(written_first(&[&[(5, Write, 1)], later].concat(), &(10..20)), expected, "{later:?}");
        }
    }
}
