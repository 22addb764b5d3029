//! What each fault has touched, and how many operations were acknowledged before, during and after it.

use std::collections::BTreeMap;

use faults::Fault;
use serde::Serialize;
use trace::facts::Trace;
use trace::spans::short;

use super::changes::Change;
use super::relative;
use crate::verdict::evidence::faults::touched_pods;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct FaultEffect {
    pub(super) fault: String,
    pub(super) since_ms: i64,
    pub(super) until_ms: i64,
    pub(super) pods: Vec<String>,
    /// By the name of the load.
    pub(super) acknowledged: BTreeMap<String, Acknowledged>,
}

/// An operation counts for the time of its answer.
#[derive(Debug, Default, Serialize)]
pub(super) struct Acknowledged {
    pub(super) before: Counts,
    pub(super) during: Counts,
    pub(super) after: Counts,
}

#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(super) struct Counts {
    pub(super) writes: usize,
    pub(super) reads: usize,
}

pub(super) fn of(trace: &Trace, changes: &[Change]) -> Vec<FaultEffect> {
    let mut answers = BTreeMap::<&str, [Vec<i64>; 2]>::new();
    for change in changes {
        let times = &mut answers.entry(&change.load).or_default()[usize::from(change.is_read)];
        times.extend(change.is_done.then(|| change.at_ms + change.took_ms.cast_signed()));
    }
    answers.values_mut().flatten().for_each(|times| times.sort_unstable());
    let effect = |fault: &Fault| {
        let since_ms = relative(trace, fault.since_ms);
        let until_ms = relative(trace, fault.until_ms.unwrap_or(trace.facts.ended_ms));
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
            pods: touched_pods(fault, &trace.facts).into_iter().map(|pod| short(pod).to_owned()).collect(),
            acknowledged: answers.iter().map(of_load).collect(),
        }
    };
    trace.facts.faults.iter().map(effect).collect()
}
