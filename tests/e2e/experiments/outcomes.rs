//! Checks of the outcome of a built-in scenario.

use super::{alone, result};
use crate::harness::Cluster;

pub(super) const LOST: &str = "acknowledged writes are lost";
pub(super) const KEPT: &str = "acknowledged writes are kept";

/// Runs a scenario, and checks the exit code and the verdict on its load. Returns the place of the run.
#[track_caller]
pub(super) fn has_verdict(line: &str, code: i32, words: &str) -> Cluster {
    let place = Cluster::prepared(&[]);
    let said = alone(&place, &format!("fault run {line} --keep-volumes=never"));
    assert!(said.code == Some(code) && said.stdout.replace("writes is", "writes are").contains(words), "{said:#?}");
    let result = result(&place, &format!("{}-1", line.split(' ').next().expect("it has a name")));
    assert!(result["failure"].is_null() && result["checkers"]["isMet"] == true, "{said:#?}");
    place
}
