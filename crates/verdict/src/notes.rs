//! The notes that limit the conclusion of a run.

use std::collections::BTreeMap;

use ::faults::DiskEffect;
use console::print::some_names;
use scenario::Scenario;
use timeline::log::Killer;
use timeline::spans::short;
use timeline::{Key, Pod, Timeline};

use super::evidence::{Effect, faults};
use super::kills::own_ends;

/// How many pods that are not ready are explained.
const EXPLAINED_MAX: usize = 5;

/// A sentence for each container that has ended without a fault, and has come back.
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

/// A sentence for each pod that has not come back, and that a probe has killed.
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

/// A sentence about the first container that has ended without a fault, with the words of its agent, which name a failed probe.
pub(crate) fn first_own_end(timeline: &Timeline) -> Option<String> {
    let (process, at_ms) = own_ends(&timeline.facts).min_by_key(|(_, at_ms)| *at_ms)?;
    let (namespace, name) = process.pod.split_once('/')?;
    let messages = [at_ms, timeline.facts.ended_ms]
        .map(|at_ms| Some(timeline.objects_at(at_ms).pod(&Key::new(namespace, name))?.status.message));
    let reason = messages.into_iter().flatten().find(|text| !text.is_empty()).map(|text| format!(": {text}"));
    let (container, pod, time) = (&process.container, short(&process.pod), timeline.time(at_ms));
    Some(format!("container {container} of {pod} ended at {time} without a fault{}", reason.unwrap_or_default()))
}

/// The faults that did not take effect, the containers that have ended without one, and the pods that were not ready at the first
/// step, or when the run gave up.
pub(crate) fn of_run(timeline: &Timeline, scenario: &Scenario) -> Vec<String> {
    let refused = faults::of(scenario, timeline)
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

/// A sentence about the first file that has replaced another without a sync, before a power loss.
pub fn unsynced_rename(timeline: &Timeline) -> Option<String> {
    let rename = timeline.facts.disks.iter().find_map(|event| match &event.effect {
        DiskEffect::Loss(loss) => loss.unsynced_rename.as_ref(),
        _ => None,
    })?;
    Some(format!(
        "`{rename}` came without a sync of that file; its data was kept this time, but ext4 can leave it full of zeros, as `experiment search --crash-states` shows"
    ))
}

/// A sentence about the first failed Job or pod that has no owner. Such a pod may have failed before the run, because an
/// installation does not wait for it.
pub fn failed_job(timeline: &Timeline) -> Option<String> {
    let pod = timeline.pod_versions().find_map(|(at_ms, pod)| Some((at_ms, failure_of_bare_pod(&pod)?)));
    pod.into_iter().chain(timeline.log().failed_job()).min_by_key(|(at_ms, _)| *at_ms).map(|(_, sentence)| sentence)
}

/// A sentence about a pod, if it has no owner and has failed.
pub fn failure_of_bare_pod(pod: &Pod) -> Option<String> {
    let has_failed = pod.has_finished() && pod.status.phase == "Failed" && !pod.is_terminating();
    (has_failed && pod.metadata.owner_references.is_empty())
        .then(|| format!("pod {} has failed: {}", pod.key.name, pod.status.message))
}
