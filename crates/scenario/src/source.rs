//! Reads the text of a scenario, and fills in its parameters.

use std::borrow::Cow;
use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};
use std::sync::{Arc, LazyLock};

use api::manifest::settings;
use clap::Args;
use console::error::CliError;
use regex_lite::{Captures, Regex};
use serde::Deserialize;
use serde_json::Value;
use timeline::source::Source;

use super::built_in;
use crate::{At as _, Error};

/// A longer file is refused.
pub(crate) const FILE_BYTES_MAX: u64 = 1024 * 1024;
/// A longer value of a parameter is refused.
const VALUE_BYTES_MAX: usize = 256;
/// The limit in MiB for an expanded scenario. It is low because each word of a command takes about 300 bytes of memory.
const EXPANDED_MIB_MAX: usize = 4;
/// The limit in MiB for an untrusted scenario after its expansion.
const UNTRUSTED_MIB_MAX: usize = 2;

#[derive(Clone, Debug, Default, Args)]
pub struct Parameters {
    /// Override a scenario parameter; can be repeated.
    #[arg(long = "with", value_name = "NAME=VALUE", value_parser = parse_pair)]
    pub with: Vec<(String, String)>,
}

fn parse_pair(text: &str) -> Result<(String, String), String> {
    text.split_once('=')
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .ok_or_else(|| "expected NAME=VALUE".to_owned())
}

/// Reads a file, or else the built-in scenario of this name.
pub fn open_source(path: &Path, parameters: &Parameters) -> Result<Source, CliError> {
    if super::archive::is_archive(path) {
        let error = CliError::in_file(path, "expected a scenario, not an archive");
        return Err(error.hint("only `holdfast experiment run`, without --shrink, takes an archive"));
    }
    let mut source =
        Source { path: path.to_owned(), text: String::new(), with: parameters.with.iter().cloned().collect() };
    match built_in::find(path).filter(|_| !path.is_file()) {
        Some(text) => text.clone_into(&mut source.text),
        None => {
            let read = std::fs::File::open(path).and_then(|file| settings::read_text(file, FILE_BYTES_MAX >> 20));
            source.text =
                read.map_err(|error| CliError::in_file(&source.path, error).hint("holdfast experiment scenarios"))?;
        }
    }
    Ok(source)
}

/// Fails if YAML aliases and the longest possible parameters could make an untrusted scenario too large.
pub(crate) fn check_expansion(text: &str) -> Result<(), Error> {
    check_expanded(&settings::parse_as(text)?, &|_| VALUE_BYTES_MAX, UNTRUSTED_MIB_MAX)
}

/// Fails if `file` could expand to more than `mib_max` MiB. `value_bytes` returns the length of a parameter's value.
fn check_expanded(file: &Value, value_bytes: &dyn Fn(&str) -> usize, mib_max: usize) -> Result<(), Error> {
    if expanded_bytes(file, value_bytes) > mib_max << 20 {
        return Err(format!("its aliases and parameters can expand to more than {mib_max} MiB").into());
    }
    Ok(())
}

fn expanded_bytes(value: &Value, value_bytes: &dyn Fn(&str) -> usize) -> usize {
    match value {
        Value::String(text) => {
            let names = text.split('{').skip(1).filter_map(|piece| Some(piece.split_once('}')?.0));
            text.len() + names.filter(|name| is_name(name)).map(value_bytes).sum::<usize>()
        }
        Value::Array(items) => items.iter().map(|item| expanded_bytes(item, value_bytes)).sum(),
        Value::Object(fields) => fields.values().map(|field| expanded_bytes(field, value_bytes)).sum(),
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
    }
}

fn no_such_parameter(declared: &BTreeMap<String, String>) -> String {
    let names = Vec::from_iter(declared.keys().map(String::as_str)).join(", ");
    format!("the scenario has no such parameter: it has {}", if names.is_empty() { "none" } else { &names })
}

/// Substitutes numeric parameters in fields whose value is an unquoted `{NAME}`, which YAML would otherwise parse as a map.
///
/// This must happen before the text is parsed, so that the field gets the type of a number. Inside of a string, the result is
/// the same as that of [`Values::fill`].
pub(crate) fn fill_numbers(source: &Source) -> Cow<'_, str> {
    #[derive(Default, Deserialize)]
    struct Declared {
        with: BTreeMap<String, String>,
    }
    static FIELD: LazyLock<Regex> = LazyLock::new(|| Regex::new(r": +\{([\w-]+)\}").expect("invariant: it is valid"));
    // Ignore errors here: parsing the whole file reports them later.
    let declared = LazyCell::new(|| settings::parse_as::<Declared>(&source.text).unwrap_or_default().with);
    FIELD.replace_all(&source.text, |found: &Captures<'_>| {
        let value = source.with.get(&found[1]).or_else(|| declared.get(&found[1]));
        let number =
            value.filter(|value| value.len() <= VALUE_BYTES_MAX && value.parse::<serde_json::Number>().is_ok());
        number.map_or_else(|| found[0].to_owned(), |number| found[0].replace(&format!("{{{}}}", &found[1]), number))
    })
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|char| char.is_ascii_alphanumeric() || "-_".contains(char))
}

/// The values for `{NAME}` in the texts of a scenario.
#[derive(Clone, Debug, Default)]
pub(crate) struct Values(Arc<BTreeMap<String, String>>);

impl Values {
    pub(crate) fn new(mut declared: BTreeMap<String, String>, given: &BTreeMap<String, String>) -> Result<Self, Error> {
        for (name, value) in given {
            let unknown = no_such_parameter(&declared);
            *declared.get_mut(name).ok_or_else(|| format!("--with {name}: {unknown}"))? = value.clone();
        }
        let mut values = Self::default();
        for (name, value) in declared {
            values.add(name, value).at("with")?;
        }
        Ok(values)
    }

    pub(crate) fn add(&mut self, name: String, value: String) -> Result<(), Error> {
        if !is_name(&name) {
            return Err(format!("invalid parameter {name:?}: expected letters, digits, - and _").into());
        }
        if VALUE_BYTES_MAX < value.len() {
            return Err(format!("the value of the parameter {name} has more than {VALUE_BYTES_MAX} bytes").into());
        }
        match Arc::make_mut(&mut self.0).insert(name.clone(), value) {
            Some(_) => Err(format!("{name} is both in `with` and in `pick`").into()),
            None => Ok(()),
        }
    }

    /// Fails if the texts of a scenario, with these values filled in, are so large that reading them would exhaust the memory.
    pub(crate) fn check_expansion(&self, file: &Value) -> Result<(), Error> {
        check_expanded(file, &|name| self.0.get(name).map_or(0, String::len), EXPANDED_MIB_MAX)
    }

    pub(crate) fn get(&self, name: &str) -> Result<&str, Error> {
        Ok(self.0.get(name).ok_or_else(|| format!("{name}: {}", no_such_parameter(&self.0)))?)
    }

    /// Adds or replaces a value that a run has found.
    pub(crate) fn set(&mut self, name: &str, value: &str) {
        Arc::make_mut(&mut self.0).insert(name.to_owned(), value.to_owned());
    }

    /// Replaces each `{NAME}` of a parameter. Other braces stay, such as those of a JSONPath.
    pub(crate) fn fill(&self, text: &str) -> String {
        let mut pieces = text.split('{');
        let mut filled = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            match piece.split_once('}').and_then(|(name, rest)| Some((self.0.get(name)?, rest))) {
                Some((value, rest)) => filled.extend([value, rest]),
                None => filled.extend(["{", piece]),
            }
        }
        filled
    }
}

/// Normalizes a path: it removes each `.`, and each `..` that is not at its beginning.
pub fn without_dots(path: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        match part {
            Component::CurDir => {}
            Component::ParentDir if plain.file_name().is_some() => drop(plain.pop()),
            other => plain.push(other),
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_parameters_are_replaced_and_only_once() {
        let pairs = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
        };
        let values = Values::new(pairs(&[("cut", "5s"), ("odd", "{cut}")]), &pairs(&[("cut", "2m")])).unwrap();
        assert_eq!(values.fill("{cut} {{cut}} {odd} {.status} {cut"), "2m {2m} {cut} {.status} {cut");
        let error = Values::new(pairs(&[("cut", "5s")]), &pairs(&[("cot", "1")])).unwrap_err().to_string();
        assert_eq!(error, "--with cot: the scenario has no such parameter: it has cut");
    }
}
