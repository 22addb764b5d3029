//! The strict rules for the names and amounts of resources.

use crate::validation::field::Field;
use crate::validation::syntax::{QUALIFIED, Syntax, amount, check_amounts, exceeds};

pub(super) const HUGE_PAGES: &str = "hugepages-";
/// The resources without a domain that are counted in whole numbers.
const COUNTED: [&str; 9] = [
    "configmaps",
    "persistentvolumeclaims",
    "pods",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "services",
    "services.loadbalancers",
    "services.nodeports",
];

pub(super) const CONTAINER_RESOURCE: Syntax = Syntax {
    accepts: |name| {
        let is_standard = matches!(name, "cpu" | "memory" | "ephemeral-storage") || name.starts_with(HUGE_PAGES);
        (QUALIFIED.accepts)(name) && (is_standard || name.contains("kubernetes.io/") || is_extended(name))
    },
    rule: "must be cpu, memory, ephemeral-storage, hugepages-SIZE, or a name with a domain",
};

/// Whether a resource is defined outside of Kubernetes, such as a device.
fn is_extended(name: &str) -> bool {
    name.contains('/') && !name.contains("kubernetes.io/") && !name.starts_with("requests.")
}

/// Whether the request for a resource must equal its limit.
pub(super) fn is_exclusive(name: &str) -> bool {
    name.starts_with(HUGE_PAGES) || (name.contains('/') && !name.contains("kubernetes.io/"))
}

pub(super) fn check(resources: &Field<'_>) {
    let limits = resources.at("limits");
    let requests = resources.at("requests");
    check_list(&limits);
    check_list(&requests);
    for (name, request) in requests.entries().filter(|(name, _)| is_exclusive(name)) {
        if !limits.has(name) {
            limits.missing("a request for huge pages or an extended resource needs a limit");
        } else if exceeds(&limits.value[name], request) {
            requests.with(request).invalid("a request for huge pages or an extended resource must equal its limit");
        }
    }
    let names = || limits.entries().chain(requests.entries()).map(|(name, _)| name);
    if names().any(|name| name.starts_with(HUGE_PAGES)) && !names().any(|name| matches!(name, "cpu" | "memory")) {
        resources.without_value().forbidden("huge pages need an amount of cpu or memory, too");
    }
}

/// Kubernetes checks an overhead like the limits of a container.
pub(super) fn check_overhead(overhead: &Field<'_>) {
    if overhead.is_set() {
        let resources = serde_json::json!({"limits": overhead.value});
        let resources = overhead.with(&resources);
        check_amounts(&resources.at("limits"));
        check(&resources);
    }
}

fn check_list(list: &Field<'_>) {
    check_whole_numbers(list);
    for (name, quantity) in list.entries() {
        list.key(name).key_is(name, CONTAINER_RESOURCE);
        if let Some(size) = name.strip_prefix(HUGE_PAGES) {
            let size = amount(&size.into()).filter(|size| *size > 0.0 && size.fract() == 0.0);
            if !size.zip(amount(quantity)).is_some_and(|(size, total)| total.ceil() % size == 0.0) {
                list.key(name).invalid("must be a multiple of the page size");
            }
        }
    }
}

pub(super) fn check_whole_numbers(list: &Field<'_>) {
    for (name, quantity) in list.entries().filter(|(name, _)| COUNTED.contains(name) || is_extended(name)) {
        if amount(quantity).is_some_and(|amount| (amount - amount.round()).abs() > 1e-6) {
            list.key(name).invalid("must be a whole number");
        }
    }
}
