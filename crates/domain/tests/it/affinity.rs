//! Pods seek and avoid nodes, and the zones of other pods.

use crate::story::{Story, labels, set, template};
use domain::Command;
use domain::affinity::{HOSTNAME, NodeTerm, Operator, PodTerm, Requirement};
use domain::spec::{Labels, SetSpec, Template};
use std::sync::Arc;

/// n1 and n2 are in zone a, n3 is in zone b, and n4 in none.
fn zoned() -> Story {
    let mut story = Story::with_nodes(4);
    for (node, zone, disks) in [("n1", "a", "1"), ("n2", "a", "8"), ("n3", "b", "4")] {
        let labels = labels(&[("zone", zone), ("disks", disks)]);
        story.ask(Command::MarkNode { node: node.into(), labels, annotations: Labels::new() });
    }
    story
}

fn with(replicas: u32, node_affinity: Vec<NodeTerm>, pod_affinity: Vec<PodTerm>) -> SetSpec {
    SetSpec {
        template: Arc::new(Template { node_affinity, pod_affinity, ..(*template("a")).clone() }),
        ..set(replicas)
    }
}

fn term(key: &str, operator: Operator, values: &[&str], weight: Option<u32>) -> NodeTerm {
    let labels =
        vec![Requirement { key: key.into(), operator, values: values.iter().map(|value| (*value).into()).collect() }];
    NodeTerm { labels, names: Vec::new(), weight }
}

fn nodes_of(story: &Story, set: &str, count: u32) -> Vec<String> {
    let node = |ordinal| Some(story.pod(&format!("{set}-{ordinal}"))?.binding.as_ref()?.node.to_string());
    (0..count).filter_map(node).collect()
}

#[test]
fn a_pod_goes_to_a_node_that_meets_one_required_term_and_most_preferences() {
    for (terms, expected) in [
        (vec![term("zone", Operator::In, &["b", "c"], None)], "n3 n3"),
        (vec![term("zone", Operator::NotIn, &["a"], None)], "n3 n4"),
        (vec![term("zone", Operator::DoesNotExist, &[], None), term("disks", Operator::Above, &["4"], None)], "n2 n4"),
        (vec![term(HOSTNAME, Operator::In, &["n4"], None)], "n4 n4"),
        (vec![term("disks", Operator::Below, &["2"], Some(1)), term("zone", Operator::In, &["b"], Some(2))], "n3 n3"),
        (vec![term("gpu", Operator::Exists, &[], Some(1))], "n1 n2"),
        (vec![term("gpu", Operator::Exists, &[], None)], ""),
    ] {
        let mut story = zoned();
        story.apply("web", with(2, terms.clone(), Vec::new()));
        story.settle();
        assert_eq!(nodes_of(&story, "web", 2).join(" "), expected, "{terms:?}");
    }
}

#[test]
fn the_pods_of_a_set_avoid_or_share_a_zone() {
    for (is_avoided, expected) in [(true, "n1 n3 n4"), (false, "n1 n2 n1 n2")] {
        let mut story = zoned();
        let own =
            PodTerm { labels: template("a").labels.clone(), topology: "zone".into(), is_avoided, ..PodTerm::default() };
        story.apply("web", SetSpec { policy: domain::spec::PodManagement::Parallel, ..with(4, Vec::new(), vec![own]) });
        assert_eq!(nodes_of(&story, "web", 4).join(" "), expected);
    }
}

#[test]
fn a_pod_that_seeks_another_one_is_placed_as_soon_as_that_has_a_node() {
    let mut story = zoned();
    let cache = labels(&[(domain::LABEL_POD_NAME, "cache-0")]);
    story.apply(
        "web",
        with(1, Vec::new(), vec![PodTerm { labels: cache, topology: HOSTNAME.into(), ..PodTerm::default() }]),
    );
    assert!(nodes_of(&story, "web", 1).is_empty());
    story.apply("cache", with(1, vec![term("zone", Operator::In, &["b"], None)], Vec::new()));
    assert_eq!(nodes_of(&story, "web", 1), ["n3"]);
}
