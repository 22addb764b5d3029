//! Pods that belong to no set.

use crate::story::{Story, key, set, template};
use domain::Command;

#[test]
fn a_set_waits_for_a_bare_pod_that_has_the_name_of_its_own() {
    let mut story = Story::with_nodes(2);
    story.ask(Command::ApplyPod { pod: key("web-0"), template: template("bare") });
    story.apply("web", set(1));
    story.settle();
    assert!(story.pod("web-0").is_some_and(|pod| pod.is_bare() && pod.is_ready() && pod.owner.is_none()));
    assert!(story.submit(Command::ApplyPod { pod: key("web-0"), template: template("other") }).is_err());
    story.delete_pod("web-0");
    story.settle();
    assert!(story.pod("web-0").is_some_and(|pod| pod.owner.is_some()));
    assert!(story.submit(Command::ApplyPod { pod: key("web-0"), template: template("bare") }).is_err());
}

#[test]
fn a_bare_pod_is_held_and_has_no_successor() {
    let mut story = Story::with_nodes(2);
    story.ask(Command::ApplyPod { pod: key("one"), template: template("bare") });
    story.settle();
    story.partition(&story.node_of("one"));
    story.delete_pod("one");
    assert!(story.pod("one").is_some_and(|pod| pod.hold.is_some()));
    story.force_delete("one");
    story.settle();
    assert!(story.names().is_empty());
}

#[test]
fn lists_have_bare_pods_and_sets_by_name_and_the_pods_of_a_set_by_ordinal() {
    use domain::id::Key;
    let mut story = Story::with_nodes(1);
    for (namespace, name, replicas) in [("a", "web", 11), ("a", "web-1a", 1), ("c", "db", 1)] {
        let spec =
            domain::spec::SetSpec { policy: domain::spec::PodManagement::Parallel, ..crate::story::set(replicas) };
        story.ask(Command::ApplySet {
            set: Key::new(namespace, name),
            labels: Default::default(),
            annotations: Default::default(),
            spec,
        });
    }
    for (namespace, name) in [("a", "alone"), ("a", "web"), ("a", "zoo"), ("b", "alone")] {
        story.ask(Command::ApplyPod { pod: Key::new(namespace, name), template: crate::story::template("a") });
    }
    let from = |namespace, name| {
        let pods = story.draft.state().pods_from(&Key::new(namespace, name));
        pods.map(|(key, _)| key.to_string()).collect::<Vec<_>>()
    };
    let web = (0..11).map(|ordinal| format!("a/web-{ordinal}"));
    let rest = ["a/web", "a/web-1a-0", "a/zoo", "b/alone", "c/db-0"].map(str::to_owned);
    let all: Vec<_> = ["a/alone".to_owned()].into_iter().chain(web).chain(rest).collect();
    for (found, skipped) in
        [(from("", ""), 0), (from("a", "b"), 1), (from("a", "web"), 1), (from("a", "x"), 14), (from("b", "z"), 16)]
    {
        assert_eq!(found, all[skipped..]);
    }
}
