//! Caveats that are printed with the conclusion of a run.

use std::collections::{BTreeMap, BTreeSet};

use ::faults::DiskEffect;
use console::print::some_names;
use scenario::Scenario;
use timeline::log::Killer;
use timeline::spans::short;
use timeline::{Key, Pod, Timeline};

use super::evidence::{Effect, faults};
use super::kills::own_ends;

/// The maximum number of unready pods that the notes explain.
const EXPLAINED_MAX: usize = 5;

/// Returns a sentence for each container that has ended without a fault, and has come back.
pub fn restarts(timeline: &Timeline) -> Vec<String> {
    let Some(recovery) = &timeline.facts.recovery else { return Vec::new() };
    let mut ends = BTreeMap::<_, Vec<String>>::new();
    for (process, at_ms) in
        own_ends(&timeline.facts).filter(|(one, _)| recovery.absent.iter().all(|pod| pod.pod != one.pod))
    {
        let how = timeline.log().end_of(process).killer.map_or("exited unexpectedly", Killer::words);
        ends.entry((short(&process.pod), &process.container, how)).or_default().push(timeline.time(at_ms));
    }
    let sentence = |((pod, container, how), times)| {
        format!("container {container} of {pod} {how} at {}, and was started again", some_names(times))
    };
    ends.into_iter().map(sentence).collect()
}

/// Returns a sentence for each pod that has not come back, and that a probe has killed.
pub fn probe_kills(timeline: &Timeline) -> Vec<String> {
    let sentence = |absent: &timeline::recovery::AbsentPod| {
        let mut ends = own_ends(&timeline.facts).filter(|(process, _)| process.pod == absent.pod);
        let killer = ends.find_map(|(process, _)| {
            timeline.log().end_of(process).killer.filter(|killer| *killer != Killer::Memory)
        })?;
        Some(format!(
            "a container of {} {}; that is the cause only if its log shows a start that needed more time",
            short(&absent.pod),
            killer.words()
        ))
    };
    timeline.facts.recovery.iter().flat_map(|recovery| &recovery.absent).filter_map(sentence).collect()
}

/// Describes the first container that exited without a fault. The text quotes the pod's status message, which names any failed probe.
pub(crate) fn first_own_end(timeline: &Timeline) -> Option<String> {
    let (process, at_ms) = own_ends(&timeline.facts).min_by_key(|(_, at_ms)| *at_ms)?;
    let (namespace, name) = process.pod.split_once('/')?;
    let messages = [at_ms, timeline.facts.ended_ms]
        .map(|at_ms| Some(timeline.objects_at(at_ms).pod(&Key::new(namespace, name))?.status.message));
    let reason = messages.into_iter().flatten().find(|text| !text.is_empty()).map(|text| format!(": {text}"));
    let (container, pod, time) = (&process.container, short(&process.pod), timeline.time(at_ms));
    Some(format!("container {container} of {pod} ended at {time} without a fault{}", reason.unwrap_or_default()))
}

/// Returns the notes of a run: faults without an effect, containers that exited by themselves, and pods that were not ready at the
/// start or at the end.
pub(crate) fn of_run(timeline: &Timeline, scenario: &Scenario) -> Vec<String> {
    let refused = faults::collect(scenario, timeline)
        .into_iter()
        .filter(|fault| matches!(fault.effect, Effect::Refused | Effect::NoOperation));
    let mut notes: Vec<String> = refused.map(|fault| fault.sentence()).chain(restarts(timeline)).collect();
    notes.extend(timeline.facts.closed_connections.iter().map(|pod| {
        format!(
            "{} was still stopping after 30s, so its clients closed their connections, which may have held it up",
            short(pod)
        )
    }));
    if timeline.never_began {
        notes.extend(timeline.last_objects().why_waiting().into_iter().take(EXPLAINED_MAX));
    } else {
        let pods = timeline.first_objects().pods();
        let names: Vec<String> =
            pods.iter().filter(|pod| !pod.is_ready() && !pod.has_finished()).map(Pod::short_name).collect();
        notes.extend(
            (!names.is_empty()).then(|| format!("these pods were not ready at the first step: {}", some_names(names))),
        );
    }
    notes
}

/// Describes the first file that was renamed over another without being synced before a power loss.
pub fn unsynced_rename(timeline: &Timeline) -> Option<String> {
    let rename = timeline.facts.disks.iter().find_map(|event| match &event.effect {
        DiskEffect::Loss(loss) => loss.unsynced_rename.as_ref(),
        _ => None,
    })?;
    Some(format!(
        "`{rename}` came without a sync of that file; its data was kept this time, but ext4 can leave it full of zeros, as `experiment search --crash-states` shows"
    ))
}

/// Describes the first failed Job or pod that has no owner. Such a pod may have failed before the run, because an installation does
/// not wait for it.
pub fn failed_job(timeline: &Timeline) -> Option<String> {
    // Only the first failed version of a pod counts, because the pod of a Job may become an orphan later.
    let mut failed = BTreeSet::new();
    let mut failures =
        timeline.pod_versions().filter(|(_, pod)| pod.status.phase == "Failed" && failed.insert(pod.uid));
    let pod = failures.find_map(|(at_ms, pod)| Some((at_ms, failure_of_bare_pod(&pod)?)));
    pod.into_iter().chain(timeline.log().failed_job()).min_by_key(|(at_ms, _)| *at_ms).map(|(_, sentence)| sentence)
}

/// Describes a pod, if it has no owner and has failed.
pub fn failure_of_bare_pod(pod: &Pod) -> Option<String> {
    let has_failed = pod.has_finished() && pod.status.phase == "Failed" && !pod.is_terminating();
    (has_failed && pod.metadata.owner_references.is_empty())
        .then(|| format!("pod {} has failed: {}", pod.key.name, pod.status.message))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use api::v1;
    use timeline::log::MemoryLog;
    use timeline::{ObjectList, Snapshot};

    use super::*;

    #[test]
    fn a_pod_counts_only_if_it_had_no_owner_when_it_failed() {
        let snapshot = |(phase, is_owned): (&str, bool)| {
            let owner_references = Vec::from_iter(is_owned.then(v1::OwnerReference::default));
            let pod = v1::Pod {
                metadata: Some(v1::ObjectMeta { name: "hook".into(), owner_references, ..Default::default() }),
                spec: Some(v1::PodSpec { restart_policy: "Never".into(), ..Default::default() }),
                status: Some(v1::PodStatus { phase: phase.into(), ..Default::default() }),
                ..Default::default()
            };
            Arc::new(ObjectList(vec![(1, pod.into())])) as Snapshot
        };
        for (versions, counts) in
            [([("Running", true), ("Failed", false)], true), ([("Failed", true), ("Failed", false)], false)]
        {
            let log = MemoryLog { snapshots: (0..).zip(versions.map(snapshot)).collect(), ..MemoryLog::default() };
            let timeline = Timeline { log: Some(Arc::new(log)), ..Timeline::default() };
            assert_eq!(failed_job(&timeline).is_some(), counts, "{versions:?}");
        }
    }
}
