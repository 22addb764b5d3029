//! Finds the paths of a value, and those in which two values differ.

use super::node::Node;
use super::set::{FieldSet, describe_step};
use crate::scalar::int64;
use serde_json::{Map, Value};

/// The paths that a manager owns after it has applied a value: leaves, elements of lists, nulls and empty maps. The error is the
/// path of an element that its list has twice.
pub(super) fn applied_fields(value: &Value, node: Node<'_>) -> Result<FieldSet, String> {
    let mut set = FieldSet::default();
    for (step, part) in node.parts(value) {
        let [value] = part.values[..] else { return Err(describe_step(&step)) };
        let mut child = applied_fields(value, part.node).map_err(|path| describe_step(&step) + &path)?;
        let is_empty = value.is_null() || value.as_object().is_some_and(Map::is_empty);
        child.is_member =
            is_empty || part.node.is_leaf(value) || !step.strip_prefix("f:").is_some_and(|name| node.declares(name));
        set.put(&step, child);
    }
    Ok(set)
}

/// The differences between an old value and a new one.
#[derive(Debug, Default)]
pub(super) struct Changes {
    pub(super) added: FieldSet,
    pub(super) modified: FieldSet,
    pub(super) removed: FieldSet,
}

impl Changes {
    pub(super) fn between(old: &Value, new: &Value, node: Node<'_>) -> Self {
        let mut changes = Self::default();
        let (mut old_parts, new_parts) = (node.encoded_parts(old), node.encoded_parts(new));
        // Null differs from an empty map or list.
        if node.is_leaf(old) || node.is_leaf(new) || old_parts.is_empty() && new_parts.is_empty() {
            changes.modified.is_member = !is_equal(old, new);
        }
        for (step, new) in new_parts {
            let old = old_parts.remove(&step).map(|part| part.values).unwrap_or_default();
            let child = match (&old[..], &new.values[..]) {
                ([old], [value]) => Self::between(old, value, new.node),
                (old, new) if old == new => continue,
                ([_, _, ..], [_, _, ..]) => Self { modified: FieldSet::member(), ..Self::default() },
                (old, values) => {
                    Self { added: all_fields(values, new.node), removed: all_fields(old, new.node), ..Self::default() }
                }
            };
            changes.added.put(&step, child.added);
            changes.modified.put(&step, child.modified);
            changes.removed.put(&step, child.removed);
        }
        for (step, old) in old_parts {
            changes.removed.put(&step, all_fields(&old.values, old.node));
        }
        changes
    }

    /// All paths that differ.
    pub(super) fn all(mut self) -> FieldSet {
        self.added.add(self.modified);
        self.added.add(self.removed);
        self.added
    }
}

/// The path of a part, and all paths below it. Elements with the same key count as one leaf.
fn all_fields(values: &[&Value], node: Node<'_>) -> FieldSet {
    let mut set = if values.is_empty() { FieldSet::default() } else { FieldSet::member() };
    if let [value] = values {
        for (step, part) in node.encoded_parts(value) {
            set.put(&step, all_fields(&part.values, part.node));
        }
    }
    set
}

/// Like `==`, but 3.0 equals 3.
fn is_equal(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| is_equal(one, other))
        }
        (Value::Object(one), Value::Object(other)) => {
            one.len() == other.len()
                && one.iter().all(|(name, one)| other.get(name).is_some_and(|other| is_equal(one, other)))
        }
        _ => one == other || int64(one).is_some_and(|number| int64(other) == Some(number)),
    }
}
