//! The defaults and the rules of each built-in kind.

use crate::defaults;
use crate::defaults::edit::{Edit as _, EditOption as _};
use crate::validation;
use crate::validation::field::Field;
use crate::validation::strict;
use crate::validation::update::{self, fixed};
use serde_json::Value;

/// The row of a kind. Each function gets the whole object.
pub(crate) struct Rules {
    /// Fills in its defaults.
    pub(crate) defaults: fn(&mut Value),
    /// Reports the values that break a rule, apart from the metadata.
    pub(crate) values: fn(&Field<'_>),
    /// Reports the forbidden differences from the object that it replaces.
    pub(crate) update: fn(&Field<'_>, &Value),
    /// Reports the further values that break a rule.
    pub(crate) strict: fn(&Field<'_>),
    /// Reports the further forbidden differences.
    pub(crate) strict_update: fn(&Field<'_>, &Value),
}

const NONE: Rules =
    Rules { defaults: |_| {}, values: |_| {}, update: |_, _| {}, strict: |_| {}, strict_update: |_, _| {} };

/// Whether a kind has a row in the table of defaults and rules.
#[must_use]
pub fn has_rules(kind: &str) -> bool {
    rules(kind).is_some()
}

#[allow(clippy::too_many_lines, reason = "a table")]
pub(crate) fn rules(kind: &str) -> Option<Rules> {
    Some(match kind {
        "ConfigMap" => {
            Rules { values: validation::config::check_config_map, update: update::check_immutable_data, ..NONE }
        }
        "ControllerRevision" => Rules {
            strict: strict::workload::check_revision,
            strict_update: |object, former| fixed(object, former, "data"),
            ..NONE
        },
        "CronJob" => Rules {
            defaults: |object| object.child("spec").then(defaults::job::of_cron_job),
            values: validation::job::check_cron_job,
            strict: strict::workload::check_cron_job,
            ..NONE
        },
        "CSIDriver" => Rules {
            defaults: |object| object.child("spec").then(defaults::storage::of_driver),
            values: |object| validation::storage::check_driver(&object.at("spec")),
            update: update::check_driver,
            strict: strict::storage::check_driver,
            ..NONE
        },
        "CSINode" => Rules { values: |object| validation::storage::check_node(&object.at("spec")), ..NONE },
        "ClusterRole" => Rules { values: |role| validation::rbac::check_role(role, false), ..NONE },
        "ClusterRoleBinding" => Rules {
            defaults: defaults::stored::of_binding,
            values: |binding| validation::rbac::check_binding(binding, false),
            update: |object, former| fixed(object, former, "roleRef"),
            ..NONE
        },
        // `custom::Definition` validates it.
        "CustomResourceDefinition" => Rules { defaults: crate::custom::fill_definition, ..NONE },
        "DaemonSet" => Rules {
            defaults: |object| object.child("spec").then(defaults::workload::of_daemon_set),
            values: |object| validation::workload::check_daemon_set(&object.at("spec")),
            update: |object, former| fixed(&object.at("spec"), &former["spec"], "selector"),
            strict: strict::workload::check_template,
            ..NONE
        },
        "Deployment" => Rules {
            defaults: |object| object.child("spec").then(defaults::workload::of_deployment),
            values: |object| validation::workload::check_deployment(&object.at("spec")),
            update: |object, former| fixed(&object.at("spec"), &former["spec"], "selector"),
            strict: strict::workload::check_template,
            ..NONE
        },
        "EndpointSlice" => Rules {
            defaults: defaults::stored::of_slice,
            values: validation::endpoints::check_slice,
            strict: strict::service::check_slice,
            strict_update: |object, former| fixed(object, former, "addressType"),
            ..NONE
        },
        "Endpoints" => Rules {
            defaults: defaults::stored::of_endpoints,
            values: |object| validation::endpoints::check_subsets(&object.at("subsets")),
            strict: strict::service::check_endpoints,
            ..NONE
        },
        "Event" => Rules {
            values: validation::event::check,
            strict: strict::event::check,
            strict_update: strict::event::check_update,
            ..NONE
        },
        "HorizontalPodAutoscaler" => Rules {
            defaults: defaults::stored::of_autoscaler,
            values: |object| validation::limits::check_autoscaler(&object.at("spec")),
            strict: strict::limits::check_autoscaler,
            ..NONE
        },
        "Ingress" => Rules {
            defaults: defaults::stored::of_ingress,
            values: |object| validation::network::check_ingress(&object.at("spec")),
            strict: strict::network::check_ingress,
            ..NONE
        },
        "IngressClass" => Rules {
            defaults: |object| object.child("spec").then(defaults::stored::of_ingress_class),
            values: |object| validation::network::check_ingress_class(&object.at("spec")),
            update: |object, former| fixed(&object.at("spec"), &former["spec"], "controller"),
            strict: strict::network::check_ingress_class,
            ..NONE
        },
        "Job" => Rules {
            defaults: |object| object.child("spec").then(defaults::job::of_job),
            values: validation::job::check_job,
            update: update::check_job,
            strict: strict::workload::check_job,
            ..NONE
        },
        "Lease" => Rules {
            defaults: |object| object.ensure("spec"),
            values: |object| validation::cluster::check_lease(&object.at("spec")),
            ..NONE
        },
        "LimitRange" => Rules {
            defaults: |object| object.child("spec").then(defaults::stored::of_limit_range),
            values: |object| validation::limits::check_range(&object.at("spec")),
            strict: strict::limits::check_range,
            ..NONE
        },
        "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" => Rules {
            defaults: defaults::stored::of_webhooks,
            values: |object| validation::admission::check_webhooks(&object.at("webhooks")),
            strict: strict::admission::check_webhooks,
            ..NONE
        },
        "Namespace" => Rules {
            defaults: defaults::of_namespace,
            values: |object| validation::cluster::check_namespace(&object.at("spec")),
            ..NONE
        },
        "NetworkPolicy" => Rules {
            defaults: |object| object.child("spec").then(defaults::stored::of_network_policy),
            values: |object| validation::network::check_policy(&object.at("spec")),
            strict: strict::network::check_policy,
            ..NONE
        },
        "Node" => Rules {
            defaults: |object| object.child("spec").then(|spec| spec.mirror_first("podCIDR", "podCIDRs")),
            values: validation::cluster::check_node,
            update: |object, former| update::check_node(&object.at("spec"), &former["spec"]),
            strict: strict::cluster::check_node,
            strict_update: strict::cluster::check_node_update,
        },
        "PersistentVolume" => Rules {
            defaults: |object| object.child("spec").then(defaults::storage::of_volume),
            values: |object| validation::storage::check_volume(&object.at("spec")),
            update: |object, former| update::check_volume(&object.at("spec"), &former["spec"]),
            strict: strict::storage::check_volume,
            strict_update: strict::storage::check_volume_update,
        },
        "PersistentVolumeClaim" => Rules {
            defaults: |object| object.child("spec").then(defaults::storage::of_claim),
            values: |object| validation::storage::check_claim(&object.at("spec")),
            update: |object, former| update::check_claim(&object.at("spec"), former),
            strict: |object| strict::storage::check_claim(&object.at("spec")),
            strict_update: strict::storage::check_claim_update,
        },
        "Pod" => Rules {
            defaults: defaults::pod::of_pod,
            values: |object| validation::pod::check_spec(&object.at("spec"), &[]),
            update: |object, former| update::check_pod(&object.at("spec"), &former["spec"]),
            strict: strict::pod::check,
            strict_update: strict::pod::check_update,
        },
        "PodDisruptionBudget" => Rules {
            defaults: |object| object.ensure("spec"),
            values: |object| validation::workload::check_budget(&object.at("spec")),
            strict: strict::check_standard_conditions,
            ..NONE
        },
        "PodTemplate" => Rules {
            defaults: |object| object.child("template").then(defaults::pod::of_template),
            values: |object| validation::pod::check_template(&object.at("template"), &[]),
            strict: |object| strict::pod::check_template(&object.at("template"), &[]),
            ..NONE
        },
        "PriorityClass" => Rules {
            defaults: defaults::stored::of_priority_class,
            values: validation::cluster::check_priority_class,
            update: update::check_priority_class,
            strict: strict::cluster::check_priority_class,
            ..NONE
        },
        "ReplicaSet" => Rules {
            defaults: |object| object.child("spec").then(defaults::workload::of_replica_set),
            values: |object| validation::workload::check_replica_set(&object.at("spec"), &[]),
            update: |object, former| fixed(&object.at("spec"), &former["spec"], "selector"),
            strict: strict::workload::check_template,
            ..NONE
        },
        "ReplicationController" => Rules {
            defaults: defaults::workload::of_replication_controller,
            values: |object| validation::workload::check_replication_controller(&object.at("spec")),
            strict: strict::workload::check_replication_controller,
            ..NONE
        },
        "ResourceQuota" => Rules {
            defaults: defaults::stored::of_quota,
            values: |object| validation::limits::check_quota(&object.at("spec")),
            update: |object, former| fixed(&object.at("spec"), &former["spec"], "scopes"),
            strict: strict::limits::check_quota,
            ..NONE
        },
        "Role" => Rules { values: |role| validation::rbac::check_role(role, true), ..NONE },
        "RoleBinding" => Rules {
            defaults: defaults::stored::of_binding,
            values: |binding| validation::rbac::check_binding(binding, true),
            update: |object, former| fixed(object, former, "roleRef"),
            ..NONE
        },
        "RuntimeClass" => Rules {
            values: validation::cluster::check_runtime_class,
            update: |object, former| fixed(object, former, "handler"),
            strict: strict::cluster::check_runtime_class,
            ..NONE
        },
        "Secret" => Rules {
            defaults: defaults::of_secret,
            values: validation::config::check_secret,
            update: update::check_secret,
            ..NONE
        },
        "Service" => Rules {
            defaults: |object| object.child("spec").then(defaults::service::of_spec),
            values: |object| validation::service::check(&object.at("spec")),
            update: |object, former| update::check_service(&object.at("spec"), &former["spec"]),
            strict: strict::service::check,
            ..NONE
        },
        "ServiceAccount" => NONE,
        "StatefulSet" => Rules {
            defaults: |object| object.child("spec").then(defaults::workload::of_stateful_set),
            values: |object| validation::workload::check_stateful_set(&object.at("spec")),
            update: |object, former| update::check_stateful_set(&object.at("spec"), &former["spec"]),
            strict: strict::workload::check_stateful_set,
            ..NONE
        },
        "StorageClass" => Rules {
            defaults: defaults::storage::of_class,
            values: validation::storage::check_class,
            update: update::check_class,
            strict: strict::storage::check_class,
            ..NONE
        },
        "ValidatingAdmissionPolicy" => Rules {
            defaults: defaults::stored::of_admission_policy,
            values: |object| validation::admission::check_policy(&object.at("spec")),
            strict: strict::admission::check_policy,
            ..NONE
        },
        "ValidatingAdmissionPolicyBinding" => Rules {
            defaults: defaults::stored::of_admission_binding,
            values: |object| validation::admission::check_binding(&object.at("spec")),
            strict: strict::admission::check_binding,
            ..NONE
        },
        "VolumeAttachment" => Rules { update: |object, former| fixed(object, former, "spec"), ..NONE },
        _ => return None,
    })
}
