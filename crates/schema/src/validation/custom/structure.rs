//! The rules that make a schema structural: every value has one type, and branches only restrict values.

use super::keywords::{EMBEDDED, PRESERVE, branches};
use super::lists::expect;
use crate::validation::field::Field;
use serde_json::{Value, json};

const INT_OR_STRING: &str = "x-kubernetes-int-or-string";
const NOT_IN_BRANCHES: [&str; 13] = [
    "type",
    "additionalProperties",
    "default",
    "title",
    "description",
    "nullable",
    PRESERVE,
    EMBEDDED,
    INT_OR_STRING,
    "x-kubernetes-list-type",
    "x-kubernetes-list-map-keys",
    "x-kubernetes-map-type",
    "x-kubernetes-validations",
];

pub(super) fn check_root(root: &Field<'_>) {
    check(root);
    if root.has("type") && root.value["type"] != "object" {
        root.at("type").invalid("must be object at the root");
    }
    check_resource(root);
    let metadata = root.at("properties").key("metadata");
    let restricts_other = metadata.entries().any(|(keyword, _)| match keyword {
        "type" | "default" => false,
        "properties" => metadata.at(keyword).entries().any(|(name, _)| !matches!(name, "name" | "generateName")),
        _ => !matches!(keyword, "example" | "externalDocs"),
    });
    if restricts_other {
        metadata.forbidden("only name and generateName can be restricted");
    }
    branches(root).for_each(|branch| check_declared(&branch, root));
}

fn check(schema: &Field<'_>) {
    if schema.has(EMBEDDED) {
        expect(&schema.at("type"), "object", EMBEDDED);
        check_resource(schema);
        if !schema.has(PRESERVE) && !schema.has("properties") {
            schema.at("properties").missing("an embedded resource needs properties, or must preserve unknown fields");
        }
    } else if !schema.has("type") && !schema.has(INT_OR_STRING) && !schema.has(PRESERVE) {
        schema.at("type").missing("");
    }
    if schema.value["type"] == "array" {
        schema.at("items").require();
    }
    for keyword in [PRESERVE, EMBEDDED].into_iter().filter(|keyword| schema.has(keyword) && schema.has(INT_OR_STRING)) {
        schema.at(keyword).invalid("cannot be combined with x-kubernetes-int-or-string");
    }
    check_branches(schema);
    let properties = schema.at("properties");
    let others = ["items", "additionalProperties"].map(|keyword| schema.at(keyword));
    let children = properties.entries().map(|(name, _)| properties.key(name)).chain(others);
    children.filter(|child| child.value.is_object()).for_each(|child| check(&child));
}

fn check_resource(schema: &Field<'_>) {
    schema.at("additionalProperties").forbid("a resource cannot be a map");
    for (name, kind) in [("apiVersion", "string"), ("kind", "string"), ("metadata", "object")] {
        let property = schema.at("properties").key(name);
        if property.is_set() && property.value["type"] != kind {
            property.at("type").invalid(&format!("must be {kind}"));
        }
    }
}

/// Types are allowed only in an `anyOf` of an integer and a string, which may be within the first branch of `allOf`.
fn check_branches(schema: &Field<'_>) {
    let spells_int_or_string = |of: &Value| {
        of.get("anyOf").is_some_and(|branches| *branches == json!([{"type": "integer"}, {"type": "string"}]))
    };
    let holders = [schema.value, &schema.value["allOf"][0]].into_iter().filter(|holder| spells_int_or_string(holder));
    let exempt: Vec<&Value> = holders.flat_map(|holder| [&holder["anyOf"][0], &holder["anyOf"][1]]).collect();
    branches(schema).for_each(|branch| check_branch(&branch, &exempt));
}

fn is_structure(keyword: &str, value: &Value) -> bool {
    NOT_IN_BRANCHES.contains(&keyword) && (keyword != "additionalProperties" || value != false)
}

fn check_branch(branch: &Field<'_>, exempt: &[&Value]) {
    if !branch.is_set() || exempt.iter().any(|exempt| std::ptr::eq(*exempt, branch.value)) {
        return;
    }
    for (keyword, _) in branch.entries().filter(|(keyword, value)| is_structure(keyword, value)) {
        branch.at(keyword).forbidden("not allowed within allOf, anyOf, oneOf or not");
    }
    let properties = branch.at("properties");
    properties.key("metadata").forbid("not allowed within allOf, anyOf, oneOf or not");
    let inner = properties.entries().map(|(name, _)| properties.key(name)).chain([branch.at("items")]);
    inner.chain(branches(branch)).for_each(|inner| check_branch(&inner, exempt));
}

/// Checks that the values that a branch restricts are declared outside of it. Kubernetes does so only for branches of the root.
fn check_declared(branch: &Field<'_>, schema: &Field<'_>) {
    if !schema.is_set() {
        return schema.missing("a branch of allOf, anyOf, oneOf or not restricts it");
    }
    branches(branch).for_each(|inner| check_declared(&inner, schema));
    if branch.has("items") {
        check_declared(&branch.at("items"), &schema.at("items"));
    }
    let properties = branch.at("properties");
    for (name, _) in properties.entries() {
        check_declared(&properties.key(name), &schema.at("properties").key(name));
    }
}
