//! A pod of a deployment on an unreachable node stays held. Only one without claims gets another beside it.

use crate::story::Story;
use crate::story::objects::{bounds, object, with_claim, workload};
use domain::extra::Propagation;
use domain::spec::Toleration;
use domain::workload::WorkloadSpec;
use domain::{Command, ObjectKind, Reason};
use std::sync::Arc;

const HOUR_MS: u64 = 3_600_000;

/// A deployment at rest whose first pod is held, with the name of that pod and of its node.
fn held(spec: WorkloadSpec) -> (Story, String, String) {
    let mut story = Story::deployed(spec);
    let pod = story.names().remove(0);
    let node = story.node_of(&pod);
    story.partition(&node);
    story.rest();
    (story, pod, node)
}

/// Pods that get no other beside them, each with the words in which `why` says so.
fn irreplaceable() -> [(WorkloadSpec, &'static str); 3] {
    [
        (with_claim(workload(1, "a", bounds(1, 0))), "may still write to persistentvolumeclaim files"),
        (with_claim(workload(1, "a", bounds(0, 1))), "may still write to persistentvolumeclaim files"),
        (workload(1, "a", None), "the strategy Recreate"),
    ]
}

fn tolerating(seconds: Option<&str>) -> WorkloadSpec {
    let mut spec = workload(1, "a", bounds(1, 0));
    let template = Arc::make_mut(&mut spec.template);
    template.tolerations.push(Toleration { key: "node.kubernetes.io/unreachable".into(), ..Toleration::default() });
    template.kept.extend(seconds.map(|seconds| ("tolerations/0/tolerationSeconds".into(), seconds.into())));
    spec
}

#[test]
fn a_held_pod_without_claims_gets_another_beside_it_and_stays_held() {
    let (mut story, pod, _) = held(workload(3, "a", bounds(1, 0)));
    story.pass(HOUR_MS);
    assert!(story.pod(&pod).is_some_and(|pod| pod.hold.is_some() && pod.deletion.is_none()));
    assert_eq!((story.names().len(), story.status().available, story.status().held), (4, 3, 1));
    assert!(story.why(&object(ObjectKind::Pod, &pod)).sentence.contains("has started another pod beside it"));
    let why = story.why(&object(ObjectKind::Deployment, "web"));
    assert!(why.reason == Reason::AsWanted && why.evidence[0].contains(&pod), "{why:?}");
}

#[test]
fn the_surplus_is_deleted_when_the_held_pod_returns() {
    let (mut story, pod, node) = held(workload(3, "a", bounds(1, 0)));
    story.heal(&node, &[story.uid(&pod)]);
    story.rest();
    assert_eq!((story.names().len(), story.status().available, story.status().held), (3, 3, 0));
}

#[test]
fn a_held_pod_without_claims_blocks_no_rollout() {
    for spec in [workload(1, "a", bounds(0, 1)), workload(1, "a", bounds(1, 0)), tolerating(None)] {
        let (mut story, pod, _) = held(spec.clone());
        story.deploy(workload(1, "b", spec.rollout.rolling));
        story.rest();
        assert_eq!((story.images().as_str(), story.status().updated, story.status().available), ("ab", 1, 1));
        assert!(story.pod(&pod).is_some_and(|pod| pod.hold.is_some() && pod.deletion.is_some()));
    }
}

#[test]
fn a_toleration_delays_the_other_pod_by_its_seconds() {
    let (mut story, pod, _) = held(tolerating(Some("60")));
    assert!(story.why(&object(ObjectKind::Pod, &pod)).sentence.contains("of its toleration"));
    story.pass(59_000);
    assert!(story.names().len() == 1 && story.draft.state().waits_for_time());
    story.pass(1_000);
    assert_eq!(story.names().len(), 2);
}

#[test]
fn a_toleration_without_seconds_lasts_for_ever() {
    let (mut story, pod, _) = held(tolerating(None));
    story.pass(HOUR_MS);
    assert!(story.names().len() == 1 && !story.draft.state().waits_for_time());
    assert!(story.why(&object(ObjectKind::Pod, &pod)).sentence.contains("without a time limit"));
}

#[test]
fn a_held_pod_with_a_claim_or_recreate_gets_no_other_also_when_it_is_being_deleted() {
    for (spec, words) in irreplaceable() {
        let (mut story, pod, _) = held(spec.clone());
        let changes: [&dyn Fn(&mut Story); 3] =
            [&|story| story.pass(HOUR_MS), &|story| story.delete_pod(&pod), &|story| {
                let mut next = spec.clone();
                Arc::make_mut(&mut next.template).containers[0].image = "b".into();
                story.deploy(next);
            }];
        for change in changes {
            change(&mut story);
            story.rest();
            assert_eq!(story.names(), [pod.as_str()]);
            let why = story.why(&object(ObjectKind::Deployment, "web"));
            assert!(
                why.reason == Reason::WaitsForPod && why.sentence.contains(words) && 3 <= why.exits.len(),
                "{why:?}"
            );
        }
    }
}

#[test]
fn each_exit_lets_another_pod_start() {
    let exits: [fn(&mut Story, &str, &str); 3] = [
        |story, pod, _| story.force_delete(pod),
        |story, _, node| story.change(Command::RemoveNode { node: node.into() }),
        |story, _, node| {
            story.cut.clear();
            story.register(node, "boot-2", &[]).unwrap();
        },
    ];
    for (spec, _) in irreplaceable() {
        for exit in exits {
            let (mut story, pod, node) = held(spec.clone());
            exit(&mut story, &pod, &node);
            story.rest();
            assert!(story.pod(&pod).is_none());
            assert_eq!((story.names().len(), story.status().available), (1, 1));
        }
    }
}

#[test]
fn the_deletion_of_a_replica_set_or_a_deployment_is_no_exit() {
    for ((spec, _), kind) in irreplaceable()
        .into_iter()
        .flat_map(|case| [(case.clone(), ObjectKind::ReplicaSet), (case, ObjectKind::Deployment)])
    {
        let (mut story, pod, node) = held(spec.clone());
        let owner = story.draft.state().keys(kind, None).next().unwrap();
        story.delete(&(kind, owner), Propagation::Background);
        story.deploy(spec);
        story.rest();
        assert_eq!(story.names(), [pod.as_str()]);
        let why = story.why(&object(ObjectKind::Deployment, "web"));
        assert!(why.sentence.contains(&pod) && 3 <= why.exits.len(), "{why:?}");
        story.change(Command::RemoveNode { node: node.into() });
        story.rest();
        assert!(story.pod(&pod).is_none() && story.status().available == 1);
    }
}

#[test]
fn orphaning_a_held_pod_is_no_exit() {
    for ((spec, _), is_deleted) in irreplaceable().into_iter().flat_map(|case| [(case.clone(), false), (case, true)]) {
        let (mut story, pod, node) = held(spec);
        if is_deleted {
            story.delete_pod(&pod);
        }
        let set = story.draft.state().keys(ObjectKind::ReplicaSet, None).next().unwrap();
        story.delete(&(ObjectKind::ReplicaSet, set), Propagation::Orphan);
        story.rest();
        assert_eq!(story.names(), [pod.as_str()]);
        assert_eq!(story.pod(&pod).unwrap().deletion.is_some(), is_deleted);
        story.change(Command::RemoveNode { node: node.into() });
        story.rest();
        assert!(story.pod(&pod).is_none() && story.status().available == 1);
    }
}

#[test]
fn a_held_pod_with_other_labels_is_released_only_when_its_hold_ends() {
    for (spec, _) in irreplaceable() {
        let (mut story, pod, node) = held(spec);
        let (labels, annotations) = Default::default();
        story.change(Command::MarkPod { pod: crate::story::key(&pod), labels, annotations, finalizers: Vec::new() });
        story.rest();
        assert_eq!(story.names(), [pod.as_str()]);
        story.heal(&node, &[story.uid(&pod)]);
        story.rest();
        assert!(story.pod(&pod).unwrap().meta.controller().is_none() && story.names().len() == 2);
    }
}
