//! `check` of a database that an operator runs. The chart `operator` has one for Redis.

use super::check::{place_with_charts, rows, with_helm};
use super::results::{found, mentions, table_of};
use super::*;
use crate::needs;

pub(super) const FLAGS: &str = "--pull=false --storage-class standard";

/// A directory with the charts, and with a Cache in `cache.yaml`.
pub(super) fn place_with_cache(spec: &str) -> Cluster {
    needs::python();
    needs::program("redis-server");
    let place = place_with_charts();
    place.file("cache.yaml", &cache(spec));
    place
}

fn cache(spec: &str) -> String {
    format!("{{apiVersion: example.org/v1, kind: Cache, metadata: {{name: shop}}, spec: {{{spec}}}}}")
}

#[test]
#[ignore = "needs helm-4, python3, redis-server and user namespaces"]
fn the_database_of_an_operator_needs_no_flag_and_the_operator_can_be_taken_away() {
    let place = place_with_cache("");
    let said =
        with_helm(&place, &format!("check operator cache.yaml -n sales --events operator-down --longest 6s {FLAGS}"));
    let table = table_of(&place, &said);
    for (subject, value, source) in [
        ("pods", "shop-0, shop-1", "custom object"),
        ("operator", "deployment/manager", "cache.example.org/shop"),
        ("password", "accepted", "password of the Secret shop-login"),
    ] {
        let found = found(&table, subject);
        assert!(found.0 == value && found.1.contains(source), "{subject}: {found:?}");
    }
    assert_eq!(found(&table, "entrance").0, "shop-rw:6379");
    assert_eq!(rows(&table), ["operator-down passed []"], "{said:#?}");
    assert!(mentions(&table["rows"][0]["notes"], &["did not go on", " 6s "]), "{said:#?}");
    let report = read(&place, "holdfast-runs/cache-check-1/operator-down/report.html");
    assert!(report.contains("Endpoints of Services") && report.contains("sales/shop-rw"));
}

#[test]
#[ignore = "needs helm-4, python3, redis-server and user namespaces"]
fn a_webhook_rejects_an_object_in_the_same_directory_as_its_operator() {
    let place = place_with_cache("size: 9");
    let dir = place.working_dir().display();
    let line = "mkdir all && mv cache.yaml all && bin/helm template operator --include-crds > all/operator.yaml";
    needs::success_of(&format!("cd {dir} && {line}"), "a chart");
    let said = with_helm(&place, &format!("check all {FLAGS}"));
    assert!(said.code == Some(3) && said.stderr.contains("a Cache has at most five pods"), "{said:#?}");
}

#[test]
#[ignore = "needs helm-4, python3, redis-server and user namespaces"]
fn a_stage_that_fails_shows_the_status_and_the_log_of_the_operator() {
    let place = place_with_cache("trouble: the licence has expired");
    let said = with_helm(&place, &format!("check operator cache.yaml {FLAGS}"));
    assert!(said.stderr.contains("cache/shop has the status Ready=False see the log"), "{said:#?}");
    assert!(said.code != Some(0) && said.stderr.contains("cannot go on: the licence has expired"), "{said:#?}");
}

#[test]
fn scale_takes_a_custom_kind_only_with_its_subresource() {
    let cluster = Cluster::up_with(&crate::harness::SMALL);
    let definition = include_str!("charts/operator/crds/caches.yaml");
    cluster.apply(&cluster.file("caches.yaml", definition));
    cluster.apply(&cluster.file("cache.yaml", &cache("size: 2")));
    ok(&cluster, "scale cache/shop --replicas=3");
    ok(&cluster, "scale cache shop --replicas=4 --current-replicas=3");
    assert_eq!(ok(&cluster, "get cache shop -o jsonpath={.spec}").trim(), r#"{"size":4}"#);
    assert_eq!(cluster.run(&["scale", "cache/shop", "--replicas=5", "--current-replicas=3"]).code, Some(1));

    let (without_scale, _) = definition.split_once("      scale:").unwrap();
    cluster.apply(&cluster.file("caches.yaml", without_scale));
    let said = cluster.run(&["scale", "cache/shop", "--replicas=5"]);
    assert!(said.code == Some(1) && said.stderr.contains("subresource scale"), "{said:#?}");
}
