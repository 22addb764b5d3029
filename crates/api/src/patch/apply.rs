//! The merge of `apply`, between the last manifest, the new one and the object.

use std::collections::BTreeMap;

use serde_json::Value;

use super::leaves_former_type;
use super::lists::{Key, Place};

/// The object after an apply. It gets the fields of the new manifest, loses those that only the last manifest had, and
/// keeps the fields that others have added.
#[must_use]
pub fn three_way(last: &Value, new: &Value, live: &Value) -> Value {
    merge(Place::top(new), last, new, live)
}

fn merge(place: Place<'_>, last: &Value, new: &Value, live: &Value) -> Value {
    let (Value::Object(wanted), Value::Object(there)) = (new, live) else { return new.clone() };
    let mut merged = there.clone();
    merged.retain(|name, _| wanted.contains_key(name) || last.get(name).is_none());
    for (name, value) in wanted {
        let value = match (value, there.get(name), place.key_for_apply(name)) {
            (Value::Array(new), Some(Value::Array(live)), Some(key))
                if new.iter().chain(live).all(|element| key.is_in(element)) =>
            {
                merge_list(place.enter(name), key, &last[name], new, live)
            }
            (_, Some(live), _) if !leaves_former_type(name, value, live) => {
                merge(place.enter(name), &last[name], value, live)
            }
            _ => value.clone(),
        };
        merged.insert(name.clone(), value);
    }
    Value::Object(merged)
}

fn merge_list(place: Place<'_>, key: Key, last: &Value, new: &[Value], live: &[Value]) -> Value {
    // Of elements with one name, the first counts.
    let places = |list: &'_ [Value]| -> BTreeMap<String, usize> {
        list.iter().enumerate().rev().map(|(at, element)| (key.whole_name(element), at)).collect()
    };
    let last = last.as_array().map(Vec::as_slice).unwrap_or_default();
    let (in_last, in_new, in_live) = (places(last), places(new), places(live));
    let merged = new.iter().map(|element| {
        let own = key.whole_name(element);
        let Some(there) = in_live.get(&own) else { return element.clone() };
        let former = in_last.get(&own).map_or(&Value::Null, |at| &last[*at]);
        let mut merged = merge(place, former, element, &live[*there]);
        // A volume has one source, so that of others goes.
        if let Value::Object(fields) = &mut merged
            && place.field == "volumes"
        {
            fields.retain(|field, _| element.get(field).is_some());
        }
        merged
    });
    let is_others = |element: &&Value| {
        let own = key.whole_name(element);
        !in_new.contains_key(&own) && !in_last.contains_key(&own)
    };
    Value::Array(merged.chain(live.iter().filter(is_others).cloned()).collect())
}
