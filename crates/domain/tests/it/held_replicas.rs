//! A pod of a deployment on an unreachable node stays held. Only one without claims gets another beside it.

use crate::story::objects::{Object, apply_workload, bounds, object, with_claim, workload};
use crate::story::{Story, key, labels};
use domain::extra::Propagation;
use domain::spec::{AccessModes, Labels, Toleration};
use domain::workload::{WorkloadKind, WorkloadSpec};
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

/// A deployment at rest whose claim has the mode ReadWriteMany, so that placement holds no pod back.
fn sharing(spec: WorkloadSpec) -> Story {
    let mut story = Story::at_newest_level();
    story.make_claim("files", AccessModes { read_write_many: true, ..AccessModes::default() });
    story.deploy(spec);
    story.rest();
    story
}

fn replica_set(story: &Story) -> Object {
    (
        ObjectKind::ReplicaSet,
        story.draft.state().keys(ObjectKind::ReplicaSet, None).next().expect("there is a replica set"),
    )
}

fn relabel_pod(story: &mut Story, pod: &str) {
    let (labels, annotations) = (labels(&[("app", "aside")]), Labels::new());
    story.change(Command::MarkPod { pod: key(pod), labels, annotations, finalizers: Vec::new() });
}

fn relabel_set(story: &mut Story) {
    let (_, workload) = replica_set(story);
    let set = Arc::clone(&story.draft.state().workloads[WorkloadKind::ReplicaSet][&workload]);
    story.change(Command::ApplyWorkload {
        kind: WorkloadKind::ReplicaSet,
        workload,
        labels: labels(&[("app", "aside")]),
        annotations: set.meta.annotations.clone(),
        spec: set.spec.clone(),
    });
}

/// Changes after which a deployment no longer counts its pod, or another deployment takes its place. `web` explains the wait.
type Loss = fn(&mut Story, &str, WorkloadSpec);
const LOSSES: [(&str, Loss); 8] = [
    ("a relabelled pod of a deleted set", |story, pod, _| {
        relabel_pod(story, pod);
        story.delete(&replica_set(story), Propagation::Background);
    }),
    ("a relabelled pod of a set that orphans it", |story, pod, _| {
        relabel_pod(story, pod);
        story.delete(&replica_set(story), Propagation::Orphan);
    }),
    ("a relabelled pod without owners", |story, pod, _| {
        relabel_pod(story, pod);
        story.set_owners(&object(ObjectKind::Pod, pod), Vec::new());
    }),
    ("a pod with another controller", |story, pod, _| {
        let [role] = story.make_roles(["operator"]);
        let owner = domain::extra::Owner { is_controller: Some(true), ..story.reference(&role) };
        story.set_owners(&object(ObjectKind::Pod, pod), vec![owner]);
    }),
    ("a relabelled set", |story, _, _| relabel_set(story)),
    ("a set that is deleted in the foreground, and a deployment that is made again", |story, _, spec| {
        story.delete(&replica_set(story), Propagation::Foreground);
        story.delete(&object(ObjectKind::Deployment, "web"), Propagation::Background);
        story.deploy(spec);
    }),
    ("a deployment that is deleted in the foreground, and one of another name", |story, _, spec| {
        story.delete(&object(ObjectKind::Deployment, "web"), Propagation::Foreground);
        story.change(apply_workload(WorkloadKind::Deployment, key("next"), spec));
    }),
    ("a deployment that is made again with another selector", |story, _, mut spec| {
        story.delete(&object(ObjectKind::Deployment, "web"), Propagation::Background);
        spec.selector = labels(&[("app", "shop")]);
        Arc::make_mut(&mut spec.template).labels = spec.selector.clone();
        story.deploy(spec);
    }),
];

#[test]
fn no_change_of_labels_or_owners_takes_its_place_from_a_held_pod() {
    for (name, lose) in LOSSES {
        for (spec, _) in irreplaceable() {
            let mut story = sharing(spec.clone());
            let pod = story.names().remove(0);
            let node = story.node_of(&pod);
            story.partition(&node);
            lose(&mut story, &pod, spec);
            story.rest();
            assert_eq!(story.names(), [pod.as_str()], "{name}");
            let deployments = &story.draft.state().workloads[WorkloadKind::Deployment];
            let (waiting, _) = deployments.iter().find(|(_, one)| !one.meta.is_deleting()).unwrap();
            let waiting = (ObjectKind::Deployment, waiting.clone());
            let why = story.why(&waiting);
            assert!(why.sentence.contains(&pod) && why.exits.len() >= 3, "{name}: {why:?}");

            story.change(Command::RemoveNode { node: node.into() });
            story.rest();
            assert_eq!(
                story.draft.state().workloads[WorkloadKind::Deployment][&waiting.1].noted().available,
                1,
                "{name}"
            );
        }
    }
}

#[test]
fn a_deployment_that_is_made_again_leaves_the_place_of_a_held_pod_whose_set_has_left_it() {
    let spec = with_claim(workload(1, "a", None));
    let mut story = sharing(spec.clone());
    let pod = story.names().remove(0);
    story.partition(&story.node_of(&pod));
    relabel_set(&mut story);
    story.delete(&object(ObjectKind::Deployment, "web"), Propagation::Background);
    story.deploy(spec);
    story.rest();
    assert_eq!(story.names(), [pod.as_str()]);
}

#[test]
fn the_place_of_a_stray_without_a_claim_is_filled_when_its_hold_ends() {
    let ends: [fn(&mut Story, &str, &str); 3] = [
        |story, pod, node| story.heal(node, &[story.uid(pod)]),
        |story, _, node| story.change(Command::RemoveNode { node: node.into() }),
        |story, _, node| {
            story.cut.clear();
            story.register(node, "boot-2", &[]).unwrap();
        },
    ];
    for (number, end) in ends.into_iter().enumerate() {
        let (mut story, pod, node) = held(workload(1, "a", None));
        relabel_set(&mut story);
        story.rest();
        assert_eq!(story.status().replicas, 0, "{number}");
        end(&mut story, &pod, &node);
        story.rest();
        assert_eq!(story.status().available, 1, "{number}");
    }
}

#[test]
fn a_deleted_pod_with_a_claim_keeps_its_place_until_it_has_stopped() {
    for rolling in [None, bounds(1, 0)] {
        let mut story = sharing(with_claim(workload(1, "a", rolling)));
        let pod = story.names().remove(0);
        story.delete_pod(&pod);
        assert_eq!(story.names(), [pod.as_str()]);
        let why = story.why(&object(ObjectKind::Deployment, "web"));
        assert!(why.reason == Reason::WaitsForPodToGo && why.sentence.contains(&pod), "{why:?}");
        story.rest();
        assert!(story.pod(&pod).is_none() && story.status().available == 1);
    }
}

#[test]
fn an_ending_pod_of_a_deleted_deployment_keeps_a_place_of_the_next_one() {
    let spec = with_claim(workload(1, "a", None));
    let mut story = sharing(spec.clone());
    let pod = story.names().remove(0);
    story.delete(&object(ObjectKind::Deployment, "web"), Propagation::Background);
    relabel_pod(&mut story, &pod);
    story.deploy(spec);
    assert_eq!(story.names(), [pod.as_str()]);
    story.rest();
    assert!(story.pod(&pod).is_none() && story.status().available == 1);
}

#[test]
fn a_deleted_pod_is_replaced_at_once_if_it_cannot_write_or_shares_its_claim_with_other_replicas() {
    let mut reader = with_claim(workload(1, "a", None));
    let mount = domain::spec::Mount { volume: "files".into(), read_only: true, ..Default::default() };
    Arc::make_mut(&mut reader.template).containers[0].mounts.push(mount);
    for spec in [workload(1, "a", None), reader, with_claim(workload(3, "a", bounds(1, 0)))] {
        let mut story = sharing(spec.clone());
        story.delete_pod(&story.names().remove(0));
        let placed = story.draft.state().pods.values().filter(|pod| pod.binding.is_some());
        assert_eq!(placed.count(), spec.replicas as usize + 1);
    }
}

#[test]
fn deployments_that_share_a_claim_go_on_beside_a_held_pod() {
    let mut story = sharing(with_claim(workload(1, "a", bounds(1, 0))));
    story.partition(&story.node_of(&story.names().remove(0)));
    story.deploy(with_claim(workload(3, "a", bounds(1, 0))));
    // Its selector matches the held pod, too.
    story.change(apply_workload(WorkloadKind::Deployment, key("canary"), with_claim(workload(1, "b", None))));
    story.rest();
    assert_eq!(story.images(), "aaab");
    assert_eq!(story.draft.state().pods.values().filter(|pod| pod.is_ready()).count(), 3);
}
