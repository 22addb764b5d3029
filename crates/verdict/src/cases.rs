//! The results of many runs: the rows of a check, the episodes of a search, the plans for an operator, or the parts of one run.

use std::collections::BTreeSet;
use std::time::Duration;

use console::error::{CliError, Failure};
use serde::{Serialize, Serializer};

use super::evaluation::Finding;
use super::judgement::{Conclusion, FailureKind, Judgement};

/// The name of the case that says whether a run has executed all its steps.
const STEPS: &str = "the steps are carried out";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    Concluded(Conclusion),
    /// The case fails only in ways that the user accepts, and nothing in it is undecided.
    Accepted,
    NotTried,
}

impl Status {
    pub const PASSED: Self = Self::Concluded(Conclusion::Passed);
    pub const WRONG: Self = Self::Concluded(Conclusion::Wrong);
    pub const UNDECIDED: Self = Self::Concluded(Conclusion::Undecided);
    pub const NOT_STARTED: Self = Self::Concluded(Conclusion::NotStarted);

    /// Returns whether the case has passed, or its failure is accepted.
    pub const fn is_good(self) -> bool {
        matches!(self, Self::PASSED | Self::Accepted)
    }
}

impl Serialize for Status {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(match self {
            Self::Concluded(conclusion) => conclusion.as_str(),
            Self::Accepted => "accepted",
            Self::NotTried => "notTried",
        })
    }
}

/// One named result, such as a row of a check. Only a [`Judgement`] or the read of a crash state can make a case pass.
#[derive(Clone, Debug)]
pub struct Case {
    pub name: String,
    /// The finding, or the reason why there is none.
    pub message: String,
    pub details: Vec<String>,
    /// The length of its run, or zero if it has none.
    pub took: Duration,
    status: Status,
    kinds: BTreeSet<FailureKind>,
    /// For each failure, the names under which it can be accepted.
    failures: Vec<Vec<String>>,
    /// For a failed run: the reason why another part of the run is undecided.
    doubt: Option<String>,
}

impl Case {
    fn new(name: &str, status: Status, message: &str) -> Self {
        Self {
            name: name.to_owned(),
            message: message.to_owned(),
            details: Vec::new(),
            took: Duration::ZERO,
            status,
            kinds: BTreeSet::new(),
            failures: Vec::new(),
            doubt: None,
        }
    }

    /// Creates the case for a run. A failure can be accepted as `SCOPE:KIND`, where `SCOPE` is any of `scopes`.
    pub fn from_run(name: &str, judgement: &Judgement, scopes: &[String]) -> Self {
        let names = |kind: &FailureKind| match kind {
            FailureKind::BrokenPromise => Vec::new(),
            _ => scopes.iter().map(|scope| format!("{scope}:{kind}")).collect(),
        };
        Self {
            took: judgement.took,
            kinds: judgement.failures().clone(),
            failures: judgement.failures().iter().map(names).collect(),
            doubt: judgement.doubt().map(str::to_owned),
            ..Self::new(name, Status::Concluded(judgement.conclusion()), &judgement.headline)
        }
    }

    /// Returns a not-tried case if the run is undecided only because its step hit no target pod.
    pub fn from_miss(name: &str, judgement: &Judgement, reason: &str) -> Option<Self> {
        judgement.lacks_only_hit().then(|| Self::not_tried(name, reason))
    }

    /// Creates the case for a run whose end state differs from that of the fault-free runs. A difference can be accepted only if it
    /// has a name.
    pub fn from_differences(name: &str, message: &str, differences: Vec<Option<String>>) -> Self {
        let failures = differences.into_iter().map(Vec::from_iter).collect();
        Self { failures, ..Self::new(name, Status::WRONG, message) }
    }

    /// Creates the case for a program that was started on a crash state. Its failure can be accepted as `SCOPE:KIND`.
    pub fn from_crash_state(name: &str, failure: Option<(&str, FailureKind)>, message: &str) -> Self {
        Self {
            kinds: failure.iter().map(|(_, kind)| *kind).collect(),
            failures: failure.iter().map(|(scope, kind)| vec![format!("{scope}:{kind}")]).collect(),
            ..Self::new(name, if failure.is_some() { Status::WRONG } else { Status::PASSED }, message)
        }
    }

    /// Returns a case for which no run gives a result.
    pub fn undecided(name: &str, reason: &str) -> Self {
        Self::new(name, Status::UNDECIDED, reason)
    }

    pub fn not_tried(name: &str, reason: &str) -> Self {
        Self::new(name, Status::NotTried, reason)
    }

    pub const fn status(&self) -> Status {
        self.status
    }

    pub const fn kinds(&self) -> &BTreeSet<FailureKind> {
        &self.kinds
    }

    /// Replaces its message and its details.
    pub fn described(self, message: impl Into<String>, details: Vec<String>) -> Self {
        Self { message: message.into(), details, ..self }
    }

    pub fn lasting(self, took: Duration) -> Self {
        Self { took, ..self }
    }
}

/// A list of cases, which gives one conclusion and the exit code.
#[derive(Clone, Debug, Default)]
pub struct Cases {
    all: Vec<Case>,
    accepted: BTreeSet<String>,
    /// Whether the list can pass with some undecided cases, as that of a search can.
    tolerates_undecided: bool,
    /// The reason why the list as a whole is undecided.
    doubt: Option<CliError>,
    /// The notes and the `not covered:` lines that apply to the whole list.
    gaps: Vec<String>,
}

impl Cases {
    /// Returns an empty list, which passes only if each of its cases is decided.
    pub fn new(accepted: BTreeSet<String>) -> Self {
        Self { accepted, ..Self::default() }
    }

    /// Returns an empty list for a search, which tolerates undecided cases. The search calls [`Self::add_doubt`] if there are too many.
    pub fn for_search(accepted: BTreeSet<String>) -> Self {
        Self { tolerates_undecided: true, ..Self::new(accepted) }
    }

    /// Returns the parts of one run: its steps, each expectation, and the checkers.
    pub fn from_parts(judgement: &Judgement) -> Self {
        let has_begun = judgement.conclusion() != Conclusion::NotStarted;
        let undecided = if has_begun { Status::UNDECIDED } else { Status::NOT_STARTED };
        let case = |finding: &Finding| {
            let status = match (finding.is_met, finding.is_undecided || finding.is_premise) {
                (true, _) => Status::PASSED,
                (false, true) => undecided,
                (false, false) if has_begun => Status::WRONG,
                (false, false) => undecided,
            };
            Case::new(&finding.text, status, "").described(&finding.sentence, finding.evidence())
        };
        let status = if judgement.failure.is_none() && has_begun { Status::PASSED } else { undecided };
        let steps = Case::new(STEPS, status, "")
            .described(judgement.failure.clone().unwrap_or_default(), judgement.notes.clone())
            .lasting(judgement.took);
        let findings = judgement.findings().filter(|one| judgement.shows(one));
        Self { all: std::iter::once(steps).chain(findings.map(case)).collect(), ..Self::default() }
    }

    /// Creates the list for a command that failed before it started a run.
    pub fn from_refusal(error: &CliError) -> Self {
        let case = Case::new(STEPS, Status::NOT_STARTED, "").described(&error.message, error.details.clone());
        Self { all: vec![case], ..Self::default() }
    }

    /// Marks a failed case as accepted if all its failures are accepted. If a part of its run is undecided, the case becomes
    /// undecided instead.
    pub fn apply_accepted(&self, mut case: Case) -> Case {
        let is_accepted = |names: &Vec<String>| names.iter().any(|name| self.accepted.contains(name));
        if case.status != Status::WRONG || case.failures.is_empty() || !case.failures.iter().all(is_accepted) {
            return case;
        }
        case.status = Status::Accepted;
        if let Some(doubt) = &case.doubt {
            case.status = Status::UNDECIDED;
            case.message = format!("{}. That is accepted, but the rest is undecided: {doubt}", case.message);
        }
        case
    }

    pub fn add(&mut self, case: Case) {
        self.all.push(self.apply_accepted(case));
    }

    /// Adds a line to the last case.
    pub fn add_detail(&mut self, line: String) {
        if let Some(last) = self.all.last_mut() {
            last.details.push(line);
        }
    }

    /// Records a reason why the list cannot pass. Only the first reason is kept.
    pub fn add_doubt(&mut self, error: CliError) {
        self.doubt.get_or_insert(error);
    }

    pub fn add_gaps(&mut self, gaps: Vec<String>) {
        self.gaps.extend(gaps.iter().map(|gap| format!("not covered: {gap}")));
    }

    pub fn add_note(&mut self, note: String) {
        self.gaps.push(note);
    }

    pub fn has_failure(&self) -> bool {
        self.count(Status::WRONG) > 0
    }

    pub const fn accepted(&self) -> &BTreeSet<String> {
        &self.accepted
    }

    pub fn iter(&self) -> impl Iterator<Item = &Case> {
        self.all.iter()
    }

    pub fn count(&self, status: Status) -> usize {
        self.all.iter().filter(|case| case.status == status).count()
    }

    /// Returns the number of cases that have passed, or are accepted.
    pub fn count_good(&self) -> usize {
        self.all.iter().filter(|case| case.status.is_good()).count()
    }

    pub fn conclusion(&self) -> Conclusion {
        let not_started = self.count(Status::NOT_STARTED);
        if self.count(Status::WRONG) > 0 {
            Conclusion::Wrong
        } else if self.doubt.is_some() {
            Conclusion::Undecided
        } else if self.tolerates_undecided || not_started + self.count(Status::UNDECIDED) == 0 {
            Conclusion::Passed
        } else if not_started > 0 {
            Conclusion::NotStarted
        } else {
            Conclusion::Undecided
        }
    }

    /// Returns a summary case: undecided if the list has a doubt, and otherwise passed with `message`.
    pub fn summary_case(&self, name: &str, message: &str) -> Case {
        match &self.doubt {
            Some(error) => {
                Case::undecided(name, "").described(&error.message, [error.details.as_slice(), &self.gaps].concat())
            }
            None => Case::new(name, Status::PASSED, "").described(message, self.gaps.clone()),
        }
    }

    /// Sums up the list as one case of another list.
    pub fn to_case(&self, name: &str) -> Case {
        match self.all.iter().find(|case| case.status == Status::WRONG) {
            Some(wrong) => Case { name: name.to_owned(), failures: Vec::new(), ..wrong.clone() },
            None if self.conclusion() == Conclusion::Passed || self.doubt.is_some() => {
                let count = self.count_good();
                self.summary_case(name, &format!("{count} {}", if count == 1 { "run" } else { "runs" }))
            }
            None => Case::undecided(name, "some runs are undecided"),
        }
    }

    /// Converts the conclusion to the command's result. The exit code is 1 for a failure, 2 for a usage error, and 3 if the list is
    /// undecided.
    pub fn result(&self) -> Result<(), CliError> {
        let error = self.doubt.clone().unwrap_or_else(CliError::quiet);
        match self.conclusion() {
            Conclusion::Passed => Ok(()),
            Conclusion::Wrong => {
                Err(CliError { failure: Failure::Refused, hint: self.acceptance_hint().or(error.hint), ..error })
            }
            _ if error.failure == Failure::Refused => Err(error.undecided()),
            _ => Err(error),
        }
    }

    fn acceptance_hint(&self) -> Option<String> {
        let wrong = self.all.iter().filter(|case| case.status == Status::WRONG);
        let mut names: Vec<&str> = Vec::new();
        for name in wrong.flat_map(|case| &case.failures).filter_map(|names| names.first()) {
            if !names.contains(&name.as_str()) {
                names.push(name);
            }
        }
        (!names.is_empty()).then(|| format!("if these are known: --accept {}", names.join(",")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{MET, REFUTED, WITHOUT_PERIOD, judged};

    fn case(scope: &str, expectations: &[&str]) -> Case {
        Case::from_run(scope, &judged("do: get pods", expectations, |_| {}), &["other".to_owned(), scope.to_owned()])
    }

    fn exit_code(cases: &Cases) -> u8 {
        cases.result().err().map_or(0, |error| error.failure as u8)
    }

    #[test]
    fn coverage_gaps_become_a_case() {
        let mut cases = Cases::for_search([].into());
        cases.add(case("crash", &[MET]));
        cases.add_gaps(vec!["drain".to_owned()]);
        assert_eq!(cases.to_case("search").details, ["not covered: drain"]);
    }

    #[test]
    fn an_accepted_failure_excuses_only_itself() {
        let cases = Cases::new(["crash:unexpected".to_owned()].into());
        for (scope, expectations, status) in [
            ("crash", &[REFUTED][..], Status::Accepted),
            ("drain", &[REFUTED], Status::WRONG),
            ("crash", &[REFUTED, WITHOUT_PERIOD], Status::UNDECIDED),
            ("crash", &[MET], Status::PASSED),
        ] {
            assert_eq!(cases.apply_accepted(case(scope, expectations)).status(), status, "{scope}: {expectations:?}");
        }
        let differences = vec![Some("crash:unexpected".to_owned()), None];
        assert_eq!(cases.apply_accepted(Case::from_differences("", "", differences)).status(), Status::WRONG);
    }

    #[test]
    fn list_passes_only_if_all_cases_pass() {
        for (expectations, has_doubt, code_of_check, code_of_search) in [
            (&[MET, MET][..], false, 0, 0),
            (&[MET, WITHOUT_PERIOD], false, 3, 0),
            (&[MET], true, 3, 3),
            (&[WITHOUT_PERIOD, REFUTED], true, 1, 1),
        ] {
            for (mut cases, code) in [(Cases::default(), code_of_check), (Cases::for_search([].into()), code_of_search)]
            {
                for expectation in expectations {
                    cases.add(case("crash", &[expectation]));
                }
                if has_doubt {
                    cases.add_doubt(CliError::refused("interrupted"));
                }
                assert_eq!(exit_code(&cases), code, "{expectations:?}");
                assert_eq!(cases.to_case("all").status(), Status::Concluded(cases.conclusion()));
            }
        }
    }

    #[test]
    fn run_is_not_tried_if_only_its_fault_missed() {
        for (expectation, is_miss) in [(MET, true), (REFUTED, false), (WITHOUT_PERIOD, false)] {
            let judgement = judged("do: drain n1, hits: pods -l app=db", &[expectation], |_| {});
            assert_eq!(Case::from_miss("drain", &judgement, "").is_some(), is_miss, "{expectation}");
        }
    }

    #[test]
    fn the_parts_of_a_run_have_its_conclusion() {
        for expectations in [&[MET][..], &[REFUTED, WITHOUT_PERIOD], &[WITHOUT_PERIOD]] {
            for (never_began, failure) in [(false, None), (false, Some("no pod")), (true, Some("no pod"))] {
                let judgement = judged("do: get pods", expectations, |run| {
                    run.never_began = never_began;
                    run.failure = failure.map(str::to_owned);
                });
                assert_eq!(Cases::from_parts(&judgement).conclusion(), judgement.conclusion(), "{expectations:?}");
            }
        }
    }
}
