//! A node whose agent is stalled is shown as such and gets no new pods. Its own pods are neither held nor replaced.

use crate::story::{Story, key, node_name, set};
use domain::id::Incarnation;
use domain::why::Exit;
use domain::{Command, Event, EventLevel, ObjectKind, Reason, Rejection, explain, problems};

pub(crate) fn note(story: &mut Story, node: &str, is_stalled: bool) {
    let incarnation = story.draft.state().nodes[&node_name(node)].incarnation;
    story.ask(Command::NoteStall { node: node.into(), incarnation, is_stalled });
}

fn is_stalled(story: &Story) -> bool {
    story.draft.state().nodes[&node_name("n1")].stall.is_some()
}

/// One pod on the only node.
fn running() -> Story {
    let mut story = Story::with_nodes(1);
    story.ask(Command::RaiseEventLevel { level: EventLevel::NEWEST });
    story.apply("web", set(1));
    story.settle();
    story.log.clear();
    story
}

#[test]
fn a_stall_leaves_the_pods_of_the_node_as_they_are() {
    let mut story = running();
    for is_stalled in [true, true, false, false] {
        note(&mut story, "n1", is_stalled);
    }
    assert_eq!(story.log, [Event::NodeStalled { node: "n1".into() }, Event::NodeStallEnded { node: "n1".into() }]);

    note(&mut story, "n1", true);
    let removal = story.submit(Command::RemoveNode { node: "n1".into() });
    assert!(matches!(removal, Err(Rejection::NodeIsAlive { .. })), "{removal:?}");
}

#[test]
fn a_new_pod_waits_until_the_stall_ends() {
    let mut story = running();
    note(&mut story, "n1", true);
    story.scale("web", 2);
    let why = explain(story.draft.state(), ObjectKind::Pod, &key("web-1")).expect("it is there");
    assert!(why.reason == Reason::NoNodeFits && why.sentence.contains("stalled agent"), "{why:?}");
    note(&mut story, "n1", false);
    assert_eq!(story.node_of("web-1"), "n1");
}

#[test]
fn why_names_the_stall_for_the_node_its_pods_and_their_sets() {
    let mut story = running();
    note(&mut story, "n1", true);
    let assert_named = |story: &Story, kind, name: &str, reason| {
        let why = explain(story.draft.state(), kind, &key(name)).expect("it is there");
        assert!(why.sentence.contains("is stalled") && !why.sentence.contains("nothing is in"), "{why:?}");
        assert_eq!((why.reason, why.exits), (reason, vec![Exit::RepairAgent("n1".into())]), "{name}");
    };
    for (kind, name) in [(ObjectKind::Node, "n1"), (ObjectKind::Pod, "web-0"), (ObjectKind::StatefulSet, "web")] {
        assert_named(&story, kind, name, Reason::NodeStalled);
    }
    let listed: Vec<_> = problems(story.draft.state(), None).iter().map(|one| (one.kind, one.reason)).collect();
    assert_eq!(listed, [(ObjectKind::Node, Reason::NodeStalled)]);

    story.delete_pod("web-0");
    assert_named(&story, ObjectKind::Pod, "web-0", Reason::Stopping);
}

#[test]
fn silence_replaces_a_stall_by_a_hold() {
    let mut story = running();
    note(&mut story, "n1", true);
    story.partition("n1");
    note(&mut story, "n1", true);
    assert!(!is_stalled(&story) && story.pod("web-0").is_some_and(|pod| pod.hold.is_some()));
}

#[test]
fn a_stall_needs_the_present_incarnation() {
    let mut story = running();
    story.ask(Command::NoteStall { node: "n1".into(), incarnation: Incarnation(0), is_stalled: true });
    assert!(!is_stalled(&story));
}
