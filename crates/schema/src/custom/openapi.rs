//! The schema of a custom resource in OpenAPI 3.

use super::definition::Version;
use crate::openapi::{add_schema, reference};
use crate::table::{Message, OBJECT_META};
use serde_json::{Map, Value, json};

impl Version {
    /// Adds the schema of this version, with its group, version and kind, and the schemas of its metadata. Returns its name, such
    /// as `io.cert-manager.v1.Certificate`.
    pub fn add_openapi_schema(&self, schemas: &mut Map<String, Value>) -> String {
        let group = self.api_version.split('/').next().unwrap_or_default();
        let name = group.rsplit('.').chain([self.name.as_str(), self.kind.as_str()]).collect::<Vec<_>>().join(".");
        let mut schema = serde_json::from_str(&self.source).expect("invariant: the source was written as JSON");
        publish(&mut schema);
        add_resource_fields(&mut schema);
        schema["x-kubernetes-group-version-kind"] = json!([{"group": group, "version": self.name, "kind": self.kind}]);
        if !self.selectable_fields.is_empty() {
            let fields = self.selectable_fields.iter().map(|field| json!({"fieldPath": field.name()}));
            schema["x-kubernetes-selectable-fields"] = fields.collect();
        }
        add_schema(schemas, Message::named(OBJECT_META));
        schemas.insert(name.clone(), schema);
        name
    }
}

/// Spells out the extensions of Kubernetes for clients that know only OpenAPI.
fn publish(schema: &mut Value) {
    let Some(keywords) = schema.as_object_mut() else { return };
    for (keyword, value) in keywords {
        match (keyword.as_str(), value) {
            ("properties", Value::Object(properties)) => properties.values_mut().for_each(publish),
            ("items" | "additionalProperties", inner) => publish(inner),
            _ => {}
        }
    }
    if schema["x-kubernetes-int-or-string"] == true && schema.get("anyOf").is_none() && schema.get("allOf").is_none() {
        schema["anyOf"] = json!([{"type": "integer"}, {"type": "string"}]);
    }
    if schema["x-kubernetes-embedded-resource"] == true {
        add_resource_fields(schema);
        let mut required = super::texts(&schema["required"]);
        for name in ["kind", "apiVersion"].map(str::to_owned) {
            if !required.contains(&name) {
                required.push(name);
            }
        }
        schema["required"] = required.into();
    }
}

fn add_resource_fields(schema: &mut Value) {
    let properties = &mut schema["properties"];
    properties["apiVersion"]["type"] = "string".into();
    properties["kind"]["type"] = "string".into();
    properties["metadata"] = json!({"allOf": [reference(OBJECT_META)]});
}
