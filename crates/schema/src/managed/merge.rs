//! Merges an applied value into the live one, and removes the fields that its manager no longer applies.

use super::node::Node;
use super::set::{FieldSet, field_step};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// A null replaces a leaf. For a value with parts, it only says that the manager applies none of them.
pub(super) fn merge(live: &mut Value, applied: &Value, node: Node<'_>) {
    match (node, &mut *live, applied) {
        (_, Value::Object(fields), Value::Object(wanted)) if node.has_fields() => {
            for (name, value) in wanted {
                merge(fields.entry(name).or_insert(Value::Null), value, node.child(name));
            }
        }
        (_, Value::Array(items), Value::Array(wanted)) if node.has_elements() => {
            *items = merge_list(std::mem::take(items), wanted, node);
        }
        (_, Value::Object(fields), Value::Null) if node.has_fields() && !fields.is_empty() => {}
        (_, Value::Array(_), Value::Null) if node.has_elements() => {}
        _ => {
            // The former value goes first, because a leaf may be as large as the object.
            *live = Value::Null;
            *live = applied.clone();
        }
    }
}

/// The applied elements keep their order, and so do the others. Before each applied element come the others that precede the
/// next applied one in the live list. An applied element replaces live ones that share their key.
fn merge_list(live: Vec<Value>, applied: &[Value], list: Node<'_>) -> Vec<Value> {
    let steps: Vec<String> = applied.iter().map(|element| list.element_step(element)).collect();
    let is_applied: BTreeSet<&String> = steps.iter().collect();
    let mut shared = BTreeMap::new();
    let mut others = Vec::new();
    for (place, element) in live.into_iter().enumerate() {
        let step = list.element_step(&element);
        if is_applied.contains(&step) {
            shared.entry(step).and_modify(|(_, value)| *value = Value::Null).or_insert((place, element));
        } else {
            others.push((place, element));
        }
    }
    let places: Vec<usize> = steps.iter().filter_map(|step| Some(shared.get(step)?.0)).collect();
    let mut places = places.into_iter().peekable();
    let mut others = others.into_iter().peekable();
    let mut passed = 0;
    let mut merged = Vec::new();
    for (step, wanted) in steps.iter().zip(applied) {
        // Once the applied order goes back in the live list, all remaining others come first.
        passed = places.peek().copied().filter(|next| *next >= passed).unwrap_or(usize::MAX);
        while let Some((_, other)) = others.next_if(|(place, _)| *place < passed) {
            merged.push(other);
        }
        let mut element = Value::Null;
        if let Some((_, live)) = shared.remove(step) {
            places.next();
            element = live;
        }
        merge(&mut element, wanted, list.child(""));
        merged.push(element);
    }
    merged.extend(others.map(|(_, other)| other));
    merged
}

/// Removes the parts of `value` that are in `last` and not in `owned`.
///
/// An optional struct or an element of a list goes as a whole, with its defaults. Maps, lists and other structs lose only the parts
/// in `last`. Kubernetes removes those as a whole too, but here their other parts may come from gRPC, which records no manager.
/// As in Kubernetes, a value that another manager has made becomes null when it loses its last part, unless it is in `applied`.
pub(super) fn prune(value: &mut Value, node: Node<'_>, last: &FieldSet, owned: &FieldSet, applied: &FieldSet) {
    let nothing = FieldSet::default();
    let keeps = |step: &str, name: &str, value: &mut Value| {
        let Some(last) = last.child(step) else { return true };
        let owned = owned.child(step).unwrap_or(&nothing);
        let is_dropped = if node.declares(name) {
            owned.is_empty() && node.is_removed_whole(name)
        } else {
            last.is_member && !owned.is_member
        };
        if !is_dropped {
            let applied = applied.child(step).unwrap_or(&nothing);
            let was_empty = is_empty(value);
            prune(value, node.child(name), last, owned, applied);
            if node.has_fields() && owned.is_member && applied.is_empty() && !was_empty && is_empty(value) {
                *value = Value::Null;
            }
        }
        !is_dropped
    };
    match value {
        Value::Object(fields) if node.has_fields() => {
            fields.retain(|name, value| keeps(&field_step(name), name, value));
        }
        Value::Array(items) if node.has_elements() => {
            items.retain_mut(|item| keeps(&node.element_step(item), "", item))
        }
        _ => {}
    }
}

fn is_empty(value: &Value) -> bool {
    value.as_object().is_some_and(Map::is_empty) || value.as_array().is_some_and(Vec::is_empty)
}
