//! `check` with all its events, and the scenarios that it writes.

use super::super::check::{place_with_charts, rows, with_helm};
use super::super::result;

#[test]
#[ignore = "needs helm-4, redis-server and user namespaces"]
fn a_safe_setting_passes_all_events_and_so_does_the_saved_scenario() {
    let place = place_with_charts();
    let said = with_helm(
        &place,
        "check cache --pull=false --set appendonly=true --storage-class standard --longest 3s --save all.yaml",
    );
    assert!(said.code == Some(0) && said.stdout.ends_with("; --thorough adds 5 events\n"), "{said:#?}");
    let mut rows = rows(&result(&place, "cache-check-1"));
    assert_eq!(rows.pop().unwrap(), "power-loss notTried []");
    assert!(rows.len() == 9 && rows.iter().all(|row| row.ends_with(" passed []")), "{rows:?}");
    let said = with_helm(&place, "experiment run all.yaml");
    assert_eq!(said.code, Some(0), "{said:#?}");
}

#[test]
#[ignore = "needs helm-4, etcd and user namespaces"]
fn a_chart_without_a_volume_loses_its_data_with_its_pod_and_the_scenario_of_that_row_repeats_it() {
    let place = place_with_charts();
    let said = with_helm(&place, "check keys --pull=false --set persistence=false --events crash-primary,delete-pod");
    assert!(said.code == Some(1) && said.stderr.contains("--accept delete-pod:lost-writes"), "{said:#?}");
    assert_eq!(rows(&result(&place, "keys-check-1")), ["crash-primary passed []", "delete-pod wrong [lost-writes]"]);
    assert!(said.stdout.contains("so it goes with its pod; a claim that is mounted there"), "{said:#?}");
    let said = with_helm(&place, "experiment run holdfast-runs/keys-check-1/delete-pod.yaml");
    assert!(said.code == Some(1) && said.stdout.contains("acknowledged writes are lost"), "{said:#?}");
    let said = with_helm(&place, "check keys --pull=false --compare holdfast-runs/keys-check-1 --only-failed");
    assert_eq!(
        rows(&result(&place, "keys-check-2")),
        ["delete-pod passed []", "upgrade wrong [lost-writes]"],
        "{said:#?}"
    );
    assert!(said.stdout.contains("values that differ: persistence\n") && said.stdout.contains("mended"), "{said:#?}");
}
