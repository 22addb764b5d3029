//! The rules of the profile `kubernetes`, each beside the behaviour without them.

use std::sync::Arc;

use crate::story::objects::{bounds, workload};
use crate::story::{Story, key, labels, node_name, set, template};
use domain::command::PodReport;
use domain::names::{Found, Names, Wanted};
use domain::notice::{NOTICES_MAX, PodNotice};
use domain::object::{ContainerStatus, PodStatus};
use domain::profile::Profile;
use domain::spec::{Container, Labels, PodManagement, ServiceSpec, SetSpec};
use domain::{Command, Event};

const HOUR_MS: u64 = 3_600_000;

fn cluster(profile: Profile) -> Story {
    let mut story = Story::at_newest_level();
    story.ask(Command::SetRules { rules: profile.rules() });
    story
}

fn running(profile: Profile, spec: SetSpec) -> Story {
    let mut story = cluster(profile);
    story.apply("web", spec);
    story.rest();
    story.log.clear();
    story
}

fn reboot(story: &mut Story, node: &str, boot: &str) {
    story.register(node, boot, &[]).expect("a new boot is welcome");
}

#[test]
fn an_ordered_rollout_stays_stuck_after_the_template_is_corrected() {
    for (profile, policy, expected) in [
        (Profile::Quick, PodManagement::OrderedReady, "ccc"),
        (Profile::Kubernetes, PodManagement::OrderedReady, "aab"),
        (Profile::Kubernetes, PodManagement::Parallel, "ccc"),
    ] {
        let spec = SetSpec { policy, ..set(3) };
        let mut story = running(profile, spec.clone());
        story.broken_images.insert("b".into());
        for image in ["b", "c"] {
            story.apply("web", SetSpec { template: template(image), ..spec.clone() });
            story.rest();
            story.pass(HOUR_MS);
            story.rest();
        }
        assert_eq!(story.images(), expected, "{profile:?} {policy:?}");
        story.delete_pod("web-2");
        story.rest();
        assert_eq!(story.images(), "ccc", "the deletion of the broken pod ends the wait");
    }
}

#[test]
fn a_larger_claim_template_is_rejected() {
    let mut story = running(Profile::Kubernetes, set(1));
    let mut spec = set(1);
    spec.claim_templates[0].spec.request_bytes *= 2;
    let command = Command::ApplySet { set: key("web"), labels: Labels::new(), annotations: Labels::new(), spec };
    let refusal = story.submit(command).unwrap_err().to_string();
    assert!(refusal.contains("spec.volumeClaimTemplates"), "{refusal}");
}

#[test]
fn after_a_reboot_each_successor_takes_the_place_of_its_pod_at_once() {
    for profile in Profile::ALL {
        let mut story = running(profile, set(6));
        let node = story.node_of("web-0");
        let former: Vec<_> = story.names().into_iter().filter(|pod| story.node_of(pod) == node).collect();
        let uids: Vec<_> = former.iter().map(|pod| story.uid(pod)).collect();
        assert_eq!(former.len(), 2);
        reboot(&mut story, &node, "boot-2");
        assert_eq!(story.removed(), former, "a reboot is an exit in every profile");
        let keeps = profile == Profile::Kubernetes;
        assert_eq!(story.created(), former[..if keeps { 2 } else { 1 }]);
        story.rest();
        for (pod, uid) in former.iter().zip(uids) {
            assert_eq!(story.pod(pod).unwrap().predecessor, keeps.then_some(uid));
            assert!(!keeps || story.node_of(pod) == node);
        }
        assert!(story.draft.state().places.is_empty());
    }
}

#[test]
fn a_pod_of_a_deployment_takes_a_place_too() {
    let mut story = cluster(Profile::Kubernetes);
    story.deploy(workload(1, "a", bounds(1, 0)));
    story.rest();
    let former = story.names().remove(0);
    let (node, uid) = (story.node_of(&former), story.uid(&former));
    reboot(&mut story, &node, "boot-2");
    story.rest();
    let successor = story.names().remove(0);
    assert_eq!((story.node_of(&successor), story.pod(&successor).unwrap().predecessor), (node, Some(uid)));
}

#[test]
fn a_place_that_nobody_takes_ends_with_the_next_reboot() {
    let mut story = running(Profile::Kubernetes, set(1));
    let node = story.node_of("web-0");
    for other in ["n1", "n2", "n3"] {
        story.ask(Command::CordonNode { node: other.into() });
    }
    reboot(&mut story, &node, "boot-2");
    assert_eq!(story.draft.state().places.len(), 1);
    reboot(&mut story, &node, "boot-3");
    assert!(story.draft.state().places.is_empty());
}

#[test]
fn time_alone_ends_no_hold() {
    let mut story = running(Profile::Kubernetes, set(1));
    let uid = story.uid("web-0");
    story.partition(&story.node_of("web-0"));
    story.pass(HOUR_MS);
    story.rest();
    assert!(story.pod("web-0").is_some_and(|pod| pod.meta.uid == uid && pod.hold.is_some() && pod.deletion.is_none()));
}

#[test]
fn a_held_pod_without_claims_gets_another_beside_it_after_five_minutes() {
    let mut story = cluster(Profile::Kubernetes);
    story.deploy(workload(1, "a", bounds(1, 0)));
    story.rest();
    story.partition(&story.node_of(&story.names()[0]));
    story.pass(299_000);
    assert_eq!(story.names().len(), 1);
    assert!(story.draft.state().waits_for_time());
    story.pass(1_000);
    assert_eq!(story.names().len(), 2);
}

#[test]
fn a_pod_has_each_notice_once_and_a_limited_number() {
    let mut story = running(Profile::Quick, set(1));
    let node = node_name(&story.node_of("web-0"));
    let notice = |grace_ms| PodNotice::GraceExceeded { container: "main".into(), grace_ms };
    for count in [1, 1, 2, 100] {
        let (pod, uid) = (key("web-0"), story.uid("web-0"));
        let report = PodReport { pod, uid, notices: (0..count).map(notice).collect(), ..PodReport::default() };
        story.ask(Command::Report {
            node: node.clone(),
            incarnation: story.draft.state().nodes[&node].incarnation,
            reports: vec![report],
            ended: Vec::new(),
            removed_volumes: Vec::new(),
        });
        let events = story.log.iter().filter(|event| matches!(event, Event::PodNoticed { .. })).count();
        assert_eq!(events, NOTICES_MAX.min(count as usize));
    }
}

#[test]
fn a_pod_gets_its_name_only_after_a_container_has_started() {
    let mut story = cluster(Profile::Quick);
    let spec = ServiceSpec { selector: labels(&[("app", "web")]), publish_not_ready: true, ..ServiceSpec::default() };
    let (labels, annotations) = (Labels::new(), Labels::new());
    story.ask(Command::ApplyService { service: key("web"), labels, annotations, spec, address: None });
    let mut spec = set(1);
    let init = Container { name: "init".into(), ..spec.template.containers[0].clone() };
    Arc::make_mut(&mut spec.template).init_containers = vec![init];
    story.apply("web", spec);
    let (mut names, mut seen) = (Names::default(), domain::State::default());
    let mut is_named = |story: &Story| {
        names.follow(&seen, story.draft.state());
        seen = story.draft.state().clone();
        matches!(names.find("web-0.web.default.svc", Wanted::Address), Found::Addresses(_))
    };
    assert!(is_named(&story));

    story.ask(Command::SetRules { rules: Profile::Kubernetes.rules() });
    assert!(!is_named(&story));

    story.cut.insert(node_name(&story.node_of("web-0")));
    let init = ContainerStatus { name: "init".into(), is_running: true, ..ContainerStatus::default() };
    let status = PodStatus { init_containers: vec![init], ..PodStatus::default() };
    story.report("web-0", PodReport { status, ..PodReport::default() });
    assert!(is_named(&story));
}
