//! Reads a command from its words, and writes it as words.

use std::collections::BTreeMap;

use api::quantity::format_bytes;
use clap::{Arg, CommandFactory as _, Parser, ValueEnum, value_parser};
use console::duration;

use crate::arguments::{Links, offset_text};
use crate::targets::joined;
use crate::{Error, Injection, Target, Targets, join_words};

/// The command line `fault …`, with the namespace of its `-n`.
#[derive(Clone, Debug, PartialEq, Eq, Parser)]
#[command(name = "fault", about = None, long_about = None)]
pub struct FaultLine {
    #[command(subcommand)]
    pub injection: Injection,
    #[arg(short, long, global = true)]
    pub namespace: Option<String>,
    /// The arguments as the user has typed them, which may be with parameters.
    #[arg(skip)]
    spellings: BTreeMap<Slot, Spelling>,
}

/// The place of an argument.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Slot {
    Position(usize),
    Flag(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Spelling {
    typed: String,
    /// The usual spelling of that value. If the argument has another one, it has been changed.
    usual: String,
}

impl From<Injection> for FaultLine {
    fn from(injection: Injection) -> Self {
        Self { injection, namespace: None, spellings: BTreeMap::new() }
    }
}

impl FaultLine {
    /// Parses words that have `fault` before the verb. A selector may be several words.
    pub fn of_words(words: Vec<String>) -> Result<Self, Error> {
        Self::try_parse_from(for_parser(words)?).map_err(|error| usage(&error))
    }

    /// Parses the words of a step, whose parameters `fill` fills in. The targets keep them, and each other argument keeps its text
    /// until it is changed. Fails if a parameter stands for a verb, a flag, or several arguments.
    pub fn of_template(words: Vec<String>, fill: impl Fn(&str) -> String) -> Result<Self, Error> {
        let mut line = Self::of_words(words.iter().map(|word| fill(word)).collect())?;
        let mut texts = argument_texts(for_parser(words)?)?;
        if let Some((targets, typed)) = line.injection.targets_mut().zip(texts.remove(&Slot::Position(0))) {
            *targets = Targets::from(typed.as_str()).0;
        }
        for Argument { slot, value, .. } in line.arguments().1.0 {
            if let Some((typed, usual)) = texts.remove(&slot).zip(value) {
                line.spellings.insert(slot, Spelling { typed, usual });
            }
        }
        Ok(line)
    }

    /// Whether the time of `--for` comes from a parameter.
    pub fn has_parameter_in_length(&self) -> bool {
        self.spellings.get(&Slot::Flag("for".to_owned())).is_some_and(|spelling| spelling.typed.contains('{'))
    }

    /// The words from `fault` on.
    pub fn to_words(&self) -> Vec<String> {
        let (verb, Arguments(arguments)) = self.arguments();
        let mut words = vec!["fault".to_owned(), verb.to_owned()];
        for Argument { slot, value, has_selectors } in arguments {
            let spelling = self.spellings.get(&slot).filter(|spelling| Some(&spelling.usual) == value.as_ref());
            let value = spelling.map(|spelling| spelling.typed.clone()).or(value);
            match (&slot, &value) {
                (Slot::Flag(name), Some(value)) if value.starts_with('-') => {
                    words.push(format!("--{name}={value}"));
                    continue;
                }
                (Slot::Flag(name), _) if name == "namespace" => words.push("-n".to_owned()),
                (Slot::Flag(name), _) => words.push(format!("--{name}")),
                (Slot::Position(_), _) => {}
            }
            match value {
                // Without labels, a selector needs no quotes.
                Some(text) if has_selectors && !text.contains(" with ") => {
                    words.extend(text.split(' ').map(str::to_owned))
                }
                value => words.extend(value),
            }
        }
        words
    }

    fn arguments(&self) -> (&'static str, Arguments) {
        let injection = &self.injection;
        let (verb, own) =
            injection.own_arguments(Arguments::default().targets(Slot::Position(0), &injection.targets()));
        let repetition = injection.repetition();
        let all = own
            .flag("for", injection.for_ms().map(duration::to_text))
            .flag("every", repetition.every.map(duration::to_text))
            .flag("times", repetition.times)
            .flag("namespace", self.namespace.as_ref());
        (verb, all)
    }
}

impl Injection {
    /// The words from `fault` on.
    pub fn to_words(&self) -> Vec<String> {
        FaultLine::from(self.clone()).to_words()
    }

    /// The word after `fault`.
    pub fn verb(&self) -> &'static str {
        self.own_arguments(Arguments::default()).0
    }

    /// Returns the verb, and adds the arguments between its targets and its times.
    fn own_arguments(&self, first: Arguments) -> (&'static str, Arguments) {
        match self {
            Self::Partition(links) => ("partition", first.links(links)),
            Self::Split { from, .. } => ("split", first.other_ends(from)),
            Self::Bridge(_) => ("bridge", first),
            Self::Ring(_) => ("ring", first),
            Self::Delay { links, by, jitter } => ("delay", first.links(links).value(by).flag("jitter", *jitter)),
            Self::Loss { links, permille } => {
                ("loss", first.links(links).value(format!("{}%", f64::from(*permille) / 10.0)))
            }
            Self::Bandwidth { links, bytes_per_s } => {
                ("bandwidth", first.links(links).value(format_bytes(*bytes_per_s)))
            }
            Self::Reset { .. } => ("reset", first),
            Self::Disk { state, sync_time: None, .. } => ("disk", first.value(name_of(state))),
            Self::Disk { state, sync_time: Some(time), .. } => ("disk", first.value(name_of(state)).value(time)),
            Self::Volume { state, sync_time, path, volume, .. } => {
                let values = sync_time.iter().fold(first.value(name_of(state)), Arguments::value);
                (
                    "volume",
                    values.flag("path", path.as_ref().map(disk_model::Pattern::path)).flag("volume", volume.as_ref()),
                )
            }
            Self::Damage { path, damage, volume, seed, .. } => {
                let values = first.value(path.display()).value(name_of(damage));
                ("damage", values.flag("volume", volume.as_ref()).flag("seed", *seed))
            }
            Self::Clock { ahead_ms, .. } => ("clock", first.value(offset_text(*ahead_ms))),
            Self::Cpu { percent, .. } => ("cpu", first.value(format!("{percent}%"))),
            Self::Memory { bytes, .. } => ("memory", first.value(format_bytes(*bytes))),
            Self::Crash { after, nth, container, no_backoff, .. } => {
                let flags = first.flag("after", after.as_ref()).flag("nth", *nth).flag("container", container.as_ref());
                ("crash", flags.switch("no-backoff", *no_backoff))
            }
            Self::Stale { view, at } => ("stale", first.value(&view.kind).flag("at", Some(at))),
            Self::Lag(view) => ("lag", first.value(&view.kind)),
            Self::Fail { response, request, nth, .. } => {
                ("fail", first.value(response).flag("request", Some(request)).flag("nth", *nth))
            }
            Self::Down(_) => ("down", first),
            Self::Isolate(_) => ("isolate", first),
            Self::Heal { .. } => ("heal", first),
            Self::Kill(_) => ("kill", first),
            Self::Shutdown(_) => ("shutdown", first),
            Self::PowerLoss { cut, .. } => {
                let moment = first.flag("after", cut.after.as_ref()).flag("wait", cut.wait_ms.map(duration::to_text));
                ("power-loss", moment.switch("torn", cut.torn).flag("seed", cut.seed))
            }
            Self::Restart { new_boot, .. } => ("restart", first.switch("new-boot", *new_boot)),
            Self::Pause(_) => ("pause", first),
            Self::Resume { .. } => ("resume", first),
            Self::Clear { all } => ("clear", first.switch("all", *all)),
        }
    }
}

struct Argument {
    slot: Slot,
    value: Option<String>,
    has_selectors: bool,
}

/// The arguments of a command, in the order in which they are written.
#[derive(Default)]
struct Arguments(Vec<Argument>);

impl Arguments {
    fn with(mut self, slot: Slot, value: Option<String>) -> Self {
        self.0.push(Argument { slot, value, has_selectors: false });
        self
    }

    fn value(self, value: impl ToString) -> Self {
        let position = self.0.iter().filter(|argument| matches!(argument.slot, Slot::Position(_))).count();
        self.with(Slot::Position(position), Some(value.to_string()))
    }

    fn flag(self, name: &str, value: Option<impl ToString>) -> Self {
        let Some(value) = value else { return self };
        self.with(Slot::Flag(name.to_owned()), Some(value.to_string()))
    }

    fn switch(self, name: &str, is_on: bool) -> Self {
        if is_on { self.with(Slot::Flag(name.to_owned()), None) } else { self }
    }

    fn targets(mut self, slot: Slot, targets: &[Target]) -> Self {
        if !targets.is_empty() {
            self.0.push(Argument { slot, value: Some(joined(targets)), has_selectors: true });
        }
        self
    }

    fn other_ends(self, from: &[Target]) -> Self {
        self.targets(Slot::Flag("from".to_owned()), from)
    }

    fn links(self, links: &Links) -> Self {
        self.other_ends(&links.from).flag("one-way", links.one_way.as_ref().map(name_of)).flag("port", links.port)
    }
}

fn name_of(value: &impl ValueEnum) -> String {
    value.to_possible_value().expect("invariant: no value is hidden").get_name().to_owned()
}

/// Joins the words of selectors, and moves `fault` before a `-n`.
fn for_parser(words: Vec<String>) -> Result<Vec<String>, Error> {
    let mut words = join_words(words);
    let position =
        words.iter().position(|word| word == "fault").filter(|position| *position == 0 || words[0].starts_with('-'));
    words[..=position.ok_or_else(|| Error::Usage("expected `fault`".to_owned()))?].rotate_right(1);
    Ok(words)
}

/// The text of each argument. The values are not checked.
fn argument_texts(words: Vec<String>) -> Result<BTreeMap<Slot, String>, Error> {
    let as_text =
        |arg: Arg| if arg.get_action().takes_values() { arg.value_parser(value_parser!(String)) } else { arg };
    let mut parser = FaultLine::command().mut_subcommands(|verb| verb.mut_args(as_text));
    let matches = parser.try_get_matches_from_mut(words).map_err(|error| usage(&error))?;
    let (verb, matches) = matches.subcommand().expect("invariant: the parser requires a verb");
    let text = |arg: &Arg| {
        let slot = match arg.get_index() {
            Some(index) => Slot::Position(index - 1),
            None => Slot::Flag(arg.get_long()?.to_owned()),
        };
        let values: Vec<&str> = matches.get_many::<String>(arg.get_id().as_str())?.map(String::as_str).collect();
        Some((slot, values.join(",")))
    };
    let arguments = parser.find_subcommand(verb).into_iter().flat_map(clap::Command::get_arguments);
    Ok(arguments.filter(|arg| arg.get_action().takes_values()).filter_map(text).collect())
}

/// The first paragraph of an error of the parser, as one line.
fn usage(error: &clap::Error) -> Error {
    let all = error.to_string();
    let first = all.trim_start_matches("error:").split("\n\n").next().unwrap_or_default();
    Error::Usage(first.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TARGET: &str = "([sn][1-9]|leader|followers|all|nodes|stopped|any( 2)? (server|node)|zone/a|account/a|7|\
        (node of )?pod/(default/|shop/)?(db-0|\\{a\\})|(pods|any pod|any 3 pods|(min|maj)ority of pods)( with a=b( and c)?)?)";

    /// The pattern of the valid values of an argument.
    fn pattern(arg: &Arg) -> String {
        let choices: Vec<String> = arg.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect();
        match (arg.get_id().as_str(), arg.get_value_names().unwrap()[0].as_str()) {
            _ if !choices.is_empty() => return choices.join("|"),
            (_, "TARGET" | "NAMES" | "NODE" | "ACCOUNT") => return format!("{TARGET}(,{TARGET}){{0,2}}"),
            (_, "TIME") => "[1-9][0-9]{1,2}(ms|s|m|)",
            (_, "OFFSET" | "MOMENT") => "[+-]?[0-9]{1,3}(ms|s|m|h)",
            (_, "OPERATION") => "(sync|rename)( [a-c*]{1,4})?",
            (_, "SIZE") => "[1-9][0-9]{0,4}(Ki|M|)",
            ("permille", _) => r"[0-9]{1,2}\.[1-9]%",
            (_, "PERCENT") => "[1-9][0-9]?%",
            (_, "PORT" | "COUNT" | "NUMBER") => "[1-9][0-9]{0,3}",
            (_, "RESPONSE") => "409|429|500|lost",
            (_, "WRITE" | "REQUEST") => "(create|patch) secrets(/a(/status)?)?",
            _ => "[b-e][b-e .-]{0,5}",
        }
        .to_owned()
    }

    /// The words come from the parser's own list of arguments, so a new verb or flag is covered, too.
    fn words_of(verb: &clap::Command) -> impl Strategy<Value = Vec<String>> + use<> {
        let word = |arg: &Arg| {
            let word = match arg.get_long() {
                Some(flag) if arg.get_action().takes_values() => format!("--{flag}=({})", pattern(arg)),
                Some(flag) => format!("--{flag}"),
                None => pattern(arg),
            };
            prop::string::string_regex(&if arg.is_required_set() { word } else { format!("({word})?") }).unwrap()
        };
        let start = ["fault".to_owned(), verb.get_name().to_owned()];
        let rest: Vec<_> = verb.get_arguments().map(word).collect();
        rest.prop_map(move |rest| start.iter().cloned().chain(rest).filter(|word| !word.is_empty()).collect())
    }

    #[test]
    fn every_injection_comes_back_equal_from_its_words() {
        for verb in FaultLine::command().get_subcommands() {
            proptest!(ProptestConfig::with_cases(48), |(words in words_of(verb))| {
                // Some flags need others.
                let Ok(FaultLine { injection, .. }) = FaultLine::of_words(words) else { return Err(TestCaseError::reject("invalid")) };
                prop_assert_eq!(injection.verb(), verb.get_name());
                prop_assert_eq!(FaultLine::of_words(injection.to_words()), Ok(injection.into()));
            });
        }
    }

    #[test]
    fn the_arguments_that_are_not_changed_keep_their_text_and_their_parameters() {
        let words = "-n {space} fault delay --for 1m pod/{a},pod/b {lag} --jitter=0.1s --from {other} --every 2m";
        let fill = |word: &str| word.replace("{lag}", "1s").replace("{other}", "n1").replace(['{', '}'], "");
        let mut line = FaultLine::of_template(words.split(' ').map(str::to_owned).collect(), fill).unwrap();
        line.injection.targets_mut().unwrap().pop();
        *line.injection.for_ms_mut().unwrap() = Some(30_000);
        assert_eq!(
            line.to_words().join(" "),
            "fault delay pod/{a} --from {other} {lag} --jitter 0.1s --for 30s --every 2m -n {space}"
        );
    }
}
