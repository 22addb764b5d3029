//! A period of a local or a simulated cluster: its log, and the facts that no log has.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use domain::id::Revision;
use domain::{Batch, Event, State};
use fault_hooks::{ApiRequest, FACTS, Observation};
use faults::FaultKind;
use local_cluster::{ClusterFile, Identity};
use sim::recording::Recording;
use timeline::facts::{Facts, Lead, Process};
use timeline::spans::Overlap;

use crate::Error;
use crate::logs::open_layout;

/// A period. All its times are true times in milliseconds: since 1970, or since the beginning of a simulation.
#[derive(Clone, Debug, Default)]
pub struct Trace {
    pub log: Recording,
    pub facts: Facts,
}

impl Trace {
    /// All that the files of a local cluster have. `logs` are those of its servers.
    pub fn of_cluster(dir: &Path, logs: &[(u64, Recording)]) -> Result<Self, Error> {
        if logs.is_empty() {
            return Err(
                anyhow::anyhow!("{} is neither a run nor the data directory of a cluster", dir.display()).into()
            );
        }
        let (layout, log) = (open_layout(dir)?, longest(logs));
        let failed = || format!("reading {}", layout.records().display());
        let observations: Vec<Observation> = fault_hooks::read_all(&layout.records(), FACTS).with_context(failed)?;
        let mut facts = Facts {
            commits: commit_times(&log.batches, &observations),
            faults: local_cluster::record::recorded_faults(&layout).with_context(failed)?,
            disks: local_cluster::record::disk_events(&layout).with_context(failed)?,
            processes: processes(&observations),
            ..Facts::default()
        };
        end_processes_without_power(&mut facts);
        facts.began_ms = facts.commits.first().copied().unwrap_or(log.start.at_ms);
        for observation in observations {
            match observation {
                Observation::Led { at_ms, server, term } => facts.leads.push(Lead { at_ms, server, term }),
                Observation::RunBegan { at_ms } => facts.began_ms = at_ms,
                _ => {}
            }
        }
        facts.leads.sort_by_key(|lead| lead.at_ms);
        let ends = facts.faults.iter().map(|fault| fault.until_ms.unwrap_or(fault.since_ms));
        let ends = ends.chain(facts.processes.iter().filter_map(|process| process.until_ms));
        let last_ms = ends.chain(facts.commits.last().copied()).fold(facts.began_ms, u64::max);
        // The file of a copy is refused.
        let file = ClusterFile::read(&layout).ok().flatten();
        facts.pod_links = file.as_ref().map(ClusterFile::pod_links).unwrap_or_default();
        let is_running = file.and_then(|file| file.launcher).is_some_and(Identity::is_alive);
        facts.ended_ms = if is_running { last_ms.max(fault_hooks::true_ms()) } else { last_ms };
        Ok(Self { log, facts })
    }

    /// Corrects the estimated times of the batches up to a revision, which was seen before this time.
    #[must_use]
    pub fn with_commit_before(mut self, revision: Revision, at_ms: u64) -> Self {
        let count = self.log.batches.partition_point(|batch| batch.revision() <= revision);
        for commit_ms in self.facts.commits.iter_mut().take(count) {
            *commit_ms = at_ms.saturating_sub(1).min(*commit_ms);
        }
        self
    }

    /// Drops everything that was over before this time.
    pub fn since(mut self, from_ms: u64) -> Self {
        let Facts { commits, faults, disks, leads, processes, .. } = &mut self.facts;
        let count = commits.partition_point(|at_ms| *at_ms < from_ms);
        commits.drain(..count);
        self.log = self.log.after(self.log.batches[..count].last().map_or(Revision(0), |batch| batch.revision()));
        faults.retain(|fault| fault.until_ms.is_none_or(|until_ms| from_ms <= until_ms));
        disks.retain(|event| event.at_ms >= from_ms);
        processes.retain(|process| process.until_ms.is_none_or(|until_ms| from_ms <= until_ms));
        leads.drain(..leads.partition_point(|lead| lead.at_ms < from_ms).saturating_sub(1));
        self
    }

    /// Each batch with its true time.
    pub fn batches(&self) -> impl Iterator<Item = (u64, &Arc<Batch>)> {
        self.facts.commits.iter().copied().zip(&self.log.batches)
    }

    /// The state after so many batches.
    pub fn state_after(&self, count: usize) -> State {
        let mut state = State::clone(&self.log.start);
        for batch in self.log.batches.iter().take(count) {
            state.apply_batch(batch);
        }
        state
    }

    /// How many batches were committed by a time.
    pub fn count_at(&self, at_ms: u64) -> usize {
        self.facts.commits.partition_point(|commit_ms| *commit_ms <= at_ms)
    }

    pub fn state_at(&self, at_ms: u64) -> State {
        self.state_after(self.count_at(at_ms))
    }

    /// Each state with the time of its beginning, which is 0 for the first. Changes of config maps and secrets alone begin no
    /// new one, because a load makes thousands of them.
    pub fn states(&self) -> Vec<(u64, State)> {
        self.states_after(|event| !is_of_config(event) && !event.is_routine())
    }

    /// The first state, and that after each batch with such an event.
    pub(crate) fn states_after(&self, matters: impl Fn(&Event) -> bool) -> Vec<(u64, State)> {
        let mut state = State::clone(&self.log.start);
        let mut states = vec![(0, state.clone())];
        for (at_ms, batch) in self.batches() {
            state.apply_batch(batch);
            if batch.events.iter().any(&matters) {
                states.push((at_ms, state.clone()));
            }
        }
        states
    }

    /// The periods in which two copies of a pod ran.
    pub fn overlaps(&self) -> Vec<Overlap> {
        self.facts.overlaps(&self.rivals())
    }

    /// Each event with its true time, without the [routine](Event::is_routine) ones.
    pub fn events(&self) -> impl Iterator<Item = (u64, &Event)> {
        let all = self.batches().flat_map(|(at_ms, batch)| batch.events.iter().map(move |event| (at_ms, event)));
        all.filter(|(_, event)| !event.is_routine())
    }
}

/// The recorded requests of all service accounts of a local cluster.
pub fn requests_of(dir: &Path) -> Result<Vec<ApiRequest>, Error> {
    let records = open_layout(dir)?.records();
    Ok(ApiRequest::read_all(&records).with_context(|| format!("reading {}", records.display()))?)
}

pub const fn is_of_config(event: &Event) -> bool {
    matches!(event, Event::ConfigApplied { .. } | Event::ConfigRemoved { .. })
}

/// The newest log, with the earlier batches that other servers have.
pub fn longest(logs: &[(u64, Recording)]) -> Recording {
    let mut logs: Vec<&Recording> = logs.iter().map(|(_, log)| log).collect();
    logs.sort_by_key(|log| log.end.revision);
    let mut longest = logs.pop().cloned().unwrap_or_default();
    for other in logs.into_iter().rev() {
        if let Some(last) = other.batches.iter().position(|batch| batch.revision() == longest.start.revision) {
            longest.batches.splice(..0, other.batches[..=last].iter().cloned());
            longest.start = Arc::clone(&other.start);
        }
    }
    longest
}

/// A power loss freezes the processes of its node at once. Their death is recorded only after the volumes have stopped.
fn end_processes_without_power(facts: &mut Facts) {
    for fault in &facts.faults {
        let FaultKind::PowerLoss { target } = &fault.kind else { continue };
        let node = target.to_string();
        for process in facts.processes.iter_mut().filter(|one| one.node == node && one.since_ms <= fault.since_ms) {
            process.until_ms = Some(process.until_ms.unwrap_or(u64::MAX).min(fault.since_ms));
        }
    }
}

/// The stamps of batches, corrected by the differences that the leaders have recorded.
fn commit_times(batches: &[Arc<Batch>], observations: &[Observation]) -> Vec<u64> {
    let correction = |observation: &Observation| match *observation {
        Observation::Committed { at_ms, revision, stamp_ms } => Some((revision, at_ms.wrapping_sub(stamp_ms))),
        _ => None,
    };
    let corrections: BTreeMap<u64, u64> = observations.iter().filter_map(correction).collect();
    let corrected = |batch: &Arc<Batch>| {
        let latest = corrections.range(..=batch.revision().0).next_back();
        batch.at_ms.wrapping_add(latest.map_or(0, |(_, correction)| *correction))
    };
    let mut times: Vec<u64> = batches.iter().map(corrected).collect();
    // No batch was committed after the next one.
    for index in (1..times.len()).rev() {
        times[index - 1] = times[index - 1].min(times[index]);
    }
    times
}

/// The processes of all nodes. Each ends with the first fact that says so.
fn processes(observations: &[Observation]) -> Vec<Process> {
    let (mut ends, mut deaths) = (BTreeMap::<&PathBuf, Vec<u64>>::new(), BTreeMap::<&String, Vec<u64>>::new());
    for observation in observations {
        match observation {
            Observation::Ended { at_ms, dir } => ends.entry(dir).or_default().push(*at_ms),
            Observation::NodeDied { at_ms, node } => deaths.entry(node).or_default().push(*at_ms),
            _ => {}
        }
    }
    let process = |observation: &Observation| {
        let Observation::Started { at_ms, node, pod, uid, container, dir } = observation else { return None };
        // A container may end before its agent has seen its start.
        let ends = ends.get(dir).into_iter().flatten().map(|end_ms| end_ms.max(at_ms));
        let until_ms =
            ends.chain(deaths.get(node).into_iter().flatten().filter(|death_ms| at_ms <= *death_ms)).min().copied();
        Some(Process {
            pod: pod.clone(),
            uid: *uid,
            node: node.clone(),
            container: container.clone(),
            attempt: dir.file_name().and_then(|name| name.to_str()?.parse().ok()),
            since_ms: *at_ms,
            until_ms,
        })
    };
    let mut processes: Vec<Process> = observations.iter().filter_map(process).collect();
    processes.sort_by_key(|process| process.since_ms);
    processes
}

#[cfg(test)]
mod tests {
    use faults::Fault;

    use super::*;

    #[test]
    fn a_wrong_clock_does_not_move_the_batches() {
        let batch = |(base, at_ms)| {
            let events = vec![Event::NodeCordoned { node: "n1".into() }];
            Arc::new(Batch { base: Revision(base), at_ms, events, ..Batch::default() })
        };
        let batches = [(0, 1_000), (1, 3_602_000), (2, 3_603_000), (3, 3_603_500)].map(batch);
        let seen = [
            Observation::Committed { at_ms: 2_000, revision: 2, stamp_ms: 3_602_000 },
            Observation::Committed { at_ms: 4_000, revision: 4, stamp_ms: 3_603_500 },
        ];
        assert_eq!(commit_times(&batches, &seen), [1_000, 2_000, 3_000, 4_000]);
    }

    #[test]
    fn a_process_ends_with_its_container_or_its_node() {
        let started = |at_ms, node: &str, dir: &str| Observation::Started {
            at_ms,
            node: node.into(),
            pod: "default/web-0".into(),
            uid: 1,
            container: "main".into(),
            dir: dir.into(),
        };
        let seen = [
            Observation::NodeDied { at_ms: 50, node: "n1".into() },
            started(10, "n1", "a"),
            started(20, "n2", "b"),
            started(60, "n1", "c"),
            // The next agent finds the container only later.
            Observation::Ended { at_ms: 55, dir: "a".into() },
            Observation::Ended { at_ms: 30, dir: "b".into() },
        ];
        let ends: Vec<_> = processes(&seen).iter().map(|process| process.until_ms).collect();
        assert_eq!(ends, [Some(50), Some(30), None]);
    }

    #[test]
    fn a_run_does_not_begin_before_a_batch_that_it_has_seen() {
        let batches = [1, 2, 3].map(|base| Arc::new(Batch { base: Revision(base), ..Batch::default() })).into();
        let facts = Facts { commits: vec![900, 1_040, 1_050], ..Facts::default() };
        let trace = Trace { log: Recording { batches, ..Recording::default() }, facts };
        assert_eq!(trace.with_commit_before(Revision(2), 1_000).facts.commits, [900, 999, 1_050]);
    }

    #[test]
    fn a_run_does_not_end_before_a_batch_that_it_has_seen() {
        // One slow commit makes all later ones seem late, until the difference is recorded again.
        let slow = Observation::Committed { at_ms: 1_040, revision: 0, stamp_ms: 1_000 };
        let last = Arc::new(Batch { at_ms: 2_000, ..Batch::default() });
        let mut facts = Facts { commits: commit_times(&[last], &[slow]), ..Facts::default() };
        for (at_ms, ended_ms) in [(2_010, 2_040), (3_000, 3_000)] {
            facts.end_at(at_ms);
            assert_eq!(facts.ended_ms, ended_ms);
        }
    }

    #[test]
    fn a_process_ends_when_its_node_loses_power() {
        let process = |(node, since_ms, until_ms): (&str, u64, Option<u64>)| Process {
            pod: "default/web-0".into(),
            uid: 1,
            node: node.into(),
            container: "main".into(),
            attempt: None,
            since_ms,
            until_ms,
        };
        let kind = FaultKind::PowerLoss { target: faults::ProcessName::Node(1) };
        let processes = [("n1", 0, Some(5)), ("n1", 10, Some(70)), ("n2", 10, None), ("n1", 90, None)];
        let mut facts = Facts {
            faults: vec![Fault { id: 1, kind, since_ms: 50, until_ms: Some(80), by: String::new() }],
            processes: processes.map(process).into(),
            ..Facts::default()
        };
        end_processes_without_power(&mut facts);
        let ends: Vec<_> = facts.processes.iter().map(|process| process.until_ms).collect();
        assert_eq!(ends, [Some(5), Some(50), None, None]);
    }
}
