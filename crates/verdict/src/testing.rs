//! Test helpers that judge an empty run. The crates that depend on this one use them, too.

use scenario::Scenario;
use timeline::Timeline;
use timeline::facts::{Facts, StepDone};
use timeline::log::Checks;

use crate::{Judgement, judge};

pub const MET: &str = "{end: elections = 0}";
pub const REFUTED: &str = "{end: elections = 1}";
pub const WITHOUT_PERIOD: &str = "{during: faults, that: elections = 0}";

/// Judges a run of one step. `step` has its fields, such as `do: get pods`.
pub fn judged(step: &str, expectations: &[&str], change: impl Fn(&mut Timeline)) -> Judgement {
    let text = format!("steps: [{{name: it, {step}}}]\nexpect: [{}]", expectations.join(", "));
    let facts = Facts { ended_ms: 1_000, steps: vec![StepDone::default()], ..Facts::default() };
    let mut run = Timeline { facts, ..Timeline::default() };
    change(&mut run);
    judge(&Scenario::from_text(&text).expect("invariant: a test has a valid scenario"), &run, &Ok(Checks::default()))
}
