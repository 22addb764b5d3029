//! Steps that `check` or a search generates or edits. `writing.rs` serializes them.

use console::duration;
use faults::{FaultLine, Injection, join_words};
use serde_json::Value;

use super::pods::UNKNOWN_POD;
use super::source::Values;
use super::step::has_verb;
use super::when::EVENT_POD_IN_BRACES;
use super::yaml::{Fields, Yaml};

/// How long after the end of its grace period a deleted pod may still exist.
pub const REMOVAL_MS: u64 = 5_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlannedAction {
    Fault(Box<FaultLine>),
    /// The words of another command.
    Other(Vec<String>),
}

/// A duration as written in a scenario. It may be a parameter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Time(pub(crate) Yaml);

impl Time {
    pub fn from_ms(ms: u64) -> Self {
        Self(duration::to_text(ms).into())
    }

    /// Returns the duration in milliseconds, or `None` if it has a parameter.
    pub fn ms(&self) -> Option<u64> {
        duration::parse_ms(self.0.as_str()?).ok()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedStep {
    pub name: Option<Yaml>,
    pub at: Option<Time>,
    pub after: Option<Time>,
    pub pick: Option<Yaml>,
    pub when: Option<Yaml>,
    pub within: Option<Time>,
    pub action: PlannedAction,
    /// The fields `hits`, `prints`, `retry`, `timeout` and `mayFail`.
    pub(crate) checks: Fields,
    pub(crate) typed: Option<Typed>,
}

/// A step as the user has typed it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Typed {
    pub(crate) step: Yaml,
    pub(crate) command: Yaml,
    pub(crate) action: PlannedAction,
    /// Whether the command must be written as a list, because a parameter's value would be split or unquoted in a single string.
    pub(crate) needs_list: bool,
}

impl PlannedStep {
    pub const fn new(action: PlannedAction) -> Self {
        Self {
            name: None,
            at: None,
            after: None,
            pick: None,
            when: None,
            within: None,
            action,
            checks: Fields::new(),
            typed: None,
        }
    }

    pub fn fault(line: impl Into<FaultLine>) -> Self {
        Self::new(PlannedAction::Fault(Box::new(line.into())))
    }

    /// Returns a step from a command line, which is split at spaces.
    pub fn command(line: &str) -> Self {
        Self::from_words(line.split(' '))
    }

    pub fn from_words<'a>(words: impl IntoIterator<Item = &'a str>) -> Self {
        Self::new(PlannedAction::Other(words.into_iter().map(str::to_owned).collect()))
    }

    /// Returns a step that changes nothing and only marks a point in time.
    pub fn idle() -> Self {
        Self::command("get pods")
    }

    /// Reads a step of a valid scenario. `values` has its parameters and its picks.
    pub(crate) fn read(step: &Yaml, parameters: &Values, values: &Values) -> Self {
        let mut fields = step.clone().into_fields();
        fields.retain(|_, value| !value.is_null());
        let command = fields.remove("do").expect("invariant: a valid step has a command");
        let fill = |word: &str| values.fill(word).replace(EVENT_POD_IN_BRACES, UNKNOWN_POD);
        let fault_of = |words: &[String]| FaultLine::of_template(words.to_vec(), fill).ok();
        let template = words_of(&command, &Values::default());
        let filled = words_of(&command, parameters);
        // Keep the fault's `{parameters}` if possible. If one stands for a verb, a flag or several arguments, substitute them
        // all before parsing.
        let are_alike = join_words(template.clone()).len() == join_words(filled.clone()).len();
        let (fault, words) = match fault_of(&template).filter(|_| are_alike) {
            Some(line) => (Some(line), template),
            None => (fault_of(&filled), filled),
        };
        let is_special = |char: char| char.is_whitespace() || "'\"\\#".contains(char);
        let needs_list = words.iter().any(|word| word.contains('{') && values.fill(word).contains(is_special));
        let action = fault.map_or(PlannedAction::Other(words), |line| PlannedAction::Fault(Box::new(line)));
        Self {
            name: fields.remove("name"),
            at: fields.remove("at").map(Time),
            after: fields.remove("after").map(Time),
            pick: fields.remove("pick"),
            when: fields.remove("when"),
            within: fields.remove("within").map(Time),
            typed: Some(Typed { step: step.clone(), command, action: action.clone(), needs_list }),
            action,
            checks: fields,
        }
    }

    pub fn at_ms(self, ms: u64) -> Self {
        Self { at: Some(Time::from_ms(ms)), ..self }
    }

    /// Turns an entry of `actions` into a step with a timeout. Any of `picks` that the step refers to is resolved again when the step is due.
    pub fn for_episode(&self, picks: &[String], timeout_ms: u64) -> Self {
        let mut step = Self { name: None, ..self.clone() };
        let is_named = |pick: &&String| matches!(&self.action, PlannedAction::Other(words) if words.iter().any(|word| word.contains(&format!("{{{pick}}}"))));
        let named: Vec<Yaml> = picks.iter().filter(is_named).cloned().map(Yaml::from).collect();
        if !named.is_empty() {
            step.pick.get_or_insert(Yaml::List(named));
        }
        step.checks.entry("timeout".to_owned()).or_insert_with(|| Time::from_ms(timeout_ms).0);
        step
    }

    pub fn retry_for(mut self, ms: u64) -> Self {
        self.checks.insert("retry".to_owned(), Time::from_ms(ms).0);
        self
    }

    /// Makes the run undecided unless the step hits one of these pods, given as `pods -l LABELS`.
    pub fn require_hit(&mut self, pods: String) {
        self.checks.insert("hits".to_owned(), pods.into());
    }

    pub fn allow_failure(&mut self) {
        self.checks.insert("mayFail".to_owned(), Value::Bool(true).into());
    }

    pub fn fault_line(&self) -> Option<&FaultLine> {
        if let PlannedAction::Fault(line) = &self.action { Some(line) } else { None }
    }

    pub fn injection_mut(&mut self) -> Option<&mut Injection> {
        if let PlannedAction::Fault(line) = &mut self.action { Some(&mut line.injection) } else { None }
    }

    /// Returns whether the command has this verb, also after `kubectl` or `helm`. It is false for a fault.
    pub fn has_verb(&self, verb: &str) -> bool {
        matches!(&self.action, PlannedAction::Other(words) if has_verb(words, verb))
    }
}

fn words_of(command: &Yaml, values: &Values) -> Vec<String> {
    match command.as_str() {
        Some(line) => shlex::split(&values.fill(line)).unwrap_or_default(),
        None => command.items().iter().filter_map(Yaml::as_str).map(|word| values.fill(word)).collect(),
    }
}

/// Lets the scenario continue if the step fails.
pub fn optional(mut step: PlannedStep) -> PlannedStep {
    step.allow_failure();
    step
}
