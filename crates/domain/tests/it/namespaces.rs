//! Namespaces: their accounts, and their deletion with all that is in them.

use crate::story::objects::{FINALIZER, Object, apply_stored, apply_workload, bounds, deletion, object, workload};
use crate::story::{Story, labels, set};
use domain::extra::Propagation;
use domain::id::{Key, Name};
use domain::spec::Labels;
use domain::why::Exit;
use domain::workload::WorkloadKind;
use domain::{Command, NAMESPACE_GRACE_MS, ObjectKind, Reason, Rejection, StoredKind, problems};

fn in_shop(kind: StoredKind, name: &str) -> Object {
    (ObjectKind::Stored(kind), Key::new("shop", name))
}

/// The namespace `shop`, with a set, a deployment and a role.
fn with_shop() -> (Story, Object) {
    let mut story = Story::at_newest_level();
    story.ask(Command::ApplySet {
        set: Key::new("shop", "db"),
        labels: Labels::new(),
        annotations: Labels::new(),
        spec: set(1),
    });
    story.ask(apply_workload(WorkloadKind::Deployment, Key::new("shop", "web"), workload(2, "a", bounds(1, 0))));
    story.ask(apply_stored(&in_shop(StoredKind::Role, "reader"), "{}"));
    story.rest();
    (story, object(ObjectKind::Namespace, "shop"))
}

#[test]
fn a_namespace_has_its_name_as_a_label_and_always_an_account() {
    let (mut story, account) = (Story::at_newest_level(), in_shop(StoredKind::ServiceAccount, "default"));
    story.change(Command::ApplyNamespace {
        namespace: "shop".into(),
        labels: Labels::new(),
        annotations: Labels::new(),
    });
    let namespace = &story.draft.state().namespaces[&Name::new("shop")];
    assert_eq!(namespace.meta.labels, labels(&[("kubernetes.io/metadata.name", "shop")]));
    let former = story.reference(&account);
    story.delete(&account, Propagation::Background);
    assert_ne!(story.reference(&account).uid, former.uid);
}

#[test]
fn the_pods_of_a_deleted_namespace_end_before_its_other_objects_go() {
    let (mut story, shop) = with_shop();
    story.apply("web", set(1));
    story.delete(&shop, Propagation::Background);
    story.pass(NAMESPACE_GRACE_MS);
    assert!(
        story.draft.state().workloads[WorkloadKind::Deployment].is_empty()
            && story.has(&in_shop(StoredKind::Role, "reader"))
    );
    story.rest();
    assert!(!story.has(&shop) && story.draft.state().kinds_in(&"shop".into()).next().is_none());
    assert_eq!((story.names(), story.draft.state().volumes.len()), (vec!["web-0".to_owned()], 1));
}

#[test]
fn a_client_that_deletes_the_namespace_first_still_finds_its_objects() {
    let (mut story, shop) = with_shop();
    story.delete(&shop, Propagation::Background);
    story.rest();
    assert!(story.draft.state().waits_for_time(), "the clock would not wake the collector");
    let workloads = [(ObjectKind::StatefulSet, "db"), (ObjectKind::Deployment, "web")];
    let named = workloads.map(|(kind, name)| (kind, Key::new("shop", name)));
    let claim = (ObjectKind::PersistentVolumeClaim, Key::new("shop", "www-db-0"));
    for object in named.into_iter().chain([in_shop(StoredKind::Role, "reader"), claim]) {
        assert!(story.has(&object), "{object:?}");
        story.delete(&object, Propagation::Background);
    }
    story.rest();
    assert!(!story.has(&shop), "nothing is left to wait for");
}

#[test]
fn an_ending_namespace_takes_changes_and_no_new_objects() {
    let (mut story, shop) = with_shop();
    let (known, new) = (in_shop(StoredKind::Role, "reader"), in_shop(StoredKind::Role, "writer"));
    story.delete(&shop, Propagation::Background);
    story.pass(NAMESPACE_GRACE_MS);
    story.change(apply_stored(&known, "[]"));
    assert_eq!(story.submit(apply_stored(&new, "{}")), Err(Rejection::NamespaceEnding { namespace: "shop".into() }));
    story.rest();
    story.change(apply_stored(&new, "{}"));
    assert!(story.has(&shop) && !story.is_deleting(&shop) && !story.has(&known));
}

#[test]
fn a_held_pod_keeps_its_namespace_until_an_exit() {
    let ((mut story, shop), pod) = (with_shop(), Key::new("shop", "db-0"));
    let node = story.draft.state().pods[&pod].binding.clone().unwrap().node;
    story.partition(node.as_str());
    story.delete(&shop, Propagation::Background);
    story.pass(NAMESPACE_GRACE_MS);
    story.rest();
    story.pass(3_600_000);
    let remains = story.draft.state().namespaces[&Name::new("shop")].noted();
    assert!(remains.held.contains(&pod.name) && remains.kinds.contains(&ObjectKind::PersistentVolumeClaim));
    let why = story.why(&shop);
    assert_eq!((why.reason, why.blocking), (Reason::WaitsForDependent, Some((ObjectKind::Pod, pod))));
    assert!(why.exits.contains(&Exit::RemoveNode(node.clone())));
    assert!(problems(story.draft.state(), Some("shop")).iter().any(|problem| problem.kind == ObjectKind::Namespace));
    story.change(Command::RemoveNode { node });
    assert!(!story.has(&shop));
}

#[test]
fn finalizers_in_a_namespace_and_of_it_keep_it() {
    let ((mut story, shop), role) = (with_shop(), in_shop(StoredKind::Role, "reader"));
    story.set_finalizers(&role, &[FINALIZER]);
    story.set_finalizers(&shop, &[FINALIZER]);
    story.delete(&shop, Propagation::Background);
    story.pass(NAMESPACE_GRACE_MS);
    story.rest();
    assert_eq!(story.why(&shop).exits, [Exit::RemoveFinalizers("role", role.1.clone())]);
    story.set_finalizers(&role, &[]);
    assert_eq!(story.why(&shop).reason, Reason::Finalizing);
    story.set_finalizers(&shop, &[]);
    assert!(!story.has(&shop));
}

#[test]
fn the_first_namespaces_can_be_neither_deleted_nor_owned() {
    let (mut story, shop) = with_shop();
    for first in ["default", "kube-system"].map(|name| object(ObjectKind::Namespace, name)) {
        assert!(matches!(story.submit(deletion(&first, Propagation::Background)), Err(Rejection::Invalid { .. })));
        let owned = Command::SetOwners { kind: first.0, object: first.1, owners: vec![story.reference(&shop)] };
        assert!(matches!(story.submit(owned), Err(Rejection::Invalid { .. })));
    }
}
