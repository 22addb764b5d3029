//! Why each container has ended: by a fault, with its pod, or by itself.

use serde::Serialize;
use timeline::Timeline;
use timeline::facts::Process;
use timeline::log::{Killer, ProcessEnd};
use timeline::spans::{is_of_user, short};
use verdict::kills::{APART_MS_MAX, has_killed};

use super::relative;
use super::secrets::Secrets;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Ending {
    pub(crate) pod: String,
    pub(crate) container: String,
    pub(crate) node: String,
    pub(crate) since_ms: i64,
    pub(crate) at_ms: i64,
    pub(crate) reason: String,
}

pub(crate) fn collect(timeline: &Timeline, secrets: &Secrets) -> Vec<Ending> {
    let ending = |process: &Process| {
        let at_ms =
            process.until_ms.filter(|at_ms| *at_ms <= timeline.facts.ended_ms && is_of_user(&process.container))?;
        let fault = timeline.facts.faults.iter().rev().find(|fault| has_killed(fault, process, at_ms));
        let deletion = timeline.log().deletions().get(&process.uid).filter(|one| one.at_ms <= at_ms + APART_MS_MAX);
        let cause = fault.map(|fault| format!("a fault ({})", fault.kind)).or_else(|| Some(deletion?.cause.clone()));
        let exit = describe_exit(&timeline.log().end_of(process), cause.is_none());
        let parts: Vec<String> = cause.into_iter().chain(exit).collect();
        Some(Ending {
            pod: short(&process.pod).to_owned(),
            container: process.container.clone(),
            node: process.node.clone(),
            since_ms: relative(timeline, process.since_ms),
            at_ms: relative(timeline, at_ms),
            reason: if parts.is_empty() {
                "its node has not reported why".to_owned()
            } else {
                secrets.hide(&parts.join("; "))
            },
        })
    };
    timeline.facts.processes.iter().filter_map(ending).collect()
}

/// Returns the exit of a process as its node has reported it.
fn describe_exit(end: &ProcessEnd, with_pod_message: bool) -> Option<String> {
    let mut text = format!("exit code {}", end.exit_code?);
    if end.killer == Some(Killer::Memory) {
        text += ", out of memory";
    }
    if let Some(line) = end.message.trim().lines().next_back() {
        text += &format!(", with the message {line:?}");
    }
    if with_pod_message && !end.pod_message.is_empty() {
        text += &format!(" (the pod then said: {})", end.pod_message);
    }
    Some(text)
}
