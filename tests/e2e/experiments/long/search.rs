//! A whole search for faults, with the shrinking of its finding.

use crate::experiments::search::{STORE, faults_in, place_with};
use crate::experiments::{alone, names_in, read, result};

#[test]
#[ignore = "needs user namespaces and flock"]
fn a_loss_that_needs_two_overlapping_faults_is_found_and_shrunk_to_them() {
    let place = place_with(STORE);
    let said = alone(
        &place,
        "experiment search mine.yaml --kinds crash,pause --faults 3 --longest 8s --seed 1 --jobs 2 --shrink-for 1m --save found.yaml",
    );
    assert_eq!(said.code, Some(1), "{said:#?}");
    assert_eq!(faults_in(&place, "found.yaml"), ["crash", "pause"], "{said:#?}");
    assert!(read(&place, "found.yaml").starts_with(&STORE[..STORE.find("pick:").unwrap()]));
    assert_eq!(names_in(&place), ["found.yaml", "holdfast-runs", "mine.yaml"]);
    let run = said.stderr.lines().find_map(|line| line.strip_prefix("to send it: ")?.rsplit('/').next()).unwrap();
    assert!(read(&place, &format!("holdfast-runs/{run}/report.html")).contains("has failed in this way in "));
    assert!(alone(&place, &format!("experiment judge --run {run}")).stderr.contains("has failed in this way in "));
    assert!(result(&place, run)["again"].as_str().unwrap().starts_with("holdfast experiment run found.yaml --seed"));
}

#[test]
#[ignore = "needs python3 and user namespaces"]
fn a_loss_that_needs_a_crash_right_after_a_log_line_is_saved_with_that_line() {
    let place = place_with(include_str!("window.yaml"));
    let said = alone(
        &place,
        "experiment search mine.yaml --kinds partition,crash --longest 6s --seed 1 --shrink-for 0s --repeats 0",
    );
    assert_eq!(said.code, Some(1), "{said:#?}");
    assert!(read(&place, "mine-found.yaml").contains("matches 'compacting the journal"), "{said:#?}");
}
