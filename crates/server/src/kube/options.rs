//! The options of writes and deletions.

use super::failure::Failure;
use super::query::Query;
use domain::extra::Propagation;
use hyper::HeaderMap;
use hyper::header::USER_AGENT;
use resources::write::{Cause, Deletion, Refusal, Subject, UnknownFields};
use serde_json::{Value, json};

/// The length of the name of a field manager.
const MANAGER_CHARS_MAX: usize = 128;

/// An option has a value that is refused. `kind` is that of the options, such as `CreateOptions`.
pub(super) fn refuse(kind: &str, reason: &'static str, field: &str, message: &str) -> Failure {
    refuse_all(kind, reason, &[(field, message)])
}

/// The same for several options, each with its message.
pub(super) fn refuse_all(kind: &str, reason: &'static str, fields: &[(&str, &str)]) -> Failure {
    let cause =
        |(field, message): &(&str, &str)| Cause { reason, field: (*field).to_owned(), message: (*message).to_owned() };
    let subject = Subject { group: "meta.k8s.io".to_owned(), kind: kind.to_owned(), name: String::new() };
    Refusal::invalid(subject, fields.iter().map(cause).collect()).into()
}

fn is_dry_run<'a>(kind: &str, values: impl Iterator<Item = &'a str>) -> Result<bool, Failure> {
    let values: Vec<&str> = values.collect();
    if values.iter().any(|value| *value != "All") {
        return Err(refuse(kind, "FieldValueNotSupported", "dryRun", "the only value is All"));
    }
    Ok(!values.is_empty())
}

/// The options of a create, an update or a patch.
#[derive(Debug)]
pub(super) struct WriteOptions {
    pub(super) is_dry_run: bool,
    pub(super) manager: String,
    pub(super) unknown_fields: UnknownFields,
}

impl WriteOptions {
    pub(super) fn of(kind: &str, query: &Query, headers: &HeaderMap) -> Result<Self, Failure> {
        let unknown_fields = match query.text("fieldValidation") {
            "" | "Warn" => UnknownFields::Warn,
            "Ignore" => UnknownFields::Ignore,
            "Strict" => UnknownFields::Strict,
            _ => {
                return Err(refuse(
                    kind,
                    "FieldValueNotSupported",
                    "fieldValidation",
                    "must be Ignore, Warn or Strict",
                ));
            }
        };
        let manager = match query.text("fieldManager") {
            "" => {
                let agent = headers.get(USER_AGENT).and_then(|agent| agent.to_str().ok()).unwrap_or_default();
                let program = agent.split('/').next().filter(|program| !program.is_empty()).unwrap_or("unknown");
                program.chars().take(MANAGER_CHARS_MAX).collect()
            }
            name if name.chars().count() <= MANAGER_CHARS_MAX && !name.contains(char::is_control) => name.to_owned(),
            _ => {
                return Err(refuse(
                    kind,
                    "FieldValueInvalid",
                    "fieldManager",
                    &format!("may have {MANAGER_CHARS_MAX} printable characters"),
                ));
            }
        };
        Ok(Self { is_dry_run: is_dry_run(kind, query.all("dryRun"))?, manager, unknown_fields })
    }
}

/// The options of a deletion.
#[derive(Clone, Debug)]
pub(super) struct DeleteOptions {
    pub(super) is_dry_run: bool,
    pub(super) deletion: Deletion,
    /// Whether they say `orphanDependents: false`, which changes the code of the answer.
    pub(super) is_old_cascade: bool,
}

impl DeleteOptions {
    /// As in Kubernetes, a body replaces the query. But a dry run counts in both places.
    pub(super) fn of(query: &Query, body: Option<Value>) -> Result<Self, Failure> {
        const KIND: &str = "DeleteOptions";
        let mut given = match body {
            Some(body) => body,
            None => {
                json!({"gracePeriodSeconds": query.number("gracePeriodSeconds")?, "orphanDependents": query.choice("orphanDependents"),
                "propagationPolicy": query.all("propagationPolicy").next()})
            }
        };
        let message = schema::Message::find("v1", KIND).expect("invariant: the table has it");
        schema::normalize(&mut given, message)
            .map_err(|why| Failure::bad_request(format!("these are no {KIND}: {why}")))?;
        let propagation = match (given["propagationPolicy"].as_str(), given["orphanDependents"].as_bool()) {
            (None, None) => Propagation::Unsaid,
            (Some("Background"), None) | (None, Some(false)) => Propagation::Background,
            (Some("Foreground"), None) => Propagation::Foreground,
            (Some("Orphan"), None) | (None, Some(true)) => Propagation::Orphan,
            (Some(_), Some(_)) => {
                return Err(refuse(
                    KIND,
                    "FieldValueInvalid",
                    "propagationPolicy",
                    "cannot be combined with orphanDependents",
                ));
            }
            (Some(_), None) => {
                return Err(refuse(
                    KIND,
                    "FieldValueNotSupported",
                    "propagationPolicy",
                    "must be Background, Foreground or Orphan",
                ));
            }
        };
        // Only an explicit 0 is a force-delete. Kubernetes reads a negative time as 1 s.
        let seconds = given["gracePeriodSeconds"].as_i64().map(|seconds| u64::try_from(seconds).unwrap_or(1));
        let [uid, version] =
            ["uid", "resourceVersion"].map(|field| given["preconditions"][field].as_str().map(str::to_owned));
        let in_body = given["dryRun"].as_array().into_iter().flatten().filter_map(Value::as_str);
        Ok(Self {
            is_dry_run: is_dry_run(KIND, in_body.chain(query.all("dryRun")))?,
            deletion: Deletion {
                propagation,
                grace_ms: seconds.map(|seconds| seconds.saturating_mul(1000)),
                force: seconds == Some(0),
                uid,
                version,
            },
            is_old_cascade: given["orphanDependents"] == false,
        })
    }
}
