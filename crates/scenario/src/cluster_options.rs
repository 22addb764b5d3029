//! The field `cluster` of a scenario.

use std::collections::{BTreeMap, BTreeSet};
use std::num::ParseIntError;
use std::path::Path;

use api::manifest::settings::unknown_field;
use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, ArgAction, CommandFactory as _, Parser};
use cli::commands::up::Up;
use console::error::CliError;
use regex_lite::{Captures, Regex};
use serde_json::Value;

use super::action::reason;
use crate::Error;

/// The `up` options that `cluster` cannot contain, because the run sets them itself or another scenario field covers them.
const RESERVED: [&str; 4] = ["data-dir", "detach", "filename", "new-cluster"];

/// Turns `--host-programs` off explicitly. Unlike other flags, it can also be enabled by its environment variable or by `needs`.
const NO_HOST_PROGRAMS: &str = "--host-programs=false";

/// The field `cluster` of a scenario.
#[derive(Debug, Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
pub struct ClusterOptions {
    #[command(flatten)]
    pub up: Up,
    /// The names of its fields, except for `servers` and `nodes`.
    #[arg(skip)]
    pub others: Vec<String>,
    /// The flags of `up` that its fields stand for.
    #[arg(skip)]
    pub flags: BTreeSet<String>,
    /// The file of `images`, as the scenario names it.
    #[arg(skip)]
    pub catalogue: Option<String>,
}

impl ClusterOptions {
    /// Parses the fields of `cluster` as flags of `up`. File paths are relative to `dir`.
    pub(crate) fn read(
        given: BTreeMap<String, Value>,
        fill: impl Fn(Value) -> Value,
        dir: &Path,
    ) -> Result<Self, Error> {
        let mut words = Vec::new();
        for (name, value) in &given {
            if RESERVED.contains(&name.as_str()) {
                return Err(format!("{name}: the run decides this; `apply` names its manifests").into());
            }
            let value = fill(value.clone());
            for value in value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice) {
                words.extend(match value {
                    Value::Bool(false) if name == "host-programs" => Some(NO_HOST_PROGRAMS.to_owned()),
                    Value::Null | Value::Bool(false) => None,
                    Value::Bool(true) => Some(format!("--{name}")),
                    Value::String(file) if ["images", "ceph", "show"].contains(&name.as_str()) => {
                        Some(format!("--{name}={}", dir.join(file).display()))
                    }
                    // A stored scenario may still use `netns`, the former name of the `pods` network.
                    Value::String(text) if name == "network" && text == "netns" => Some("--network=pods".to_owned()),
                    Value::String(text) => Some(format!("--{name}={text}")),
                    other => Some(format!("--{name}={other}")),
                });
            }
        }
        let catalogue = given.get("images").and_then(|file| fill(file.clone()).as_str().map(str::to_owned));
        let others = given.into_keys().filter(|name| !["servers", "nodes"].contains(&name.as_str())).collect();
        let flags = words
            .iter()
            .filter(|word| *word != NO_HOST_PROGRAMS)
            .filter_map(|word| word[2..].split('=').next())
            .map(str::to_owned)
            .collect();
        Ok(Self { others, flags, catalogue, ..Self::try_parse_from(words).map_err(|error| explain(&error))? })
    }

    /// Replaces the flags of `up` in an error with the fields of `cluster`, which the author of a scenario knows.
    pub fn in_fields(error: CliError) -> CliError {
        let flags = Regex::new(r"(?:holdfast up )?--([a-z][a-z-]*)(?:=([\w-]+))?").expect("invariant: it is valid");
        let options = options();
        let field = |found: &Captures<'_>| match found.get(2) {
            _ if options.iter().all(|option| option.get_long() != Some(&found[1])) => found[0].to_owned(),
            Some(value) => format!("`cluster: {{{}: {}}}`", &found[1], value.as_str()),
            None => format!("`cluster.{}`", &found[1]),
        };
        let rewrite = |text: &str| flags.replace_all(text, &field).into_owned();
        CliError { message: rewrite(&error.message), hint: error.hint.as_deref().map(rewrite), ..error }
    }

    pub fn pulls(&self) -> bool {
        self.up.options(Path::new("")).nodes.pulls == Some(true)
    }

    /// Returns whether the scenario asks for privileged pods. Only the person who runs it can allow them.
    pub fn needs_privileged(&self) -> bool {
        self.up.privileged.allow_privileged
    }

    /// Returns the numbers of servers and nodes.
    pub fn size(&self) -> (Option<u64>, Option<u64>) {
        let options = self.up.options(Path::new(""));
        (options.servers, options.agents)
    }
}

/// Returns the `up` flags that are allowed as fields of `cluster`.
fn options() -> Vec<Arg> {
    let is_field = |option: &&Arg| option.get_long().is_some_and(|name| !RESERVED.contains(&name));
    ClusterOptions::command().get_arguments().filter(is_field).cloned().collect()
}

/// Rewords a clap error about an `up` flag to refer to the matching field of `cluster`.
fn explain(error: &clap::Error) -> String {
    let Some(flag) = error.get(ContextKind::InvalidArg).map(ToString::to_string) else { return reason(error) };
    let name = flag.trim_start_matches('-').split([' ', '=', '[']).next().unwrap_or_default();
    let options = options();
    let Some(option) = options.iter().find(|option| option.get_long() == Some(name)) else {
        let names: Vec<&str> =
            options.iter().filter(|option| !option.is_hide_set()).filter_map(Arg::get_long).collect();
        return unknown_field(name, &names);
    };
    let value = error.get(ContextKind::InvalidValue).map(ToString::to_string).unwrap_or_default();
    let choices: Vec<String> = option.get_possible_values().iter().map(|one| one.get_name().to_owned()).collect();
    let is_repeated = error.kind() == ErrorKind::ArgumentConflict
        && error.get(ContextKind::PriorArg) == error.get(ContextKind::InvalidArg);
    let has_wrong_shape = is_repeated || value.starts_with(['{', '[']) || error.kind() == ErrorKind::InvalidValue;
    let placeholder = option.get_value_names().and_then(<[_]>::first).map_or("VALUE", |name| name.as_str());
    let cause = match (option.get_action(), std::error::Error::source(error)) {
        (ArgAction::SetTrue, _) if error.kind() == ErrorKind::TooManyValues || is_repeated => {
            "expected true or false".to_owned()
        }
        _ if has_wrong_shape && !choices.is_empty() => {
            let invalid = if value.is_empty() { String::new() } else { format!("invalid value '{value}': ") };
            format!("{invalid}expected one of {}", choices.join(", "))
        }
        (ArgAction::Append, _) if has_wrong_shape => {
            format!("expected a value or a list of values, as in `{name}: [{placeholder}]`")
        }
        _ if has_wrong_shape => format!("expected a single value, as in `{name}: {placeholder}`"),
        (_, Some(source)) if source.is::<ParseIntError>() => {
            format!("invalid value '{value}': expected a whole number")
        }
        (_, Some(source)) => format!("invalid value '{value}': {source}"),
        (_, None) => reason(error),
    };
    format!("{name}: {cause}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_wrong_shape_of_any_option_names_its_field_and_no_flag() {
        for name in options().iter().filter_map(Arg::get_long) {
            for value in [json!("?"), json!(true), json!(-1), json!(["?", "?"]), json!({"a": "b"})] {
                let given = [(name.to_owned(), value.clone())].into();
                if let Err(error) = ClusterOptions::read(given, |value| value, Path::new("")) {
                    let error = error.to_string();
                    assert!(error.starts_with(&format!("{name}: ")) && !error.contains("--"), "{value}: {error}");
                }
            }
        }
    }

    #[test]
    fn a_stored_scenario_with_the_network_netns_gets_pods() {
        let given = [("network".to_owned(), json!("netns"))].into();
        let own = ClusterOptions::read(given, |value| value, Path::new("")).unwrap();
        assert_eq!(own.up.options(Path::new("")).network, Some(local_cluster::NetworkChoice::Pods));
    }

    #[test]
    fn an_error_of_the_start_names_fields_in_place_of_flags() {
        let error = CliError::refused("--ceph cannot be used; --device helps").hint("holdfast up --network=host");
        let error = ClusterOptions::in_fields(error);
        assert_eq!(error.message, "`cluster.ceph` cannot be used; --device helps");
        assert_eq!(error.hint.as_deref(), Some("`cluster: {network: host}`"));
    }
}
