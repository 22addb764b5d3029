//! `check` with releases of several workloads, and with a fix that harms a running release.

use super::super::application::{FLAGS, SERVER, front, place_with, redis, service};
use super::super::check::rows;
use super::super::{alone, result};

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn a_fix_that_empties_a_running_release_is_one_for_new_installations() {
    let release = |line: &str| redis("db", 1, line, "") + &front("db");
    let place = place_with(&[("db.yaml", release("exec redis-server --dir /data --protected-mode no"))]);
    let check = format!("check db.yaml --nodes 1 {FLAGS}");
    let said = alone(&place, &format!("{check} --events crash-primary"));
    assert!(said.code == Some(1) && said.stdout.contains("CONFIG SET appendonly yes"), "{said:#?}");

    place.file("db.yaml", &release(SERVER));
    let said = alone(&place, &format!("{check} --compare holdfast-runs/db-check-1 --only-failed"));
    assert_eq!(rows(&result(&place, "db-check-2")), ["crash-primary passed []", "upgrade wrong [lost-writes]"]);
    assert!(said.code == Some(1) && said.stdout.contains("one for new installations"), "{said:#?}");
}

#[test]
#[ignore = "needs redis-server, busybox and user namespaces"]
fn the_events_for_all_pods_also_hit_the_set_that_has_the_data() {
    let gate = redis("db", 1, "exec busybox nc -ll -p 6379 -e busybox nc store 7000", "") + &front("db");
    let store =
        redis("store", 1, "exec redis-server --port 7000 --dir /data --protected-mode no", "") + &front("store");
    let store = store.replace("6379", "7000").replace("name: front", "name: store");
    let place = place_with(&[("db.yaml", format!("{gate}---{store}"))]);
    let said = alone(&place, &format!("check db.yaml --events crash-primary,crash-all --nodes 1 {FLAGS}"));
    let rows = rows(&result(&place, "db-check-1"));
    assert_eq!(rows, ["crash-primary passed []", "crash-all wrong [lost-writes]"], "{said:#?}");
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn the_application_finds_its_primary_among_several_of_a_sentinel() {
    let line = format!(
        "for one in \"a 6380\" \"b 6379\" \"c 6381\"; do set -- $one; echo sentinel monitor $1 $(hostname -i) $2 1; done > /data/sentinel.conf; \
         redis-server --port 6380 --protected-mode no & redis-server /data/sentinel.conf --sentinel --protected-mode no & {SERVER}"
    );
    let sentinel = service("watch", "selector: {app: db}, ports: [{port: 26379}]");
    let place = place_with(&[("db.yaml", redis("db", 1, &line, "") + &sentinel)]);
    let said = alone(&place, &format!("check db.yaml --events delete-pod --nodes 1 --profile quick {FLAGS}"));
    assert!(said.code == Some(0) && said.stderr.contains("entrance: watch:26379"), "{said:#?}");
}
