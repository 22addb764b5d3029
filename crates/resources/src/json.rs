//! Small steps on values of JSON.

use domain::config::Blob;
use serde_json::{Map, Value};

/// The fields of an object that are not its body.
const ENVELOPE: [&str; 4] = ["apiVersion", "kind", "metadata", "status"];

/// The elements of a list that may be absent.
pub(crate) fn each<'a>(map: &'a mut Value, list: &str) -> impl Iterator<Item = &'a mut Value> + use<'a> {
    map.get_mut(list).and_then(Value::as_array_mut).into_iter().flatten()
}

/// The elements of a value, if it is a list.
pub(crate) fn elements(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// A text; any other value is an empty one.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Sets a field of a map. Null and an empty list remove it.
pub(crate) fn put(map: &mut Value, field: &str, value: Value) {
    if value.is_null() || value.as_array().is_some_and(Vec::is_empty) {
        take(map, field);
    } else {
        map[field] = value;
    }
}

/// Removes a field of a map, and returns it.
pub(crate) fn take(map: &mut Value, field: &str) -> Value {
    map.as_object_mut().and_then(|fields| fields.remove(field)).unwrap_or_default()
}

/// An object without its kind, its metadata and its status.
pub(crate) fn body(object: &Value) -> Value {
    let fields = object.as_object().into_iter().flatten().filter(|(name, _)| !ENVELOPE.contains(&name.as_str()));
    fields.map(|(name, value)| (name.clone(), value.clone())).collect::<Map<_, _>>().into()
}

/// Takes the [`body`] out of an object, without a copy.
pub(crate) fn into_body(object: Value) -> Value {
    let mut fields = if let Value::Object(fields) = object { fields } else { Map::new() };
    fields.retain(|name, _| !ENVELOPE.contains(&name.as_str()));
    fields.into()
}

/// Whether two objects are equal apart from their kinds, their metadata and their statuses.
pub(crate) fn has_same_body(one: &Value, other: &Value) -> bool {
    let mut names = [one, other].into_iter().filter_map(Value::as_object).flat_map(Map::keys);
    names.all(|name| ENVELOPE.contains(&name.as_str()) || one.get(name) == other.get(name))
}

/// A value as compact JSON. `to_string` gives the same, more slowly, through a formatter.
#[must_use]
pub fn to_text(value: &Value) -> String {
    serde_json::to_string(value).expect("invariant: every value can be written")
}

/// The stored form of a value. Null has no bytes.
pub(crate) fn to_blob(value: &Value) -> Blob {
    if value.is_null() { Blob::default() } else { to_text(value).into() }
}

pub(crate) fn from_blob(blob: &Blob) -> Value {
    if blob.is_empty() {
        return Value::Null;
    }
    serde_json::from_slice(&blob.0).expect("invariant: only JSON is stored here")
}
