//! The ways in which a run has ended otherwise than those without faults, and the expectations that say so.

use serde_json::json;

use super::baseline::{self, Ending};
use super::plans::{FaultPlan, name_step};
use crate::scenario::object_claim::ObjectClaim;
use crate::scenario::planned::PlannedStep;
use crate::scenario::yaml::Yaml;
use crate::search::kinds::Kind;
use crate::search::trial::Trial;

/// So many objects of one alarm become expectations.
const OBJECTS_MAX: usize = 10;

/// A run with the fault of a plan.
pub(super) struct Attempt {
    pub(super) plan: FaultPlan,
    pub(super) trial: Trial,
    /// `None` if the run broke off, or its log is incomplete.
    ending: Option<Ending>,
}

impl Attempt {
    pub(super) fn new(plan: FaultPlan, trial: Trial, account: &str) -> Self {
        let is_whole = trial.run.failure.is_none() && !trial.run.facts.lacks_first_batches;
        Self { ending: is_whole.then(|| Ending::of(&trial.run.trace(), account)), plan, trial }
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
    pub(super) fn of(Attempt { plan, trial, ending }: &Attempt, plain: &[Ending], given_steps: &[PlannedStep]) -> Self {
        let facts = &trial.run.facts;
        if !trial.is_grave && facts.requests.iter().all(|request| request.fault.is_none()) {
            return Self::default();
        }
        let mut symptoms = Self { refuted: trial.refuted.clone(), ..Self::default() };
        if trial.run.failure.is_some() {
            let last = facts.steps.last().filter(|step| step.error.is_some() && step.index >= plan.first_judged_step);
            symptoms.failed_step =
                last.and_then(|step| Some((step.index, number_among(given_steps, &plan.steps[step.index..])?)));
        } else if let Some(ending) = ending {
            symptoms.objects = baseline::differences(plain, ending);
        }
        if plan.kind == Kind::Lag {
            // The operator has skipped states. And if it has not seen a deletion, it is right to make again what goes with that.
            for claim in &mut symptoms.objects {
                claim.min_creations = None;
                claim.max_creations = None;
                claim.count = claim.count.filter(|count| *count == 0 || !is_skipped(claim, plan));
            }
            symptoms.objects.retain(|claim| !claim.is_empty());
        }
        symptoms.objects.truncate(OBJECTS_MAX);
        symptoms
    }

    /// A few words for each, which stay the same from run to run. They have no values.
    pub(super) fn names(&self) -> Vec<String> {
        let mut names: Vec<String> = self.refuted.iter().map(|text| format!("missed: {text}")).collect();
        names.extend(self.failed_step.iter().map(|(_, number)| format!("step {number} fails")));
        for ObjectClaim { object, count, min_creations, max_creations, fields } in &self.objects {
            names.extend(count.map(|expected| match expected {
                _ if object.ends_with('*') => format!("the number of {object} differs"),
                0 => format!("{object} is left over"),
                _ => format!("{object} is missing"),
            }));
            names.extend(min_creations.map(|_| format!("{object} is created less often")));
            names.extend(max_creations.map(|_| format!("{object} is created more often")));
            names.extend(fields.keys().map(|path| format!("{object} differs in {path}")));
        }
        names
    }

    /// The expectations that they add to a scenario. A step may get a name for that.
    pub(super) fn expectations(&self, steps: &mut [PlannedStep]) -> Vec<Yaml> {
        let of_step =
            self.failed_step.iter().map(|(index, _)| json!({"succeeds": name_step(steps, *index, "failing")}));
        of_step.chain(self.objects.iter().map(|claim| json!(claim))).map(Yaml::from).collect()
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
    fn a_failed_step_has_its_number_in_the_scenario_of_the_user() {
        let given = ["grow", "wait", "shrink", "wait", "wait"].map(PlannedStep::command);
        let planned = ["lag", "grow", "shrink", "heal", "wait", "wait"].map(PlannedStep::command);
        let numbers = [0, 1, 2, 3, 4, 5].map(|index| number_among(&given, &planned[index..]));
        assert_eq!(numbers, [None, Some(1), Some(3), None, Some(4), Some(5)]);
    }
}
