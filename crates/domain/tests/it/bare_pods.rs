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
