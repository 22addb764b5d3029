//! The defaults of Kubernetes, filled into objects as JSON. A value of an unexpected type is left as it is.

mod edit;
mod job;
mod pod;
mod service;
mod storage;
mod stored;
#[cfg(test)]
mod tests;
mod workload;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use edit::{Edit, EditOption};
use serde_json::Value;

pub use pod::of_pod_spec;

/// Fills in the defaults of the object's kind. A second call changes nothing.
pub fn fill(object: &mut Value) {
    let of_kind: fn(&mut Value) = match object["kind"].as_str().unwrap_or_default() {
        "Pod" => pod::of_pod,
        "PodTemplate" => |object| object.child("template").then(pod::of_template),
        "StatefulSet" => |object| object.child("spec").then(workload::of_stateful_set),
        "Deployment" => |object| object.child("spec").then(workload::of_deployment),
        "ReplicaSet" => |object| object.child("spec").then(workload::of_replica_set),
        "DaemonSet" => |object| object.child("spec").then(workload::of_daemon_set),
        "Job" => |object| object.child("spec").then(job::of_job),
        "CronJob" => |object| object.child("spec").then(job::of_cron_job),
        "ReplicationController" => workload::of_replication_controller,
        "Service" => |object| object.child("spec").then(service::of_spec),
        "PersistentVolumeClaim" => |object| object.child("spec").then(storage::of_claim),
        "PersistentVolume" => |object| object.child("spec").then(storage::of_volume),
        "StorageClass" => storage::of_class,
        "CSIDriver" => |object| object.child("spec").then(storage::of_driver),
        "Secret" => of_secret,
        "Namespace" => of_namespace,
        "Node" => |object| object.child("spec").then(|spec| spec.mirror_first("podCIDR", "podCIDRs")),
        "PodDisruptionBudget" | "Lease" => |object| object.ensure("spec"),
        "RoleBinding" | "ClusterRoleBinding" => stored::of_binding,
        "NetworkPolicy" => |object| object.child("spec").then(stored::of_network_policy),
        "Ingress" => stored::of_ingress,
        "IngressClass" => |object| object.child("spec").then(stored::of_ingress_class),
        "HorizontalPodAutoscaler" => stored::of_autoscaler,
        "ResourceQuota" => stored::of_quota,
        "LimitRange" => |object| object.child("spec").then(stored::of_limit_range),
        "PriorityClass" => stored::of_priority_class,
        "ValidatingAdmissionPolicy" => stored::of_admission_policy,
        "ValidatingAdmissionPolicyBinding" => stored::of_admission_binding,
        "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" => stored::of_webhooks,
        "Endpoints" => {
            |object| object.each("subsets").flat_map(|subset| subset.each("ports")).for_each(stored::of_port)
        }
        "EndpointSlice" => stored::of_slice,
        crate::custom::KIND => crate::custom::fill_definition,
        _ => return,
    };
    of_kind(object);
}

/// Carries over the values that the server allocated for `former` and the update leaves out, and drops those that no longer apply
/// after a change of type. Call it after [`fill`]; the object still has all its defaults afterwards.
pub fn after_update(object: &mut Value, former: &Value) {
    if object["kind"] == "Service" {
        object.get_mut("spec").then(|spec| service::after_update(spec, &former["spec"]));
    } else if object["kind"] == "Job" {
        job::after_update(object, former);
    } else if object["kind"] == "Namespace" && former.has("spec") {
        // The spec has only finalizers, which an ordinary update cannot change.
        object.set("spec", former["spec"].clone());
    }
}

fn of_secret(secret: &mut Value) {
    secret.or("type", "Opaque");
    let Some(Value::Object(texts)) = secret.unset("stringData") else { return };
    for (key, text) in texts {
        secret.child("data").then(|data| data.set(&key, STANDARD.encode(text.as_str().unwrap_or_default())));
    }
}

fn of_namespace(namespace: &mut Value) {
    if let Some(name) = namespace["metadata"]["name"].as_str().map(str::to_owned) {
        let labels = namespace.get_mut("metadata").and_then(|metadata| metadata.child("labels"));
        labels.then(|labels| labels.set("kubernetes.io/metadata.name", name));
    }
    let Some(spec) = namespace.child("spec") else { return };
    spec.or("finalizers", Value::Array(Vec::new()));
    if let Some(Value::Array(finalizers)) = spec.get_mut("finalizers")
        && !finalizers.iter().any(|finalizer| finalizer == "kubernetes")
    {
        finalizers.push("kubernetes".into());
    }
}
