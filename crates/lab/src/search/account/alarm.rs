//! The ways in which a run has ended otherwise than those without faults, and the expectations that say so.

use serde_json::{Value, json};

use super::baseline::{self, Ending};
use super::plans::{FaultPlan, name_step};
use crate::scenario::object_claim::ObjectClaim;
use crate::search::kinds::Kind;
use crate::search::trial::Trial;

/// So many objects of one alarm become expectations.
const OBJECTS_MAX: usize = 10;

#[derive(Debug, Default)]
pub(super) struct Symptoms {
    /// The texts of the expectations that the run has refuted.
    refuted: Vec<String>,
    /// The index and the command of the step at which it broke off.
    failed_step: Option<(usize, String)>,
    objects: Vec<ObjectClaim>,
}

impl Symptoms {
    /// There are none if the fault has hit nothing: whatever has happened then is not its effect.
    pub(super) fn of(trial: &Trial, plan: &FaultPlan, plain: &[Ending], account: &str) -> Self {
        let facts = &trial.run.facts;
        if !trial.is_grave && facts.requests.iter().all(|request| request.fault.is_none()) {
            return Self::default();
        }
        let mut symptoms = Self { refuted: trial.refuted.clone(), ..Self::default() };
        if trial.run.failure.is_some() {
            let last = facts.steps.last().filter(|step| step.error.is_some() && step.index >= plan.first_judged_step);
            symptoms.failed_step = last.map(|step| (step.index, plan.steps[step.index]["do"].to_string()));
        } else if !facts.lacks_first_batches {
            symptoms.objects = baseline::differences(plain, &Ending::of(&trial.run.trace(), account));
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
        names.extend(self.failed_step.iter().map(|(_, command)| format!("the step {command} fails")));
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
    pub(super) fn expectations(&self, steps: &mut [Value]) -> Vec<Value> {
        let of_step =
            self.failed_step.iter().map(|(index, _)| json!({"succeeds": name_step(steps, *index, "failing")}));
        of_step.chain(self.objects.iter().map(|claim| json!(claim))).collect()
    }
}

fn is_skipped(claim: &ObjectClaim, plan: &FaultPlan) -> bool {
    let skipped = &plan.skipped_objects;
    match claim.object.strip_suffix('*') {
        Some(prefix) => skipped.iter().any(|name| name.starts_with(prefix)),
        None => skipped.contains(&claim.object),
    }
}
