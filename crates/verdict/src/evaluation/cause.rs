//! Distinguishes the ways in which one expectation can fail, so that shrinking keeps reproducing the same failure.

use std::cmp::Ordering;

use scenario::expectation::{Claim, Expectation, Mode};

use super::{Evaluator, Judged, phases_within};

/// The reason why an expectation is not met, without the details that vary from run to run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// The claim has the wrong value, and nothing more is known.
    Claim,
    /// The run lacks the step, the period or the changes that the claim is about.
    NotObserved,
    NoObject,
    /// A condition was false, for the reason that `why` gives.
    State(Option<&'static str>),
    /// The number of objects or of creations is wrong, or the fields in `paths` have unexpected values.
    Object {
        count: Ordering,
        has_other_creations: bool,
        paths: Vec<String>,
    },
    /// The most severe transaction anomaly.
    Anomaly(String),
    /// A step failed, or an operator did not become idle.
    Message(String),
    /// The named checker found a violation of a Holdfast invariant.
    Checker(&'static str),
}

impl Cause {
    /// Returns the cause for an error that a kept run stores only as a sentence. Words with digits are dropped, because they vary
    /// between runs.
    fn of_stored_sentence(sentence: &str) -> Self {
        Self::Message(sentence.split(' ').filter(|word| !word.contains(char::is_numeric)).collect())
    }
}

impl Evaluator<'_> {
    /// Returns why an expectation is not met. `history` is the verdict on its load, if it has one.
    pub(super) fn cause(&self, expectation: &Expectation, history: Option<&Judged>) -> Cause {
        if let Some(judged) = history {
            return judged.verdict.anomalies.first().cloned().map_or(Cause::Claim, Cause::Anomaly);
        }
        let Some(origin_ms) = self.origin_ms(expectation) else { return Cause::NotObserved };
        let windows = self.windows(expectation, origin_ms);
        let facts = &self.timeline.facts;
        let mode = expectation.mode;
        let cause = match &expectation.claim {
            _ if windows.is_empty() => None,
            Claim::State(asked) if mode != Mode::Never => {
                let phases = self.phases_of(&asked.awaited.condition, mode, origin_ms);
                let mut misses = phases_within(&windows, &phases).into_iter().filter(|(_, phase)| !phase.is_true);
                let deciding = if mode.is_throughout() { misses.next() } else { misses.next_back() };
                deciding.map(|(_, phase)| phase.cause.clone())
            }
            Claim::Succeeded(index) => {
                let mut rounds = facts.steps.iter().filter(|step| step.index == *index);
                rounds.find_map(|step| step.error.as_deref()).map(Cause::of_stored_sentence)
            }
            Claim::OperatorRests => facts.operator_unrest.as_deref().map(Cause::of_stored_sentence),
            Claim::Measure { measure, .. } => self.measure(measure, &windows).map(|_| Cause::Claim),
            Claim::Object(claim) => self.cause_of_object(claim),
            Claim::History(..) | Claim::Observed(_) => None,
            Claim::State(_)
            | Claim::TwoAtOnce
            | Claim::Kept(_)
            | Claim::Recovers
            | Claim::OperatorStaysUp
            | Claim::StaysUp
            | Claim::NoJobFails
            | Claim::KubernetesAccepts
            | Claim::Checker { .. } => Some(Cause::Claim),
        };
        cause.unwrap_or(Cause::NotObserved)
    }
}
