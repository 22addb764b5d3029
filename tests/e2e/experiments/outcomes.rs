//! Checks of the outcome of a built-in scenario.

use super::{alone, result};
use crate::harness::{Cluster, Said};

pub(super) const LOST: &str = "acknowledged writes are lost";
pub(super) const KEPT: &str = "acknowledged writes are kept";

/// The most runs that a test makes to see an anomaly that depends on the timing of another program.
const RUNS_MAX: usize = 3;

/// Runs a scenario, and checks the exit code and the verdict on its load. Returns the place of the run.
#[track_caller]
pub(super) fn has_verdict(line: &str, code: i32, words: &str) -> Cluster {
    let place = Cluster::prepared(&[]);
    assert_verdict(&run_scenario(&place, line), code, words);
    place
}

/// Checks that one of [`RUNS_MAX`] runs of a scenario finds the anomaly with these words.
#[track_caller]
pub(super) fn finds_anomaly(line: &str, words: &str) {
    let said = repeat_while_passing(|| run_scenario(&Cluster::prepared(&[]), line));
    assert_verdict(&said, 1, words);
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

#[track_caller]
pub(super) fn assert_verdict(said: &Said, code: i32, words: &str) {
    assert!(said.code == Some(code) && said.stdout.replace("writes is", "writes are").contains(words), "{said:#?}");
}

/// Runs a scenario in a new place. The run must reach its end, and the checkers must find no violation.
#[track_caller]
fn run_scenario(place: &Cluster, line: &str) -> Said {
    let said = alone(place, &format!("experiment run {line} --keep-volumes=never"));
    let run = format!("{}-1", line.split(' ').next().expect("it has a name"));
    assert!(place.working_dir().join(format!("holdfast-runs/{run}/result.json")).exists(), "{said:#?}");
    let result = result(place, &run);
    assert!(result["failure"].is_null() && result["checkers"]["isMet"] == true, "{said:#?}");
    said
}
