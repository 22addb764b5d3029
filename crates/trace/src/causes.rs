//! Names the rules of Kubernetes that have shaped a run: the stops that waited, and the reasons why a pod did not come back.

use std::collections::{BTreeMap, BTreeSet};

use agent::volume::FUSE_FEATURE;
use console::print::some_names;
use domain::feature::Feature;
use domain::id::Key;
use domain::notice::PodNotice;
use domain::object::{CRASHING, Pod};
use domain::spec::{LocalSource, PodManagement};
use domain::workload::WorkloadKind;
use domain::{Event, ObjectKind, Reason, State};
use faults::DiskEffect;
use timeline::facts::seconds;
use timeline::spans::short;

use crate::Trace;

/// A shorter back-off is not worth a sentence.
const BACK_OFF_MS_MIN: u64 = 5_000;

/// The sentences for a run.
pub(crate) fn of_run(trace: &Trace) -> Vec<String> {
    let last = trace.state_at(trace.facts.ended_ms);
    let mut causes = of_absent_pods(&last);
    causes.extend(refused_pods(&last));
    causes.extend(of_stops(trace));
    if last.rules != domain::profile::Rules::default() {
        let first = trace.state_at(trace.facts.began_ms);
        causes.extend(of_kept_volumes(&first, &last));
        causes.extend(of_back_offs(trace));
        causes.extend(of_shared_claims(&first, &last));
        causes.extend(lack_of_profile(&last));
    }
    causes
}

fn name(key: &Key) -> String {
    short(&key.to_string()).to_owned()
}

/// The containers that had to be killed. Pods with the same notice share a sentence.
fn of_stops(trace: &Trace) -> Vec<String> {
    let mut all: Vec<(&PodNotice, BTreeSet<String>)> = Vec::new();
    let during_run = trace.batches().filter(|(at_ms, _)| trace.facts.began_ms <= *at_ms);
    for event in during_run.flat_map(|(_, batch)| &batch.events) {
        let Event::PodNoticed { pod, notice, .. } = event else { continue };
        if !notice.is_kill() {
            continue;
        }
        match all.iter_mut().find(|(known, _)| *known == notice) {
            Some((_, pods)) => drop(pods.insert(name(pod))),
            None => all.push((notice, BTreeSet::from([name(pod)]))),
        }
    }
    all.into_iter().map(|(notice, pods)| notice.sentence(some_names(pods))).collect()
}

/// What the cluster has done to the pods that are not ready in the end.
pub(crate) fn of_absent_pods(state: &State) -> Vec<String> {
    let mut causes = Vec::new();
    for (key, pod) in state.pods.iter().filter(|(_, pod)| !pod.has_finished()) {
        // Without a probe, a pod that keeps exiting is ready in between.
        let has_exited = pod.status.containers.iter().any(|container| container.last_exit.is_some());
        if pod.is_ready() && !has_exited {
            continue;
        }
        let modes = pod.notices.iter().filter(|notice| matches!(notice, PodNotice::ModeChanged { .. }));
        causes.extend(modes.map(|notice| {
            format!("{}; fsGroupChangePolicy: OnRootMismatch would leave it alone, at no cost. On a volume with data, restore the mode once", notice.sentence(name(key)))
        }));
        if state.sets.get(&pod.set_key(key)).is_some_and(|set| state.blocks_rollout(set, pod)) {
            causes.push(format!("the rollout waits until {} is ready, or until somebody deletes it", name(key)));
        }
        causes.extend(of_order(state, key, pod));
    }
    causes
}

/// The sentence for a pod that is not ready, and that keeps its ordered set from creating the next one.
fn of_order(state: &State, key: &Key, pod: &Pod) -> Option<String> {
    let set_key = pod.set_key(key);
    let set =
        state.sets.get(&set_key).filter(|set| !pod.is_ready() && set.spec.policy == PodManagement::OrderedReady)?;
    let next = set
        .spec
        .kept()
        .filter(|ordinal| *ordinal > pod.ordinal)
        .map(|ordinal| set_key.pod(ordinal))
        .find(|next| !state.pods.contains_key(next))?;
    Some(format!(
        "with podManagementPolicy: OrderedReady, {} is not created until {} is ready; if that waits for its peers, Parallel usually prevents this. \
         Pods then start and scale together. The field is immutable, so first run kubectl delete statefulset NAME --cascade=orphan",
        name(&next),
        name(key)
    ))
}

/// The `emptyDir` volumes that have outlasted a reboot. They may break a pod, or save data that a real disk would lose.
fn of_kept_volumes(first: &State, last: &State) -> Vec<String> {
    let node = |pod: &Pod| Some(pod.binding.as_ref()?.node.clone());
    let sentence = |(key, pod): (&Key, &Pod)| {
        first.pods.values().find(|former| Some(former.meta.uid) == pod.predecessor && node(former) == node(pod))?;
        let volumes = pod.template.local_volumes.iter();
        let kept: Vec<_> = volumes
            .filter(|volume| matches!(volume.source, LocalSource::EmptyDir { in_memory: false, .. }))
            .map(|volume| volume.name.to_string())
            .collect();
        (!kept.is_empty()).then(|| {
            format!(
                "the emptyDir {} of {} has kept its files across the reboot, even unsynced ones, which a real disk may lose",
                some_names(kept),
                name(key)
            )
        })
    };
    last.pods.iter().filter_map(|(key, pod)| sentence((key, pod))).collect()
}

/// The pods that have waited between restarts.
fn of_back_offs(trace: &Trace) -> Vec<String> {
    let states = trace.states_after(|event| matches!(event, Event::PodReported { .. } | Event::PodRemoved { .. }));
    let ends = states.iter().skip(1).map(|(at_ms, _)| *at_ms).chain([trace.facts.ended_ms]);
    let mut waited = BTreeMap::<String, u64>::new();
    for ((since_ms, state), until_ms) in states.iter().zip(ends) {
        let lasted_ms = until_ms.saturating_sub(trace.facts.began_ms.max(*since_ms));
        for (key, _) in state.pods.iter().filter(|(_, pod)| pod.status.reason.as_str() == CRASHING) {
            *waited.entry(name(key)).or_default() += lasted_ms;
        }
    }
    let long = waited.into_iter().filter(|(_, ms)| BACK_OFF_MS_MIN <= *ms);
    long.map(|(pod, ms)| format!("{pod} exited more than once, so it waited {} in back-off", seconds(ms))).collect()
}

/// The Deployments that were rolled out with a claim for one node. Here the new pod joins the old one on its node.
fn of_shared_claims(first: &State, last: &State) -> Vec<String> {
    let is_changed = |key: &Key, spec: &domain::workload::WorkloadSpec| {
        first.workloads[WorkloadKind::Deployment].get(key).is_some_and(|former| former.spec.template != spec.template)
    };
    let rolled = last.workloads[WorkloadKind::Deployment].iter().filter(|(key, one)| is_changed(key, &one.spec));
    let claims =
        rolled.flat_map(|(key, one)| last.claims_shared_by_rollout(key, &one.spec).map(move |claim| (key, claim)));
    let sentence = |(key, claim): (&Key, Key)| {
        format!(
            "Kubernetes would stall the rollout of {} if the new pod got another node, because the claim {} is ReadWriteOnce",
            name(key),
            claim.name
        )
    };
    claims.map(sentence).collect()
}

fn lack_of_profile(state: &State) -> Option<String> {
    state.nodes.values().find_map(|node| {
        match Feature::parse(node.info.get(&domain::profile::FEATURE.into())?.as_str()) {
            Feature::On(lack) if !lack.is_empty() => Some(format!("the profile kubernetes is incomplete here: {lack}")),
            _ => None,
        }
    })
}

/// The warning for a run whose volumes may have lost more than a real disk would.
pub(crate) fn disk_caveat(trace: &Trace) -> Option<String> {
    let loss = trace.facts.disks.iter().find(|event| matches!(event.effect, DiskEffect::Loss(_)))?;
    let state = trace.state_at(loss.at_ms);
    state.nodes.values().find_map(|node| match Feature::parse(node.info.get(&FUSE_FEATURE.into())?.as_str()) {
        Feature::On(caveat) if !caveat.is_empty() => {
            Some(format!("a real disk may lose less, because on this machine {caveat}"))
        }
        _ => None,
    })
}

/// The words of `why` for each workload whose next pod is refused, for each pod that is not ready, and for each Job between its attempts.
pub(crate) fn why_waiting(state: &State) -> impl Iterator<Item = String> {
    let pods = state.pods.iter().filter(|(_, pod)| !pod.is_ready() && !pod.has_finished());
    let pods = pods.filter_map(|(key, _)| domain::explain(state, ObjectKind::Pod, key));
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
