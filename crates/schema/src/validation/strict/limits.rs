//! The strict rules for autoscalers, resource quotas and limit ranges.

use super::resources::{CONTAINER_RESOURCE, HUGE_PAGES, check_whole_numbers, is_exclusive};
use crate::validation::field::Field;
use crate::validation::limits::{QUOTA_RESOURCES, SCOPES};
use crate::validation::selector;
use crate::validation::syntax::{LABEL, QUALIFIED, Syntax, amount, check_amounts, exceeds};
use std::collections::BTreeSet;

const POD_RESOURCES: &[&str] =
    &["pods", "cpu", "memory", "limits.cpu", "limits.memory", "requests.cpu", "requests.memory"];
const RESOURCE_RULE: &str = "must be a standard resource or have a domain";
const QUOTA_RESOURCE: Syntax = Syntax {
    accepts: |name| (QUALIFIED.accepts)(name) && (name.contains('/') || is_standard(name)),
    rule: RESOURCE_RULE,
};
const RESOURCE: Syntax =
    Syntax { accepts: |name| name == "storage" || (QUOTA_RESOURCE.accepts)(name), rule: RESOURCE_RULE };
const API_VERSION: Syntax =
    Syntax { accepts: |text| text.matches('/').count() <= 1, rule: "must have at most one '/'" };

fn is_standard(name: &str) -> bool {
    QUOTA_RESOURCES.contains(&name) || name.strip_prefix("requests.").unwrap_or(name).starts_with(HUGE_PAGES)
}

pub(crate) fn check_autoscaler(autoscaler: &Field<'_>) {
    let spec = autoscaler.at("spec");
    let version = spec.at("scaleTargetRef").at("apiVersion");
    version.is(API_VERSION);
    if version.text().starts_with('/') && spec.value["scaleTargetRef"]["kind"] != "ReplicationController" {
        version.invalid("must have a group");
    }
    for metric in spec.at("metrics").items() {
        metric.at("object").at("describedObject").at("apiVersion").is(API_VERSION);
        metric.at("containerResource").at("name").is(CONTAINER_RESOURCE);
        metric.at("containerResource").at("container").is(LABEL);
        let target = metric.at("external").at("target");
        if target.has("averageValue") {
            target.at("value").forbid("cannot be combined with averageValue");
        }
    }
    for name in ["currentReplicas", "desiredReplicas"] {
        autoscaler.at("status").at(name).at_least(0);
    }
}

pub(crate) fn check_quota(quota: &Field<'_>) {
    let spec = quota.at("spec");
    let hard = spec.at("hard");
    check_whole_numbers(&hard);
    for (name, _) in hard.entries().filter(|(name, _)| name.contains(HUGE_PAGES)) {
        hard.key(name).key_is(name, QUOTA_RESOURCE);
    }
    for list in ["hard", "used"].map(|name| quota.at("status").at(name)) {
        check_amounts(&list);
        check_whole_numbers(&list);
        check_names(&list, QUOTA_RESOURCE);
    }
    let standard: Vec<_> = hard.entries().map(|(name, _)| name).filter(|name| is_standard(name)).collect();
    for scope in spec.at("scopes").items_without_index() {
        check_scope(&scope, &standard);
    }
    let expressions = spec.at("scopeSelector").at("matchExpressions");
    let mut scopes = BTreeSet::new();
    for expression in expressions.items_without_index() {
        let scope = expression.at("scopeName");
        scopes.insert(scope.text());
        check_scope(&expressions.with(scope.value), &standard);
        if expression.has("values") && matches!(expression.at("operator").text(), "Exists" | "DoesNotExist") {
            expression.at("values").invalid("the operators Exists and DoesNotExist take no values");
        } else {
            selector::check_operator(&expression);
        }
        if !SCOPES.contains(&scope.text()) {
            scope.invalid("is not a scope of quotas");
        } else if !scope.text().ends_with("Class") && expression.value["operator"] != "Exists" {
            expression.at("operator").invalid("must be \"Exists\" for this scope");
        }
    }
    for pair in [["Terminating", "NotTerminating"], ["BestEffort", "NotBestEffort"]] {
        if pair.iter().all(|scope| scopes.contains(scope)) {
            expressions.with(&pair.into()).invalid("the scopes exclude each other");
        }
    }
}

fn check_scope(scope: &Field<'_>, resources: &[&str]) {
    let supported: &[&str] = match scope.text() {
        "BestEffort" => &["pods"],
        "VolumeAttributesClass" => &["persistentvolumeclaims", "requests.storage"],
        name if SCOPES.contains(&name) => POD_RESOURCES,
        _ => return,
    };
    if !resources.iter().all(|name| supported.contains(name)) {
        scope.invalid(&format!("this scope can limit only {}", supported.join(", ")));
    }
}

fn check_names(list: &Field<'_>, syntax: Syntax) {
    for (name, _) in list.entries() {
        list.key(name).key_is(name, syntax);
    }
}

pub(crate) fn check_range(range: &Field<'_>) {
    for limit in range.at("spec").at("limits").items() {
        let kind = limit.at("type");
        if kind.text().contains('/') {
            kind.is(QUALIFIED);
        }
        let syntax = if matches!(kind.text(), "Pod" | "Container") { CONTAINER_RESOURCE } else { RESOURCE };
        for list in ["max", "min", "default", "defaultRequest", "maxLimitRequestRatio"] {
            check_names(&limit.at(list), syntax);
        }
        if kind.text() == "PersistentVolumeClaim" && !limit.at("min").has("storage") && !limit.at("max").has("storage")
        {
            limit.at("limits").missing("needs a min or a max of storage");
        }
        let ratios = limit.at("maxLimitRequestRatio");
        for (name, ratio) in ratios.entries() {
            let bounds = amount(&limit.value["min"][name]).zip(amount(&limit.value["max"][name]));
            // The margin covers the rounding of the division.
            let greatest = bounds.map_or(f64::INFINITY, |(min, max)| max / min + 1e-9);
            if amount(ratio).is_some_and(|ratio| ratio < 1.0 || ratio > greatest) {
                ratios.key(name).invalid("must be from 1 to the ratio of max and min");
            }
        }
        let requests = limit.at("defaultRequest");
        for (name, request) in requests.entries() {
            if is_exclusive(name) && exceeds(&limit.value["default"][name], request) {
                requests.key(name).invalid("must equal default for huge pages or an extended resource");
            }
        }
    }
}
