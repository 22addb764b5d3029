//! The rules for the difference between an object and the one that it replaces.

use super::field::Field;
use super::storage::is_source;
use super::syntax::exceeds;
use serde_json::Value;
use std::collections::BTreeSet;

pub(super) const IMMUTABLE: &str = "field is immutable";
/// The fields of a stateful set's spec that cannot change, apart from the claim templates.
const SET_FIXED: [&str; 3] = ["selector", "serviceName", "podManagementPolicy"];
const JOB_FIXED: [&str; 6] = ["selector", "manualSelector", "template", "completions", "completionMode", "managedBy"];

/// Checks the parts that every kind has.
pub(super) fn check_metadata(object: &Field<'_>, former: &Value) {
    check_finalizers(&object.at("metadata").at("finalizers"), &former["metadata"]);
}

pub(crate) fn check_pod(spec: &Field<'_>, former: &Value) {
    // The strict rules let tolerations be added.
    if !equal_in(spec.value, former, |name| name != "tolerations") {
        spec.forbidden("the spec of a pod cannot change: replace the pod");
    }
}

pub(crate) fn check_job(job: &Field<'_>, former: &Value) {
    for name in JOB_FIXED {
        fixed(&job.at("spec"), &former["spec"], name);
    }
}

pub(crate) fn check_class(class: &Field<'_>, former: &Value) {
    forbid_changes(class, former, &["parameters", "provisioner", "reclaimPolicy"]);
    fixed(class, former, "volumeBindingMode");
}

pub(crate) fn check_driver(driver: &Field<'_>, former: &Value) {
    let spec = driver.at("spec");
    if spec.value["attachRequired"] != former["spec"]["attachRequired"] {
        spec.renamed("attachRequired", "attachedRequired").invalid(IMMUTABLE);
    }
    fixed(&spec, &former["spec"], "volumeLifecycleModes");
}

pub(crate) fn check_secret(secret: &Field<'_>, former: &Value) {
    fixed(secret, former, "type");
    check_immutable_data(secret, former);
}

pub(crate) fn check_node(spec: &Field<'_>, former: &Value) {
    for name in ["podCIDRs", "providerID"].into_iter().filter(|name| !former[name].is_null()) {
        forbid_changes(spec, former, &[name]);
    }
}

pub(crate) fn check_priority_class(class: &Field<'_>, former: &Value) {
    forbid_changes(class, former, &["value"]);
    fixed(class, former, "preemptionPolicy");
}

/// Reports a change as an invalid value.
pub(crate) fn fixed(parent: &Field<'_>, former: &Value, name: &str) {
    if parent.value[name] != former[name] {
        parent.at(name).invalid(IMMUTABLE);
    }
}

/// Reports each change as forbidden.
pub(super) fn forbid_changes(parent: &Field<'_>, former: &Value, names: &[&str]) {
    for name in names.iter().filter(|name| parent.value[name] != former[name]) {
        parent.at(name).forbidden(IMMUTABLE);
    }
}

/// Whether two maps are equal in the fields that `counts` selects.
fn equal_in(first: &Value, second: &Value, counts: impl Fn(&str) -> bool) -> bool {
    let names = [first, second].into_iter().filter_map(Value::as_object).flat_map(|map| map.keys());
    names.filter(|name| counts(name)).all(|name| first[name] == second[name])
}

fn check_finalizers(finalizers: &Field<'_>, former: &Value) {
    if former["deletionTimestamp"].is_null() {
        return;
    }
    let known: BTreeSet<_> = finalizers.with(&former["finalizers"]).elements().map(Value::as_str).collect();
    if finalizers.elements().any(|finalizer| !known.contains(&finalizer.as_str())) {
        finalizers.forbidden("no finalizer can be added while the object is being deleted");
    }
}

pub(crate) fn check_immutable_data(object: &Field<'_>, former: &Value) {
    if former["immutable"] == true {
        forbid_changes(object, former, &["immutable", "data", "binaryData"]);
    }
}

/// Whether two claim specs request the same resources, apart from the size.
fn same_but_size(spec: &Value, former: &Value) -> bool {
    let resources = &spec["resources"];
    equal_in(resources, &former["resources"], |name| name != "requests")
        && equal_in(&resources["requests"], &former["resources"]["requests"], |name| name != "storage")
}

pub(crate) fn check_stateful_set(spec: &Field<'_>, former: &Value) {
    let claims = spec.at("volumeClaimTemplates");
    let former_claims = claims.with(&former["volumeClaimTemplates"]);
    let is_same_claim = |(claim, former): (&Value, &Value)| {
        claim["metadata"] == former["metadata"]
            && equal_in(&claim["spec"], &former["spec"], |name| name != "resources")
            && same_but_size(&claim["spec"], &former["spec"])
    };
    let same_claims =
        claims.count() == former_claims.count() && claims.elements().zip(former_claims.elements()).all(is_same_claim);
    if !same_claims || !equal_in(spec.value, former, |name| SET_FIXED.contains(&name)) {
        spec.forbidden(
            "updates to statefulset spec for fields other than replicas, ordinals, template, updateStrategy, \
             revisionHistoryLimit, persistentVolumeClaimRetentionPolicy, minReadySeconds and the storage requests of \
             volumeClaimTemplates are not allowed",
        );
    }
}

pub(crate) fn check_service(spec: &Field<'_>, former: &Value) {
    super::strict::service::check_update(spec, former);
    if spec.value["type"] != "ExternalName"
        && let Some(first) = spec.at("clusterIPs").items().next()
        && former["clusterIP"].is_string()
        && *first.value != former["clusterIP"]
    {
        first.invalid(IMMUTABLE);
    }
    if spec.value["type"] == "LoadBalancer" && former["type"] == "LoadBalancer" {
        fixed(spec, former, "loadBalancerClass");
        if spec.has("healthCheckNodePort") && !former["healthCheckNodePort"].is_null() {
            forbid_changes(spec, former, &["healthCheckNodePort"]);
        }
    }
}

pub(crate) fn check_claim(spec: &Field<'_>, former_claim: &Value) {
    let former = &former_claim["spec"];
    let is_pending = former_claim["status"]["phase"] == "Pending";
    let is_fixed = |name: &str| match name {
        "volumeName" | "storageClassName" => !former[name].is_null(),
        "resources" | "volumeAttributesClassName" => is_pending,
        _ => true,
    };
    if !equal_in(spec.value, former, is_fixed) || !same_but_size(spec.value, former) {
        spec.forbidden("field is immutable, but for resources.requests and volumeAttributesClassName of a bound claim");
    }
    fixed(&spec.without_path(), former, "volumeMode");
    // A request may go down to cancel a growth, as long as it stays above the capacity.
    let size = spec.at("resources").at("requests").at("storage");
    let capacity = &former_claim["status"]["capacity"]["storage"];
    if exceeds(&former["resources"]["requests"]["storage"], size.value) && !is_pending && !exceeds(size.value, capacity)
    {
        size.forbidden("a claim cannot shrink");
    }
}

pub(crate) fn check_volume(spec: &Field<'_>, former: &Value) {
    if !equal_in(spec.value, former, is_source) {
        spec.at("persistentvolumesource").forbidden(IMMUTABLE);
    }
    let root = spec.without_path();
    fixed(&root, former, "volumeMode");
    if !former["nodeAffinity"].is_null() {
        fixed(&root, former, "nodeAffinity");
    }
}
