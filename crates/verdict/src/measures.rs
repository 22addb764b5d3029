//! The numbers of a run that a sweep tabulates. They are computed in the same way for real and simulated runs.

use std::collections::BTreeMap;

use faults::{Fault, FaultKind};
use serde::{Deserialize, Serialize};
use timeline::spans::Hold;
use timeline::{Key, Pod, Timeline};

use crate::Judgement;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Measures {
    /// The time from a fault until the first hold. `None` if no pod was held.
    pub hold_ms: Option<u64>,
    /// The largest total outage of any one StatefulSet pod. `None` if no StatefulSet pod was ready at the start.
    pub outage_ms: Option<u64>,
    /// The total time in which a pod had two running copies.
    pub two_copies_ms: u64,
    /// The acknowledged writes of all loads with the model `set`. `None` if there is no such load, or its data was not read.
    pub acknowledged_writes: Option<u64>,
    pub lost_writes: Option<u64>,
    pub elections: u64,
}

impl Measures {
    /// Returns `None` if the run did not reach its first step, or was aborted.
    pub fn take(timeline: &Timeline, judgement: &Judgement) -> Option<Self> {
        let (facts, holds) = (&timeline.facts, &timeline.log().scheduler_facts().holds);
        let first_hold =
            holds.iter().filter(|hold| hold.span.start >= facts.began_ms).min_by_key(|hold| hold.span.start);
        let histories = judgement.expectations.iter().filter_map(|finding| finding.history.as_ref());
        let writes: BTreeMap<_, _> = histories.filter_map(|one| Some((&one.load, one.verdict.writes?))).collect();
        let total = |count: fn(&consistency::WriteCounts) -> usize| {
            (!writes.is_empty()).then(|| writes.values().map(count).sum::<usize>() as u64)
        };
        (judgement.has_begun() && !judgement.is_aborted).then(|| Self {
            hold_ms: first_hold.map(|hold| hold.span.start - silent_since_ms(timeline, hold)),
            outage_ms: outage_ms(timeline),
            two_copies_ms: covered_ms(
                timeline,
                timeline.overlaps().iter().map(|one| (one.span.start, one.span.end)).collect(),
            ),
            acknowledged_writes: total(|counts| counts.acknowledged),
            lost_writes: total(|counts| counts.lost),
            elections: facts.leads.iter().filter(|lead| lead.at_ms >= facts.began_ms).count() as u64,
        })
    }
}

/// Whether a fault takes all pods of a node from the rest of the cluster.
fn isolates(fault: &Fault, node: &str) -> bool {
    match &fault.kind {
        FaultKind::Partition { target, from, .. } => from.is_empty() && target.to_string() == node,
        FaultKind::PowerLoss { target } => target.to_string() == node,
        _ => false,
    }
}

/// Returns when the fault behind a hold began.
///
/// That is the first active fault that isolates the node or stops its agent. Without one, it is the last active fault, preferably of that node.
fn silent_since_ms(timeline: &Timeline, hold: &Hold) -> u64 {
    let hold_ms = hold.span.start;
    let is_active = |fault: &&Fault| fault.since_ms <= hold_ms && fault.until_ms.is_none_or(|end_ms| hold_ms <= end_ms);
    let active = || timeline.facts.faults.iter().filter(is_active);
    let stops_agent = |fault: &Fault| fault.kind.stopped().is_some_and(|target| target.to_string() == hold.node);
    let names_node = |fault: &Fault| fault.kind.targets().iter().any(|target| target.to_string() == hold.node);
    let first =
        active().filter(|fault| isolates(fault, &hold.node) || stops_agent(fault)).min_by_key(|one| one.since_ms);
    first.or_else(|| active().max_by_key(|one| (names_node(one), one.since_ms))).map_or(hold_ms, |fault| fault.since_ms)
}

/// Returns the largest total outage of any StatefulSet pod that was ready at the start. A pod is down while it is not ready, is
/// terminating, is held, or is on an isolated node. A hold counts from the start of the fault that caused it.
fn outage_ms(timeline: &Timeline) -> Option<u64> {
    let facts = &timeline.facts;
    let first = timeline.objects_at(facts.began_ms.saturating_sub(1)).pods();
    let followed = first.into_iter().filter(|pod| pod.set_name().is_some() && pod.is_ready());
    let mut all: BTreeMap<Key, Vec<(u64, Pod)>> =
        followed.map(|pod| (pod.key.clone(), vec![(facts.began_ms, pod)])).collect();
    for (at_ms, pod) in timeline.pod_versions().filter(|(at_ms, _)| (facts.began_ms..=facts.ended_ms).contains(at_ms)) {
        if let Some(versions) = all.get_mut(&pod.key) {
            versions.push((at_ms, pod));
        }
    }
    let last = timeline.last_objects();
    let outage_of = |(key, versions): (&Key, &Vec<(u64, Pod)>)| {
        let name = versions[0].1.short_name();
        let holds = timeline.log().scheduler_facts().holds.iter().filter(|hold| hold.pod == name);
        let mut spans: Vec<_> = holds.map(|hold| (silent_since_ms(timeline, hold), hold.span.end)).collect();
        // A pod that is gone in the end was removed on purpose, so its last version does not count.
        let ends = versions.iter().skip(1).map(|(at_ms, _)| *at_ms).chain(last.pod(key).map(|_| facts.ended_ms));
        for ((start_ms, pod), end_ms) in versions.iter().zip(ends) {
            if !pod.is_ready() || pod.is_terminating() {
                spans.push((*start_ms, end_ms));
            }
            let cuts = facts.faults.iter().filter(|fault| isolates(fault, &pod.spec.node_name));
            spans.extend(cuts.map(|cut| (cut.since_ms.max(*start_ms), cut.until_ms.unwrap_or(end_ms).min(end_ms))));
        }
        covered_ms(timeline, spans)
    };
    all.iter().map(outage_of).max()
}

/// Returns how much of the time since the first step lies in at least one of these periods. Each is a start and an end.
fn covered_ms(timeline: &Timeline, mut spans: Vec<(u64, u64)>) -> u64 {
    spans.sort_unstable();
    let (mut total_ms, mut counted_ms) = (0, timeline.facts.began_ms);
    for (start_ms, end_ms) in spans.into_iter().filter(|(start_ms, end_ms)| start_ms < end_ms) {
        total_ms += end_ms.saturating_sub(start_ms.max(counted_ms));
        counted_ms = counted_ms.max(end_ms);
    }
    total_ms
}
