//! The rules for the metadata of every kind.

use super::field::Field;
use super::syntax::{LABEL, LABEL_VALUE, PATH_SEGMENT, QUALIFIED, QUALIFIED_ANY_CASE, SERVICE_NAME, SUBDOMAIN, Syntax};

pub(super) const ANNOTATION_BYTES_MAX: usize = 256 << 10;
const OWNERS_MAX: usize = 100;
const FINALIZERS_MAX: usize = 100;
/// The finalizers that need no domain.
const STANDARD_FINALIZERS: [&str; 3] = ["kubernetes", "orphan", "foregroundDeletion"];
/// Stands for the kind of a custom resource, whose own kind may have the name of a built-in one.
pub(super) const CUSTOM: &str = "custom resource";
/// The same for a resource that is embedded in a custom one.
pub(super) const EMBEDDED: &str = "embedded resource";

fn name_syntax(kind: &str) -> Syntax {
    match kind {
        "Namespace" | "StatefulSet" => LABEL,
        "Service" => SERVICE_NAME,
        "Role" | "RoleBinding" | "ClusterRole" | "ClusterRoleBinding" | "PodDisruptionBudget" => PATH_SEGMENT,
        "Event" | EMBEDDED => PATH_SEGMENT,
        _ => SUBDOMAIN,
    }
}

pub(super) fn check(metadata: &Field<'_>, kind: &str) {
    let syntax = name_syntax(kind);
    let prefix = metadata.at("generateName");
    // A generated name goes on after the prefix, which may therefore end in a dash.
    let sample = prefix.text().strip_suffix('-').map_or_else(|| prefix.text().to_owned(), |stem| format!("{stem}a"));
    if prefix.is_set() && !(syntax.accepts)(&sample) {
        prefix.invalid(syntax.rule);
    }
    let name = metadata.at("name");
    if !name.is_set() && !prefix.is_set() && kind != EMBEDDED {
        name.missing("name or generateName is required");
    }
    name.is(syntax);
    metadata.at("namespace").is(LABEL);
    check_labels(&metadata.at("labels"));
    check_annotations(&metadata.at("annotations"));
    check_owners(&metadata.at("ownerReferences"));
    check_finalizers(&metadata.at("finalizers"), kind);
}

pub(super) fn check_labels(labels: &Field<'_>) {
    for (key, value) in labels.entries() {
        labels.key_is(key, QUALIFIED);
        labels.with(value).is(LABEL_VALUE);
    }
}

pub(super) fn check_annotations(annotations: &Field<'_>) {
    let mut bytes = 0;
    for (key, value) in annotations.entries() {
        annotations.key_is(key, QUALIFIED_ANY_CASE);
        bytes += key.len() + value.as_str().map_or(0, str::len);
    }
    if bytes > ANNOTATION_BYTES_MAX {
        annotations.too_long(&format!("must have at most {ANNOTATION_BYTES_MAX} bytes"));
    }
}

fn check_owners(owners: &Field<'_>) {
    if owners.count() > OWNERS_MAX {
        owners.too_long(&format!("must have at most {OWNERS_MAX} items"));
    }
    // Kubernetes' paths have no index here.
    for owner in owners.elements().map(|owner| owners.with(owner)) {
        let version = owner.at("apiVersion");
        if version.text().is_empty() || version.text().ends_with('/') || version.text().matches('/').count() > 1 {
            version.invalid("must be VERSION or GROUP/VERSION");
        }
        for name in ["kind", "name", "uid"].into_iter().filter(|name| !owner.has(name)) {
            owner.at(name).invalid("must not be empty");
        }
        if version.text() == "v1" && owner.value["kind"] == "Event" {
            owner.invalid("an event cannot be an owner");
        }
    }
    for extra in owners.elements().filter(|owner| owner["controller"] == true).skip(1) {
        owners.with(&extra["name"]).invalid("only one owner can be the controller");
    }
}

fn check_finalizers(finalizers: &Field<'_>, kind: &str) {
    if finalizers.count() > FINALIZERS_MAX {
        finalizers.too_long(&format!("must have at most {FINALIZERS_MAX} items"));
    }
    let takes_any_name = matches!(
        kind,
        CUSTOM
            | EMBEDDED
            | "CustomResourceDefinition"
            | "Lease"
            | "PodDisruptionBudget"
            | "RuntimeClass"
            | "ValidatingAdmissionPolicy"
            | "ValidatingAdmissionPolicyBinding"
            | "Event"
            | "MutatingWebhookConfiguration"
            | "ValidatingWebhookConfiguration"
    );
    for finalizer in finalizers.items() {
        finalizers.with(finalizer.value).is(QUALIFIED);
        if !takes_any_name {
            check_finalizer_domain(&finalizer);
        }
    }
    let has = |name: &str| finalizers.elements().any(|finalizer| finalizer == name);
    if has("orphan") && has("foregroundDeletion") {
        finalizers.invalid("\"orphan\" and \"foregroundDeletion\" exclude each other");
    }
}

pub(super) fn check_finalizer_domain(finalizer: &Field<'_>) {
    if !finalizer.text().contains('/') && !STANDARD_FINALIZERS.contains(&finalizer.text()) {
        finalizer.invalid("must be a standard finalizer or have a domain, as in example.com/name");
    }
}
