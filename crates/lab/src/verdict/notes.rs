//! The notes that limit the conclusion of a run.

use std::collections::BTreeMap;

use agent::volume::FUSE_FEATURE;
use console::print::some_names;
use domain::feature::Feature;
use domain::id::Key;
use domain::job::{Step, Verdict};
use domain::object::{Phase, Pod};
use domain::{Event, ObjectKind, Reason, State};
use local_cluster::record::DiskEffect;
use trace::facts::Trace;
use trace::spans::short;

use super::evidence::{Effect, faults};
use super::kills::{Killer, own_ends};
use crate::scenario::Scenario;

/// How many pods that are not ready are explained.
const EXPLAINED_MAX: usize = 5;

/// A sentence for each container that has ended without a fault, and has come back.
pub(crate) fn restarts(trace: &Trace) -> Vec<String> {
    let Some(recovery) = &trace.facts.recovery else { return Vec::new() };
    let mut ends = BTreeMap::<_, Vec<String>>::new();
    for (process, at_ms) in
        own_ends(&trace.facts).filter(|(one, _)| recovery.absent.iter().all(|pod| pod.pod != one.pod))
    {
        let how = Killer::of(trace, process).map_or("exited unexpectedly", Killer::words);
        ends.entry((short(&process.pod), &process.container, how)).or_default().push(trace.time(at_ms));
    }
    let sentence = |((pod, container, how), times)| {
        format!("container {container} of {pod} {how} at {}, and was started again", some_names(times))
    };
    ends.into_iter().map(sentence).collect()
}

/// A sentence for each pod that has not come back, and that a probe has killed.
pub(crate) fn probe_kills(trace: &Trace) -> Vec<String> {
    let sentence = |absent: &trace::recovery::AbsentPod| {
        let mut ends = own_ends(&trace.facts).filter(|(process, _)| process.pod == absent.pod);
        let killer =
            ends.find_map(|(process, _)| Killer::of(trace, process).filter(|killer| *killer != Killer::Memory))?;
        Some(format!(
            "a container of {} {}; that is the cause only if its log shows a start that needed more time",
            short(&absent.pod),
            killer.words()
        ))
    };
    trace.facts.recovery.iter().flat_map(|recovery| &recovery.absent).filter_map(sentence).collect()
}

/// A sentence about the first container that has ended without a fault, with the words of its agent, which name a failed probe.
pub(super) fn first_own_end(trace: &Trace) -> Option<String> {
    let (process, at_ms) = own_ends(&trace.facts).min_by_key(|(_, at_ms)| *at_ms)?;
    let (namespace, name) = process.pod.split_once('/')?;
    let messages = [at_ms, trace.facts.ended_ms]
        .map(|at_ms| Some(trace.state_at(at_ms).pods.get(&Key::new(namespace, name))?.status.message.clone()));
    let reason = messages.into_iter().flatten().find(|text| !text.as_str().is_empty()).map(|text| format!(": {text}"));
    let (container, pod, time) = (&process.container, short(&process.pod), trace.time(at_ms));
    Some(format!("container {container} of {pod} ended at {time} without a fault{}", reason.unwrap_or_default()))
}

/// The faults that did not take effect, the containers that have ended without one, and the pods that were not ready at the first
/// step, or when the run gave up.
pub(super) fn of_run(trace: &Trace, scenario: &Scenario, never_began: bool) -> Vec<String> {
    let refused = faults::of(scenario, trace)
        .into_iter()
        .filter(|fault| matches!(fault.effect, Effect::Refused | Effect::NoOperation));
    let mut notes: Vec<String> = refused.map(|fault| fault.sentence()).chain(restarts(trace)).collect();
    notes.extend(trace.facts.closed_connections.iter().map(|pod| {
        format!(
            "{} was still stopping after 30s, so its clients closed their connections, which may have held it up",
            short(pod)
        )
    }));
    let state = trace.state_at(if never_began { trace.facts.ended_ms } else { trace.facts.began_ms });
    if never_began {
        notes.extend(why_waiting(&state).take(EXPLAINED_MAX));
    } else {
        let names: Vec<String> = unready(&state).map(|key| short(&key.to_string()).to_owned()).collect();
        notes.extend(
            (!names.is_empty()).then(|| format!("these pods were not ready at the first step: {}", some_names(names))),
        );
    }
    notes
}

/// A sentence about the first file that has replaced another without a sync, before a power loss.
pub(crate) fn unsynced_rename(trace: &Trace) -> Option<String> {
    let rename = trace.facts.disks.iter().find_map(|event| match &event.effect {
        DiskEffect::Loss(loss) => loss.unsynced_rename.as_ref(),
        _ => None,
    })?;
    Some(format!(
        "`{rename}` came without a sync of that file; its data was kept this time, but ext4 can leave it full of zeros, as `experiment search --crash-states` shows"
    ))
}

/// The warning for a run whose volumes may have lost more than a real disk would.
pub(super) fn disk_caveat(trace: &Trace) -> Option<String> {
    let loss = trace.facts.disks.iter().find(|event| matches!(event.effect, DiskEffect::Loss(_)))?;
    let state = trace.state_at(loss.at_ms);
    state.nodes.values().find_map(|node| match Feature::parse(node.info.get(&FUSE_FEATURE.into())?.as_str()) {
        Feature::On(caveat) if !caveat.is_empty() => {
            Some(format!("a real disk may lose less, because on this machine {caveat}"))
        }
        _ => None,
    })
}

fn unready(state: &State) -> impl Iterator<Item = &Key> {
    state.pods.iter().filter(|(_, pod)| !pod.is_ready() && !pod.has_finished()).map(|(key, _)| key)
}

/// The words of `why` for each workload whose next pod is refused, for each pod that is not ready, and for each Job between its attempts.
pub(crate) fn why_waiting(state: &State) -> impl Iterator<Item = String> {
    let pods = unready(state).filter_map(|key| domain::explain(state, ObjectKind::Pod, key));
    let jobs = state.keys(ObjectKind::Job, None).filter_map(|key| domain::explain(state, ObjectKind::Job, &key));
    let retrying = jobs.filter(|why| why.reason == Reason::WaitsToMakePod);
    refused_pods(state).chain(pods.chain(retrying).map(|one| one.sentence))
}

/// The words of `why` for each workload whose next pod admission refuses.
pub(crate) fn refused_pods(state: &State) -> impl Iterator<Item = String> {
    let kinds = [ObjectKind::StatefulSet, ObjectKind::Deployment, ObjectKind::DaemonSet, ObjectKind::Job];
    let all = kinds
        .into_iter()
        .flat_map(move |kind| state.keys(kind, None).filter_map(move |key| domain::explain(state, kind, &key)));
    all.filter(|why| why.reason == Reason::PodNotAdmitted).map(|why| why.sentence)
}

/// A sentence about a Job or a pod without an owner that has failed. The log has it even if it was deleted at once.
pub(crate) fn failed_job(trace: &Trace) -> Option<String> {
    let batches = trace.batches().enumerate();
    let mut events = batches.flat_map(|(index, (_, batch))| batch.events.iter().map(move |event| (index, event)));
    // An installation does not wait for the end of a pod, so that may precede the run.
    failed_bare_pod(&trace.log.start, |_| true).or_else(|| {
        events.find_map(|(index, event)| match event {
            Event::RunAdvanced { workload, step: Step::Decided { verdict }, .. }
                if *verdict != Verdict::CompletionsReached =>
            {
                let before = trace.state_after(index);
                let is_owned = before.meta(ObjectKind::Job, workload).is_some_and(|job| !job.owners().is_empty());
                (!is_owned).then(|| format!("job {} has failed, because {}", workload.name, verdict.meaning()))
            }
            Event::PodReported { status, .. } if status.phase == Phase::Failed => {
                failed_bare_pod(&trace.state_after(index + 1), |_| true)
            }
            _ => None,
        })
    })
}

/// A sentence about a pod without an owner that has failed, among those that `counts` accepts.
pub(crate) fn failed_bare_pod(state: &State, counts: impl Fn(&Key) -> bool) -> Option<String> {
    let has_failed = |pod: &Pod| {
        pod.has_finished()
            && pod.status.phase == Phase::Failed
            && pod.meta.owners().is_empty()
            && pod.deletion.is_none()
    };
    let (key, pod) = state.pods.iter().find(|(key, pod)| has_failed(pod) && counts(key))?;
    Some(format!("pod {} has failed: {}", key.name, pod.status.message))
}
