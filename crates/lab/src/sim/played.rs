//! A scenario with the times of one seed: runs it before the checkers, and decides its expectations.

use std::collections::BTreeMap;
use std::sync::Arc;

use console::duration;
use domain::Command;
use scenario::Place;
use scenario::expectation::Expectation;
use sim::Judged;
use sim::checker::{self, Violation};
use sim::history::{Fact, Question, Response, What};
use sim::scenario::Scenario;
use timeline::Timeline;
use timeline::log::Checks;
use verdict::{Conclusion, Measures, judge};

use super::quietly;
use super::recorder::Recorder;
use super::script::Plan;

/// All command lines come from one client. Those of the load follow it.
pub(super) const CLIENT: u64 = 1;
/// The name under which a failed step is reported.
pub(super) const STEP_FAILED: &str = "scenario";
/// The same for an expectation that is not met.
pub(super) const NOT_AS_EXPECTED: &str = "expectation";

#[derive(Debug)]
pub(super) struct Played {
    pub(super) scenario: Scenario,
    /// The steps with changes, in the order of their times.
    pub(super) changes: Vec<Change>,
    /// The step that failed. None is played after it.
    pub(super) failure: Option<Failure>,
    /// For the scenario of a file: its plan, and its run as far as the player knows it.
    pub(super) file: Option<(Arc<Plan>, Timeline)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) violation: Violation,
    pub(super) key: FailureKey,
}

/// The part of a failure that stays the same when steps are left out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FailureKey {
    Checker(&'static str),
    /// The expectation with this index is not met.
    Expectation(usize),
    /// A step was refused for this reason.
    Refused(String),
    /// The step with these texts has timed out, for the reason that `why` gives.
    TimedOut(String, Option<&'static str>),
}

impl From<Violation> for Failure {
    fn from(violation: Violation) -> Self {
        Self { key: FailureKey::Checker(violation.checker), violation }
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    pub(super) at_ms: u64,
    pub(super) place: Place,
    pub(super) may_fail: bool,
}

impl From<Scenario> for Played {
    fn from(scenario: Scenario) -> Self {
        Self { scenario, changes: Vec::new(), failure: None, file: None }
    }
}

impl Played {
    /// Runs the scenario before all checkers. A failed step is a violation, too, and so is an expectation that is not met.
    pub(super) fn judged(&self, also: impl FnMut(&Fact)) -> Judged {
        self.recorded(also).0
    }

    /// The same, with the run of a file.
    pub(super) fn recorded(&self, also: impl FnMut(&Fact)) -> (Judged, Option<Timeline>) {
        let (mut judged, run, failure) = self.run(also);
        judged.ended.violation = failure.map(|failure| failure.violation);
        (judged, run)
    }

    /// Runs the scenario of a file, and returns its conclusion, its measures, and the reason if it has not passed.
    pub(super) fn measure(&self) -> (Conclusion, Option<Measures>, Option<String>) {
        let (_, run, failure) = self.run(|_| {});
        let (run, (plan, _)) = run.zip(self.file.as_ref()).expect("invariant: only files are measured");
        let judgement = judge(&plan.scenario, &run, &Ok(Checks::default()));
        let has_broken_promise = failure.as_ref().is_some_and(|one| matches!(one.key, FailureKey::Checker(_)));
        let conclusion = if has_broken_promise { Conclusion::Wrong } else { judgement.conclusion() };
        (conclusion, Measures::take(&run, &judgement), failure.map(|failure| failure.violation.message))
    }

    /// Runs the scenario, and returns the way in which it fails.
    pub(super) fn failure_key(&self) -> Option<FailureKey> {
        let (.., failure) = self.run(|_| {});
        failure.map(|failure| failure.key)
    }

    fn run(&self, mut also: impl FnMut(&Fact)) -> (Judged, Option<Timeline>, Option<Failure>) {
        let began_ms = self.file.as_ref().map_or(0, |(_, run)| run.facts.began_ms);
        let mut refusals =
            Refusals { changes: &self.changes, began_ms, asked: BTreeMap::new(), is_calm: false, first: None };
        let mut recorder = self.file.as_ref().map(|(plan, run)| Recorder::new(run.clone(), &plan.scenario.loads));
        let expectations = self.file.as_ref().map_or(&[][..], |(plan, _)| &plan.scenario.expectations);
        let mut judged = quietly(|| {
            sim::judged_by(checker::all_except(&Expectation::excused(expectations)), &self.scenario, |fact| {
                refusals.see(fact);
                recorder.iter_mut().for_each(|recorder| recorder.see(fact));
                also(fact);
            })
        });
        let mut failure =
            judged.ended.violation.take().map(Failure::from).or(refusals.first).or_else(|| self.failure.clone());
        let mut run = recorder.map(Recorder::finish);
        if let (Some(run), Some((plan, _))) = (&mut run, &self.file) {
            let violation = failure.as_ref().map(|failure| &failure.violation);
            run.failure = violation.filter(|found| found.checker == STEP_FAILED).map(|found| found.message.clone());
            failure = failure.or_else(|| {
                let findings = judge(&plan.scenario, run, &Ok(Checks::default())).expectations;
                let (index, missed) = findings.iter().enumerate().find(|(_, one)| !one.is_met)?;
                let message = format!("{}: {} ({})", missed.place, missed.text, missed.seen);
                let violation = Violation { checker: NOT_AS_EXPECTED, at_ms: run.facts.ended_ms, message };
                Some(Failure { violation, key: FailureKey::Expectation(index) })
            });
        }
        (judged, run, failure)
    }

    /// Runs the scenario twice, to check that it is deterministic.
    pub(super) fn judged_twice(&self) -> Judged {
        sim::twice(|| self.judged(|_| {}))
    }
}

/// Looks for changes that the servers refused.
struct Refusals<'a> {
    changes: &'a [Change],
    began_ms: u64,
    /// When each change was requested that has no answer yet.
    asked: BTreeMap<u64, u64>,
    /// The simulator itself makes changes after the steps.
    is_calm: bool,
    first: Option<Failure>,
}

impl Refusals<'_> {
    fn see(&mut self, fact: &Fact) {
        match &fact.what {
            What::Calm => self.is_calm = true,
            // A restart need not be confirmed if the node has reported it.
            What::Asked { client: CLIENT, operation, question: Question::Change(request) }
                if !self.is_calm && !matches!(request.command, Command::ConfirmRestart { .. }) =>
            {
                self.asked.insert(*operation, fact.at_ms);
            }
            What::Answered { client: CLIENT, operation, answer } => {
                let Some(asked_ms) = self.asked.remove(operation) else { return };
                let step = self.changes.iter().rev().find(|change| change.at_ms <= asked_ms);
                if let (Response::Rejected { rejection }, Some(step)) = (answer, step)
                    && !step.may_fail
                {
                    self.first
                        .get_or_insert_with(|| failed(step.place, self.began_ms..fact.at_ms, &rejection.to_string()));
                }
            }
            _ => {}
        }
    }
}

/// The failure of a step, at the end of this time of the run.
pub(super) fn failed(place: Place, time: std::ops::Range<u64>, reason: &str) -> Failure {
    let after = duration::format_ms(time.end.saturating_sub(time.start));
    let violation =
        Violation { checker: STEP_FAILED, at_ms: time.end, message: format!("{place}, failed at +{after}: {reason}") };
    Failure { violation, key: FailureKey::Refused(reason.to_owned()) }
}
