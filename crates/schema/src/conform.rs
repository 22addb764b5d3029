//! Gives a value the form that clients of Kubernetes can read.

use crate::table::{Field, Message, Shape, Type};
use crate::{quantity, scalar};
use serde_json::{Map, Value, json};

/// Removes the fields that the type lacks and the values of another type, and adds required fields with their zeros: typed
/// clients refuse a whole list for one such object. Times lose their fractions of a second.
///
/// Values of another type come from the kept fields of gRPC, which take any JSON.
pub fn conform(value: &mut Value, message: &Message) {
    let mut fields = if let Value::Object(fields) = value.take() { fields } else { Map::new() };
    fields
        .retain(|name, value| message.field(name).is_some_and(|field| !value.is_null() && conform_field(value, field)));
    for field in message.fields.iter().filter(|field| field.is_required) {
        if !fields.contains_key(field.name) {
            let mut value = zero(field.shape, field.kind);
            conform_field(&mut value, field);
            fields.insert(field.name.to_owned(), value);
        }
    }
    *value = fields.into();
}

/// Returns whether the value has the shape and the type of its field. A list or a map loses its elements of another type.
fn conform_field(value: &mut Value, field: &Field) -> bool {
    match (field.shape, value) {
        (Shape::One, value) => return conform_one(value, field.kind),
        (Shape::List, Value::Array(items)) => items.retain_mut(|item| conform_one(item, field.kind)),
        (Shape::Map, Value::Object(items)) => items.retain(|_, item| conform_one(item, field.kind)),
        (Shape::List | Shape::Map, _) => return false,
    }
    true
}

/// Returns whether the value has this type. Null is the zero of every type.
fn conform_one(value: &mut Value, kind: Type) -> bool {
    match (kind, &*value) {
        (Type::Message(name), Value::Object(_) | Value::Null) => {
            conform(value, Message::named(name));
            true
        }
        (Type::Message(_), _) => false,
        (_, Value::Null) => true,
        // Only secrets and config maps have large values of this type, and the server has encoded those itself.
        (Type::Bytes, value) => value.is_string(),
        // A quantity keeps its spelling.
        (Type::Quantity, Value::String(text)) => quantity::canonical(text).is_some(),
        _ => scalar::normalize(value, kind).is_ok(),
    }
}

/// The value of a field that is not set.
pub(crate) fn zero(shape: Shape, kind: Type) -> Value {
    match (shape, kind) {
        (Shape::List, _) => json!([]),
        (Shape::Map, _) | (Shape::One, Type::Message(_) | Type::Any | Type::Empty | Type::SchemaOr(_)) => json!({}),
        (Shape::One, Type::Flag) => json!(false),
        (Shape::One, Type::Int32 | Type::Int64 | Type::Float | Type::IntOrText) => json!(0),
        (Shape::One, Type::Time | Type::MicroTime | Type::Json) => Value::Null,
        (Shape::One, Type::Quantity) => json!("0"),
        (Shape::One, Type::Text | Type::Bytes) => json!(""),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_another_type_go() {
        let mut spec = json!({"automountServiceAccountToken": "false", "priority": 2.0, "os": "linux", "volumes": {"a": {}},
            "imagePullSecrets": ["a", {"name": "b"}], "overhead": {"cpu": "1x", "memory": "1024Mi"}, "containers": 1});
        conform(&mut spec, Message::find("v1", "PodSpec").unwrap());
        let expected = json!({"priority": 2, "imagePullSecrets": [{"name": "b"}], "overhead": {"memory": "1024Mi"}, "containers": []});
        assert_eq!(spec, expected);
    }

    #[test]
    fn foreign_fields_go_and_required_ones_come() {
        let mut status = json!({"incarnation": 2, "startTime": "2024-05-01T12:00:00.007Z", "reason": null,
            "containerStatuses": [{"name": "a"}]});
        conform(&mut status, Message::find("v1", "PodStatus").unwrap());
        let container = json!({"name": "a", "image": "", "imageID": "", "ready": false, "restartCount": 0});
        assert_eq!(status, json!({"startTime": "2024-05-01T12:00:00Z", "containerStatuses": [container]}));
    }
}
