//! Files that people write and that hold no objects: scenarios, options, catalogues and rules. Their mistakes are explained as
//! those of manifests are.

use std::io::{self, Read};

use serde::de::DeserializeOwned;
use serde_path_to_error::{Segment, Track};
use serde_saphyr::Error;
use serde_saphyr::budget::BudgetBreach;

use super::known::closest;
use super::mend::is_blank_of_web_pages;
use super::node::{Node, Place, Value};
use super::reader::Finding;
use super::{Allowance, Dialect, decode, syntax};
use crate::text::shown;

/// How much text can come from the aliases of a file. Each word of a command takes about 300 bytes of memory.
const ALIASED_MIB_MAX: usize = 4;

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
    decode(&bytes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}

/// Valid values for the fields of a file, which errors show. A field is written as its path, in which `*` stands for any name or
/// index: `("steps.*.at", "5s")`. The first entry that matches counts, and the empty path stands for the whole file.
pub type Examples = [(&'static str, &'static str)];

/// Reads one document of YAML.
///
/// # Errors
/// The first mistake, with its line and its field.
pub fn parse_as<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    parse_with_examples(text, &[])
}

/// Reads one document of YAML.
///
/// # Errors
/// The first mistake, with its line, its field, and the example for that field or for the nearest one around it.
pub fn parse_with_examples<T: DeserializeOwned>(text: &str, examples: &Examples) -> Result<T, String> {
    let mut track = Track::new();
    let mut options = serde_saphyr::options! { with_snippet: false, coerce_quoted_scalars: true };
    // An escape such as \L is shorter than the character that it stands for.
    options.budget = serde_saphyr::budget! { max_total_scalar_bytes: text.len() * 3 / 2 + (ALIASED_MIB_MAX << 20) };
    let parsed = serde_saphyr::with_deserializer_from_str_with_options(text, options, |yaml| {
        T::deserialize(serde_path_to_error::Deserializer::new(yaml, &mut track))
    });
    parsed.map_err(|error| describe(text, &error, track.path().iter().collect(), examples))
}

/// Reads a file that [`parse_as`] has accepted again, with the values that kubectl would give to the manifests in it.
///
/// # Errors
/// The first value that kubectl refuses, or the limit that the file exceeds, with the line.
pub fn parse_as_kubectl(text: &str) -> Result<serde_json::Value, String> {
    let node = super::yaml::read(text, Dialect::Kubectl, &mut Allowance::default());
    let node = node.map_err(|error| format!("line {}: {}", error.place.line, error.problem))?;
    serde_json::to_value(&node).map_err(|error| error.to_string())
}

/// The line and the cause of an error of the parser, if more is known about them than the parser says.
#[must_use]
pub fn explain(text: &str, error: &Error) -> Option<(u64, String)> {
    let (_, found) = find_mistake(text, error)?;
    Some((found.place.line, found.message))
}

/// The error for a field that is none of the `expected` ones.
#[must_use]
pub fn unknown_field(field: &str, expected: &[&str]) -> String {
    match closest(field, expected.iter().copied()) {
        Some(meant) => format!("unknown field `{}`, did you mean `{meant}`?", shown(field)),
        None => format!("unknown field `{}`, expected one of {}", shown(field), expected.join(", ")),
    }
}

/// The part of a file that has a mistake.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Syntax,
    /// The name of a field.
    Key,
    Value,
}

fn describe(text: &str, error: &Error, mut path: Vec<&Segment>, examples: &Examples) -> String {
    let Some((part, Finding { place, message, .. })) = find_mistake(text, error) else { return error.to_string() };
    match part {
        Part::Syntax => path.clear(),
        Part::Key => drop(path.pop()),
        Part::Value => {}
    }
    // `Spanned` puts the item of a list into a field `value`, which the file does not have.
    path.dedup_by(|next, previous| {
        matches!((&**previous, &**next), (Segment::Seq { .. }, Segment::Map { key }) if key == "value")
    });
    let mut described = format!("line {}", place.line);
    for segment in &path {
        match segment {
            Segment::Seq { index } if described.contains(':') => described += &format!("[{index}]"),
            Segment::Seq { index } => described += &format!(": [{index}]"),
            Segment::Map { key } | Segment::Enum { variant: key } => described += &format!(": {}", shown(key)),
            Segment::Unknown => {}
        }
    }
    match example_for(&path, examples) {
        Some(example) if part == Part::Value => format!("{described}: {message}, as in `{example}`"),
        _ => format!("{described}: {message}"),
    }
}

/// The example for a field with its name, or else that for the nearest field around it.
fn example_for(path: &[&Segment], examples: &Examples) -> Option<String> {
    let fits =
        |(name, segment): (&str, &&Segment)| name == "*" || matches!(segment, Segment::Map { key } if key == name);
    (0..=path.len()).rev().find_map(|len| {
        let (_, value) = examples.iter().find(|(field, _)| {
            field.split_terminator('.').count() == len && field.split_terminator('.').zip(path).all(fits)
        })?;
        Some(match path[..len].last() {
            Some(Segment::Map { key }) => format!("{}: {value}", shown(key)),
            _ => (*value).to_owned(),
        })
    })
}

fn find_mistake(text: &str, error: &Error) -> Option<(Part, Finding)> {
    let of_syntax = |found| (Part::Syntax, found);
    let found = syntax::damage_by_copying(text).map(of_syntax).or_else(|| reworded(error));
    let found = found.or_else(|| misplaced_blank(text).map(of_syntax)).or_else(|| {
        syntax::split(text).find_map(|chunk| {
            let (nodes, findings) = syntax::read(&chunk.text, Dialect::Kubectl, &mut Allowance::default());
            let line = error.location()?.line().saturating_sub(chunk.lines_before);
            let is_null = matches!(error.without_snippet(), Error::NullIntoString { .. });
            let empty = || {
                let key = nodes.iter().filter(|_| is_null).find_map(|node| last_empty_key(node, line))?;
                let message = format!("`{}` has no value: expected a text", shown(&key.as_key()));
                Some((Part::Value, Finding::at(key.place, message)))
            };
            let (part, mut found) = findings.into_iter().next().map(of_syntax).or_else(empty)?;
            found.place.line += chunk.lines_before;
            Some((part, found))
        })
    });
    found.or_else(|| Some((Part::Value, wrong_value(error)?)))
}

/// An error without the aliases through which it has occurred.
fn cause(error: &Error) -> &Error {
    match error.without_snippet() {
        Error::AliasError { error, .. } => cause(error),
        error => error,
    }
}

/// The mistakes for which the parser has no advice, or advice for programmers.
fn reworded(error: &Error) -> Option<(Part, Finding)> {
    let (part, message) = match cause(error) {
        Error::MultipleDocuments { .. } => {
            (Part::Syntax, "another document begins here, and the file can have only one".to_owned())
        }
        Error::Budget { breach: BudgetBreach::ScalarBytes { .. }, .. } => {
            (Part::Syntax, format!("the aliases (*NAME) can expand to more than {ALIASED_MIB_MAX} MiB"))
        }
        Error::Budget { breach: BudgetBreach::Nodes { nodes }, .. } => {
            (Part::Syntax, format!("the file has more than {} values: its aliases may repeat too much text", nodes - 1))
        }
        Error::DuplicateMappingKey { key: Some(key), .. } => (Part::Key, format!("duplicate field `{}`", shown(key))),
        Error::SerdeUnknownField { field, expected, .. } if !field.contains(is_blank_of_web_pages) => {
            (Part::Key, unknown_field(field, expected))
        }
        _ => return None,
    };
    Some((part, Finding::at(error.location()?.into(), message)))
}

/// The mistakes in a value. The parser describes most of them by the types of Rust.
fn wrong_value(error: &Error) -> Option<Finding> {
    let message = match cause(error) {
        Error::InvalidScalar { ty: expected, .. } | Error::Unexpected { expected, .. } => {
            format!("expected {}", in_plain_words(expected))
        }
        Error::SerdeInvalidType { expected, .. } | Error::SerdeInvalidValue { expected, .. } => {
            format!("expected {}", in_plain_words(expected))
        }
        Error::SerdeUnknownVariant { variant, expected, .. } => {
            format!("expected one of {}, not `{}`", expected.join(", "), shown(variant))
        }
        Error::ExternallyTaggedEnumExpectedScalarOrMapping { .. } => "expected a word".to_owned(),
        Error::NullIntoString { .. } => "`null` and `~` are texts only in quotes: expected a text".to_owned(),
        Error::SerdeMissingField { field, .. } => format!("missing field `{field}`"),
        Error::Eof { .. } => "the file is empty: expected fields".to_owned(),
        Error::Message { msg, .. } if msg == "JSON number out of range" => {
            "expected a number of at most 64 bits, or a text in quotes".to_owned()
        }
        Error::Message { msg, .. } => msg.clone(),
        _ => return None,
    };
    Some(Finding::at(error.location()?.into(), message))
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
            ("# note\n---\na:\n  b:\n  c: d\n", "line 4: a: b: `b` has no value"),
            ("a:\n\tb: c\n", "line 2: the line is indented with a tab"),
            ("a: [b]\n", "line 1: a: expected a map"),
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
    fn a_wrong_value_is_named_with_its_path_and_the_nearest_example() {
        type File = BTreeMap<String, Vec<serde_saphyr::Spanned<BTreeMap<String, u8>>>>;
        let examples = [("", "a: []"), ("a", "[{b: 1}]"), ("*.*.c", "2")];
        for (text, expected) in [
            ("x", "line 1: expected a map, as in `a: []`"),
            ("a: x", "line 1: a: expected a list, as in `a: [{b: 1}]`"),
            ("a:\n- {}\n- x", "line 3: a[1]: expected a map, as in `a: [{b: 1}]`"),
            ("z: [{c: x}]", "line 1: z[0]: c: expected a whole number from 0 to 255, as in `c: 2`"),
            ("a: [{b: 1, b: 2}]", "line 1: a[0]: duplicate field `b`"),
        ] {
            assert_eq!(parse_with_examples::<File>(text, &examples).unwrap_err(), expected);
        }
    }

    #[test]
    fn a_text_has_a_limit_and_any_encoding_of_manifests() {
        assert_eq!(read_text(&b"\xff\xfea\0\r\0\n\0"[..], 1).unwrap(), "a\n");
        assert_eq!(read_text(io::repeat(b'a'), 1).unwrap_err().to_string(), "the file is larger than 1 MiB");
    }
}
