//! The parts of a release about which a check says nothing: kinds and fields without an effect, images that did not run, and pods
//! that no event has hit.

use std::collections::{BTreeMap, BTreeSet};

use api::manifest::without_effect;
use console::print::some_names;
use domain::id::Key;
use domain::images::BUILT_IN_PREFIX;
use domain::object::Pod;
use domain::security::CONTAINER_CAPABILITIES;
use domain::spec::Container;
use domain::{ObjectKind, State, StoredKind};
use runner::objects::Objects;
use scenario::model_load::CLIENTS_LABEL;
use serde::Serialize;
use timeline::spans::is_of_user;
use timeline::{Snapshot, Timeline};
use trace::objects::{Renderer, state_of};
use verdict::evidence::faults::touched_pods;

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Untried {
    pub(super) sentence: String,
    /// Whether it can stop a pod or its traffic in Kubernetes. Then the check is undecided.
    pub(super) can_stop: bool,
}

impl Untried {
    pub(super) const fn note(sentence: String) -> Self {
        Self { sentence, can_stop: false }
    }

    pub(super) const fn doubt(sentence: String) -> Self {
        Self { sentence, can_stop: true }
    }
}

/// The untried parts of an installation, apart from the pods that no event will hit.
pub(super) fn of_installation(objects: &Objects, snapshot: &Snapshot) -> Vec<Untried> {
    let is_awaited = |pod: &timeline::Pod| pod.is_long_running() || !pod.metadata.owner_references.is_empty();
    let running = objects.pods.iter().filter(|pod| !is_awaited(pod) && !pod.has_finished());
    let pods = running.map(|pod| format!("the end of pod {}: no event waits for it", pod.name()));
    let cron_jobs = objects
        .cron_jobs
        .iter()
        .map(|one| format!("the Jobs of CronJob {}: no event waits for them", one.metadata.name));
    // A cluster other than Holdfast's is the real thing, so nothing in it is imitated.
    let mut all = state_of(snapshot).map(|state| not_imitated(&state, snapshot)).unwrap_or_default();
    all.extend(pods.chain(cron_jobs).map(Untried::note));
    all
}

/// The fields, images and features that a local cluster does not treat as Kubernetes does.
fn not_imitated(state: &State, objects: &Snapshot) -> Vec<Untried> {
    let mut all = of_objects(state);
    let mut images = BTreeMap::<_, BTreeSet<_>>::new();
    for (container, status) in own_pods(state).flat_map(|(_, pod)| pod.started_containers()) {
        if !status.runs.as_str().starts_with(agent::IMAGE_PREFIX)
            && !container.image.as_str().starts_with(BUILT_IN_PREFIX)
        {
            let substitute = if status.runs_on_machine() { "a program of this machine" } else { "a built-in program" };
            images.entry(substitute).or_default().insert(container.image.as_str());
        }
    }
    all.extend(images.into_iter().map(|(substitute, images)| {
        Untried::note(format!("the image {}: {substitute} ran in its place", Vec::from_iter(images).join(", ")))
    }));
    let lacks = |feature: &str| !state.nodes.values().all(|node| node.has_feature(feature));
    let mut note = |is_used: &dyn Fn(&Container) -> bool, field: &str, why: &str, can_stop| {
        let users = own_pods(state).filter(|(_, pod)| pod.template.every_container().any(is_used));
        let names: BTreeSet<String> = users.filter_map(|(key, _)| Some(lasting_name(&objects.pod(key)?))).collect();
        all.extend(
            (!names.is_empty())
                .then(|| Untried { sentence: format!("{field} of {}: {why}", some_names(names)), can_stop }),
        );
    };
    if lacks("feature/memory-limits") || lacks("feature/cpu-limits") {
        let has_limit = |one: &Container| one.limits.memory_bytes > 0 || one.limits.cpu_milli > 0;
        note(&has_limit, "resources.limits", "this machine has no control groups for them", false);
    }
    if lacks(domain::security::PRIVILEGED_FEATURE) {
        note(&|one| one.security.is_privileged, "privileged", "it needs --allow-privileged", false);
    }
    let adds_more = |one: &Container| {
        one.security.added_capabilities.iter().any(|name| !CONTAINER_CAPABILITIES.contains(&name.as_str()))
    };
    note(&adds_more, "capabilities.add", "containers get no capabilities that concern the machine", false);
    all
}

fn of_objects(state: &State) -> Vec<Untried> {
    let renderer = Renderer::default();
    let mut users = BTreeMap::<_, Vec<String>>::new();
    // The cluster writes these itself.
    let is_derived = |kind: &ObjectKind| {
        matches!(kind, ObjectKind::Node | ObjectKind::Stored(StoredKind::Event | StoredKind::ControllerRevision))
    };
    for kind in state.kinds().filter(|kind| !is_derived(kind)) {
        for key in state.keys(kind, None) {
            let Some(object) = renderer.object(state, kind, &key) else { continue };
            // A pod has the fields of its template.
            let is_copy = matches!(kind, ObjectKind::Pod | ObjectKind::ReplicaSet | ObjectKind::Job)
                && object["metadata"]["ownerReferences"][0]["apiVersion"]
                    .as_str()
                    .is_some_and(|of| ["apps/v1", "batch/v1"].contains(&of));
            if !is_copy {
                for part in without_effect(state, kind, &key, &object) {
                    users.entry(part).or_default().push(format!("{kind} {}", key.name));
                }
            }
        }
    }
    let sentence = |(part, users): (api::manifest::WithoutEffect, Vec<String>)| {
        let field = if part.field.is_empty() { String::new() } else { format!("{} of ", part.field) };
        Untried { sentence: format!("{field}{}: {}", some_names(users), part.why), can_stop: part.can_stop }
    };
    users.into_iter().map(sentence).collect()
}

fn own_pods(state: &State) -> impl Iterator<Item = (&Key, &Pod)> {
    let pods = state.pods.iter().map(|(key, pod)| (key, &**pod));
    pods.filter(|(_, pod)| !pod.meta.labels.contains_key(&CLIENTS_LABEL.into()))
}

/// A name that is the same in each installation: that of the pod, or of the workload that draws the names of its pods.
fn lasting_name(pod: &timeline::Pod) -> String {
    match pod.controller().map(|owner| (owner.kind.as_str(), owner.name.as_str())) {
        Some(("ReplicaSet", name)) => format!("deployment/{}", name.rsplit_once('-').map_or(name, |(stem, _)| stem)),
        Some((kind @ ("DaemonSet" | "Job"), name)) => format!("{}/{name}", kind.to_lowercase()),
        _ => pod.short_name(),
    }
}

/// The lasting names of the pods of the release that `is_wanted` accepts.
fn lasting_names(objects: &Snapshot, is_wanted: impl Fn(&timeline::Pod) -> bool) -> BTreeSet<String> {
    let pods = objects.pods();
    pods.iter()
        .filter(|pod| !pod.metadata.labels.contains_key(CLIENTS_LABEL) && is_wanted(pod))
        .map(lasting_name)
        .collect()
}

/// The pods that are meant to run for good.
pub(super) fn lasting_pods(objects: &Snapshot) -> BTreeSet<String> {
    lasting_names(objects, timeline::Pod::is_long_running)
}

/// The pods that a run has deleted, ended, or met with a fault, by the same names.
pub(super) fn hit_pods(timeline: &Timeline) -> BTreeSet<String> {
    let facts = &timeline.facts;
    let mut hit: BTreeSet<String> =
        facts.faults.iter().flat_map(|fault| touched_pods(fault, facts)).map(str::to_owned).collect();
    let ended = facts
        .processes
        .iter()
        .filter(|one| is_of_user(&one.container) && one.until_ms.is_some_and(|at_ms| at_ms >= facts.began_ms));
    let is_killed = |process: &&timeline::facts::Process| {
        process
            .until_ms
            .is_some_and(|at_ms| facts.faults.iter().any(|fault| verdict::kills::has_killed(fault, process, at_ms)))
    };
    hit.extend(ended.filter(is_killed).map(|process| process.pod.clone()));
    let deletions = timeline.log().deletions().values().filter(|deletion| deletion.at_ms >= facts.began_ms);
    hit.extend(deletions.map(|deletion| deletion.pod.to_string()));
    lasting_names(&timeline.first_objects(), |pod| hit.contains(&pod.key.to_string()))
}

/// The doubt that a run raises, if a pod was evicted, or if one without an owner has failed by itself. `hit` are its [`hit_pods`].
pub(super) fn of_run(timeline: &Timeline, hit: &BTreeSet<String>) -> Option<Untried> {
    if let Some(why) = super::pods::evicted_pod(timeline) {
        return Some(Untried::doubt(format!("pods within their limits of storage: {why}")));
    }
    let first = timeline.objects_at(0);
    let is_spared = |pod: &&timeline::Pod| {
        first.pod(&pod.key).is_some_and(|pod| !pod.has_finished()) && !hit.contains(&pod.short_name())
    };
    let why = timeline.last_objects().pods().iter().filter(is_spared).find_map(verdict::notes::failure_of_bare_pod)?;
    Some(Untried::doubt(format!("a release whose pods all succeed: {why}")))
}
