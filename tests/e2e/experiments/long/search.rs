//! A whole search for faults, with the shrinking of its finding.

use crate::experiments::search::{STORE, faults_in, place_with};
use crate::experiments::{alone, names_in, read, result};

#[test]
#[ignore = "needs user namespaces and flock"]
fn a_loss_that_needs_two_overlapping_faults_is_found_and_shrunk_to_them() {
    let place = place_with(STORE);
    // With this seed the first schedule with several faults has the overlap, which keeps the test short.
    let said = alone(
        &place,
        "experiment search mine.yaml --kinds crash,pause --faults 3 --longest 20s --seed 243 --jobs 2 --shrink-for 1m --save found.yaml",
    );
    assert_eq!(said.code, Some(1), "{said:#?}");
    assert_eq!(faults_in(&place, "found.yaml"), ["crash", "pause"], "{said:#?}");
    assert!(read(&place, "found.yaml").starts_with(STORE));
    assert_eq!(names_in(&place), ["found.yaml", "holdfast-runs", "mine.yaml"]);
    let run = said.stderr.trim_end().rsplit('/').next().unwrap();
    assert!(read(&place, &format!("holdfast-runs/{run}/report.html")).contains(" of 5 runs"));
    assert!(alone(&place, &format!("experiment judge --run {run}")).stderr.contains(" of 5 runs"));
    assert!(result(&place, run)["again"].as_str().unwrap().starts_with("holdfast experiment run found.yaml --seed"));
}
