//! An entry as other tools write it, and the defaults for the fields that they leave out.

use serde::Deserialize;
use serde_json::Value;

use crate::entry::{Entry, Function, Model};

/// The fields of an [`Entry`] before they are checked. Entries about faults, and those of other models, may have any values.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Record {
    pub(super) process: Value,
    #[serde(rename = "type")]
    kind: Value,
    #[serde(rename = "f")]
    pub(super) function: Value,
    key: Value,
    pub(super) value: Value,
    time: Value,
    #[serde(rename = "final", alias = "final?")]
    is_final: Value,
    client: Value,
    error: Value,
    server: Value,
    role: Value,
}

impl Record {
    pub(super) fn into_entry(self, model: Model) -> Result<Entry, String> {
        let kind = required("type", &self.kind)?;
        let function = match &self.function {
            Value::Null if model == Model::Append => Function::Txn,
            name => required("f", name)?,
        };
        // Jepsen writes -1 for an operation without a time.
        let time = if self.time.is_null() || self.time == -1 {
            None
        } else {
            Some(self.time.as_u64().ok_or("time: expected a whole number of nanoseconds")?)
        };
        let is_final = !self.is_final.is_null() && self.is_final.as_bool().ok_or("final: expected true or false")?;
        let process = if self.process.is_null() { Value::from("unnamed") } else { self.process };
        Ok(Entry {
            process,
            kind,
            function,
            key: self.key,
            value: self.value,
            time,
            is_final,
            client: self.client,
            error: self.error,
            server: self.server,
            role: self.role,
        })
    }
}

fn required<'a, T: Deserialize<'a>>(field: &str, value: &'a Value) -> Result<T, String> {
    if value.is_null() {
        return Err(format!("missing field `{field}`"));
    }
    T::deserialize(value).map_err(|error| error.to_string())
}
