//! This folder records the command line that the manual of a release teaches. The tests check that this program accepts all of it.
//!
//! The `arguments.txt` of a release lists verbs and arguments as clap describes them. Its `lines.txt` has examples for the
//! rules that clap does not describe: formats of values, and arguments that are required if others are missing.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, CommandFactory as _, Parser as _};

use crate::args::Cli;

const PROGRAM: &str = "holdfast";

/// The folder of each release since 0.6.0, the oldest first.
const RELEASES: [&str; 1] = ["0d91da64"];

const ADVICE: &str = "A script that follows the manual of a release must keep working (docs/reference/compatibility.md).
Accept its command lines again. If the break is intended, add it to CHANGELOG.md, and edit the text files beside this test.";

/// One argument: its names, and the rules for its use.
#[derive(Clone, Debug)]
struct Argument {
    /// `--long` and `-s`, including aliases; `<NAME>` for a positional argument.
    names: Vec<String>,
    /// The rules, by the words that `arguments.txt` explains.
    rules: BTreeMap<String, String>,
}

/// The arguments of each verb, by the words of the verb.
type Verbs = BTreeMap<String, Vec<Argument>>;

impl Argument {
    fn of(command: &Command, arg: &Arg) -> Self {
        let mut rules = BTreeMap::new();
        let mut rule = |is_set: bool, word: &str, value: String| {
            assert!(!value.contains(char::is_whitespace), "{arg}: {word} {value:?} does not fit into the file");
            if is_set {
                rules.insert(word.to_owned(), value);
            }
        };
        let none = String::new;
        let range = arg.get_num_args().unwrap_or_default();
        let (least, most) = (range.min_values(), range.max_values());
        let values = match most {
            usize::MAX => format!("{least}.."),
            _ if least == most => format!("{least}"),
            _ => format!("{least}..{most}"),
        };
        rule(true, "values", values);
        rule(matches!(arg.get_action(), ArgAction::Append | ArgAction::Count), "repeats", none());
        rule(arg.get_value_delimiter() == Some(','), "commas", none());
        rule(arg.is_require_equals_set(), "equals", none());
        rule(arg.is_allow_hyphen_values_set(), "hyphens", none());
        rule(arg.is_allow_negative_numbers_set(), "negative", none());
        rule(arg.is_required_set(), "required", none());
        rule(arg.is_last_set(), "last", none());
        rule(arg.is_global_set(), "global", none());
        let choices = arg.get_possible_values();
        let choices: Vec<&str> = choices.iter().flat_map(|choice| choice.get_name_and_aliases()).collect();
        rule(most != 0 && !choices.is_empty(), "choices", choices.join("|"));
        let default: Vec<_> = arg.get_default_values().iter().map(|value| value.to_string_lossy()).collect();
        // The one default that depends on the machine.
        let default = default.join(",").replace(&*std::env::temp_dir().to_string_lossy(), "TMPDIR");
        rule(most != 0 && !arg.get_default_values().is_empty(), "default", default);
        let variable = arg.get_env().map(|name| name.to_string_lossy().into_owned());
        rule(variable.is_some(), "variable", variable.unwrap_or_default());
        let excluded = excluded(command, arg);
        rule(!excluded.is_empty(), "excludes", excluded.into_iter().collect::<Vec<_>>().join("|"));
        Self { names: names(arg), rules }
    }

    fn parse(line: &str) -> Self {
        let (names, rules) = line.split_whitespace().partition(|word: &&str| word.starts_with(['-', '<']));
        let names = <Vec<&str>>::into_iter(names).map(str::to_owned).collect();
        let rules = <Vec<&str>>::into_iter(rules).map(|rule| rule.split_once('=').unwrap_or((rule, "")));
        Self { names, rules: rules.map(|(word, value)| (word.to_owned(), value.to_owned())).collect() }
    }

    fn line(&self) -> String {
        let rule = |(word, value): (&String, &String)| match value.as_str() {
            "" if word != "default" => word.clone(),
            _ => format!("{word}={value}"),
        };
        let rules: Vec<String> = self.rules.iter().map(rule).collect();
        format!("    {:<28} {}", self.names.join(" "), rules.join(" "))
    }

    /// The rules by which `self` refuses a use that the released program accepts, or gives it another meaning. `is_new`: the
    /// arguments that the released program does not have.
    fn narrower_than(&self, released: &Self, is_new: impl Fn(&str) -> bool) -> Vec<String> {
        let words: BTreeSet<&String> = self.rules.keys().chain(released.rules.keys()).collect();
        let mut found = Vec::new();
        for word in words {
            let (was, is) = (released.rules.get(word), self.rules.get(word));
            let is_kept = match word.as_str() {
                "values" => includes(is, was) && (was.is_none_or(|was| was != "0") || !self.takes_next_word()),
                "required" | "last" => is.is_none() || was.is_some(),
                "repeats" | "hyphens" | "negative" | "global" => is.is_some() || was.is_none(),
                "default" | "variable" => was.is_none() || is == was,
                "choices" => is.is_none_or(|is| was.is_some_and(|was| is_among(was, is))),
                "excludes" => is.is_none_or(|is| {
                    let was = was.map_or("", String::as_str);
                    is.split('|').all(|other| is_new(other) || is_among(other, was))
                }),
                // A plain flag may become one with a value, as long as it does not take the next word as its value.
                "equals" => is == was || released.rules.get("values").is_some_and(|values| values == "0"),
                _ => is == was,
            };
            if !is_kept {
                let show = |rule: Option<&String>| match rule {
                    None => "not set".to_owned(),
                    Some(value) if value.is_empty() => "set".to_owned(),
                    Some(value) => value.clone(),
                };
                found.push(format!("\"{word}\" was {}, and is {}", show(was), show(is)));
            }
        }
        found
    }

    /// Whether the argument takes the next word as its value, which would have another meaning after a plain flag.
    fn takes_next_word(&self) -> bool {
        self.rules.get("values").is_some_and(|values| values != "0") && !self.rules.contains_key("equals")
    }
}

fn names(arg: &Arg) -> Vec<String> {
    if arg.is_positional() {
        let name = arg.get_value_names().and_then(<[_]>::first).map_or(arg.get_id().as_str(), |name| name.as_str());
        return vec![format!("<{name}>")];
    }
    let short = arg.get_short().into_iter().chain(arg.get_all_short_aliases().unwrap_or_default());
    let long = arg.get_long().into_iter().chain(arg.get_all_aliases().unwrap_or_default());
    short.map(|name| format!("-{name}")).chain(long.map(|name| format!("--{name}"))).collect()
}

/// The arguments that conflict with this one, whichever of the two declares it.
fn excluded(command: &Command, arg: &Arg) -> BTreeSet<String> {
    let conflicts = |one: &Arg, other: &Arg| {
        command.get_arg_conflicts_with(one).into_iter().any(|conflict| conflict.get_id() == other.get_id())
    };
    let others = command.get_arguments().filter(|other| conflicts(arg, other) || conflicts(other, arg));
    others.filter_map(|other| names(other).pop()).collect()
}

fn includes(is: Option<&String>, was: Option<&String>) -> bool {
    let range = |text: &String| {
        let (least, most) = text.split_once("..").unwrap_or((text, text));
        let number = |text: &str| text.parse().unwrap_or(usize::MAX);
        number(least)..=number(most)
    };
    let (Some(is), Some(was)) = (is.map(range), was.map(range)) else { return false };
    is.start() <= was.start() && was.end() <= is.end()
}

fn is_among(few: &str, many: &str) -> bool {
    few.split('|').all(|word| many.split('|').any(|other| other == word))
}

/// The whole command line, built so that clap has completed its rules.
fn whole() -> Command {
    let mut whole = Cli::command();
    whole.build();
    whole
}

/// The verbs and arguments that the help of this program shows.
fn present() -> Verbs {
    let whole = whole();
    let mut verbs = Verbs::new();
    let mut waiting = vec![(PROGRAM.to_owned(), &whole)];
    while let Some((path, command)) = waiting.pop() {
        let is_own = |arg: &&Arg| {
            let is_made_by_clap = ["help", "version"].contains(&arg.get_id().as_str());
            !is_made_by_clap && !arg.is_hide_set() && (path == PROGRAM || !arg.is_global_set())
        };
        let arguments = command.get_arguments().filter(is_own).map(|arg| Argument::of(command, arg)).collect();
        for verb in command.get_subcommands().filter(|verb| !verb.is_hide_set()) {
            let names = std::iter::once(verb.get_name()).chain(verb.get_all_aliases()).filter(|name| *name != "help");
            waiting.extend(names.map(|name| (format!("{path} {name}"), verb)));
        }
        verbs.insert(path, arguments);
    }
    verbs
}

fn place(folder: &str, file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src/released").join(folder).join(file)
}

fn read(folder: &str, file: &str) -> String {
    let path = place(folder, file);
    let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    // The changelog lists this break.
    text.replace("netns", "pods")
}

fn released(folder: &str) -> Verbs {
    let mut verbs = Verbs::new();
    let mut path = String::new();
    for line in read(folder, "arguments.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if line.starts_with(' ') {
            verbs.entry(path.clone()).or_default().push(Argument::parse(line));
        } else {
            line.clone_into(&mut path);
            verbs.entry(path.clone()).or_default();
        }
    }
    verbs
}

/// The uses that `released` accepts and `present` does not, one a line.
fn missing(released: &Verbs, present: &Verbs) -> String {
    let mut said = String::new();
    let mut say = |path: &str, what: String| writeln!(said, "{path}: {what}").expect("text takes text");
    for (path, arguments) in released {
        let Some(now) = present.get(path) else {
            say(path, "there is no such verb".to_owned());
            continue;
        };
        let is_positional = |argument: &&Argument| argument.names[0].starts_with('<');
        let mut places = now.iter().filter(is_positional);
        let mut known = BTreeSet::new();
        let is_new = |name: &str| !arguments.iter().any(|argument| argument.names.iter().any(|known| known == name));
        for argument in arguments {
            let found = if is_positional(&argument) {
                places.next()
            } else {
                now.iter().find(|other| argument.names.iter().all(|name| other.names.contains(name)))
            };
            let name = argument.names.join(" ");
            match found {
                None => say(path, format!("there is no {name}")),
                Some(found) => {
                    known.insert(&found.names);
                    found
                        .narrower_than(argument, is_new)
                        .into_iter()
                        .for_each(|what| say(path, format!("{name}: {what}")));
                }
            }
        }
        for new in now.iter().filter(|new| new.rules.contains_key("required") && !known.contains(&new.names)) {
            say(path, format!("{} is new, and required", new.names.join(" ")));
        }
    }
    said
}

#[test]
fn every_released_verb_and_argument_is_there() {
    for release in RELEASES {
        let released = released(release);
        // The file of a new release has only its comment at first.
        if released.is_empty() {
            assert!(std::env::var_os("UPDATE_RELEASED").is_some(), "the arguments.txt of {release} has no verbs");
            write_present(release);
        }
        let missing = missing(&released, &present());
        assert!(missing.is_empty(), "compared with {release}:\n{missing}\n{ADVICE}");
    }
}

fn write_present(folder: &str) {
    let old = read(folder, "arguments.txt");
    let mut text: String =
        old.lines().take_while(|line| line.starts_with('#')).map(|line| format!("{line}\n")).collect();
    for (path, arguments) in present() {
        let lines = arguments.iter().map(|argument| format!("{}\n", argument.line().trim_end()));
        text.extend(std::iter::once(format!("\n{path}\n")).chain(lines));
    }
    std::fs::write(place(folder, "arguments.txt"), text).expect("the file can be written");
}

#[test]
fn a_narrower_argument_is_noticed() {
    let verbs = |line: &str| {
        let arguments = line.split(';').filter(|line| !line.is_empty()).map(Argument::parse).collect();
        Verbs::from([("holdfast scale".to_owned(), arguments)])
    };
    for (was, is, what) in [
        ("-r --replicas values=1", "-r --replicas --count values=1", ""),
        ("-r --replicas values=1", "--replicas values=1", "there is no -r --replicas"),
        ("--force values=0", "--force values=0..1 equals", ""),
        ("--force values=0", "--force values=0..1", "\"values\" was 0, and is 0..1"),
        ("--output values=1 choices=json|yaml", "--output values=1 choices=json|name|yaml", ""),
        ("--output values=1 choices=json|yaml", "--output values=1 choices=json", "\"choices\" was json|yaml"),
        ("--output values=1", "--output values=1 choices=json", "\"choices\" was not set"),
        ("--timeout values=1 default=60s", "--timeout values=1 default=30s", "\"default\" was 60s, and is 30s"),
        ("--file values=1 repeats", "--file values=1", "\"repeats\" was set, and is not set"),
        ("--file values=1", "--file values=1 required", "\"required\" was not set, and is set"),
        (
            "--all values=0;--force values=0",
            "--all values=0 excludes=--force;--force values=0",
            "\"excludes\" was not set",
        ),
        ("--all values=0", "--all values=0 excludes=--new;--new values=0", ""),
        ("<NAME> values=1..", "<TARGET> values=1..", ""),
        ("<NAME> values=1..", "<NAME> values=1", "\"values\" was 1.., and is 1"),
        ("<NAME> values=1", "<NAME> values=1;<MORE> values=1 required", "<MORE> is new, and required"),
        ("", "--more values=1", ""),
    ] {
        let said = missing(&verbs(was), &verbs(is));
        let is_expected = if what.is_empty() { said.is_empty() } else { said.contains(what) };
        assert!(is_expected, "{was:?} became {is:?}: {said:?}");
    }
    assert_eq!(missing(&verbs(""), &Verbs::new()), "holdfast scale: there is no such verb\n");
}

/// The arguments in a command line, each with its verb.
fn given(command: &Command, path: &str, matches: &ArgMatches, found: &mut BTreeSet<(String, Vec<String>)>) {
    for arg in command.get_arguments().filter(|arg| !["help", "version"].contains(&arg.get_id().as_str())) {
        if matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine) {
            let path = if arg.is_global_set() { PROGRAM } else { path };
            found.insert((path.to_owned(), names(arg)));
        }
    }
    if let Some((name, matches)) = matches.subcommand()
        && let Some(command) = command.find_subcommand(name)
    {
        // An example of a verb is also one of its aliases.
        for name in std::iter::once(name).chain(command.get_all_aliases()) {
            given(command, &format!("{path} {name}"), matches, found);
        }
    }
}

/// Splits a line at spaces, except between single quotes. Double quotes stay, because they belong to JSON.
fn split_words(line: &str) -> impl Iterator<Item = &str> {
    let parts = line.split('\'').enumerate();
    parts.flat_map(|(index, part)| if index % 2 == 0 { part.split_whitespace().collect() } else { vec![part] })
}

#[test]
fn every_released_line_is_accepted() {
    let whole = whole();
    let mut found = BTreeSet::new();
    let mut refused = String::new();
    let lines = RELEASES.map(|release| read(release, "lines.txt")).concat();
    for line in lines.lines().filter(|line| !line.starts_with('#')) {
        let words = || std::iter::once(PROGRAM).chain(split_words(line));
        match Cli::try_parse_from(words()) {
            Ok(_) => {
                let matches = whole.clone().try_get_matches_from(words()).expect("it is parsed by the same rules");
                given(&whole, PROGRAM, &matches, &mut found);
            }
            // The line asks for the help or the version.
            Err(error) if error.exit_code() == 0 => {}
            Err(error) => writeln!(refused, "{PROGRAM} {line}\n{error}").expect("text takes text"),
        }
    }
    assert!(refused.is_empty(), "\n{refused}\n{ADVICE}");
    // An argument with an additional name is still the same argument.
    let is_given = |path: &str, argument: &Argument| {
        found.iter().any(|(verb, names)| verb == path && argument.names.iter().all(|name| names.contains(name)))
    };
    let releases = RELEASES.map(released);
    let arguments =
        releases.iter().flatten().flat_map(|(path, arguments)| arguments.iter().map(move |argument| (path, argument)));
    let with_dash = arguments.filter(|(_, argument)| argument.names[0].starts_with('-'));
    let without_example: Vec<String> = with_dash
        .filter(|(path, argument)| !is_given(path, argument))
        .map(|(path, argument)| format!("{path} {}", argument.names.join(" ")))
        .collect();
    assert!(without_example.is_empty(), "no lines.txt has an example of these:\n{}", without_example.join("\n"));
}
