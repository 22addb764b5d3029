//! `replicas`: a replica set has as many pods as it wants. No pod starts for a held one that has a claim, or whose deployment has the
//! strategy `Recreate`, nor for an ending writer of a workload that recreates or has one replica. The surge and the unavailability of
//! a rollout stay within their bounds, and in the end it is complete.

use super::lasting::Lasting;
use super::ownership::{is_collected, is_leaving};
use super::rollout::is_over;
use super::writable::is_ending_writer;
use super::{Checker, Committed, Step, fit, is_available};
use crate::history::{Fact, What};
use crate::rivals::Rivals;
use crate::scene::Scene;
use domain::id::Key;
use domain::object::Pod;
use domain::spec::{Amount, Taint};
use domain::workload::WorkloadKind;
use domain::workload::{ANNOTATION_DESIRED, Workload, WorkloadSpec};
use domain::{Event, EventLevel, ObjectKind, State};
use std::sync::Arc;

/// Servers that know less replace an ending pod at once, and overlook some strays. The log of a kept run may be theirs.
const ALL_PLACES_SINCE: EventLevel = EventLevel(4);

/// See the module.
#[derive(Debug, Default)]
pub struct Replicas {
    judged_count: u64,
    outstanding: Lasting<Key>,
}

impl Checker for Replicas {
    fn name(&self) -> &'static str {
        "replicas"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_fact(&mut self, scene: &Scene, fact: &Fact) -> Result<(), String> {
        let What::Rest = &fact.what else { return Ok(()) };
        let state = scene.log.state();
        state.workloads[WorkloadKind::ReplicaSet]
            .iter()
            .try_for_each(|(key, set)| judge_number(state, &scene.rivals, key, set))?;
        state.workloads[WorkloadKind::Deployment]
            .iter()
            .try_for_each(|(key, deployment)| judge_completion(state, key, deployment))
    }

    fn on_committed(&mut self, scene: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        // Whether the present run of scalings follows a change of the replicas of a deployment.
        let mut is_resizing = false;
        for step in committed.steps() {
            let state = step.before;
            is_resizing &= matches!(step.event, Event::ReplicaSetScaled { .. });
            let verdict = match step.event {
                Event::OwnedPodCreated { pod, owner } => {
                    judge_creation(state, &scene.rivals, &Key::new(pod.namespace.as_str(), owner.as_str()), pod)
                }
                Event::PodDiscounted { pod, .. } => judge_discount(state, pod),
                Event::PodDeletionRequested { pod, .. }
                    if step.is_planned && !state.workloads[WorkloadKind::ReplicaSet].is_empty() =>
                {
                    judge_deletion(state, pod)
                }
                Event::ReplicaSetScaled { set, .. } => judge_scaling(step, set, &mut is_resizing),
                _ => continue,
            };
            self.judged_count += 1;
            verdict?;
        }
        if !self.outstanding.is_due(committed) {
            return Ok(());
        }
        let state = committed.after;
        let wrong = |(key, set): (&Key, &Arc<Workload>)| {
            Some((key.clone(), judge_number(state, &scene.rivals, key, set).err()?))
        };
        self.outstanding
            .judge(state.at_ms, state.workloads[WorkloadKind::ReplicaSet].iter().filter_map(wrong).collect())
    }
}

/// Whether a pod is one of the replicas of its replica set.
pub(super) fn is_counted(pod: &Pod) -> bool {
    pod.deletion.is_none() && !is_over(pod) && pod.hold.iter().all(|hold| !hold.is_discounted)
}

/// The number of those pods of a replica set that meet a condition.
pub(super) fn count(state: &State, key: &Key, set: &Workload, is_meant: impl Fn(&Pod) -> bool) -> u32 {
    state.pods_of(key, set).map(|(_, pod)| u32::from(is_meant(pod))).sum()
}

fn recreates(state: &State, key: &Key, set: &Workload) -> bool {
    state.deployment_of(key, set).is_some_and(|(_, deployment)| deployment.spec.rollout.rolling.is_none())
}

/// Whether the deployment of a replica set has the strategy `Recreate`, or the one that had its pod when the hold began.
fn is_recreated(state: &State, key: &Key, set: &Workload, pod: &Pod) -> bool {
    let former = pod.hold.as_ref().map(|hold| Key::new(key.namespace.as_str(), hold.deployment.as_str()));
    let former = former.and_then(|former| state.workloads[WorkloadKind::Deployment].get(&former));
    recreates(state, key, set) || former.is_some_and(|deployment| deployment.spec.rollout.rolling.is_none())
}

/// Whether a replica set waits until a deleted pod that writes has stopped: with `Recreate`, or with at most one replica.
pub(super) fn awaits_ending_writers(state: &State, key: &Key, set: &Workload) -> bool {
    let spec = state.deployment_of(key, set).map_or(&set.spec, |(_, deployment)| &deployment.spec);
    spec.replicas <= 1 || recreates(state, key, set)
}

/// Whether a pod may have no other one beside it.
fn keeps_place(pod: &Pod, recreates: bool, awaits_ending: bool) -> bool {
    match pod.hold {
        Some(_) => recreates || !pod.claims.is_empty(),
        None => awaits_ending && is_ending_writer(pod),
    }
}

/// The pods of a replica set that take the place of a replica: the counted ones, and those that keep their places.
fn places(state: &State, key: &Key, set: &Workload) -> u32 {
    let awaits_ending = awaits_ending_writers(state, key, set);
    count(state, key, set, |pod| is_counted(pod) || keeps_place(pod, is_recreated(state, key, set, pod), awaits_ending))
}

/// The places of a replica set that every server which may lead the cluster leaves to its pods.
fn promised_places(state: &State, key: &Key, set: &Workload) -> u32 {
    if state.event_level >= ALL_PLACES_SINCE {
        return places(state, key, set);
    }
    let recreates = recreates(state, key, set);
    count(state, key, set, |pod| is_counted(pod) || keeps_place(pod, recreates, false))
}

/// The number of other pods whose places a replica set must leave empty.
fn strays(state: &State, rivals: &Rivals, key: &Key, set: &Workload) -> u32 {
    let deployment = state.deployment_of(key, set);
    let spec = deployment.map_or(&set.spec, |(_, deployment)| &deployment.spec);
    let recreates = recreates(state, key, set);
    let awaits_ending = awaits_ending_writers(state, key, set);
    let is_stray = |pod_key: &Key, pod: &Pod| {
        let own_set = state.replica_set_of(pod_key, pod);
        if own_set.is_some_and(|(own, _)| own == key) {
            return false;
        }
        let own_deployment = own_set.and_then(|(key, set)| state.deployment_of(key, set));
        let is_sibling = own_deployment.zip(deployment).is_some_and(|((own, _), (key, _))| own == key);
        let hold = pod.hold.as_ref();
        let had_deployment = hold.zip(deployment).is_some_and(|(hold, (key, _))| hold.deployment == key.name);
        hold.is_some_and(|hold| hold.replica_set == key.name)
            || !is_sibling && (had_deployment || is_left_to(state, spec, pod_key, pod))
    };
    let near = rivals.among(state).filter(|(other, pod)| other.namespace == key.namespace && pod.is_bare());
    near.map(|(other, pod)| u32::from(keeps_place(pod, recreates, awaits_ending) && is_stray(other, pod))).sum()
}

/// Whether a selector matches a pod that has no controller, or whose replica set is gone or going.
fn is_left_to(state: &State, spec: &WorkloadSpec, key: &Key, pod: &Pod) -> bool {
    let is_selected = spec.selects(&pod.meta.labels);
    let Some(controller) = pod.meta.controller() else { return is_selected };
    let is_going = |(key, set): (&Key, &Arc<Workload>)| {
        let had_deployment = set.meta.controller().is_some_and(|owner| owner.known == Some(ObjectKind::Deployment));
        set.meta.is_deleting()
            || had_deployment && state.deployment_of(key, set).is_none_or(|(_, own)| own.meta.is_deleting())
    };
    controller.known == Some(ObjectKind::ReplicaSet)
        && (is_selected || spec.selects(&pod.template.labels))
        && state.replica_set_of(key, pod).is_none_or(is_going)
}

fn judge_creation(state: &State, rivals: &Rivals, key: &Key, pod: &Key) -> Result<(), String> {
    let Some(set) = state.workloads[WorkloadKind::ReplicaSet].get(key).filter(|set| !is_leaving(state, key, &set.meta))
    else {
        return Err(format!("pod {pod} was made for replicaset {key}, which is gone or going"));
    };
    let strays = if state.event_level >= ALL_PLACES_SINCE { strays(state, rivals, key, set) } else { 0 };
    let taken = promised_places(state, key, set) + strays;
    let wanted = set.spec.replicas;
    if wanted <= taken || state.pods.contains_key(pod) {
        return Err(format!("pod {pod} was made while {taken} pods have the {wanted} places of replicaset {key}"));
    }
    Ok(())
}

fn judge_discount(state: &State, key: &Key) -> Result<(), String> {
    let found = state.pods.get(key).and_then(|pod| Some((pod, pod.hold.as_ref()?, state.replica_set_of(key, pod)?)));
    let why = match found {
        None => "it is not held, or has no replica set",
        Some((pod, ..)) if !pod.claims.is_empty() => "it has a claim",
        Some((pod, _, (set_key, set))) if is_recreated(state, set_key, set, pod) => {
            "its deployment has the strategy Recreate"
        }
        Some((pod, hold, _)) if is_tolerating(state, pod, state.at_ms.saturating_sub(hold.at_ms)) => {
            "its toleration lasts"
        }
        Some(_) => return Ok(()),
    };
    Err(format!("another pod may start beside pod {key}, yet {why}"))
}

/// Whether a pod that has been held for so long still tolerates its unreachable node.
fn is_tolerating(state: &State, pod: &Pod, held_ms: u64) -> bool {
    let taint = Taint { key: "node.kubernetes.io/unreachable".into(), effect: "NoExecute".into(), ..Taint::default() };
    let tolerations = pod.template.tolerations.iter().enumerate();
    let matching: Vec<usize> = tolerations.filter(|(_, one)| fit::tolerates(one, &taint)).map(|(at, _)| at).collect();
    let lasts = |at: &usize| {
        let seconds = pod.template.kept.get(&format!("tolerations/{at}/tolerationSeconds").into());
        seconds.is_none_or(|seconds| held_ms / 1_000 < seconds.as_str().parse().unwrap_or(0))
    };
    if matching.is_empty() { held_ms < state.rules.default_toleration_ms } else { matching.iter().all(lasts) }
}

/// A replica set deletes a replica only if it has too many, and an available one only after all others.
fn judge_deletion(state: &State, key: &Key) -> Result<(), String> {
    let pod = state.pods.get(key).filter(|pod| is_counted(pod) && !is_collected(state, key, &pod.meta));
    let Some((pod, (set_key, set))) = pod.and_then(|pod| Some((pod, state.replica_set_of(key, pod)?))) else {
        return Ok(());
    };
    if count(state, set_key, set, is_counted) <= set.spec.replicas {
        return Err(format!("pod {key} was asked to go, and replicaset {set_key} has no surplus"));
    }
    if is_available(pod) && 0 < count(state, set_key, set, |other| is_counted(other) && !is_available(other)) {
        return Err(format!("pod {key} is available, and was asked to go before one of {set_key} that is not"));
    }
    Ok(())
}

/// The most pods and the fewest available ones during a rolling update.
fn bounds(spec: &WorkloadSpec) -> Option<(u32, u32)> {
    let (rolling, replicas) = (spec.rollout.rolling?, spec.replicas);
    let surge = rolling.max_surge.rounded_up(replicas);
    let unavailable = match rolling.max_unavailable {
        Amount::Count(count) => count,
        Amount::Percent(percent) => replicas * percent / 100,
    };
    Some((replicas + surge, replicas.saturating_sub(if surge + unavailable == 0 { 1 } else { unavailable })))
}

fn judge_scaling(step: Step<'_>, key: &Key, is_resizing: &mut bool) -> Result<(), String> {
    let (before, after) = (step.before, step.after);
    let found = before.workloads[WorkloadKind::ReplicaSet]
        .get(key)
        .and_then(|set| Some((set, before.deployment_of(key, set)?)));
    let Some((set, (owner, deployment))) = found else { return Err(format!("no deployment manages replicaset {key}")) };
    let sum = |state: &State, of_set: &dyn Fn(&State, &Key, &Workload) -> u32| -> u32 {
        state.replica_sets_of(owner, deployment).into_iter().map(|(key, set)| of_set(state, key, set)).sum()
    };
    let wanted = deployment.spec.replicas;
    let is_outdated = |set: &Workload| 0 < set.spec.replicas && set.number(ANNOTATION_DESIRED) != Some(wanted.into());
    *is_resizing |= 0 < sum(before, &|_, _, set| is_outdated(set).into());
    let grows = set.spec.replicas < after.workloads[WorkloadKind::ReplicaSet][key].spec.replicas;
    let Some((total_max, available_min)) = bounds(&deployment.spec) else {
        let running = |state: &State, other: &Key, set: &Workload| {
            count(state, other, set, |pod| other != key && pod.end.is_none())
        };
        return match sum(before, &running) {
            old @ 1.. if grows => {
                Err(format!("deployment {owner} recreates, and scaled up {key} beside {old} old pods"))
            }
            _ => Ok(()),
        };
    };
    let others = sum(after, &|state, other, set| {
        if other == key { 0 } else { promised_places(state, other, set).max(set.spec.replicas) }
    });
    let total = others + after.workloads[WorkloadKind::ReplicaSet][key].spec.replicas;
    if grows && total_max < total {
        return Err(format!("deployment {owner} may have {total_max} pods, and scaled up {key} to {total} in all"));
    }
    let held = sum(after, &|state, other, set| {
        count(state, other, set, |pod| other != key && pod.hold.is_some() && !pod.claims.is_empty())
    });
    if grows && 0 < held && wanted < held + after.workloads[WorkloadKind::ReplicaSet][key].spec.replicas {
        return Err(format!("deployment {owner} scaled up {key} into the place of a held pod that has a claim"));
    }
    let staying = |state: &State, key: &Key, set: &Workload| {
        count(state, key, set, |pod| is_counted(pod) && is_available(pod)).min(set.spec.replicas)
    };
    let left = sum(after, &staying);
    if !*is_resizing && left < available_min.min(sum(before, &staying)) {
        return Err(format!(
            "deployment {owner} needs {available_min} available pods, and scaled down {key} to {left} in all"
        ));
    }
    Ok(())
}

/// A replica set has nothing left to make or to delete.
fn judge_number(state: &State, rivals: &Rivals, key: &Key, set: &Workload) -> Result<(), String> {
    let (counted, wanted) = (count(state, key, set, is_counted), set.spec.replicas);
    let strays = strays(state, rivals, key, set);
    let is_short = places(state, key, set) + strays < wanted && !(0 < strays && recreates(state, key, set));
    if !is_leaving(state, key, &set.meta) && (wanted < counted || is_short) {
        return Err(format!("replicaset {key} wants {wanted} pods and has {counted}, and nothing is in its way"));
    }
    let is_overdue = |pod: &Pod| {
        let held_ms = pod.hold.as_ref().map(|hold| state.at_ms.saturating_sub(hold.at_ms));
        is_counted(pod) && pod.claims.is_empty() && held_ms.is_some_and(|held_ms| !is_tolerating(state, pod, held_ms))
    };
    if count(state, key, set, |pod| is_overdue(pod) && !is_recreated(state, key, set, pod)) > 0 {
        return Err(format!("replicaset {key} still counts a held pod without claims"));
    }
    Ok(())
}

/// A deployment whose pods are all available has the wanted number, and all of its present template.
fn judge_completion(state: &State, key: &Key, deployment: &Workload) -> Result<(), String> {
    let sets = state.replica_sets_of(key, deployment);
    let is_in_the_way =
        sets.iter().any(|(key, set)| set.meta.is_deleting() || 0 < count(state, key, set, |pod| !is_available(pod)));
    if is_in_the_way || deployment.spec.rollout.is_paused || is_leaving(state, key, &deployment.meta) {
        return Ok(());
    }
    let (mut updated, mut total) = (0, 0);
    for (key, set) in sets {
        let pods = count(state, key, set, is_counted);
        total += pods;
        updated += if set.has_template_of(deployment) { pods } else { 0 };
    }
    let wanted = deployment.spec.replicas;
    if [updated, total] == [wanted; 2] {
        return Ok(());
    }
    Err(format!("deployment {key} wants {wanted} pods, and rests with {total}, of which {updated} are up to date"))
}

#[cfg(test)]
mod tests {
    use super::super::story::{Story, key};
    use super::*;

    fn held(has_claim: bool) -> (Story, String) {
        let mut story = Story::judged_by(Replicas::default());
        story.has_deployment(1, has_claim);
        let pod = story.first_pod();
        story.is_silent(&story.node(&pod));
        (story, pod)
    }

    fn replica_set(story: &Story) -> Key {
        story.state().workloads[WorkloadKind::ReplicaSet].keys().next().unwrap().clone()
    }

    #[test]
    fn only_a_held_pod_without_claims_gets_another_beside_it() {
        for (has_claim, count) in [(false, 2), (true, 1)] {
            let (mut story, _) = held(has_claim);
            story.fact(What::Rest);
            story.holds();
            assert_eq!(story.state().pods.len(), count);
        }
    }

    #[test]
    fn a_pod_beside_a_held_one_with_a_claim_is_caught_also_if_that_is_being_deleted() {
        let (mut story, pod) = held(true);
        story.commits("user", vec![story.deletion(&pod)]);
        story.plans(vec![Event::OwnedPodCreated { pod: key("other"), owner: replica_set(&story).name }]);
        story.is_broken("1 pods have the 1 places");
    }

    #[test]
    fn a_pod_beside_an_ending_one_with_a_claim_is_caught() {
        let mut story = Story::judged_by(Replicas::default());
        story.has_deployment(1, true);
        story.commits("user", vec![story.deletion(&story.first_pod())]);
        story.plans(vec![Event::OwnedPodCreated { pod: key("other"), owner: replica_set(&story).name }]);
        story.is_broken("1 pods have the 1 places");
    }

    #[test]
    fn too_large_a_surge_is_caught() {
        let (mut story, _) = held(false);
        story.plans(vec![Event::ReplicaSetScaled {
            set: replica_set(&story),
            replicas: 3,
            desired: 1,
            total_max: 2,
            deployment: "web".into(),
            deployment_uid: domain::id::Uid(1),
        }]);
        story.is_broken("may have 2 pods");
    }

    #[test]
    fn too_few_available_pods_are_caught() {
        let mut story = Story::judged_by(Replicas::default());
        story.has_deployment(1, false);
        story.runs(&story.first_pod());
        story.plans(vec![Event::ReplicaSetScaled {
            set: replica_set(&story),
            replicas: 0,
            desired: 1,
            total_max: 2,
            deployment: "web".into(),
            deployment_uid: domain::id::Uid(1),
        }]);
        story.is_broken("needs 1 available pods");
    }
}
