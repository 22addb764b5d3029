//! Gives a value the form that Kubernetes stores.
use crate::Message;
use serde_json::Value;

/// A value that does not fit its type.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{path}: {message}")]
pub struct Mismatch {
    pub path: String,
    pub message: String,
}

pub fn normalize(_value: &mut Value, _message: &Message) -> Result<Vec<String>, Mismatch> {
    Ok(Vec::new())
}

pub fn check(_value: &Value, _message: &Message) -> Result<Vec<String>, Mismatch> {
    Ok(Vec::new())
}
