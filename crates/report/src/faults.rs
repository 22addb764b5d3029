//! What each fault has touched, and how many operations were acknowledged before, during and after it.

use std::collections::BTreeMap;

use faults::Fault;
use serde::Serialize;
use timeline::Timeline;
use timeline::spans::short;
use verdict::evidence::faults::touched_pods;

use super::changes::Change;
use super::relative;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct FaultEffect {
    pub(crate) fault: String,
    pub(crate) since_ms: i64,
    pub(crate) until_ms: i64,
    pub(crate) pods: Vec<String>,
    /// The counts of acknowledged operations, keyed by load name.
    pub(crate) acknowledged: BTreeMap<String, Acknowledged>,
}

/// Counts of acknowledged operations. Each is counted at the time of its response.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Acknowledged {
    pub(crate) before: Counts,
    pub(crate) during: Counts,
    pub(crate) after: Counts,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct Counts {
    pub(crate) writes: usize,
    pub(crate) reads: usize,
}

pub(crate) fn collect(timeline: &Timeline, changes: &[Change]) -> Vec<FaultEffect> {
    let mut answers = BTreeMap::<&str, [Vec<i64>; 2]>::new();
    for change in changes {
        let times = &mut answers.entry(&change.load).or_default()[usize::from(change.is_read)];
        times.extend(change.is_done.then(|| change.at_ms + change.took_ms.cast_signed()));
    }
    answers.values_mut().flatten().for_each(|times| times.sort_unstable());
    let effect = |fault: &Fault| {
        let since_ms = relative(timeline, fault.since_ms);
        let until_ms = relative(timeline, fault.until_ms.unwrap_or(timeline.facts.ended_ms));
        let of_load = |(load, times): (&&str, &[Vec<i64>; 2])| {
            let between = |from_ms: i64, to_ms: i64| {
                let [writes, reads] = times.each_ref().map(|times| {
                    times
                        .partition_point(|at_ms| *at_ms < to_ms)
                        .saturating_sub(times.partition_point(|at_ms| *at_ms < from_ms))
                });
                Counts { writes, reads }
            };
            let counts = Acknowledged {
                before: between(i64::MIN, since_ms),
                during: between(since_ms, until_ms),
                after: between(until_ms, i64::MAX),
            };
            ((*load).to_owned(), counts)
        };
        FaultEffect {
            fault: fault.kind.to_string(),
            since_ms,
            until_ms,
            pods: touched_pods(fault, &timeline.facts).into_iter().map(|pod| short(pod).to_owned()).collect(),
            acknowledged: answers.iter().map(of_load).collect(),
        }
    };
    timeline.facts.faults.iter().map(effect).collect()
}
