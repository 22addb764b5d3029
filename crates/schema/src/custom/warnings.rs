//! Warnings about the parts of a definition that are stored without an effect.

use super::json_path::JsonPath;
use super::{elements, text};
use serde_json::Value;

/// The warnings for a write of a normalized definition: one if it has CEL rules, and one if a column's path is malformed.
#[must_use]
pub fn warnings(definition: &Value) -> Vec<String> {
    let name = text(&definition["metadata"]["name"]);
    let versions = || elements(&definition["spec"]["versions"]);
    let mut warnings = Vec::new();
    if versions().any(|version| has_cel_rules(&version["schema"]["openAPIV3Schema"])) {
        warnings.push(format!("the CEL rules (x-kubernetes-validations) of {name} are stored, but not evaluated"));
    }
    let mut columns = versions().flat_map(|version| elements(&version["additionalPrinterColumns"]));
    if let Some(column) = columns.find(|column| JsonPath::parse(text(&column["jsonPath"])).is_none()) {
        warnings.push(format!("the column {} of {name} stays empty: its jsonPath cannot be parsed", column["name"]));
    }
    warnings
}

fn has_cel_rules(schema: &Value) -> bool {
    let properties = schema["properties"].as_object().into_iter().flat_map(|properties| properties.values());
    let mut inner = properties.chain(schema.get("items")).chain(schema.get("additionalProperties"));
    schema.get("x-kubernetes-validations").is_some() || inner.any(has_cel_rules)
}
