//! The rules of Kubernetes for the values of an object, with Kubernetes' reasons and field paths.

mod admission;
mod cluster;
mod config;
mod container;
mod custom;
mod endpoints;
mod event;
mod field;
mod job;
mod limits;
mod metadata;
mod network;
mod pod;
mod rbac;
mod selector;
mod service;
mod storage;
mod syntax;
#[cfg(test)]
mod tests;
mod update;
mod workload;

use field::{Field, Report};
use serde_json::Value;

/// One fault of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// Such as `FieldValueInvalid`.
    pub reason: &'static str,
    /// Such as `spec.containers[0].name`.
    pub field: String,
    pub message: String,
}

/// Returns the faults of an object that has its defaults, at most 100.
///
/// `former` is the object that an update replaces, also with its defaults. A fault that it already has is not reported: an object
/// created over gRPC may break these rules, and must remain editable.
#[must_use]
pub fn check(object: &Value, former: Option<&Value>) -> Vec<Cause> {
    if object["kind"] == crate::custom::KIND {
        return crate::custom::Definition::validate(object, former);
    }
    let report = Report::default();
    let root = Field::root(object, &report);
    if let Some(former) = former {
        update::check(&root, former);
        report.excuse(|| check_values(&Field::root(former, &report)));
    }
    check_values(&root);
    report.into_causes()
}

fn check_values(object: &Field<'_>) {
    let kind = object.value["kind"].as_str().unwrap_or_default();
    metadata::check(&object.at("metadata"), kind);
    check_conditions(&object.at("status").at("conditions"));
    let spec = object.at("spec");
    match kind {
        "Pod" => pod::check_spec(&spec, &[]),
        "PodTemplate" => pod::check_template(&object.at("template"), &[]),
        "StatefulSet" => workload::check_stateful_set(&spec),
        "Deployment" => workload::check_deployment(&spec),
        "ReplicaSet" => workload::check_replica_set(&spec, &[]),
        "DaemonSet" => workload::check_daemon_set(&spec),
        "Job" => job::check_job(object),
        "CronJob" => job::check_cron_job(object),
        "ReplicationController" => workload::check_replication_controller(&spec),
        "PodDisruptionBudget" => workload::check_budget(&spec),
        "Service" => service::check(&spec),
        "PersistentVolumeClaim" => storage::check_claim(&spec),
        "PersistentVolume" => storage::check_volume(&spec),
        "StorageClass" => storage::check_class(object),
        "CSIDriver" => storage::check_driver(&spec),
        "ConfigMap" => config::check_config_map(object),
        "Secret" => config::check_secret(object),
        "Namespace" => cluster::check_namespace(&spec),
        "Node" => cluster::check_node(object),
        "Lease" => cluster::check_lease(&spec),
        "PriorityClass" => cluster::check_priority_class(object),
        "RuntimeClass" => cluster::check_runtime_class(object),
        "Role" | "ClusterRole" => rbac::check_role(object, kind == "Role"),
        "RoleBinding" | "ClusterRoleBinding" => rbac::check_binding(object, kind == "RoleBinding"),
        "NetworkPolicy" => network::check_policy(&spec),
        "Ingress" => network::check_ingress(&spec),
        "IngressClass" => network::check_ingress_class(&spec),
        "HorizontalPodAutoscaler" => limits::check_autoscaler(&spec),
        "ResourceQuota" => limits::check_quota(&spec),
        "LimitRange" => limits::check_range(&spec),
        "ValidatingAdmissionPolicy" => admission::check_policy(&spec),
        "ValidatingAdmissionPolicyBinding" => admission::check_binding(&spec),
        "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" => {
            admission::check_webhooks(&object.at("webhooks"))
        }
        "Endpoints" => endpoints::check_subsets(&object.at("subsets")),
        "EndpointSlice" => endpoints::check_slice(object),
        "Event" => event::check(object),
        _ => {}
    }
}

fn check_conditions(conditions: &Field<'_>) {
    for condition in conditions.items() {
        condition.at("type").require();
    }
    conditions.unique_by("type");
}
