//! The defaults of pods and pod templates.

use super::edit::{Edit, EditOption};
use super::storage;
use serde_json::Value;

const CONTAINER_LISTS: [&str; 3] = ["containers", "initContainers", "ephemeralContainers"];
const FILE_MODE: u32 = 0o644;
const TOKEN_LIFETIME_SECONDS: u32 = 3600;

pub(crate) fn of_pod(pod: &mut Value) {
    let Some(spec) = pod.child("spec") else { return };
    of_pod_spec(spec);
    spec.or("enableServiceLinks", true);
    if spec["terminationGracePeriodSeconds"].as_i64().is_some_and(i64::is_negative) {
        spec.set("terminationGracePeriodSeconds", 1);
    }
    let has_host_network = spec["hostNetwork"] == true;
    for list in ["containers", "initContainers"] {
        for container in spec.each(list) {
            container.get_mut("resources").then(|resources| resources.complete("requests", "limits"));
            for port in container.each("ports").filter(|port| has_host_network && port.has("containerPort")) {
                port.or("hostPort", port["containerPort"].clone());
            }
        }
    }
}

pub(super) fn assign_account(spec: &mut Value) {
    spec.or("serviceAccountName", "default");
    spec.or("serviceAccount", "default");
}

pub(super) fn assign_priority(spec: &mut Value) {
    spec.or("priority", 0);
    spec.or("preemptionPolicy", "PreemptLowerPriority");
}

pub(crate) fn of_template(template: &mut Value) {
    template.ensure("metadata");
    template.child("spec").then(of_pod_spec);
}

/// Fills in the defaults that pods and pod templates share.
pub fn of_pod_spec(spec: &mut Value) {
    spec.or("dnsPolicy", "ClusterFirst");
    spec.or("restartPolicy", "Always");
    spec.or("schedulerName", "default-scheduler");
    spec.or("terminationGracePeriodSeconds", 30);
    spec.ensure("securityContext");
    // `serviceAccount` is the deprecated name of the field. The current one wins.
    if spec.has("serviceAccountName") {
        if spec["serviceAccount"] != spec["serviceAccountName"] {
            spec.set("serviceAccount", spec["serviceAccountName"].clone());
        }
    } else if spec.has("serviceAccount") {
        spec.set("serviceAccountName", spec["serviceAccount"].clone());
    }
    for list in CONTAINER_LISTS {
        spec.each(list).for_each(of_container);
    }
    spec.each("volumes").for_each(of_volume);
}

fn pull_policy(image: &Value) -> &'static str {
    let image = image.as_str().unwrap_or_default();
    let (name, digest) = image.split_once('@').unwrap_or((image, ""));
    let tag = name.rsplit('/').next().and_then(|last| last.split_once(':')).map(|(_, tag)| tag);
    match tag {
        Some("latest") => "Always",
        None if digest.is_empty() && !name.is_empty() => "Always",
        _ => "IfNotPresent",
    }
}

fn of_container(container: &mut Value) {
    container.or("imagePullPolicy", pull_policy(&container["image"]));
    container.or("terminationMessagePath", "/dev/termination-log");
    container.or("terminationMessagePolicy", "File");
    container.ensure("resources");
    container.each("ports").for_each(|port| port.or("protocol", "TCP"));
    for variable in container.each("env") {
        variable.get_mut("valueFrom").then(of_field_references);
    }
    for probe in ["livenessProbe", "readinessProbe", "startupProbe"] {
        container.get_mut(probe).then(of_probe);
    }
    if let Some(lifecycle) = container.get_mut("lifecycle") {
        for hook in ["postStart", "preStop"] {
            lifecycle.get_mut(hook).then(of_handler);
        }
    }
}

fn of_probe(probe: &mut Value) {
    probe.or("timeoutSeconds", 1);
    probe.or("periodSeconds", 10);
    probe.or("successThreshold", 1);
    probe.or("failureThreshold", 3);
    of_handler(probe);
}

fn of_handler(handler: &mut Value) {
    if let Some(get) = handler.get_mut("httpGet") {
        get.or("path", "/");
        get.or("scheme", "HTTP");
    }
    handler.get_mut("grpc").then(|grpc| grpc.or("service", ""));
}

/// Of the source of a variable, or of a file of the downward API.
fn of_field_references(source: &mut Value) {
    source.get_mut("fieldRef").then(|reference| reference.or("apiVersion", "v1"));
    source.get_mut("resourceFieldRef").then(|reference| reference.or("divisor", "0"));
}

fn of_downward_api(source: &mut Value) {
    source.each("items").for_each(of_field_references);
}

fn of_volume(volume: &mut Value) {
    if volume.as_object().is_some_and(|fields| fields.iter().all(|(name, value)| name == "name" || value.is_null())) {
        volume.ensure("emptyDir");
    }
    for source in ["configMap", "secret", "downwardAPI", "projected"] {
        volume.get_mut(source).then(|source| source.or("defaultMode", FILE_MODE));
    }
    volume.get_mut("downwardAPI").then(of_downward_api);
    for source in volume.get_mut("projected").into_iter().flat_map(|projected| projected.each("sources")) {
        source.get_mut("downwardAPI").then(of_downward_api);
        source.get_mut("serviceAccountToken").then(|token| token.or("expirationSeconds", TOKEN_LIFETIME_SECONDS));
    }
    if let Some(template) = volume.get_mut("ephemeral").and_then(|source| source.get_mut("volumeClaimTemplate")) {
        template.ensure("metadata");
        template.child("spec").then(storage::of_claim_template);
    }
    storage::of_source(volume);
}
