//! One line of a history, in the words of Jepsen.

use std::str::FromStr;

use serde::{Deserialize, Serialize};
use serde_json::Value;

/// What the operations of a history work on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Model {
    /// Values are added, and all of them are read.
    Set,
    /// Each key has one value, which is read, written, or compared and set.
    Register,
    /// Each key has a list. Transactions append to lists and read them.
    Append,
}

impl FromStr for Model {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "set" => Ok(Self::Set),
            "register" | "cas-register" => Ok(Self::Register),
            "append" | "list-append" => Ok(Self::Append),
            _ => Err(format!("there is no model `{text}`: expected set, register or append")),
        }
    }
}

/// The beginning of an operation, or its outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Invoke,
    Ok,
    /// It has certainly not happened.
    Fail,
    /// It may have happened, or may still happen.
    Info,
}

/// What an operation does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Function {
    Add,
    Read,
    Write,
    /// Compare and set.
    Cas,
    /// A transaction of appends and reads.
    Txn,
}

impl Function {
    /// Its name in a history.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Add => "add",
            Self::Read => "read",
            Self::Write => "write",
            Self::Cas => "cas",
            Self::Txn => "txn",
        }
    }
}

/// An operation begins or ends.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// It has one operation at a time.
    pub process: Value,
    #[serde(rename = "type")]
    pub kind: Kind,
    #[serde(rename = "f")]
    pub function: Function,
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub key: Value,
    #[serde(default)]
    pub value: Value,
    /// In nanoseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<u64>,
    /// On the first line of a read: it is one of those that look at all the data in the end.
    #[serde(rename = "final", alias = "final?", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_final: bool,
    /// A name for people, which several processes may share.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub client: Value,
    /// Why it was not acknowledged. On an acknowledged read: the error that was taken for an empty result.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub error: Value,
    /// On the line of the outcome: the name of the server that answered. Only a string is a name.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub server: Value,
    /// On the line of a failure: the role because of which the server refused. No checker uses it.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub role: Value,
}

impl Entry {
    /// An entry without a key, a time, or any of the optional fields.
    #[must_use]
    pub const fn new(process: Value, kind: Kind, function: Function, value: Value) -> Self {
        Self {
            process,
            kind,
            function,
            key: Value::Null,
            value,
            time: None,
            is_final: false,
            client: Value::Null,
            error: Value::Null,
            server: Value::Null,
            role: Value::Null,
        }
    }
}
