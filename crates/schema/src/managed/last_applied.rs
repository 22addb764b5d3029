//! The annotation of `kubectl apply`, for objects that move between client-side and server-side apply.

use super::compare::{Changes, applied_fields};
use super::node::Node;
use super::set::FieldSet;
use crate::size::{Budget, parse_json};
use serde_json::Value;

/// The only manager that reads and writes the annotation.
pub(super) const MANAGER: &str = "kubectl";
const ANNOTATION: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// How large the annotations of an object can be together.
const ANNOTATIONS_BYTES_MAX: usize = 256 << 10;

/// The fields that still have the values of the last client-side apply.
pub(super) fn unchanged_fields(live: &Value, node: Node<'_>, api_version: &str) -> Option<FieldSet> {
    let last = parse_json(live["metadata"]["annotations"][ANNOTATION].as_str()?.as_bytes()).ok()?;
    if last["apiVersion"] != api_version || node.count_paths(&last, &mut Budget::default()).is_err() {
        return None;
    }
    let mut fields = applied_fields(&last, node).ok()?;
    fields.remove(&Changes::between(&last, live, node).all());
    Some(fields)
}

/// Writes `applied` into the annotation if the object has one, so that a later client-side apply removes the right fields.
pub(super) fn refresh(object: &mut Value, applied: &Value) {
    let Some(annotations) = annotations_of(object) else { return };
    if annotations.get(ANNOTATION).is_none_or(|last| last == "") {
        return;
    }
    let mut applied = applied.clone();
    annotations_of(&mut applied).map(|own| own.remove(ANNOTATION));
    // These are Go's escapes. With another spelling, a client-side apply of the same manifest would be a change.
    let escape = |text: String, char: char| text.replace(char, &format!("\\u{:04x}", u32::from(char)));
    let text = ['<', '>', '&', '\u{2028}', '\u{2029}'].into_iter().fold(format!("{applied}\n"), escape);
    annotations.insert(ANNOTATION.to_owned(), text.into());
    let bytes: usize = annotations.iter().map(|(key, value)| key.len() + value.as_str().map_or(0, str::len)).sum();
    if bytes > ANNOTATIONS_BYTES_MAX {
        annotations.remove(ANNOTATION);
    }
}

fn annotations_of(object: &mut Value) -> Option<&mut serde_json::Map<String, Value>> {
    object.pointer_mut("/metadata/annotations")?.as_object_mut()
}
