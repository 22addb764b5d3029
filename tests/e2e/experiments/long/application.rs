//! The events of `--thorough` on mistakes that users have reported, and the waits that take long.

use super::super::application::{FLAGS, SERVER, front, place_with, redis};
use super::super::check::{place_with_charts, rows, with_helm};
use super::super::results::{mentions, table_of};
use super::super::{alone, result};

/// The event fails with the value `mistake` of the chart `failover`, and passes without it. So does its scenario.
fn assert_shows(event: &str, mistake: &str) {
    let place = place_with_charts();
    for (run, is_mistaken, code, row) in [(1, true, 1, "wrong [lost-writes]"), (2, false, 0, "passed []")] {
        let said = with_helm(
            &place,
            &format!("check failover --set {mistake}={is_mistaken} --events {event} {FLAGS} --longest 25s"),
        );
        assert_eq!(rows(&result(&place, &format!("failover-check-{run}"))), [format!("{event} {row}")], "{said:#?}");
        let said = with_helm(&place, &format!("experiment run holdfast-runs/failover-check-{run}/{event}.yaml"));
        assert_eq!(said.code, Some(code), "{said:#?}");
    }
}

/// Valkey's issue 579.
#[test]
#[ignore = "needs helm-4, redis-server and user namespaces"]
fn a_primary_that_starts_empty_empties_its_replicas() {
    assert_shows("lose-primary-volume", "startsEmpty");
}

/// Issue 1231 of groundhog2k's charts.
#[test]
#[ignore = "needs helm-4, redis-server and user namespaces"]
fn a_pod_that_starts_alone_becomes_a_second_primary() {
    assert_shows("start-cut-off", "startsAlone");
}

/// Issue 209 of mariadb-operator.
#[test]
#[ignore = "needs helm-4, redis-server and user namespaces"]
fn a_failover_to_a_replica_that_lags_loses_writes() {
    assert_shows("lagging-failover", "promotesFirst");
}

#[test]
#[ignore = "needs helm-4, redis-server, user namespaces and /dev/fuse"]
fn the_other_thorough_events_pass_side_by_side_and_in_one_scenario() {
    let place = place_with_charts();
    let events = "lose-replica-volume,scale,power-loss-all";
    let said = with_helm(&place, &format!("check failover --pull=false --events {events} --jobs 3"));
    assert!(said.code == Some(0) && said.stderr.contains("in another cluster"), "{said:#?}");
    let said = with_helm(&place, "experiment run holdfast-runs/failover-check-1/all-events.yaml");
    assert_eq!(said.code, Some(0), "{said:#?}");
}

#[test]
#[ignore = "needs redis-server, user namespaces and /dev/fuse"]
fn a_lost_node_holds_its_only_pod_until_it_is_deleted() {
    let place = place_with(&[("db.yaml", redis("db", 1, SERVER, "") + &front("db"))]);
    let said = alone(&place, "check db.yaml --pull=false --events lose-node,lose-primary-volume");
    let table = table_of(&place, &said);
    assert_eq!(table["rows"][1]["hold"]["writesWentOn"], false, "{said:#?}");
    assert!(mentions(&table["rows"][1]["notes"], &["db-0", "on hold"]), "{said:#?}");
    assert_eq!(rows(&table), ["lose-primary-volume notTried []", "lose-node passed []"]);
    assert_eq!(table["rows"][1]["hold"]["untilReady"]["hasEnded"], true, "{table}");
    let said = alone(&place, "experiment run holdfast-runs/db-check-1/lose-node.yaml");
    assert_eq!(said.code, Some(0), "{said:#?}");
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn a_stop_that_waits_for_the_clients_of_the_check_is_no_failure() {
    // As in PostgreSQL's smart shutdown, new connections are refused, and the old ones are waited for.
    let hook = "lifecycle: {preStop: {exec: {command: [sh, -c,
      'redis-cli config set bind 127.0.0.1; until [ $(redis-cli client list | wc -l) = 1 ]; do sleep 0.5; done']}}}";
    let place =
        place_with(&[("db.yaml", redis("db", 1, SERVER, hook).replace("PeriodSeconds: 5", "PeriodSeconds: 1800"))]);
    let said = alone(&place, &format!("check db.yaml --events delete-pod --nodes 1 {FLAGS}"));
    assert!(said.code == Some(0) && said.stdout.contains("so its clients closed their connections"), "{said:#?}");
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn a_container_that_stops_after_its_liveness_probe_is_making_progress() {
    let fields = "livenessProbe: {exec: {command: [redis-cli, ping]}, initialDelaySeconds: 3, periodSeconds: 2},
      lifecycle: {preStop: {exec: {command: [sleep, '28']}}}";
    let place =
        place_with(&[("db.yaml", redis("db", 1, SERVER, fields).replace("PeriodSeconds: 5", "PeriodSeconds: 90"))]);
    let said = alone(&place, &format!("check db.yaml --events pause-primary --nodes 1 {FLAGS} --timeout 10s"));
    assert!(said.code == Some(0) && said.stdout.contains("was killed by its liveness probe"), "{said:#?}");
}
