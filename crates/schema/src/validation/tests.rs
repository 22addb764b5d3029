use super::check;
use crate::defaults::{after_update, fill};
use proptest::prelude::*;
use proptest::sample::{Index, select};
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use std::sync::LazyLock;

/// Objects of every kind that Kubernetes 1.34 accepts.
static SAMPLES: LazyLock<Vec<Value>> = LazyLock::new(|| serde_json::from_str(include_str!("samples.json")).unwrap());

/// The first sample of a kind, with its defaults.
fn sample(kind: &str) -> Value {
    let mut object = SAMPLES.iter().find(|object| object["kind"] == kind).unwrap().clone();
    fill(&mut object);
    object
}

fn changed(mut object: Value, pointer: &str, value: Value) -> Value {
    let (parent, name) = pointer.rsplit_once('/').unwrap();
    object.pointer_mut(parent).unwrap()[name] = value;
    object
}

fn faults(object: &Value, former: Option<&Value>) -> String {
    let causes = check(object, former).into_iter();
    let faults: Vec<_> =
        causes.map(|cause| format!("{} {}", cause.reason.replace("FieldValue", ""), cause.field)).collect();
    faults.join(", ")
}

#[test]
fn the_samples_are_valid() {
    for mut object in SAMPLES.iter().cloned() {
        fill(&mut object);
        assert_eq!(faults(&object, None), "", "{object}");
        assert_eq!(faults(&object, Some(&object)), "", "{object}");
    }
}

#[test]
fn a_bad_value_is_a_fault_unless_the_former_object_has_it() {
    let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": "a", "uid": "b", "controller": true});
    for (kind, pointer, value, expected) in [
        ("ConfigMap", "/metadata/name", json!("Big_Name"), "Invalid metadata.name"),
        ("ConfigMap", "/metadata/labels", json!({"bad key": "a"}), "Invalid metadata.labels"),
        ("Pod", "/metadata/annotations", json!({"a": "a".repeat(256 << 10)}), "TooLong metadata.annotations"),
        ("Pod", "/metadata/ownerReferences", json!([owner, owner]), "Invalid metadata.ownerReferences"),
        ("Pod", "/metadata/finalizers", json!(["orphan", "foregroundDeletion"]), "Invalid metadata.finalizers"),
        ("Pod", "/metadata/name", Value::Null, "Required metadata.name"),
        ("Pod", "/spec/containers", Value::Null, "Required spec.containers"),
        ("Pod", "/spec/initContainers/0/name", json!("c"), "Duplicate spec.initContainers[0].name"),
        ("Pod", "/spec/volumes/0/name", json!("z"), "NotFound spec.containers[0].volumeMounts[0].name"),
        (
            "Pod",
            "/status",
            json!({"conditions": [{"type": "A"}, {"type": "A"}]}),
            "Duplicate status.conditions[1].type",
        ),
        ("StatefulSet", "/spec/selector/matchLabels/a", json!("z"), "Invalid spec.template.metadata.labels"),
        (
            "StatefulSet",
            "/spec/template/spec/restartPolicy",
            json!("Never"),
            "NotSupported spec.template.spec.restartPolicy",
        ),
        ("Deployment", "/spec/strategy/type", json!("Recreate"), "Forbidden spec.strategy.rollingUpdate"),
        ("Service", "/spec/ports/1/name", Value::Null, "Required spec.ports[1].name"),
        ("PersistentVolumeClaim", "/spec/resources", json!({}), "Required spec.resources[storage]"),
        ("ConfigMap", "/data", json!({"a/b": "v"}), "Invalid data[a/b]"),
        ("Secret", "/type", json!("kubernetes.io/tls"), "Required data[tls.crt], Required data[tls.key]"),
        ("PodDisruptionBudget", "/spec/maxUnavailable", json!(1), "Invalid spec"),
        ("PodDisruptionBudget", "/spec/minAvailable", json!("150%"), "Invalid spec.minAvailable"),
        ("Node", "/spec/taints/0/effect", json!("Never"), "NotSupported metadata.taints[0].effect"),
        ("Role", "/rules/0/verbs", Value::Null, "Required rules[0].verbs"),
        ("Lease", "/spec/leaseDurationSeconds", json!(0), "Invalid spec.leaseDurationSeconds"),
    ] {
        let object = changed(sample(kind), pointer, value);
        assert_eq!(faults(&object, None), expected, "{kind} {pointer}");
        assert_eq!(faults(&object, Some(&object)), "", "{kind} {pointer}");
    }
}

#[test]
fn immutable_fields_cannot_change() {
    for (kind, pointer, value, expected) in [
        ("Pod", "/spec/containers/0/image", json!("a:2"), "Forbidden spec"),
        ("StatefulSet", "/spec/serviceName", json!("z"), "Forbidden spec"),
        ("StatefulSet", "/spec/volumeClaimTemplates/0/spec/storageClassName", json!("z"), "Forbidden spec"),
        ("StatefulSet", "/spec/volumeClaimTemplates/0/spec/resources/requests/storage", json!("3Gi"), ""),
        ("Deployment", "/spec/selector/matchExpressions", Value::Null, "Invalid spec.selector"),
        ("PersistentVolumeClaim", "/spec/resources/requests/storage", json!("3Gi"), ""),
        (
            "PersistentVolumeClaim",
            "/spec/resources/requests/storage",
            json!("1Gi"),
            "Forbidden spec.resources.requests.storage",
        ),
        ("ConfigMap", "/data/a", json!("z"), "Forbidden data"),
        ("ConfigMap", "/immutable", json!(false), "Forbidden immutable"),
        ("Secret", "/type", json!("Opaque"), "Invalid type"),
        ("StorageClass", "/provisioner", json!("z"), "Forbidden provisioner"),
        ("RoleBinding", "/roleRef/name", json!("z"), "Invalid roleRef"),
    ] {
        let former = sample(kind);
        assert_eq!(faults(&changed(former.clone(), pointer, value), Some(&former)), expected, "{kind} {pointer}");
    }
}

#[test]
fn an_old_fault_may_move_but_excuses_no_other() {
    let with = |finalizers| changed(sample("Pod"), "/metadata/finalizers", finalizers);
    let former = with(json!(["a/b", "plain"]));
    assert_eq!(faults(&with(json!(["plain"])), Some(&former)), "");
    assert_eq!(faults(&with(json!(["a/b", "other"])), Some(&former)), "Invalid metadata.finalizers[1]");
}

#[test]
fn an_object_that_is_being_deleted_gets_no_new_finalizer() {
    let former = changed(sample("Pod"), "/metadata/deletionTimestamp", json!("2020-01-01T00:00:00Z"));
    let object = changed(former.clone(), "/metadata/finalizers", json!(["a/b"]));
    assert_eq!(faults(&object, Some(&former)), "Forbidden metadata.finalizers");
    assert_eq!(faults(&former, Some(&object)), "");
}

#[test]
fn causes_are_few_and_short_and_quote_no_secret() {
    let labels = (0..500).map(|number| (format!("k{number}"), "é".repeat(1000))).collect();
    let causes = check(&changed(sample("Pod"), "/metadata/labels", labels), None);
    assert_eq!(causes.len(), 100);
    assert!(causes.iter().all(|cause| cause.message.len() < 400));

    let causes = check(&changed(sample("Secret"), "/data/.dockerconfigjson", json!("c2VjcmV0")), None);
    assert_eq!(causes[0].message, "Invalid value: must be a JSON object");
}

/// Replaces the value that `steps` lead to.
fn replace(value: &mut Value, steps: &[Index], new: Value) {
    let mut children: Vec<_> = match value {
        Value::Object(fields) => {
            fields.iter_mut().filter(|(name, _)| *name != "kind").map(|(_, child)| child).collect()
        }
        Value::Array(items) => items.iter_mut().collect(),
        _ => Vec::new(),
    };
    match steps.split_first() {
        Some((step, rest)) if !children.is_empty() => {
            replace(children.swap_remove(step.index(children.len())), rest, new)
        }
        _ => *value = new,
    }
}

fn odd_value() -> impl Strategy<Value = Value> {
    let values =
        json!([null, true, -1, 0, 1e300, u64::MAX, "", "é/", "None", "::/0", "%", [], [null], [[1]], {}, {"": 1}]);
    select(values.as_array().unwrap().clone())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_input_panics_and_defaults_are_idempotent(
        index in any::<Index>(),
        edits in prop::collection::vec((prop::collection::vec(any::<Index>(), 1..8), odd_value()), 0..4),
    ) {
        let former = index.get(&SAMPLES);
        let mut object = former.clone();
        for (steps, value) in edits {
            replace(&mut object, &steps, value);
        }
        fill(&mut object);
        let mut again = object.clone();
        fill(&mut again);
        prop_assert_eq!(&again, &object);
        prop_assert_eq!(check(&object, Some(&object)), []);
        after_update(&mut again, former);
        after_update(&mut former.clone(), &object);
        prop_assert!(check(&object, Some(former)).len() <= 100);
        prop_assert!(check(former, Some(&object)).len() <= 100);
    }
}
