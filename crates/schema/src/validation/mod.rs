//! The rules of Kubernetes for the values of an object, with Kubernetes' reasons and field paths. Both APIs enforce them.
//!
//! Holdfast rejects these, which Kubernetes accepts:
//!
//! * in a StatefulSet's template: an invalid `hostname` or `subdomain`, or a volume that a claim template overrides, and that
//!   breaks a basic rule;
//! * in a Job: an empty manual selector, a change of `manualSelector`, or a selector without it; invalid labels in a
//!   `jobTemplate`;
//! * in storage: `reclaimPolicy: ""`, a `dataSource` without a kind, adding `controllerExpandSecretRef` to a volume, or
//!   renaming a beta label in its affinity;
//! * IP addresses with leading zeros, and multicast endpoints;
//! * a condition without a unique type, reordered `scopes` of a quota, a `LimitRange` without a name, and `null` as a
//!   Docker configuration.
//!
//! Holdfast accepts these, which Kubernetes rejects:
//!
//! * IPv4 loopback addresses in Endpoints, because pods may have them; `clusterIPs` without `clusterIP`;
//! * the pods of a workload whose `PriorityClass` or `RuntimeClass` is missing; a `priority` that differs from its
//!   class;
//! * any non-blank expression or `fieldRef` in an admission policy; `policies: []` in an autoscaler;
//! * empty owner fields or a negative `generation` in an embedded resource; a non-numeric template generation of a
//!   DaemonSet.

pub(crate) mod admission;
pub(crate) mod cluster;
pub(crate) mod config;
mod container;
mod custom;
pub(crate) mod endpoints;
pub(crate) mod event;
pub(crate) mod field;
pub(crate) mod job;
pub(crate) mod limits;
mod metadata;
pub(crate) mod network;
pub(crate) mod pod;
pub(crate) mod rbac;
mod selector;
pub(crate) mod service;
pub(crate) mod storage;
pub(crate) mod strict;
pub mod syntax;
#[cfg(test)]
mod tests;
pub(crate) mod update;
pub(crate) mod workload;

pub use custom::strict::check_extension;
use field::{Field, Report};
use serde_json::Value;
pub use storage::is_source as is_volume_source;

/// One fault of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// Such as `FieldValueInvalid`.
    pub reason: &'static str,
    /// Such as `spec.containers[0].name`.
    pub field: String,
    pub message: String,
}

/// Returns the faults of an object that has its defaults, at most 100.
///
/// `former` is the object that an update replaces, also with its defaults. A fault that it already has is not reported: an earlier
/// release may have stored an object that breaks these rules, and it must remain editable.
#[must_use]
pub fn check(object: &Value, former: Option<&Value>) -> Vec<Cause> {
    if object["kind"] == crate::custom::KIND {
        return crate::custom::Definition::validate(object, former);
    }
    let report = Report::default();
    if let Some(former) = former {
        let root = Field::root(object, &report);
        update::check_metadata(&root, former);
        if let Some(rules) = crate::kinds::rules(object["kind"].as_str().unwrap_or_default()) {
            (rules.update)(&root, former);
            (rules.strict_update)(&root, former);
        }
    }
    add_new_faults(report, object, former)
}

/// Like [`check`] for a built-in kind, without the rules about the fields that may change.
#[must_use]
pub fn check_values(object: &Value, former: Option<&Value>) -> Vec<Cause> {
    add_new_faults(Report::default(), object, former)
}

fn add_new_faults(report: Report, object: &Value, former: Option<&Value>) -> Vec<Cause> {
    if let Some(former) = former {
        report.excuse(|| check_object(&Field::root(former, &report)));
    }
    check_object(&Field::root(object, &report));
    report.into_causes()
}

fn check_object(object: &Field<'_>) {
    let kind = object.value["kind"].as_str().unwrap_or_default();
    metadata::check(&object.at("metadata"), kind);
    check_conditions(&object.at("status").at("conditions"));
    if let Some(rules) = crate::kinds::rules(kind) {
        (rules.values)(object);
        strict::check_metadata(&object.at("metadata"));
        (rules.strict)(object);
    }
}

fn check_conditions(conditions: &Field<'_>) {
    for condition in conditions.items() {
        condition.at("type").require();
    }
    conditions.unique_by("type");
}
