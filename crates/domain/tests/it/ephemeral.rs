//! An ephemeral volume has a claim that lives as long as its pod.

use crate::story::objects::{apply_claim, bounds, workload};
use crate::story::{Story, key, set, template};
use domain::Command;
use domain::id::Uid;
use domain::spec::{SetSpec, Template};
use std::sync::Arc;

/// With the ephemeral volume `www`.
fn scratching() -> Arc<Template> {
    Arc::new(Template { ephemeral: set(1).claim_templates, ..(*template("a")).clone() })
}

fn claim(story: &Story, name: &str) -> Option<Uid> {
    story.draft.state().claims.get(&key(name)).map(|claim| claim.meta.uid)
}

#[test]
fn each_pod_of_a_set_gets_a_new_claim_and_takes_it_along() {
    let mut story = Story::at_newest_level();
    story.apply("web", SetSpec { template: scratching(), claim_templates: Vec::new(), ..set(1) });
    story.rest();
    let first = claim(&story, "web-0-www").expect("the pod has its claim");

    story.delete_pod("web-0");
    story.rest();
    assert!(story.pod("web-0").unwrap().is_ready());
    assert_ne!(claim(&story, "web-0-www").expect("so has the next one"), first);

    story.scale("web", 0);
    story.rest();
    assert!(story.draft.state().claims.is_empty() && story.draft.state().volumes.is_empty());
}

#[test]
fn a_pod_does_not_get_a_claim_that_only_has_the_right_name() {
    let mut story = Story::at_newest_level();
    story.ask(apply_claim(key("one-www")));
    let foreign = claim(&story, "one-www");
    story.change(Command::ApplyPod { pod: key("one"), template: scratching() });
    story.rest();
    assert!(story.pod("one").unwrap().binding.is_none());
    story.delete_pod("one");
    story.rest();
    assert_eq!(claim(&story, "one-www"), foreign);
}

#[test]
fn a_held_pod_keeps_its_claim_and_gets_no_other_pod_beside_it() {
    let mut story =
        Story::deployed(domain::workload::WorkloadSpec { template: scratching(), ..workload(1, "a", bounds(1, 0)) });
    let pod = story.names().remove(0);
    let own = claim(&story, &format!("{pod}-www"));
    story.partition(&story.node_of(&pod));
    story.delete_pod(&pod);
    story.pass(3_600_000);
    story.rest();
    assert_eq!((story.names(), claim(&story, &format!("{pod}-www"))), (vec![pod], Some(own.unwrap())));
}
