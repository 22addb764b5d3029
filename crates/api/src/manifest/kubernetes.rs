//! Warnings about manifests that Holdfast applies and Kubernetes would refuse. The judges are the table of types and the
//! validation of the Kubernetes API.

use schema::validation::{self, Cause};
use schema::{Message, defaults};
use serde_json::Value;

use super::node::{self, Node, Place};
use super::object::Object;
use crate::kinds::Verb;
use crate::text::{quoted, shown};

const BEGINNING: &str = "Kubernetes would refuse this";

/// A field that Kubernetes would refuse, and the warning.
pub(super) struct Objection {
    pub(super) path: String,
    pub(super) sentence: String,
}

impl Objection {
    fn new(path: String, why: &str) -> Self {
        Self { sentence: format!("{BEGINNING}: {path}: {why}"), path }
    }

    fn of_cause(cause: Cause) -> Self {
        Self::new(cause.field, &cause.message)
    }
}

/// The objections to a manifest in `source`, of which Holdfast has read `object`. There are none if Holdfast refuses it, too.
pub(super) fn objections(manifest: &Node, source: &str, object: &Object) -> Vec<Objection> {
    let Some(message) = type_of(object) else { return Vec::new() };
    let mut manifest = manifest.clone();
    read_words_as_flags(&mut manifest, message, source);
    let mut written = super::value::to_json(&manifest, &mut Vec::new());
    if let Value::Object(fields) = &mut written {
        // An apply ignores the status, and that of an exported object has fields that Kubernetes lacks.
        fields.remove("status");
    }
    let objections: Vec<_> = match schema::normalize(&mut written, message) {
        // As in Kubernetes, the first value of a wrong type ends the check.
        Err(mismatch) => vec![Objection::new(mismatch.path, &mismatch.message)],
        Ok(unknown) => {
            defaults::fill(&mut written);
            let unknown = unknown.into_iter().map(|path| Objection::new(shown(&path).to_string(), "unknown field"));
            unknown.chain(validation::check(&written, None).into_iter().map(Objection::of_cause)).collect()
        }
    };
    if objections.is_empty() || !crate::convert::findings(object).is_empty() { Vec::new() } else { objections }
}

/// The warnings for a change from `before` to `after` that Kubernetes does not allow. Both objects come from a server.
#[must_use]
pub fn objections_to_change(before: &Object, after: &Object) -> Vec<String> {
    let Some(message) = type_of(after) else { return Vec::new() };
    let kind = after.kind().kind;
    let object_name = after.name();
    let normalized = |object: &Object| {
        let mut json = serde_json::to_value(object).expect("invariant: every message can be written as JSON");
        schema::conform(&mut json, message);
        schema::normalize(&mut json, message).ok()?;
        defaults::fill(&mut json);
        Some(json)
    };
    let (Some(before), Some(after)) = (normalized(before), normalized(after)) else { return Vec::new() };
    // The manifest has had its warnings for these.
    let of_values = validation::check(&after, None);
    let causes = validation::check(&after, Some(&before)).into_iter().filter(|cause| !of_values.contains(cause));
    causes.map(|cause| format!("{} {}: {}", kind, quoted(object_name), Objection::of_cause(cause).sentence)).collect()
}

/// The type of an object that can be applied as a message.
fn type_of(object: &Object) -> Option<&'static Message> {
    let row = object.resource();
    if row.supports(Verb::Apply) { Message::find(&row.api_version, &row.kind) } else { None }
}

/// kubectl reads YAML 1.1, in which `yes` and `off` without quotes are flags.
fn read_words_as_flags(node: &mut Node, message: &Message, source: &str) {
    match &mut node.value {
        node::Value::List(items) => {
            for item in items {
                read_words_as_flags(item, message, source);
            }
        }
        node::Value::Map(entries) => {
            for (key, field) in entries {
                let name = key.as_key();
                if let Some(child) = message.child(&name) {
                    read_words_as_flags(field, child, source);
                } else if let node::Value::Text(word) = &field.value
                    && message.is_flag(&name)
                    && let Some(flag) = super::reader::flag_of_word(word)
                    && !is_quoted(source, field.place)
                {
                    field.value = node::Value::Bool(flag);
                }
            }
        }
        _ => {}
    }
}

fn is_quoted(source: &str, place: Place) -> bool {
    let index = |number: u64| usize::try_from(number.saturating_sub(1)).unwrap_or(usize::MAX);
    let first = source.lines().nth(index(place.line)).and_then(|line| line.chars().nth(index(place.column)));
    matches!(first, Some('"' | '\''))
}
