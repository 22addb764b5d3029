//! The state of the programs when a run stopped waiting for their recovery.

use serde::{Deserialize, Serialize};

/// Everything that was not back then.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Recovery {
    /// The time from the end of the faults to this observation.
    pub took_ms: u64,
    /// How many pods were back.
    pub pods_back: usize,
    pub absent: Vec<AbsentPod>,
    /// `NAMESPACE/NAME` of the pods that were not waited for: they need not be ready, or are gone without a successor.
    pub exempt: Vec<String>,
    /// The loads that had no write acknowledged since the waiting began, or since a restart.
    pub stalled_loads: Vec<String>,
    /// The time since the waiting began, a pod came back, or a restarted one showed progress while a load was stalled.
    pub quiet_ms: u64,
    /// What else keeps the programs from being settled, if the scenario asks for that.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unsettled: Vec<Unsettled>,
}

/// A reason why the programs of a cluster are not settled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Unsettled {
    /// Such as `sts/db has 2 of 3 ready pods`.
    pub sentence: String,
    /// Whether it is work that ends by itself, such as a Job.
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
    /// The container that keeps it away. The following fields are about that one.
    pub container: String,
    /// How many of its attempts have ended, of those that began after the faults.
    pub failed_starts: usize,
    /// How long after the faults, or after the return of another pod, the last of them began.
    pub failing_ms: u64,
    /// The time since its last start, back-off, or new line in its log.
    pub quiet_ms: u64,
    pub exit_code: Option<i32>,
    pub last_lines: Vec<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Absence {
    /// It waits for the cluster: it has no node or no image, is held, is being deleted, or is being stopped for a restart.
    Waiting,
    /// Its startup probe has not succeeded yet, or it has only just begun.
    Starting,
    BackingOff,
    #[default]
    NotReady,
    /// It is ready, but its clients get no answer.
    Silent,
    /// It is ready and answers reads, but gets no new writes.
    Behind,
}
