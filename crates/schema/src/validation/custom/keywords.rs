//! The keywords that a schema of a definition may use, and their values.

use super::lists;
use super::values::Checker;
use crate::custom::pattern::Patterns;
use crate::custom::schema::{JsonType, Schema};
use crate::normalize::{Path, normalize};
use crate::size;
use crate::table::{Message, OBJECT_META};
use crate::validation::field::Field;
use serde_json::json;

pub(super) const PRESERVE: &str = "x-kubernetes-preserve-unknown-fields";
pub(super) const EMBEDDED: &str = "x-kubernetes-embedded-resource";
const UNSUPPORTED: [&str; 7] =
    ["id", "$schema", "$ref", "additionalItems", "patternProperties", "definitions", "dependencies"];
/// The keywords that the root cannot have with the subresource `status`, because a status is checked on its own.
const NOT_WITH_STATUS: [&str; 13] = [
    "default",
    "enum",
    "minProperties",
    "maxProperties",
    "allOf",
    "anyOf",
    "oneOf",
    "not",
    "additionalProperties",
    EMBEDDED,
    "x-kubernetes-int-or-string",
    "x-kubernetes-list-type",
    "x-kubernetes-map-type",
];

pub(super) fn check_root(root: &Field<'_>, has_status: bool, patterns: &mut Patterns) {
    if let Some(keyword) = NOT_WITH_STATUS.into_iter().find(|keyword| has_status && root.has(keyword)) {
        root.invalid_secret(&format!("the root cannot have {keyword} if the subresource status is enabled"));
    }
    root.at("nullable").forbid("the root cannot be null");
    for name in ["apiVersion", "kind", "metadata"] {
        forbid_defaults(&root.at("properties").key(name));
    }
    check(root, patterns);
}

fn forbid_defaults(schema: &Field<'_>) {
    schema.at("default").forbid("apiVersion, kind and metadata of the root cannot have defaults");
    children(schema).for_each(|child| forbid_defaults(&child));
}

/// The schemas of the parts of a value.
pub(super) fn children<'a>(schema: &Field<'a>) -> impl Iterator<Item = Field<'a>> {
    let properties = schema.at("properties");
    let others = ["items", "additionalProperties"].map(|keyword| schema.at(keyword));
    let named = properties.entries().map(move |(name, _)| properties.key(name));
    named.chain(others).filter(|child| child.value.is_object())
}

/// The further schemas of the same value.
pub(super) fn branches<'a>(schema: &Field<'a>) -> impl Iterator<Item = Field<'a>> {
    let listed = ["allOf", "anyOf", "oneOf"].map(|keyword| schema.at(keyword).items());
    listed.into_iter().flatten().chain(Some(schema.at("not")).filter(Field::is_set))
}

fn check(schema: &Field<'_>, patterns: &mut Patterns) {
    if schema.report.is_settled() {
        return;
    }
    for (keyword, value) in schema.entries() {
        let field = schema.at(keyword);
        match keyword {
            "type" if value == "null" => field.forbidden("use nullable for values that can be null"),
            "items" if value.is_array() => field.forbidden("must be one schema and not a list"),
            "uniqueItems" => field.forbidden("use x-kubernetes-list-type: set"),
            "additionalProperties" if value != true && schema.has("properties") => {
                field.forbidden("additionalProperties and properties exclude each other");
            }
            PRESERVE if value == false => field.invalid("must be true or absent"),
            "pattern" => patterns.compile(field.text()).err().into_iter().for_each(|why| field.invalid(&why)),
            "x-kubernetes-validations" => {
                let rules = field.items().map(|rule| rule.at("rule"));
                rules.filter(|rule| rule.text().trim().is_empty()).for_each(|rule| rule.missing(""));
            }
            _ if UNSUPPORTED.contains(&keyword) => field.forbidden("this keyword is not supported"),
            _ => {}
        }
    }
    schema.at("type").one_of(&JsonType::ALL.map(JsonType::name));
    lists::check_declaration(schema);
    children(schema).chain(branches(schema)).for_each(|inner| check(&inner, patterns));
}

/// Checks that each default fits its own schema. `schema` is the parsed form of `source`. Metadata is not pruned by its schema.
pub(super) fn check_defaults(source: &Field<'_>, schema: &Schema, in_metadata: bool, checker: &mut Checker) {
    if let Some(default) = &schema.default {
        let field = source.at("default");
        let mut unknown = Vec::new();
        match schema.prune(&mut default.clone(), false, &Path::Top, &mut unknown) {
            Err(mismatch) => field.invalid(&mismatch.to_string()),
            Ok(()) if in_metadata => {
                if !field.report.passes(|| checker.check_all(&field, schema, None)) {
                    field.invalid("must be valid metadata that fits its schema");
                }
            }
            Ok(()) if !unknown.is_empty() => field.invalid("must not have unknown fields"),
            Ok(()) => checker.check_all(&field, schema, None),
        }
    }
    for (name, property) in &schema.properties {
        let source = source.at("properties").key(name);
        let is_metadata = schema.is_resource && name == "metadata";
        check_defaults(&source, property, in_metadata || is_metadata, checker);
        if is_metadata && !in_metadata {
            check_default_metadata(&source, property, checker);
        }
    }
    if let Some(items) = &schema.items {
        check_defaults(&source.at("items"), items, in_metadata, checker);
    }
}

/// An object whose defaults made its metadata malformed could not be read again.
fn check_default_metadata(source: &Field<'_>, schema: &Schema, checker: &mut Checker) {
    if !checker.spend_on_values(source, 1) {
        return;
    }
    let mut metadata = schema.default.clone().unwrap_or_else(|| json!({}));
    let filled = schema.fill_defaults(&mut metadata);
    checker.spend_on_values(source, if filled.is_ok() { size::count(&metadata) } else { size::VALUES_MAX });
    if let Err(mismatch) = filled.and_then(|()| normalize(&mut metadata, Message::named(OBJECT_META))) {
        source.invalid_secret(&format!("the defaults must be valid metadata: {mismatch}"));
    }
}
