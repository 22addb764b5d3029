//! Checks values without fields, and gives them their one spelling.

use crate::quantity;
use crate::table::Type;
use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use jiff::Timestamp;
use serde_json::{Map, Value};

/// Like Go, this accepts unused bits that are not zero.
const BASE64: GeneralPurpose =
    GeneralPurpose::new(&STANDARD, GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true));
/// The time that Go encodes as null: the beginning of the year 1.
const ZERO_TIME: Timestamp = Timestamp::constant(-62_135_596_800, 0);

/// Respells a value that is not null. The error is a description of the values that the type allows.
pub(crate) fn normalize(value: &mut Value, kind: Type) -> Result<(), &'static str> {
    *value = match kind {
        Type::Any | Type::Message(_) | Type::SchemaOr(_) => return Ok(()),
        Type::Float if !value.is_number() => return Err("a number"),
        Type::Float | Type::Json => {
            respell_numbers(value);
            return Ok(());
        }
        Type::Empty => value.as_object().map(|_| Map::new()).ok_or("an object")?.into(),
        Type::Text | Type::IntOrText if value.is_string() => return Ok(()),
        Type::Text => return Err("a string"),
        Type::Flag => value.as_bool().ok_or("true or false")?.into(),
        Type::Int32 => int32(value).ok_or("an integer of 32 bits")?.into(),
        Type::Int64 => int64(value).ok_or("an integer of 64 bits")?.into(),
        Type::IntOrText => int32(value).ok_or("a string or an integer of 32 bits")?.into(),
        Type::Bytes => bytes(value).ok_or("a string in base64")?.into(),
        Type::Time => time(value, 0).ok_or("a time such as 2024-05-01T12:00:00Z")?,
        Type::MicroTime => time(value, 6).ok_or("a time such as 2024-05-01T12:00:00.000000Z")?,
        Type::Quantity => amount(value).ok_or("a quantity such as 500m or 2Gi")?.into(),
    };
    Ok(())
}

/// Turns numbers such as 3.0 into integers, at any depth.
pub(crate) fn respell_numbers(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(respell_numbers),
        Value::Object(fields) => fields.values_mut().for_each(respell_numbers),
        _ => {
            if let Some(whole) = int64(value) {
                *value = whole.into();
            }
        }
    }
}

pub(crate) fn int64(value: &Value) -> Option<i64> {
    let is_integer = |number: &f64| number.fract() == 0.0 && number.abs() < i64::MAX as f64;
    value.as_i64().or_else(|| value.as_f64().filter(is_integer).map(|number| number as i64))
}

fn int32(value: &Value) -> Option<i32> {
    int64(value)?.try_into().ok()
}

pub(crate) fn bytes(value: &Value) -> Option<String> {
    Some(BASE64.encode(BASE64.decode(value.as_str()?.replace(['\r', '\n'], "")).ok()?))
}

fn amount(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => quantity::canonical(text),
        Value::Number(number) => {
            quantity::canonical(&int64(value).map_or_else(|| number.to_string(), |whole| whole.to_string()))
        }
        _ => None,
    }
}

/// A time in UTC with so many digits of a second. If that is not 0, the text must have as many.
pub(crate) fn time(value: &Value, digits: usize) -> Option<Value> {
    let text = value.as_str()?;
    // The parser accepts more forms than RFC 3339 has.
    let form: Vec<u8> = text.bytes().map(|byte| if byte.is_ascii_digit() { b'0' } else { byte }).collect();
    let rest = form.strip_prefix(b"0000-00-00T00:00:00")?;
    let fraction = ["Z", "+00:00", "-00:00"].iter().find_map(|zone| rest.strip_suffix(zone.as_bytes()))?;
    let given = if fraction.is_empty() { fraction } else { fraction.strip_prefix(b".")? };
    if given.iter().any(|byte| *byte != b'0') || digits != 0 && given.len() != digits {
        return None;
    }
    let time: Timestamp = text.parse().ok()?;
    Some(if time == ZERO_TIME { Value::Null } else { format!("{time:.digits$}").into() })
}
