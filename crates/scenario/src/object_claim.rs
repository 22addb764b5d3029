//! The expectation `object`, which checks the final state of an object and how often it was created.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;

use crate::Error;

/// A longer value is replaced by its length and its checksum.
const VALUE_BYTES_MAX: usize = 200;

/// An expectation about objects at the end of a run. It serializes to its form in a scenario.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectClaim {
    /// The name or the pattern of the objects, such as `pod/db-*`.
    pub object: String,
    /// How many such objects exist in the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub count: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_creations: Option<usize>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_creations: Option<usize>,
    /// The expected value of each field, by its path. `None` expects the field to be absent.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub fields: BTreeMap<String, Option<String>>,
}

impl ObjectClaim {
    pub fn check(&self) -> Result<(), Error> {
        let parts: Vec<&str> = self.object.split('/').collect();
        if !(2..=3).contains(&parts.len()) || parts.contains(&"") || self.object.trim_end_matches('*').contains('*') {
            return Err(format!("object: expected KIND/NAME or KIND/NAMESPACE/NAME, not {:?}", self.object).into());
        }
        if self.is_empty() {
            return Err("`object` needs `count`, `minCreations`, `maxCreations` or `fields`".into());
        }
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.count.is_none() && !self.counts_creations() && self.fields.is_empty()
    }

    pub fn counts_creations(&self) -> bool {
        self.min_creations.or(self.max_creations).is_some()
    }

    /// Describes the expectation in words.
    pub fn text(&self) -> String {
        let bounds = [("least", self.min_creations), ("most", self.max_creations)].into_iter();
        let creations = bounds.filter_map(|(word, bound)| Some(format!("is created at {word} {}", times(bound?))));
        let values: Vec<String> = self.fields.iter().map(|(path, value)| field_text(path, value.as_ref())).collect();
        let values = (!values.is_empty()).then(|| format!("ends with {}", values.join(", ")));
        let parts: Vec<String> = self.count.map(count_text).into_iter().chain(creations).chain(values).collect();
        format!("{} {}", self.object, parts.join(" and "))
    }
}

pub fn count_text(count: usize) -> String {
    match count {
        0 => "does not exist in the end".to_owned(),
        1 => "exists in the end".to_owned(),
        _ => format!("exists {count} times in the end"),
    }
}

pub fn field_text(path: &str, value: Option<&String>) -> String {
    value.map_or_else(|| format!("no {path}"), |value| format!("{path} = {value}"))
}

pub fn times(count: usize) -> String {
    if count == 1 { "once".to_owned() } else { format!("{count} times") }
}

pub fn text_of(value: &Value) -> String {
    let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    if text.len() <= VALUE_BYTES_MAX {
        return text;
    }
    let mut checksum = flate2::Crc::new();
    checksum.update(text.as_bytes());
    format!("({} bytes, CRC-32 {:08x})", text.len(), checksum.sum())
}
