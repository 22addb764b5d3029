//! The expectations of a scenario. Each has a claim, and a time window in which the claim must be true. The crate `verdict`
//! evaluates them.

use std::collections::BTreeMap;

use consistency::{Level, Model};
use console::duration;
use faults::Injection;
use serde::Deserialize;
use serde_json::Value;
use timeline::facts::seconds;

use super::condition::ConditionLine;
use super::database::SecretKey;
use super::file::Reader;
use super::object_claim::{ObjectClaim, text_of};
use super::pods::Pods;
use super::{Load, Step};
use crate::{At as _, Error};

const TWO_AT_ONCE: &str = "two-at-once";
pub const RECOVERS: &str = "recovers";
/// With `recovery: settled`, [`RECOVERS`] also waits until all objects are settled.
pub const SETTLED: &str = "settled";
pub const STAYS_UP: &str = "stays-up";
pub const UPDATED: &str = "updated";
pub const ANSWERED: &str = "answered";
pub const LOGIN_KEPT: &str = "login-kept";
pub const KUBERNETES_ACCEPTS: &str = "kubernetes-accepts";
pub const NO_JOB_FAILS: &str = "no-job-fails";
pub const WHOLE_LOG: &str = "whole-log";
/// The claims about a whole run.
const OF_RUN: [&str; 4] = [KUBERNETES_ACCEPTS, NO_JOB_FAILS, STAYS_UP, WHOLE_LOG];
pub const OPERATOR_STAYS_UP: &str = "the operator does not crash by itself";
pub const OPERATOR_RESTS: &str = "the operator comes to rest";
/// The names that a load cannot have.
pub(crate) const RESERVED: [&str; 6] = [TWO_AT_ONCE, "elections", "holds", "starts", "wait", "rollout"];

/// Something that must be true of a run.
#[derive(Debug)]
pub struct Expectation {
    /// Its position in the file, such as `line 12: expect[0]`.
    pub place: String,
    /// The expectation as reports show it.
    pub text: String,
    pub claim: Claim,
    pub mode: Mode,
    /// The index of the step whose start is time zero for this expectation. `None` means the start of the run.
    pub after: Option<usize>,
}

#[derive(Debug)]
pub enum Claim {
    /// The condition of a `wait` or a `rollout status` is true.
    State(Box<ConditionLine>),
    /// Two copies of one pod run at the same time.
    TwoAtOnce,
    Measure {
        measure: Measure,
        comparison: Comparison,
        bound: u64,
    },
    /// Each acknowledged change of this load is in the log.
    Kept(String),
    /// The history of this load is valid in its model. The isolation level applies only to transactions.
    History(String, Level),
    /// The step with this index has not failed.
    Succeeded(usize),
    Object(ObjectClaim),
    /// After the faults, the pods are back and writes succeed.
    Recovers,
    /// The scenario's operator is idle at the end of the run.
    OperatorRests,
    /// No container of the operator exits without a fault.
    OperatorStaysUp,
    /// No container ends without a fault.
    StaysUp,
    /// The run produced the required evidence. If the evidence is missing, the run is undecided rather than failed.
    Observed(Requirement),
    /// No step has made a change that Holdfast allows and Kubernetes rejects.
    KubernetesAccepts,
    /// No standalone Job or pod fails, such as a migration or a Helm hook.
    NoJobFails,
    /// A checker finds no violation, or is turned off.
    Checker {
        name: String,
        is_excused: bool,
    },
}

/// Evidence without which a run must not pass.
#[derive(Debug)]
pub enum Requirement {
    /// The service account fault on this line of the scenario has affected at least one API request.
    RequestHit(u64),
    /// The step with this index has affected at least one of these pods.
    PodsHit(usize, Pods),
    /// Each pod of this load has responded before the first fault.
    Answered(String),
    /// The password of a load is still in its Secret, in this namespace.
    LoginKept(String, SecretKey),
    /// At the end, each of these pods has the newest revision of its StatefulSet.
    Updated(Pods),
    /// The servers have dropped no event of the run.
    WholeLog,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Measure {
    /// A quantile of the latency of a load's changes, given in thousandths.
    Quantile {
        load: String,
        permille: usize,
    },
    Count {
        load: String,
        is_done: bool,
    },
    Elections,
    Holds,
    /// The number of container starts.
    Starts,
    /// The total time in which two copies of a pod ran.
    TwoAtOnce,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    Less,
    AtMost,
    Equal,
    AtLeast,
    More,
}

impl Comparison {
    pub const fn holds(self, value: u64, bound: u64) -> bool {
        match self {
            Self::Less => value < bound,
            Self::AtMost => value <= bound,
            Self::Equal => value == bound,
            Self::AtLeast => value >= bound,
            Self::More => value > bound,
        }
    }
}

/// When a claim must be true.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The claim must hold at the first step, or else the run has no verdict.
    SteadyBefore,
    SteadyAfter,
    /// The claim must hold at some moment up to this time.
    By(u64),
    Ever,
    Never,
    Always,
    During(u64, u64),
    /// The claim must hold for this long, starting with the first fault.
    FromFirstFault(u64),
    /// The claim must hold while any fault is active.
    DuringFaults,
    End,
}

impl Mode {
    /// Returns whether the claim must hold during a whole period, rather than at one moment.
    pub const fn is_throughout(self) -> bool {
        matches!(self, Self::Never | Self::Always | Self::During(..) | Self::FromFirstFault(_) | Self::DuringFaults)
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub(crate) struct FileExpectation {
    about: Option<String>,
    after: Option<String>,
    by: Option<String>,
    during: Option<String>,
    that: Option<String>,
    always: Option<String>,
    never: Option<String>,
    ever: Option<String>,
    end: Option<String>,
    succeeds: Option<String>,
    is: Option<String>,
    object: Option<String>,
    count: Option<usize>,
    min_creations: Option<usize>,
    max_creations: Option<usize>,
    #[serde(default)]
    fields: BTreeMap<String, Value>,
}

impl Expectation {
    /// Returns the two expectations for one line of `steady`: one for before the steps, and one for afterwards.
    pub(crate) fn steady(place: &str, line: &str, reader: &mut Reader, loads: &[Load]) -> Result<Vec<Self>, Error> {
        let mut read = |(mode, when)| {
            let (text, claim) = (format!("steady {when}: {}", reader.fill(line)), Claim::read(line, reader, loads)?);
            Ok(Self { place: place.to_owned(), text, claim, mode, after: None })
        };
        [(Mode::SteadyBefore, "before"), (Mode::SteadyAfter, "afterwards")].into_iter().map(&mut read).collect()
    }

    /// Adds a consistency expectation for each load that has a model but no such expectation. Transaction loads need an explicit
    /// one, because only the user knows the promised isolation level.
    pub(crate) fn add_for_models(all: &mut Vec<Self>, loads: &[Load]) -> Result<(), Error> {
        for (Load { place, name, .. }, model) in
            loads.iter().filter_map(|load| Some((load, load.model.as_ref()?.model)))
        {
            if all.iter().any(|one| matches!(&one.claim, Claim::History(load, _) if load == name)) {
                continue;
            }
            if model == Model::Append {
                return Err(format!(
                    "{place}: `model: append` needs an expectation with a level, such as {{always: {name}, is: serializable}}"
                ).into());
            }
            let text = text_of_history(name, model, Level::StrictSerializable);
            let claim = Claim::History(name.clone(), Level::StrictSerializable);
            all.push(Self { place: place.clone(), text, claim, mode: Mode::Always, after: None });
        }
        Ok(())
    }

    /// Adds the expectations that an operator and the steps imply, so that a run does not pass merely because a fault hit
    /// nothing.
    pub(crate) fn add_implied(all: &mut Vec<Self>, has_operator: bool, steps: &[Step]) {
        let mut add = |place: &str, text: &str, claim| {
            all.push(Self { place: place.to_owned(), text: text.to_owned(), claim, mode: Mode::End, after: None });
        };
        if has_operator {
            add("operator", OPERATOR_STAYS_UP, Claim::OperatorStaysUp);
            add("operator", OPERATOR_RESTS, Claim::OperatorRests);
        }
        for Step { place, action, .. } in steps.iter().filter(|step| !step.may_fail) {
            if action.injection().is_some_and(Injection::is_of_account) {
                let text = format!("the fault of line {} hits a request", place.line);
                add(&place.to_string(), &text, Claim::Observed(Requirement::RequestHit(place.line)));
            }
        }
        for (place, pods) in steps.iter().filter_map(|step| Some((step.place, step.hits.clone()?))) {
            let text = format!("the step of line {} hits a {pods}", place.line);
            add(&place.to_string(), &text, Claim::Observed(Requirement::PodsHit(place.index, pods)));
        }
    }

    /// Returns the condition that a run waits for, if the expectation has one of these modes.
    pub fn awaited_in(&self, modes: &[Mode]) -> Option<&ConditionLine> {
        match &self.claim {
            Claim::State(asked) if modes.contains(&self.mode) => Some(asked),
            _ => None,
        }
    }

    /// Returns the names of the checkers that these expectations turn off.
    pub fn excused(all: &[Self]) -> Vec<String> {
        let name = |one: &Self| match &one.claim {
            Claim::Checker { name, is_excused: true } => Some(name.clone()),
            _ => None,
        };
        all.iter().filter_map(name).collect()
    }
}

fn text_of_history(load: &str, model: Model, level: Level) -> String {
    match model {
        Model::Set => format!("every acknowledged write of {load:?} is kept"),
        Model::Register => format!("the operations of {load:?} are linearizable"),
        Model::Append => format!("the transactions of {load:?} keep the level {level}"),
    }
}

impl FileExpectation {
    pub(crate) fn read(
        self,
        place: &str,
        reader: &mut Reader,
        loads: &[Load],
        steps: &[Step],
    ) -> Result<Expectation, Error> {
        if let Some(claim) = self.object_claim(reader)? {
            let text = self.about.map_or_else(|| claim.text(), |about| reader.fill(&about));
            return Ok(Expectation {
                place: place.to_owned(),
                text,
                claim: Claim::Object(claim),
                mode: Mode::End,
                after: None,
            });
        }
        let (mut mode, when, line) = self.mode(reader)?;
        let (line, mut text) = (line.clone(), format!("{when}: {}", reader.fill(line)));
        let model =
            loads.iter().find(|load| load.name == reader.fill(&line)).and_then(|load| Some(load.model.as_ref()?.model));
        let find = |name: &String| steps.iter().position(|step| step.name.as_ref() == Some(name));
        let is = self.is.as_ref().map(|is| reader.fill(is));
        let level = is.as_ref().and_then(|is| is.parse::<Level>().ok());
        let field = self.claim_field();
        let claim = match (is.as_deref(), reader.fill(&line)) {
            (Some(_), _) if mode != Mode::Always => return Err("`is` needs `always`".into()),
            (None, name) if self.succeeds.is_some() => {
                text = format!("the step {name:?} succeeds");
                Claim::Succeeded(find(&name).ok_or_else(|| format!("succeeds: no step is called {name:?}"))?)
            }
            (None, word) if word == RECOVERS && mode == Mode::End => {
                "the program recovers".clone_into(&mut text);
                Claim::Recovers
            }
            (is, word) if is == Some(RECOVERS) || is.is_none() && word == RECOVERS => {
                return Err("`recovers` is about the end of a run: expected {end: recovers}".into());
            }
            (Some(is), name)
                if matches!(
                    (is, model, level),
                    ("acknowledged-kept", Some(Model::Set), _)
                        | ("linearizable", Some(Model::Register), _)
                        | (_, Some(Model::Append), Some(_))
                ) =>
            {
                if self.after.is_some() {
                    return Err("after: a history is judged as a whole".into());
                }
                let level = level.unwrap_or(Level::StrictSerializable);
                text = model.map(|model| text_of_history(&name, model, level)).unwrap_or_default();
                Claim::History(name, level)
            }
            (Some(is @ (ANSWERED | LOGIN_KEPT)), name) => {
                let requirement;
                (requirement, text) = Requirement::of_load(is, &name, loads)?;
                Claim::Observed(requirement)
            }
            (None, filled) if mode == Mode::End && filled.split(' ').next() == Some(UPDATED) => {
                Claim::updated(&line, reader, &mut text).at(field)?
            }
            (None, word) if mode == Mode::Always && OF_RUN.contains(&word.as_str()) => Claim::of_run(&word, &mut text),
            (Some(other), _) if model == Some(Model::Append) => {
                return Err(
                    format!("is: expected one of {}, not {other:?}", Level::ALL.map(Level::as_str).join(", ")).into()
                );
            }
            (Some(_), name) if level.is_some() => {
                return Err(format!("{name:?} is no load with `model: append`").into());
            }
            (Some("linearizable"), name) => return Err(format!("{name:?} is no load with `model: register`").into()),
            (Some("never"), line_filled) => {
                (mode, text) = (Mode::Never, format!("never: {line_filled}"));
                Claim::read(&line, reader, loads).at(field)?
            }
            (Some("acknowledged-kept"), name) if loads.iter().any(|load| load.name == name && load.is_built_in()) => {
                text = format!("every acknowledged change of {name:?} is in the log");
                Claim::Kept(name)
            }
            (Some("acknowledged-kept"), name) => {
                return Err(format!("{name:?} is no built-in load, and none with `model: set`").into());
            }
            (Some(is @ ("kept" | "excused")), name) => Claim::checker(name, is == "excused").at(field)?,
            (Some(other), _) => {
                return Err(format!(
                    "is: expected never, kept, excused, acknowledged-kept, linearizable, answered or login-kept, not {other:?}"
                ).into());
            }
            (None, name) if mode == Mode::Always && !name.contains(' ') && name != TWO_AT_ONCE => {
                Claim::checker(name, false).at(field)?
            }
            (None, _) => Claim::read(&line, reader, loads).at(field)?,
        };
        let after = self
            .after
            .as_ref()
            .map(|name| find(name).ok_or_else(|| format!("after: no step is called {name:?}")))
            .transpose()?;
        let text = self.after.as_ref().map_or(text.clone(), |name| format!("after {name:?}, {text}"));
        Ok(Expectation {
            place: place.to_owned(),
            text: self.about.map_or(text, |about| reader.fill(&about)),
            claim,
            mode,
            after,
        })
    }

    fn object_claim(&self, reader: &Reader) -> Result<Option<ObjectClaim>, Error> {
        let field =
            |(path, value): (&String, &Value)| (path.clone(), (!value.is_null()).then(|| reader.fill(&text_of(value))));
        let claim = ObjectClaim {
            object: reader.fill(self.object.as_deref().unwrap_or_default()),
            count: self.count,
            min_creations: self.min_creations,
            max_creations: self.max_creations,
            fields: self.fields.iter().map(field).collect(),
        };
        let Self { after, by, during, that, always, never, ever, end, succeeds, is, .. } = self;
        match self.object {
            None if claim.is_empty() => Ok(None),
            None => Err("`count`, `minCreations`, `maxCreations` and `fields` need `object`".into()),
            Some(_)
                if [after, by, during, that, always, never, ever, end, succeeds, is]
                    .iter()
                    .any(|one| one.is_some()) =>
            {
                Err("`object` is about the whole run, and takes no time and no other claim".into())
            }
            Some(_) => claim.check().map(|()| Some(claim)),
        }
    }

    /// Returns the name of the field that has the claim.
    fn claim_field(&self) -> &'static str {
        let fields = [("always", &self.always), ("never", &self.never), ("ever", &self.ever), ("end", &self.end)];
        fields.into_iter().find(|(_, text)| text.is_some()).map_or("that", |(name, _)| name)
    }

    /// Returns the mode, a description of the mode, and the text of the claim.
    fn mode(&self, reader: &Reader) -> Result<(Mode, String, &String), Error> {
        let that = || self.that.as_ref().ok_or("`by` and `during` need `that`");
        let mut found = Vec::new();
        if let Some(by_ms) = reader.time("by", self.by.as_ref())? {
            found.push((Mode::By(by_ms), format!("within {}", seconds(by_ms)), that()?));
        }
        if let Some(text) = self.during.as_ref().map(|text| reader.fill(text)) {
            let time = |text: &str| {
                duration::parse_ms(text.trim_start_matches('+')).map_err(|_| "during: expected faults, 4s..10s or 30s")
            };
            let (mode, when) = match text.split_once("..") {
                None if text == "faults" => (Mode::DuringFaults, "during the faults".to_owned()),
                None => (Mode::FromFirstFault(time(&text)?), format!("for {text} from the first fault on")),
                Some((from, to)) if time(to)? <= time(from)? => {
                    return Err("during: the range ends before it begins".into());
                }
                Some((from, to)) => (Mode::During(time(from)?, time(to)?), format!("from {from} to {to}")),
            };
            found.push((mode, when, that()?));
        }
        let has_unused_that = found.is_empty() && self.that.is_some();
        for (mode, when, line) in [
            (Mode::Always, "always", &self.always),
            (Mode::Never, "never", &self.never),
            (Mode::Ever, "at some time", &self.ever),
            (Mode::End, "in the end", &self.end),
            (Mode::Ever, "", &self.succeeds),
        ] {
            found.extend(line.as_ref().map(|line| (mode, when.to_owned(), line)));
        }
        match found.pop() {
            Some(one) if found.is_empty() && !has_unused_that => Ok(one),
            _ => Err("expected one of `by` or `during` with `that`, `always`, `never`, `ever`, `end`, `succeeds` or `object`".into()),
        }
    }
}

impl Requirement {
    /// Parses `is: answered` or `is: login-kept`, and returns the requirement with its description.
    fn of_load(is: &str, name: &str, loads: &[Load]) -> Result<(Self, String), Error> {
        let model = loads.iter().find(|load| load.name == name).and_then(|load| load.model.as_ref());
        let model = model.ok_or_else(|| format!("{name:?} is no load with a model"))?;
        if is == ANSWERED {
            return Ok((Self::Answered(name.to_owned()), format!("each pod of {name:?} responds")));
        }
        let model = model.last();
        let password = model.password().ok_or_else(|| format!("{name:?} is no load with a `password`"))?;
        let text = format!("the password of {name:?} stays in its Secret");
        Ok((Self::LoginKept(model.pods.namespace.clone(), password.clone()), text))
    }
}

impl Claim {
    /// Parses one of the keywords in [`OF_RUN`], and writes the claim's description to `text`.
    fn of_run(word: &str, text: &mut String) -> Self {
        let (claim, words) = match word {
            WHOLE_LOG => (Self::Observed(Requirement::WholeLog), "the log has all events of the run"),
            STAYS_UP => (Self::StaysUp, "no container ends without a fault"),
            NO_JOB_FAILS => (Self::NoJobFails, "no Job fails"),
            _ => (Self::KubernetesAccepts, "Kubernetes would accept the changes of the steps"),
        };
        words.clone_into(text);
        claim
    }

    /// Parses `updated pods -l LABELS`, and writes the claim's description to `text`.
    fn updated(line: &str, reader: &Reader, text: &mut String) -> Result<Self, Error> {
        let pods = Pods::parse_hits(reader.words(line)?.split_off(1))?;
        *text = format!("each {pods} is updated");
        Ok(Self::Observed(Requirement::Updated(pods)))
    }

    fn checker(name: String, is_excused: bool) -> Result<Self, Error> {
        let is_known = sim::checker::all().iter().any(|checker| checker.name() == name);
        if !is_known && (is_excused || name != sim::judge::ONE_HISTORY) {
            return Err(
                format!("{name:?} is no checker that can be named: docs/internals/checkers.md lists them").into()
            );
        }
        Ok(Self::Checker { name, is_excused })
    }

    fn read(line: &str, reader: &mut Reader, loads: &[Load]) -> Result<Self, Error> {
        let filled = reader.fill(line);
        let words: Vec<&str> = filled.split_whitespace().collect();
        let sign = |word: &str| match word {
            "<" => Some(Comparison::Less),
            "<=" => Some(Comparison::AtMost),
            "=" | "==" => Some(Comparison::Equal),
            ">=" => Some(Comparison::AtLeast),
            ">" => Some(Comparison::More),
            _ => None,
        };
        let (subject, comparison, bound) = match words[..] {
            [TWO_AT_ONCE] => return Ok(Self::TwoAtOnce),
            [ref subject @ .., word, bound] if subject.len() <= 2 && sign(word).is_some() => {
                (subject, sign(word), bound)
            }
            _ => return reader.condition(line).map(|asked| Self::State(Box::new(asked))),
        };
        let measure = match *subject {
            ["elections"] => Measure::Elections,
            ["holds"] => Measure::Holds,
            ["starts"] => Measure::Starts,
            [TWO_AT_ONCE] => Measure::TwoAtOnce,
            [load, _] if loads.iter().all(|known| known.name != load) => {
                return Err(format!("{load:?} is no load of this scenario").into());
            }
            [load, count @ ("done" | "failed")] => Measure::Count { load: load.to_owned(), is_done: count == "done" },
            [load, "p50"] => Measure::Quantile { load: load.to_owned(), permille: 500 },
            [load, "p99"] => Measure::Quantile { load: load.to_owned(), permille: 990 },
            [load, "max"] => Measure::Quantile { load: load.to_owned(), permille: 1_000 },
            _ => {
                return Err(
                    "expected elections, holds, starts, two-at-once, or a load with p50, p99, max, done or failed"
                        .into(),
                );
            }
        };
        let bound = match measure {
            Measure::Quantile { .. } | Measure::TwoAtOnce => duration::parse_ms(bound)?,
            _ => bound.parse().map_err(|_| format!("expected a number, not {bound:?}"))?,
        };
        Ok(Self::Measure { measure, comparison: comparison.unwrap_or(Comparison::Equal), bound })
    }
}
