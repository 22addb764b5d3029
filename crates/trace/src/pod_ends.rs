//! Finds in the log why pods were deleted, and how their containers ended.

use std::collections::{BTreeMap, BTreeSet};

use domain::id::Key;
use domain::object::{ContainerStatus, PodStatus};
use domain::{Batch, Event, ObjectKind};
use timeline::facts::Process;
use timeline::log::{Deletion, Killer, ProcessEnd};
use timeline::spans::{caller_in_words, object_name};

use crate::Trace;
use crate::step_writes::requested_object;

/// Each map is by the uid of a pod.
#[derive(Debug, Default)]
pub(crate) struct PodEnds {
    pub(crate) deletions: BTreeMap<u64, Deletion>,
    /// The reports of its node, each with its time.
    reports: BTreeMap<u64, Vec<(u64, PodStatus)>>,
    killed_in_stop: BTreeSet<u64>,
}

impl PodEnds {
    pub(crate) fn new(trace: &Trace) -> Self {
        let mut ends = Self::default();
        for (at_ms, batch) in trace.batches() {
            for (index, event) in batch.events.iter().enumerate() {
                let (pod, uid, cause) = match event {
                    Event::PodReported { uid, status, .. } => {
                        ends.reports.entry(uid.0).or_default().push((at_ms, status.clone()));
                        continue;
                    }
                    Event::PodNoticed { uid, notice, .. } if notice.is_kill() => {
                        ends.killed_in_stop.insert(uid.0);
                        continue;
                    }
                    Event::PodDeletionRequested { pod, uid, .. } => (pod, uid, deletion_of(pod, batch, index)),
                    Event::PodRemoved { pod, uid, cause } | Event::PodEnded { pod, uid, cause }
                        if cause.is_assertion() =>
                    {
                        (pod, uid, "its pod had been declared dead".to_owned())
                    }
                    _ => continue,
                };
                ends.deletions.entry(uid.0).or_insert(Deletion { pod: pod.clone(), at_ms, cause });
            }
        }
        ends
    }

    pub(crate) fn end_of(&self, process: &Process) -> ProcessEnd {
        let reports = self.reports.get(&process.uid).map_or(&[][..], Vec::as_slice);
        let exit = reports.iter().find_map(|(_, pod)| Some((pod, status_after(process, pod)?)));
        // The message of a failed probe stays until that probe succeeds.
        let failed_probe = |until_ms: u64| {
            let before_end = || reports.iter().rfind(|(at_ms, _)| *at_ms <= until_ms).map(|(_, pod)| pod);
            let message = exit.map(|(pod, _)| pod).or_else(before_end)?.message.as_str();
            let has_failed = |probe: &str| message.contains(&format!("{probe} probe of {} fails", process.container));
            let probes = [("liveness", Killer::LivenessProbe), ("startup", Killer::StartupProbe)];
            probes.into_iter().find_map(|(probe, killer)| has_failed(probe).then_some(killer))
        };
        let is_out_of_memory = exit.is_some_and(|(_, status)| status.was_out_of_memory);
        ProcessEnd {
            killer: if is_out_of_memory { Some(Killer::Memory) } else { process.until_ms.and_then(failed_probe) },
            was_killed_in_stop: self.killed_in_stop.contains(&process.uid),
            exit_code: exit.and_then(|(_, status)| status.last_exit),
            message: exit.map(|(_, status)| status.exit_message.to_string()).unwrap_or_default(),
            pod_message: exit.map(|(pod, _)| pod.message.to_string()).unwrap_or_default(),
        }
    }
}

/// The status of the process's container, if this report has the exit of that process.
fn status_after<'a>(process: &Process, pod: &'a PodStatus) -> Option<&'a ContainerStatus> {
    let attempt = process.attempt?;
    pod.init_containers.iter().chain(&pod.containers).find(|status| {
        status.name.as_str() == process.container
            && status.last_exit.is_some()
            && status.restart_count == attempt + u32::from(status.is_running)
    })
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
