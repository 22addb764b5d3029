//! The rules for autoscalers, resource quotas and limit ranges.

use super::field::Field;
use super::syntax::{PATH_SEGMENT, POSITIVE, QUALIFIED, check_amounts, check_positive, exceeds};
use std::collections::BTreeSet;

/// Each type of metric, and the field that describes it.
const METRICS: [(&str, &str); 5] = [
    ("ContainerResource", "containerResource"),
    ("External", "external"),
    ("Object", "object"),
    ("Pods", "pods"),
    ("Resource", "resource"),
];
pub(super) const SCOPES: &[&str] = &[
    "Terminating",
    "NotTerminating",
    "BestEffort",
    "NotBestEffort",
    "PriorityClass",
    "CrossNamespacePodAffinity",
    "VolumeAttributesClass",
];
/// The resources without a domain that a quota can limit, apart from huge pages.
pub(super) const QUOTA_RESOURCES: [&str; 19] = [
    "configmaps",
    "cpu",
    "ephemeral-storage",
    "limits.cpu",
    "limits.ephemeral-storage",
    "limits.memory",
    "memory",
    "persistentvolumeclaims",
    "pods",
    "replicationcontrollers",
    "requests.cpu",
    "requests.ephemeral-storage",
    "requests.memory",
    "requests.storage",
    "resourcequotas",
    "secrets",
    "services",
    "services.loadbalancers",
    "services.nodeports",
];

pub(crate) fn check_autoscaler(spec: &Field<'_>) {
    let target = spec.at("scaleTargetRef");
    check_target_object(&target);
    if target.at("kind").text() != "ReplicationController" && !target.at("apiVersion").text().contains('/') {
        target.at("apiVersion").invalid("must be GROUP/VERSION");
    }
    spec.at("minReplicas").at_least(1);
    let least = spec.at("minReplicas").number().max(1);
    spec.at("maxReplicas").within_even_if_absent(least..=*POSITIVE.end());
    spec.at("metrics").items().for_each(|metric| check_metric(&metric));
    for rules in ["scaleUp", "scaleDown"].map(|direction| spec.at("behavior").at(direction)) {
        rules.at("stabilizationWindowSeconds").within(0..=3600);
        rules.at("selectPolicy").one_of(&["Disabled", "Max", "Min"]);
        for policy in rules.at("policies").items() {
            policy.at("type").require_one_of(&["Percent", "Pods"]);
            policy.at("value").within_even_if_absent(POSITIVE);
            policy.at("periodSeconds").within_even_if_absent(1..=1800);
        }
    }
}

fn check_target_object(reference: &Field<'_>) {
    reference.at("kind").require_as(PATH_SEGMENT);
    reference.at("name").require_as(PATH_SEGMENT);
}

fn check_metric(metric: &Field<'_>) {
    let kind = metric.at("type");
    kind.require_one_of(&METRICS.map(|(kind, _)| kind));
    let Some((_, name)) = METRICS.iter().find(|(known, _)| *known == kind.text()) else { return };
    let source = metric.at(name);
    if source.require().is_none() {
        return;
    }
    for (_, other) in METRICS.iter().filter(|(_, other)| other != name) {
        metric.at(other).forbid("does not belong to the type of the metric");
    }
    let target = source.at("target");
    if target.at("type").require().is_some()
        && !["Utilization", "Value", "AverageValue"].contains(&target.at("type").text())
    {
        target.at("type").invalid("must be \"Utilization\", \"Value\" or \"AverageValue\"");
    }
    target.at("averageUtilization").at_least(1);
    check_positive(&target.at("value"));
    check_positive(&target.at("averageValue"));
    if kind.text().ends_with("Resource") {
        source.at("name").require();
        match (target.has("averageUtilization"), target.has("averageValue")) {
            (false, false) => target.at("averageUtilization").missing("needs averageUtilization or averageValue"),
            (true, true) => target.at("averageValue").forbidden("cannot be combined with averageUtilization"),
            _ => {}
        }
    } else {
        source.at("metric").at("name").require_as(PATH_SEGMENT);
        if kind.text() == "Pods" || !target.has("value") {
            target.at("averageValue").require();
        }
    }
    match kind.text() {
        "ContainerResource" => _ = source.at("container").require(),
        "Object" => check_target_object(&source.at("describedObject")),
        _ => {}
    }
}

pub(crate) fn check_quota(spec: &Field<'_>) {
    let hard = spec.at("hard");
    check_amounts(&hard);
    for (name, _) in hard.entries() {
        hard.key(name).key_is(name, QUALIFIED);
        let is_standard = QUOTA_RESOURCES.contains(&name) || name.contains("hugepages-");
        if !is_standard && !name.contains('/') {
            hard.key(name).with(&name.into()).invalid("must be a standard resource or have a domain");
        }
    }
    let scopes = spec.at("scopes");
    for scope in scopes.elements().map(|scope| scopes.with(scope)).filter(|scope| !SCOPES.contains(&scope.text())) {
        scope.invalid("is not a scope of quotas");
    }
    for pair in [["Terminating", "NotTerminating"], ["BestEffort", "NotBestEffort"]] {
        if pair.iter().all(|name| scopes.elements().any(|scope| scope == name)) {
            scopes.invalid("the scopes exclude each other");
        }
    }
}

pub(crate) fn check_range(spec: &Field<'_>) {
    let mut seen = BTreeSet::new();
    for limit in spec.at("limits").items() {
        let kind = limit.at("type");
        if !kind.text().contains('/') && !["Pod", "Container", "PersistentVolumeClaim"].contains(&kind.text()) {
            kind.invalid("must be \"Pod\", \"Container\", \"PersistentVolumeClaim\" or have a domain");
        }
        if !seen.insert(kind.text()) {
            kind.duplicate();
        }
        if kind.text() == "Pod" {
            limit.at("default").forbid("is not allowed with the type \"Pod\"");
            limit.at("defaultRequest").forbid("is not allowed with the type \"Pod\"");
        }
        // The lower and the upper bound, and which of them is reported.
        for (lower, upper, blamed) in [
            ("min", "max", "min"),
            ("min", "defaultRequest", "defaultRequest"),
            ("defaultRequest", "max", "defaultRequest"),
            ("defaultRequest", "default", "defaultRequest"),
            ("min", "default", "default"),
            ("default", "max", "default"),
        ] {
            for (name, _) in limit.at(lower).entries().filter(|(name, low)| exceeds(low, &limit.value[upper][name])) {
                limit.at(blamed).key(name).invalid(&format!("{lower} must not exceed {upper}"));
            }
        }
    }
}
