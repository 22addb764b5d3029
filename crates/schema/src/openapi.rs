//! The schemas of OpenAPI 3, without descriptions, and their form in OpenAPI 2.

use crate::table::{Field, Message, Ownership, PatchStrategy, Shape, Type};
use serde_json::{Map, Value, json};

/// The beginning of a reference to a schema.
const SCHEMAS: &str = "#/components/schemas/";

/// Adds the schema of a type, and those of all types that it uses. Returns its name.
pub fn add_schema(schemas: &mut Map<String, Value>, message: &Message) -> &'static str {
    if schemas.contains_key(message.name) {
        return message.name;
    }
    let properties: Map<_, _> = message.fields.iter().map(|field| (field.name.to_owned(), schema_of(field))).collect();
    let required: Vec<_> = message.fields.iter().filter(|field| field.is_required).map(|field| field.name).collect();
    let mut schema = json!({"type": "object", "properties": properties});
    if !required.is_empty() {
        schema["required"] = required.into();
    }
    if message.is_atomic {
        schema["x-kubernetes-map-type"] = "atomic".into();
    }
    schemas.insert(message.name.to_owned(), schema);
    for field in &message.fields {
        if let Type::Message(name) = field.kind {
            add_schema(schemas, Message::named(name));
        }
    }
    message.name
}

/// A reference to the schema with this name.
#[must_use]
pub fn reference(name: &str) -> Value {
    json!({"$ref": format!("{SCHEMAS}{name}")})
}

/// Converts a schema to OpenAPI 2. That version has no alternatives and no null, so the result allows more values.
pub fn downgrade(schema: &mut Value) {
    let target = schema["allOf"][0]["$ref"].as_str().map(|target| target.replace(SCHEMAS, "#/definitions/"));
    // Quantities and ports can always be written as strings.
    let is_text = schema["oneOf"].as_array().is_some_and(|types| types.contains(&json!({"type": "string"})));
    let is_nullable = schema["nullable"] == true;
    let is_open = schema["x-kubernetes-preserve-unknown-fields"] == true;
    let required = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let required: Vec<Value> =
        required.filter(|name| schema["properties"][name]["nullable"] != true).map(Value::from).collect();
    let Some(keywords) = schema.as_object_mut() else { return };
    keywords.retain(|keyword, _| match keyword.as_str() {
        "allOf" | "anyOf" | "oneOf" | "not" | "nullable" | "required" => false,
        "type" | "items" | "properties" => !is_nullable && !is_open,
        _ => true,
    });
    if let Some(target) = target {
        keywords.insert("$ref".to_owned(), target.into());
    }
    if is_text {
        keywords.insert("type".to_owned(), "string".into());
    }
    if !required.is_empty() {
        keywords.insert("required".to_owned(), required.into());
    }
    for (keyword, value) in keywords {
        match (keyword.as_str(), value) {
            ("properties", Value::Object(properties)) => properties.values_mut().for_each(downgrade),
            ("items" | "additionalProperties", inner) => downgrade(inner),
            _ => {}
        }
    }
}

fn schema_of(field: &Field) -> Value {
    let one = match field.kind {
        Type::Text => json!({"type": "string"}),
        Type::Bytes => json!({"type": "string", "format": "byte"}),
        Type::Flag => json!({"type": "boolean"}),
        Type::Int32 => json!({"type": "integer", "format": "int32"}),
        Type::Int64 => json!({"type": "integer", "format": "int64"}),
        Type::Time | Type::MicroTime => json!({"type": "string", "format": "date-time"}),
        Type::Quantity => json!({"oneOf": [{"type": "string"}, {"type": "number"}]}),
        Type::IntOrText => json!({"format": "int-or-string", "oneOf": [{"type": "integer"}, {"type": "string"}]}),
        Type::Any | Type::Empty => json!({"type": "object"}),
        Type::Float => json!({"type": "number", "format": "double"}),
        Type::Json | Type::SchemaOr(_) => json!({}),
        Type::Message(name) => json!({"allOf": [reference(name)]}),
    };
    let mut schema = match field.shape {
        Shape::One => one,
        Shape::List => json!({"type": "array", "items": one}),
        Shape::Map => json!({"type": "object", "additionalProperties": one}),
    };
    add_merge_rules(&mut schema, field);
    schema
}

/// `kubectl apply` computes its patches from these extensions. Without them, it would take every list for one that is replaced.
fn add_merge_rules(schema: &mut Value, field: &Field) {
    let mut add = |name: &str, value: Value| schema[format!("x-kubernetes-{name}")] = value;
    match (field.patch_strategy, field.retains_keys) {
        (PatchStrategy::Replace, false) => {}
        (PatchStrategy::Replace, true) => add("patch-strategy", "retainKeys".into()),
        (_, false) => add("patch-strategy", "merge".into()),
        (_, true) => add("patch-strategy", "merge,retainKeys".into()),
    }
    if let PatchStrategy::MergeBy(key) = field.patch_strategy {
        add("patch-merge-key", key.into());
    }
    match &field.ownership {
        Ownership::Granular => {}
        Ownership::Atomic if field.shape == Shape::List => add("list-type", "atomic".into()),
        Ownership::Atomic => add("map-type", "atomic".into()),
        Ownership::Set => add("list-type", "set".into()),
        Ownership::Keyed(keys) => {
            add("list-type", "map".into());
            add("list-map-keys", json!(keys));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schema_of_version_2_has_no_alternatives_and_no_null() {
        let mut schema = json!({"type": "object", "required": ["note", "size"], "properties": {
            "not": {"type": "array", "items": {"allOf": [reference("a.B")]}},
            "note": {"type": "string", "nullable": true},
            "size": {"oneOf": [{"type": "string"}, {"type": "number"}]}}});
        downgrade(&mut schema);
        let expected = json!({"type": "object", "required": ["size"], "properties": {
            "not": {"type": "array", "items": {"$ref": "#/definitions/a.B"}}, "note": {}, "size": {"type": "string"}}});
        assert_eq!(schema, expected);
    }

    #[test]
    fn a_schema_says_how_its_lists_are_merged() {
        let mut schemas = Map::new();
        let name = add_schema(&mut schemas, Message::find("v1", "PodSpec").unwrap());
        let volumes = &schemas[name]["properties"]["volumes"];
        assert_eq!(volumes["x-kubernetes-patch-strategy"], "merge,retainKeys");
        assert_eq!(volumes["x-kubernetes-patch-merge-key"], "name");
        assert_eq!(volumes["x-kubernetes-list-map-keys"], json!(["name"]));
    }
}
