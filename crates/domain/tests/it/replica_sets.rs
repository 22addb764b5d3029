//! Replica sets: the pods that they make, adopt, release and delete.

use crate::story::objects::{apply_workload, object, workload};
use crate::story::{Story, key, labels, set, template};
use domain::command::PodReport;
use domain::object::{Phase, PodStatus};
use domain::spec::Labels;
use domain::workload::WorkloadKind;
use domain::{Command, ObjectKind, Reason};

fn scale(story: &mut Story, replicas: u32) {
    story.change(apply_workload(WorkloadKind::ReplicaSet, key("web"), workload(replicas, "a", None)));
    story.rest();
}

fn running(replicas: u32) -> (Story, Vec<String>) {
    let mut story = Story::at_newest_level();
    scale(&mut story, replicas);
    let names = story.names();
    (story, names)
}

#[test]
fn a_deleted_pod_is_replaced_at_once_under_another_name() {
    let (mut story, pods) = running(1);
    story.delete_pod(&pods[0]);
    assert_eq!(
        (story.names().len(), story.why(&object(ObjectKind::ReplicaSet, "web")).reason),
        (2, Reason::WaitsForPod)
    );
    story.rest();
    assert!(story.names().len() == 1 && story.names() != pods);
}

#[test]
fn a_pod_that_has_failed_is_replaced() {
    let (mut story, pods) = running(1);
    let binding = story.pod(&pods[0]).unwrap().binding.clone().unwrap();
    let status = PodStatus { phase: Phase::Failed, ..PodStatus::default() };
    let reports = vec![PodReport { pod: key(&pods[0]), uid: story.uid(&pods[0]), status, ..PodReport::default() }];
    let (node, incarnation) = (binding.node, binding.incarnation);
    story.change(Command::Report { node, incarnation, reports, ended: Vec::new(), removed_volumes: Vec::new() });
    story.rest();
    assert!(story.names().len() == 1 && story.names() != pods);
}

#[test]
fn a_matching_pod_without_a_controller_is_adopted_and_one_of_a_set_is_not() {
    let mut story = Story::at_newest_level();
    story.change(Command::ApplyPod { pod: key("bare"), template: template("b") });
    story.apply("db", set(1));
    scale(&mut story, 2);
    assert_eq!(story.images(), "aab");
    assert!(
        story.pod("bare").unwrap().meta.controller().is_some() && story.pod("db-0").unwrap().meta.owners().is_empty()
    );
    story.change(Command::ApplyPod { pod: key("late"), template: template("b") });
    assert!(story.pod("late").is_none_or(|pod| pod.deletion.is_some()), "it is adopted as a surplus");
}

#[test]
fn a_pod_with_other_labels_is_released_and_replaced() {
    let (mut story, pods) = running(1);
    let (labels, annotations) = (labels(&[("app", "debug")]), Labels::new());
    story.change(Command::MarkPod { pod: key(&pods[0]), labels, annotations, finalizers: Vec::new() });
    story.rest();
    assert_eq!(story.names().len(), 2);
    assert!(story.pod(&pods[0]).is_some_and(|pod| pod.meta.owners().is_empty() && pod.is_ready()));
}

#[test]
fn a_scale_down_deletes_unready_pods_first_and_then_the_cheapest() {
    let (mut story, pods) = running(3);
    for (pod, cost) in pods.iter().zip(["9", "-1", "1"]) {
        let annotations = labels(&[("controller.kubernetes.io/pod-deletion-cost", cost)]);
        story.change(Command::MarkPod {
            pod: key(pod),
            labels: labels(&[("app", "web")]),
            annotations,
            finalizers: Vec::new(),
        });
    }
    story.broken.insert(pods[0].clone());
    story.rest();
    scale(&mut story, 2);
    scale(&mut story, 1);
    assert_eq!(story.removed(), pods[..2]);
}

#[test]
fn a_scale_down_keeps_the_pods_spread() {
    for replicas in [3, 5] {
        let (mut story, _) = running(9);
        scale(&mut story, replicas);
        let counts: Vec<u32> = story.draft.state().nodes.values().map(|node| node.pod_count).collect();
        assert!(counts.iter().all(|count| (replicas / 3..=replicas.div_ceil(3)).contains(count)), "{counts:?}");
    }
}
