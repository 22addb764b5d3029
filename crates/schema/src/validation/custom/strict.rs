//! The rules for definitions and custom objects that only the Kubernetes API enforces, apart from CEL.

use super::definition::of_versions;
use super::keywords::{EMBEDDED, children};
use super::values::check_embedded;
use crate::custom::KIND;
use crate::table::{Message, OBJECT_META};
use crate::validation::field::{Field, Report};
use crate::validation::{Cause, strict};
use serde_json::{Value, json};

/// Returns the further faults of a valid definition or custom object that only the Kubernetes API refuses. Those that `former` has
/// already are left out.
#[must_use]
pub fn check_extension(object: &Value, former: Option<&Value>) -> Vec<Cause> {
    let report = Report::default();
    if let Some(former) = former {
        report.excuse(|| check(&Field::root(former, &report)));
    }
    check(&Field::root(object, &report));
    report.into_causes()
}

fn check(object: &Field<'_>) {
    strict::check_metadata(&object.at("metadata"));
    if object.value["kind"] == KIND && object.value["apiVersion"] == "apiextensions.k8s.io/v1" {
        for schema in of_versions(&object.at("spec"), "schema", "validation") {
            check_schema(&schema.at("openAPIV3Schema"), true);
        }
    }
}

fn check_schema(schema: &Field<'_>, is_root: bool) {
    let metadata = schema.at("properties").key("metadata");
    if schema.has(EMBEDDED) {
        check_defaults(&schema.at("properties"));
    }
    let is_resource = is_root || schema.has(EMBEDDED);
    for child in children(schema) {
        if is_resource && std::ptr::eq(child.value, metadata.value) {
            check_in_metadata(&child, false);
        } else {
            check_schema(&child, false);
        }
    }
}

fn check_in_metadata(schema: &Field<'_>, is_in_map: bool) {
    schema.at(EMBEDDED).forbid("metadata cannot contain a resource");
    if is_in_map {
        schema.at("default").forbid("the entries of a map in metadata cannot have defaults");
    }
    let entries = schema.at("additionalProperties");
    for child in children(schema) {
        check_in_metadata(&child, is_in_map || std::ptr::eq(child.value, entries.value));
    }
}

/// The defaults for the type and the metadata of an embedded resource must be valid there.
fn check_defaults(properties: &Field<'_>) {
    let check_as = |default: &Field<'_>, name: &str, value: Value| {
        let mut resource = json!({"apiVersion": "v1", "kind": "Any"});
        resource[name] = value;
        // An empty name counts as none. A value of a wrong type is a fault of the basic rules.
        _ = crate::normalize(&mut resource["metadata"], Message::named(OBJECT_META));
        if default.is_set() && !default.report.passes(|| check_embedded(&default.with(&resource))) {
            default.invalid(&format!("must give the resource a valid {name}"));
        }
    };
    for name in ["apiVersion", "kind", "metadata"] {
        let default = properties.key(name).at("default");
        check_as(&default, name, default.value.clone());
    }
    let fields = properties.key("metadata").at("properties");
    for (name, schema) in fields.entries() {
        check_as(&fields.key(name).at("default"), "metadata", json!({name: schema["default"]}));
    }
}
