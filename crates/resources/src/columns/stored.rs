//! The columns of the kinds that Holdfast stores as JSON.

use super::Cell::{Flag, Made, Number, Text, Typed};
use super::{AGE, Column, NAME, NONE, Row, UNSET, or, pairs, selector, some_of, text};
use serde_json::Value;

/// How many metrics of an autoscaler a cell shows.
const METRICS_SHOWN: usize = 2;

#[allow(clippy::too_many_lines, reason = "a table")]
pub(super) fn columns(kind: &str) -> &'static [Column] {
    match kind {
        "ServiceAccount" => &[NAME, ("Secrets", Typed("string", |row| row.list("/secrets").count().into())), AGE],
        "MutatingWebhookConfiguration" | "ValidatingWebhookConfiguration" => {
            &[NAME, ("Webhooks", Number(|row| row.list("/webhooks").count() as u64)), AGE]
        }
        "Role" | "ClusterRole" | "CustomResourceDefinition" | "LimitRange" => {
            &[NAME, ("Created At", Typed("date", |row| row.text("/metadata/creationTimestamp").into()))]
        }
        "RoleBinding" | "ClusterRoleBinding" => &[
            NAME,
            ("Role", Made(|row| row.path("/roleRef", "kind"))),
            AGE,
            ("+Users", Made(|row| subjects(row, "User"))),
            ("+Groups", Made(|row| subjects(row, "Group"))),
            ("+ServiceAccounts", Made(|row| subjects(row, "ServiceAccount"))),
        ],
        "NetworkPolicy" => &[NAME, ("Pod-Selector", Made(|row| selector(row.at("/spec/podSelector")))), AGE],
        "Ingress" => &[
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
        "IngressClass" => {
            &[NAME, ("Controller", Text("/spec/controller", "")), ("Parameters", Made(class_parameters)), AGE]
        }
        "HorizontalPodAutoscaler" => &[
            NAME,
            ("Reference", Made(|row| row.path("/spec/scaleTargetRef", "kind"))),
            ("Targets", Made(targets)),
            ("MinPods", Text("/spec/minReplicas", UNSET)),
            ("MaxPods", Typed("string", |row| row.number("/spec/maxReplicas").into())),
            ("Replicas", Typed("string", |row| row.number("/status/currentReplicas").into())),
            AGE,
        ],
        "ResourceQuota" => {
            &[NAME, ("Request", Made(|row| usage(row, false))), ("Limit", Made(|row| usage(row, true))), AGE]
        }
        "PodTemplate" => &[
            NAME,
            ("Containers", Made(|row| row.joined("/template/spec/containers", |one| text(&one["name"])))),
            ("Images", Made(|row| row.joined("/template/spec/containers", |one| text(&one["image"])))),
            ("Pod Labels", Made(|row| or(pairs(row.at("/template/metadata/labels")), NONE))),
        ],
        "PriorityClass" => &[
            NAME,
            ("Value", Typed("integer", |row| row.at("/value").as_i64().unwrap_or_default().into())),
            ("Global-Default", Flag("/globalDefault")),
            AGE,
            ("PreemptionPolicy", Text("/preemptionPolicy", "")),
        ],
        "RuntimeClass" => &[NAME, ("Handler", Text("/handler", "")), AGE],
        "Lease" => &[NAME, ("Holder", Text("/spec/holderIdentity", "")), AGE],
        "ValidatingAdmissionPolicy" => &[
            NAME,
            ("Validations", Number(|row| row.list("/spec/validations").count() as u64)),
            ("ParamKind", Made(parameter_kind)),
            AGE,
        ],
        "ValidatingAdmissionPolicyBinding" => {
            &[NAME, ("PolicyName", Text("/spec/policyName", "")), ("ParamRef", Made(parameter_reference)), AGE]
        }
        "CSIDriver" => &[
            NAME,
            ("AttachRequired", Flag("/spec/attachRequired")),
            ("PodInfoOnMount", Flag("/spec/podInfoOnMount")),
            ("StorageCapacity", Flag("/spec/storageCapacity")),
            ("TokenRequests", Made(|row| or(row.joined("/spec/tokenRequests", |one| text(&one["audience"])), UNSET))),
            ("RequiresRepublish", Flag("/spec/requiresRepublish")),
            ("Modes", Made(|row| or(row.joined("/spec/volumeLifecycleModes", text), NONE))),
            AGE,
        ],
        _ => &[NAME, AGE],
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
