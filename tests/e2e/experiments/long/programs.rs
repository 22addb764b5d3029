//! The built-in scenarios with real programs: each goes wrong in one setting, and is right in the other.

use crate::experiments::outcomes::{Verdict, assert_verdict, has_verdict};
use crate::experiments::results::mentions;
use crate::experiments::*;

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn sentinel_loses_what_the_old_primary_has_acknowledged() {
    let place = has_verdict("redis-sentinel", Verdict::Lost);
    let result = result(&place, "redis-sentinel-1");
    let evidence = result["expectations"][0]["history"]["evidence"][0].as_str().unwrap();
    assert!(evidence.starts_with("the client redis-0 got "), "{evidence}");
    let lanes = result["lanes"].as_array().unwrap().iter();
    assert!(lanes.filter(|lane| lane["group"] == "Picked pods").count() >= 2, "another pod has become the primary");
    let file = "holdfast-runs/redis-sentinel-1/data/history-writes.jsonl";
    assert_eq!(alone(&place, &format!("experiment judge --history {file} --model set")).code, Some(1));
}

#[test]
#[ignore = "needs redis-server, root and loop devices"]
fn redis_outlasts_a_power_loss_only_if_it_syncs_each_write() {
    has_verdict("redis-power-loss --with class=loop", Verdict::Lost);
    has_verdict("redis-power-loss --with appendfsync=always --with class=loop", Verdict::Kept);
}

#[test]
#[ignore = "needs postgresql, root and loop devices"]
fn postgresql_outlasts_a_power_loss_only_with_synchronous_commits() {
    has_verdict("postgresql-power-loss --with class=loop", Verdict::Lost);
    has_verdict("postgresql-power-loss --with synchronous_commit=on --with class=loop", Verdict::Kept);
}

#[test]
#[ignore = "needs patroni, postgresql and user namespaces"]
fn patroni_keeps_all_rows_only_in_its_strict_synchronous_mode() {
    has_verdict("patroni", Verdict::Lost);
    has_verdict("patroni --with synchronous=true", Verdict::Kept);
}

#[test]
#[ignore = "needs etcd and user namespaces"]
fn serializable_reads_of_etcd_are_stale_and_the_others_are_not() {
    let place = has_verdict("etcd-reads", Verdict::NotLinearizable);
    let headline = result(&place, "etcd-reads-1")["headline"].take();
    assert!(mentions(&headline, &["stale read"]), "{headline}");
    has_verdict("etcd-reads --with consistency=l", Verdict::Linearizable);
}

#[test]
#[ignore = "needs root and loop devices"]
fn tickets_are_sold_twice_unless_the_volume_refuses_the_old_seller() {
    has_verdict("tickets-sold-twice", Verdict::Lost);
    has_verdict("tickets-sold-twice --with class=loop", Verdict::Kept);
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn the_scenario_of_the_guide_passes_without_and_with_its_fault() {
    let guide = include_str!("../../../../docs/guide/own-program.md");
    let blocks: Vec<_> = guide.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
    let place = Cluster::prepared(&[]);
    place.file("redis.yaml", &alone(&place, "example redis").stdout);
    let with_fault = blocks[0].replace("steps:\n- {at: 3s, do: get pods}\n", blocks[1]);
    assert!(with_fault.contains("fault partition"));
    for text in [blocks[0], &with_fault] {
        place.file("mine.yaml", text);
        let said = alone(&place, "experiment run mine.yaml");
        assert_verdict(&place, &said, Verdict::Kept);
    }
    assert!(guide.contains("    holdfast experiment share last\n"));
    let shared = alone(&place, "experiment share last");
    assert_eq!((shared.code, shared.stdout.as_str()), (Some(0), "mine-2.tar.gz\n"), "{shared:#?}");
}

#[test]
fn what_needs_root_is_refused_for_an_ordinary_user() {
    let place = Cluster::prepared(&[]).of_ordinary_user();
    let said = alone(&place, "experiment run tickets-sold-twice --with class=loop");
    assert!(
        said.code == Some(1) && said.stderr.contains("which no node has") && !said.stderr.contains("is not ready"),
        "{said:#?}"
    );
}
