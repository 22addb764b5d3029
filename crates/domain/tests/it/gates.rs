//! Readiness gates: conditions that other programs write, and that a pod needs to be ready.

use crate::story::objects::{bounds, object, workload};
use crate::story::{Story, key, set, template};
use domain::names::NamedService;
use domain::object::Service;
use domain::spec::{ServiceSpec, SetSpec, Template};
use domain::workload::WorkloadSpec;
use domain::{Command, ObjectKind};
use std::sync::Arc;

const GATE: &str = "example.com/joined";

fn gated() -> Arc<Template> {
    Arc::new(Template { readiness_gates: vec![GATE.into()], ..(*template("a")).clone() })
}

fn open(story: &mut Story, pod: &str, gates: &[&str]) {
    story.change(Command::SetGates { pod: key(pod), open: gates.iter().map(|gate| (*gate).into()).collect() });
    story.rest();
}

fn gated_set() -> Story {
    let mut story = Story::at_newest_level();
    story.apply("web", SetSpec { template: gated(), ..set(2) });
    story.rest();
    story
}

#[test]
fn a_set_and_a_service_wait_for_the_gate_of_a_pod() {
    let mut story = gated_set();
    let service =
        Service { spec: ServiceSpec { selector: set(0).selector, ..ServiceSpec::default() }, ..Service::default() };
    for (gates, pods, ready) in [(["other"], 1, 0), ([GATE], 2, 1), (["other"], 2, 0)] {
        open(&mut story, "web-0", &gates);
        let state = story.draft.state();
        let status = state.sets[&key("web")].noted();
        assert_eq!((status.replicas, status.ready, status.available), (pods, ready, ready));
        let named = NamedService::of(&state.pods, &key("web"), &service);
        assert_eq!(named.pods.values().any(|endpoint| endpoint.is_named), ready == 1);
        assert_eq!(story.why(&object(ObjectKind::Pod, "web-0")).sentence.contains(GATE), ready == 0);
    }
}

#[test]
fn a_rollout_keeps_the_old_pod_until_the_gate_of_the_new_one_is_open() {
    let mut story = Story::deployed(workload(1, "a", bounds(1, 0)));
    story.deploy(WorkloadSpec { template: gated(), ..workload(1, "a", bounds(1, 0)) });
    story.rest();
    let new = story.live().remove(1);
    open(&mut story, &new, &[GATE]);
    assert_eq!(story.names(), [new]);
}

#[test]
fn an_open_gate_does_not_make_a_held_pod_ready() {
    let mut story = gated_set();
    let node = story.node_of("web-0");
    story.partition(&node);
    open(&mut story, "web-0", &[GATE]);
    assert_eq!(story.names(), ["web-0"]);
    story.heal(&node, &[story.uid("web-0")]);
    assert_eq!(story.names(), ["web-0", "web-1"]);
}
