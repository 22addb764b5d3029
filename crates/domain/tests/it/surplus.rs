//! `why` names the surplus pod that a set or a workload waits for.

use crate::story::objects::{apply_workload, bounds, object, workload};
use crate::story::{Story, key, labels, running, set};
use domain::spec::{PodManagement, SetSpec};
use domain::workload::WorkloadKind;
use domain::{ObjectKind, Reason};
use std::sync::Arc;

#[track_caller]
fn assert_waits_for(story: &Story, kind: ObjectKind, pod: &str) {
    let why = story.why(&object(kind, "web"));
    assert_eq!((why.reason, why.blocking), (Reason::WaitsForPodToGo, Some((ObjectKind::Pod, key(pod)))));
}

#[test]
fn an_ordered_set_waits_for_its_highest_pod_and_a_parallel_one_for_a_held_one() {
    for (policy, held, expected) in [
        (PodManagement::OrderedReady, "web-2", "web-2"),
        (PodManagement::OrderedReady, "web-1", "web-2"),
        (PodManagement::Parallel, "web-1", "web-1"),
    ] {
        let mut story = running(SetSpec { policy, ..set(3) });
        story.partition(&story.node_of(held));
        story.scale("web", 0);
        assert_waits_for(&story, ObjectKind::StatefulSet, expected);
    }
    let mut story = running(set(11));
    story.scale("web", 1);
    assert_waits_for(&story, ObjectKind::StatefulSet, "web-10");
}

#[test]
fn a_deployment_waits_for_a_held_pod_after_a_scale_in_or_a_rollout() {
    for next in [workload(0, "a", bounds(1, 0)), workload(1, "b", bounds(1, 0))] {
        let mut story = Story::deployed(workload(1, "a", bounds(1, 0)));
        let held = story.names().remove(0);
        story.partition(&story.node_of(&held));
        story.rest();
        assert_eq!(story.why(&object(ObjectKind::Deployment, "web")).reason, Reason::AsWanted);
        story.deploy(next);
        story.rest();
        assert_waits_for(&story, ObjectKind::Deployment, &held);
        story.force_delete(&held);
        assert_eq!(story.why(&object(ObjectKind::Deployment, "web")).reason, Reason::AsWanted);
    }
}

#[test]
fn a_daemon_set_waits_for_a_pod_on_a_node_that_no_longer_fits() {
    let mut story = Story::at_newest_level();
    let mut spec = workload(0, "a", bounds(0, 1));
    story.change(apply_workload(WorkloadKind::DaemonSet, key("web"), spec.clone()));
    story.rest();
    let held = story.names().remove(1);
    story.partition(&story.node_of(&held));
    Arc::make_mut(&mut spec.template).node_selector = labels(&[("disk", "none")]);
    story.change(apply_workload(WorkloadKind::DaemonSet, key("web"), spec));
    story.rest();
    assert_waits_for(&story, ObjectKind::DaemonSet, &held);
}
