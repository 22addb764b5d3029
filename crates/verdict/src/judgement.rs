//! The result of one run. Every output of a run renders this value.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use clap::ValueEnum;
use console::error::{CliError, Failure};
use console::print::some_names;
use scenario::Scenario;
use scenario::expectation::Expectation;
use serde::{Serialize, Serializer};
use timeline::Timeline;
use timeline::log::{Checked, Violation};

use super::evaluation::{Cause, Finding, evaluate};
use super::evidence::Evidence;
use super::{diagnosis, notes};

/// The text of the expectation that every run has.
pub const PROMISES: &str = "Holdfast keeps its promises";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conclusion {
    Passed,
    /// An expectation is refuted, or Holdfast has broken a promise.
    Wrong,
    /// Nothing is wrong, but the run proves too little, or was aborted.
    Undecided,
    NotStarted,
}

impl Conclusion {
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Wrong => "wrong",
            Self::Undecided => "undecided",
            Self::NotStarted => "notStarted",
        }
    }

    /// Sets the exit code of `error` for this conclusion: 3 if the run is undecided, and 1 otherwise.
    pub fn with_exit_code(self, error: CliError) -> CliError {
        if self == Self::Undecided { error.undecided() } else { CliError { failure: Failure::Refused, ..error } }
    }

    /// Returns the `verdict` field of `result.json`, which is `failed` for both wrong and undecided runs.
    pub const fn verdict(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Wrong | Self::Undecided => "failed",
            Self::NotStarted => "none",
        }
    }
}

impl Serialize for Conclusion {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.as_str())
    }
}

/// The name of a failure in `--accept`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum FailureKind {
    LostWrites,
    /// A split brain, replicas that differ for good, or an unexpected value.
    WrongData,
    NoRecovery,
    /// A step that must succeed has failed, or would fail in Kubernetes.
    Rejected,
    /// Any other expectation is refuted.
    Unexpected,
    /// A bug of Holdfast, which nobody can accept.
    #[value(skip)]
    BrokenPromise,
}

impl FailureKind {
    pub const fn words(self) -> &'static str {
        match self {
            Self::LostWrites => "lost writes",
            Self::WrongData => "wrong data",
            Self::NoRecovery => "no recovery",
            Self::Rejected => "rejected",
            Self::Unexpected => "unexpected",
            Self::BrokenPromise => "Holdfast violated one of its invariants",
        }
    }
}

impl fmt::Display for FailureKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().as_ref().map_or("broken-promise", |value| value.get_name()))
    }
}

/// The conclusion of a run, with its reasons. The field names are those of `result.json`.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Judgement {
    conclusion: Conclusion,
    failures: BTreeSet<FailureKind>,
    /// The finding in one sentence.
    pub headline: String,
    /// Caveats that the reader needs in order to trust the conclusion.
    pub notes: Vec<String>,
    /// The known reasons for its failures, each with a remedy.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub causes: Vec<String>,
    /// Why the steps ended early.
    pub failure: Option<String>,
    pub expectations: Vec<Finding>,
    pub checkers: Finding,
    /// The evidence of each load with a model.
    pub evidence: Vec<Evidence>,
    #[serde(skip)]
    pub is_aborted: bool,
    /// From the first step to the end of the run.
    #[serde(skip)]
    pub took: Duration,
    /// The warning that the disks of the run were harsher than real ones.
    #[serde(skip)]
    caveat: Option<String>,
}

/// Judges a run. `checked` is the result of Holdfast's own checkers on it.
pub fn judge(scenario: &Scenario, timeline: &Timeline, checked: &Checked) -> Judgement {
    // The simulator stops at the first violation.
    let is_aborted = timeline.failure.is_some() || (timeline.is_simulated && checked.is_err());
    let mut expectations = evaluate(scenario, timeline, checked);
    for finding in &mut expectations {
        if timeline.never_began {
            finding.withdraw("the run did not begin");
        } else if is_aborted {
            finding.withdraw_unless_final();
        } else if timeline.is_generated {
            finding.excuse_missing_period();
        }
    }
    let checkers = finding_of_checkers(checked);
    let conclusion = if !checkers.is_met {
        Conclusion::Wrong
    } else if timeline.never_began || expectations.iter().any(|one| one.is_premise && !one.is_met) {
        Conclusion::NotStarted
    } else if expectations.iter().any(Finding::is_wrong) {
        Conclusion::Wrong
    } else if timeline.failure.is_some() || expectations.iter().any(|one| !one.is_met) {
        Conclusion::Undecided
    } else {
        Conclusion::Passed
    };
    let wrong = expectations.iter().chain([&checkers]).filter(|one| conclusion == Conclusion::Wrong && one.is_wrong());
    let scheduler = timeline.log().scheduler_facts();
    let caveat = scheduler.disk_caveat.clone();
    let mut notes = notes::of_run(timeline, scenario);
    notes.extend(scheduler.notes.iter().cloned());
    notes.extend(timeline.note.iter().chain(&caveat).cloned());
    let failures: BTreeSet<FailureKind> = wrong.flat_map(|one| one.failures.iter().copied()).collect();
    let causes = diagnosis::causes(timeline, &expectations, &failures);
    notes.extend(diagnosis::shared_volume(timeline).filter(|sentence| !causes.contains(sentence)));
    let judgement = Judgement {
        conclusion,
        failures,
        causes,
        headline: String::new(),
        notes,
        failure: timeline.failure.clone(),
        evidence: evidence(&expectations),
        expectations,
        checkers,
        is_aborted,
        took: Duration::from_millis(timeline.facts.ended_ms.saturating_sub(timeline.facts.began_ms)),
        caveat,
    };
    judgement.with_headline()
}

/// Returns the scenario of a kept run, and the result of the checkers on its log.
pub fn check_run(timeline: &Timeline) -> Result<(Scenario, Checked), CliError> {
    let scenario = Scenario::parse(&timeline.source, &timeline.picked)
        .map_err(|error| CliError::in_file(&timeline.source.path, error))?;
    let checked = timeline.log().check(&Expectation::excused(&scenario.expectations));
    let checked = match (checked, &timeline.violation) {
        (Ok(_), Some(message)) => {
            Err(Violation { checker: "a checker", at_ms: timeline.facts.ended_ms, message: message.clone() })
        }
        (checked, _) => checked,
    };
    Ok((scenario, checked))
}

impl Judgement {
    pub const fn conclusion(&self) -> Conclusion {
        self.conclusion
    }

    /// Returns the kinds of the run's failures. Empty unless the conclusion is `Wrong`.
    pub const fn failures(&self) -> &BTreeSet<FailureKind> {
        &self.failures
    }

    /// Returns the finding of each expectation, and that of Holdfast's checkers.
    pub fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.expectations.iter().chain([&self.checkers])
    }

    /// Returns the refuted findings. Those about client histories come first, because they say most about a program.
    pub fn refuted(&self) -> Vec<&Finding> {
        let mut wrong: Vec<_> = self.findings().filter(|one| one.is_wrong()).collect();
        wrong.sort_by_key(|one| one.history.is_none());
        wrong
    }

    /// Returns why a part of the run is undecided, even if another part has failed.
    pub fn doubt(&self) -> Option<&str> {
        // A rejected step is not expected to hit anything.
        let is_rejected = self.failures.contains(&FailureKind::Rejected);
        let undecided = self.expectations.iter().filter(|one| one.is_undecided && !(is_rejected && one.is_about_hit));
        let first = undecided.min_by_key(|one| one.history.is_none());
        self.failure
            .as_ref()
            .or(first.map(|one| one.undecided_reason.as_ref().unwrap_or(&one.sentence)))
            .map(String::as_str)
    }

    /// Returns whether the run is undecided only because a step has not hit its pods.
    pub(crate) fn lacks_only_hit(&self) -> bool {
        self.conclusion == Conclusion::Undecided
            && self.failure.is_none()
            && self.expectations.iter().all(|one| one.is_met || one.is_about_hit)
    }

    /// Returns the parts of met expectations that the run did not test.
    pub fn not_covered(&self) -> impl Iterator<Item = String> {
        self.findings().flat_map(Finding::parts_not_covered)
    }

    /// Returns the expectations that a search episode cannot decide, because it lacks the periods that they refer to.
    pub fn missing_periods(&self) -> BTreeSet<String> {
        self.expectations.iter().filter(|one| one.is_met && one.lacks_period).map(|one| one.text.clone()).collect()
    }

    /// Returns whether the run has got as far as its steady state.
    pub fn has_begun(&self) -> bool {
        self.conclusion != Conclusion::NotStarted
            || self.expectations.iter().any(|one| one.is_premise && !one.is_undecided)
    }

    /// Returns whether a report shows this finding. The report of an aborted run omits met findings.
    pub const fn shows(&self, finding: &Finding) -> bool {
        !(self.is_aborted && finding.is_met)
    }

    /// Maps all texts of the judgement, to hide secrets. The conclusion does not change.
    pub fn map_texts(self, finding: impl Fn(Finding) -> Finding, text: impl Fn(&str) -> String) -> Self {
        let changed = Self {
            notes: self.notes.iter().map(|note| text(note)).collect(),
            failure: self.failure.as_deref().map(&text),
            expectations: self.expectations.into_iter().map(&finding).collect(),
            checkers: finding(self.checkers),
            ..self
        };
        changed.with_headline()
    }

    /// Returns the error of a run that has not passed.
    pub fn error(&self) -> Option<CliError> {
        let missed = self.expectations.iter().filter(|one| !one.is_met);
        let missed: Vec<String> = missed.map(|one| format!("{} ({})", one.text, one.place)).collect();
        let error = CliError::refused(match (self.conclusion, &self.failure) {
            (Conclusion::Passed, _) => return None,
            _ if !self.checkers.is_met => self.checkers.seen.clone(),
            (_, Some(failure)) => failure.clone(),
            (Conclusion::NotStarted, _) => {
                "there is no verdict, because the cluster was not steady before the first step".to_owned()
            }
            (Conclusion::Wrong | Conclusion::Undecided, _) => {
                let count = self.expectations.len();
                format!("{} of {count} expectations are not met: {}", missed.len(), some_names(missed))
            }
        });
        Some(self.conclusion.with_exit_code(error))
    }

    fn with_headline(self) -> Self {
        let headline = match (self.conclusion, &self.failure) {
            (Conclusion::Wrong, _) if !self.checkers.is_met => format!("Failed: {}", self.checkers.sentence),
            (Conclusion::Wrong, _) => format!("Failed: {}", self.refuted()[0].sentence),
            (Conclusion::NotStarted, Some(failure)) => format!("Not started: {failure}"),
            (Conclusion::NotStarted, None) => {
                "Not started: the cluster was not steady before the first step".to_owned()
            }
            (Conclusion::Undecided, Some(failure)) => format!("The run was aborted: {failure}"),
            (Conclusion::Undecided, None) => format!("Undecided: {}", self.doubt().unwrap_or_default()),
            (Conclusion::Passed, _) if !self.missing_periods().is_empty() => {
                "Passed, except for periods that it does not have".to_owned()
            }
            (Conclusion::Passed, _) => match self.expectations.iter().find(|one| one.history.is_some()) {
                Some(right) => format!("Passed: {}", right.sentence),
                None if self.expectations.is_empty() => {
                    "Passed: all steps have succeeded, and the scenario expects nothing else".to_owned()
                }
                None => "Passed: everything was as expected".to_owned(),
            },
        };
        let headline = self.caveat.iter().fold(headline, |headline, caveat| format!("{headline}; {caveat}"));
        Self { headline, ..self }
    }
}

/// Returns the evidence of each load once, even if several expectations refer to the same load.
fn evidence(findings: &[Finding]) -> Vec<Evidence> {
    let mut loads = BTreeSet::new();
    let judged = findings.iter().filter_map(|finding| finding.history.as_ref());
    judged.filter(|judged| loads.insert(&judged.load)).map(|judged| judged.evidence.clone()).collect()
}

fn finding_of_checkers(checked: &Checked) -> Finding {
    let seen = checked.as_ref().map_or_else(ToString::to_string, |checks| checks.sentence.clone());
    let subject = if checked.is_ok() { PROMISES } else { FailureKind::BrokenPromise.words() };
    Finding {
        text: PROMISES.to_owned(),
        is_met: checked.is_ok(),
        sentence: format!("{subject} ({seen})"),
        seen,
        is_refuted: checked.is_err(),
        cause: checked.as_ref().err().map(|violation| Cause::Checker(violation.checker)),
        failures: vec![FailureKind::BrokenPromise],
        ..Finding::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{MET, REFUTED, WITHOUT_PERIOD, judged};

    #[test]
    fn the_gravest_finding_gives_the_conclusion() {
        let plain: fn(&mut Timeline) = |_| {};
        for (expectations, change, conclusion, headline) in [
            (&[MET][..], plain, Conclusion::Passed, "Passed: everything"),
            (&[MET, WITHOUT_PERIOD], plain, Conclusion::Undecided, "Undecided: the run has no such time"),
            (&[MET, WITHOUT_PERIOD], |run| run.is_generated = true, Conclusion::Passed, "Passed, except for periods"),
            (&[WITHOUT_PERIOD, REFUTED], plain, Conclusion::Wrong, "Failed: elections: 0"),
            (&[MET], |run| run.failure = Some("no pod".into()), Conclusion::Undecided, "The run was aborted: no pod"),
            (&[REFUTED], |run| run.never_began = true, Conclusion::NotStarted, "Not started"),
            (&["{always: whole-log}"], plain, Conclusion::Passed, "Passed"),
            (&["{always: whole-log}"], |run| run.facts.lacks_first_batches = true, Conclusion::Undecided, "Undecided"),
        ] {
            let judgement = judged("do: get pods", expectations, change);
            assert_eq!(judgement.conclusion(), conclusion, "{expectations:?}");
            assert!(judgement.headline.starts_with(headline), "{}", judgement.headline);
            let code = match conclusion {
                Conclusion::Passed => 0,
                Conclusion::Wrong | Conclusion::NotStarted => 1,
                Conclusion::Undecided => 3,
            };
            assert_eq!(judgement.error().map_or(0, |error| error.failure as u8), code);
            assert_eq!(judgement.failures().is_empty(), conclusion != Conclusion::Wrong);
        }
    }
}
