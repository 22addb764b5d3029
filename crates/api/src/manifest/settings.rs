//! Files that people write and that hold no objects: scenarios, options, catalogues and rules. Their mistakes are explained as
//! those of manifests are.

use std::io::{self, Read};

use serde::de::DeserializeOwned;
use serde_saphyr::Error;

use super::known::closest;
use super::mend::is_blank_of_web_pages;
use super::node::{Node, Place, Value, cause};
use super::reader::Finding;
use super::{decode, syntax};
use crate::text::shown;

/// Reads a text in any encoding of manifests.
///
/// # Errors
/// It cannot be read, is in another encoding, or is longer than `mebibytes_max`.
pub fn read_text(source: impl Read, mebibytes_max: u64) -> io::Result<String> {
    let mut bytes = Vec::new();
    if mebibytes_max << 20 < source.take((mebibytes_max << 20) + 1).read_to_end(&mut bytes)? as u64 {
        return Err(io::Error::new(
            io::ErrorKind::FileTooLarge,
            format!("the file is larger than {mebibytes_max} MiB"),
        ));
    }
    decode(bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Reads one document of YAML.
///
/// # Errors
/// The first mistake, with its line.
pub fn parse_as<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    serde_saphyr::from_str_with_options(text, serde_saphyr::options! { with_snippet: false }).map_err(|error| {
        explain(text, &error).map_or_else(|| error.to_string(), |(line, cause)| format!("line {line}: {cause}"))
    })
}

/// The line and the cause of an error of the parser, if more is known about them than the parser says.
#[must_use]
pub fn explain(text: &str, error: &Error) -> Option<(u64, String)> {
    let found =
        syntax::damage_by_copying(text).or_else(|| reworded(error)).or_else(|| misplaced_blank(text)).or_else(|| {
            syntax::split(text).into_iter().find_map(|chunk| {
                let (nodes, findings) = syntax::read(&chunk.text);
                let line = error.location()?.line().saturating_sub(chunk.lines_before);
                let is_null = matches!(error.without_snippet(), Error::NullIntoString { .. });
                let empty = || nodes.iter().filter(|_| is_null).find_map(|node| last_empty_key(node, line));
                let empty =
                    || empty().map(|key| Finding::at(key.place, format!("`{}` has no value", shown(&key.as_key()))));
                let mut found = findings.into_iter().next().or_else(empty)?;
                found.place.line += chunk.lines_before;
                Some(found)
            })
        });
    let found = found.or_else(|| wrong_type(error))?;
    Some((found.place.line, found.message))
}

/// The mistakes for which the parser has no advice, or advice for programmers.
fn reworded(error: &Error) -> Option<Finding> {
    let message = match error.without_snippet() {
        Error::MultipleDocuments { .. } => "another document begins here, and the file can have only one".to_owned(),
        Error::DuplicateMappingKey { key: Some(key), .. } => format!("duplicate field `{}`", shown(key)),
        Error::SerdeUnknownField { field, expected, .. } if !field.contains(is_blank_of_web_pages) => {
            match closest(field, expected.iter().copied()) {
                Some(meant) => format!("unknown field `{}`, did you mean `{meant}`?", shown(field)),
                None => format!("unknown field `{}`, expected one of {}", shown(field), expected.join(", ")),
            }
        }
        _ => return None,
    };
    Some(Finding::at(error.location()?.into(), message))
}

/// The mistakes that the parser describes by the types of Rust.
fn wrong_type(error: &Error) -> Option<Finding> {
    let expected = match cause(error) {
        Error::InvalidScalar { ty: expected, .. } | Error::Unexpected { expected, .. } => {
            in_plain_words(expected).to_owned()
        }
        Error::SerdeInvalidType { expected, .. } | Error::SerdeInvalidValue { expected, .. } => {
            in_plain_words(expected).to_owned()
        }
        Error::SerdeUnknownVariant { variant, expected, .. } => {
            format!("one of {}, not `{}`", expected.join(", "), shown(variant))
        }
        Error::ExternallyTaggedEnumExpectedScalarOrMapping { .. } => "a word".to_owned(),
        Error::NullIntoString { .. } => "a text; `null` and `~` are texts only in quotes".to_owned(),
        _ => return None,
    };
    Some(Finding::at(error.location()?.into(), format!("expected {expected}")))
}

fn in_plain_words(expected: &str) -> &str {
    match expected {
        "u8" => "a whole number from 0 to 255",
        "u16" => "a whole number from 0 to 65535",
        "u32" => "a whole number from 0 to 4294967295",
        "u64" | "usize" => "a whole number that is not negative",
        "a nonzero u32" => "a whole number above 0",
        "i32" | "i64" => "a whole number",
        "boolean" => "true or false",
        "string scalar" => "a text",
        "sequence start" => "a list",
        "mapping start" => "a map",
        _ if expected.starts_with("struct ") => "a map",
        other => other,
    }
}

/// A no-break space in the indentation of a line, or after its first colon. The parser takes it for a part of a word.
fn misplaced_blank(text: &str) -> Option<Finding> {
    let is_damaged = |line: &str| {
        line.trim_start_matches([' ', '-']).starts_with(is_blank_of_web_pages)
            || line.split_once(':').is_some_and(|(_, value)| value.starts_with(is_blank_of_web_pages))
    };
    let (_, line) = text.lines().zip(1..).find(|(line, _)| syntax::says_something(line) && is_damaged(line))?;
    Some(Finding::at(Place { line, column: 1 }, syntax::NO_BREAK_SPACE.to_owned()))
}

/// The last key without a value, up to a line.
fn last_empty_key(node: &Node, line: u64) -> Option<&Node> {
    match &node.value {
        Value::List(items) => items.iter().rev().find_map(|item| last_empty_key(item, line)),
        Value::Map(entries) => {
            let mut before = entries.iter().rev().filter(|(key, _)| key.place.line <= line);
            before.find_map(|(key, value)| if value.is_null() { Some(key) } else { last_empty_key(value, line) })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn mistakes_are_explained_as_in_manifests() {
        for (text, expected) in [
            ("a:\n\u{a0} b: c\n", "line 2: the line has a no-break space"),
            ("```yaml\na: {b: c}\n```\n", "line 1: the line is the fence"),
            ("# note\n---\na:\n  b:\n  c: d\n", "line 4: `b` has no value"),
            ("a:\n\tb: c\n", "line 2: the line is indented with a tab"),
            ("a: [b]\n", "line 1: expected a map"),
            ("a: {}\na: {}\n", "line 2: duplicate field `a`"),
            ("a: {}\n---\nb: {}\n", "the file can have only one"),
        ] {
            let error = parse_as::<BTreeMap<String, BTreeMap<String, String>>>(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn a_misspelt_field_is_named_with_the_right_one() {
        #[derive(Debug, serde::Deserialize)]
        #[serde(deny_unknown_fields)]
        struct Settings {
            #[serde(rename = "about")]
            _about: String,
        }
        let error = parse_as::<Settings>("about: |\n  a:\u{a0}b\nabuot: x\n").unwrap_err();
        assert_eq!(error, "line 3: unknown field `abuot`, did you mean `about`?");
    }

    #[test]
    fn a_text_has_a_limit_and_any_encoding_of_manifests() {
        assert_eq!(read_text(&b"\xff\xfea\0\r\0\n\0"[..], 1).unwrap(), "a\n");
        assert_eq!(read_text(io::repeat(b'a'), 1).unwrap_err().to_string(), "the file is larger than 1 MiB");
    }
}
