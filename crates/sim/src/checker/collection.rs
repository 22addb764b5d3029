//! `collection`: nothing is collected while an owner keeps it, and never by force. An object stays while it has finalizers, and an
//! ending namespace gets no new objects. Nothing is left of an owner or a namespace that is gone.

use super::lasting::Lasting;
use super::ownership::{awaits_dependents, find, is_abandoned, is_collected, is_pod_collected};
use super::{Checker, Committed, Step};
use crate::history::{Fact, What};
use crate::scene::Scene;
use domain::StoredKind;
use domain::csi::ATTACHMENT;
use domain::event::RemovalCause;
use domain::extra::{ORPHAN, Owner};
use domain::id::Key;
use domain::object::Meta;
use domain::workload::WorkloadKind;
use domain::{Event, NAMESPACE_GRACE_MS, ObjectKind, State};
use std::collections::BTreeMap;

const DEFINITION: ObjectKind = ObjectKind::Stored(StoredKind::CustomResourceDefinition);

/// See the module.
#[derive(Debug, Default)]
pub struct Collection {
    judged_count: u64,
    /// Whether an object has had an owner, or has waited for its deletion. Until then, all objects are read only at rest.
    has_work: bool,
    outstanding: Lasting<(ObjectKind, Key)>,
}

impl Checker for Collection {
    fn name(&self) -> &'static str {
        "collection"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        let What::Rest = &fact.what else { return Ok(()) };
        outstanding(scene.log.state(), u64::MAX).into_values().next().map_or(Ok(()), Err)
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        for step in committed.steps() {
            self.has_work |= matches!(step.event, Event::OwnersChanged { .. } | Event::DeletionRequested { .. });
            let (kind, key) = step.event.object();
            self.judge(step, kind, &key).map_err(|why| format!("{} {key} {why}", kind.word()))?;
        }
        match self.has_work && self.outstanding.is_due(committed) {
            true => self.outstanding.judge(committed.after.at_ms, outstanding(committed.after, committed.after.at_ms)),
            false => Ok(()),
        }
    }
}

impl Collection {
    fn judge(&mut self, step: Step<'_>, kind: ObjectKind, key: &Key) -> Result<(), String> {
        let (before, after) = (step.before, step.after);
        let Some(meta) = before.meta(kind, key) else {
            let is_late = before.is_ending(&key.namespace) && after.meta(kind, key).is_some();
            return if is_late { Err("was made in a namespace that is being deleted".to_owned()) } else { Ok(()) };
        };
        if step.is_planned && is_forced(step, key) {
            return Err("was deleted by force, and no person asked for it".to_owned());
        }
        if step.event.is_removal() {
            judge_removal(before, kind, key, step.is_planned)?;
        }
        let begins_to_go = !before.is_deleting(kind, key) && (step.event.is_removal() || after.is_deleting(kind, key));
        if !step.is_planned || !begins_to_go || has_other_planner(before, kind, key, meta) {
            return Ok(());
        }
        self.judged_count += 1;
        let is_due = match before.pods.get(key).filter(|_| kind == ObjectKind::Pod) {
            Some(pod) => is_pod_collected(before, key, pod),
            None => is_collected(before, key, meta) || has_ending_definition(before, kind),
        };
        if is_due { Ok(()) } else { Err(format!("was collected, and its owners keep it: {:?}", meta.owners())) }
    }
}

fn has_ending_definition(state: &State, kind: ObjectKind) -> bool {
    matches!(kind, ObjectKind::Stored(StoredKind::Custom(custom)) if state.is_deleting(DEFINITION, &custom.definition()))
}

/// Whether an event gives up a pod that nobody has force-deleted before.
fn is_forced(step: Step<'_>, key: &Key) -> bool {
    let forces = match step.event {
        Event::PodDeletionRequested { is_forced, .. } => *is_forced,
        Event::PodRemoved { cause, .. } | Event::PodEnded { cause, .. } => *cause == RemovalCause::ForceDeleted,
        _ => false,
    };
    let pod = step.before.pods.get(key).filter(|_| forces);
    pod.is_some_and(|pod| pod.end.is_none() && !pod.deletion.as_ref().is_some_and(|deletion| deletion.is_forced))
}

fn judge_removal(state: &State, kind: ObjectKind, key: &Key, is_planned: bool) -> Result<(), String> {
    // A set keeps `orphan` to its end. A person may make a released volume anew, with its finalizers.
    let is_spent = |name: &str| match kind {
        ObjectKind::StatefulSet => name == ORPHAN,
        ObjectKind::PersistentVolume => !is_planned && !state.is_deleting(kind, key),
        _ => false,
    };
    if let Some(finalizer) = state.finalizers(kind, key).iter().find(|name| !is_spent(name.as_str())) {
        return Err(format!("was removed, and has the finalizer {finalizer}"));
    }
    match contents(state, key).next().filter(|_| kind == ObjectKind::Namespace) {
        Some((of, object)) => Err(format!("was removed, and has {} {object}", of.word())),
        None => Ok(()),
    }
}

/// Whether other planners delete such an object, too. Their checkers accept the collector as one more reason.
fn has_other_planner(state: &State, kind: ObjectKind, key: &Key, meta: &Meta) -> bool {
    let is_managed_by = |kind| meta.controller().is_some_and(|owner| owner.known == Some(kind));
    match kind {
        ObjectKind::PersistentVolumeClaim | ObjectKind::PersistentVolume | ATTACHMENT => true,
        ObjectKind::Pod => {
            state.pods[key].owner.is_some()
                || [ObjectKind::DaemonSet, ObjectKind::Job, ObjectKind::ReplicaSet].into_iter().any(is_managed_by)
        }
        // A job may have a time to live.
        ObjectKind::Job => {
            is_managed_by(ObjectKind::CronJob) || state.workloads[WorkloadKind::Job][key].run.finished_at_ms.is_some()
        }
        // The history of a deployment has a limit.
        ObjectKind::ReplicaSet => {
            is_managed_by(ObjectKind::Deployment) && state.workloads[WorkloadKind::ReplicaSet][key].spec.replicas == 0
        }
        _ => false,
    }
}

/// The objects in the namespace with this name.
fn contents<'a>(state: &'a State, namespace: &'a Key) -> impl Iterator<Item = (ObjectKind, Key)> + 'a {
    let kinds = state.kinds().filter(|kind| kind.is_namespaced());
    kinds.flat_map(|kind| state.keys(kind, Some(&namespace.name)).map(move |key| (kind, key)))
}

/// The objects for which the collector has a next step.
fn outstanding(state: &State, now_ms: u64) -> BTreeMap<(ObjectKind, Key), String> {
    let all = state.kinds().flat_map(|kind| state.keys(kind, None).map(move |key| (kind, key)));
    let complain = |(kind, key): (ObjectKind, Key)| {
        let why = next_step(state, now_ms, kind, &key, state.meta(kind, &key)?)?;
        let complaint = format!("{} {key} {why}", kind.word());
        Some(((kind, key), complaint))
    };
    all.filter_map(complain).collect()
}

fn next_step(state: &State, now_ms: u64, kind: ObjectKind, key: &Key, meta: &Meta) -> Option<&'static str> {
    if !state.is_deleting(kind, key) {
        let has_pods = || state.keys(ObjectKind::Pod, Some(&key.namespace)).next().is_some();
        if has_ending_definition(state, kind) {
            return Some("stays, and its definition is being deleted");
        }
        let since_ms = state.namespaces.get(&key.namespace).and_then(|record| record.meta.extra().deleting_at_ms);
        if since_ms.is_some_and(|since_ms| since_ms + NAMESPACE_GRACE_MS <= now_ms)
            && (kind == ObjectKind::Pod || !has_pods())
        {
            return Some("stays, and its namespace is being deleted");
        }
        return is_abandoned(state, key, meta).then_some("stays, and all its owners are gone");
    }
    if awaits_dependents(state, kind, key) {
        return (!is_blocked(state, kind, key, meta)).then_some("waits for its dependents, and none blocks it");
    }
    let is_kept = match kind {
        ObjectKind::Pod | ObjectKind::PersistentVolumeClaim | ObjectKind::PersistentVolume => true,
        ObjectKind::Namespace => contents(state, key).next().is_some(),
        DEFINITION => state.kinds().any(|own| {
            matches!(own, ObjectKind::Stored(StoredKind::Custom(custom)) if custom.definition() == *key)
                && state.keys(own, None).next().is_some()
        }),
        _ => false,
    };
    let has_finalizers = state.finalizers(kind, key).iter().any(|name| name.as_str() != ORPHAN);
    (!is_kept && !has_finalizers).then_some("is being deleted, and nothing keeps it")
}

fn is_blocked(state: &State, kind: ObjectKind, key: &Key, meta: &Meta) -> bool {
    let blocks = |dependent: &Key, owner: &Owner| {
        owner.blocks_deletion == Some(true) && find(state, dependent, owner) == Some(Some((kind, key.clone())))
    };
    let has_members = kind == ObjectKind::StatefulSet && state.members(key).next().is_some();
    has_members
        || state.dependents(meta.uid).any(|(of, other)| {
            state.meta(of, other).is_some_and(|meta| meta.owners().iter().any(|owner| blocks(other, owner)))
        })
}

#[cfg(test)]
mod tests {
    use super::super::story::{Story, key};
    use super::*;
    use domain::extra::Propagation;
    use domain::{Command, StoredKind};

    fn deployed() -> Story {
        let mut story = Story::judged_by(Collection::default());
        story.has_deployment(1, false);
        story
    }

    #[test]
    fn the_dependents_of_a_deleted_owner_follow_it() {
        let mut story = deployed();
        let (kind, propagation) = (ObjectKind::Deployment, Propagation::Foreground);
        story.submits("user", Command::Delete { kind, object: key("web"), propagation, grace_ms: None, force: false });
        story.is_said_gone(&story.first_pod());
        story.fact(What::Rest);
        story.holds();
    }

    #[test]
    fn an_object_that_is_collected_under_its_owner_is_caught() {
        let mut story = deployed();
        let workload = story.state().workloads[WorkloadKind::ReplicaSet].keys().next().unwrap().clone();
        story.plans(vec![Event::WorkloadRemoved { kind: WorkloadKind::ReplicaSet, workload }]);
        story.is_broken("its owners keep it");
    }

    #[test]
    fn a_planner_that_forces_is_caught() {
        let mut story = deployed();
        let pod = story.first_pod();
        story.plans(vec![Event::PodRemoved {
            pod: key(&pod),
            uid: story.uid(&pod),
            cause: RemovalCause::ForceDeleted,
        }]);
        story.is_broken("by force");
    }

    #[test]
    fn a_dependent_that_outlives_its_owner_is_caught() {
        let mut story = deployed();
        story.commits("user", vec![Event::WorkloadRemoved { kind: WorkloadKind::Deployment, workload: key("web") }]);
        story.fact(What::Rest);
        story.is_broken("all its owners are gone");
    }

    #[test]
    fn a_new_object_in_an_ending_namespace_is_caught() {
        let mut story = deployed();
        let ending = Event::DeletionRequested { kind: ObjectKind::Namespace, object: Key::cluster_wide("default") };
        let removed = Event::StoredRemoved { kind: StoredKind::ServiceAccount, object: key("default") };
        story.commits("user", vec![ending, removed, Event::AccountCreated { namespace: "default".into() }]);
        story.is_broken("in a namespace that is being deleted");
    }
}
