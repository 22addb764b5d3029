//! The state of the pods and loads at the moment when a run stopped waiting for them to recover.

use serde::{Deserialize, Serialize};

/// The last observation made while waiting for recovery: the pods and loads that had not recovered yet.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Recovery {
    /// The time from the end of the faults to this observation.
    pub took_ms: u64,
    /// How many pods were back.
    pub pods_back: usize,
    pub absent: Vec<AbsentPod>,
    /// The pods, as `NAMESPACE/NAME`, that the recovery did not wait for. They need not be ready, or are gone without a
    /// replacement.
    pub exempt: Vec<String>,
    /// The loads that had no write acknowledged since the waiting began, or since a restart.
    pub stalled_loads: Vec<String>,
    /// The time since the last progress: the start of the wait, the return of a pod, or a new log line of a restarted pod while a
    /// load was stalled.
    pub quiet_ms: u64,
    /// Further reasons why the programs are not settled. Empty unless the scenario has `recovery: settled`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unsettled: Vec<Unsettled>,
}

/// A reason why the programs of a cluster are not settled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Unsettled {
    /// Such as `sts/db has 2 of 3 ready pods`.
    pub sentence: String,
    /// Whether the reason is work that will end by itself, such as a Job.
    pub is_progress: bool,
}

/// A pod that should run, and is not back.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AbsentPod {
    /// `NAMESPACE/NAME`.
    pub pod: String,
    pub absence: Absence,
    /// The column `STATUS` of `get pods`.
    pub status: String,
    /// The container that keeps the pod from being ready. The following fields describe this container.
    pub container: String,
    /// How often the container has started and exited since the faults ended.
    pub failed_starts: usize,
    /// The time from the end of the faults, or from the return of another pod, to the beginning of the last failed start.
    pub failing_ms: u64,
    /// The time since the container last started, backed off, or printed a new line.
    pub quiet_ms: u64,
    pub exit_code: Option<i32>,
    pub last_lines: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Absence {
    /// The pod waits for the cluster: it has no node or no image, is held, is terminating, or is being stopped for a restart.
    Waiting,
    /// The container has only just started, or its startup probe has not succeeded yet.
    Starting,
    BackingOff,
    #[default]
    NotReady,
    /// The pod is ready, but its clients get no response.
    Silent,
    /// The pod is ready and serves reads, but receives no new writes.
    Behind,
}
