//! Checks of the outcome of a built-in scenario.

use serde_json::Value;

use super::alone;
use super::results::{failures, is_not_linearizable, list, result_of};
use crate::harness::{Cluster, Said};

/// The most runs that a test makes to see an anomaly that depends on the timing of another program.
const RUNS_MAX: usize = 3;

/// The verdict that a test expects of a run.
#[derive(Clone, Copy, Debug)]
pub(super) enum Verdict {
    Passed,
    /// An expectation about the cluster is refuted.
    Unexpected,
    /// A set has all its acknowledged writes, and there are some.
    Kept,
    Lost,
    Linearizable,
    NotLinearizable,
    /// Transactions keep the level of the scenario.
    Isolated,
    NotIsolated,
}

impl Verdict {
    fn is_that_of(self, result: &Value) -> bool {
        let any_history =
            |fits: fn(&Value) -> bool| list(&result["expectations"]).iter().any(|finding| fits(&finding["history"]));
        let [acknowledged, lost] = ["acknowledgedWrites", "lostWrites"].map(|name| result["measures"][name].as_u64());
        let (conclusion, fits) = match self {
            Self::Passed => ("passed", true),
            Self::Unexpected => ("wrong", failures(result) == ["unexpected"]),
            Self::Kept => ("passed", acknowledged > Some(0) && lost == Some(0)),
            Self::Lost => ("wrong", failures(result).contains(&"lost-writes") && lost > Some(0)),
            Self::Linearizable => ("passed", lost.is_none() && any_history(|one| one["conclusion"] == "right")),
            Self::NotLinearizable => ("wrong", any_history(is_not_linearizable)),
            Self::Isolated => ("passed", any_history(|one| one["strongestLevel"].is_string())),
            Self::NotIsolated => {
                ("wrong", any_history(|one| one["conclusion"] == "wrong" && one["anomalies"].is_array()))
            }
        };
        result["conclusion"] == conclusion && fits
    }
}

/// Runs a scenario, and checks its verdict. Returns the place of the run.
#[track_caller]
pub(super) fn has_verdict(line: &str, verdict: Verdict) -> Cluster {
    let place = Cluster::prepared(&[]);
    assert_verdict(&place, &run_scenario(&place, line), verdict);
    place
}

/// Checks that one of [`RUNS_MAX`] runs of a scenario has this verdict.
#[track_caller]
pub(super) fn finds_anomaly(line: &str, verdict: Verdict) {
    let place = Cluster::prepared(&[]);
    assert_verdict(&place, &repeat_while_passing(|| run_scenario(&place, line)), verdict);
}

/// Returns the first of at most [`RUNS_MAX`] runs that does not pass. An aborted or undecided run is never repeated.
#[track_caller]
pub(super) fn repeat_while_passing(run: impl Fn() -> Said) -> Said {
    let mut passed = Vec::new();
    for _ in 0..RUNS_MAX {
        let said = run();
        if said.code != Some(0) {
            return said;
        }
        passed.push(said);
    }
    panic!("none of {RUNS_MAX} runs has found an anomaly: {passed:#?}");
}

/// Checks the verdict on the last run that a command has kept, and the exit code.
#[track_caller]
pub(super) fn assert_verdict(place: &Cluster, said: &Said, verdict: Verdict) {
    let result = result_of(place, said);
    assert!(verdict.is_that_of(&result), "{verdict:?}: {} {}: {said:#?}", result["failures"], result["measures"]);
}

/// Runs a scenario. The run must reach its end, and the checkers must find no violation.
#[track_caller]
fn run_scenario(place: &Cluster, line: &str) -> Said {
    let said = alone(place, &format!("experiment run {line} --keep-volumes=never"));
    let result = result_of(place, &said);
    assert!(result["failure"].is_null() && result["checkers"]["isMet"] == true, "{said:#?}");
    said
}
