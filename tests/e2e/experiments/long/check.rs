//! `check` with all its events, and the scenarios that it writes.

use super::super::check::{place_with_charts, rows, with_helm};
use super::super::outcomes::{Verdict, assert_verdict};
use super::super::result;
use super::super::results::{mentions, table_of};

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
    let table = table_of(&place, &said);
    assert_eq!(rows(&table), ["crash-primary passed []", "delete-pod wrong [lost-writes]"]);
    assert!(mentions(&table["rows"][1]["causes"], &["with its pod", "a claim"]), "{said:#?}");
    let said = with_helm(&place, "experiment run holdfast-runs/keys-check-1/delete-pod.yaml");
    assert_verdict(&place, &said, Verdict::Lost);
    let said = with_helm(&place, "check keys --pull=false --compare holdfast-runs/keys-check-1 --only-failed");
    let table = table_of(&place, &said);
    assert_eq!(rows(&table), ["delete-pod passed []", "upgrade wrong [lost-writes]"], "{said:#?}");
    assert_eq!(table["comparison"]["changedValues"], serde_json::json!(["persistence"]));
    assert_eq!(table["comparison"]["rows"][0]["change"], "mended");
}
