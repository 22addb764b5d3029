//! Merges an applied value into the live one, and removes the fields that its manager no longer applies.

use super::node::{Node, element_step};
use super::set::{FieldSet, field_step};
use crate::table::{Field, Message};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// A null replaces a leaf. For a value with parts, it only says that the manager applies none of them.
pub(super) fn merge(live: &mut Value, applied: &Value, node: Node<'_>) {
    match (node, &mut *live, applied) {
        (Node::Struct(_) | Node::Map(_), Value::Object(fields), Value::Object(wanted)) => {
            for (name, value) in wanted {
                merge(fields.entry(name).or_insert(Value::Null), value, node.child(name));
            }
        }
        (Node::List(field), Value::Array(items), Value::Array(wanted)) => {
            *items = merge_list(std::mem::take(items), wanted, field);
        }
        (Node::Struct(_) | Node::Map(_), Value::Object(fields), Value::Null) if !fields.is_empty() => {}
        (Node::List(_), Value::Array(_), Value::Null) => {}
        _ => live.clone_from(applied),
    }
}

/// The applied elements keep their order, and so do the others. Before each applied element come the others that precede the
/// next applied one in the live list. An applied element replaces live ones that share their key.
fn merge_list(live: Vec<Value>, applied: &[Value], field: &Field) -> Vec<Value> {
    let steps: Vec<String> = applied.iter().map(|element| element_step(field, element)).collect();
    let is_applied: BTreeSet<&String> = steps.iter().collect();
    let mut shared = BTreeMap::new();
    let mut others = Vec::new();
    for (place, element) in live.into_iter().enumerate() {
        let step = element_step(field, &element);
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
        merge(&mut element, wanted, Node::List(field).child(""));
        merged.push(element);
    }
    merged.extend(others.map(|(_, other)| other));
    merged
}

/// Removes the parts of `value` that are in `last` and not in `owned`.
///
/// An optional struct or an element of a list goes as a whole, with its defaults. Maps, lists and other structs lose only the parts
/// in `last`. Kubernetes removes those as a whole too, but here their other parts may come from gRPC, which records no manager.
pub(super) fn prune(value: &mut Value, node: Node<'_>, last: &FieldSet, owned: &FieldSet) {
    let nothing = FieldSet::default();
    let keeps = |step: &str, name: &str, value: &mut Value| {
        let Some(last) = last.child(step) else { return true };
        let owned = owned.child(step).unwrap_or(&nothing);
        let is_dropped = match (node, node.child(name)) {
            (Node::Struct(_), Node::Leaf) => owned.is_empty(),
            (Node::Struct(message), _) => owned.is_empty() && is_optional(message, name),
            _ => last.is_member && !owned.is_member,
        };
        if !is_dropped {
            prune(value, node.child(name), last, owned);
        }
        !is_dropped
    };
    match (node, value) {
        (Node::Struct(_) | Node::Map(_), Value::Object(fields)) => {
            fields.retain(|name, value| keeps(&field_step(name), name, value));
        }
        (Node::List(field), Value::Array(items)) => {
            items.retain_mut(|item| keeps(&element_step(field, item), "", item))
        }
        _ => {}
    }
}

fn is_optional(message: &Message, name: &str) -> bool {
    message.field(name).is_some_and(|field| field.is_pointer)
}
