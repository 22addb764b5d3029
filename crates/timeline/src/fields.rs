//! Computes the field-by-field difference between two versions of an object.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::Serialize;
use serde_json::Value;

/// A longer value is shown as its length. Values are never truncated, because redaction could not recognise a partial secret.
const VALUE_BYTES_MAX: usize = 200;
/// The fields of `metadata` that change with every write, or repeat the object.
const BOOKKEEPING: [&str; 4] = [
    "metadata.generation",
    "metadata.managedFields",
    "metadata.resourceVersion",
    "metadata.annotations.kubectl.kubernetes.io/last-applied-configuration",
];

/// A field that differs between two versions of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FieldChange {
    /// Such as `status.conditions[Ready].status`.
    pub path: String,
    /// `None` if the field was not there.
    pub before: Option<String>,
    pub after: Option<String>,
    is_long: bool,
}

impl FieldChange {
    /// Returns whether the new value is too long to be shown.
    pub const fn is_long(&self) -> bool {
        self.is_long
    }

    /// Returns a copy with the function `text` applied to the old and the new value.
    #[must_use]
    pub fn map_values(&self, text: impl Fn(&str) -> String) -> Self {
        Self { before: self.before.as_deref().map(&text), after: self.after.as_deref().map(&text), ..self.clone() }
    }
}

impl fmt::Display for FieldChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [before, after] = [&self.before, &self.after].map(|value| match value.as_deref() {
            None => "none",
            Some("") => "\"\"",
            Some(text) => text,
        });
        write!(f, "{} {before} → {after}", self.path)
    }
}

/// Returns the fields that differ, sorted by path. A long value is replaced by a placeholder.
pub fn changed_fields(before: &Value, after: &Value) -> Vec<FieldChange> {
    let shorten =
        |text: &str| if text.len() > VALUE_BYTES_MAX { format!("({} bytes)", text.len()) } else { text.to_owned() };
    let [before, after] = [before, after].map(|object| texts(fields_of(object)));
    differing(&before, &after).iter().map(|change| change.map_values(shorten)).collect()
}

/// Like [`changed_fields`], but with long values in full. It also lists added and removed empty maps, and reordered lists.
pub fn whole_changed_fields(before: &Value, after: &Value) -> Vec<FieldChange> {
    let [old, new] = [before, after].map(Fields::of);
    let [before, after] = [(&old, &new), (&new, &old)].map(|(own, other)| {
        let mut fields = texts(own.values.clone());
        let empty = own.maps.iter().filter(|(path, is_empty)| **is_empty && !other.maps.contains_key(*path));
        fields.extend(empty.map(|(path, _)| (path.clone(), "{}".to_owned())));
        for (path, names) in &own.orders {
            let others = other.orders.get(path).map(Vec::as_slice).unwrap_or_default();
            let common: Vec<_> = names.iter().copied().filter(|name| others.contains(name)).collect();
            fields.extend((!common.is_empty()).then(|| (path.clone(), format!("[{}]", common.join(", ")))));
        }
        fields
    });
    differing(&before, &after)
}

fn texts(fields: BTreeMap<String, &Value>) -> BTreeMap<String, String> {
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    fields.into_iter().map(|(path, value)| (path, text(value))).collect()
}

fn differing(before: &BTreeMap<String, String>, after: &BTreeMap<String, String>) -> Vec<FieldChange> {
    let change = |path: &String| {
        let [before, after] = [before, after].map(|fields| fields.get(path).cloned());
        let is_long = after.as_ref().is_some_and(|text| text.len() > VALUE_BYTES_MAX);
        FieldChange { path: path.clone(), before, after, is_long }
    };
    let paths: BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    paths.into_iter().filter(|path| before.get(*path) != after.get(*path)).map(change).collect()
}

/// Returns an object's values by path, without the `BOOKKEEPING` fields. A list of scalars counts as one value.
pub fn fields_of(object: &Value) -> BTreeMap<String, &Value> {
    Fields::of(object).values
}

/// The parts of an object, by their paths.
#[derive(Default)]
struct Fields<'a> {
    values: BTreeMap<String, &'a Value>,
    /// Whether each map is empty.
    maps: BTreeMap<String, bool>,
    /// For each list of named elements, the names in their order.
    orders: BTreeMap<String, Vec<&'a str>>,
}

impl<'a> Fields<'a> {
    fn of(object: &'a Value) -> Self {
        let mut fields = Self::default();
        flatten(String::new(), object, &mut fields);
        fields
    }
}

fn flatten<'a>(path: String, value: &'a Value, fields: &mut Fields<'a>) {
    match value {
        Value::Null => {}
        _ if BOOKKEEPING.contains(&path.as_str()) => {}
        Value::Object(map) => {
            let dot = if path.is_empty() { "" } else { "." };
            for (name, field) in map {
                flatten(format!("{path}{dot}{name}"), field, fields);
            }
            fields.maps.insert(path, map.is_empty());
        }
        Value::Array(items) if items.iter().all(Value::is_object) => {
            // Address named elements by their names, so that their paths do not shift when others are added.
            let are_names = |field: &&str| {
                items.iter().filter_map(|item| item[*field].as_str()).collect::<BTreeSet<_>>().len() == items.len()
            };
            let naming = ["name", "type"].into_iter().find(are_names);
            for (index, item) in items.iter().enumerate() {
                match naming.and_then(|field| Some((field, item[field].as_str()?))) {
                    Some((field, name)) => {
                        flatten(format!("{path}[{name}]"), item, fields);
                        fields.orders.entry(path.clone()).or_default().push(name);
                        // The name is already part of the path.
                        if item.as_object().is_some_and(|item| item.len() > 1) {
                            fields.values.remove(&format!("{path}[{name}].{field}"));
                        }
                    }
                    None => flatten(format!("{path}[{index}]"), item, fields),
                }
            }
        }
        _ => {
            fields.values.insert(path, value);
        }
    }
}

/// An object at two moments.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Compared {
    /// `KIND/NAME`.
    pub object: String,
    /// A description of the earlier version. `None` if the object did not exist.
    pub before: Option<String>,
    pub after: Option<String>,
    /// The fields that differ.
    pub changes: Vec<String>,
}

impl Compared {
    pub fn is_same(&self) -> bool {
        self.before == self.after && self.changes.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_change_names_its_field_and_both_values() {
        let ready = |status| json!({"type": "Ready", "status": status});
        let before = json!({
            "metadata": {"resourceVersion": "1"},
            "spec": {"size": 3, "zones": ["a"], "gone": true},
            "status": {"conditions": [ready("True")]},
        });
        let after = json!({
            "metadata": {"resourceVersion": "2"},
            "spec": {"size": 5, "zones": ["a", "b"], "note": "x".repeat(300)},
            "status": {"conditions": [{"type": "Late", "status": "True"}, ready("False")]},
        });
        let changes: Vec<String> = changed_fields(&before, &after).iter().map(ToString::to_string).collect();
        let expected = [
            "spec.gone true → none",
            "spec.note none → (300 bytes)",
            "spec.size 3 → 5",
            r#"spec.zones ["a"] → ["a","b"]"#,
            "status.conditions[Late].status none → True",
            "status.conditions[Ready].status True → False",
        ];
        assert_eq!(changes, expected);
    }
}
