//! A value that was removed from a Secret is not served from an earlier revision. The client gets 410, and lists again.

use api::{ApiError, reason};
use domain::State;
use domain::config::ConfigKind;
use domain::id::Revision;
use domain::record::{Record, Value};

/// Refuses a record of an earlier revision, if it has a value that its Secret no longer has. Annotations count, because
/// `kubectl apply` copies the whole manifest into one.
pub(crate) fn check_not_withdrawn(present: &State, record: &Record, asked: Revision) -> Result<(), ApiError> {
    let Value::Config(ConfigKind::Secret, former) = &record.value else { return Ok(()) };
    let secret = present.configs.get(&(ConfigKind::Secret, record.key.clone()));
    let has_values = former
        .spec
        .data
        .iter()
        .all(|(key, value)| secret.is_some_and(|secret| secret.spec.data.get(key) == Some(value)));
    let has_annotations = former
        .meta
        .annotations
        .iter()
        .all(|(key, text)| secret.is_some_and(|secret| secret.meta.annotations.get(key) == Some(text)));
    if has_values && has_annotations {
        return Ok(());
    }
    // Clients know this error by its first words.
    let text =
        format!("too old resource version: {asked}: a Secret has changed since, and its former values are not served");
    Err(ApiError::new(reason::COMPACTED, text))
}
