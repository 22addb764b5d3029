//! Converts JSON to values of CEL, with the types that its schema gives.

use super::containers::{Items, Record};
use super::functions::time;
use super::{Outcome, cost};
use crate::custom::schema::{JsonType, Schema};
use crate::scalar::int64;
use base64::prelude::{BASE64_STANDARD, Engine};
use cel::common::types::{CelBool, CelBytes, CelDouble, CelInt, CelNull, CelString};
use cel::common::value::Val;
use serde_json::{Map, Value};
use std::sync::Arc;

/// Converts a value. A part that has no schema, or does not fit it, keeps its type of JSON.
pub(crate) fn convert(value: &Value, schema: Option<&Schema>) -> Outcome<Box<dyn Val>> {
    cost::spend_on_bytes(value.as_str().map_or(0, str::len))?;
    let is_double = schema.is_some_and(|schema| schema.kind == Some(JsonType::Number));
    Ok(match value {
        Value::Null => Box::new(CelNull),
        Value::Bool(flag) => Box::new(CelBool::from(*flag)),
        Value::Number(number) => match int64(value) {
            Some(whole) if !is_double => Box::new(CelInt::from(whole)),
            _ => Box::new(CelDouble::from(number.as_f64().unwrap_or_default())),
        },
        Value::String(text) => formatted(text, schema).unwrap_or_else(|| Box::new(CelString::from(text.clone()))),
        Value::Array(items) => {
            let inner = schema.and_then(|schema| schema.items.as_deref());
            let list = items.iter().map(|item| convert(item, inner)).collect::<Outcome<Vec<_>>>()?;
            let list_type = schema.map(|schema| schema.list_type.clone()).unwrap_or_default();
            Box::new(Items { list: Arc::new(list.into()), list_type })
        }
        Value::Object(fields) => record(fields.iter(), schema)?,
    })
}

/// Converts a custom object. Of its metadata, rules see only the names.
pub(crate) fn convert_root(object: &Value, schema: &Schema) -> Outcome<Box<dyn Val>> {
    let names = ["generateName", "name"].into_iter();
    let metadata: Value = names.filter_map(|name| Some((name, object["metadata"].get(name)?.clone()))).collect();
    let fields = object.as_object().into_iter().flat_map(Map::iter);
    record(fields.map(|(name, value)| (name, if name == "metadata" { &metadata } else { value })), Some(schema))
}

fn record<'a>(given: impl Iterator<Item = (&'a String, &'a Value)>, schema: Option<&Schema>) -> Outcome<Box<dyn Val>> {
    let has_properties = schema.is_some_and(|schema| !schema.properties.is_empty());
    let mut fields = Vec::new();
    for (name, value) in given {
        cost::spend_on_bytes(name.len())?;
        // A property that is null counts as absent.
        if !(has_properties && value.is_null()) {
            fields.push((CelString::from(name.clone()), convert(value, schema.and_then(|schema| schema.field(name)))?));
        }
    }
    fields.sort_by(|(one, _), (other, _)| one.cmp(other));
    Ok(Box::new(Record { fields: fields.into(), is_escaped: has_properties }))
}

fn formatted(text: &str, schema: Option<&Schema>) -> Option<Box<dyn Val>> {
    let schema = schema.filter(|schema| !schema.is_int_or_string)?;
    match schema.rules.as_ref()?.text_type? {
        "bytes" => Some(Box::new(CelBytes::from(BASE64_STANDARD.decode(text).ok()?))),
        "duration" => time::duration(text).ok().or_else(|| time::duration_in_words(text)),
        _ if text.contains(':') => time::timestamp(text).ok(),
        _ => time::timestamp(&format!("{text}T00:00:00Z")).ok(),
    }
}
