//! The defaults of the kinds that Holdfast stores without acting on them.

use super::edit::{Edit, EditOption};
use serde_json::{Value, json};

const RBAC_GROUP: &str = "rbac.authorization.k8s.io";

pub(crate) fn of_binding(binding: &mut Value) {
    // Programs in Go send this field even if it is empty.
    let lacks_group = |role: &&mut Value| role["apiGroup"].is_null() || role["apiGroup"] == "";
    binding.child("roleRef").filter(lacks_group).then(|role| role.set("apiGroup", RBAC_GROUP));
    for subject in binding.each("subjects").filter(|subject| subject["kind"] == "User" || subject["kind"] == "Group") {
        subject.or("apiGroup", RBAC_GROUP);
    }
}

pub(crate) fn of_network_policy(spec: &mut Value) {
    spec.ensure("podSelector");
    for direction in ["ingress", "egress"] {
        spec.each(direction).flat_map(|rule| rule.each("ports")).for_each(|port| port.or("protocol", "TCP"));
    }
    if spec.has("egress") {
        spec.or("policyTypes", ["Ingress", "Egress"]);
    }
    spec.or("policyTypes", ["Ingress"]);
}

pub(crate) fn of_ingress(ingress: &mut Value) {
    ingress.ensure("spec");
    ingress.child("status").then(|status| status.ensure("loadBalancer"));
}

pub(crate) fn of_ingress_class(spec: &mut Value) {
    spec.get_mut("parameters").then(|parameters| parameters.or("scope", "Cluster"));
}

pub(crate) fn of_autoscaler(autoscaler: &mut Value) {
    autoscaler.child("status").then(|status| status.or("desiredReplicas", 0));
    let Some(spec) = autoscaler.child("spec") else { return };
    spec.or("minReplicas", 1);
    if !spec.has("metrics") {
        let target = json!({"type": "Utilization", "averageUtilization": 80});
        spec.set("metrics", json!([{"type": "Resource", "resource": {"name": "cpu", "target": target}}]));
    }
    let Some(behavior) = spec.get_mut("behavior") else { return };
    if let Some(up) = behavior.child("scaleUp") {
        up.or("stabilizationWindowSeconds", 0);
        of_scaling_rules(up, &[("Pods", 4), ("Percent", 100)]);
    }
    behavior.child("scaleDown").then(|down| of_scaling_rules(down, &[("Percent", 100)]));
}

fn of_scaling_rules(rules: &mut Value, policies: &[(&str, u32)]) {
    rules.or("selectPolicy", "Max");
    if !rules.has("policies") {
        let policies = policies.iter().map(|(kind, value)| json!({"type": kind, "value": value, "periodSeconds": 15}));
        rules.set("policies", policies.collect::<Value>());
    }
}

pub(crate) fn of_quota(quota: &mut Value) {
    quota.ensure("spec");
    quota.ensure("status");
}

pub(crate) fn of_limit_range(spec: &mut Value) {
    for limit in spec.each("limits").filter(|limit| limit["type"] == "Container") {
        limit.complete("default", "max");
        limit.complete("defaultRequest", "default");
        limit.complete("defaultRequest", "min");
    }
}

pub(crate) fn of_priority_class(class: &mut Value) {
    class.or("value", 0);
    class.or("preemptionPolicy", "PreemptLowerPriority");
}

pub(crate) fn of_admission_policy(policy: &mut Value) {
    policy.ensure("status");
    let Some(spec) = policy.child("spec") else { return };
    spec.or("failurePolicy", "Fail");
    spec.get_mut("matchConstraints").then(of_match);
}

pub(crate) fn of_admission_binding(binding: &mut Value) {
    binding.child("spec").and_then(|spec| spec.get_mut("matchResources")).then(of_match);
}

pub(crate) fn of_webhooks(configuration: &mut Value) {
    let is_mutating = configuration["kind"] == "MutatingWebhookConfiguration";
    for hook in configuration.each("webhooks") {
        hook.or("failurePolicy", "Fail");
        hook.or("timeoutSeconds", 10);
        of_match(hook);
        hook.get_mut("clientConfig")
            .and_then(|client| client.get_mut("service"))
            .then(|service| service.or("port", 443));
        if is_mutating {
            hook.or("reinvocationPolicy", "Never");
        }
    }
}

pub(super) fn of_port(port: &mut Value) {
    port.or("protocol", "TCP");
}

pub(crate) fn of_slice(slice: &mut Value) {
    for port in slice.each("ports") {
        port.or("name", "");
        of_port(port);
    }
}

fn of_match(resources: &mut Value) {
    resources.or("matchPolicy", "Equivalent");
    resources.ensure("namespaceSelector");
    resources.ensure("objectSelector");
    for list in ["resourceRules", "excludeResourceRules", "rules"] {
        resources.each(list).for_each(|rule| rule.or("scope", "*"));
    }
}

pub(crate) fn of_endpoints(endpoints: &mut Value) {
    endpoints.each("subsets").flat_map(|subset| subset.each("ports")).for_each(of_port);
}
