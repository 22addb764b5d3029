//! The rules for the containers of a pod.

use super::field::Field;
use super::syntax::{
    DATA_KEY, LABEL, PORT_NAME, PORTS, PROTOCOLS, RELATIVE_PATH, SUBDOMAIN, VARIABLE_NAME, check_amounts, check_port,
    exceeds,
};
use std::collections::BTreeSet;

/// `volumes` are the names that a container can mount.
pub(super) fn check_all(spec: &Field<'_>, volumes: &BTreeSet<&str>) {
    spec.at("containers").require();
    let mut names = BTreeSet::new();
    for container in spec.at("containers").items().chain(spec.at("initContainers").items()) {
        let name = container.at("name");
        name.require_as(LABEL);
        if name.is_set() && !names.insert(name.text()) {
            name.duplicate();
        }
        check(&container);
        check_mounts(&container, volumes);
    }
    let mut taken = BTreeSet::new();
    let ports = spec.at("containers").items().flat_map(|container| container.at("ports").items());
    for port in ports.filter(|port| port.has("hostPort")) {
        let host_port = port.at("hostPort");
        if !taken.insert((host_port.number(), port.at("protocol").text(), port.at("hostIP").text())) {
            host_port.duplicate();
        }
        if spec.value["hostNetwork"] == true && *host_port.value != port.value["containerPort"] {
            host_port.invalid("must equal containerPort with hostNetwork");
        }
    }
}

fn check(container: &Field<'_>) {
    container.at("image").require();
    container.at("imagePullPolicy").one_of(&["Always", "IfNotPresent", "Never"]);
    container.at("terminationMessagePolicy").one_of(&["File", "FallbackToLogsOnError"]);
    let ports = container.at("ports");
    ports.unique_by("name");
    for port in ports.items() {
        port.at("name").is(PORT_NAME);
        port.at("containerPort").require();
        port.at("containerPort").within(PORTS);
        port.at("hostPort").within(PORTS);
        port.at("protocol").one_of(PROTOCOLS);
    }
    container.at("env").items().for_each(|variable| check_variable(&variable));
    for name in ["livenessProbe", "readinessProbe", "startupProbe"].into_iter().filter(|name| container.has(name)) {
        check_probe(&container.at(name), name == "readinessProbe");
    }
    let lifecycle = container.at("lifecycle");
    for hook in ["postStart", "preStop"].into_iter().filter(|hook| lifecycle.has(hook)) {
        check_handler(&lifecycle.at(hook), "sleep");
    }
    let resources = container.at("resources");
    let requests = resources.at("requests");
    check_amounts(&requests);
    check_amounts(&resources.at("limits"));
    for (name, request) in requests.entries() {
        if exceeds(request, &resources.value["limits"][name]) {
            requests.with(request).invalid("a request must not exceed its limit");
        }
    }
    let security = container.at("securityContext");
    if security.value["privileged"] == true && security.value["allowPrivilegeEscalation"] == false {
        security.without_value().invalid("a privileged container must allow privilege escalation");
    }
}

fn check_variable(variable: &Field<'_>) {
    variable.at("name").require_as(VARIABLE_NAME);
    let source = variable.at("valueFrom");
    if !source.is_set() {
        return;
    }
    if source.entries().count() != 1 || variable.has("value") {
        source.invalid("a variable needs either a value or exactly one source");
    }
    for reference in ["configMapKeyRef", "secretKeyRef"].map(|name| source.at(name)).iter().filter(|one| one.is_set()) {
        reference.at("name").is_even_if_absent(SUBDOMAIN);
        reference.at("key").require_as(DATA_KEY);
    }
}

fn check_probe(probe: &Field<'_>, is_readiness: bool) {
    check_handler(probe, "grpc");
    for name in ["initialDelaySeconds", "timeoutSeconds", "periodSeconds", "successThreshold", "failureThreshold"] {
        probe.at(name).at_least(0);
    }
    if !is_readiness && probe.at("successThreshold").number() > 1 {
        probe.at("successThreshold").invalid("must be 1 in a liveness or startup probe");
    }
}

/// `extra` is the action that only probes or only hooks have.
fn check_handler(handler: &Field<'_>, extra: &str) {
    handler.exactly_one(["exec", "httpGet", "tcpSocket", extra], "action");
    if handler.has("exec") {
        handler.at("exec").at("command").require();
    }
    for action in ["httpGet", "tcpSocket", "grpc"].into_iter().filter(|action| handler.has(action)) {
        check_port(&handler.at(action).at("port"));
    }
    handler.at("httpGet").at("scheme").one_of(&["HTTP", "HTTPS"]);
}

fn check_mounts(container: &Field<'_>, volumes: &BTreeSet<&str>) {
    let mounts = container.at("volumeMounts");
    let mut paths = BTreeSet::new();
    for mount in mounts.items() {
        let name = mount.at("name");
        name.require();
        if !volumes.contains(name.text()) {
            name.not_found();
        }
        let path = mount.at("mountPath");
        if path.require().is_some() && !paths.insert(path.text()) {
            path.invalid("must be unique");
        }
        // Kubernetes' paths have no index here.
        let mount = mounts.with(mount.value);
        mount.at("subPath").is(RELATIVE_PATH);
        mount.at("subPathExpr").is(RELATIVE_PATH);
        mount.at("mountPropagation").one_of(&["Bidirectional", "HostToContainer", "None"]);
    }
}
