//! The numbers of a run that a sweep tabulates. They are computed in the same way for real and simulated runs.

use std::collections::BTreeMap;

use faults::Fault;
use serde::{Deserialize, Serialize};
use timeline::{Key, Timeline};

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
    /// Returns `None` if the run did not reach its first step.
    pub fn take(timeline: &Timeline, judgement: &Judgement) -> Option<Self> {
        let (facts, holds) = (&timeline.facts, &timeline.log().scheduler_facts().holds);
        let first_hold =
            holds.iter().filter(|hold| hold.span.start >= facts.began_ms).min_by_key(|hold| hold.span.start);
        let histories = judgement.expectations.iter().filter_map(|finding| finding.history.as_ref());
        let writes: BTreeMap<_, _> = histories.filter_map(|one| Some((&one.load, one.verdict.writes?))).collect();
        let total = |count: fn(&consistency::WriteCounts) -> usize| {
            (!writes.is_empty()).then(|| writes.values().map(count).sum::<usize>() as u64)
        };
        judgement.has_begun().then(|| Self {
            hold_ms: first_hold.map(|hold| hold.span.start - silent_since_ms(timeline, &hold.node, hold.span.start)),
            outage_ms: outage_ms(timeline),
            two_copies_ms: two_copies_ms(timeline),
            acknowledged_writes: total(|counts| counts.acknowledged),
            lost_writes: total(|counts| counts.lost),
            elections: facts.leads.iter().filter(|lead| lead.at_ms >= facts.began_ms).count() as u64,
        })
    }
}

/// Returns the start of the fault that caused a hold: the latest active fault that targets the node, or else the latest active fault.
fn silent_since_ms(timeline: &Timeline, node: &str, hold_ms: u64) -> u64 {
    let is_active = |fault: &&Fault| fault.since_ms <= hold_ms && fault.until_ms.is_none_or(|end_ms| hold_ms <= end_ms);
    let names_node = |fault: &Fault| fault.kind.targets().iter().any(|target| target.to_string() == node);
    let active = timeline.facts.faults.iter().filter(is_active);
    active.max_by_key(|fault| (names_node(fault), fault.since_ms)).map_or(hold_ms, |fault| fault.since_ms)
}

/// The periods in which one pod name was without service.
#[derive(Default)]
struct Outages {
    total_ms: u64,
    down_since_ms: Option<u64>,
    up_since_ms: u64,
}

/// Returns the largest total outage of any one StatefulSet pod.
///
/// A pod serves while it is ready, and is neither held nor terminating. The outage of a held pod counts from the fault that caused
/// the hold.
fn outage_ms(timeline: &Timeline) -> Option<u64> {
    let facts = &timeline.facts;
    let first = timeline.objects_at(facts.began_ms.saturating_sub(1)).pods();
    let followed = first.into_iter().filter(|pod| pod.set_name().is_some() && pod.is_ready());
    let mut all: BTreeMap<Key, Outages> = followed.map(|pod| (pod.key, Outages::default())).collect();
    for (at_ms, pod) in timeline.pod_versions().filter(|(at_ms, _)| (facts.began_ms..=facts.ended_ms).contains(at_ms)) {
        let Some(own) = all.get_mut(&pod.key) else { continue };
        if let Some(hold) = &pod.status.hold {
            own.down_since_ms.get_or_insert(silent_since_ms(timeline, &hold.node, at_ms).max(own.up_since_ms));
        } else if !pod.is_ready() || pod.is_terminating() {
            own.down_since_ms.get_or_insert(at_ms);
        } else if let Some(since_ms) = own.down_since_ms.take() {
            own.total_ms += at_ms.saturating_sub(since_ms);
            own.up_since_ms = at_ms;
        }
    }
    // A pod that is gone in the end was scaled down or deleted on purpose.
    let last = timeline.last_objects();
    let open_ms = |key, own: &Outages| Some(facts.ended_ms - own.down_since_ms.filter(|_| last.pod(key).is_some())?);
    all.iter().map(|(key, own)| own.total_ms + open_ms(key, own).unwrap_or(0)).max()
}

/// Returns the total time in which any pod had two running copies. Simultaneous overlaps of several pods count once.
fn two_copies_ms(timeline: &Timeline) -> u64 {
    let (mut total_ms, mut counted_ms) = (0, timeline.facts.began_ms);
    for overlap in timeline.overlaps() {
        total_ms += overlap.span.end.saturating_sub(overlap.span.start.max(counted_ms));
        counted_ms = counted_ms.max(overlap.span.end);
    }
    total_ms
}
