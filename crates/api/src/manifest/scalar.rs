//! The types that kubectl gives to the scalars of YAML. They are those of YAML 1.1, without numbers in base 60 and without times.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::Dialect;
use super::node::Value;
use crate::text::quoted;

/// The value of a scalar without quotes and without a tag.
pub(super) fn plain(text: &str, dialect: Dialect) -> Value {
    match (text, dialect) {
        ("" | "~" | "null" | "Null" | "NULL", _) => Value::Null,
        ("true" | "True" | "TRUE", _) | ("y" | "Y" | "yes" | "Yes" | "YES" | "on" | "On" | "ON", Dialect::Kubectl) => {
            Value::Bool(true)
        }
        ("false" | "False" | "FALSE", _)
        | ("n" | "N" | "no" | "No" | "NO" | "off" | "Off" | "OFF", Dialect::Kubectl) => Value::Bool(false),
        (".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF", _) => Value::Float(f64::INFINITY),
        ("-.inf" | "-.Inf" | "-.INF", _) => Value::Float(f64::NEG_INFINITY),
        (".nan" | ".NaN" | ".NAN", _) => Value::Float(f64::NAN),
        _ => number(text).unwrap_or_else(|| Value::Text(text.to_owned())),
    }
}

/// The value of a scalar with a tag such as `!!int`, of which `tag` is the name. Unknown tags make a string.
pub(super) fn tagged(text: &str, tag: &str, dialect: Dialect) -> Result<Value, String> {
    match (tag, plain(text, dialect)) {
        ("null", value @ Value::Null)
        | ("bool", value @ Value::Bool(_))
        | ("int" | "float", value @ Value::Integer(_))
        | ("float", value @ Value::Float(_)) => Ok(value),
        ("null" | "bool" | "int" | "float", _) => Err(format!("{} does not fit its tag !!{tag}", quoted(text))),
        ("binary", _) => {
            let bytes = BASE64_STANDARD.decode(text.replace(['\n', '\r'], ""));
            let bytes = bytes.map_err(|_| "the value with !!binary is not Base64")?;
            Ok(Value::Text(String::from_utf8(bytes).map_err(|_| "the value with !!binary is not UTF-8")?))
        }
        _ => Ok(Value::Text(text.to_owned())),
    }
}

fn number(text: &str) -> Option<Value> {
    let is_between_digits = |(at, _): (usize, &str)| {
        text[..at].ends_with(|char: char| char.is_ascii_digit())
            && text[at + 1..].starts_with(|char: char| char.is_ascii_digit())
    };
    match text.bytes().next()? {
        b'0'..=b'9' | b'+' | b'-' => {}
        b'.' if text.match_indices('_').all(is_between_digits) => {}
        _ => return None,
    }
    let text = text.replace('_', "");
    let float = || text.parse().ok().filter(|number: &f64| number.is_finite()).map(Value::Float);
    integer(&text).map(Value::Integer).or_else(float)
}

/// An integer of 64 bits, with or without a sign. `0644` is octal.
fn integer(text: &str) -> Option<i128> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (radix, digits) = match unsigned.as_bytes() {
        [b'0', b'x' | b'X', ..] => (16, &unsigned[2..]),
        [b'0', b'o' | b'O', ..] => (8, &unsigned[2..]),
        [b'0', b'b' | b'B', ..] => (2, &unsigned[2..]),
        [b'0', ..] => (8, unsigned),
        _ => (10, unsigned),
    };
    // kubectl takes `0b-1` for -1.
    if digits.starts_with(['+', '-']) && !text.starts_with("0b") {
        return None;
    }
    let magnitude = i128::from_str_radix(digits, radix).ok()?;
    let number = if text.starts_with('-') { -magnitude } else { magnitude };
    (i128::from(i64::MIN)..=i128::from(u64::MAX)).contains(&number).then_some(number)
}

/// The name of the field that a key gives, if it gives one.
pub(super) fn name(key: &Value) -> Option<String> {
    match key {
        Value::Text(text) => Some(text.clone()),
        Value::Bool(flag) => Some(flag.to_string()),
        Value::Integer(number) => i64::try_from(*number).ok().map(|number| number.to_string()),
        Value::Float(number) => Some(name_of_float(*number as f32)),
        Value::Null | Value::List(_) | Value::Map(_) => None,
    }
}

/// The number as Go prints it with `%g`.
fn name_of_float(number: f32) -> String {
    let scientific = format!("{number:e}");
    match scientific.split_once('e').and_then(|(digits, exponent)| Some((digits, exponent.parse::<i32>().ok()?))) {
        Some((_, -4..6)) => number.to_string(),
        Some((digits, exponent)) => format!("{digits}e{exponent:+03}"),
        None => scientific.to_lowercase().replace("inf", ".inf").replace("nan", ".nan"),
    }
}
