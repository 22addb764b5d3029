//! The sizes that a schema allows. Where it has no bound, the size of a request is the bound.

use crate::cel::types::{Type, property};
use serde_json::Value;
use std::collections::{BTreeSet, HashMap};

/// The largest request that Kubernetes assumes, in bytes.
const REQUEST_BYTES: u64 = 3 << 20;
/// The bytes of a request between a pair of quotes or brackets.
const CONTENT_BYTES: u64 = REQUEST_BYTES - 2;
pub(super) const CHARACTER_BYTES_MAX: u64 = 4;

/// Computes the sizes for the parts of one schema. It caches them by address, because many expressions can read one large part.
#[derive(Default)]
pub(crate) struct Sizes {
    largest: HashMap<*const Value, u64>,
    shortest_json: HashMap<*const Value, u64>,
}

impl Sizes {
    /// How many values of a schema fit into a request.
    pub(crate) fn per_request(&mut self, schema: &Value) -> u64 {
        REQUEST_BYTES / (self.shortest_json(schema) + 1)
    }

    /// The most bytes of a text, or members of a list or a map. Other values have the size zero.
    pub(super) fn largest(&mut self, schema: &Value) -> u64 {
        if let Some(size) = self.largest.get(&std::ptr::from_ref(schema)) {
            return *size;
        }
        let length = bound(&schema["maxLength"]);
        let bytes = length.map(|length| length.saturating_mul(CHARACTER_BYTES_MAX));
        let size = match Type::of(schema) {
            Some(Type::Dynamic) => bytes.unwrap_or(CONTENT_BYTES),
            Some(Type::Simple("string")) => bytes.or_else(|| longest_choice(schema)).unwrap_or(CONTENT_BYTES),
            Some(Type::Simple("bytes")) => length.unwrap_or(CONTENT_BYTES),
            Some(Type::Simple("timestamp")) if schema["format"] == "date" => 12,
            Some(Type::Simple("timestamp" | "duration")) => 32,
            // An element needs a comma. An entry also needs a short key in quotes, and a colon.
            Some(Type::List(_)) => {
                bound(&schema["maxItems"]).unwrap_or_else(|| CONTENT_BYTES / (self.shortest_json(&schema["items"]) + 1))
            }
            Some(Type::Map(..)) => bound(&schema["maxProperties"])
                .unwrap_or_else(|| CONTENT_BYTES / (self.shortest_json(&schema["additionalProperties"]) + 6)),
            _ => 0,
        };
        self.largest.insert(schema, size);
        size
    }

    /// The fewest bytes of a value in JSON.
    fn shortest_json(&mut self, schema: &Value) -> u64 {
        if let Some(bytes) = self.shortest_json.get(&std::ptr::from_ref(schema)) {
            return *bytes;
        }
        let bytes = match Type::of(schema) {
            Some(Type::Dynamic | Type::Simple("int" | "double")) => 1,
            Some(Type::Simple("duration")) => 3,
            Some(Type::Simple("bool")) => 4,
            Some(Type::Simple("timestamp")) if schema["format"] == "date" => 12,
            Some(Type::Simple("timestamp")) => 21,
            Some(Type::Object { is_resource, .. }) => 2 + self.required_bytes(schema, is_resource),
            _ => 2,
        };
        self.shortest_json.insert(schema, bytes);
        bytes
    }

    /// The fewest bytes of the fields that a client must send, each with two quotes, a colon and a comma.
    fn required_bytes(&mut self, schema: &Value, is_resource: bool) -> u64 {
        let mut bytes = 0;
        for name in texts(&schema["required"]).collect::<BTreeSet<_>>() {
            let field = property(schema, is_resource, name);
            if field["default"].is_null() && Type::of(field).is_some() {
                bytes += name.len() as u64 + 4 + self.shortest_json(field);
            }
        }
        bytes
    }
}

/// The value of a keyword such as `maxItems`. A negative one counts as zero.
pub(crate) fn bound(keyword: &Value) -> Option<u64> {
    keyword.is_number().then(|| keyword.as_u64().unwrap_or(0))
}

fn longest_choice(schema: &Value) -> Option<u64> {
    texts(&schema["enum"]).map(|text| text.len() as u64).max()
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}
