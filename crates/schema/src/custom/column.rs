//! The values of a custom resource that tables show and selectors compare.

use super::{elements, text, value_at};
use crate::json_path::JsonPath;
use jiff::Timestamp;
use serde_json::{Value, json};

/// A printer column.
#[derive(Clone, Debug)]
pub struct Column {
    pub name: String,
    /// `integer`, `number`, `string`, `boolean` or `date`.
    pub kind: String,
    pub format: String,
    pub description: String,
    /// Above 0 for a column that only wide tables show.
    pub priority: i64,
    /// Kubernetes accepts definitions with malformed paths. Such a column has no cells.
    path: Option<JsonPath>,
}

impl Column {
    pub(super) fn parse_all(columns: &Value) -> Vec<Self> {
        if columns.is_null() {
            return vec![Self::parse(
                &json!({"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"}),
            )];
        }
        elements(columns).map(Self::parse).collect()
    }

    fn parse(column: &Value) -> Self {
        Self {
            name: text(&column["name"]).to_owned(),
            kind: text(&column["type"]).to_owned(),
            format: text(&column["format"]).to_owned(),
            description: text(&column["description"]).to_owned(),
            priority: column["priority"].as_i64().unwrap_or(0),
            path: JsonPath::parse(text(&column["jsonPath"])),
        }
    }

    /// The cell of an object: null if the value is absent or of another type. `age` formats the time that has passed since a date,
    /// which it gets in milliseconds since 1970.
    #[must_use]
    pub fn cell(&self, object: &Value, age: impl FnOnce(i64) -> String) -> Value {
        let Some(value) = self.path.as_ref().and_then(|path| path.first(object)) else { return Value::Null };
        match (self.kind.as_str(), value) {
            ("string", Value::String(_)) | ("number", Value::Number(_)) | ("boolean", Value::Bool(_)) => value.clone(),
            ("string", Value::Null) => "<no value>".into(),
            ("string", other) => other.to_string().into(),
            ("integer", Value::Number(number)) => {
                number.as_i64().or_else(|| number.as_f64().map(|number| number as i64)).into()
            }
            ("date", Value::String(date)) if date.is_empty() => "<unknown>".into(),
            ("date", Value::String(date)) => {
                date.parse::<Timestamp>().map_or_else(|_| "<invalid>".into(), |date| age(date.as_millisecond()).into())
            }
            _ => Value::Null,
        }
    }
}

/// A field that field selectors can name.
#[derive(Clone, Debug)]
pub struct SelectableField {
    path: String,
}

impl SelectableField {
    pub(super) fn parse(field: &Value) -> Self {
        Self { path: text(&field["jsonPath"]).to_owned() }
    }

    /// Its name in a selector, such as `spec.color`.
    #[must_use]
    pub fn name(&self) -> &str {
        self.path.trim_start_matches('.')
    }

    /// Its value in an object. That of an absent field is empty.
    #[must_use]
    pub fn value(&self, object: &Value) -> String {
        match value_at(object, &self.path) {
            Value::Null => String::new(),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        }
    }
}
