//! Nothing waits for something that is already there: each story changes something late, and the object that waited for it
//! goes on at once. `invariants.rs` checks the same after every random command.

use crate::story::{Story, key, labels, set, template};
use domain::driver::{DRIVER_DIR, NO_PROVISIONER};
use domain::id::{NodeName, VolumeName};
use domain::spec::{AccessModes, AntiAffinity, ClaimSpec, ClassSpec, Labels, SetSpec, Template, VolumeSpec};
use domain::{Command, Draft, Event, EventLevel};
use std::sync::Arc;

const SMALL: u64 = 1 << 30;
const LARGE: u64 = 2 << 30;

fn once() -> AccessModes {
    AccessModes { read_write_once: true, ..AccessModes::default() }
}

fn for_consumers() -> ClassSpec {
    ClassSpec { provisioner: DRIVER_DIR.into(), waits_for_consumer: true, may_expand: true, ..ClassSpec::default() }
}

fn apply_class(name: &str, spec: ClassSpec) -> Command {
    Command::ApplyClass { class: name.into(), spec, labels: Labels::new(), annotations: Labels::new() }
}

fn apply_claim(name: &str, spec: ClaimSpec) -> Command {
    let (labels, annotations) = (Labels::new(), Labels::new());
    Command::ApplyClaim { claim: key(name), labels, spec, annotations, finalizers: Vec::new() }
}

/// A set whose claims have this class and size.
fn with_claims(replicas: u32, class: &str, request_bytes: u64) -> SetSpec {
    let mut spec = set(replicas);
    let claim = &mut spec.claim_templates[0].spec;
    (claim.class, claim.request_bytes) = (Some(class.into()), request_bytes);
    spec
}

/// The sizes of a claim and of its volume.
fn sizes(story: &Story, claim: &str) -> Option<(u64, u64)> {
    let state = story.draft.state();
    let claim = state.claims.get(&key(claim))?;
    let volume = state.volumes.get(claim.volume.as_ref()?)?;
    Some((claim.spec.request_bytes, volume.spec.capacity_bytes))
}

#[test]
fn a_pod_waits_for_a_class_that_waits_for_the_pod() {
    let mut story = Story::with_nodes(1);
    story.apply("web", with_claims(1, "late", SMALL));
    assert!(story.pod("web-0").unwrap().binding.is_none());
    story.ask(apply_class("late", for_consumers()));
    assert_eq!(story.node_of("web-0"), "n1");
}

#[test]
fn a_claim_waits_for_the_labels_of_a_volume() {
    let mut story = Story::with_nodes(1);
    story.ask(apply_class("local", ClassSpec { provisioner: NO_PROVISIONER.into(), ..for_consumers() }));
    let spec = VolumeSpec {
        capacity_bytes: SMALL,
        access: once(),
        class: "local".into(),
        driver: DRIVER_DIR.into(),
        handle: "disk".into(),
        ..VolumeSpec::default()
    };
    let apply = |kind: &str| Command::ApplyVolume {
        volume: "disk".into(),
        labels: labels(&[("kind", kind)]),
        spec: spec.clone(),
        annotations: Labels::new(),
        drops_claim: false,
    };
    story.ask(apply("hdd"));
    let selector = labels(&[("kind", "ssd")]);
    let wish = ClaimSpec { selector, access: once(), class: Some("local".into()), ..ClaimSpec::default() };
    story.ask(apply_claim("data", wish));
    assert_eq!(sizes(&story, "data"), None);
    story.ask(apply("ssd"));
    assert!(sizes(&story, "data").is_some());
}

#[test]
fn a_pod_waits_for_a_volume_that_is_made_by_hand_and_goes_to_its_node() {
    let mut story = Story::with_nodes(3);
    story.ask(apply_class("local", ClassSpec { provisioner: NO_PROVISIONER.into(), ..for_consumers() }));
    story.apply("web", with_claims(1, "local", SMALL));
    assert!(story.pod("web-0").unwrap().binding.is_none());
    let spec = VolumeSpec {
        capacity_bytes: SMALL,
        access: AccessModes { read_write_once_pod: true, ..AccessModes::default() },
        class: "local".into(),
        driver: DRIVER_DIR.into(),
        handle: "disk".into(),
        nodes: ["n3".into()].into(),
        ..VolumeSpec::default()
    };
    let (labels, annotations) = (Labels::new(), Labels::new());
    story.ask(Command::ApplyVolume { volume: "disk".into(), labels, spec, annotations, drops_claim: false });
    assert_eq!(story.node_of("web-0"), "n3");
    let attachments = &story.draft.state().volumes[&VolumeName::new("disk")].attachments;
    assert!(attachments.contains_key(&NodeName::new("n3")));
}

#[test]
fn a_pod_waits_for_the_labels_of_the_pods_that_it_avoids() {
    let mut story = Story::with_nodes(1);
    story.apply("web", set(1));
    let own = labels(&[("app", "shy")]);
    let avoids = vec![AntiAffinity { labels: labels(&[("noise", "loud")]), weight: None }];
    let shy = Template { labels: own.clone(), anti_affinity: avoids, ..(*template("a")).clone() };
    let mark = |noise: &str| Command::MarkPod {
        pod: key("web-0"),
        labels: labels(&[("app", "web"), ("noise", noise)]),
        annotations: Labels::new(),
        finalizers: Vec::new(),
    };
    story.ask(mark("loud"));
    story.apply("shy", SetSpec { template: Arc::new(shy), selector: own, ..set(1) });
    assert!(story.pod("shy-0").unwrap().binding.is_none());
    story.ask(mark("quiet"));
    assert_eq!(story.node_of("shy-0"), "n1");
}

#[test]
fn a_claim_that_is_bound_late_grows_to_the_size_that_was_asked_for_meanwhile() {
    let mut story = Story::with_nodes(1);
    story.ask(apply_class("late", for_consumers()));
    story.ask(Command::CordonNode { node: "n1".into() });
    story.apply("web", with_claims(1, "late", SMALL));
    story.apply("web", with_claims(1, "late", LARGE));
    assert_eq!(sizes(&story, "www-web-0"), None, "no pod uses it yet");
    story.ask(Command::UncordonNode { node: "n1".into() });
    assert_eq!(sizes(&story, "www-web-0"), Some((LARGE, LARGE)));
}

#[test]
fn a_claim_waits_for_its_class_to_allow_growth() {
    let mut story = Story::with_nodes(1);
    story.ask(apply_class("growing", for_consumers()));
    let fixed = ClassSpec { may_expand: false, ..for_consumers() };
    story.ask(apply_class("fixed", fixed.clone()));
    // A user made the claim before the set, with another class.
    let pod = AccessModes { read_write_once_pod: true, ..AccessModes::default() };
    let own = ClaimSpec { access: pod, request_bytes: SMALL, class: Some("fixed".into()), ..ClaimSpec::default() };
    story.ask(apply_claim("www-web-0", own));
    story.apply("web", with_claims(1, "growing", LARGE));
    assert_eq!(sizes(&story, "www-web-0"), Some((SMALL, SMALL)));
    story.ask(apply_class("fixed", ClassSpec { may_expand: true, ..fixed }));
    assert_eq!(sizes(&story, "www-web-0"), Some((LARGE, LARGE)));
}

/// The stored log of an earlier release may end in such a wait.
#[test]
fn a_higher_event_level_ends_waits_that_an_earlier_release_overlooked() {
    let mut story = Story::with_nodes(1);
    story.apply("web", with_claims(1, "late", SMALL));
    let mut state = story.draft.state().clone();
    let (labels, annotations) = (Labels::new(), Labels::new());
    state.apply(&Event::ClassApplied { class: "late".into(), spec: for_consumers(), labels, annotations });
    story.draft = Draft::new(state);
    assert!(!story.draft.overlooked().is_empty(), "the pod waits for a class that is there");
    story.ask(Command::RaiseEventLevel { level: EventLevel::NEWEST });
    assert_eq!(story.node_of("web-0"), "n1");
    assert_eq!(story.draft.overlooked(), []);
}
