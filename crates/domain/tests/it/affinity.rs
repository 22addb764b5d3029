//! Pods seek and avoid nodes, and the zones of other pods.

use crate::story::objects::object;
use crate::story::{Story, key, labels, set, template};
use domain::affinity::{HOSTNAME, NodeTerm, Operator, PodTerm, Requirement};
use domain::id::Key;
use domain::spec::{AntiAffinity, Labels, PodManagement, SetSpec, Template};
use domain::{Command, ObjectKind};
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
        story.apply("web", SetSpec { policy: PodManagement::Parallel, ..with(4, Vec::new(), vec![own]) });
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

fn pinned_to(node: &str) -> Template {
    let own = labels(&[("app", "web"), ("size", "big"), ("tier", "front")]);
    Template { labels: own, node_selector: labels(&[(HOSTNAME, node)]), ..(*template("a")).clone() }
}

/// Creates a bare pod, and returns whether it has got a node.
fn is_placed(story: &mut Story, pod: Key, template: Template) -> bool {
    story.change(Command::ApplyPod { pod: pod.clone(), template: Arc::new(template) });
    assert!(story.draft.state().is_indexed());
    story.draft.state().pods[&pod].binding.is_some()
}

fn avoiding(topology: &str, pairs: &[(&str, &str)]) -> PodTerm {
    PodTerm { labels: labels(pairs), topology: topology.into(), is_avoided: true, ..PodTerm::default() }
}

#[test]
fn the_required_anti_affinity_of_a_running_pod_keeps_later_pods_away() {
    let web = avoiding("zone", &[("app", "web")]);
    let and = |label, operator, values: &[&str]| PodTerm {
        conditions: term(label, operator, values, None).labels,
        ..web.clone()
    };
    for (namespace, rule, expected) in [
        ("default", web.clone(), "n1 n2"),
        ("default", avoiding(HOSTNAME, &[("app", "web"), ("tier", "front")]), "n1"),
        ("default", avoiding(HOSTNAME, &[("app", "web"), ("tier", "back")]), ""),
        ("default", avoiding("rack", &[]), "n1"),
        ("default", and("app", Operator::In, &["web"]), "n1 n2"),
        ("default", and("app", Operator::In, &["db"]), ""),
        ("default", and("size", Operator::In, &["small", "big"]), "n1 n2"),
        ("default", and("size", Operator::DoesNotExist, &[]), ""),
        ("default", PodTerm { weight: Some(100), ..web.clone() }, ""),
        ("default", PodTerm { is_avoided: false, ..web.clone() }, ""),
        ("other", web.clone(), ""),
        ("other", PodTerm { namespaces: vec!["a".into(), "default".into()], ..web.clone() }, "n1 n2"),
        ("other", PodTerm { is_in_all_namespaces: true, ..web.clone() }, "n1 n2"),
    ] {
        let mut story = zoned();
        let pod_affinity = vec![avoiding("zone", &[("app", "web"), ("size", "a")]), rule.clone()];
        assert!(is_placed(&mut story, Key::new(namespace, "loner"), Template { pod_affinity, ..pinned_to("n1") }));
        let mut closed = vec!["n1", "n2", "n3", "n4"];
        closed.retain(|node| !is_placed(&mut story, key(node), pinned_to(node)));
        assert_eq!(closed.join(" "), expected, "{namespace} {rule:?}");
        assert!(is_placed(&mut story, key("named"), Template { node_name: "n1".into(), ..pinned_to("n1") }));
    }
}

#[test]
fn a_pod_that_is_kept_away_is_placed_once_the_obstacle_goes() {
    let cures: [fn(&mut Story); 3] = [
        |story| {
            story.delete_pod("loner");
            assert!(story.pod("late").unwrap().binding.is_none(), "a pod that is stopping still counts");
            story.rest();
        },
        |story| {
            story.change(Command::MarkNode { node: "n1".into(), labels: Labels::new(), annotations: Labels::new() })
        },
        |story| {
            story.change(Command::MarkPod {
                pod: key("late"),
                labels: Labels::new(),
                annotations: Labels::new(),
                finalizers: Vec::new(),
            })
        },
    ];
    for cure in cures {
        let mut story = zoned();
        let pod_affinity = vec![avoiding("zone", &[("app", "web")])];
        assert!(is_placed(&mut story, key("loner"), Template { pod_affinity, ..pinned_to("n1") }));
        assert!(!is_placed(&mut story, key("late"), pinned_to("n2")));
        let why = story.why(&object(ObjectKind::Pod, "late"));
        assert!(why.sentence.contains("anti-affinity rules of existing pods"), "{why:?}");
        assert_eq!(
            why.evidence,
            ["the anti-affinity of pod loner keeps it from node n1 and all nodes with the same zone"]
        );
        cure(&mut story);
        assert_eq!(story.node_of("late"), "n2");
        assert!(story.draft.state().is_indexed());
    }
}

#[test]
fn a_rule_against_one_pod_of_a_set_does_not_refuse_the_others() {
    let mut story = Story::with_nodes(1);
    let anti_affinity = vec![AntiAffinity { labels: labels(&[(domain::LABEL_POD_NAME, "web-0")]), weight: None }];
    assert!(is_placed(&mut story, key("loner"), Template { anti_affinity, ..pinned_to("n1") }));
    story.apply("web", SetSpec { policy: PodManagement::Parallel, ..set(2) });
    assert_eq!(["web-0", "web-1"].map(|pod| story.pod(pod).unwrap().binding.is_some()), [false, true]);
}
