//! Deployments: their rollouts, their history and their status.

use crate::story::objects::{apply_workload, bounds, object, workload};
use crate::story::{Story, key, labels};
use domain::extra::Propagation;
use domain::spec::{Amount, BudgetBound, BudgetSpec, Labels};
use domain::status::Progress;
use domain::workload::{ANNOTATION_REVISION, Rolling, WorkloadKind, WorkloadSpec};
use domain::{Command, Event, ObjectKind, Outcome, Reason, Rejection};
use std::sync::Arc;

/// The most pods that count and the fewest available ones after any event of a rollout to the image `b`.
fn extremes(replicas: u32, rolling: Option<Rolling>) -> (usize, usize) {
    let mut story = Story::deployed(workload(replicas, "a", rolling));
    let (mut state, mut most, mut fewest) = (story.draft.state().clone(), 0, usize::MAX);
    story.log.clear();
    story.deploy(workload(replicas, "b", rolling));
    story.rest();
    for event in &story.log {
        state.apply(event);
        let staying = || state.pods.values().filter(|pod| pod.deletion.is_none());
        (most, fewest) = (most.max(staying().count()), fewest.min(staying().filter(|pod| pod.is_available).count()));
    }
    assert_eq!(story.sizes(), [("a", 0), ("b", replicas)]);
    (most, fewest)
}

/// Applies a spec whose pods never get ready, and lets the agents act until nothing more happens.
fn deploy_broken(story: &mut Story, spec: WorkloadSpec) {
    story.deploy(spec);
    story.broken_images.insert("bad".to_owned());
    story.rest();
}

fn paused(mut spec: WorkloadSpec) -> WorkloadSpec {
    spec.rollout.is_paused = true;
    spec
}

fn revision(story: &Story) -> Option<u64> {
    story.draft.state().workloads[WorkloadKind::Deployment][&key("web")].number(ANNOTATION_REVISION)
}

fn reason(story: &Story) -> Reason {
    story.why(&object(ObjectKind::Deployment, "web")).reason
}

#[test]
fn a_deployment_makes_a_replica_set_whose_pods_are_spread_over_the_nodes() {
    let story = Story::deployed(workload(6, "a", bounds(1, 0)));
    let status = story.status();
    assert_eq!((status.replicas, status.updated, status.available, status.progress), (6, 6, 6, Progress::Complete));
    assert!(story.names().iter().all(|name| name.starts_with(&format!("{}-", status.newest))));
    assert!(story.draft.state().nodes.values().all(|node| node.pod_count == 2));
    assert_eq!((revision(&story), reason(&story)), (Some(1), Reason::AsWanted));
}

#[test]
fn a_rolling_update_uses_its_bounds_and_keeps_them() {
    assert_eq!(extremes(4, bounds(1, 0)), (5, 4));
    assert_eq!(extremes(4, bounds(0, 2)), (4, 2));
    assert_eq!(extremes(4, bounds(2, 1)), (6, 3));
    // The surge is rounded up, and the unavailability down, but not both to 0.
    assert_eq!(extremes(10, Some(Rolling::default())), (13, 8));
    assert_eq!(extremes(3, Some(Rolling { max_surge: Amount::Count(0), ..Rolling::default() })), (3, 2));
}

#[test]
fn recreate_makes_no_new_pod_until_all_old_ones_are_gone() {
    let mut story = Story::deployed(workload(3, "a", None));
    story.deploy(workload(3, "b", None));
    assert_eq!((story.images().as_str(), reason(&story)), ("aaa", Reason::WaitsForPodToGo));
    story.log.clear();
    story.rest();
    let last_end = story.log.iter().rposition(|event| matches!(event, Event::PodRemoved { .. }));
    assert!(last_end < story.log.iter().position(|event| matches!(event, Event::OwnedPodCreated { .. })));
    assert_eq!(story.images(), "bbb");
}

#[test]
fn recreate_does_not_wait_for_the_finalizers_of_a_pod_that_has_ended() {
    let mut story = Story::deployed(workload(1, "a", None));
    story.set_finalizers(&object(ObjectKind::Pod, &story.names()[0]), &["example.com/logs"]);
    story.deploy(workload(1, "b", None));
    story.rest();
    assert_eq!(story.images(), "ab");
}

#[test]
fn a_paused_deployment_scales_and_does_not_roll() {
    let mut story = Story::deployed(workload(2, "a", bounds(1, 0)));
    story.deploy(paused(workload(3, "b", bounds(1, 0))));
    story.rest();
    assert_eq!(story.sizes(), [("a", 3)]);
    assert_eq!((story.status().progress, reason(&story)), (Progress::Paused, Reason::RolloutPaused));
    story.deploy(workload(3, "b", bounds(1, 0)));
    story.rest();
    assert_eq!(story.images(), "bbb");
}

#[test]
fn scaling_during_a_rollout_is_shared_in_proportion() {
    // The example in the documentation of Kubernetes.
    let mut story = Story::deployed(workload(10, "a", bounds(3, 2)));
    deploy_broken(&mut story, workload(10, "bad", bounds(3, 2)));
    assert_eq!(story.sizes(), [("a", 8), ("bad", 5)]);
    story.deploy(workload(15, "bad", bounds(3, 2)));
    assert_eq!(story.sizes(), [("a", 11), ("bad", 7)]);
    story.deploy(workload(0, "bad", bounds(3, 2)));
    assert_eq!(story.sizes(), [("a", 0), ("bad", 0)]);
}

#[test]
fn a_third_template_replaces_the_unavailable_pods_of_the_second_first() {
    let mut story = Story::deployed(workload(3, "a", bounds(1, 0)));
    deploy_broken(&mut story, workload(3, "bad", bounds(1, 0)));
    story.deploy(workload(3, "c", bounds(1, 0)));
    assert_eq!(story.sizes(), [("a", 3), ("bad", 0), ("c", 1)]);
    story.rest();
    assert_eq!(story.images(), "ccc");
}

#[test]
fn an_old_template_gets_its_replica_set_back_with_the_next_revision() {
    let mut story = Story::deployed(workload(2, "a", bounds(1, 0)));
    let first = story.status().newest;
    for image in ["b", "a"] {
        story.deploy(workload(2, image, bounds(1, 0)));
        story.rest();
    }
    assert_eq!(story.sizes(), [("a", 2), ("b", 0)]);
    assert_eq!((story.status().newest, revision(&story)), (first, Some(3)));
}

#[test]
fn the_oldest_revisions_beyond_the_limit_are_deleted() {
    let mut story = Story::at_newest_level();
    for image in ["a", "b", "c", "a", "d"] {
        let mut spec = workload(1, image, bounds(1, 0));
        spec.rollout.revision_history_max = 2;
        story.deploy(spec);
        story.rest();
    }
    assert_eq!(story.sizes(), [("a", 0), ("c", 0), ("d", 1)]);
}

#[test]
fn a_new_deployment_adopts_the_replica_sets_of_its_predecessor_and_replaces_no_pod() {
    let mut story = Story::deployed(workload(2, "a", bounds(1, 0)));
    let pods = story.names();
    story.delete(&object(ObjectKind::Deployment, "web"), Propagation::Orphan);
    story.deploy(workload(2, "a", bounds(1, 0)));
    story.rest();
    assert_eq!((story.names(), story.status().available), (pods, 2));
}

#[test]
fn a_rollout_without_progress_times_out_and_goes_on() {
    let mut story = Story::deployed(workload(2, "a", bounds(1, 0)));
    deploy_broken(&mut story, workload(2, "bad", bounds(1, 0)));
    story.pass(599_000);
    assert_eq!((story.status().progress, reason(&story)), (Progress::Updating, Reason::WaitsForPod));
    story.pass(1_000);
    assert_eq!((story.status().progress, story.status().has_minimum), (Progress::TimedOut, true));
    assert!(!story.draft.state().waits_for_time());
    story.broken_images.clear();
    story.rest();
    assert_eq!(story.status().progress, Progress::Complete);
}

#[test]
fn a_pause_does_not_hide_a_missed_deadline() {
    let mut story = Story::deployed(workload(2, "a", bounds(1, 0)));
    let mut spec = workload(2, "bad", bounds(1, 0));
    deploy_broken(&mut story, spec.clone());
    story.pass(600_000);
    spec.rollout.is_paused = true;
    story.deploy(spec);
    assert_eq!(story.status().progress, Progress::TimedOut);
}

#[test]
fn a_rollout_waits_until_a_new_pod_has_been_ready_for_long_enough() {
    let mut story = Story::deployed(workload(1, "a", bounds(1, 0)));
    story.deploy(WorkloadSpec { min_ready_ms: 5_000, ..workload(1, "b", bounds(1, 0)) });
    story.rest();
    story.pass(4_000);
    assert_eq!((story.sizes(), story.status().ready, story.status().available), (vec![("a", 1), ("b", 1)], 2, 1));
    story.pass(1_000);
    assert_eq!(story.sizes(), [("a", 0), ("b", 1)]);
}

#[test]
fn a_budget_expects_the_replicas_of_the_deployment_also_during_a_surge() {
    let mut story = Story::deployed(workload(3, "a", bounds(1, 0)));
    let bound = BudgetBound::MaxUnavailable(Amount::Count(1));
    let spec = BudgetSpec { selector: labels(&[("app", "web")]), bound, ..BudgetSpec::default() };
    story.change(Command::ApplyBudget { budget: key("web"), labels: Labels::new(), annotations: Labels::new(), spec });
    let pods = story.names();
    deploy_broken(&mut story, workload(3, "bad", bounds(1, 0)));
    assert_eq!(story.draft.state().budgets[&key("web")].noted().expected, 3);
    let evict = |pod: &str| Command::EvictPod { pod: key(pod), grace_ms: None, uid: None };
    story.change(evict(&pods[0]));
    assert!(matches!(story.submit(evict(&pods[1])), Err(Rejection::BudgetExhausted { .. })));
}

#[test]
fn the_same_manifest_changes_nothing_and_another_spelling_replaces_no_pod() {
    let mut spec = workload(2, "a", bounds(1, 0));
    let mut story = Story::deployed(spec.clone());
    let (pods, again) = (story.names(), apply_workload(WorkloadKind::Deployment, key("web"), spec.clone()));
    assert!(matches!(story.ask(again), Outcome::Unchanged(_)));
    Arc::make_mut(&mut spec.template).spelling = "{}".to_owned().into();
    story.deploy(spec.clone());
    story.rest();
    assert_eq!((story.names(), revision(&story)), (pods, Some(1)));
    assert!(
        story.draft.state().workloads[WorkloadKind::ReplicaSet]
            .values()
            .all(|set| set.spec.template.spelling == spec.template.spelling)
    );
}

#[test]
fn a_selector_cannot_change_and_must_match_the_template() {
    let mut story = Story::deployed(workload(1, "a", None));
    let other = WorkloadSpec { selector: labels(&[("app", "other")]), ..workload(1, "a", None) };
    for (name, expected) in [("web", "spec.selector"), ("new", "spec.template.metadata.labels")] {
        let refused = story.submit(apply_workload(WorkloadKind::Deployment, key(name), other.clone()));
        assert!(matches!(refused, Err(Rejection::Invalid { field, .. }) if field == expected), "{refused:?}");
    }
}

#[test]
fn a_surge_makes_at_most_twice_the_replicas() {
    let mut story = Story::deployed(workload(2, "a", bounds(300, 0)));
    story.deploy(workload(2, "b", bounds(300, 0)));
    story.deploy(workload(3, "b", bounds(300, 0)));
    assert_eq!(story.sizes(), [("a", 3), ("b", 3)]);
}

#[test]
fn a_new_replica_set_keeps_the_pods_that_the_former_one_has_orphaned() {
    let mut story = Story::deployed(workload(3, "a", bounds(1, 0)));
    let (pods, set) = (story.names(), story.draft.state().keys(ObjectKind::ReplicaSet, None).next().unwrap());
    story.delete(&(ObjectKind::ReplicaSet, set), Propagation::Orphan);
    story.rest();
    assert_eq!((story.names(), story.status().available), (pods, 3));
}
