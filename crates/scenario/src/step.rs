//! A step of a scenario, and its fields in a file.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use cli::commands::fault::accounts::is_moment;
use client::Resource;
use console::shell_word;
use faults::Injection;
use serde::Deserialize;
use serde_saphyr::Spanned;
use timeline::source::Source;

use super::action::Action;
use super::condition::ConditionLine;
use super::file::Reader;
use super::names::ObjectName;
use super::pods::{Pods, UNKNOWN_POD};
use super::source::Values;
use super::when::{EVENT_POD_IN_BRACES, Event, Trigger, When};
use super::words::Words;
use crate::{At as _, Error};

/// The field with the steps that come before the load.
pub const SETUP: &str = "setup";
pub const STEPS: &str = "steps";
pub(crate) const ACTIONS: &str = "actions";
/// The default for `within`: how long a step waits for its `when`.
const WITHIN_MS_DEFAULT: u64 = 30_000;

/// A command line and its start conditions. A step starts once the previous step has ended and all of its own conditions are true.
#[derive(Debug)]
pub struct Step {
    /// Its position in the file.
    pub place: Place,
    /// The name by which expectations refer to the step.
    pub name: Option<String>,
    /// The step begins no earlier than this, counted from the start of the scenario.
    pub at_ms: Option<u64>,
    /// The pause after the end of the previous step.
    pub after_ms: u64,
    /// The picks that are resolved again when the step is due, each within `within_ms`.
    pub picks: Vec<String>,
    /// Conditions and events that are waited for one after another, all within `within_ms`.
    pub when: Vec<When>,
    pub within_ms: u64,
    /// The words of the command line, without the name of the program.
    pub words: Vec<String>,
    pub action: Action,
    /// The index of the step that its `fault stale --at` names.
    pub stale_at: Option<usize>,
    /// The run is undecided unless the step hits one of these pods.
    pub hits: Option<Pods>,
    /// The step fails unless its output contains this text.
    pub prints: Option<String>,
    /// How long a failing step is retried.
    pub retry_ms: Option<u64>,
    /// The time limit of one try.
    pub timeout_ms: Option<u64>,
    /// The texts of the step before its parameters were filled in.
    pub template: String,
    /// Whether the scenario continues if the command fails.
    pub may_fail: bool,
    /// The fields before their parameters were filled in, so that the step can be parsed again with other picks.
    pub(crate) given: Box<FileStep>,
    pub(crate) values: Values,
}

impl Step {
    pub fn conditions(&self) -> impl Iterator<Item = &ConditionLine> {
        self.when.iter().filter_map(When::condition)
    }

    pub fn events(&self) -> impl Iterator<Item = &Event> {
        self.when.iter().filter_map(When::event)
    }

    /// Returns the pods that the events in its `when` name.
    pub fn pods_of_events(&self) -> impl Iterator<Item = ObjectName> {
        self.events().filter_map(Event::pods).filter_map(|pods| Some((pods.namespace.clone(), pods.name.clone()?)))
    }

    pub fn awaits_recovery(&self) -> bool {
        self.when.iter().any(|when| matches!(when.trigger, Trigger::Recovery))
    }

    pub(crate) fn awaits_write(&self) -> bool {
        self.when.iter().any(|when| matches!(when.trigger, Trigger::Write))
    }

    /// Parses the step again, with new values of the picks.
    pub fn refill(self, picked: &BTreeMap<String, String>) -> Result<Self, Error> {
        let step = self.given.read(self.place, &mut Reader::new(self.values, picked))?;
        Ok(Self { stale_at: self.stale_at, may_fail: self.may_fail, ..step })
    }

    /// Like [`Self::refill`], but only for the command. It is faster, because it does not compile the patterns of `when` again.
    pub fn refill_command(mut self, picked: &BTreeMap<String, String>) -> Result<Self, Error> {
        let when = std::mem::take(&mut self.when);
        self.given.when = Some(Words::List(Vec::new()));
        Ok(Self { when, ..self.refill(picked)? })
    }

    /// Returns the command line as it would be typed into a shell.
    pub fn text(&self) -> String {
        self.words.iter().map(|word| shell_word(Path::new(word))).collect::<Vec<_>>().join(" ")
    }

    /// Returns whether the command has this verb, also after `kubectl`, `helm` or flags.
    pub fn has_verb(&self, verb: &str) -> bool {
        has_verb(&self.words, verb)
    }

    /// Returns whether one of its words names the kind Secret.
    pub fn names_secret(&self) -> bool {
        self.words
            .iter()
            .any(|word| Resource::of_word(word.split('/').next().unwrap_or_default()) == Some(Resource::Secret))
    }

    /// Returns the seed for the selectors of a step in one of its repetitions.
    pub const fn seed(index: usize, round: u32, seed: u64) -> u64 {
        seed.wrapping_mul(1_000_003).wrapping_add(index as u64 * 100_003 + round as u64 * 11)
    }
}

pub(crate) fn has_verb(words: &[String], verb: &str) -> bool {
    words.iter().take_while(|word| *word != "--").any(|word| word == verb)
}

/// The position of a step in its file, for errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// `steps`, `setup` or `actions`.
    pub field: &'static str,
    pub index: usize,
    /// Counts from 1.
    pub line: u64,
}

impl Place {
    /// Returns the caller name under which the launcher records this step's faults.
    pub fn as_caller(self, source: &Source) -> String {
        format!("{}, line {}", source.name(), self.line)
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}[{}]", self.line, self.field, self.index)
    }
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct FileStep {
    name: Option<String>,
    at: Option<String>,
    after: Option<String>,
    /// The name of a pick, or a list of them.
    pick: Option<Words>,
    /// One condition or event, or a list of them.
    when: Option<Words>,
    within: Option<String>,
    /// A command line without the binary's name.
    #[serde(rename = "do")]
    words: Words,
    hits: Option<String>,
    prints: Option<String>,
    retry: Option<String>,
    timeout: Option<String>,
    #[serde(default)]
    may_fail: bool,
}

pub(crate) fn read_steps(
    field: &'static str,
    steps: Vec<Spanned<FileStep>>,
    reader: &mut Reader,
) -> Result<Vec<Step>, Error> {
    let (mut read, mut latest_ms) = (Vec::<Step>::new(), 0);
    for (index, step) in steps.into_iter().enumerate() {
        let place = Place { field, index, line: step.referenced.line() };
        let at = step.value.at.clone().unwrap_or_default();
        let mut next = step.value.read(place, reader)?;
        if next.at_ms.is_some_and(|at_ms| at_ms < std::mem::replace(&mut latest_ms, at_ms)) {
            return Err(format!("{place}: at: {at} is earlier than the previous step").into());
        }
        if let Some(name) = next.name.as_ref().filter(|_| read.iter().any(|former| former.name == next.name)) {
            return Err(format!("{place}: name: another step is called {name:?}").into());
        }
        if let Some(Injection::Stale { at, .. }) = next.action.injection() {
            next.stale_at = read.iter().position(|former| former.name.as_ref() == Some(at));
            if next.stale_at.is_none() && !is_moment(at) {
                return Err(format!("{place}: do: --at: no earlier step is called {at:?}, and it is no moment").into());
            }
        }
        read.push(next);
    }
    Ok(read)
}

/// Returns whether a parameter has set the length or the amount of a fault to zero. A sweep uses that for its runs without the fault.
fn has_zero_fault(words: &[String], typed: &[String]) -> bool {
    let is_typed = |word: &str| typed.iter().flat_map(|text| text.split([' ', '='])).any(|own| own == word);
    let is_zero = |word: &str| {
        let number = word.trim_end_matches(|char: char| char.is_ascii_alphabetic() || char == '%');
        number.ends_with('0') && number.parse::<f64>().is_ok_and(|number| number == 0.0) && !is_typed(word)
    };
    let words: Vec<&str> = words.iter().flat_map(|word| word.splitn(2, '=')).collect();
    // An amount is a positional argument, so no flag stands before it. That of `damage` is the name of a file.
    let has_amount = words.get(1) != Some(&"damage");
    let is_amount = |before: &str| has_amount && !before.starts_with('-') || ["--for", "--times"].contains(&before);
    words.first() == Some(&"fault") && words.array_windows().any(|[before, word]| is_amount(before) && is_zero(word))
}

impl FileStep {
    pub(crate) fn read(self, place: Place, reader: &mut Reader) -> Result<Step, Error> {
        self.read_fields(place, reader).at(place)
    }

    fn check_action(&self) -> Result<(), Error> {
        if self.name.is_none() {
            return Err("missing field `name`".into());
        }
        if self.at.is_some() || self.after.is_some() || self.when.is_some() || self.within.is_some() || self.may_fail {
            return Err("an action has only `name`, `do`, `pick`, `prints`, `retry` and `timeout`".into());
        }
        Ok(())
    }

    fn read_fields(self, place: Place, reader: &mut Reader) -> Result<Step, Error> {
        if place.field == ACTIONS {
            self.check_action()?;
        }
        if place.field != STEPS && self.hits.is_some() {
            return Err("`hits` belongs into `steps`".into());
        }
        let hits = self.hits.as_ref().map(|text| reader.words(text).and_then(Pods::parse_hits)).transpose();
        let hits = hits.at("hits")?;
        let given = Box::new(self.clone());
        let at_ms = reader.time("at", self.at.as_ref())?;
        let after_ms = reader.time("after", self.after.as_ref())?.unwrap_or(0);
        let within_ms = reader.time("within", self.within.as_ref())?.unwrap_or(WITHIN_MS_DEFAULT);
        let texts = self.when.iter().chain([&self.words]).flat_map(Words::texts).chain(&self.prints);
        let template = texts.map(String::as_str).collect();
        let when = match self.when {
            None if self.within.is_some() && self.pick.is_none() => {
                return Err("`within` needs `when` or `pick`".into());
            }
            None => Vec::new(),
            Some(Words::Text(line)) => vec![line],
            Some(Words::List(lines)) => lines,
        };
        let when = when.iter().map(|line| When::read(line, reader)).collect::<Result<Vec<_>, _>>();
        let when = when.at("when")?;
        let mut words: Vec<String> = match self.words {
            Words::Text(text) => reader.words(&text).at("do")?,
            Words::List(words) => words.iter().map(|word| reader.fill(word)).collect(),
        };
        for word in words.iter_mut().filter(|word| word.contains(EVENT_POD_IN_BRACES)) {
            if when.iter().all(|when| when.event().is_none()) {
                return Err(format!("do: {EVENT_POD_IN_BRACES} needs an event in `when`").into());
            }
            *word = word.replace(EVENT_POD_IN_BRACES, UNKNOWN_POD);
        }
        if has_zero_fault(&words, given.words.texts()) {
            words = ["fault", "list"].map(str::to_owned).into();
        }
        let action = Action::parse_words(&words).at("do")?;
        if !action.can_be_step() {
            return Err(
                format!("do: {:?} cannot be a step: it does not work on a running cluster", words.join(" ")).into()
            );
        }
        if action
            .injection()
            .is_some_and(|fault| fault.repetition().every.is_some() && fault.repetition().times.is_none())
        {
            return Err("do: in a scenario, --every needs --times".into());
        }
        let (prints, retry_ms) =
            (self.prints.map(|text| reader.fill(&text)), reader.time("retry", self.retry.as_ref())?);
        let timeout_ms = reader.time("timeout", self.timeout.as_ref())?;
        if action.injection().is_some() && (prints.is_some() || retry_ms.or(timeout_ms).is_some()) {
            return Err("`prints`, `retry` and `timeout` are not for faults".into());
        }
        if place.field == SETUP && (action.injection().is_some() || at_ms.is_some()) {
            return Err("faults and `at` belong into `steps`".into());
        }
        if place.field == SETUP && self.pick.is_some() {
            return Err("`pick` belongs into `steps`".into());
        }
        let is_settling = |when: &When| matches!(when.trigger, Trigger::Settled);
        if place.field != SETUP && when.iter().any(is_settling) {
            return Err("when: `settles` belongs into `setup`; a step waits with `recovers`".into());
        }
        if place.field == SETUP && when.iter().any(|when| when.condition().is_none() && !is_settling(when)) {
            return Err("when: events and `recovers` belong into `steps`".into());
        }
        Ok(Step {
            picks: self.pick.iter().flat_map(Words::texts).cloned().collect(),
            stale_at: None,
            hits,
            prints,
            retry_ms,
            timeout_ms,
            template,
            place,
            name: self.name,
            at_ms,
            after_ms,
            when,
            within_ms,
            words,
            action,
            may_fail: self.may_fail,
            given,
            values: reader.values.clone(),
        })
    }
}
