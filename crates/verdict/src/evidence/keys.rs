//! Finds register keys that were overwritten before anybody read them after an outage. Such a write could hide a lost value.

use std::collections::BTreeSet;

use consistency::{Function, Kind, Model};
use timeline::Timeline;
use timeline::facts::{LoadHistory, Process};
use timeline::spans::{Span, short};

use super::PodEvidence;
use crate::kills::APART_MS_MAX;

pub(super) fn overwritten(history: &LoadHistory, timeline: &Timeline, pods: &[PodEvidence]) -> Vec<u64> {
    if history.model != Model::Register {
        return Vec::new();
    }
    let facts = &timeline.facts;
    let deleted = timeline.log().deletions();
    let acknowledged = history.entries.iter().filter(|entry| entry.kind == Kind::Ok);
    let operations: Vec<_> =
        acknowledged.filter_map(|entry| Some((history.time_ms(entry), entry.function, entry.key.as_u64()?))).collect();
    let hidden_by_end = |ended: &Process| {
        let until_ms = ended.until_ms.filter(|_| pods.iter().any(|pod| pod.pod == short(&ended.pod)))?;
        let is_successor =
            |next: &&Process| next.pod == ended.pod && next.container == ended.container && next.since_ms >= until_ms;
        Some(match facts.processes.iter().find(is_successor) {
            Some(next) => written_first(&operations, &(until_ms..next.since_ms)),
            None => written_around(&operations, deleted.get(&ended.uid)?.at_ms),
        })
    };
    let keys = facts.processes.iter().filter_map(hidden_by_end).flatten();
    keys.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Returns the keys that were written around a deletion. A Deployment's replacement pod has a new name, and any of these writes may
/// be the first that it served.
fn written_around(operations: &[(u64, Function, u64)], deleted_ms: u64) -> Vec<u64> {
    let near = deleted_ms.saturating_sub(APART_MS_MAX)..deleted_ms + APART_MS_MAX;
    let writes = operations.iter().filter(|(at_ms, function, _)| *function == Function::Write && near.contains(at_ms));
    writes.map(|(.., key)| *key).chain(written_first(operations, &(near.end..near.end))).collect()
}

/// Returns the keys that had a value before an outage, and were written after it before being read. Each operation has the time of
/// its response.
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
    fn blind_write_after_outage_can_hide_a_loss() {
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

    #[test]
    fn each_write_near_the_replacement_of_a_pod_may_hide_a_value() {
        for (later, expected) in [
            (&[(9_900, Write, 1), (10_100, Read, 1)][..], &[1][..]),
            (&[(10_100, Read, 1), (15_000, Write, 1)], &[1]),
            (&[(10_100, Read, 1), (15_000, Read, 1), (16_000, Write, 1)], &[]),
        ] {
            assert_eq!(written_around(&[&[(5, Write, 1)], later].concat(), 10_000), expected, "{later:?}");
        }
    }
}
