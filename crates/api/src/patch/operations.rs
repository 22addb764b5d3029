//! Lists of operations (RFC 6902).

use schema::size::{Budget, Position};
use serde_json::Value;

use super::PatchError;

/// How many operations a patch can have; Kubernetes has the same limit.
pub(super) const OPERATIONS_MAX: usize = 10_000;
/// How many elements of lists the operations of a patch can shift, by inserting or removing one before them.
pub(super) const SHIFTED_MAX: usize = 100_000_000;
/// How deeply values can be nested after an operation. No object needs a quarter of it.
pub(super) const DEPTH_MAX: usize = 64;

pub(super) fn apply(object: &mut Value, operations: &[Value]) -> Result<(), PatchError> {
    if OPERATIONS_MAX < operations.len() {
        return Err(PatchError::TooManyOperations(operations.len()));
    }
    let mut added = Budget::default();
    let mut shifted = 0;
    for (index, operation) in operations.iter().enumerate() {
        let text = |field: &str| operation.get(field).and_then(Value::as_str);
        let (op, from) = (text("op").unwrap_or_default(), text("from").unwrap_or_default());
        let path = text("path").ok_or(PatchError::NoPath { index })?;
        if matches!(op, "add" | "replace") && operation.get("value").is_none() {
            return Err(PatchError::NoValue { index });
        }
        let value = &operation["value"];
        let missing = |path: &str| PatchError::NoSuchPlace { index, path: path.to_owned() };
        // Returns a copy of the value, if it is allowed at the path. An object can be copied into itself again and again.
        let mut admit = |value: &Value| {
            added.add_value(value, Position::Element).map_err(|excess| PatchError::AddsTooMuch { index, excess })?;
            let is_too_deep = path.matches('/').count() + depth(value) > DEPTH_MAX;
            if is_too_deep { Err(PatchError::TooDeep { index }) } else { Ok(value.clone()) }
        };
        match op {
            "add" => add(object, path, admit(value)?, &mut shifted).ok_or_else(|| missing(path))?,
            "remove" => drop(remove(object, path, &mut shifted).ok_or_else(|| missing(path))?),
            "replace" => match object.pointer_mut(path) {
                Some(found) => *found = admit(value)?,
                // Unlike the standard, Kubernetes and Kustomize make a missing field of a map.
                None => match parent(object, path) {
                    Some((Value::Object(fields), name)) => drop(fields.insert(name, admit(value)?)),
                    _ => return Err(missing(path)),
                },
            },
            "move" => {
                let moved = admit(&remove(object, from, &mut shifted).ok_or_else(|| missing(from))?)?;
                add(object, path, moved, &mut shifted).ok_or_else(|| missing(path))?;
            }
            "copy" => {
                let copy = admit(object.pointer(from).ok_or_else(|| missing(from))?)?;
                add(object, path, copy, &mut shifted).ok_or_else(|| missing(path))?;
            }
            "test" if is_equal(object.pointer(path).unwrap_or(&Value::Null), value) => {}
            "test" => return Err(PatchError::TestFailed { index, path: path.to_owned() }),
            _ => return Err(PatchError::UnknownOperation { index, op: op.to_owned() }),
        }
        if shifted > SHIFTED_MAX {
            return Err(PatchError::ShiftsTooMuch { index });
        }
    }
    Ok(())
}

/// How many levels of lists and maps a value has.
fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// Whether two values are equal, as RFC 6902 defines it: 0 and 0.0 are.
fn is_equal(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Number(one), Value::Number(other)) => {
            // Large whole numbers differ where their nearest fractions do not.
            let are_whole = !one.is_f64() && !other.is_f64();
            one == other || !are_whole && one.as_f64() == other.as_f64()
        }
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| is_equal(one, other))
        }
        (Value::Object(one), Value::Object(other)) => {
            let has_equal =
                |(name, value): (&String, &Value)| other.get(name).is_some_and(|other| is_equal(value, other));
            one.len() == other.len() && one.iter().all(has_equal)
        }
        _ => one == other,
    }
}

/// The container of a place, and its name or number there.
fn parent<'a>(object: &'a mut Value, path: &str) -> Option<(&'a mut Value, String)> {
    let (parent, last) = path.rsplit_once('/')?;
    Some((object.pointer_mut(parent)?, last.replace("~1", "/").replace("~0", "~")))
}

fn add(object: &mut Value, path: &str, value: Value, shifted: &mut usize) -> Option<()> {
    if path.is_empty() {
        *object = value;
        return Some(());
    }
    match parent(object, path)? {
        (Value::Object(fields), name) => {
            fields.insert(name, value);
        }
        (Value::Array(items), name) if name == "-" => items.push(value),
        (Value::Array(items), name) => {
            let at = list_index(&name).filter(|at| *at <= items.len())?;
            *shifted += items.len() - at;
            items.insert(at, value);
        }
        _ => return None,
    }
    Some(())
}

/// A position in a list: digits without a sign, and without zeros before them.
fn list_index(name: &str) -> Option<usize> {
    let is_plain = name == "0" || name.starts_with(|char: char| matches!(char, '1'..='9'));
    name.parse().ok().filter(|_| is_plain)
}

fn remove(object: &mut Value, path: &str, shifted: &mut usize) -> Option<Value> {
    match parent(object, path)? {
        (Value::Object(fields), name) => fields.remove(&name),
        (Value::Array(items), name) => {
            let at = list_index(&name).filter(|at| *at < items.len())?;
            *shifted += items.len() - at - 1;
            Some(items.remove(at))
        }
        _ => None,
    }
}
