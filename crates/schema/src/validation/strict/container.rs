//! The strict rules for containers, with their probes, hooks, variables and mounts.

use super::{downward, resources};
use crate::validation::field::Field;
use crate::validation::syntax::{NAME_PREFIX, Syntax, VARIABLE_NAME};
use std::collections::BTreeSet;

const PROBES: [&str; 3] = ["livenessProbe", "readinessProbe", "startupProbe"];
const HEADER_NAME: Syntax = Syntax {
    accepts: |text| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-'),
    rule: "must be letters, digits and '-'",
};

/// The containers and the init containers of a pod.
pub(super) fn all<'a>(spec: &Field<'a>) -> impl Iterator<Item = Field<'a>> + use<'a> {
    spec.at("containers").items().chain(spec.at("initContainers").items())
}

pub(super) fn check_all(spec: &Field<'_>, grace_seconds: i64) {
    for container in all(spec) {
        check_probes(&container);
        check_hooks(&container.at("lifecycle"), grace_seconds);
        check_variables(&container);
        check_resize_policy(&container.at("resizePolicy"), spec.at("restartPolicy").text());
        resources::check(&container.at("resources"));
        check_mounts(&container);
    }
    for container in spec.at("initContainers").items() {
        check_init(&container);
    }
}

fn check_mounts(container: &Field<'_>) {
    let mounts = container.at("volumeMounts");
    for mount in mounts.items() {
        if mount.has("subPath") && mount.has("subPathExpr") {
            mount.at("subPathExpr").invalid("cannot be combined with subPath");
        }
        // Kubernetes' paths have no index here.
        let mount = mounts.with(mount.value);
        let propagation = mount.at("mountPropagation");
        if propagation.text() == "Bidirectional" && container.value["securityContext"]["privileged"] != true {
            propagation.forbidden("\"Bidirectional\" needs a privileged container");
        }
        let recursion = mount.at("recursiveReadOnly");
        recursion.one_of(&["Disabled", "Enabled", "IfPossible"]);
        let can_recurse = mount.value["readOnly"] == true && matches!(propagation.text(), "" | "None");
        if matches!(recursion.text(), "Enabled" | "IfPossible") && !can_recurse {
            recursion.forbidden("needs a read-only mount without propagation");
        }
    }
}

fn check_init(container: &Field<'_>) {
    if container.value["restartPolicy"] != "Always" {
        for field in PROBES.into_iter().chain(["lifecycle"]).filter_map(|name| container.get(name)) {
            field.without_value().forbidden("an init container needs the restartPolicy \"Always\" for this");
        }
    }
    let mut taken = BTreeSet::new();
    for port in container.at("ports").items().filter(|port| port.has("hostPort")) {
        if !taken.insert((port.at("hostPort").number(), port.at("protocol").text(), port.at("hostIP").text())) {
            port.at("hostPort").duplicate();
        }
    }
}

fn check_probes(container: &Field<'_>) {
    for probe in PROBES.into_iter().filter_map(|name| container.get(name)) {
        check_headers(&probe);
        probe.at("terminationGracePeriodSeconds").at_least(1);
    }
    if let Some(grace) = container.at("readinessProbe").get("terminationGracePeriodSeconds") {
        grace.invalid("is not allowed in a readiness probe");
    }
}

fn check_hooks(lifecycle: &Field<'_>, grace_seconds: i64) {
    for hook in ["postStart", "preStop"].into_iter().filter_map(|name| lifecycle.get(name)) {
        check_headers(&hook);
        let seconds = hook.at("sleep").with(&hook.value["sleep"]["seconds"]);
        if hook.has("sleep") && !(0..=grace_seconds).contains(&seconds.number()) {
            seconds.invalid("must be from 0 to terminationGracePeriodSeconds");
        }
    }
}

fn check_headers(handler: &Field<'_>) {
    for header in handler.at("httpGet").at("httpHeaders").items_without_index() {
        header.with(&header.value["name"]).is_even_if_absent(HEADER_NAME);
    }
}

fn check_variables(container: &Field<'_>) {
    for source in container.at("env").items().filter_map(|variable| variable.get("valueFrom")) {
        downward::check_variable(&source);
    }
    let sources = container.at("envFrom");
    for source in sources.items() {
        source.at("prefix").is(VARIABLE_NAME);
        for reference in ["configMapRef", "secretRef"].into_iter().filter_map(|name| source.get(name)) {
            // Kubernetes checks this name like a prefix.
            reference.at("name").require_as(NAME_PREFIX);
        }
        if source.has("configMapRef") == source.has("secretRef") {
            sources.without_value().invalid("each source needs either a configMapRef or a secretRef");
        }
    }
}

fn check_resize_policy(policies: &Field<'_>, pod_restart_policy: &str) {
    let mut seen = BTreeSet::new();
    for policy in policies.items() {
        let resource = policies.with(&policy.value["resourceName"]);
        resource.require_one_of(&["cpu", "memory"]);
        if !seen.insert(resource.text()) {
            policy.with(resource.value).duplicate();
        }
        let restart = policies.with(&policy.value["restartPolicy"]);
        restart.require_one_of(&["NotRequired", "RestartContainer"]);
        if pod_restart_policy == "Never" && restart.text() != "NotRequired" {
            restart.invalid("must be \"NotRequired\" in a pod that never restarts");
        }
    }
}
