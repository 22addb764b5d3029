//! Options of `server` and `agent` from variables and from a file. They are added to the command line before clap parses it.
//! Names and checks come from clap's description of the verb, so a new flag needs no line here.

mod file;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::error::Error as _;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use clap::{Arg, ArgAction, Command};
use console::error::CliError;
use local_cluster::process::OPTION_VARIABLES;

use crate::daemon::LogFormat;

/// The flag that names the file.
const CONFIG: &str = "config";
/// The only global flag that servers and agents use.
const TOKEN_FILE: &str = "token-file";
/// How similar a known name must be to be suggested for an unknown one.
const SIMILARITY_MIN: f64 = 0.8;

/// The values of one flag.
#[derive(Debug)]
struct Setting {
    /// The variable, or the file and line. `None` for the command line.
    place: Option<String>,
    values: Vec<OsString>,
}

/// The options from all sources. Empty for other verbs than `server` and `agent`.
#[derive(Debug, Default)]
pub struct Options {
    verb: &'static str,
    flags: BTreeMap<String, Arg>,
    /// By long name. The first source that has a flag gives all its values.
    settings: BTreeMap<String, Setting>,
    mistakes: Vec<String>,
}

impl Options {
    /// Reads the command line, the variables, and the file that one of them names. `program` describes the whole
    /// command line.
    pub fn gather(
        program: fn() -> Command,
        arguments: &[OsString],
        variables: impl IntoIterator<Item = (OsString, OsString)>,
    ) -> Self {
        let has = |word: &str| arguments.iter().any(|argument| argument == word);
        // Other verbs should not pay for a second description of the command line. Help must work with a broken file.
        if !OPTION_VARIABLES.iter().any(|(verb, _)| has(verb)) || has("--help") || has("-h") {
            return Self::default();
        }
        let program = program();
        let mut options = Self::default();
        let mut words = arguments.iter().skip(1);
        let word = options.read_flags(&program, &program, &mut words);
        let found = OPTION_VARIABLES.into_iter().find(|(verb, _)| word.is_some_and(|word| word == verb));
        let Some((name, prefix)) = found else { return Self::default() };
        let verb = program.find_subcommand(name).expect("invariant: server and agent are verbs");
        // clap refuses the words that are no flags.
        while options.read_flags(&program, verb, &mut words).is_some() {}
        let global = program.get_arguments().filter(|flag| flag.get_long() == Some(TOKEN_FILE));
        let named = |flag: &Arg| Some((flag.get_long()?.to_owned(), flag.clone()));
        options.flags = global.chain(verb.get_arguments()).filter_map(named).collect();
        options.verb = name;
        for (variable, value) in variables {
            options.read_variable(prefix, &variable.to_string_lossy(), &value);
        }
        if let Some(path) = options.value(CONFIG).cloned() {
            file::read(Path::new(&path), &mut options);
        }
        options
    }

    /// The format in which errors must be written, even those about other options.
    pub fn log_format(&self) -> LogFormat {
        if self.value("log-format").is_some_and(|format| format == "json") { LogFormat::Json } else { LogFormat::Text }
    }

    /// The flags to add to the command line, or all mistakes in the variables and the file.
    pub fn added_arguments(&self) -> Result<Vec<OsString>, CliError> {
        if let Some((first, others)) = self.mistakes.split_first() {
            let error = CliError { details: others.to_vec(), ..CliError::usage(first) };
            return Err(error.hint(format!("holdfast {} --help", self.verb)));
        }
        let mut added = Vec::new();
        for (name, setting) in self.settings.iter().filter(|(_, setting)| setting.place.is_some()) {
            if self.flags[name].get_action().takes_values() {
                added.extend(setting.values.iter().map(|value| joined(name, value)));
            } else if setting.values == ["true"] {
                added.push(format!("--{name}").into());
            }
        }
        Ok(added)
    }

    /// The sources of the flags in an error of clap that the user has not typed.
    pub fn places_in(&self, error: &str) -> Vec<String> {
        let summary = error.split("\n\n").next().unwrap_or_default();
        let names = summary.split([' ', '\'', '\n']).filter_map(|word| word.strip_prefix("--"));
        names
            .filter_map(|name| Some(format!("--{name} comes from {}", self.settings.get(name)?.place.as_ref()?)))
            .collect()
    }

    fn value(&self, name: &str) -> Option<&OsString> {
        self.settings.get(name)?.values.last()
    }

    /// Records flags of the command line up to the next other word, and returns that. clap would stop at the first mistake, and
    /// `--log-format` may come after it.
    fn read_flags<'a>(
        &mut self,
        program: &Command,
        verb: &Command,
        words: &mut impl Iterator<Item = &'a OsString>,
    ) -> Option<&'a OsString> {
        let mut awaits_value = None;
        for word in words {
            if !word.as_bytes().starts_with(b"-") {
                let Some(name) = awaits_value.take() else { return Some(word) };
                self.settings.insert(name, Setting { place: None, values: vec![word.clone()] });
                continue;
            }
            awaits_value = None;
            let mut parts = word.as_bytes().splitn(2, |byte| *byte == b'=').map(OsStr::from_bytes);
            let spelling = parts.next().unwrap_or_default().to_string_lossy();
            let flag = verb.get_arguments().chain(program.get_arguments()).find(|flag| is_spelled(flag, &spelling));
            let Some((flag, name)) = flag.zip(flag.and_then(Arg::get_long)) else { continue };
            let values: Vec<OsString> = parts.map(OsStr::to_owned).collect();
            awaits_value = (values.is_empty() && flag.get_action().takes_values()).then(|| name.to_owned());
            self.settings.insert(name.to_owned(), Setting { place: None, values });
        }
        None
    }

    fn read_variable(&mut self, prefix: &str, variable: &str, value: &OsStr) {
        let Some(end) = variable.strip_prefix(prefix).filter(|_| !value.is_empty()) else { return };
        let spelled = |name: &str| name.to_ascii_uppercase().replace('-', "_");
        let Some(name) = self.flags.keys().find(|name| spelled(name) == end).cloned() else {
            // Kubernetes and Docker set these for a service with the name holdfast-server.
            if !["PORT", "SERVICE_HOST", "SERVICE_PORT"].iter().any(|link| end.starts_with(link)) {
                let similar = self.similar(end).map(|name| format!("; did you mean {prefix}{}?", spelled(name)));
                self.mistakes.push(format!("unknown variable {variable}{}", similar.unwrap_or_default()));
            }
            return;
        };
        let (place, is_list) = (format!("variable {variable}"), self.is_repeatable(&name));
        let values = value.as_bytes().split(|byte| is_list && *byte == b',');
        let values = values.map(|value| (place.clone(), OsStr::from_bytes(value).to_owned())).collect();
        self.add(&name, place, values);
    }

    /// Checks the values of a known flag, each with its own place. They count unless an earlier source has the flag.
    fn add(&mut self, name: &str, place: String, values: Vec<(String, OsString)>) {
        for (place, value) in &values {
            if let Err(reason) = check(&self.flags[name], value) {
                self.mistakes.push(format!("{place}: invalid value {value:?} for {name}: {reason}"));
            }
        }
        let values = values.into_iter().map(|(_, value)| value).collect();
        self.settings.entry(name.to_owned()).or_insert(Setting { place: Some(place), values });
    }

    fn is_repeatable(&self, name: &str) -> bool {
        matches!(self.flags[name].get_action(), ArgAction::Append)
    }

    fn similar(&self, unknown: &str) -> Option<&str> {
        let unknown = unknown.to_ascii_lowercase().replace('_', "-");
        let scored = self.flags.keys().map(|name| (strsim::jaro(&unknown, name), name.as_str()));
        scored.filter(|(score, _)| SIMILARITY_MIN < *score).max_by(|a, b| a.0.total_cmp(&b.0)).map(|(_, name)| name)
    }
}

fn is_spelled(flag: &Arg, word: &str) -> bool {
    match word.strip_prefix("--") {
        Some(long) => flag.get_long() == Some(long),
        None => flag.get_short().is_some_and(|short| word == format!("-{short}")),
    }
}

/// `--name=value`: in this form, a value may begin with a hyphen.
fn joined(name: &str, value: &OsStr) -> OsString {
    let mut word = OsString::from(format!("--{name}="));
    word.push(value);
    word
}

/// Runs the parser of a flag on one value, and returns its reason for a refusal.
fn check(flag: &Arg, value: &OsStr) -> Result<(), String> {
    if !flag.get_action().takes_values() {
        return if value == "true" || value == "false" { Ok(()) } else { Err("expected true or false".to_owned()) };
    }
    let alone = Arg::new("value").long("value").value_delimiter(flag.get_value_delimiter());
    let command = Command::new("check").no_binary_name(true).arg(alone.value_parser(flag.get_value_parser().clone()));
    let Err(error) = command.try_get_matches_from([joined("value", value)]) else { return Ok(()) };
    let choices = flag.get_value_parser().possible_values().into_iter().flatten();
    let choices: Vec<String> = choices.map(|choice| choice.get_name().to_owned()).collect();
    Err(match error.source() {
        Some(reason) => reason.to_string(),
        None if !choices.is_empty() => format!("expected {}", choices.join(" or ")),
        None if value.is_empty() => "it must not be empty".to_owned(),
        None => error.kind().to_string(),
    })
}
