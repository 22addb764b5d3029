//! The ways in which a run has ended otherwise than those without faults, and the expectations that say so.

use std::path::PathBuf;

use scenario::expectation::{OPERATOR_RESTS, OPERATOR_STAYS_UP};
use scenario::object_claim::ObjectClaim;
use scenario::planned::PlannedStep;
use scenario::yaml::Yaml;
use serde_json::json;
use timeline::Timeline;
use trace::{Trace, step_writes};
use verdict::PROMISES;
use verdict::account_hits::hit_ms;

use super::baseline::{self, Ending};
use super::flags::FailureName;
use super::pace::steps_ended_ms;
use super::plans::{FaultPlan, name_step};
use crate::search::kinds::Kind;
use crate::search::trial::Trial;

/// So many objects of one alarm become expectations.
const OBJECTS_MAX: usize = 10;
/// So many fields of one object become expectations.
const FIELDS_MAX: usize = 8;

/// A run with the fault of a plan.
pub(super) struct Attempt {
    pub(super) plan: FaultPlan,
    pub(super) trial: Trial,
    /// `None` if the run broke off, or its log is incomplete.
    ending: Option<Ending>,
    /// The scenario of its alarm.
    pub(super) saved: Option<PathBuf>,
}

impl Attempt {
    pub(super) fn new(plan: FaultPlan, trial: Trial, account: &str) -> Self {
        let is_whole = trial.run.failure.is_none() && !trial.run.facts.lacks_first_batches;
        Self { ending: is_whole.then(|| Ending::of(&trial.run, account)), plan, trial, saved: None }
    }

    /// Moves its ending back to the time after the last step at which the other run has ended.
    pub(super) fn end_like(&mut self, other: &Self, account: &str) {
        let facts = &other.trial.run.facts;
        let until_ms = steps_ended_ms(&self.trial.run.facts) + facts.ended_ms.saturating_sub(steps_ended_ms(facts));
        if let Some(ending) = &mut self.ending {
            *ending = Ending::until(&self.trial.run, account, until_ms);
        }
    }
}

/// Which of the two runs of an alarm prove a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Proof {
    First,
    Repeat,
    Both,
}

impl Proof {
    /// A grave result, such as a lost write, is a proof however rare it is, and comes before any other symptom.
    pub(super) const fn of(is_repeated: bool, are_grave: [bool; 2]) -> Option<Self> {
        match (are_grave, is_repeated) {
            ([true, true] | [false, false], true) => Some(Self::Both),
            ([true, _], _) => Some(Self::First),
            ([_, true], _) => Some(Self::Repeat),
            ([false, false], false) => None,
        }
    }
}

/// One way in which a run differs. It stays the same from run to run, and has no values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Symptom {
    pub(super) name: FailureName,
    pub(super) text: String,
}

#[derive(Debug, Default)]
pub(super) struct Symptoms {
    /// The texts of the expectations that the run has refuted.
    refuted: Vec<String>,
    /// The step at which it broke off: its index in the plan, and its number in the user's scenario.
    failed_step: Option<(usize, usize)>,
    objects: Vec<ObjectClaim>,
}

impl Symptoms {
    /// There are none if the fault has hit nothing: whatever has happened then is not its effect.
    pub(super) fn of(
        Attempt { plan, trial, ending, .. }: &Attempt,
        plain: &[Ending],
        given_steps: &[PlannedStep],
    ) -> Self {
        let facts = &trial.run.facts;
        if !trial.is_grave && facts.faults.iter().all(|fault| hit_ms(fault, facts).is_none()) {
            return Self::default();
        }
        let mut symptoms = Self { refuted: trial.refuted.clone(), ..Self::default() };
        if trial.run.failure.is_some() {
            let last = facts.steps.last().filter(|step| step.error.is_some() && step.index >= plan.first_judged_step);
            symptoms.failed_step =
                last.and_then(|step| Some((step.index, number_among(given_steps, &plan.steps[step.index..])?)));
        } else if let Some(ending) = ending {
            symptoms.objects = baseline::differences(plain, ending);
            // A crash or a retry may rightly replace a pod. A late view of its pods must not make an operator start more.
            if plan.kind == Kind::Lag && plan.resource.as_deref() == Some("pods") {
                baseline::add_surplus_pods(plain, ending, &mut symptoms.objects);
            }
        }
        if plan.skips_states {
            // The operator has skipped states. And if it has not seen a deletion, it is right to make again what goes with that.
            for claim in &mut symptoms.objects {
                claim.min_creations = None;
                claim.max_creations = None;
                claim.count = claim.count.filter(|count| *count == 0 || !is_skipped(claim, plan));
            }
            symptoms.objects.retain(|claim| !claim.is_empty());
        }
        symptoms
    }

    /// Whether the status of an object differs.
    pub(super) fn has_status(&self) -> bool {
        self.objects.iter().flat_map(|claim| claim.fields.keys()).any(|path| path.starts_with("status."))
    }

    pub(super) fn list(&self, plan: &FaultPlan) -> Vec<Symptom> {
        // A failure that any bug can cause is named with its plan, so that accepting it hides no other bug.
        let &FaultPlan { kind, ref key, .. } = plan;
        let in_plan = |failure: &str| format!("{failure}/{key}");
        let mut all = Vec::new();
        let mut add = |failure: &str, text| all.push(Symptom { name: FailureName::new(kind, failure), text });
        for text in &self.refuted {
            let failure = match text.as_str() {
                OPERATOR_STAYS_UP => &in_plan("restart"),
                OPERATOR_RESTS => &in_plan("no-rest"),
                PROMISES => "broken-promise",
                _ => &format!("expectation/{text}"),
            };
            add(failure, format!("missed: {text}"));
        }
        if let Some((_, number)) = self.failed_step {
            add(&in_plan(&format!("step/{number}")), format!("step {number} fails"));
        }
        for ObjectClaim { object, count, min_creations, max_creations, fields } in &self.objects {
            match count {
                None => {}
                Some(_) if object.ends_with('*') => {
                    add(&format!("count/{object}"), format!("the number of {object} differs"))
                }
                Some(0) => add(&format!("left-over/{object}"), format!("{object} is left over")),
                Some(_) => add(&format!("missing/{object}"), format!("{object} is missing")),
            }
            if min_creations.is_some() {
                add(&format!("fewer-creations/{object}"), format!("{object} is created less often"));
            }
            if max_creations.is_some() {
                add(&format!("more-creations/{object}"), format!("{object} is created more often"));
            }
            // An annotation is often only the operator's copy of another field.
            let (annotations, others): (Vec<_>, Vec<_>) =
                fields.keys().partition(|path| path.starts_with("metadata.annotations."));
            for path in others.into_iter().chain(annotations) {
                add(&format!("field/{object}/{path}"), format!("{object} differs in {path}"));
            }
        }
        all
    }

    /// If a step has failed: how the objects then differed from those of the plain runs at that step.
    pub(super) fn at_failed_step(&self, attempt: &Attempt, plain: &[Timeline], account: &str) -> Option<String> {
        let (index, number) = self.failed_step?;
        // A condition is about the state before the command of its step.
        let not_executed = if attempt.plan.steps[index].when.is_some() { number - 1 } else { number };
        // A failing step gives the operator time, so each plain run counts up to its next change.
        let at_step = |run: &Timeline| {
            let mut later = run.facts.steps.iter().filter(|step| step.index >= not_executed);
            let change = later.find(|step| !step_writes::of_step(&Trace::behind(run), step).is_empty());
            Ending::until(run, account, change.map_or(u64::MAX, |step| step.at_ms - 1))
        };
        let expected: Vec<Ending> = plain.iter().map(at_step).collect();
        let objects = baseline::differences(&expected, &Ending::of(&attempt.trial.run, account));
        let symptoms = Self { objects, ..Self::default() }.list(&attempt.plan);
        let texts: Vec<String> = symptoms.into_iter().take(OBJECTS_MAX).map(|symptom| symptom.text).collect();
        let difference = if texts.is_empty() { "no object differs".to_owned() } else { texts.join("; ") };
        Some(format!("At step {number}, compared with the runs without faults: {difference}"))
    }

    /// The expectations that they add to a scenario. A step may get a name for that.
    pub(super) fn expectations(&self, steps: &mut [PlannedStep]) -> Vec<Yaml> {
        let of_step =
            self.failed_step.iter().map(|(index, _)| json!({"succeeds": name_step(steps, *index, "failing")}));
        let shortened = |claim: &ObjectClaim| {
            let fields = claim.fields.clone().into_iter().take(FIELDS_MAX).collect();
            json!(ObjectClaim { fields, ..claim.clone() })
        };
        of_step.chain(self.objects.iter().take(OBJECTS_MAX).map(shortened)).map(Yaml::from).collect()
    }
}

/// The number that the first step of `rest` has among the user's steps, unless the plan has added it. Its command may have a Secret.
/// Equal commands are counted from the end, because a lag leaves out earlier steps.
fn number_among(given: &[PlannedStep], rest: &[PlannedStep]) -> Option<usize> {
    let is_same = |step: &PlannedStep| step.action == rest[0].action;
    let later = rest[1..].iter().filter(|step| is_same(step)).count();
    (1..=given.len()).rev().filter(|number| is_same(&given[number - 1])).nth(later)
}

fn is_skipped(claim: &ObjectClaim, plan: &FaultPlan) -> bool {
    let skipped = &plan.skipped_objects;
    match claim.object.strip_suffix('*') {
        Some(prefix) => skipped.iter().any(|name| name.starts_with(prefix)),
        None => skipped.contains(&claim.object),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grave_run_is_never_dropped() {
        for (is_repeated, are_grave, expected) in [
            (false, [false, false], None),
            (true, [false, false], Some(Proof::Both)),
            (false, [false, true], Some(Proof::Repeat)),
            (true, [false, true], Some(Proof::Repeat)),
            (false, [true, false], Some(Proof::First)),
            (true, [true, false], Some(Proof::First)),
            (false, [true, true], Some(Proof::First)),
            (true, [true, true], Some(Proof::Both)),
        ] {
            assert_eq!(Proof::of(is_repeated, are_grave), expected, "{is_repeated} {are_grave:?}");
        }
    }

    #[test]
    fn a_failed_step_is_accepted_for_one_plan() {
        let symptoms = Symptoms { failed_step: Some((2, 2)), ..Symptoms::default() };
        let mut plan = FaultPlan::new(Kind::Crash, "crash --after 'create secrets/a3'".to_owned(), Vec::new());
        plan.key = "crash create secrets/a".to_owned();
        assert_eq!(Ok(symptoms.list(&plan).remove(0).name), "crash:step/2/crash-create-secrets/a".parse());
    }

    #[test]
    fn a_failed_step_has_its_number_in_the_scenario_of_the_user() {
        let given = ["grow", "wait", "shrink", "wait", "wait"].map(PlannedStep::command);
        let planned = ["lag", "grow", "shrink", "heal", "wait", "wait"].map(PlannedStep::command);
        let numbers = [0, 1, 2, 3, 4, 5].map(|index| number_among(&given, &planned[index..]));
        assert_eq!(numbers, [None, Some(1), Some(3), None, Some(4), Some(5)]);
    }
}
