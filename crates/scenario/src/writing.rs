//! Serializes scenarios as YAML, with one line for each step.

use std::fs::{File, Permissions};
use std::io::Write as _;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::Path;

pub use console::duration::to_text as time;
use console::error::CliError;
use console::shell_word;
use serde_json::Value;
use timeline::source::Source;

use super::planned::{PlannedAction, PlannedStep, Time};
use super::yaml::{Fields, Yaml, is_plain};

/// The order in which fields are written. Unlisted fields follow in alphabetical order.
const ORDER: [&str; 38] = [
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
    "ready",
    "recovery",
    "setup",
    "with",
    "pick",
    "load",
    "operator",
    "steady",
    "actions",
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
    "hits",
    "by",
    "during",
    "that",
    "always",
    "object",
];

/// Serializes a scenario, with the lines of `comment` as a header comment.
pub fn to_text(comment: &[String], scenario: &Fields) -> String {
    let mut text: String = comment.iter().map(|line| format!("# {}\n", line.replace(char::is_control, " "))).collect();
    for (field, value) in ordered(scenario) {
        match value {
            Yaml::List(items) if !items.is_empty() => {
                text.push_str(&format!("{field}:\n"));
                text.extend(items.iter().map(item_line));
            }
            _ => text.push_str(&format!("{field}: {}\n", flow(value))),
        }
    }
    text
}

/// Serializes one item of a top-level list as a line.
pub fn item_line(item: &Yaml) -> String {
    format!("- {}\n", flow(item))
}

/// Returns the text of a new scenario with these steps, and with the fields of `others`.
pub fn new_scenario(comment: &[String], others: Value, planned: &[PlannedStep]) -> String {
    let mut fields = Yaml::from(others).into_fields();
    fields.insert("steps".to_owned(), steps(planned));
    to_text(comment, &fields)
}

/// Returns the value of the field `steps`.
pub fn steps(planned: &[PlannedStep]) -> Yaml {
    Yaml::List(planned.iter().map(step).collect())
}

/// Returns one step as a document of its own.
pub(crate) fn step_text(planned: &PlannedStep) -> String {
    flow(&step(planned))
}

fn step(step: &PlannedStep) -> Yaml {
    let PlannedStep { name, at, after, pick, when, within, mut checks, .. } = step.clone();
    let times =
        [("at", at), ("after", after), ("within", within)].map(|(field, time)| (field, time.map(|Time(value)| value)));
    let others = [("name", name), ("pick", pick), ("when", when), ("do", Some(command(step)))];
    checks.extend(times.into_iter().chain(others).filter_map(|(field, value)| Some((field.to_owned(), value?))));
    Yaml::Map(checks)
}

/// Serializes a step's command. An unchanged command keeps the text that the user typed.
fn command(step: &PlannedStep) -> Yaml {
    let words = match &step.action {
        PlannedAction::Fault(line) => line.to_words(),
        PlannedAction::Other(words) => words.clone(),
    };
    match &step.typed {
        Some(typed) if typed.action == step.action => typed.command.clone(),
        Some(typed) if typed.needs_list => Yaml::List(words.into_iter().map(Yaml::from).collect()),
        _ => words.into_iter().map(quoted).collect::<Vec<_>>().join(" ").into(),
    }
}

/// Quotes a word for the shell if needed. The braces of parameters do not require quoting.
fn quoted(word: String) -> String {
    let without_braces = word.replace(['{', '}'], "");
    if shell_word(Path::new(&without_braces)) == without_braces { word } else { shell_word(Path::new(&word)) }
}

pub fn save(path: &Path, text: &str) -> Result<(), CliError> {
    std::fs::write(path, text).map_err(|error| CliError::refused(format!("writing {}: {error}", path.display())))
}

/// Writes a scenario that may have passwords, so that only its owner can read it.
pub fn save_privately(source: &Source) -> Result<(), CliError> {
    let write = || {
        let mut file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&source.path)?;
        if file.metadata()?.is_file() {
            file.set_permissions(Permissions::from_mode(0o600))?;
        }
        file.write_all(source.text.as_bytes())
    };
    write().map_err(|error| CliError::in_file(&source.path, error))
}

fn ordered(fields: &Fields) -> Vec<(&String, &Yaml)> {
    let mut fields: Vec<_> = fields.iter().collect();
    // In a step, `pick` is sorted as if it were `when`.
    let is_step = fields.iter().any(|(name, _)| *name == "do");
    let place = |name: &str| ORDER.iter().position(|known| *known == name).unwrap_or(ORDER.len());
    fields.sort_by_key(|(name, _)| place(if is_step && *name == "pick" { "when" } else { name }));
    fields
}

fn flow(value: &Yaml) -> String {
    match value {
        Yaml::List(items) => format!("[{}]", items.iter().map(flow).collect::<Vec<_>>().join(", ")),
        Yaml::Map(fields) => {
            let field = |(name, value): (&String, &Yaml)| format!("{}: {}", flow(&name.clone().into()), flow(value));
            format!("{{{}}}", ordered(fields).into_iter().map(field).collect::<Vec<_>>().join(", "))
        }
        Yaml::Text(text) if is_plain(text) => text.clone(),
        Yaml::Text(text) => Value::from(text.as_str()).to_string(),
        Yaml::Bare(text) => text.clone(),
    }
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
        let text = to_text(&["two\nlines".to_owned()], &Yaml::from(scenario.clone()).into_fields());
        assert_eq!(serde_saphyr::from_str::<Value>(&text).unwrap(), scenario, "{text}");
        assert!(text.contains("- {do: fault kill s1 --for 2s, "), "{text}");
    }
}
