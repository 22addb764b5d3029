//! The admission of pods and claims.

use std::sync::Arc;

use crate::story::objects::{apply_stored, deletion, object, workload};
use crate::story::{Story, key, labels, set, template};
use domain::driver::DRIVER_DIR;
use domain::extra::Propagation;
use domain::profile::Profile;
use domain::spec::{ClassSpec, Container, PodManagement, Resources, SetSpec, Template};
use domain::{Command, ObjectKind, Reason, Rejection, StoredKind};

fn cluster(profile: Profile) -> Story {
    let mut story = Story::at_newest_level();
    story.ask(Command::SetRules { rules: profile.rules() });
    story
}

fn store(story: &mut Story, kind: StoredKind, body: &str) {
    story.change(apply_stored(&object(ObjectKind::Stored(kind), "mine"), body));
}

fn changed(change: impl FnOnce(&mut Template)) -> Arc<Template> {
    let mut template = Template::clone(&template("a"));
    change(&mut template);
    Arc::new(template)
}

fn with_kept(path: &str, json: &str) -> Arc<Template> {
    changed(|template| drop(template.kept.insert(path.into(), json.into())))
}

fn start(story: &mut Story, template: Arc<Template>) {
    story.apply("web", SetSpec { template, policy: PodManagement::Parallel, ..set(3) });
    story.rest();
}

fn why(story: &Story) -> String {
    story.why(&object(ObjectKind::StatefulSet, "web")).sentence
}

pub(crate) fn without_account() -> Story {
    let mut story = cluster(Profile::Kubernetes);
    start(&mut story, with_kept("serviceAccountName", "\"mine\""));
    story
}

#[test]
fn pods_wait_for_the_objects_that_they_name() {
    for (field, kind) in [
        ("serviceAccountName", StoredKind::ServiceAccount),
        ("priorityClassName", StoredKind::PriorityClass),
        ("runtimeClassName", StoredKind::RuntimeClass),
    ] {
        for (profile, before) in [(Profile::Quick, 5), (Profile::Kubernetes, 0)] {
            let mut story = cluster(profile);
            let template = with_kept(field, "\"mine\"");
            start(&mut story, Arc::clone(&template));
            let mut spec = workload(2, "a", None);
            Arc::make_mut(&mut spec.template).kept.clone_from(&template.kept);
            story.deploy(spec);
            assert_eq!(story.names().len(), before, "{field}");
            store(&mut story, kind, "{}");
            story.rest();
            assert_eq!(story.names().len(), 5, "{field}");
        }
    }
}

#[test]
fn a_quota_admits_pods_as_far_as_it_has_room() {
    let sized =
        || changed(|template| template.containers[0].limits = Resources { cpu_milli: 0, memory_bytes: 1 << 20 });
    for (spec, template, count, words) in [
        (r#"{"hard":{"pods":"2"}}"#, template("a"), 2, "exceeded quota: mine, requested: pods=1, used: 2"),
        (r#"{"hard":{"limits.memory":"1Mi"}}"#, sized(), 1, "limited: 1Mi"),
        (r#"{"hard":{"limits.memory":"1Gi"}}"#, template("a"), 0, "must specify limits.memory"),
        (r#"{"hard":{"persistentvolumeclaims":"1"}}"#, template("a"), 1, "persistentvolumeclaims=1"),
        (r#"{"hard":{"pods":"0"},"scopes":["BestEffort"]}"#, sized(), 3, "as wanted"),
    ] {
        let mut story = cluster(Profile::Kubernetes);
        store(&mut story, StoredKind::ResourceQuota, &format!(r#"{{"spec":{spec}}}"#));
        start(&mut story, template);
        assert!(story.names().len() == count && why(&story).contains(words), "{spec}: {}", why(&story));
        story.change(deletion(&object(ObjectKind::Stored(StoredKind::ResourceQuota), "mine"), Propagation::Background));
        story.rest();
        assert_eq!(story.names().len(), 3, "{spec}");
    }
}

#[test]
fn a_claim_grows_only_within_its_quota() {
    let mut story = cluster(Profile::Kubernetes);
    let spec = ClassSpec { provisioner: DRIVER_DIR.into(), is_default: true, may_expand: true, ..ClassSpec::default() };
    let (labels, annotations) = Default::default();
    story.ask(Command::ApplyClass { class: "standard".into(), spec, labels, annotations });
    start(&mut story, template("a"));
    let (claim, stored) = story.draft.state().claims.get_min().cloned().unwrap();
    let size = stored.spec.request_bytes;
    store(
        &mut story,
        StoredKind::ResourceQuota,
        &format!(r#"{{"spec":{{"hard":{{"requests.storage":"{}"}}}}}}"#, 4 * size),
    );
    for (request_bytes, is_refused) in [(2 * size + 1, true), (2 * size, false)] {
        let (labels, annotations) = (stored.meta.labels.clone(), stored.meta.annotations.clone());
        let spec = domain::spec::ClaimSpec { request_bytes, ..stored.spec.clone() };
        let command = Command::ApplyClaim { claim: claim.clone(), spec, labels, annotations, finalizers: Vec::new() };
        let outcome = story.submit(command);
        let is_as_expected =
            if is_refused { matches!(outcome, Err(Rejection::NotAdmitted(_))) } else { outcome.is_ok() };
        assert!(is_as_expected, "{outcome:?}");
    }
}

#[test]
fn the_end_of_a_pod_makes_room_in_a_quota() {
    let mut story = cluster(Profile::Kubernetes);
    store(&mut story, StoredKind::ResourceQuota, r#"{"spec":{"hard":{"pods":"3"}}}"#);
    let bare = |name: &str| Command::ApplyPod { pod: key(name), template: template("a") };
    story.change(bare("first"));
    start(&mut story, template("a"));
    assert!(matches!(story.submit(bare("second")), Err(Rejection::NotAdmitted(_))));
    story.delete_pod("first");
    story.rest();
    assert_eq!(story.names(), ["web-0", "web-1", "web-2"]);
}

#[test]
fn a_limit_range_gives_defaults_and_bounds() {
    let range = |entry: &str| format!(r#"{{"spec":{{"limits":[{{"type":"Container",{entry}}}]}}}}"#);
    let mut story = cluster(Profile::Kubernetes);
    store(&mut story, StoredKind::LimitRange, &range(r#""default":{"memory":"1Mi"}"#));
    start(&mut story, template("a"));
    let [first, last] = ["web-0", "web-2"].map(|name| &story.pod(name).expect("it is admitted").template);
    assert!(first.containers[0].limits.memory_bytes == 1 << 20 && Arc::ptr_eq(first, last));

    let large = || changed(|template| template.containers[0].requests.memory_bytes = 2 << 20);
    for (entry, words) in [
        (r#""min":{"memory":"3Mi"}"#, "minimum memory usage per Container is 3Mi"),
        (r#""max":{"memory":"3Mi"}"#, "but limit is not specified"),
        (r#""default":{"memory":"1Mi"}"#, "must be less than or equal to the default limit"),
        (r#""default":{"memory":"8Mi"},"maxLimitRequestRatio":{"memory":"2"}"#, "ratio per Container is 2"),
    ] {
        let mut story = cluster(Profile::Kubernetes);
        store(&mut story, StoredKind::LimitRange, &range(entry));
        start(&mut story, large());
        assert!(story.names().is_empty() && why(&story).contains(words), "{}", why(&story));
    }
}

#[test]
fn a_namespace_enforces_its_standard_of_pod_security() {
    let restricted = |change: fn(&mut Container)| {
        changed(|template| {
            template.kept.insert("securityContext/seccompProfile".into(), r#"{"type":"RuntimeDefault"}"#.into());
            template.security.run_as_non_root = Some(true);
            let container = &mut template.containers[0];
            container.security.allows_escalation = Some(false);
            container.security.dropped_capabilities = vec!["ALL".into()];
            change(container);
        })
    };
    for (template, strictest) in [
        (restricted(|_| {}), "restricted"),
        (template("a"), "baseline"),
        (restricted(|container| container.security.run_as_user = Some(0)), "baseline"),
        (restricted(|container| container.security.added_capabilities = vec!["CHOWN".into()]), "baseline"),
        (restricted(|container| container.security.added_capabilities = vec!["NET_RAW".into()]), "privileged"),
        (restricted(|container| container.security.is_privileged = true), "privileged"),
        (with_kept("hostPID", "true"), "privileged"),
        (with_kept("securityContext/seccompProfile", r#"{"type":"Unconfined"}"#), "privileged"),
    ] {
        let mut story = cluster(Profile::Kubernetes);
        let mut is_admitted = false;
        for level in ["restricted", "baseline", "privileged"] {
            let labels = labels(&[("pod-security.kubernetes.io/enforce", level)]);
            story.change(Command::ApplyNamespace {
                namespace: "default".into(),
                labels,
                annotations: Default::default(),
            });
            start(&mut story, Arc::clone(&template));
            is_admitted |= level == strictest;
            let reason = story.why(&object(ObjectKind::StatefulSet, "web")).reason;
            assert_eq!(reason != Reason::PodNotAdmitted, is_admitted, "{level}: {template:?}");
        }
    }
}
