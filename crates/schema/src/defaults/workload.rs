//! The defaults of the kinds that create pods.

use super::edit::{Edit, EditOption};
use super::{pod, storage};
use serde_json::Value;

const REVISIONS_KEPT: u32 = 10;
/// The annotation in which Kubernetes counts the templates of a daemon set.
pub const TEMPLATE_GENERATION: &str = "deprecated.daemonset.template.generation";

pub(crate) fn of_replica_set(spec: &mut Value) {
    spec.or("replicas", 1);
    spec.child("template").then(pod::of_template);
}

pub(crate) fn of_stateful_set(spec: &mut Value) {
    of_replica_set(spec);
    spec.or("serviceName", "");
    spec.get_mut("ordinals").then(|ordinals| ordinals.or("start", 0));
    spec.or("podManagementPolicy", "OrderedReady");
    spec.or("revisionHistoryLimit", REVISIONS_KEPT);
    if let Some(strategy) = spec.child("updateStrategy") {
        // Kubernetes adds no `rollingUpdate` to a strategy that names its type.
        if !strategy.has("type") {
            strategy.set("type", "RollingUpdate");
            strategy.ensure("rollingUpdate");
        }
        if strategy["type"] == "RollingUpdate" {
            strategy.get_mut("rollingUpdate").then(|rolling| rolling.or("partition", 0));
        }
    }
    if let Some(retention) = spec.child("persistentVolumeClaimRetentionPolicy") {
        retention.or("whenDeleted", "Retain");
        retention.or("whenScaled", "Retain");
    }
    for claim in spec.each("volumeClaimTemplates") {
        claim.set("apiVersion", "v1");
        claim.set("kind", "PersistentVolumeClaim");
        claim.ensure("metadata");
        claim.child("spec").then(storage::of_claim_template);
        claim.child("status").then(|status| status.or("phase", "Pending"));
    }
}

/// Keeps the [`TEMPLATE_GENERATION`] of a daemon set that has one, and raises it for a new template.
pub(super) fn count_templates(set: &mut Value, former: &Value) {
    let counted = former["metadata"]["annotations"][TEMPLATE_GENERATION].as_str();
    let Some(count) = counted.and_then(|count| count.parse::<u64>().ok()) else { return };
    let count = count.saturating_add((set["spec"]["template"] != former["spec"]["template"]).into());
    let annotations = set.child("metadata").and_then(|metadata| metadata.child("annotations"));
    annotations.then(|annotations| annotations.set(TEMPLATE_GENERATION, count.to_string()));
}

pub(crate) fn of_deployment(spec: &mut Value) {
    of_replica_set(spec);
    spec.or("revisionHistoryLimit", REVISIONS_KEPT);
    spec.or("progressDeadlineSeconds", 600);
    let Some(strategy) = spec.child("strategy") else { return };
    strategy.or("type", "RollingUpdate");
    if strategy["type"] == "RollingUpdate"
        && let Some(rolling) = strategy.child("rollingUpdate")
    {
        rolling.or("maxUnavailable", "25%");
        rolling.or("maxSurge", "25%");
    }
}

pub(crate) fn of_daemon_set(spec: &mut Value) {
    spec.child("template").then(pod::of_template);
    spec.or("revisionHistoryLimit", REVISIONS_KEPT);
    let Some(strategy) = spec.child("updateStrategy") else { return };
    strategy.or("type", "RollingUpdate");
    if strategy["type"] == "RollingUpdate"
        && let Some(rolling) = strategy.child("rollingUpdate")
    {
        rolling.or("maxUnavailable", 1);
        rolling.or("maxSurge", 0);
    }
}

pub(crate) fn of_replication_controller(controller: &mut Value) {
    controller.child("status").then(|status| status.or("replicas", 0));
    let Some(spec) = controller.child("spec") else { return };
    spec.or("replicas", 1);
    spec.get_mut("template").then(pod::of_template);
    let labels = spec["template"]["metadata"]["labels"].clone();
    if !labels.is_null() {
        spec.or("selector", labels.clone());
        controller.child("metadata").then(|metadata| metadata.or("labels", labels));
    }
}
