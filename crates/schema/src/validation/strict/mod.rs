//! The further rules of each kind. They run after the basic ones, and do not repeat them.
//!
//! Stored objects may break these rules, so no other code can rely on them. To keep such an object editable, a fault quotes only
//! the value that causes it: see `Report::excuse`.

pub(crate) mod admission;
mod annotations;
pub(crate) mod cluster;
mod container;
mod devices;
mod downward;
pub(crate) mod event;
pub(crate) mod limits;
pub(crate) mod network;
mod placement;
pub(crate) mod pod;
mod resources;
mod security;
pub(crate) mod service;
mod sources;
pub(crate) mod storage;
#[cfg(test)]
mod tests;
mod volume;
mod windows;
pub(crate) mod workload;

use super::field::Field;
use super::syntax::{QUALIFIED, Syntax};

const CONDITION_REASON: Syntax = Syntax {
    accepts: |text| {
        text.starts_with(|first: char| first.is_ascii_alphabetic())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_,:".contains(&byte))
            && !text.ends_with([',', ':'])
    },
    rule: "must be letters, digits, '_' and inner ',' or ':', with a letter first",
};

pub(super) fn check_metadata(metadata: &Field<'_>) {
    for owner in metadata.at("ownerReferences").items_without_index() {
        for name in ["kind", "name", "uid"].into_iter().filter(|name| owner.value[name] == "") {
            owner.at(name).invalid("must not be empty");
        }
    }
}

/// Checks the conditions of a kind that uses the common type `Condition`.
pub(crate) fn check_standard_conditions(object: &Field<'_>) {
    const STATES: &[&str] = &["False", "True", "Unknown"];
    for condition in object.at("status").at("conditions").items() {
        condition.at("type").is(QUALIFIED);
        if !STATES.contains(&condition.at("status").text()) {
            condition.at("status").unsupported(STATES);
        }
        condition.at("observedGeneration").at_least(0);
        condition.at("lastTransitionTime").require();
        condition.at("reason").require_as(CONDITION_REASON);
        check_length(&condition.at("reason"), 1 << 10);
        check_length(&condition.at("message"), 32 << 10);
    }
}

/// Reports a long text with the reason `FieldValueTooLong`.
fn check_length(text: &Field<'_>, bytes_max: usize) {
    if text.text().len() > bytes_max {
        text.too_long(&format!("must have at most {bytes_max} bytes"));
    }
}

/// Whether an object is being created. The server gives it a uid afterwards.
fn is_creation(object: &Field<'_>) -> bool {
    !object.at("metadata").has("uid")
}
