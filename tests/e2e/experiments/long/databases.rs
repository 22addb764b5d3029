//! Ready-made clients and transactions, with real databases.

use crate::experiments::outcomes::{Verdict, assert_verdict, finds_anomaly, has_verdict, repeat_while_passing};
use crate::experiments::results::{history, list, mentions, result_of};
use crate::experiments::*;

/// A place whose `mine.yaml` is a built-in scenario with `client` instead of its commands.
pub(super) fn place_with_client(name: &str, client: &str) -> Cluster {
    let place = Cluster::prepared(&[]);
    let text = alone(&place, &format!("experiment scenarios {name}")).stdout;
    let mut scenario = api::manifest::parse_value(name, &text).expect("it is YAML");
    let load = scenario["load"][0].as_object_mut().expect("it has a load");
    load.retain(|field, _| !["add", "read", "failsWith", "run"].contains(&field.as_str()));
    load.append(
        api::manifest::parse_value("client", client).expect("it is YAML").as_object_mut().expect("it is a map"),
    );
    place.file("mine.yaml", &scenario.to_string());
    place
}

pub(super) fn run_mine(place: &Cluster, flags: &str) -> Said {
    alone(place, &format!("experiment run mine.yaml --keep-volumes=never {flags}"))
}

/// Runs a built-in scenario with `client` in the place of its commands, once for each setting.
#[track_caller]
fn has_verdicts_with(name: &str, client: &str, verdicts: &[(&str, Verdict)]) -> Cluster {
    let place = place_with_client(name, client);
    for (flags, verdict) in verdicts {
        assert_verdict(&place, &run_mine(&place, flags), *verdict);
    }
    place
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn sentinel_loses_writes_and_the_report_has_its_version_and_both_primaries() {
    let place = has_verdicts_with(
        "redis-sentinel",
        "client: redis://localhost?target_session_attrs=primary",
        &[("", Verdict::Lost)],
    );
    let page = read(&place, "holdfast-runs/mine-1/report.html");
    assert!(page.contains("Server: <code>Redis "));
    assert!(page.matches("title='primary for writes: redis-").count() >= 2);
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn the_lane_of_the_primary_behind_a_headless_service_follows_a_failover() {
    let place = Cluster::prepared(&[]);
    let scenario = r#"
cluster: {servers: 1, nodes: 1}
apply: ['example:redis']
load: [{name: writes, model: set, in: pods -l app=redis, client: 'redis://redis?target_session_attrs=primary'}]
steps:
- {at: 3s, do: "exec redis-0 -- sh -c 'redis-cli -h $POD_IP failover'", prints: OK}
- {do: "exec redis-0 -- sh -c 'redis-cli -h $POD_IP role'", prints: connected, retry: 60s}
"#;
    place.file("mine.yaml", scenario);
    let said = alone(&place, "experiment run mine.yaml");
    assert_verdict(&place, &said, Verdict::Kept);
    let page = read(&place, "holdfast-runs/mine-1/report.html");
    let was_primary = |ordinal| page.contains(&format!("title='primary for writes: redis-{ordinal}"));
    assert!(was_primary(0) && (was_primary(1) || was_primary(2)));
}

#[test]
#[ignore = "needs redis-server, root and loop devices"]
fn redis_outlasts_a_power_loss_only_if_it_syncs() {
    has_verdicts_with(
        "redis-power-loss",
        "client: redis://localhost",
        &[("", Verdict::Lost), ("--with appendfsync=always", Verdict::Kept)],
    );
}

#[test]
#[ignore = "needs postgresql, root and loop devices"]
fn postgresql_outlasts_a_power_loss_only_if_it_syncs() {
    let verdicts = [("", Verdict::Lost), ("--with synchronous_commit=on", Verdict::Kept)];
    has_verdicts_with("postgresql-power-loss", "client: postgresql://postgres@localhost/postgres", &verdicts);
}

#[test]
#[ignore = "needs mariadb-server, galera-4, rsync, pymysql and user namespaces"]
fn galera_has_stale_reads_unless_they_wait() {
    let client = "{client: 'mysql://root@localhost/t', before: ['set wsrep_sync_wait = {wait}']}";
    let place = place_with_client("galera-reads", client);
    assert_verdict(&place, &repeat_while_passing(|| run_mine(&place, "")), Verdict::NotLinearizable);
    assert_verdict(&place, &run_mine(&place, "--with wait=7"), Verdict::Linearizable);
}

#[test]
#[ignore = "needs mariadb-server, galera-4, rsync and user namespaces"]
fn galera_is_serializable_only_at_one_member() {
    finds_anomaly("galera-updates", Verdict::NotIsolated);
    has_verdict("galera-updates --with host=db-0.db", Verdict::Isolated);
}

#[test]
#[ignore = "needs postgresql and user namespaces"]
fn each_level_of_postgresql_shows_the_anomalies_that_it_allows_and_no_others() {
    for (isolation, anomaly, kept) in
        [("read-committed", "G-single", "read-committed"), ("repeatable-read", "G2-item", "snapshot-isolation")]
    {
        let place = has_verdict(&format!("postgresql-isolation --with isolation={isolation}"), Verdict::NotIsolated);
        let verdict = &result(&place, "postgresql-isolation-1")["expectations"][0]["history"];
        assert!(list(&verdict["anomalies"]).contains(&anomaly.into()), "{verdict}");
        assert_eq!(verdict["strongestLevel"], kept);
        let page = read(&place, "holdfast-runs/postgresql-isolation-1/report.html");
        let line = &verdict["cycle"][1]["line"];
        for part in ["id='box", "href='#box", "id='mark", "href='#mark"] {
            assert!(page.contains(&format!("{part}-lists-{line}'")), "{part}");
        }
    }
    has_verdict("postgresql-isolation --with isolation=serializable", Verdict::Isolated);
}

#[test]
#[ignore = "needs postgresql and user namespaces"]
fn a_commit_whose_answer_is_cut_off_is_unknown() {
    let place = Cluster::prepared(&[]);
    let text = alone(&place, "experiment scenarios postgresql-isolation").stdout;
    // With SCRAM, nine logins of an unoptimised program outlast their time-out on a busy machine.
    let server = text[text.find("apply:").unwrap()..text.find("load:").unwrap()]
        .replace("rm -f pg/", "echo host all app all password >>pg/pg_hba.conf; rm -f pg/")
        .replace("-D pg", "-D pg -h 0.0.0.0");
    let rest = r#"
- {apiVersion: v1, kind: Service, metadata: {name: pg}, spec: {selector: {app: pg}, ports: [{port: 5432}]}}
- {apiVersion: v1, kind: Secret, metadata: {name: app}, stringData: {password: open-sesame}}
cluster: {servers: 1, nodes: 1}
setup: [{do: "exec pg-0 -- psql -c \"create user app superuser password 'open-sesame'\""}]
load:
- {name: rows, model: set, image: busybox, client: 'postgresql://app@pg/postgres', password: {secret: app, key: password}, clients: 8, timeout: 4s}
steps:
- {do: "exec pg-0 -- psql -Atc \"select count(*) from pg_stat_activity where usename = 'app' and query != ''\"", prints: '9', retry: 60s}
# Commits wait for a standby until the cut. Otherwise it could meet all clients in a read.
- {do: "exec pg-0 -- psql -c 'alter system set synchronous_standby_names = nobody' -c 'select pg_reload_conf()'"}
- {do: "exec pg-0 -- psql -Atc 'select wait_event from pg_stat_activity'", prints: SyncRep, retry: 60s}
- {do: fault partition pod/pg-0 --one-way out --for 8s}
- {do: "exec pg-0 -- psql -c 'alter system reset synchronous_standby_names' -c 'select pg_reload_conf()'"}
rest: 1s
"#;
    place.file("mine.yaml", &(server + rest));
    let said = alone(&place, "experiment run mine.yaml");
    // A value that is read although its write has failed would make the history wrong.
    assert_verdict(&place, &said, Verdict::Kept);
    let history = read(&place, "holdfast-runs/mine-1/data/history-rows.jsonl");
    let entries: Vec<Value> = history.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let rows = entries.last().unwrap()["value"].as_array().unwrap();
    assert!(entries.iter().any(|entry| entry["type"] == "info" && rows.contains(&entry["value"])), "{said:#?}");
    assert!(!history.contains("sesame") && !read(&place, "holdfast-runs/mine-1/report.html").contains("sesame"));
}

#[test]
#[ignore = "needs postgresql and user namespaces"]
fn one_client_of_an_ordinary_user_proves_no_isolation() {
    let place = Cluster::prepared(&[]).of_ordinary_user();
    let text = alone(&place, "experiment scenarios postgresql-isolation").stdout;
    place.file("mine.yaml", &text.replace("clients: 8", "clients: 1"));
    let said = alone(&place, "experiment run mine.yaml --with isolation=read-committed --keep-volumes=never");
    let result = result_of(&place, &said);
    assert_eq!(result["conclusion"], "undecided", "{said:#?}");
    assert!(mentions(&history(&result, "lists")["sentence"], &["no two transactions"]), "{said:#?}");
}
