//! The strict rules for the names and amounts of resources.

use crate::validation::field::Field;
use crate::validation::syntax::{QUALIFIED, Syntax, amount, check_amounts, exceeds};
use std::collections::BTreeMap;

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

/// Whether a resource is defined outside of Kubernetes, such as a device. A quota must be able to name its requests.
fn is_extended(name: &str) -> bool {
    name.contains('/')
        && !name.contains("kubernetes.io/")
        && !name.starts_with("requests.")
        && (QUALIFIED.accepts)(&format!("requests.{name}"))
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

/// Checks the resources of a pod as a whole, which must cover those of its containers.
pub(super) fn check_pod(spec: &Field<'_>) {
    let Some(resources) = spec.get("resources") else { return };
    check(&resources);
    resources.at("claims").forbid("only a container can use a claim");
    for side in ["limits", "requests"] {
        let list = resources.at(side);
        check_amounts(&list);
        let peaks = peak_amounts(spec, side);
        for (name, quantity) in list.entries() {
            let is_huge = name.starts_with(HUGE_PAGES);
            if !is_huge && !matches!(name, "cpu" | "memory") && (CONTAINER_RESOURCE.accepts)(name) {
                list.key(name).with(&name.into()).unsupported(&["cpu", "hugepages-SIZE", "memory"]);
            }
            // The margin covers the rounding of the sums.
            let is_short = amount(quantity).zip(peaks.get(name)).is_some_and(|(own, peak)| own < peak * (1.0 - 1e-14));
            if is_short && (is_huge || side == "requests") {
                list.key(name).invalid("must cover all containers that run together");
            }
        }
    }
    let limits = &resources.value["limits"];
    let requests = resources.at("requests");
    for (_, request) in requests.entries().filter(|(name, request)| exceeds(request, &limits[name])) {
        requests.with(request).invalid("a request must not exceed its limit");
    }
    // Kubernetes reports the containers below the resources of the pod.
    for container in resources.at("containers").with(&spec.value["containers"]).items() {
        for (name, limit) in container.at("resources").at("limits").entries() {
            if exceeds(limit, &limits[name]) {
                container.key(name).at("limits").with(limit).invalid("must not exceed the limit of the pod");
            }
        }
    }
}

/// The greatest sum of each resource among containers that run together. `side` is `limits` or `requests`.
fn peak_amounts<'a>(spec: &Field<'a>, side: &'a str) -> BTreeMap<&'a str, f64> {
    let mut running: BTreeMap<_, f64> = BTreeMap::new();
    let mut peaks: BTreeMap<_, f64> = BTreeMap::new();
    for list in ["initContainers", "containers"] {
        for container in spec.at(list).items() {
            let keeps_running = list == "containers" || container.value["restartPolicy"] == "Always";
            for (name, quantity) in container.at("resources").at(side).entries() {
                let sum = running.get(name).unwrap_or(&0.0) + amount(quantity).unwrap_or(0.0);
                let peak = peaks.entry(name).or_default();
                *peak = peak.max(sum);
                if keeps_running {
                    running.insert(name, sum);
                }
            }
        }
    }
    peaks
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
