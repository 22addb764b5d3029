//! The requests of a client. Keys and values are numbers, and a padding has letters, so statements can contain them without escaping.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::Data;
use crate::error::{Error, Result};

/// The most steps of a transaction.
const STEPS_MAX: usize = 100;

#[derive(Debug)]
pub(crate) enum Request {
    /// It needs no connection, and tells that the program has started.
    Ping,
    Prepare,
    Status,
    /// The primary's settings of durability and replication.
    Durability,
    Operation(Operation),
}

/// A request that becomes part of the history.
#[derive(Debug)]
pub(crate) enum Operation {
    Add { value: u64, padding: String },
    ReadSet,
    Read { key: u64 },
    Write { key: u64, value: u64 },
    Cas { key: u64, old: u64, new: u64 },
    Transaction(Vec<Step>),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    Append { key: u64, value: u64 },
    Read { key: u64 },
}

#[derive(Deserialize)]
struct Line {
    f: String,
    #[serde(default)]
    key: Value,
    #[serde(default)]
    value: Value,
    #[serde(default)]
    padding: String,
}

impl Request {
    pub(crate) fn parse(line: &str, data: Data) -> Result<Self> {
        let Line { f, key, value, padding } = serde_json::from_str(line).map_err(Error::failed)?;
        let operation = match (f.as_str(), data) {
            ("ping", _) => return Ok(Self::Ping),
            ("prepare", _) => return Ok(Self::Prepare),
            ("status", _) => return Ok(Self::Status),
            ("durability", _) => return Ok(Self::Durability),
            ("add", _) if !padding.bytes().all(|byte| byte.is_ascii_alphabetic()) => {
                return Err(Error::failed("expected only letters as the padding"));
            }
            ("add", Data::Set) => Operation::Add { value: field(value)?, padding },
            ("read", Data::Set) => Operation::ReadSet,
            ("read", Data::Register) => Operation::Read { key: field(key)? },
            ("write", Data::Register) => Operation::Write { key: field(key)?, value: field(value)? },
            ("cas", Data::Register) => {
                let (old, new) = field(value)?;
                Operation::Cas { key: field(key)?, old, new }
            }
            ("txn", Data::Lists) => Operation::Transaction(parse_steps(value)?),
            _ => return Err(Error::failed(format!("this kind of data has no operation {f:?}"))),
        };
        Ok(Self::Operation(operation))
    }
}

impl Operation {
    pub(crate) fn is_read_only(&self) -> bool {
        match self {
            Self::ReadSet | Self::Read { .. } => true,
            Self::Add { .. } | Self::Write { .. } | Self::Cas { .. } => false,
            Self::Transaction(steps) => steps.iter().all(|step| matches!(step, Step::Read { .. })),
        }
    }
}

fn parse_steps(value: Value) -> Result<Vec<Step>> {
    let steps: Vec<(String, u64, Value)> = field(value)?;
    if steps.len() > STEPS_MAX {
        return Err(Error::failed(format!("a transaction has at most {STEPS_MAX} steps")));
    }
    steps
        .into_iter()
        .map(|(function, key, value)| match function.as_str() {
            "append" => Ok(Step::Append { key, value: field(value)? }),
            "r" => Ok(Step::Read { key }),
            _ => Err(Error::failed(format!("unknown step {function:?}: expected append or r"))),
        })
        .collect()
}

fn field<T: DeserializeOwned>(value: Value) -> Result<T> {
    serde_json::from_value(value).map_err(Error::failed)
}
