//! The events of `check` that go through an operator.

use crate::experiments::check::{rows, with_helm};
use crate::experiments::check_operators::{FLAGS, place_with_cache};
use crate::experiments::{command_alone, read, result};
use crate::harness::{Cluster, Said};
use time_limit::CommandInTime as _;

/// Checks the Cache after this first stage.
fn check(place: &Cluster, operator: &str, events: &str) -> Said {
    let path = format!("{}/bin:{}", place.working_dir().display(), std::env::var("PATH").expect("it is set"));
    let mut command = command_alone(place, &format!("check --events {events} {FLAGS}"));
    command.args([operator, "cache.yaml"]).env("PATH", path).output_in_time().expect("the binary starts").into()
}

/// Redis replicates asynchronously, so a failover may lose writes.
fn assert_all_recover(place: &Cluster, said: &Said, count: usize) {
    let rows = rows(&result(place, "cache-check-1"));
    let recovers = |row: &&String| row.ends_with(" passed []") || row.ends_with(" wrong [lost-writes]");
    assert_eq!(rows.iter().filter(recovers).count(), count, "{rows:?}: {said:#?}");
}

#[test]
#[ignore = "needs helm-4, python3, redis-server and user namespaces"]
fn a_restart_and_scaling_go_through_the_custom_object_and_the_operator_crashes_in_a_failover() {
    let place = place_with_cache("");
    let said = check(&place, "operator", "rolling-restart,scale,lose-replica-volume,operator-crash");
    assert_all_recover(&place, &said, 4);
    assert!(!said.stdout.contains("deleted in turn"), "{said:#?}");
    let report = read(&place, "holdfast-runs/cache-check-1/operator-crash/report.html");
    assert!(["Picked pods", "Endpoints of Services", "Writes of accounts"].iter().all(|lanes| report.contains(lanes)));
    let said = with_helm(&place, "experiment run holdfast-runs/cache-check-1/scale.yaml");
    assert_eq!(said.code, Some(0), "{said:#?}");
}

#[test]
#[ignore = "needs helm-4, python3, redis-server and user namespaces"]
fn the_pods_are_deleted_in_turn_if_the_operator_knows_no_restart() {
    let place = place_with_cache("");
    let said = check(&place, "operator --set restarts=false -n system", "rolling-restart");
    assert_all_recover(&place, &said, 1);
    assert!(said.stdout.contains("deleted in turn: shop-1, shop-0"), "{said:#?}");
}

#[test]
#[ignore = "needs helm-4, python3, redis-server and user namespaces"]
fn an_upgrade_of_the_operator_is_an_event() {
    let place = place_with_cache("");
    let said = check(&place, "operator --upgrade-from-set build=0", "upgrade");
    assert_eq!(rows(&result(&place, "cache-check-1")), ["upgrade passed []"], "{said:#?}");
}
