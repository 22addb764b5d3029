use super::*;
use crate::{Message, arbitrary};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::time::Duration;

const TIME: &str = "2024-05-01T12:00:00Z";
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

fn manager(name: &str) -> Manager<'_> {
    Manager { name, api_version: "v1", subresource: "", time: TIME }
}

fn pod() -> &'static Message {
    Message::find("v1", "Pod").unwrap()
}

fn try_apply(live: &Value, name: &str, applied: &Value) -> Result<Value, ApplyError> {
    apply(Some(live).filter(|live| !live.is_null()), applied, pod(), &manager(name), false)
}

fn created(name: &str, applied: &Value) -> Value {
    try_apply(&Value::Null, name, applied).unwrap()
}

fn labelled(labels: Value) -> Value {
    json!({"apiVersion": "v1", "metadata": {"name": "p", "labels": labels}})
}

fn containers(names: &str) -> Value {
    json!({"spec": {"containers": names.chars().map(|name| json!({"name": name})).collect::<Value>()}})
}

/// A line for each field and its manager.
fn owners(object: &Value) -> Vec<String> {
    let mut lines = Vec::new();
    for (owner, entry) in entries::read(object) {
        entry.fields.visit_paths(&mut String::new(), &mut |path| lines.push(format!("{} {path}", owner.describe())));
    }
    lines
}

#[test]
fn an_entry_has_the_form_of_kubernetes() {
    let spec = json!({"nodeSelector": {"a": "b"}, "containers": [{"name": "a", "ports": [{"containerPort": 80}]}]});
    let object = created("one", &json!({"metadata": {"name": "p", "finalizers": ["x"]}, "spec": spec, "status": {}}));
    let ports = json!({r#"k:{"containerPort":80,"protocol":"TCP"}"#: {".": {}, "f:containerPort": {}}});
    let fields = json!({"f:metadata": {"f:finalizers": {r#"v:"x""#: {}}},
        "f:spec": {"f:nodeSelector": {}, "f:containers": {r#"k:{"name":"a"}"#: {".": {}, "f:name": {}, "f:ports": ports}}}});
    let entry = json!({"manager": "one", "operation": "Apply", "apiVersion": "v1", "time": TIME,
        "fieldsType": "FieldsV1", "fieldsV1": fields});
    assert_eq!(object["metadata"][FIELD], json!([entry]));
}

#[test]
fn a_field_of_another_manager_changes_only_by_force() {
    let live = created("one", &labelled(json!({"k": "1", "l": "1"})));
    let change = labelled(json!({"k": "2"}));
    let refusal = try_apply(&live, "two", &change).unwrap_err();
    assert_eq!(refusal.to_string(), r#"Apply failed with 1 conflict: conflict with "one": .metadata.labels.k"#);
    let forced = apply(Some(&live), &change, pod(), &manager("two"), true).unwrap();
    assert_eq!(owners(&forced), [r#""one" .metadata.labels.l"#, r#""two" .metadata.labels.k"#]);
}

#[test]
fn a_field_goes_with_its_last_owner() {
    let both = try_apply(&created("one", &containers("ab")), "two", &containers("b")).unwrap();
    let second = try_apply(&both, "one", &json!({})).unwrap();
    assert_eq!(second["spec"], containers("b")["spec"]);
    assert_eq!(try_apply(&second, "two", &json!({})).unwrap()["spec"], json!({}));
}

#[test]
fn changes_without_a_manager_stay_and_leave_the_owners() {
    let mut live = created("one", &labelled(json!({"k": "1", "l": "1"})));
    live["metadata"]["labels"] = json!({"l": "1", "other": "1"});
    assert!(matches!(try_apply(&live, "two", &labelled(json!({"k": "2"}))), Err(ApplyError::Conflicts(_))));
    assert_eq!(try_apply(&live, "one", &json!({})).unwrap()["metadata"]["labels"], json!({"other": "1"}));
}

#[test]
fn merged_lists_have_the_order_of_kubernetes() {
    for (live, applied, expected) in
        [("ab", "c", "abc"), ("abc", "db", "adbc"), ("abcd", "ca", "bcda"), ("aba", "a", "ab")]
    {
        let merged = apply(Some(&containers(live)), &containers(applied), pod(), &manager("one"), true).unwrap();
        assert_eq!(merged["spec"], containers(expected)["spec"], "{live} {applied}");
    }
}

#[test]
fn a_value_that_does_not_fit_is_refused() {
    let with_entries = json!({"metadata": {"managedFields": []}});
    for applied in [containers("aa"), json!({"foo": 1}), json!({"spec": 1}), json!(null), with_entries] {
        assert!(matches!(try_apply(&Value::Null, "one", &applied), Err(ApplyError::Invalid(_))), "{applied}");
    }
}

#[test]
fn null_removes_a_leaf_and_keeps_a_map() {
    let mut live = labelled(json!({"k": "1"}));
    live["spec"] = json!({"priority": 1});
    let nulls = json!({"metadata": {"labels": null}, "spec": {"priority": null}});
    let object = apply(Some(&live), &nulls, pod(), &manager("one"), true).unwrap();
    assert_eq!((&object["metadata"]["labels"], &object["spec"]), (&json!({"k": "1"}), &json!({})));
}

#[test]
fn only_kubectl_takes_over_from_a_client_side_apply() {
    let mut live = labelled(json!({"k": "1"}));
    live["metadata"]["annotations"] = json!({LAST_APPLIED: live.to_string()});
    let change = labelled(json!({"k": "2"}));
    assert!(try_apply(&live, "other", &change).unwrap_err().to_string().contains(r#""before-first-apply" using v1"#));
    let object = try_apply(&live, "kubectl", &change).unwrap();
    assert_eq!(object["metadata"]["annotations"][LAST_APPLIED], format!("{change}\n"));
    live["metadata"]["labels"]["k"] = "edited".into();
    assert!(try_apply(&live, "kubectl", &change).is_err());
}

#[test]
fn an_update_keeps_replaces_or_clears_the_entries() {
    let live = created("one", &labelled(json!({"k": "1"})));
    let others = created("two", &labelled(json!({"k": "1"})))["metadata"][FIELD].take();
    let editor = r#""editor" using v1 .metadata.labels.l"#;
    for (sent, expected) in [
        (json!([]), &[r#""one" .metadata.labels.k"#, editor][..]),
        (json!([{"manager": "malformed"}]), &[r#""one" .metadata.labels.k"#, editor]),
        (others, &[r#""two" .metadata.labels.k"#, editor]),
        (json!([{}]), &[]),
    ] {
        let mut new = labelled(json!({"k": "1", "l": "1"}));
        new["metadata"][FIELD] = sent;
        update(Some(&live), &mut new, pod(), &manager("editor")).unwrap();
        assert_eq!(owners(&new), expected);
    }
}

#[test]
fn the_status_has_its_own_entry() {
    let gate = Manager { subresource: "status", ..manager("gate") };
    let applied = json!({"spec": {"priority": 1}, "status": {"phase": "Running"}});
    let object = apply(Some(&json!({})), &applied, pod(), &gate, false).unwrap();
    assert_eq!(owners(&object), [r#""gate" with subresource "status" .status.phase"#]);
}

#[test]
fn the_oldest_updates_are_joined() {
    let mut live = None;
    for count in 1..=12 {
        let mut new = labelled((0..count).map(|number| (format!("k{number}"), "v")).collect());
        update(live.as_ref(), &mut new, pod(), &manager(&format!("m{count:02}"))).unwrap();
        live = Some(new);
    }
    let live = live.unwrap();
    assert_eq!(entries::read(&live).len(), 10);
    // Three labels, and the map itself.
    assert_eq!(owners(&live).iter().filter(|line| line.contains("ancient-changes")).count(), 4);
}

#[test]
fn claim_templates_applied_twice_change_nothing() {
    let set = Message::find("apps/v1", "StatefulSet").unwrap();
    let applied = json!({"spec": {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}});
    let write = |live: Option<&Value>, time| {
        let mut object = apply(live, &applied, set, &Manager { time, ..manager("one") }, false).unwrap();
        object["spec"]["volumeClaimTemplates"][0]["status"] = json!({"phase": "Pending"});
        object
    };
    let live = write(None, TIME);
    let mut again = write(Some(&live), "2025-01-01T00:00:00Z");
    assert_ne!(again, live);
    keep_times(&live, &mut again);
    assert_eq!(again, live);
}

/// A quadratic algorithm needs minutes for this.
#[test]
fn long_lists_take_little_time() {
    let mut names: Vec<String> = (0..30_000).map(|number| format!("f{number}")).collect();
    let ((), took) = time_limit::processor_time(|| {
        let live = created("one", &json!({"metadata": {"finalizers": names}}));
        names.reverse();
        try_apply(&live, "one", &json!({"metadata": {"finalizers": names[1..]}})).unwrap();
    });
    assert!(took < Duration::from_secs(30), "{took:?}");
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_same_apply_again_changes_nothing(first in arbitrary::pod(), second in arbitrary::pod()) {
        let live = apply(Some(&created("one", &first)), &second, pod(), &manager("two"), true).unwrap();
        prop_assert_eq!(try_apply(&live, "two", &second), Ok(live));
    }

    #[test]
    fn a_single_manager_gets_the_object_that_it_applies(first in arbitrary::pod(), second in arbitrary::pod()) {
        prop_assert_eq!(try_apply(&created("one", &first), "one", &second), Ok(created("one", &second)));
    }

    #[test]
    fn no_input_panics(live in arbitrary::json(), mut new in arbitrary::json(), force: bool) {
        drop(apply(Some(&live), &new, pod(), &manager("kubectl"), force));
        drop(update(Some(&live), &mut new, pod(), &manager("one")));
        keep_times(&live, &mut new);
    }
}
