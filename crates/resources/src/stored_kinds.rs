//! How the Kubernetes API treats each kind that Holdfast stores as JSON: its columns and its subresources.

use crate::columns::Cell::{Flag, Made, Number, Text, Typed};
use crate::columns::{AGE, Column, NAME, NONE, Row, UNSET, or, pairs, selector, some_of, text};
use domain::StoredKind;
use serde_json::Value;

/// How many metrics of an autoscaler a cell shows.
const METRICS_SHOWN: usize = 2;

/// The row of a stored kind.
pub(crate) struct StoredRow {
    /// ControllerRevisions, Endpoints, Events, ReplicationControllers and VolumeAttachments share theirs with objects of other stores, in [`crate::columns`].
    pub(crate) columns: &'static [Column],
    /// Whether Kubernetes counts the changes of its spec.
    pub(crate) has_generation: bool,
    pub(crate) subresources: &'static [&'static str],
    /// Whether a PUT creates an object that does not exist.
    pub(crate) is_created_by_replace: bool,
}

pub(crate) const PLAIN: StoredRow =
    StoredRow { columns: &[NAME, AGE], has_generation: false, subresources: &[], is_created_by_replace: false };
const CREATED: &[Column] = &[NAME, ("Created At", Typed("date", |row| row.text("/metadata/creationTimestamp").into()))];

#[allow(clippy::too_many_lines, reason = "a table")]
pub(crate) fn row(kind: StoredKind) -> StoredRow {
    match kind {
        StoredKind::CSIDriver => StoredRow {
            columns: &[
                NAME,
                ("AttachRequired", Flag("/spec/attachRequired")),
                ("PodInfoOnMount", Flag("/spec/podInfoOnMount")),
                ("StorageCapacity", Flag("/spec/storageCapacity")),
                (
                    "TokenRequests",
                    Made(|row| or(row.joined("/spec/tokenRequests", |one| text(&one["audience"])), UNSET)),
                ),
                ("RequiresRepublish", Flag("/spec/requiresRepublish")),
                ("Modes", Made(|row| or(row.joined("/spec/volumeLifecycleModes", text), NONE))),
                AGE,
            ],
            ..PLAIN
        },
        StoredKind::CSINode => StoredRow {
            columns: &[
                NAME,
                ("Drivers", Typed("integer", |row| crate::json::elements(row.at("/spec/drivers")).len().into())),
                AGE,
            ],
            ..PLAIN
        },
        StoredKind::ClusterRole | StoredKind::Role => {
            StoredRow { columns: CREATED, is_created_by_replace: true, ..PLAIN }
        }
        StoredKind::ClusterRoleBinding | StoredKind::RoleBinding => StoredRow {
            columns: &[
                NAME,
                ("Role", Made(|row| row.path("/roleRef", "kind"))),
                AGE,
                ("+Users", Made(|row| subjects(row, "User"))),
                ("+Groups", Made(|row| subjects(row, "Group"))),
                ("+ServiceAccounts", Made(|row| subjects(row, "ServiceAccount"))),
            ],
            is_created_by_replace: true,
            ..PLAIN
        },
        StoredKind::ControllerRevision => PLAIN,
        StoredKind::VolumeAttachment => StoredRow { subresources: &["status"], ..PLAIN },
        StoredKind::CustomResourceDefinition => {
            StoredRow { columns: CREATED, has_generation: true, subresources: &["status"], ..PLAIN }
        }
        StoredKind::EndpointSlice => StoredRow { has_generation: true, ..PLAIN },
        StoredKind::Endpoints | StoredKind::Event => StoredRow { is_created_by_replace: true, ..PLAIN },
        StoredKind::HorizontalPodAutoscaler => StoredRow {
            columns: &[
                NAME,
                ("Reference", Made(|row| row.path("/spec/scaleTargetRef", "kind"))),
                ("Targets", Made(targets)),
                ("MinPods", Text("/spec/minReplicas", UNSET)),
                ("MaxPods", Typed("string", |row| row.number("/spec/maxReplicas").into())),
                ("Replicas", Typed("string", |row| row.number("/status/currentReplicas").into())),
                AGE,
            ],
            subresources: &["status"],
            ..PLAIN
        },
        StoredKind::Ingress => StoredRow {
            columns: &[
                NAME,
                ("Class", Text("/spec/ingressClassName", NONE)),
                ("Hosts", Made(ingress_hosts)),
                (
                    "Address",
                    Made(|row| {
                        row.joined("/status/loadBalancer/ingress", |one| or(text(&one["ip"]), &text(&one["hostname"])))
                    }),
                ),
                ("Ports", Made(|row| if row.at("/spec/tls").is_null() { "80" } else { "80, 443" }.to_owned())),
                AGE,
            ],
            has_generation: true,
            subresources: &["status"],
            ..PLAIN
        },
        StoredKind::IngressClass => StoredRow {
            columns: &[NAME, ("Controller", Text("/spec/controller", "")), ("Parameters", Made(class_parameters)), AGE],
            has_generation: true,
            ..PLAIN
        },
        StoredKind::Lease => StoredRow {
            columns: &[NAME, ("Holder", Text("/spec/holderIdentity", "")), AGE],
            is_created_by_replace: true,
            ..PLAIN
        },
        StoredKind::LimitRange => StoredRow { columns: CREATED, is_created_by_replace: true, ..PLAIN },
        StoredKind::MutatingWebhookConfiguration | StoredKind::ValidatingWebhookConfiguration => StoredRow {
            columns: &[NAME, ("Webhooks", Number(|row| row.list("/webhooks").count() as u64)), AGE],
            has_generation: true,
            ..PLAIN
        },
        StoredKind::NetworkPolicy => StoredRow {
            columns: &[NAME, ("Pod-Selector", Made(|row| selector(row.at("/spec/podSelector")))), AGE],
            has_generation: true,
            ..PLAIN
        },
        StoredKind::PodTemplate => StoredRow {
            columns: &[
                NAME,
                ("Containers", Made(|row| row.joined("/template/spec/containers", |one| text(&one["name"])))),
                ("Images", Made(|row| row.joined("/template/spec/containers", |one| text(&one["image"])))),
                ("Pod Labels", Made(|row| or(pairs(row.at("/template/metadata/labels")), NONE))),
            ],
            has_generation: true,
            ..PLAIN
        },
        StoredKind::PriorityClass => StoredRow {
            columns: &[
                NAME,
                ("Value", Typed("integer", |row| row.at("/value").as_i64().unwrap_or_default().into())),
                ("Global-Default", Flag("/globalDefault")),
                AGE,
                ("PreemptionPolicy", Text("/preemptionPolicy", "")),
            ],
            has_generation: true,
            ..PLAIN
        },
        StoredKind::ReplicationController => StoredRow { has_generation: true, subresources: &["status"], ..PLAIN },
        StoredKind::ResourceQuota => StoredRow {
            columns: &[NAME, ("Request", Made(|row| usage(row, false))), ("Limit", Made(|row| usage(row, true))), AGE],
            subresources: &["status"],
            ..PLAIN
        },
        StoredKind::RuntimeClass => StoredRow { columns: &[NAME, ("Handler", Text("/handler", "")), AGE], ..PLAIN },
        StoredKind::ServiceAccount => StoredRow {
            columns: &[NAME, ("Secrets", Typed("string", |row| row.list("/secrets").count().into())), AGE],
            subresources: &["token"],
            ..PLAIN
        },
        StoredKind::ValidatingAdmissionPolicy => StoredRow {
            columns: &[
                NAME,
                ("Validations", Number(|row| row.list("/spec/validations").count() as u64)),
                ("ParamKind", Made(parameter_kind)),
                AGE,
            ],
            has_generation: true,
            subresources: &["status"],
            ..PLAIN
        },
        StoredKind::ValidatingAdmissionPolicyBinding => StoredRow {
            columns: &[
                NAME,
                ("PolicyName", Text("/spec/policyName", "")),
                ("ParamRef", Made(parameter_reference)),
                AGE,
            ],
            has_generation: true,
            ..PLAIN
        },
        // Its definition has the columns and the subresources.
        StoredKind::Custom(_) => StoredRow { has_generation: true, ..PLAIN },
    }
}

fn subjects(row: &Row<'_>, kind: &str) -> String {
    let name = |subject: &Value| match kind {
        "ServiceAccount" => format!("{}/{}", text(&subject["namespace"]), text(&subject["name"])),
        _ => text(&subject["name"]),
    };
    row.list("/subjects").filter(|subject| subject["kind"] == kind).map(name).collect::<Vec<_>>().join(", ")
}

fn ingress_hosts(row: &Row<'_>) -> String {
    some_of(row.list("/spec/rules").filter_map(|rule| rule["host"].as_str()).map(str::to_owned), "*")
}

fn class_parameters(row: &Row<'_>) -> String {
    let parameters = row.at("/spec/parameters");
    if parameters.is_null() {
        return NONE.to_owned();
    }
    let group = parameters["apiGroup"].as_str().map(|group| format!(".{group}")).unwrap_or_default();
    format!("{}{group}/{}", text(&parameters["kind"]), text(&parameters["name"]))
}

fn targets(row: &Row<'_>) -> String {
    let mut metrics = row.list("/spec/metrics");
    let first = metrics.by_ref().take(METRICS_SHOWN).map(target).collect::<Vec<_>>().join(", ");
    match metrics.count() {
        0 => or(first, NONE),
        more => format!("{first} + {more} more..."),
    }
}

/// A metric as `CURRENT/TARGET`. Holdfast measures none, so the current value is unknown.
fn target(metric: &Value) -> String {
    let mut sources = ["resource", "containerResource", "pods", "object", "external"].iter().map(|name| &metric[name]);
    let source = sources.find(|source| !source.is_null()).unwrap_or(&Value::Null);
    let resource = source["name"].as_str().map(|name| format!("{name}: ")).unwrap_or_default();
    let target = &source["target"];
    let wanted = match (target["averageValue"].as_str(), target["averageUtilization"].as_u64()) {
        (Some(average), _) if metric["type"] == "Object" || metric["type"] == "External" => format!("{average} (avg)"),
        (Some(average), _) => average.to_owned(),
        (None, Some(percent)) => format!("{percent}%"),
        (None, None) => text(&target["value"]),
    };
    format!("{resource}<unknown>/{wanted}")
}

/// The use of a quota's limits, or of its other resources.
fn usage(row: &Row<'_>, of_limits: bool) -> String {
    let bounds = row.at("/status/hard").as_object().into_iter().flatten();
    bounds
        .filter(|(name, _)| name.starts_with("limits.") == of_limits)
        .map(|(name, bound)| format!("{name}: {}/{}", or(text(&row.at("/status/used")[name]), "0"), text(bound)))
        .collect::<Vec<_>>()
        .join(", ")
}

fn parameter_kind(row: &Row<'_>) -> String {
    match row.at("/spec/paramKind") {
        Value::Null => UNSET.to_owned(),
        kind => format!("{}/{}", text(&kind["apiVersion"]), text(&kind["kind"])),
    }
}

fn parameter_reference(row: &Row<'_>) -> String {
    let reference = row.at("/spec/paramRef");
    match reference["name"].as_str() {
        Some(name) => format!("{}/{name}", or(text(&reference["namespace"]), "*")),
        None if reference.is_null() => UNSET.to_owned(),
        None => selector(&reference["selector"]),
    }
}
