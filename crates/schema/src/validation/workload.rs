//! The rules for the kinds that create pods, and for disruption budgets.

use super::field::Field;
use super::syntax::{LABEL, check_count, check_share, percentage};
use super::{pod, selector, storage};
use serde_json::{Value, json};

const MISMATCH: &str = "the selector does not match the labels of the template";

pub(crate) fn check_replica_set(spec: &Field<'_>, claims: &[&str]) {
    check_pods(spec, claims);
    check_selector(spec);
}

/// The selector must be there, and must match the template.
pub(super) fn check_selector(spec: &Field<'_>) {
    let selector = spec.at("selector");
    selector::check(&selector);
    let labels = spec.at("template").at("metadata").at("labels");
    if selector.require().is_none() {
        labels.invalid(MISMATCH);
    } else if !selector.has("matchLabels") && !selector.has("matchExpressions") {
        selector.invalid("must not be empty");
    }
    match selector::matches(&selector, labels.value) {
        Some(true) => {}
        Some(false) => labels.invalid(MISMATCH),
        None => selector.invalid("is not a valid label selector"),
    }
}

fn check_pods(spec: &Field<'_>, claims: &[&str]) {
    spec.at("replicas").at_least(0);
    spec.at("minReadySeconds").at_least(0);
    let template = spec.at("template");
    if template.require().is_some() {
        pod::check_template(&template, claims);
    }
    template.at("spec").at("restartPolicy").one_of(&["Always"]);
    template.at("spec").at("activeDeadlineSeconds").forbid("the pods of a controller cannot have a deadline");
}

pub(crate) fn check_replication_controller(spec: &Field<'_>) {
    check_pods(spec, &[]);
    let selector = spec.at("selector");
    selector.require();
    let labels = spec.at("template").at("metadata").at("labels");
    if spec.has("template") && selector.entries().any(|(key, value)| labels.value[key] != *value) {
        labels.invalid(MISMATCH);
    }
}

pub(crate) fn check_stateful_set(spec: &Field<'_>) {
    let claims = spec.at("volumeClaimTemplates");
    let names: Vec<_> = claims.elements().filter_map(|claim| claim["metadata"]["name"].as_str()).collect();
    check_replica_set(spec, &names);
    claims.items().for_each(|claim| storage::check_claim(&claim.at("spec")));
    // Kubernetes reports the name of a claim template at the volume that it becomes.
    for volume in spec.at("template").at("spec").at("volumes").with(claims.value).items() {
        let name = volume.at("name").with(&volume.value["metadata"]["name"]);
        if !name.is_set() {
            name.missing("a claim template needs a name");
        }
        name.is(LABEL);
    }
    if !spec.at("serviceName").text().is_empty() {
        spec.at("serviceName").is(LABEL);
    }
    spec.at("ordinals").at("start").at_least(0);
    let policy = spec.at("podManagementPolicy");
    if !matches!(policy.text(), "OrderedReady" | "Parallel") {
        policy.invalid("must be \"OrderedReady\" or \"Parallel\"");
    }
    for event in ["whenDeleted", "whenScaled"] {
        spec.at("persistentVolumeClaimRetentionPolicy").at(event).one_of(&["Retain", "Delete"]);
    }
    let strategy = spec.at("updateStrategy");
    let rolling = strategy.at("rollingUpdate");
    match strategy.at("type").text() {
        "RollingUpdate" => {
            rolling.at("partition").at_least(0);
            let unavailable = rolling.at("maxUnavailable");
            check_share(&unavailable);
            if is_zero(unavailable.value) {
                unavailable.invalid("must not be 0");
            }
        }
        "OnDelete" if rolling.is_set() => rolling.invalid("is allowed only with the type \"RollingUpdate\""),
        "OnDelete" => {}
        _ => strategy.invalid("the type must be \"RollingUpdate\" or \"OnDelete\""),
    }
}

pub(crate) fn check_deployment(spec: &Field<'_>) {
    check_replica_set(spec, &[]);
    spec.at("revisionHistoryLimit").at_least(0);
    let deadline = spec.at("progressDeadlineSeconds");
    if deadline.is_set() && deadline.number() <= spec.at("minReadySeconds").number().max(0) {
        deadline.invalid("must be greater than minReadySeconds");
    }
    let strategy = spec.at("strategy");
    let rolling = strategy.at("rollingUpdate");
    match strategy.at("type").text() {
        "Recreate" => rolling.forbid("is not allowed with the type \"Recreate\""),
        "RollingUpdate" => {
            let unavailable = rolling.at("maxUnavailable");
            check_share(&unavailable);
            check_count(&rolling.at("maxSurge"));
            if is_zero(unavailable.value) && is_zero(&rolling.value["maxSurge"]) {
                unavailable.invalid("must not be 0 if maxSurge is 0");
            }
        }
        _ => strategy.with(&strategy.value["type"]).unsupported(&["Recreate", "RollingUpdate"]),
    }
}

pub(crate) fn check_daemon_set(spec: &Field<'_>) {
    check_replica_set(spec, &[]);
    spec.at("revisionHistoryLimit").at_least(0);
    let strategy = spec.at("updateStrategy");
    match strategy.at("type").text() {
        "OnDelete" => {}
        "RollingUpdate" => {
            let [unavailable, surge] = ["maxUnavailable", "maxSurge"].map(|name| strategy.at("rollingUpdate").at(name));
            check_share(&unavailable);
            check_share(&surge);
            match (is_zero(unavailable.value), is_zero(surge.value)) {
                (true, true) => unavailable.missing("must not be 0 if maxSurge is 0"),
                (false, false) => surge.invalid("must be 0 if maxUnavailable is not"),
                _ => {}
            }
        }
        _ => strategy.with(&strategy.value["type"]).unsupported(&["RollingUpdate", "OnDelete"]),
    }
}

fn is_zero(count: &Value) -> bool {
    *count == 0 || percentage(count) == Some(0)
}

pub(crate) fn check_budget(spec: &Field<'_>) {
    let bounds = ["minAvailable", "maxUnavailable"].map(|name| spec.at(name));
    if bounds.iter().all(Field::is_set) {
        let both = json!({"minAvailable": bounds[0].value, "maxUnavailable": bounds[1].value});
        spec.with(&both).invalid("minAvailable and maxUnavailable exclude each other");
    }
    bounds.iter().for_each(check_share);
    selector::check(&spec.at("selector"));
    spec.at("unhealthyPodEvictionPolicy").one_of(&["AlwaysAllow", "IfHealthyBudget"]);
}
