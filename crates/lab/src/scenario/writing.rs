//! Writes scenario files: one line for each step, as people write them.

use std::path::Path;

pub(crate) use api::duration::to_text as time;
use console::error::CliError;
use serde_json::{Map, Value};

/// The order of the fields that scenarios have. Others follow by name.
const ORDER: [&str; 33] = [
    "apiVersion",
    "kind",
    "metadata",
    "about",
    "seed",
    "cluster",
    "servers",
    "nodes",
    "sets",
    "apply",
    "with",
    "pick",
    "load",
    "operator",
    "steady",
    "steps",
    "expect",
    "rest",
    "repeat",
    "name",
    "account",
    "clients",
    "every",
    "at",
    "after",
    "when",
    "within",
    "do",
    "by",
    "during",
    "that",
    "always",
    "object",
];

/// The text of a scenario, below a comment with these lines.
pub(crate) fn to_text(comment: &[String], scenario: &Map<String, Value>) -> String {
    let mut text: String = comment.iter().map(|line| format!("# {}\n", line.replace(char::is_control, " "))).collect();
    for (field, value) in ordered(scenario) {
        match value {
            Value::Array(items) if !items.is_empty() => {
                text.push_str(&format!("{field}:\n"));
                text.extend(items.iter().map(|item| format!("- {}\n", flow(item))));
            }
            _ => text.push_str(&format!("{field}: {}\n", flow(value))),
        }
    }
    text
}

pub(crate) fn save(path: &Path, text: &str) -> Result<(), CliError> {
    std::fs::write(path, text).map_err(|error| CliError::refused(format!("writing {}: {error}", path.display())))
}

fn ordered(fields: &Map<String, Value>) -> Vec<(&String, &Value)> {
    let mut fields: Vec<_> = fields.iter().collect();
    // The `pick` of a step has the place of its `when`.
    let is_step = fields.iter().any(|(name, _)| *name == "do");
    let place = |name: &str| ORDER.iter().position(|known| *known == name).unwrap_or(ORDER.len());
    fields.sort_by_key(|(name, _)| place(if is_step && *name == "pick" { "when" } else { name }));
    fields
}

fn flow(value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", items.iter().map(flow).collect::<Vec<_>>().join(", ")),
        Value::Object(fields) => {
            let field = |(name, value): (&String, &Value)| format!("{}: {}", flow(&name.as_str().into()), flow(value));
            format!("{{{}}}", ordered(fields).into_iter().map(field).collect::<Vec<_>>().join(", "))
        }
        Value::String(text) if is_plain(text) => text.clone(),
        _ => value.to_string(),
    }
}

/// Whether YAML reads this text without quotes as the same text.
fn is_plain(text: &str) -> bool {
    text.chars().all(|char| char.is_ascii_alphanumeric() || " -_/=.<>%+".contains(char))
        && text.starts_with(|char: char| char.is_ascii_alphanumeric())
        && serde_saphyr::from_str::<Value>(&format!("[{text}]")).is_ok_and(|read| read[0] == text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_text_comes_back_unchanged() {
        let texts = [
            "fault kill s1 --for 2s",
            "5s",
            "10",
            "1e3",
            "no",
            "null",
            "a, b",
            "a: b",
            "x #y",
            " x ",
            "",
            "{a}",
            "a\nb",
            "é",
        ];
        let scenario = serde_json::json!({"steps": texts.map(|text| serde_json::json!({"do": text, text: [text]})), "load": [], "seed": 7});
        let text = to_text(&["two\nlines".to_owned()], scenario.as_object().unwrap());
        assert_eq!(serde_saphyr::from_str::<Value>(&text).unwrap(), scenario, "{text}");
        assert!(text.contains("- {do: fault kill s1 --for 2s, "), "{text}");
    }
}
