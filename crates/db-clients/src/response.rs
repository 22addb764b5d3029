//! The responses of a client, and the values in them.

use serde::Serialize;
use serde_json::{Value, json};

use crate::error::{Error, ErrorKind, Result};
use crate::request::Step;

/// A line of the output.
#[derive(Debug, Serialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub(crate) enum Response {
    Ok {
        #[serde(skip_serializing_if = "Value::is_null")]
        value: Value,
    },
    Fail {
        error: String,
    },
    Info {
        error: String,
    },
}

/// The version and the role of a server.
#[derive(Debug)]
pub(crate) struct Status {
    pub(crate) version: String,
    pub(crate) primary: bool,
    /// Whether the transactions of this connection are read-only by default.
    pub(crate) read_only: bool,
}

impl Response {
    /// Removes the password from errors, because a server may repeat its input.
    pub(crate) fn new(result: Result<Value>, password: Option<&str>) -> Self {
        let redact = |message: String| match password {
            None | Some("") => message,
            Some(password) => message.replace(password, "***"),
        };
        match result {
            Ok(value) => Self::Ok { value },
            Err(Error { kind: ErrorKind::Unknown, message }) => Self::Info { error: redact(message) },
            Err(Error { message, .. }) => Self::Fail { error: redact(message) },
        }
    }
}

/// A value that was read. It stays text unless it is exactly a number as clients write it, so that damage is visible.
pub(crate) fn stored_value(text: &str) -> Value {
    match text.parse::<u64>() {
        Ok(number) if number.to_string() == text => number.into(),
        _ => text.into(),
    }
}

/// A step of an acknowledged transaction. `list` is the result of a read.
pub(crate) fn completed_step(step: Step, list: &Value) -> Value {
    match step {
        Step::Append { key, value } => json!(["append", key, value]),
        Step::Read { key } => json!(["r", key, list]),
    }
}
