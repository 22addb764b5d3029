//! The help: the verbs in groups, the most used first, and each verb with its examples and the global options that apply to it.

mod examples;
mod globals;
#[cfg(test)]
mod reference;

use clap::builder::Styles;
use clap::{Arg, Command, CommandFactory as _, FromArgMatches as _, Parser as _};
use cli::globals::GLOBAL;

use crate::args::Cli;

/// The groups, and the verbs of each.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Start here", &["up", "check", "fault", "experiment"]),
    (
        "Cluster",
        &[
            "down",
            "recover",
            "backup",
            "clusters",
            "status",
            "member",
            "node",
            "token",
            "kubeconfig",
            "cordon",
            "uncordon",
            "drain",
        ],
    ),
    (
        "Objects",
        &[
            "get",
            "apply",
            "create",
            "describe",
            "why",
            "delete",
            "scale",
            "rollout",
            "set",
            "wait",
            "events",
            "edit",
            "patch",
            "diff",
            "label",
            "annotate",
            "kustomize",
            "example",
        ],
    ),
    ("Pods", &["logs", "exec", "cp", "port-forward", "attach", "run", "image"]),
    ("Servers and agents", &["server", "agent"]),
    ("Measurements and tools", &["bench", "sim", "completion", "man"]),
];

/// The width of the column with the names of the verbs.
const NAME_WIDTH: usize = 14;

/// Parses a command line. Most lines need no help, so it is put together only for one that ends with a text.
pub(crate) fn parse(arguments: Vec<std::ffi::OsString>) -> Result<Cli, clap::Error> {
    Cli::try_parse_from(&arguments).or_else(|_| {
        let mut command = command();
        let mut matches = command.try_get_matches_from_mut(arguments)?;
        Cli::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut command))
    })
}

/// The command line, with all of its help.
pub(crate) fn command() -> Command {
    let command = Cli::command();
    let template = template(&command);
    let options: Vec<Arg> = command.get_arguments().cloned().collect();
    command.help_template(template).mut_subcommands(|verb| describe(verb, "", &options))
}

/// Completes the help of a verb and of those below it. `above` are the words before it, and `options` the global ones.
fn describe(verb: Command, above: &str, options: &[Arg]) -> Command {
    let path = format!("{above}{}", verb.get_name());
    let verb = examples::add(globals::add(verb, &path, options), &path);
    verb.mut_subcommands(|inner| describe(inner, &format!("{path} "), options))
}

/// The template of the help. clap replaces the words in braces.
fn template(command: &Command) -> String {
    let styles = Styles::default();
    let (header, literal) = (styles.get_header(), styles.get_literal());
    let mut text = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (group, names) in GROUPS {
        text.push_str(&format!("\n{header}{group}:{header:#}\n"));
        for name in names {
            let about = command.find_subcommand(name).and_then(Command::get_about);
            let about = about.map(ToString::to_string).unwrap_or_default();
            text.push_str(&format!("  {literal}{name:<NAME_WIDTH$}{literal:#}{about}\n"));
        }
    }
    text.push_str(&format!("\n{header}{GLOBAL}:{header:#}\n"));
    text.push_str("{options}{after-help}");
    text
}

/// The verb with these words, such as `rollout undo`.
#[cfg(test)]
fn find<'a>(whole: &'a Command, path: &str) -> &'a Command {
    let verb = path.split(' ').try_fold(whole, |above, word| above.find_subcommand(word));
    verb.unwrap_or_else(|| panic!("there is no verb {path}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The width of a small terminal.
    const TERMINAL_WIDTH: usize = 80;

    #[test]
    fn every_verb_is_in_one_group() {
        let command = command();
        let mut expected: Vec<&str> =
            command.get_subcommands().filter(|verb| !verb.is_hide_set()).map(Command::get_name).collect();
        let mut grouped: Vec<&str> = GROUPS.iter().flat_map(|(_, names)| names.iter().copied()).collect();
        expected.sort_unstable();
        grouped.sort_unstable();
        assert_eq!(grouped, expected);
    }

    #[test]
    fn the_help_begins_with_the_main_commands() {
        let help = command().render_help().to_string();
        let names = help.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
        assert_eq!(names.take(4).collect::<Vec<_>>(), ["up", "check", "fault", "experiment"]);
    }

    /// Adds a line for each text that is missing or too wide.
    fn check(verb: &mut Command, path: &str, faults: &mut Vec<String>) {
        if verb.get_about().is_none() {
            faults.push(format!("{path} has no text"));
        }
        for arg in verb.get_arguments().filter(|arg| arg.get_help().is_none()) {
            faults.push(format!("{path} {arg} has no text"));
        }
        for help in [verb.render_help(), verb.render_long_help()] {
            let help = help.to_string();
            // A long word, such as a path of this machine, cannot be wrapped.
            let is_wide = |line: &&str| TERMINAL_WIDTH < line.chars().count() && line.trim().contains(' ');
            let wide = help.lines().filter(is_wide);
            faults.extend(wide.map(|line| format!("{path} has a line that is too wide: {line}")));
        }
        for inner in verb.get_subcommands_mut().filter(|inner| !inner.is_hide_set() && inner.get_name() != "help") {
            let path = format!("{path} {}", inner.get_name());
            check(inner, &path, faults);
        }
    }

    #[test]
    fn every_verb_and_argument_has_a_text_that_fits_the_terminal() {
        let mut whole = command().term_width(TERMINAL_WIDTH);
        whole.build();
        let mut faults = Vec::new();
        check(&mut whole, "holdfast", &mut faults);
        assert!(faults.is_empty(), "{}", faults.join("\n"));
    }
}
