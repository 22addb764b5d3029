//! The times of a row, from the trace of its episode.

use api::selector::Selector;
use consistency::{Function, Kind};
use faults::FaultKind;
use serde::{Deserialize, Serialize};
use timeline::facts::Facts;
use timeline::{Key, ObjectKind, Snapshot, Timeline};
use verdict::evidence::faults::touched_pods;

use super::application;
use super::pods::DataPods;

/// The clients are stopped right after a write has succeeded. If the last one is so much older, writes have not resumed.
const STALLED_MS_MIN: u64 = 3_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Measure {
    pub(super) ms: u64,
    /// Otherwise the run stopped waiting.
    pub(super) has_ended: bool,
}

impl std::fmt::Display for Measure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}{}", if self.has_ended { "" } else { "over " }, timeline::facts::seconds(self.ms))
    }
}

/// The beginning of the event.
pub(super) fn event_ms(facts: &Facts) -> u64 {
    facts.steps.first().map_or(facts.began_ms, |step| step.at_ms)
}

pub(super) fn length_of_fault(timeline: &Timeline) -> u64 {
    let lengths = timeline.facts.faults.iter().filter_map(|fault| fault.until_ms?.checked_sub(fault.since_ms));
    lengths.max().unwrap_or(0)
}

/// Of the clients inside the pods. Those in a partitioned pod do not count, because no other client could reach it.
pub(super) fn longest_without_write(timeline: &Timeline) -> Option<Measure> {
    let facts = &timeline.facts;
    let history = facts.histories.first()?;
    let partitions =
        facts.faults.iter().filter(|fault| matches!(&fault.kind, FaultKind::Partition { from, .. } if from.is_empty()));
    let cut_off: Vec<_> = partitions
        .map(|fault| (touched_pods(fault, facts), fault.since_ms..fault.until_ms.unwrap_or(u64::MAX)))
        .collect();
    let acknowledged = history.entries.iter().filter(|entry| entry.kind == Kind::Ok && entry.function == Function::Add);
    let reachable = acknowledged.filter(|entry| {
        let pod = history.pod_of(entry).unwrap_or_default();
        !application::is_own(entry)
            && cut_off.iter().all(|(pods, period)| !pods.contains(pod) || !period.contains(&history.time_ms(entry)))
    });
    let times: Vec<u64> = reachable.map(|entry| history.time_ms(entry)).collect();
    Some(longest_gap(&times, event_ms(facts), facts.loads_ended_ms.unwrap_or(facts.ended_ms)))
}

/// `times` are in order. The clients were stopped at `end_ms`.
pub(super) fn longest_gap(times: &[u64], event_ms: u64, end_ms: u64) -> Measure {
    let (earlier, later) = times.split_at(times.partition_point(|at_ms| *at_ms < event_ms));
    let moments = [&[earlier.last().copied().unwrap_or(event_ms)], later].concat();
    let ms = moments.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0);
    let last_ms = end_ms.saturating_sub(moments[moments.len() - 1]);
    let has_ended = last_ms < STALLED_MS_MIN.max(ms);
    Measure { ms: if has_ended { ms } else { last_ms }, has_ended }
}

/// The time from `since_ms` until all pods with data were ready for good. It is 0 if none stopped being ready.
pub(super) fn until_ready(timeline: &Timeline, pods: &DataPods, since_ms: u64) -> Option<Measure> {
    let selector = Selector::parse(&pods.labels).ok()?;
    let is_ready = |objects: &Snapshot| {
        let own = objects.select_pods(&pods.namespace, &selector);
        // An upgrade may leave fewer pods, but a missing one has a workload that waits for it.
        let is_complete = pods.workloads.keys().all(|workload| has_all_pods(objects, &pods.namespace, workload));
        let least = if pods.workloads.is_empty() { pods.names.len() } else { 1 };
        is_complete && own.len() >= least && own.iter().all(|pod| pod.is_ready() && !pod.is_terminating())
    };
    let snapshots = timeline.snapshots();
    let ready_from = snapshots.iter().rposition(|(_, objects)| !is_ready(objects)).map_or(0, |index| index + 1);
    let ready_ms = snapshots.get(ready_from).zip(snapshots.last()).and_then(|((at_ms, _), (_, last))| {
        // A node may never report that a container was dead for a while.
        let own = last.select_pods(&pods.namespace, &selector);
        let mut containers =
            own.iter().flat_map(|pod| pod.spec.containers.iter().map(|one| (pod.uid, one.name.as_str())));
        containers.try_fold(*at_ms, |at_ms, container| Some(at_ms.max(running_since_ms(&timeline.facts, container)?)))
    });
    Some(Measure {
        ms: ready_ms.unwrap_or(timeline.facts.ended_ms).saturating_sub(since_ms),
        has_ended: ready_ms.is_some(),
    })
}

/// The last start of a container, by the uid of its pod and its name. `None` if it is dead at the end.
fn running_since_ms(facts: &Facts, (uid, name): (u64, &str)) -> Option<u64> {
    let own = facts.processes.iter().filter(|process| process.uid == uid && process.container == name);
    let Some(last) = own.max_by_key(|process| process.since_ms) else { return Some(0) };
    last.until_ms.is_none_or(|until_ms| until_ms >= facts.ended_ms).then_some(last.since_ms)
}

/// `workload` is `sts/NAME` or `deployment/NAME`. One that is gone lacks no pods.
fn has_all_pods(objects: &Snapshot, namespace: &str, workload: &str) -> bool {
    let (kind, name) = workload.split_once('/').unwrap_or_default();
    let key = Key::new(namespace, name);
    if kind == "sts" {
        let Some(spec) = objects.stateful_set(&key).and_then(|set| set.spec) else { return true };
        let first = spec.ordinals.map_or(0, |ordinals| ordinals.start);
        let exists =
            |ordinal| objects.uid(ObjectKind::Pod, &Key::new(namespace, &format!("{name}-{ordinal}"))).is_some();
        return (first..first.saturating_add(spec.replicas.unwrap_or(1))).all(exists);
    }
    objects.json(ObjectKind::Deployment, &key).is_none_or(|deployment| {
        deployment["status"]["replicas"].as_u64().unwrap_or(0) >= deployment["spec"]["replicas"].as_u64().unwrap_or(1)
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use domain::State;
    use domain::workload::{Workload, WorkloadKind, WorkloadSpec};
    use trace::objects::Renderer;

    use super::*;

    #[test]
    fn a_deployment_that_waits_for_a_pod_is_not_complete() {
        for (replicas, namespace, is_complete) in [(1, "shop", false), (0, "shop", true), (1, "other", true)] {
            let mut state = State::default();
            let deployment =
                Workload { spec: WorkloadSpec { replicas, ..WorkloadSpec::default() }, ..Workload::default() };
            state.workloads[WorkloadKind::Deployment].insert(Key::new(namespace, "db"), deployment.into());
            assert_eq!(has_all_pods(&Arc::<Renderer>::default().snapshot(state), "shop", "deployment/db"), is_complete);
        }
    }

    #[test]
    fn a_container_runs_since_its_last_start_unless_it_is_dead() {
        for (periods, since_ms) in
            [(&[(5, None)][..], Some(5)), (&[(5, Some(20)), (30, None)], Some(30)), (&[(5, Some(20))], None)]
        {
            let process = |&(since_ms, until_ms)| timeline::facts::Process {
                pod: "default/db-0".into(),
                uid: 1,
                node: "n1".into(),
                container: "db".into(),
                attempt: None,
                since_ms,
                until_ms,
            };
            let facts = Facts { ended_ms: 100, processes: periods.iter().map(process).collect(), ..Facts::default() };
            assert_eq!(running_since_ms(&facts, (1, "db")), since_ms);
        }
    }

    #[test]
    fn an_outage_counts_from_the_last_write_before_the_event() {
        for (times, end_ms, ms, has_ended) in [
            (&[0, 90, 95, 130, 135][..], 200, 35, true),
            (&[110, 115], 200, 10, true),
            (&[95, 105], 5_000, 4_895, false),
            (&[95, 22_095], 26_000, 22_000, true),
            (&[], 5_000, 4_900, false),
        ] {
            assert_eq!(longest_gap(times, 100, end_ms), Measure { ms, has_ended });
        }
    }
}
