//! What pods get to call the Kubernetes API, before and after an upgrade.

use crate::story::objects::object;
use crate::story::{Story, key, set};
use domain::api_access::{ApiAccess, ROOT_CONFIG, SERVICE};
use domain::extra::Propagation;
use domain::{Command, EventLevel, ObjectKind};

fn add_authority(story: &mut Story) {
    let pem = "-----BEGIN CERTIFICATE-----\npublic\n-----END CERTIFICATE-----\n-----BEGIN PRIVATE KEY-----\nsecret\n";
    story.ask(Command::AddAuthority { fingerprint: "a".into(), pem: pem.into() });
}

#[test]
fn an_upgrade_replaces_no_pod_and_gives_no_former_set_the_variables_of_services() {
    let mut story = Story::at_level(EventLevel(1), 3);
    story.apply("web", set(1));
    story.settle();
    add_authority(&mut story);
    let (uid, api) = (story.uid("web-0"), |story: &Story, pod| story.pod(pod).unwrap().api);
    story.ask(Command::RaiseEventLevel { level: EventLevel::NEWEST });
    story.rest();
    assert_eq!((story.uid("web-0"), api(&story, "web-0")), (uid, ApiAccess::default()));

    story.scale("web", 2);
    story.apply("new", set(1));
    story.rest();
    let all = ApiAccess { has_address: true, has_token: true, has_service_links: true };
    assert_eq!([api(&story, "web-1"), api(&story, "new-0")], [ApiAccess { has_service_links: false, ..all }, all]);
}

#[test]
fn the_built_in_objects_return_and_have_no_key() {
    let mut story = Story::at_newest_level();
    add_authority(&mut story);
    for built_in in [object(ObjectKind::ConfigMap, ROOT_CONFIG), object(ObjectKind::Service, SERVICE)] {
        story.delete(&built_in, Propagation::Unsaid);
        assert!(story.has(&built_in));
    }
    assert_eq!(story.draft.state().configs.len(), 2);
    for config in story.draft.state().configs.values() {
        let text = String::from_utf8_lossy(&config.spec.data.values().next().unwrap().0).into_owned();
        assert_eq!(text, "-----BEGIN CERTIFICATE-----\npublic\n-----END CERTIFICATE-----\n");
    }
}

#[test]
fn a_template_that_declines_the_token_replaces_the_pods_that_have_one() {
    use crate::story::objects::{apply_workload, bounds, workload};
    use domain::workload::WorkloadKind;

    let mut story = Story::at_newest_level();
    for has_no_token in [false, true] {
        let mut of_set = crate::story::set(1);
        std::sync::Arc::make_mut(&mut of_set.template).options.has_no_token = has_no_token;
        story.apply("db", of_set);
        for (kind, name) in [(WorkloadKind::Deployment, "front"), (WorkloadKind::DaemonSet, "guard")] {
            let mut spec = workload(1, name, bounds(0, 1));
            spec.selector = crate::story::labels(&[("app", name)]);
            let template = std::sync::Arc::make_mut(&mut spec.template);
            template.labels = spec.selector.clone();
            template.options.has_no_token = has_no_token;
            story.change(apply_workload(kind, key(name), spec));
        }
        story.rest();
        let pods = &story.draft.state().pods;
        assert!(pods.values().all(|pod| pod.template.options.has_no_token == has_no_token), "{:?}", story.names());
        assert_eq!(pods.len(), 5);
    }
}
