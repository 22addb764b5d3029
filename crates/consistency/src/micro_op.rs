//! The parts of a transaction, which Jepsen calls micro-operations.

use serde_json::Value;

use crate::reading::Symbol;

const EXPECTED: &str = r#"expected a list of ["append", KEY, VALUE] and ["r", KEY, LIST]"#;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum MicroOp {
    Append {
        key: Symbol,
        value: Symbol,
    },
    /// The list has a meaning only if the transaction was acknowledged.
    Read {
        key: Symbol,
        list: Vec<Symbol>,
    },
}

impl MicroOp {
    pub(crate) const fn key(&self) -> Symbol {
        match self {
            Self::Append { key, .. } | Self::Read { key, .. } => *key,
        }
    }
}

/// Parses the `value` of an entry. `symbol` gives each key and value its number.
pub(crate) fn parse(
    transaction: &Value,
    mut symbol: impl FnMut(&Value) -> Result<Symbol, &'static str>,
) -> Result<Vec<MicroOp>, &'static str> {
    let parse_one = |part: &Value| {
        let (name, key, value) = match part.as_array().map(Vec::as_slice) {
            Some([name, key, value]) => (name, key, value),
            // Some tools leave the null out.
            Some([name, key]) => (name, key, &Value::Null),
            _ => return Err(EXPECTED),
        };
        let key = symbol(key)?;
        match (name.as_str(), value) {
            (Some("append"), value) if !value.is_null() => Ok(MicroOp::Append { key, value: symbol(value)? }),
            (Some("r"), Value::Null) => Ok(MicroOp::Read { key, list: Vec::new() }),
            (Some("r"), Value::Array(list)) => {
                Ok(MicroOp::Read { key, list: list.iter().map(&mut symbol).collect::<Result<_, _>>()? })
            }
            _ => Err(EXPECTED),
        }
    };
    transaction.as_array().ok_or(EXPECTED)?.iter().map(parse_one).collect()
}

/// Whether two transactions differ only in the results of their reads.
pub(crate) fn is_same_request(left: &[MicroOp], right: &[MicroOp]) -> bool {
    left.len() == right.len()
        && left.iter().zip(right).all(|pair| match pair {
            (MicroOp::Read { key: left, .. }, MicroOp::Read { key: right, .. }) => left == right,
            (left, right) => left == right,
        })
}
