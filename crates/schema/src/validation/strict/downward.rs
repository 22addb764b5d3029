//! The strict rules for references to the fields and resources of a pod, in variables and in files.

use crate::validation::field::Field;
use crate::validation::syntax::{QUALIFIED, QUALIFIED_ANY_CASE, amount};

const FILE_FIELDS: &[&str] =
    &["metadata.annotations", "metadata.labels", "metadata.name", "metadata.namespace", "metadata.uid"];
const VARIABLE_FIELDS: &[&str] = &[
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "spec.nodeName",
    "spec.serviceAccountName",
    "status.hostIP",
    "status.hostIPs",
    "status.podIP",
    "status.podIPs",
];
/// The fields that Kubernetes recognizes, and supports in neither place.
const OTHER_FIELDS: &[&str] = &["spec.restartPolicy", "spec.schedulerName", "status.phase"];
const RESOURCES: &[&str] = &[
    "limits.cpu",
    "limits.ephemeral-storage",
    "limits.memory",
    "requests.cpu",
    "requests.ephemeral-storage",
    "requests.memory",
];
const BYTE_DIVISORS: &[&str] = &["1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei"];

pub(super) fn check_variable(source: &Field<'_>) {
    if let Some(reference) = source.get("fieldRef") {
        check_field(&reference, VARIABLE_FIELDS);
    }
    if let Some(reference) = source.get("resourceFieldRef") {
        check_resource(&reference);
    }
}

pub(super) fn check_file(file: &Field<'_>) {
    if let Some(reference) = file.get("fieldRef") {
        check_field(&reference, FILE_FIELDS);
        if file.has("resourceFieldRef") {
            file.without_value().invalid("fieldRef and resourceFieldRef exclude each other");
        }
    } else if let Some(reference) = file.get("resourceFieldRef") {
        if reference.at("containerName").require().is_some() {
            check_resource(&reference);
        }
    } else {
        file.missing("a file needs a fieldRef or a resourceFieldRef");
    }
}

fn check_field(reference: &Field<'_>, supported: &[&str]) {
    let path = reference.at("fieldPath");
    if path.require().is_none() {
        return;
    }
    if reference.value["apiVersion"] != "v1" {
        return path.invalid("the apiVersion of a pod is v1");
    }
    let name = if path.text() == "spec.host" { "spec.nodeName" } else { path.text() };
    match name.strip_suffix("']").and_then(|rest| rest.split_once("['")) {
        Some(("metadata.labels", key)) => reference.key_is(key, QUALIFIED),
        Some(("metadata.annotations", key)) => reference.key_is(key, QUALIFIED_ANY_CASE),
        _ if supported.contains(&name) => {}
        _ if [FILE_FIELDS, VARIABLE_FIELDS, OTHER_FIELDS].iter().any(|known| known.contains(&name)) => {
            path.unsupported(supported)
        }
        _ => path.invalid("is not a field of the downward API"),
    }
}

fn check_resource(reference: &Field<'_>) {
    let resource = reference.at("resource");
    let is_huge_pages =
        ["limits.hugepages-", "requests.hugepages-"].iter().any(|prefix| resource.text().starts_with(prefix));
    if !is_huge_pages && !RESOURCES.contains(&resource.text()) {
        return resource.require_one_of(RESOURCES);
    }
    let divisors = if resource.text().ends_with("cpu") { &["1m", "1"] } else { BYTE_DIVISORS };
    let divisor = reference.at("divisor");
    if amount(divisor.value).is_some_and(|amount| amount != 0.0) && !divisors.contains(&divisor.text()) {
        divisor.invalid(&format!("must be one of {}", divisors.join(", ")));
    }
}
