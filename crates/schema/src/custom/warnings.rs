//! Warnings about the parts of a definition that are stored without an effect.

use super::definition::{Definition, has_cel_rules};
use super::{elements, text};
use crate::json_path::JsonPath;
use serde_json::Value;

/// How many unsupported functions get a warning.
const FUNCTIONS_MAX: usize = 16;

/// The warnings for a write of a normalized definition: one for each function of its CEL rules that Holdfast lacks, and one if a
/// column's path is malformed.
#[must_use]
pub fn warnings(definition: &Value) -> Vec<String> {
    let name = text(&definition["metadata"]["name"]);
    let versions = || elements(&definition["spec"]["versions"]);
    let mut warnings = Vec::new();
    if versions().any(|version| has_cel_rules(&version["schema"]["openAPIV3Schema"])) {
        for reason in Definition::unsupported_in_rules(definition).iter().take(FUNCTIONS_MAX) {
            warnings.push(format!("some CEL expressions of {name} are skipped: {reason}"));
        }
    }
    let mut columns = versions().flat_map(|version| elements(&version["additionalPrinterColumns"]));
    if let Some(column) = columns.find(|column| JsonPath::parse(text(&column["jsonPath"])).is_none()) {
        warnings.push(format!("the column {} of {name} stays empty: its jsonPath cannot be parsed", column["name"]));
    }
    warnings
}
