//! Values that are not whole objects, such as patches. They are read by the rules of manifests.

use serde_json::{Map, Number, Value as Json};

use super::node::{Node, Place, Value, json_number};
use super::reader::Finding;
use super::{Allowance, Dialect, ERRORS_MAX, ManifestError, errors, syntax};
use crate::text::shown;

/// Reads one value in YAML or JSON: a patch, or an object that was edited.
///
/// # Errors
/// Every mistake, in the order of the text.
pub fn parse_value(name: &str, text: &str) -> Result<Json, Vec<ManifestError>> {
    let (mut values, mut findings) = read_values(text, Dialect::Kubectl, &mut Allowance::default());
    if findings.is_empty() && values.len() != 1 {
        let place = values.get(1).map_or(Place { line: 1, column: 1 }, |(_, place, lines_before)| Place {
            line: place.line + lines_before,
            ..*place
        });
        let message = format!("expected one value, not {}", values.len());
        findings.push(Finding { place, path: String::new(), message, hint: None });
    }
    match values.pop() {
        Some((value, ..)) if findings.is_empty() => Ok(value),
        _ => Err(errors(name, findings)),
    }
}

/// Reads all documents of a text as they are, without looking at their kinds.
///
/// # Errors
/// Every mistake, in the order of the text.
pub fn parse_values(name: &str, text: &str) -> Result<Vec<Json>, Vec<ManifestError>> {
    parse_values_within(name, text, Dialect::Kubectl, &mut Allowance::default())
}

/// Reads all documents of one of several texts that share an allowance.
///
/// # Errors
/// Every mistake, in the order of the text.
pub fn parse_values_within(
    name: &str,
    text: &str,
    dialect: Dialect,
    allowance: &mut Allowance,
) -> Result<Vec<Json>, Vec<ManifestError>> {
    let (values, findings) = read_values(text, dialect, allowance);
    let values = values.into_iter().map(|(value, ..)| value).filter(|value| !value.is_null());
    if findings.is_empty() { Ok(values.collect()) } else { Err(errors(name, findings)) }
}

/// Each value with its place in its document, and the number of lines before that.
fn read_values(text: &str, dialect: Dialect, allowance: &mut Allowance) -> (Vec<(Json, Place, u64)>, Vec<Finding>) {
    let mut findings = Vec::new();
    let mut values = Vec::new();
    for chunk in syntax::split(text) {
        let (nodes, mended) = syntax::read(&chunk.text, dialect, allowance);
        let mut found = mended;
        values.extend(nodes.iter().map(|node| (to_json(node, &mut found), node.place, chunk.lines_before)));
        found.iter_mut().for_each(|finding| finding.place.line += chunk.lines_before);
        findings.extend(found);
        if findings.len() >= ERRORS_MAX || allowance.check().is_err() {
            break;
        }
    }
    (values, findings)
}

pub(super) fn to_json(node: &Node, findings: &mut Vec<Finding>) -> Json {
    match &node.value {
        Value::Null => Json::Null,
        Value::Bool(flag) => Json::Bool(*flag),
        Value::Text(text) => Json::String(text.clone()),
        Value::Integer(number) => Number::from_i128(*number).into(),
        Value::Float(number) => json_number(*number).into(),
        Value::List(items) => Json::Array(items.iter().map(|item| to_json(item, findings)).collect()),
        Value::Map(entries) => {
            let mut fields = Map::new();
            for (key, value) in entries {
                let value = to_json(value, findings);
                if fields.insert(key.as_key(), value).is_some() && findings.len() < ERRORS_MAX {
                    findings.push(Finding::at(key.place, format!("duplicate field `{}`", shown(&key.as_key()))));
                }
            }
            Json::Object(fields)
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_patch_is_read_as_a_manifest_is() {
        let table = [
            ("data: {a: no, b: yes, c: 1_000}", json!({"data": {"a": false, "b": true, "c": 1000}})),
            ("defaultMode: 0644", json!({"defaultMode": 420})),
            ("- op: remove\n  path: /a\n", json!([{"op": "remove", "path": "/a"}])),
            ("{\"a\": \"\u{7f}\", \"b\": 1.5, \"c\": null}", json!({"a": "\u{7f}", "b": 1.5, "c": null})),
            ("---\n8080: true\n", json!({"8080": true})),
        ];
        for (text, expected) in table {
            assert_eq!(parse_value("patch", text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn mistakes_in_a_patch_are_told_with_their_place() {
        let table = [
            ("spec\n  a: 1\n", "patch:1:1: `spec` needs a colon: `spec:`"),
            ("a: 1\nb:\n  c: 1\n  c: 2\n", "patch:4:3: duplicate field `c`"),
            ("a: 1\n---\nb: 1\n", "patch:3:1: expected one value, not 2"),
            ("", "patch:1:1: expected one value, not 0"),
            ("a: {[b]: c}", "patch:1:5: the name of a field must be a string, not a list"),
        ];
        for (text, expected) in table {
            let errors = parse_value("patch", text).unwrap_err();
            assert_eq!(errors.iter().map(ToString::to_string).collect::<Vec<_>>(), [expected], "{text}");
        }
    }
}
