//! Reads the failures that a project accepts, from `--accept` and `--accept-file`.

use std::collections::BTreeSet;
use std::path::Path;

use api::manifest::settings;
use clap::ValueEnum;
use console::error::CliError;
use verdict::FailureKind;

const FILE_MIB_MAX: u64 = 1;

/// Says why a text is not the name of a failure.
pub(crate) type Validator = fn(&str) -> Result<(), String>;

pub(crate) fn read(given: &[String], file: Option<&Path>, validate: Validator) -> Result<BTreeSet<String>, CliError> {
    for name in given {
        validate(name).map_err(|error| CliError::usage(format!("invalid value '{name}' for '--accept': {error}")))?;
    }
    let mut names = BTreeSet::from_iter(given.iter().cloned());
    if let Some(path) = file {
        let text = std::fs::File::open(path).and_then(|file| settings::read_text(file, FILE_MIB_MAX));
        let text = text.map_err(|error| CliError::in_file(path, error))?;
        names.extend(parse_lines(&text, validate).map_err(|error| CliError::in_file(path, error))?);
    }
    Ok(names)
}

/// A comment begins with `#`.
pub(crate) fn parse_lines(text: &str, validate: Validator) -> Result<Vec<String>, String> {
    let lines = (1..).zip(text.lines().map(|line| line.split('#').next().unwrap_or_default().trim()));
    let names = lines.filter(|(_, line)| !line.is_empty());
    names
        .map(|(number, line)| {
            validate(line).map(|()| line.to_owned()).map_err(|error| format!("line {number}: {error}"))
        })
        .collect()
}

/// Validates `SCOPE:FAILURE`. `subject` is the word for a scope, and `example` a whole name.
pub(crate) fn validate_scoped<Scope: ValueEnum>(text: &str, subject: &str, example: &str) -> Result<(), String> {
    let form = || format!("expected {}:FAILURE, such as {example}", subject.to_uppercase());
    let (scope, kind) = text.split_once(':').ok_or_else(form)?;
    validate_word::<Scope>(subject, scope)?;
    validate_word::<FailureKind>("failure", kind)
}

fn validate_word<T: ValueEnum>(subject: &str, text: &str) -> Result<(), String> {
    let values = T::value_variants().iter().filter_map(ValueEnum::to_possible_value);
    let names: Vec<String> = values.map(|value| value.get_name().to_owned()).collect();
    if names.iter().any(|name| name == text) {
        return Ok(());
    }
    Err(format!("unknown {subject} {text:?}: expected {}", names.join(", ")))
}
