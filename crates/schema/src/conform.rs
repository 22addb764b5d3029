//! Gives a value the form that clients of Kubernetes can read.

use crate::table::{Message, Shape, Type};
use serde_json::{Map, Value, json};

/// Removes the fields that the type lacks, and adds required ones with their zeros: typed clients refuse a whole list if one of
/// its objects lacks such a field. Times lose their fractions of a second.
pub fn conform(value: &mut Value, message: &Message) {
    let mut fields = if let Value::Object(fields) = value.take() { fields } else { Map::new() };
    for field in message.fields.iter().filter(|field| field.is_required) {
        if fields.get(field.name).is_none_or(Value::is_null) {
            fields.insert(field.name.to_owned(), zero(field.shape, field.kind));
        }
    }
    fields.retain(|name, value| {
        let Some(field) = message.field(name).filter(|field| field.is_required || !value.is_null()) else {
            return false;
        };
        match (field.shape, value) {
            (Shape::List, Value::Array(items)) => items.iter_mut().for_each(|item| conform_one(item, field.kind)),
            (Shape::Map, Value::Object(items)) => items.values_mut().for_each(|item| conform_one(item, field.kind)),
            (_, one) => conform_one(one, field.kind),
        }
        true
    });
    *value = fields.into();
}

fn conform_one(value: &mut Value, kind: Type) {
    match (kind, &mut *value) {
        (Type::Message(name), _) => conform(value, Message::named(name)),
        (Type::Time, Value::String(time)) => {
            if let Some(fraction) = time.find('.') {
                time.replace_range(fraction.., "Z");
            }
        }
        _ => {}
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
    fn foreign_fields_go_and_required_ones_come() {
        let mut status = json!({"incarnation": 2, "startTime": "2024-05-01T12:00:00.007Z", "reason": null,
            "containerStatuses": [{"name": "a"}]});
        conform(&mut status, Message::find("v1", "PodStatus").unwrap());
        let container = json!({"name": "a", "image": "", "imageID": "", "ready": false, "restartCount": 0});
        assert_eq!(status, json!({"startTime": "2024-05-01T12:00:00Z", "containerStatuses": [container]}));
    }
}
