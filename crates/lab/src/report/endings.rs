//! Why each container has ended: by a fault, with its pod, or by itself.

use std::collections::BTreeMap;

use domain::id::Key;
use domain::object::PodStatus;
use domain::{Batch, Event, ObjectKind};
use serde::Serialize;
use trace::facts::{Process, Trace};
use trace::spans::{caller_in_words, is_of_user, object_name, short};

use super::relative;
use super::secrets::Secrets;
use crate::verdict::kills::{APART_MS_MAX, has_killed, status_after};
use crate::verdict::step_writes::requested_object;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Ending {
    pub(super) pod: String,
    pub(super) container: String,
    pub(super) node: String,
    pub(super) since_ms: i64,
    pub(super) at_ms: i64,
    pub(super) reason: String,
}

/// What the log has about one pod.
#[derive(Default)]
struct Logged<'a> {
    reports: Vec<&'a PodStatus>,
    /// When its deletion began, and who asked for that.
    deletion: Option<(u64, String)>,
}

pub(super) fn of(trace: &Trace, secrets: &Secrets) -> Vec<Ending> {
    let mut pods = BTreeMap::<u64, Logged<'_>>::new();
    for (at_ms, batch) in trace.batches() {
        for (index, event) in batch.events.iter().enumerate() {
            let (uid, deletion) = match event {
                Event::PodReported { uid, status, .. } => {
                    pods.entry(uid.0).or_default().reports.push(status);
                    continue;
                }
                Event::PodDeletionRequested { pod, uid, .. } => (uid, deletion_of(pod, batch, index)),
                Event::PodRemoved { uid, cause, .. } | Event::PodEnded { uid, cause, .. } if cause.is_assertion() => {
                    (uid, "its pod had been declared dead".to_owned())
                }
                _ => continue,
            };
            pods.entry(uid.0).or_default().deletion.get_or_insert((at_ms, deletion));
        }
    }
    let ending = |process: &Process| {
        let at_ms =
            process.until_ms.filter(|at_ms| *at_ms <= trace.facts.ended_ms && is_of_user(&process.container))?;
        let logged = pods.get(&process.uid);
        let fault = trace.facts.faults.iter().rev().find(|fault| has_killed(fault, process, at_ms));
        let deletion =
            logged.and_then(|pod| pod.deletion.as_ref()).filter(|(since_ms, _)| *since_ms <= at_ms + APART_MS_MAX);
        let cause = fault.map(|fault| format!("a fault ({})", fault.kind)).or_else(|| Some(deletion?.1.clone()));
        let exit = logged.and_then(|pod| exit(process, &pod.reports, cause.is_none()));
        let parts: Vec<String> = cause.into_iter().chain(exit).collect();
        Some(Ending {
            pod: short(&process.pod).to_owned(),
            container: process.container.clone(),
            node: process.node.clone(),
            since_ms: relative(trace, process.since_ms),
            at_ms: relative(trace, at_ms),
            reason: if parts.is_empty() {
                "its node has not reported why".to_owned()
            } else {
                secrets.hide(&parts.join("; "))
            },
        })
    };
    trace.facts.processes.iter().filter_map(ending).collect()
}

/// A sentence that names the author of the deletion at `index`. The log does not say which of its planners Holdfast has used.
fn deletion_of(pod: &Key, batch: &Batch, index: usize) -> String {
    let caller = caller_in_words(batch.caller.as_str());
    match requested_object(batch).filter(|_| batch.decided_by(index) == domain::event::USER) {
        Some((ObjectKind::Pod, key)) if key == *pod => format!("{caller} deleted its pod"),
        Some((kind, key)) => format!("{caller} deleted its pod, by a request about {}", object_name(kind, &key)),
        None => "Holdfast deleted its pod".to_owned(),
    }
}

/// The exit of a process as its agent has reported it. The message of the pod names a probe that has failed.
fn exit(process: &Process, reports: &[&PodStatus], with_message: bool) -> Option<String> {
    let (pod, status) = reports.iter().find_map(|pod| Some((pod, status_after(process, pod)?)))?;
    let mut text = format!("exit code {}", status.last_exit?);
    if status.was_out_of_memory {
        text += ", out of memory";
    }
    if let Some(line) = status.exit_message.as_str().trim().lines().next_back() {
        text += &format!(", with the message {line:?}");
    }
    if with_message && !pod.message.as_str().is_empty() {
        text += &format!(" (the pod then said: {})", pod.message);
    }
    Some(text)
}
