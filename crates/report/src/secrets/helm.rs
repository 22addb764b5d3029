//! Finds the secrets among the values that a step gives to a chart.

use std::collections::BTreeSet;
use std::path::Path;

use scenario::Step;
use timeline::{SecretValue, Timeline};

use super::Secrets;
use super::names::is_credential_key;
use super::passwords::{
    is_password_name, is_searchable, leaves, passwords_in, passwords_in_setting, passwords_in_urls,
};
use super::values::{flags, value_of_step};

const PASSWORDS_KEY: &str = "helm-values";
/// The key prefix for a chart value that ended up in a Secret. The value's path follows the prefix.
pub const PART_PREFIX: &str = "helm-values.";
/// Secrets with this in their names hold a whole Helm release, compressed.
const RELEASE: &str = "sh.helm.release.";
/// A chart value shorter than this matches a Secret only if it occurs in the Secret as a whole word.
const DISTINCT_BYTES_MIN: usize = 8;

/// Returns the path and the value of each setting in the flags of a step and in the files that they name.
pub fn settings(step: &Step, timeline: &Timeline) -> Vec<(String, String)> {
    if step.words[0] != "helm" {
        return Vec::new();
    }
    let file = |named: &str| timeline.inputs.files.iter().find(|file| file.named == named)?.texts.get("");
    let mut settings = Vec::new();
    for (flag, given) in flags(&step.words) {
        match flag {
            "--set" | "--set-string" => settings.extend(parse_set(given)),
            "--set-literal" => settings.extend(given.split_once('=').map(|(path, text)| (path.into(), text.into()))),
            "--set-json" => settings.extend(parse_set_json(given)),
            "--set-file" => {
                settings.extend(
                    parse_set(given).into_iter().filter_map(|(path, named)| Some((path, file(&named)?.clone()))),
                );
            }
            "-f" | "--values" => settings.extend(given.split(',').filter_map(file).flat_map(|text| parse_file(text))),
            _ => {}
        }
    }
    settings
}

/// Returns the passwords among a Helm step's values. They are read from the step, because a failed step stores them in no Secret.
pub(super) fn passwords(step: &Step, timeline: &Timeline) -> Vec<SecretValue> {
    let found = settings(step, timeline).into_iter().flat_map(|(path, value)| passwords_in_setting(&path, &value));
    found.map(|password| value_of_step(step, PASSWORDS_KEY, &password)).collect()
}

/// Returns the passwords in a local chart's values files, because overridden or unused values never reach a Secret.
///
/// Skips a plain word that also occurs elsewhere: replacing `postgres` would rename an image.
pub(super) fn passwords_in_chart(step: &Step, timeline: &Timeline) -> Vec<SecretValue> {
    if step.words[0] != "helm" {
        return Vec::new();
    }
    let charts = timeline.inputs.files.iter().filter(|file| step.words.contains(&file.named));
    let files = charts.flat_map(|chart| &chart.texts).filter(|(path, _)| is_values_file(path.as_ref()));
    let mut found = Vec::new();
    for document in files.flat_map(|(_, text)| api::manifest::parse_values("", text).unwrap_or_default()) {
        for (path, value) in leaves("", &document) {
            // The word after `password` in a script could be any word of the chart.
            let is_password = is_password_name(&path);
            found.extend(if is_password { passwords_in_setting(&path, &value) } else { passwords_in_urls(&value) });
        }
    }
    let is_open = |word: &str| {
        let texts = timeline.inputs.files.iter().flat_map(|file| file.texts.values()).chain([&timeline.source.text]);
        let places: usize = texts.map(|text| text.matches(word).count()).sum();
        is_plain_word(word) && places > found.iter().filter(|other| *other == word).count()
    };
    found.iter().filter(|word| !is_open(word)).map(|password| value_of_step(step, PASSWORDS_KEY, password)).collect()
}

fn is_values_file(path: &Path) -> bool {
    path.extension().is_some_and(|ending| ["yaml", "yml", "json"].iter().any(|one| ending == *one))
        && !path.ends_with("values.schema.json")
        && !path.iter().any(|name| name == "templates" || name == "crds")
}

/// Returns whether a text could be a number, or a name such as `redis-password` or `DB_PASSWORD`.
pub(super) fn is_plain_word(text: &str) -> bool {
    let letters = || text.chars().filter(|one| !"-_.".contains(*one));
    letters().all(char::is_lowercase) || letters().all(char::is_uppercase) || letters().all(char::is_numeric)
}

/// Returns the chart values that a template put into a Secret. The chart's default values are included only if they are credentials.
pub(super) fn parts_of_secrets(step: &Step, timeline: &Timeline, secrets: &BTreeSet<SecretValue>) -> Vec<SecretValue> {
    if step.words[0] != "helm" {
        return Vec::new();
    }
    let charts = timeline.inputs.files.iter().filter(|file| step.words.contains(&file.named));
    let files = charts.flat_map(|chart| &chart.texts).filter(|(path, _)| path.ends_with("values.yaml"));
    let defaults = files.flat_map(|(_, text)| parse_file(text)).filter(|(path, _)| is_credential_key(path));
    let rendered = secrets.iter().filter(|value| !value.secret.contains(RELEASE));
    let rendered = rendered.map(|value| String::from_utf8_lossy(&value.bytes)).collect::<Vec<_>>().join("\n");
    let is_word = |(at, word): (usize, &str)| {
        !rendered[..at].ends_with(char::is_alphanumeric)
            && !rendered[at + word.len()..].starts_with(char::is_alphanumeric)
    };
    let is_part = |value: &str| match value.len() {
        ..DISTINCT_BYTES_MIN => is_searchable(value) && rendered.match_indices(value).any(is_word),
        _ if value.trim().contains('\n') => value.lines().all(|line| rendered.contains(line.trim())),
        _ => Secrets::new([value.as_bytes()]).hide(&rendered) != rendered,
    };
    let parts = settings(step, timeline).into_iter().chain(defaults).filter(|(_, value)| is_part(value));
    parts.map(|(path, value)| value_of_step(step, &format!("{PART_PREFIX}{path}"), &value)).collect()
}

/// Returns the strings and numbers of a values file.
pub fn strings_in(text: &str) -> impl Iterator<Item = String> {
    parse_file(text).into_iter().map(|(_, value)| value)
}

fn parse_file(text: &str) -> Vec<(String, String)> {
    let Ok(documents) = api::manifest::parse_values("", text) else { return salvage(text) };
    // The parser does not keep the spelling of a number such as 0644.
    let numbers = salvage(text)
        .into_iter()
        .filter(|(_, word)| word.replace('_', "").parse::<f64>().is_ok() || word.starts_with("0x"));
    documents.iter().flat_map(|document| leaves("", document)).chain(numbers).collect()
}

/// Finds passwords in a text that cannot be parsed, and returns them as settings.
fn salvage(text: &str) -> Vec<(String, String)> {
    passwords_in(text).into_iter().map(|password| ("password".to_owned(), password)).collect()
}

/// Reads `a.b=1,c={2,3},d[0]=4`, in which a backslash escapes the next character.
fn parse_set(text: &str) -> Vec<(String, String)> {
    let mut settings = Vec::new();
    let mut path = None;
    let mut word = String::new();
    let mut is_in_list = false;
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => word.extend(characters.next()),
            '[' if path.is_none() => while characters.next().is_some_and(|next| next != ']') {},
            '=' if path.is_none() => path = Some(std::mem::take(&mut word)),
            '{' if word.is_empty() && !is_in_list => is_in_list = true,
            '}' if is_in_list => is_in_list = false,
            ',' if is_in_list => settings.push((path.clone(), std::mem::take(&mut word))),
            ',' => settings.push((path.take(), std::mem::take(&mut word))),
            other => word.push(other),
        }
    }
    settings.push((path, word));
    // An item without `PATH=` continues the previous value, whose comma was not escaped. Helm rejects such input.
    let mut last = String::new();
    let with_path = |(path, value): (Option<String>, String)| {
        if let Some(path) = path {
            last = path;
        }
        (last.clone(), value)
    };
    settings.into_iter().map(with_path).collect()
}

/// Reads an object, or `a.b=JSON,c=JSON`.
fn parse_set_json(mut text: &str) -> Vec<(String, String)> {
    if text.trim_start().starts_with('{') {
        return parse_file(text);
    }
    let mut settings = Vec::new();
    while let Some((path, rest)) = text.split_once('=') {
        let mut values = serde_json::Deserializer::from_str(rest).into_iter();
        let Some(Ok(value)) = values.next() else { return [settings, salvage(text)].concat() };
        settings.extend(leaves(path.trim_start_matches(','), &value));
        text = &rest[values.byte_offset()..];
    }
    settings
}
