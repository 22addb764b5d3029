//! The facts of a run that no object shows: steps, faults, processes, and the operations of clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use fault_hooks::ApiRequest;
use faults::{DiskEvent, Fault, PodLinks};
use serde::{Deserialize, Serialize};

use crate::recovery::Recovery;
use crate::server::Server;

/// The facts of a run that no object shows. Times are in milliseconds on the machine's clock: since 1970, or since the start of a
/// simulation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Facts {
    /// When the first step was due. Times such as `+10s` count from here.
    pub began_ms: u64,
    pub ended_ms: u64,
    /// When each batch of the log was committed.
    pub commits: Vec<u64>,
    /// The faults of the run. Here, `until_ms` is the time at which a fault really ended.
    pub faults: Vec<Fault>,
    /// The effects of faults on volumes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disks: Vec<DiskEvent>,
    /// Whether the run comes from an older release that did not record the operations that volumes rejected. If so, that release's
    /// rules for fault evidence apply.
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
    /// Maps the ID of each network fault to whether it hit a packet or a connection. A fault whose hits were not counted has no entry.
    #[serde(default)]
    pub hits: BTreeMap<u64, bool>,
    /// The ports on which a fault hit no packet. Only runs of earlier releases have this field, in place of `hits`.
    #[serde(default)]
    pub unused_ports: Vec<u16>,
    #[serde(default)]
    pub roles: Vec<Role>,
    /// Whether the log lacks the start of the run, because the servers had already dropped those batches.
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
    /// The exits of an operator that runs as a local command. Its exit at the end of the run is not listed.
    #[serde(default)]
    pub command_exits: Vec<CommandExit>,
    /// Maps the ID of each service account fault to the log lines that the account's programs printed around the time of the fault.
    #[serde(default)]
    pub log_excerpts: BTreeMap<u64, Vec<LogLine>>,
    /// The state of the pods and loads after the faults. `None` if the run did not wait for a recovery.
    #[serde(default)]
    pub recovery: Option<Recovery>,
    /// The pods, as `NAMESPACE/NAME`, whose clients disconnected so that a slow shutdown could finish.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub closed_connections: BTreeSet<String>,
    /// The periods in which Holdfast could not reach a user's Kubernetes. Failed operations in them say nothing about the database.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disconnections: Vec<crate::spans::Span>,
}

const fn true_if_absent() -> bool {
    true
}

/// One exit of an operator that runs as a local command.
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

/// A period in which a pod matched a pick (a named pod selection in the scenario), such as `primary`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Role {
    pub pick: String,
    /// `NAMESPACE/NAME`.
    pub pod: String,
    /// The first time at which the pod was seen to match. `until_ms` is the last.
    pub since_ms: u64,
    pub until_ms: u64,
}

impl Role {
    /// Returns the short name of the pod. For the role of a load, it is taken from the name of the client, such as `new db-0 on n1`.
    pub fn short_pod(&self) -> &str {
        crate::spans::short(pod_in(&self.pod))
    }
}

/// Extracts the pod name from a client name such as `db-0 #2` or `new db-0 on n1`.
fn pod_in(client: &str) -> &str {
    let words: Vec<&str> = client.split(' ').collect();
    if let ["new", name, "on", ..] = words[..] { name } else { words[0] }
}

/// The name of the client that connects through the load's application endpoint.
pub const APPLICATION: &str = "application";

/// The client history of a load that has a consistency model.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LoadHistory {
    pub load: String,
    pub model: consistency::Model,
    /// The origin of the times in `entries`.
    pub began_ms: u64,
    /// `NAMESPACE/NAME` of the pods in which its clients ran. Empty if they had pods of their own.
    #[serde(default)]
    pub pods: BTreeSet<String>,
    /// The server versions that the ready-made clients have seen.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub versions: BTreeSet<String>,
    /// The durability settings of the server. `None` if the clients could not ask for them, and in runs of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<Server>,
    /// The lines of the history. They are stored in a separate file.
    #[serde(skip)]
    pub entries: Arc<[consistency::Entry]>,
}

impl LoadHistory {
    /// Returns `NAMESPACE/NAME` of the pod in which an operation ran, or `None` if its client had its own pod.
    ///
    /// The pod is parsed from the client's name, such as `db-0 #2`, because a kept run stores nothing else.
    pub fn pod_of(&self, entry: &consistency::Entry) -> Option<&str> {
        let name = pod_in(entry.client.as_str()?);
        self.pods.iter().map(String::as_str).find(|pod| crate::spans::short(pod) == name)
    }

    /// Returns the time of an entry on the machine's clock.
    pub fn time_ms(&self, entry: &consistency::Entry) -> u64 {
        self.began_ms + entry.time.unwrap_or(0) / 1_000_000
    }

    /// Returns the file of the history in the directory of a run.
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
    /// The executable that the container's first process ran last, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<String>,
    /// The log itself. It is stored in a separate file, and is empty when a kept run is read.
    #[serde(skip)]
    pub text: Arc<[u8]>,
}

impl ContainerLog {
    /// Returns the path of this log in the directory of a run. `index` is its position in `container_logs`.
    pub fn file(&self, index: usize) -> String {
        format!(
            "data/pods/{:03}-{}-{}.txt",
            index + 1,
            crate::spans::short(&self.pod).replace('/', "-"),
            self.container
        )
    }
}

/// The moment at which a server became the leader.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Lead {
    pub at_ms: u64,
    pub server: u64,
    pub term: u64,
}

/// The main process of a container, as observed on its node. The control plane may not know of it.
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

/// One write by a client of a load, or one run of the load's program.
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

/// A step that was executed.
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
    /// The last part of the step's output.
    #[serde(default)]
    pub output: String,
    /// The values of all picks at this step. Empty unless this step or an earlier one resolved a pick again.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub picked: BTreeMap<String, String>,
}

/// Formats a duration to a tenth of a second: `2.5s`.
pub fn seconds(ms: u64) -> String {
    format!("{:.1}s", ms as f64 / 1_000.0)
}

impl Facts {
    /// Formats a time as one word, for a column or a machine-readable field: `+2.5s` or `-2.5s`.
    pub fn offset(&self, at_ms: u64) -> String {
        let sign = if at_ms < self.began_ms { '-' } else { '+' };
        format!("{sign}{}", seconds(at_ms.abs_diff(self.began_ms)))
    }

    /// Formats a time for use in a sentence: `+2.5s`, or `2.5s before the start`.
    pub fn time(&self, at_ms: u64) -> String {
        let length = seconds(at_ms.abs_diff(self.began_ms));
        if at_ms < self.began_ms { format!("{length} {}", consistency::BEFORE_START) } else { format!("+{length}") }
    }

    /// Sets the end of the run to `at_ms`, or to the time of the last commit if that is later. Commit times are estimates.
    pub fn end_at(&mut self, at_ms: u64) {
        self.ended_ms = self.commits.last().map_or(at_ms, |last_ms| at_ms.max(*last_ms));
    }
}
