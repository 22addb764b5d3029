//! Holds messages and manifests to the types and the validation of the Kubernetes API.

use domain::driver::DRIVER_DIR;
use schema::validation::{self, Cause};
use schema::{Message, Mismatch, defaults};
use serde_json::{Value, json};

use super::Object;
use super::node::Node;
use crate::convert::FieldError;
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

/// The rules of Kubernetes that the values of a message break. The faults of `stored`, which it is to replace, are left out.
#[must_use]
pub fn broken_rules(object: &Object, stored: Option<&Object>) -> Vec<FieldError> {
    let Some(message) = type_of(object) else { return Vec::new() };
    let mut json = match normalized(object, message) {
        Ok(json) => without_status(json),
        Err(mismatch) => return vec![FieldError { path: mismatch.path, rule: mismatch.message }],
    };
    let former = stored.and_then(|stored| normalized(stored, message).ok());
    if let Some(former) = &former {
        defaults::after_update(&mut json, former);
    }
    let causes = validation::check_values(&json, former.as_ref());
    causes.into_iter().map(|cause| FieldError { path: cause.field, rule: cause.message }).collect()
}

/// A message as the Kubernetes API would have read it, with its defaults.
fn normalized(object: &Object, message: &'static Message) -> Result<Value, Mismatch> {
    let mut json =
        serde_json::to_value(object).expect("invariant: a message that was converted can be written as JSON");
    // A client need not name the type of a message.
    json["kind"] = object.resource().kind.as_ref().into();
    json["apiVersion"] = object.resource().api_version.as_ref().into();
    schema::conform(&mut json, message);
    fill_own_defaults(&mut json, object);
    schema::normalize(&mut json, message)?;
    defaults::fill(&mut json);
    Ok(json)
}

/// Fills in the defaults that messages have, and Kubernetes lacks.
fn fill_own_defaults(json: &mut Value, object: &Object) {
    if let Some(bound) = json.pointer_mut("/spec/updateStrategy/rollingUpdate/maxUnavailable")
        && *bound == ""
    {
        *bound = 1.into();
    }
    // The driver `dir` is the source of a volume that names none. A message also shows it beside a source that is only kept.
    if let (Object::PersistentVolume(_), Some(Value::Object(spec))) = (object, json.get_mut("spec")) {
        if !spec.keys().any(|field| field != "csi" && validation::is_volume_source(field)) {
            spec.entry("csi").or_insert_with(|| json!({"driver": DRIVER_DIR, "volumeHandle": object.name()}));
        } else if spec.get("csi").is_some_and(|csi| csi["driver"] == DRIVER_DIR) {
            spec.remove("csi");
        }
    }
}

/// The objections to the text of a manifest, such as a port number in quotes, which its message `object` no longer shows. There are
/// none if a server would refuse that message.
///
/// # Errors
/// The first value of a wrong type. As in Kubernetes, it ends the check.
pub(super) fn objections(manifest: &Node, object: &Object) -> Result<Vec<Objection>, Mismatch> {
    let Some(message) = type_of(object) else { return Ok(Vec::new()) };
    let mut written = without_status(super::value::to_json(manifest, &mut Vec::new()));
    let objections = schema::normalize(&mut written, message).map(|unknown| {
        defaults::fill(&mut written);
        let unknown = unknown.into_iter().map(|path| Objection::new(shown(&path).to_string(), "unknown field"));
        unknown.chain(validation::check(&written, None).into_iter().map(Objection::of_cause)).collect()
    });
    if objections.as_ref().is_ok_and(Vec::is_empty) || crate::convert::findings(object).is_empty() {
        objections
    } else {
        Ok(Vec::new())
    }
}

/// Checks the types of the kept fields of a message, which can hold any JSON.
///
/// # Errors
/// The first value of a wrong type.
pub fn check_kept_types(object: &Object) -> Result<(), Mismatch> {
    let Some(message) = type_of(object).filter(|_| crate::kept::has_kept_fields(object)) else { return Ok(()) };
    // The conversions refuse a kept field that is not JSON.
    let Ok(json) = serde_json::to_value(object) else { return Ok(()) };
    schema::normalize(&mut without_status(json), message).map(drop)
}

/// An apply ignores the status, and that of an exported object has fields that Kubernetes lacks.
fn without_status(mut object: Value) -> Value {
    if let Value::Object(fields) = &mut object {
        fields.remove("status");
    }
    object
}

/// The warnings for a change from `before` to `after` that Kubernetes does not allow. Both objects come from a server.
#[must_use]
pub fn objections_to_change(before: &Object, after: &Object) -> Vec<String> {
    let Some(message) = type_of(after).filter(|_| before != after) else { return Vec::new() };
    let kind = after.kind().kind;
    let object_name = after.name();
    let (Ok(before), Ok(after)) = (normalized(before, message), normalized(after, message)) else { return Vec::new() };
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
