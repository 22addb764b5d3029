//! The taints that people give to nodes, and pods that name their node.

use crate::story::objects::{bounds, with_claim, workload};
use crate::story::{Story, key, template};
use domain::Command;
use domain::spec::{Taint, Template, Toleration};
use std::sync::Arc;

fn taint(story: &mut Story, node: &str, effects: &[&str]) {
    let taint = |effect: &&str| Taint { key: "reserved".into(), effect: (*effect).into(), ..Taint::default() };
    story.change(Command::TaintNode { node: node.into(), taints: effects.iter().map(taint).collect() });
}

/// Makes a pod that names the node `n1`, and returns whether it is placed.
fn place_on_n1(story: &mut Story, pod: &str, tolerations: Vec<Toleration>) -> bool {
    let template = Arc::new(Template { node_name: "n1".into(), tolerations, ..(*template("a")).clone() });
    story.change(Command::ApplyPod { pod: key(pod), template });
    story.pod(pod).is_some_and(|pod| pod.binding.as_ref().is_some_and(|binding| binding.node.as_str() == "n1"))
}

#[test]
fn a_taint_keeps_pods_away_through_a_restart_until_it_is_removed() {
    let mut story = Story::at_newest_level();
    ["n1", "n2", "n3"].iter().for_each(|node| taint(&mut story, node, &["NoSchedule"]));
    story.register("n1", "boot-2", &[]).unwrap();
    story.change(Command::ApplyPod { pod: key("one"), template: template("a") });
    assert!(story.pod("one").unwrap().binding.is_none());
    taint(&mut story, "n2", &[]);
    assert_eq!(story.node_of("one"), "n2");
}

#[test]
fn only_no_execute_drives_pods_out() {
    let mut story = Story::deployed(workload(3, "a", bounds(1, 0)));
    taint(&mut story, "n1", &["NoSchedule", "PreferNoSchedule"]);
    story.rest();
    assert!(story.removed().is_empty());
    taint(&mut story, "n1", &["NoExecute"]);
    story.rest();
    assert_eq!((story.removed().len(), story.status().available), (1, 3));
    assert!(story.names().iter().all(|pod| story.node_of(pod) != "n1"));
}

#[test]
fn no_execute_spares_a_pod_that_tolerates_it_and_ends_no_hold() {
    let mut story = Story::at_newest_level();
    assert!(
        place_on_n1(&mut story, "plain", Vec::new())
            && place_on_n1(&mut story, "tolerant", vec![Toleration::default()])
    );
    story.partition("n1");
    taint(&mut story, "n1", &["NoExecute"]);
    story.rest();
    assert!(story.pod("plain").is_some_and(|pod| pod.hold.is_some() && pod.deletion.is_some()));
    assert!(story.pod("tolerant").is_some_and(|pod| pod.deletion.is_none()));
}

#[test]
fn a_pod_that_names_its_node_ignores_a_cordon_and_no_schedule() {
    let mut story = Story::at_newest_level();
    story.change(Command::CordonNode { node: "n1".into() });
    taint(&mut story, "n1", &["NoSchedule"]);
    assert!(place_on_n1(&mut story, "one", Vec::new()));
    taint(&mut story, "n1", &["NoExecute"]);
    assert!(!place_on_n1(&mut story, "two", Vec::new()) && story.pod("two").unwrap().binding.is_none());
}

#[test]
fn a_pod_that_names_an_unreachable_node_waits_for_it() {
    let mut story = Story::at_newest_level();
    story.partition("n1");
    assert!(!place_on_n1(&mut story, "one", Vec::new()));
    story.heal("n1", &[]);
    assert_eq!(story.node_of("one"), "n1");
}

/// The command that lets a pod tolerate every taint.
fn tolerate_all(pod: &str, seconds: Option<i64>) -> Command {
    let kept = Template::default().kept_with_toleration_seconds([seconds].into_iter());
    Command::SetTolerations {
        pod: key(pod),
        tolerations: vec![Toleration::default()],
        kept,
        spelling: Default::default(),
    }
}

#[test]
fn an_added_toleration_keeps_a_pod_on_its_node_and_replaces_none() {
    let mut story = Story::deployed(workload(1, "a", None));
    let pod = story.names().remove(0);
    let node = story.node_of(&pod);
    story.change(tolerate_all(&pod, None));
    taint(&mut story, &node, &["NoExecute"]);
    story.rest();
    assert_eq!(story.names(), [pod]);
}

#[test]
fn a_shorter_toleration_starts_a_pod_beside_a_held_one_only_if_that_has_no_claim() {
    let spec = workload(1, "a", bounds(1, 0));
    for (spec, expected) in [(spec.clone(), 2), (with_claim(spec), 1)] {
        let mut story = Story::deployed(spec);
        let pod = story.names().remove(0);
        story.change(tolerate_all(&pod, None));
        story.partition(&story.node_of(&pod));
        assert_eq!(story.names().len(), 1);
        story.change(tolerate_all(&pod, Some(0)));
        story.pass(1);
        assert_eq!(story.names().len(), expected);
        assert!(story.pod(&pod).is_some_and(|pod| pod.hold.is_some()));
    }
}
