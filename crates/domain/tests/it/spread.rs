//! `topologySpreadConstraints`, with the examples of the documentation of Kubernetes.

use crate::story::{Story, labels, set, template};
use domain::Command;
use domain::spec::{Labels, PodManagement, SetSpec, Template};
use serde_json::{Value, json};
use std::sync::Arc;

/// n1, n2 and n3 are in zone a, n4 is in zone b, and n5 in none.
fn zoned() -> Story {
    let mut story = Story::with_nodes(5);
    for (node, zone) in [("n1", "a"), ("n2", "a"), ("n3", "a"), ("n4", "b")] {
        put(&mut story, node, zone);
    }
    story
}

fn put(story: &mut Story, node: &str, zone: &str) {
    story.change(Command::MarkNode {
        node: node.into(),
        labels: labels(&[("zone", zone)]),
        annotations: Labels::new(),
    });
}

/// A required constraint over zones for the pods of `web`, with these changes.
fn constraint(changes: &Value) -> Value {
    let mut all = json!({"maxSkew": 1, "topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule",
        "labelSelector": {"matchLabels": {"app": "web"}}});
    for (field, value) in changes.as_object().into_iter().flatten() {
        all[field] = value.clone();
    }
    all
}

fn spread(replicas: u32, constraints: &Value, node_selector: Labels) -> SetSpec {
    let kept = labels(&[("topologySpreadConstraints", &constraints.to_string())]);
    let template = Arc::new(Template { kept, node_selector, ..(*template("a")).clone() });
    SetSpec { template, policy: PodManagement::Parallel, claim_templates: Vec::new(), ..set(replicas) }
}

/// The numbers of the pods in zone a, in zone b, on n5, and without a node.
fn counts(story: &Story) -> [usize; 4] {
    let nodes = || story.draft.state().pods.values().map(|pod| pod.binding.as_ref().map_or("", |on| on.node.as_str()));
    [&["n1", "n2", "n3"][..], &["n4"], &["n5"], &[""]].map(|group| nodes().filter(|node| group.contains(node)).count())
}

#[test]
fn no_zone_gets_more_pods_than_its_constraint_allows() {
    for (changes, expected) in [
        (json!({}), [4, 4, 0, 0]),
        (json!({"maxSkew": 2}), [5, 3, 0, 0]),
        (json!({"minDomains": 3}), [1, 1, 0, 6]),
        (json!({"labelSelector": {"matchExpressions": [{"key": "app", "operator": "Exists"}]}}), [4, 4, 0, 0]),
        (json!({"labelSelector": {"matchLabels": {"app": "other"}}}), [6, 2, 0, 0]),
        (json!({"matchLabelKeys": [domain::LABEL_POD_NAME]}), [6, 2, 0, 0]),
        (json!({"whenUnsatisfiable": "ScheduleAnyway"}), [4, 4, 0, 0]),
        (json!({"topologyKey": "rack"}), [6, 1, 1, 0]),
    ] {
        let mut story = zoned();
        story.apply("web", spread(8, &json!([constraint(&changes)]), Labels::new()));
        story.rest();
        assert_eq!(counts(&story), expected, "{changes}");
    }
}

#[test]
fn only_the_nodes_that_a_pod_may_use_count_unless_its_constraint_says_otherwise() {
    for (changes, expected) in [(json!({}), [3, 0, 0, 0]), (json!({"nodeAffinityPolicy": "Ignore"}), [1, 0, 0, 2])] {
        let mut story = zoned();
        story.apply("web", spread(3, &json!([constraint(&changes)]), labels(&[("zone", "a")])));
        assert_eq!(counts(&story), expected, "{changes}");
    }
}

#[test]
fn a_pod_waits_for_a_zone_that_is_cut_off_and_no_held_pod_moves() {
    let mut story = zoned();
    story.apply("web", spread(2, &json!([constraint(&json!({}))]), Labels::new()));
    story.rest();
    story.partition("n4");
    story.scale("web", 4);
    story.rest();
    assert_eq!(counts(&story), [2, 1, 0, 1]);
    let why = story.why(&crate::story::objects::object(domain::ObjectKind::Pod, "web-3"));
    assert!(format!("{why:?}").contains("topology spread constraints"), "{why:?}");

    put(&mut story, "n5", "b");
    assert_eq!(counts(&story), [2, 1, 1, 0]);
}

#[test]
fn a_zone_that_is_cut_off_or_cordoned_does_not_count_if_taints_are_honoured() {
    for is_cut in [true, false] {
        let mut story = zoned();
        story.apply("web", spread(2, &json!([constraint(&json!({"nodeTaintsPolicy": "Honor"}))]), Labels::new()));
        story.rest();
        if is_cut {
            story.partition("n4");
        } else {
            story.change(Command::CordonNode { node: "n4".into() });
        }
        story.scale("web", 5);
        assert_eq!(counts(&story), [4, 1, 0, 0]);
    }
}

#[test]
fn running_pods_stay_when_their_nodes_get_zones() {
    let mut story = Story::with_nodes(5);
    let spec = spread(5, &json!([constraint(&json!({}))]), Labels::new());
    assert!(story.draft.state().spreads_without_effect(&spec.template)[0].contains("no node has the label zone"));
    story.apply("web", spec.clone());
    story.rest();
    story.log.clear();
    for (node, zone) in [("n1", "a"), ("n2", "a"), ("n3", "a"), ("n4", "b")] {
        put(&mut story, node, zone);
    }
    story.rest();
    assert_eq!((counts(&story), story.removed()), ([3, 1, 1, 0], Vec::new()));
    assert!(story.draft.state().spreads_without_effect(&spec.template).is_empty());
}
