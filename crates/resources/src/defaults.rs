//! The defaults that Kubernetes shows in a spec. Each fills in only a field that is absent.

use serde_json::{Value, json};

/// The name of the scheduler.
pub(crate) const SCHEDULER: &str = "default-scheduler";

/// Adds the fields of `defaults` that a map lacks.
pub(crate) fn fill(map: &mut Value, defaults: Value) {
    if let (Value::Object(fields), Value::Object(defaults)) = (map, defaults) {
        for (name, value) in defaults {
            fields.entry(name).or_insert(value);
        }
    }
}

/// The elements of a list that may be absent.
pub(crate) fn each<'a>(map: &'a mut Value, list: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    map.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten()
}

pub(crate) fn of_pod(spec: &mut Value) {
    fill(spec, json!({"dnsPolicy": "ClusterFirst", "schedulerName": SCHEDULER, "securityContext": {}}));
    for list in ["containers", "initContainers"] {
        each(spec, list).for_each(of_container);
    }
    for volume in each(spec, "volumes") {
        for source in ["configMap", "secret", "downwardAPI", "projected"] {
            volume.get_mut(source).into_iter().for_each(|source| fill(source, json!({"defaultMode": 0o644})));
        }
    }
}

fn of_container(container: &mut Value) {
    let name = container["image"].as_str().unwrap_or_default().rsplit('/').next().unwrap_or_default();
    let pull_policy = if !name.contains(':') || name.ends_with(":latest") { "Always" } else { "IfNotPresent" };
    let defaults = json!({"imagePullPolicy": pull_policy, "resources": {}, "terminationMessagePath": "/dev/termination-log",
        "terminationMessagePolicy": "File"});
    fill(container, defaults);
    each(container, "ports").for_each(|port| fill(port, json!({"protocol": "TCP"})));
    for probe in ["livenessProbe", "readinessProbe", "startupProbe"] {
        let Some(probe) = container.get_mut(probe) else { continue };
        fill(probe, json!({"timeoutSeconds": 1, "periodSeconds": 10, "successThreshold": 1, "failureThreshold": 3}));
        probe.get_mut("httpGet").into_iter().for_each(|get| fill(get, json!({"path": "/", "scheme": "HTTP"})));
    }
}

pub(crate) fn of_set(spec: &mut Value) {
    of_pod(&mut spec["template"]["spec"]);
    for claim in each(spec, "volumeClaimTemplates") {
        fill(claim, json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "status": {"phase": "Pending"}}));
        of_storage(&mut claim["spec"]);
    }
}

/// Of a claim or a volume.
pub(crate) fn of_storage(spec: &mut Value) {
    fill(spec, json!({"volumeMode": "Filesystem"}));
}

pub(crate) fn of_service(spec: &mut Value) {
    let defaults = json!({"clusterIPs": [spec["clusterIP"]], "ipFamilies": ["IPv4"], "ipFamilyPolicy": "SingleStack",
        "internalTrafficPolicy": "Cluster", "sessionAffinity": "None"});
    fill(spec, defaults);
}
