//! Daemon sets: one pod on each node that fits.

use crate::story::objects::{apply_workload, bounds, object, workload};
use crate::story::{Story, key, labels, template};
use domain::extra::Propagation;
use domain::spec::{Labels, Taint, Toleration};
use domain::status::DaemonSetStatus;
use domain::workload::{Rolling, WorkloadKind};
use domain::{Command, ObjectKind, Reason};
use std::sync::Arc;

const KIND: WorkloadKind = WorkloadKind::DaemonSet;

fn started(rolling: Option<Rolling>) -> Story {
    let mut story = Story::at_newest_level();
    story.change(apply_workload(KIND, key("logs"), workload(0, "a", rolling)));
    story.rest();
    story
}

fn status(story: &Story) -> DaemonSetStatus {
    story.draft.state().workloads[WorkloadKind::DaemonSet][&key("logs")].noted_of_daemon_set()
}

/// The nodes of the pods, once the agents have done their work.
fn nodes(story: &mut Story) -> String {
    story.rest();
    let mut nodes: Vec<_> = story.names().iter().map(|pod| story.node_of(pod)).collect();
    nodes.sort();
    nodes.join(" ")
}

#[test]
fn pods_follow_the_nodes_their_labels_and_their_taints() {
    let mut story = started(bounds(0, 1));
    story.change(Command::CordonNode { node: "n1".into() });
    story.register("n4", "boot-1", &[]).unwrap();
    for (node, effect) in [("n2", "NoSchedule"), ("n3", "NoExecute")] {
        let taints = vec![Taint { key: "gpu".into(), effect: effect.into(), ..Taint::default() }];
        story.change(Command::TaintNode { node: node.into(), taints });
    }
    assert_eq!(nodes(&mut story), "n1 n2 n4");
    assert_eq!((status(&story).desired, status(&story).misscheduled), (2, 1));
    story.names().iter().for_each(|pod| story.delete_pod(pod));
    assert_eq!(nodes(&mut story), "n1 n4");
    let tolerations = vec![Toleration { key: "gpu".into(), ..Toleration::default() }];
    story.edit(KIND, "logs", |spec| Arc::make_mut(&mut spec.template).tolerations = tolerations);
    assert_eq!(nodes(&mut story), "n1 n2 n3 n4");
    let disk = labels(&[("disk", "ssd")]);
    story.edit(KIND, "logs", |spec| Arc::make_mut(&mut spec.template).node_selector = disk.clone());
    assert_eq!(nodes(&mut story), "");
    story.change(Command::MarkNode { node: "n3".into(), labels: disk, annotations: Labels::new() });
    assert_eq!(nodes(&mut story), "n3");
}

#[test]
fn a_rolling_update_stays_within_max_unavailable() {
    for (unavailable, stuck) in [(1, "aab"), (2, "abb")] {
        let mut story = started(bounds(0, unavailable));
        story.broken_images.insert("b".to_owned());
        story.edit(KIND, "logs", |spec| spec.template = template("b"));
        story.rest();
        assert_eq!((story.images().as_str(), status(&story).available), (stuck, 3 - unavailable));
        assert_eq!(story.why(&object(ObjectKind::DaemonSet, "logs")).reason, Reason::WaitsForPod);
        story.edit(KIND, "logs", |spec| spec.template = template("c"));
        story.rest();
        assert_eq!((story.images().as_str(), status(&story).updated), ("ccc", 3));
    }
}

#[test]
fn on_delete_replaces_only_deleted_pods() {
    let mut story = started(None);
    story.edit(KIND, "logs", |spec| spec.template = template("b"));
    story.delete_pod(&story.names()[0]);
    story.rest();
    assert_eq!(story.images(), "aab");
    assert_eq!(story.why(&object(ObjectKind::DaemonSet, "logs")).reason, Reason::RolloutByHand);
}

#[test]
fn a_held_pod_blocks_no_rollout_and_is_updated_when_its_node_returns() {
    let mut story = started(bounds(0, 1));
    let pod = story.names().remove(0);
    let (node, uid) = (story.node_of(&pod), story.uid(&pod));
    story.partition(&node);
    story.edit(KIND, "logs", |spec| spec.template = template("b"));
    story.rest();
    assert_eq!((story.images().as_str(), status(&story).desired, status(&story).held), ("abb", 2, 1));
    assert!(story.pod(&pod).is_some_and(|pod| pod.deletion.is_none()));
    story.heal(&node, &[uid]);
    story.rest();
    assert_eq!(story.images(), "bbb");
}

#[test]
fn orphans_are_adopted() {
    let mut story = started(bounds(0, 1));
    let pods = story.names();
    story.delete(&object(ObjectKind::DaemonSet, "logs"), Propagation::Orphan);
    story.change(apply_workload(KIND, key("logs"), workload(0, "a", bounds(0, 1))));
    story.rest();
    assert_eq!((story.names(), status(&story).available), (pods, 3));
}
