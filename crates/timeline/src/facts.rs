//! The facts of a run that no object shows: steps, faults, processes, and the operations of clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fault_hooks::ApiRequest;
use faults::{DiskEvent, Fault, PodLinks};
use serde::{Deserialize, Serialize};

use crate::recovery::Recovery;
use crate::server::Server;

/// All times are true times in milliseconds: since 1970, or since the beginning of a simulation.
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
    /// The requests of service accounts, also from the setup.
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

/// A length of time to a tenth of a second: `2.5s`.
pub fn seconds(ms: u64) -> String {
    format!("{:.1}s", ms as f64 / 1_000.0)
}

impl Facts {
    /// A time as one word, for a column or a field that programs read: `+2.5s` or `-2.5s`.
    pub fn offset(&self, at_ms: u64) -> String {
        let sign = if at_ms < self.began_ms { '-' } else { '+' };
        format!("{sign}{}", seconds(at_ms.abs_diff(self.began_ms)))
    }

    /// A time as people read it in a sentence: `+2.5s`, or `2.5s before the start`.
    pub fn time(&self, at_ms: u64) -> String {
        let length = seconds(at_ms.abs_diff(self.began_ms));
        if at_ms < self.began_ms { format!("{length} {}", consistency::BEFORE_START) } else { format!("+{length}") }
    }

    /// Ends a run at this time, or with its last batch. The time of a batch is an estimate, and may be a little late.
    pub fn end_at(&mut self, at_ms: u64) {
        self.ended_ms = self.commits.last().map_or(at_ms, |last_ms| at_ms.max(*last_ms));
    }
}
