//! Everything that is known of a period of a real or a simulated cluster: its log, and the facts that no log has. Expectations,
//! reports and questions about the past read nothing else, so they are the same for both.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context as _;
use domain::id::Revision;
use domain::{Batch, Event, State};
use fault_hooks::{ApiRequest, FACTS, Observation};
use faults::{Fault, FaultKind, PodLinks};
use local_cluster::record::DiskEvent;
use local_cluster::{ClusterFile, Identity};
use serde::{Deserialize, Serialize};
use sim::recording::Recording;

use crate::Error;
use crate::logs::open_layout;
use crate::recovery::Recovery;
use crate::server::Server;

/// A period. All its times are true times in milliseconds: since 1970, or since the beginning of a simulation.
#[derive(Clone, Debug, Default)]
pub struct Trace {
    pub log: Recording,
    pub facts: Facts,
}

/// The facts beside the log.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Facts {
    /// When the first step was due. Times such as `+10s` count from here.
    pub began_ms: u64,
    pub ended_ms: u64,
    /// When each batch of the log was committed.
    pub commits: Vec<u64>,
    /// `until_ms` is the true end of each.
    pub faults: Vec<Fault>,
    /// The effects of faults on volumes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disks: Vec<DiskEvent>,
    /// Whether the run was kept by a release that did not record the rejections of volumes. That release's rules for the evidence
    /// of faults apply to it.
    #[serde(default = "true_if_absent")]
    pub lacks_rejections: bool,
    pub leads: Vec<Lead>,
    pub processes: Vec<Process>,
    pub changes: Vec<Change>,
    pub steps: Vec<StepDone>,
    /// The steps before the load.
    #[serde(default)]
    pub setup: Vec<StepDone>,
    #[serde(default)]
    pub histories: Vec<LoadHistory>,
    #[serde(default)]
    pub container_logs: Vec<ContainerLog>,
    #[serde(default)]
    pub pod_links: PodLinks,
    /// Whether the fault with each id has met a packet or a connection, as far as the network counts that.
    #[serde(default)]
    pub hits: BTreeMap<u64, bool>,
    /// The runs of earlier versions have this in place of `hits`: the ports on which a fault has hit no packet.
    #[serde(default)]
    pub unused_ports: Vec<u16>,
    #[serde(default)]
    pub roles: Vec<Role>,
    /// Whether the servers had dropped the first batches of the period before they were read.
    #[serde(default)]
    pub lacks_first_batches: bool,
    /// When the loads were stopped, if that was before the end.
    #[serde(default)]
    pub loads_ended_ms: Option<u64>,
    /// The requests of service accounts, also from the setup. Only a kept run has them here; [`requests_of`] reads those of a cluster.
    #[serde(default)]
    pub requests: Vec<ApiRequest>,
    /// What the operator of the scenario was still doing when the run gave up waiting for it.
    #[serde(default)]
    pub operator_unrest: Option<String>,
    /// The ends of an operator that is a command, except for the one at the end of the run.
    #[serde(default)]
    pub command_exits: Vec<CommandExit>,
    /// The lines that the programs of an account have printed around each of its faults, by the id of the fault.
    #[serde(default)]
    pub log_excerpts: BTreeMap<u64, Vec<LogLine>>,
    /// `None` unless the run has waited for it.
    #[serde(default)]
    pub recovery: Option<Recovery>,
    /// `NAMESPACE/NAME` of the pods whose clients closed their connections, because a stop took long.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub closed_connections: BTreeSet<String>,
}

const fn true_if_absent() -> bool {
    true
}

/// The end of one process of an operator that is a command.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CommandExit {
    pub started_ms: u64,
    pub at_ms: u64,
    /// Its exit status in words.
    pub status: String,
}

/// A line of a log.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LogLine {
    pub at_ms: u64,
    pub text: String,
}

/// A period in which a pod has fitted a pick, such as `primary`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Role {
    pub pick: String,
    /// `NAMESPACE/NAME`.
    pub pod: String,
    /// The first and the last time at which it was seen to fit.
    pub since_ms: u64,
    pub until_ms: u64,
}

impl Role {
    /// The short name of its pod. The role of a load has the name of a client instead, such as `new db-0 on n1`.
    pub fn short_pod(&self) -> &str {
        crate::spans::short(pod_in(&self.pod))
    }
}

/// The pod in the name of a client.
fn pod_in(client: &str) -> &str {
    let words: Vec<&str> = client.split(' ').collect();
    if let ["new", name, "on", ..] = words[..] { name } else { words[0] }
}

/// The name of the client that goes through the entrance of a load.
pub const APPLICATION: &str = "application";

/// The operations of a load with a model.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LoadHistory {
    pub load: String,
    pub model: consistency::Model,
    /// The time from which those of its entries count.
    pub began_ms: u64,
    /// `NAMESPACE/NAME` of the pods in which its clients ran. Empty if they had pods of their own.
    #[serde(default)]
    pub pods: BTreeSet<String>,
    /// The versions that servers have told its ready-made clients.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub versions: BTreeSet<String>,
    /// `None` if its clients had pods of their own and could not ask, and in the runs of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<Server>,
    /// They have a file of their own.
    #[serde(skip)]
    pub entries: Arc<[consistency::Entry]>,
}

impl LoadHistory {
    /// `NAMESPACE/NAME` of the pod in which an operation ran, unless its client had a pod of its own. A kept run stores only the
    /// name of the client, such as `db-0 #2` or `new db-0 on n1`.
    pub fn pod_of(&self, entry: &consistency::Entry) -> Option<&str> {
        let name = pod_in(entry.client.as_str()?);
        self.pods.iter().map(String::as_str).find(|pod| crate::spans::short(pod) == name)
    }

    /// The true time of an entry.
    pub fn time_ms(&self, entry: &consistency::Entry) -> u64 {
        self.began_ms + entry.time.unwrap_or(0) / 1_000_000
    }

    /// The file of the history in the directory of a run.
    pub fn file(&self) -> String {
        format!("data/history-{}.jsonl", self.load)
    }
}

/// The output of one run of a container.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ContainerLog {
    /// `NAMESPACE/NAME`.
    pub pod: String,
    pub container: String,
    pub node: String,
    pub since_ms: u64,
    /// The file that its first process has run last, if that was seen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    /// It has a file of its own, which is not read again.
    #[serde(skip)]
    pub text: Arc<[u8]>,
}

impl ContainerLog {
    /// The file of the log in the directory of a run, if it has this index among the logs.
    pub fn file(&self, index: usize) -> String {
        format!(
            "data/pods/{:03}-{}-{}.txt",
            index + 1,
            crate::spans::short(&self.pod).replace('/', "-"),
            self.container
        )
    }
}

/// A server has begun to lead.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Lead {
    pub at_ms: u64,
    pub server: u64,
    pub term: u64,
}

/// The main process of a container, whatever the log says about it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Process {
    /// `NAMESPACE/NAME`.
    pub pod: String,
    pub uid: u64,
    pub node: String,
    pub container: String,
    /// How often the container had been started in this pod before, if that is known.
    #[serde(default)]
    pub attempt: Option<u32>,
    pub since_ms: u64,
    pub until_ms: Option<u64>,
}

/// One change by a client of a load, or one run of its program.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    pub load: String,
    pub client: u32,
    pub at_ms: u64,
    pub took_ms: u64,
    pub is_done: bool,
    /// The id of the request; empty for a program.
    pub request: String,
}

/// A step that was carried out.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StepDone {
    /// The index of the step in the scenario.
    pub index: usize,
    pub at_ms: u64,
    pub took_ms: u64,
    /// The selectors of the step, with their results.
    pub resolved: Vec<String>,
    pub error: Option<String>,
    /// The end of what it has printed.
    #[serde(default)]
    pub output: String,
    /// The values of all picks, if it or an earlier step has resolved one again.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub picked: BTreeMap<String, String>,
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
        facts.end_processes_without_power();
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
    pub fn states_after(&self, matters: impl Fn(&Event) -> bool) -> Vec<(u64, State)> {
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

    /// A time as one word, for a column or a field that programs read: `+2.5s` or `-2.5s`.
    pub fn offset(&self, at_ms: u64) -> String {
        let sign = if at_ms < self.facts.began_ms { '-' } else { '+' };
        format!("{sign}{}", seconds(at_ms.abs_diff(self.facts.began_ms)))
    }

    /// A time as people read it in a sentence: `+2.5s`, or `2.5s before the start`.
    pub fn time(&self, at_ms: u64) -> String {
        let length = seconds(at_ms.abs_diff(self.facts.began_ms));
        if at_ms < self.facts.began_ms {
            format!("{length} {}", consistency::BEFORE_START)
        } else {
            format!("+{length}")
        }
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

/// A length of time to a tenth of a second: `2.5s`.
pub fn seconds(ms: u64) -> String {
    format!("{:.1}s", ms as f64 / 1_000.0)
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

impl Facts {
    /// A power loss freezes the processes of its node at once. Their death is recorded only after the volumes have stopped.
    fn end_processes_without_power(&mut self) {
        for fault in &self.faults {
            let FaultKind::PowerLoss { target } = &fault.kind else { continue };
            let node = target.to_string();
            for process in self.processes.iter_mut().filter(|one| one.node == node && one.since_ms <= fault.since_ms) {
                process.until_ms = Some(process.until_ms.unwrap_or(u64::MAX).min(fault.since_ms));
            }
        }
    }

    /// Ends a run at this time, or with its last batch. The time of a batch is an estimate, and may be a little late.
    pub fn end_at(&mut self, at_ms: u64) {
        self.ended_ms = self.commits.last().map_or(at_ms, |last_ms| at_ms.max(*last_ms));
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
        facts.end_processes_without_power();
        let ends: Vec<_> = facts.processes.iter().map(|process| process.until_ms).collect();
        assert_eq!(ends, [Some(5), Some(50), None, None]);
    }
}
