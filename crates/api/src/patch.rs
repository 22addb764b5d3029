//! Patches of objects in JSON: strategic merges, which treat lists as `kubectl apply` does, plain merges, and lists of
//! operations. The time for a patch grows with its length and that of the object, and so does the result.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

/// How many operations a patch can have; Kubernetes has the same limit.
const OPERATIONS_MAX: usize = 10_000;
/// How much memory the operations of a patch can copy and move: an object can be copied into itself again and again.
const COPIED_BYTES_MAX: usize = 32 << 20;
/// How deeply values can be nested after an operation. No object needs a quarter of it.
const DEPTH_MAX: usize = 64;

/// How a patch is meant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PatchKind {
    /// Maps are merged, and so are lists whose elements have a name of their own.
    #[default]
    Strategic,
    /// Maps are merged, lists are replaced (RFC 7386).
    Merge,
    /// A list of operations (RFC 6902).
    Operations,
}

/// A patch that cannot be applied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatchError {
    /// A list of operations is a list.
    #[error("invalid patch: expected a list of operations for the type json")]
    NotAList,
    /// An operation that there is not.
    #[error("operation {index}: invalid op {op:?}: expected add, remove, replace, move, copy or test")]
    UnknownOperation {
        /// Which of the list, from 0.
        index: usize,
        /// The name of the operation.
        op: String,
    },
    /// More operations than allowed.
    #[error("invalid patch: it has {0} operations, and at most {OPERATIONS_MAX} are allowed")]
    TooManyOperations(usize),
    /// The operations copy and move too much.
    #[error("operation {index}: the patch copies more than {} MiB", COPIED_BYTES_MAX >> 20)]
    CopiesTooMuch {
        /// Which of the list, from 0.
        index: usize,
    },
    /// The value would be nested too deeply.
    #[error("operation {index}: values would be nested more than {DEPTH_MAX} levels deep")]
    TooDeep {
        /// Which of the list, from 0.
        index: usize,
    },
    /// An operation without a place.
    #[error("operation {index}: `path` is missing")]
    NoPath {
        /// Which of the list, from 0.
        index: usize,
    },
    /// A place that the object does not have.
    #[error("operation {index}: path {path:?} not found in the object")]
    NoSuchPlace {
        /// Which of the list, from 0.
        index: usize,
        /// The place.
        path: String,
    },
    /// An unknown directive of a strategic patch.
    #[error("invalid patch: unknown directive {0:?}")]
    UnknownDirective(String),
    /// The value differs from the expected one.
    #[error("operation {index}: the test failed: {path:?} has another value")]
    TestFailed {
        /// Which of the list, from 0.
        index: usize,
        /// The place.
        path: String,
    },
}

/// The object after an apply. It gets the fields of the new manifest, loses those that only the last manifest had, and
/// keeps the fields that others have added.
#[must_use]
pub fn three_way(last: &Value, new: &Value, live: &Value) -> Value {
    let (Value::Object(wanted), Value::Object(there)) = (new, live) else { return new.clone() };
    let nothing = Value::Null;
    let mut merged = there.clone();
    let was_written = |name: &String| last.get(name).is_some();
    merged.retain(|name, _| wanted.contains_key(name) || !was_written(name));
    for (name, value) in wanted {
        let former = last.get(name).unwrap_or(&nothing);
        let value = match (value, there.get(name)) {
            (Value::Array(new), Some(Value::Array(live))) => three_way_list(name, former, new, live),
            (_, Some(live)) if leaves_former_type(name, value, live) => value.clone(),
            (_, Some(live)) => three_way(former, value, live),
            (_, None) => value.clone(),
        };
        merged.insert(name.clone(), value);
    }
    Value::Object(merged)
}

/// Whether the new value is an update strategy of another type: the other fields there belong to the former type, and are
/// refused beside the new one.
fn leaves_former_type(name: &str, new: &Value, live: &Value) -> bool {
    name == "updateStrategy" && matches!((new.get("type"), live.get("type")), (Some(new), Some(live)) if new != live)
}

/// A list whose elements have names is merged by these names, and finalizers by their texts. Any other list is replaced by
/// the new one.
fn three_way_list(name: &str, last: &Value, new: &[Value], live: &[Value]) -> Value {
    if name != FINALIZERS && !new.iter().chain(live).all(|element| merge_key(name, element).is_some()) {
        return Value::Array(new.to_vec());
    }
    let by_identity = |list: &'_ [Value]| {
        let mut found = BTreeMap::new();
        for (at, element) in list.iter().enumerate() {
            found.entry(identity(name, element)).or_insert(at);
        }
        found
    };
    let last = last.as_array().map(Vec::as_slice).unwrap_or_default();
    let (in_last, in_new, in_live) = (by_identity(last), by_identity(new), by_identity(live));
    let merged = new.iter().map(|element| {
        let identity = identity(name, element);
        let Some(there) = in_live.get(&identity) else { return element.clone() };
        let former = in_last.get(&identity).map_or(&Value::Null, |at| &last[*at]);
        let mut merged = three_way(former, element, &live[*there]);
        // A volume has one source, so that of others goes.
        if let Value::Object(fields) = &mut merged
            && name == "volumes"
        {
            fields.retain(|field, _| element.get(field).is_some());
        }
        merged
    });
    let is_others = |element: &&Value| {
        let identity = identity(name, element);
        !in_new.contains_key(&identity) && !in_last.contains_key(&identity)
    };
    Value::Array(merged.chain(live.iter().filter(is_others).cloned()).collect())
}

/// The list that is a set of words, as in Kubernetes: each program adds and removes its own.
const FINALIZERS: &str = "finalizers";
/// The directive of strategic patches that deletes or replaces an object or a list.
const DIRECTIVE: &str = "$patch";
/// The directive that lists the only fields which an object keeps.
const RETAIN: &str = "$retainKeys";
/// Begins the directive that removes words from the list of this name.
const DELETE_FROM: &str = "$deleteFromPrimitiveList/";
/// Begins the directive that sorts the list of this name.
const SET_ORDER: &str = "$setElementOrder/";

/// Applies a patch.
///
/// # Errors
/// The first operation that cannot be carried out, or a directive that is not known; then `object` is as it was.
pub fn patch(object: &mut Value, patch: &Value, kind: PatchKind) -> Result<(), PatchError> {
    match kind {
        PatchKind::Strategic => {
            check_directives(patch)?;
            merge(object, patch, true);
        }
        PatchKind::Merge => merge(object, patch, false),
        PatchKind::Operations => {
            let operations = patch.as_array().ok_or(PatchError::NotAList)?;
            if OPERATIONS_MAX < operations.len() {
                return Err(PatchError::TooManyOperations(operations.len()));
            }
            let mut changed = object.clone();
            operate(&mut changed, operations)?;
            *object = changed;
        }
    }
    Ok(())
}

/// Refuses a directive that `merge` would leave out.
fn check_directives(patch: &Value) -> Result<(), PatchError> {
    match patch {
        Value::Object(fields) => fields.iter().try_for_each(|(name, value)| {
            let is_known = [DIRECTIVE, RETAIN].contains(&name.as_str())
                || [DELETE_FROM, SET_ORDER].iter().any(|beginning| name.starts_with(beginning));
            match name.starts_with('$') && !is_known {
                true => Err(PatchError::UnknownDirective(name.clone())),
                false => check_directives(value),
            }
        }),
        Value::Array(items) => items.iter().try_for_each(check_directives),
        _ => Ok(()),
    }
}

fn merge(target: &mut Value, patch: &Value, is_strategic: bool) {
    let Value::Object(fields) = patch else {
        target.clone_from(patch);
        return;
    };
    if is_strategic && directive(patch) == Some("replace") {
        *target = Value::Object(without_directive(fields));
        return;
    }
    if !target.is_object() {
        *target = Value::Object(Map::new());
    }
    let Value::Object(target) = target else { return };
    for (name, value) in fields.iter().filter(|(name, _)| !is_strategic || !name.starts_with('$')) {
        let is_deleted = value.is_null() || is_strategic && directive(value) == Some("delete");
        match (target.get_mut(name), value) {
            _ if is_deleted => drop(target.remove(name)),
            (Some(Value::Array(list)), Value::Array(changes)) if is_strategic => merge_list(list, changes, name),
            (Some(known), _) if is_strategic && leaves_former_type(name, value, known) => {
                *known = Value::Null;
                merge(known, value, is_strategic);
            }
            (Some(known), _) => merge(known, value, is_strategic),
            (None, _) => {
                let mut made = Value::Null;
                merge(&mut made, &without_deletions(value), is_strategic);
                target.insert(name.clone(), made);
            }
        }
    }
    if is_strategic {
        direct(target, fields);
    }
}

/// Carries out the directives about the fields of an object, after they were merged.
fn direct(target: &mut Map<String, Value>, directives: &Map<String, Value>) {
    for (directive, value) in directives.iter().filter(|(name, _)| name.starts_with('$')) {
        let Some(values) = value.as_array() else { continue };
        if directive == RETAIN {
            let kept: BTreeSet<&str> = values.iter().filter_map(Value::as_str).collect();
            target.retain(|name, _| kept.contains(name.as_str()));
        } else if let Some(Value::Array(list)) =
            directive.strip_prefix(DELETE_FROM).and_then(|name| target.get_mut(name))
        {
            let deleted: BTreeSet<String> = values.iter().map(Value::to_string).collect();
            list.retain(|word| !deleted.contains(&word.to_string()));
        } else if let Some(name) = directive.strip_prefix(SET_ORDER)
            && let Some(Value::Array(list)) = target.get_mut(name)
        {
            // An element is named by its key alone. Those that are not named go to the end.
            let order: BTreeMap<_, _> = values.iter().map(|named| identity(name, named)).zip(0..).collect();
            list.sort_by_cached_key(|element| order.get(&identity(name, element)).copied().unwrap_or(usize::MAX));
        }
    }
}

fn directive(value: &Value) -> Option<&str> {
    value.get(DIRECTIVE).and_then(Value::as_str)
}

fn without_directive(fields: &Map<String, Value>) -> Map<String, Value> {
    fields.iter().filter(|(name, _)| *name != DIRECTIVE).map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Removes the markers of deletions from a new value, which has nothing to delete.
fn without_deletions(value: &Value) -> Value {
    match value {
        Value::Array(items) => {
            let kept = items.iter().filter(|item| directive(item).is_none());
            Value::Array(kept.map(without_deletions).collect())
        }
        other => other.clone(),
    }
}

/// The field that names an element of a list.
fn merge_key(list: &str, element: &Value) -> Option<&'static str> {
    let key = match list {
        "containers" | "initContainers" | "env" | "volumes" => "name",
        "volumeMounts" => "mountPath",
        "ports" if element.get("containerPort").is_some() => "containerPort",
        "ports" => "port",
        "conditions" => "type",
        "ownerReferences" => "uid",
        _ => return None,
    };
    element.get(key).is_some().then_some(key)
}

/// The name of an element in its list, with the field that has it; the whole element if there is none.
fn identity(list: &str, element: &Value) -> (&'static str, String) {
    match merge_key(list, element) {
        Some(key) => (key, element[key].to_string()),
        None => ("", element.to_string()),
    }
}

fn merge_list(list: &mut Vec<Value>, changes: &[Value], name: &str) {
    let is_replaced = changes.iter().any(|change| directive(change) == Some("replace"));
    let is_keyed = changes.iter().filter(|c| directive(c) != Some("replace")).all(|c| merge_key(name, c).is_some());
    // Finalizers are merged as a set, unless the patch replaces the list.
    if name == FINALIZERS && !is_replaced {
        let mut known: BTreeSet<String> = list.iter().map(Value::to_string).collect();
        list.extend(changes.iter().filter(|change| known.insert(change.to_string())).cloned());
        return;
    }
    if is_replaced || !is_keyed {
        *list = changes.iter().filter(|change| directive(change).is_none()).cloned().collect();
        return;
    }
    let mut merged: Vec<Option<Value>> = std::mem::take(list).into_iter().map(Some).collect();
    let mut places = BTreeMap::new();
    for (at, element) in merged.iter().flatten().enumerate() {
        places.entry(identity(name, element)).or_insert(at);
    }
    for change in changes {
        let identity = identity(name, change);
        let at = places.get(&identity).copied();
        match (at.and_then(|at| merged[at].as_mut()), directive(change)) {
            (_, Some("delete")) => {
                if let Some(at) = places.remove(&identity) {
                    merged[at] = None;
                }
            }
            (Some(element), _) => merge(element, change, true),
            (None, _) => {
                let mut made = Value::Null;
                merge(&mut made, &without_deletions(change), true);
                places.insert(identity, merged.len());
                merged.push(Some(made));
            }
        }
    }
    list.extend(merged.into_iter().flatten());
}

fn operate(object: &mut Value, operations: &[Value]) -> Result<(), PatchError> {
    let mut copied_bytes = 0;
    for (index, operation) in operations.iter().enumerate() {
        let text = |field: &str| operation.get(field).and_then(Value::as_str);
        let (op, from) = (text("op").unwrap_or_default(), text("from").unwrap_or_default());
        let path = text("path").ok_or(PatchError::NoPath { index })?;
        let value = || operation.get("value").cloned().unwrap_or_default();
        let missing = |path: &str| PatchError::NoSuchPlace { index, path: path.to_owned() };
        // Returns the value if it is allowed at the path.
        let check_depth = |value: Value| {
            let is_too_deep = DEPTH_MAX < path.matches('/').count() + size_of_value(&value).depth;
            if is_too_deep { Err(PatchError::TooDeep { index }) } else { Ok(value) }
        };
        let mut count_copy = |value: &Value| {
            copied_bytes += size_of_value(value).bytes;
            if COPIED_BYTES_MAX < copied_bytes { Err(PatchError::CopiesTooMuch { index }) } else { Ok(()) }
        };
        match op {
            "add" => add(object, path, check_depth(value())?).ok_or_else(|| missing(path))?,
            "remove" => drop(remove(object, path).ok_or_else(|| missing(path))?),
            "replace" => *object.pointer_mut(path).ok_or_else(|| missing(path))? = check_depth(value())?,
            "move" => {
                let moved = remove(object, from).ok_or_else(|| missing(from))?;
                count_copy(&moved)?;
                add(object, path, check_depth(moved)?).ok_or_else(|| missing(path))?;
            }
            "copy" => {
                let found = object.pointer(from).ok_or_else(|| missing(from))?;
                count_copy(found)?;
                let copied = check_depth(found.clone())?;
                add(object, path, copied).ok_or_else(|| missing(path))?;
            }
            "test" if object.pointer(path).is_some_and(|found| is_equal(found, &value())) => {}
            "test" => return Err(PatchError::TestFailed { index, path: path.to_owned() }),
            _ => return Err(PatchError::UnknownOperation { index, op: op.to_owned() }),
        }
    }
    Ok(())
}

/// How large a value is.
#[derive(Clone, Copy, Debug, Default)]
struct Size {
    /// About as many as it takes in memory.
    bytes: usize,
    /// How many levels of lists and maps there are.
    depth: usize,
}

/// The memory of six fields of a map, without their texts.
const MAP_BYTES: usize = 640;

fn size_of_value(value: &Value) -> Size {
    let around =
        |outer: Size, inner: Size| Size { bytes: outer.bytes + inner.bytes, depth: outer.depth.max(inner.depth + 1) };
    let own = |bytes: usize, depth| Size { bytes: bytes + size_of::<Value>(), depth };
    match value {
        Value::Array(items) => items.iter().map(size_of_value).fold(own(0, 1), around),
        Value::Object(fields) => {
            let names: usize = fields.keys().map(String::len).sum();
            let map = own(names + MAP_BYTES * fields.len().div_ceil(6), 1);
            fields.values().map(size_of_value).fold(map, around)
        }
        Value::String(text) => own(text.len(), 0),
        Value::Null | Value::Bool(_) | Value::Number(_) => own(0, 0),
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

fn add(object: &mut Value, path: &str, value: Value) -> Option<()> {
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

fn remove(object: &mut Value, path: &str) -> Option<Value> {
    match parent(object, path)? {
        (Value::Object(fields), name) => fields.remove(&name),
        (Value::Array(items), name) => {
            let at = list_index(&name).filter(|at| *at < items.len())?;
            Some(items.remove(at))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[track_caller]
    fn assert_patched(kind: PatchKind, object: &Value, change: &Value, expected: &Value) {
        let mut patched = object.clone();
        patch(&mut patched, change, kind).unwrap();
        assert_eq!(&patched, expected, "{change}");
    }

    #[test]
    fn finalizers_are_a_set_of_words_that_null_empties() {
        let object = json!({"metadata": {"finalizers": ["a.b/one"]}});
        let both = json!({"metadata": {"finalizers": ["a.b/one", "a.b/two"]}});
        let change = json!({"metadata": {"finalizers": ["a.b/two"]}});
        assert_patched(PatchKind::Strategic, &object, &change, &both);
        assert_patched(PatchKind::Merge, &object, &change, &change);
        let none = json!({"metadata": {"finalizers": null}});
        assert_patched(PatchKind::Strategic, &both, &none, &json!({"metadata": {}}));
    }

    #[test]
    fn maps_are_merged_and_null_deletes() {
        let object = json!({"a": {"b": 1, "c": 2}, "l": [1, 2]});
        let change = json!({"a": {"b": null, "d": 3}, "l": [9]});
        for kind in [PatchKind::Merge, PatchKind::Strategic] {
            assert_patched(kind, &object, &change, &json!({"a": {"c": 2, "d": 3}, "l": [9]}));
        }
    }

    #[test]
    fn lists_whose_elements_have_names_are_merged_by_them() {
        let object =
            json!({"containers": [{"name": "a", "image": "x", "ports": [{"containerPort": 80}]}, {"name": "b"}]});
        let table = [
            (
                json!({"containers": [{"name": "a", "image": "y"}]}),
                json!({"containers": [{"name": "a", "image": "y", "ports": [{"containerPort": 80}]}, {"name": "b"}]}),
            ),
            (
                json!({"containers": [{"name": "b", "$patch": "delete"}, {"name": "c"}]}),
                json!({"containers": [{"name": "a", "image": "x", "ports": [{"containerPort": 80}]}, {"name": "c"}]}),
            ),
            (json!({"containers": [{"name": "z"}, {"$patch": "replace"}]}), json!({"containers": [{"name": "z"}]})),
            (
                json!({"containers": [{"name": "a", "ports": [{"containerPort": 81}]}]}),
                json!({"containers": [
                    {"name": "a", "image": "x", "ports": [{"containerPort": 80}, {"containerPort": 81}]}, {"name": "b"}]}),
            ),
        ];
        for (change, expected) in table {
            assert_patched(PatchKind::Strategic, &object, &change, &expected);
        }
        let change = json!({"containers": [{"name": "z"}]});
        assert_patched(PatchKind::Merge, &object, &change, &change);
    }

    #[test]
    fn an_apply_keeps_what_others_added_and_drops_what_is_not_written_any_more() {
        let last =
            json!({"labels": {"a": "1", "b": "1"}, "containers": [{"name": "x", "args": ["-v"]}, {"name": "old"}]});
        let new = json!({"labels": {"a": "2"}, "containers": [{"name": "x", "image": "i"}], "list": [3]});
        let live = json!({"labels": {"a": "1", "b": "1", "c": "1"}, "paused": true, "list": [1, 2],
            "containers": [{"name": "side"}, {"name": "x", "args": ["-v"], "env": [{"name": "E"}]}, {"name": "old"}]});
        let expected = json!({"labels": {"a": "2", "c": "1"}, "paused": true, "list": [3],
            "containers": [{"name": "x", "image": "i", "env": [{"name": "E"}]}, {"name": "side"}]});
        assert_eq!(three_way(&last, &new, &live), expected);
        let [last, new, live] = [json!(["a/old", "a/b"]), json!(["a/b", "a/new"]), json!(["a/old", "x/others", "a/b"])]
            .map(|words| json!({"finalizers": words}));
        assert_eq!(three_way(&last, &new, &live), json!({"finalizers": ["a/b", "a/new", "x/others"]}));
    }

    #[test]
    fn an_apply_leaves_nothing_of_another_source_or_strategy() {
        let written =
            json!({"volumes": [{"name": "v", "configMap": {"name": "x"}}], "updateStrategy": {"type": "OnDelete"}});
        let live = json!({"volumes": [{"name": "v", "emptyDir": {}}, {"name": "w", "emptyDir": {}}],
            "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}});
        let expected = json!({"volumes": [{"name": "v", "configMap": {"name": "x"}}, {"name": "w", "emptyDir": {}}],
            "updateStrategy": {"type": "OnDelete"}});
        assert_eq!(three_way(&written, &written, &live), expected);
        let change = json!({"updateStrategy": {"type": "OnDelete", "rollingUpdate": null}});
        let mut patched = live.clone();
        patch(&mut patched, &change, PatchKind::Strategic).unwrap();
        assert_eq!(patched["updateStrategy"], expected["updateStrategy"]);
        // What others set of the same strategy stays.
        let written = json!({"updateStrategy": {"type": "RollingUpdate"}});
        assert_eq!(three_way(&written, &written, &live)["updateStrategy"], live["updateStrategy"]);
    }

    #[test]
    fn directives_are_carried_out_or_refused() {
        let object = json!({"finalizers": ["a.b/one", "a.b/two"], "env": [{"name": "A"}, {"name": "B"}, {"name": "C"}],
            "volumes": [{"name": "v", "emptyDir": {}}]});
        let change = json!({"$deleteFromPrimitiveList/finalizers": ["a.b/one"],
            "$setElementOrder/env": [{"name": "C"}, {"name": "A"}],
            "volumes": [{"$retainKeys": ["name", "configMap"], "name": "v", "configMap": {"name": "x"}}]});
        let expected = json!({"finalizers": ["a.b/two"], "env": [{"name": "C"}, {"name": "A"}, {"name": "B"}],
            "volumes": [{"name": "v", "configMap": {"name": "x"}}]});
        assert_patched(PatchKind::Strategic, &object, &change, &expected);
        let unknown = json!({"volumes": [{"name": "v", "$merge": true}]});
        let refused = patch(&mut object.clone(), &unknown, PatchKind::Strategic).unwrap_err();
        assert_eq!(refused, PatchError::UnknownDirective("$merge".to_owned()));
    }

    #[test]
    fn numbers_are_equal_in_any_form() {
        let test = |there: Value, value: Value| {
            let operations = json!([{"op": "test", "path": "/n", "value": value}]);
            patch(&mut json!({"n": there}), &operations, PatchKind::Operations).is_ok()
        };
        assert!(test(json!(0), json!(0.0)) && test(json!([{"a": 1.0}]), json!([{"a": 1}])));
        assert!(!test(json!(0), json!(0.5)) && !test(json!(0), json!("0")) && !test(json!([1]), json!([1, 2])));
        assert!(!test(json!(9_007_199_254_740_993_u64), json!(9_007_199_254_740_992_u64)));
    }

    /// Each operation copies the object into itself, which doubles it or makes it deeper.
    #[test]
    fn a_patch_that_makes_the_object_grow_without_end_is_refused() {
        let object = json!({"data": {"a": "b".repeat(100)}});
        let copies = |path: fn(usize) -> String| {
            let copy = |n| json!({"op": "copy", "from": "", "path": path(n)});
            patch(&mut object.clone(), &(0..60).map(copy).collect::<Value>(), PatchKind::Operations)
        };
        let doubled = copies(|n| format!("/data/a{n}"));
        assert!(matches!(doubled, Err(PatchError::CopiesTooMuch { .. })), "{doubled:?}");
        assert_eq!(copies(|_| "/data/a".to_owned()), Err(PatchError::TooDeep { index: 31 }));
        let many = vec![json!({"op": "test", "path": "/data/a", "value": 1}); OPERATIONS_MAX + 1];
        let refused = patch(&mut object.clone(), &many.into(), PatchKind::Operations);
        assert_eq!(refused, Err(PatchError::TooManyOperations(OPERATIONS_MAX + 1)));
    }

    #[test]
    fn places_are_written_as_the_standard_says() {
        let object = json!({"l": [1, 2]});
        for path in ["/l/01", "/l/+1", "/l/3", "l/0", "/l/-1"] {
            let change = json!([{"op": "add", "path": path, "value": 9}]);
            let refused = patch(&mut object.clone(), &change, PatchKind::Operations);
            assert_eq!(refused, Err(PatchError::NoSuchPlace { index: 0, path: path.to_owned() }));
        }
        let whole = json!([{"op": "add", "path": "", "value": {"l": []}}]);
        assert_patched(PatchKind::Operations, &object, &whole, &json!({"l": []}));
        let without = json!([{"op": "replace", "value": 1}]);
        let refused = patch(&mut object.clone(), &without, PatchKind::Operations);
        assert_eq!(refused, Err(PatchError::NoPath { index: 0 }));
    }

    #[test]
    fn operations_are_carried_out_together_or_not_at_all() {
        let object = json!({"spec": {"replicas": 3, "list": ["a", "b"]}});
        let change = json!([
            {"op": "test", "path": "/spec/replicas", "value": 3},
            {"op": "replace", "path": "/spec/replicas", "value": 5},
            {"op": "add", "path": "/spec/list/1", "value": "x"},
            {"op": "add", "path": "/spec/list/-", "value": "y"},
            {"op": "remove", "path": "/spec/list/0"},
            {"op": "copy", "from": "/spec/replicas", "path": "/spec/a~1b"},
            {"op": "move", "from": "/spec/replicas", "path": "/n"},
        ]);
        let expected = json!({"spec": {"list": ["x", "b", "y"], "a/b": 5}, "n": 5});
        assert_patched(PatchKind::Operations, &object, &change, &expected);
        let mut untouched = object.clone();
        let failing = json!([{"op": "remove", "path": "/spec/replicas"}, {"op": "remove", "path": "/nowhere"}]);
        let error = patch(&mut untouched, &failing, PatchKind::Operations).unwrap_err();
        assert_eq!(
            (error.to_string().as_str(), untouched),
            ("operation 1: path \"/nowhere\" not found in the object", object)
        );
    }
}
