//! `check` with a client where an application is: its entrance, the meaning of a recovery, and upgrades.

use super::check::{FILES, RECIPE, place_with_charts, rows, with_helm};
use super::results::{can_stop, found, mentions, table_of};
use super::*;
use crate::needs;

/// With `everysec`, Redis postpones a write while a sync is slow, so even a crash of the process can lose it.
pub(super) const SERVER: &str = "exec redis-server --dir /data --protected-mode no --appendonly yes --appendfsync always --repl-diskless-sync-delay 0";

/// A set of Redis that runs a line of the shell. `fields` are further ones of its container.
pub(super) fn redis(name: &str, replicas: u32, line: &str, fields: &str) -> String {
    format!(
        "
apiVersion: apps/v1
kind: StatefulSet
metadata: {{name: {name}}}
spec:
  serviceName: {name}
  replicas: {replicas}
  selector: {{matchLabels: {{app: {name}}}}}
  volumeClaimTemplates: [{{metadata: {{name: data}}, spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 64Mi}}}}}}}}]
  template:
    metadata: {{labels: {{app: {name}}}}}
    spec:
      terminationGracePeriodSeconds: 5
      containers:
      - {{name: main, image: debian, command: [sh, -c, '{line}'], ports: [{{containerPort: 6379}}],
         volumeMounts: [{{name: data, mountPath: /data}}], {fields}}}
"
    )
}

pub(super) fn service(name: &str, spec: &str) -> String {
    format!("---\n{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{{spec}}}}}\n")
}

pub(super) fn front(app: &str) -> String {
    service("front", &format!("selector: {{app: {app}}}, ports: [{{port: 6379}}]"))
}

pub(super) fn place_with(files: &[(&str, String)]) -> Cluster {
    needs::program("redis-server");
    let place = Cluster::prepared(&[]);
    for (name, text) in files {
        place.file(name, text);
    }
    place
}

pub(super) const FLAGS: &str = "--pull=false --storage-class standard";

/// The table of an upgrade, and the output.
fn upgrade(old: String, new: String) -> (Value, Said) {
    let place = place_with(&[("old.yaml", old), ("new.yaml", new)]);
    let said = alone(&place, &format!("check new.yaml --upgrade-from old.yaml --events upgrade --nodes 1 {FLAGS}"));
    (table_of(&place, &said), said)
}

/// Checks that the first row does not pass, because the application cannot write through this entrance.
#[track_caller]
fn assert_takes_no_write(table: &Value, entrance: &str) {
    assert_eq!(found(table, "entrance").0, entrance);
    assert!(mentions(&table["rows"][0], &["no write of", &format!("through {entrance}")]), "{table:#}");
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn the_application_sees_the_time_in_which_the_service_has_no_pod() {
    let probe = "readinessProbe: {tcpSocket: {port: 6379}, initialDelaySeconds: 8, periodSeconds: 1}";
    let set = redis("db", 1, SERVER, probe).replace("6379}],", "6379}, {containerPort: 2379}],");
    let place = place_with(&[("db.yaml", set + &front("db"))]);
    let said = alone(&place, &format!("check db.yaml --events crash-primary --nodes 1 {FLAGS} --junit a.xml"));
    let table = table_of(&place, &said);
    let (entrance, source) = found(&table, "entrance");
    assert!(said.code == Some(0) && entrance == "front:6379" && source.contains("primary"), "{said:#?}");
    let row = &table["rows"][0];
    let [inside, outside] =
        ["longestWithoutWrite", "applicationOutage"].map(|field| row[field]["ms"].as_u64().unwrap());
    assert!(outside > inside + 3_000, "{row}");
    assert!(mentions(&table["headline"], &["longest outage"]), "{said:#?}");

    let files = ["table.md", "report.html", "result.json"]
        .map(|file| read(&place, &format!("holdfast-runs/db-check-1/{file}")));
    for text in files.iter().chain([&said.stdout, &read(&place, "a.xml")]) {
        assert!(text.contains("not checked: etcd on port 2379"), "{text}");
    }
    let said = alone(&place, "experiment run holdfast-runs/db-check-1/crash-primary.yaml");
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert!(
        read(&place, "holdfast-runs/crash-primary-1/data/history-writes.jsonl").contains(r#""client":"application""#)
    );
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn a_service_that_leads_nowhere_fails_the_check_unless_a_flag_names_another() {
    let headless = service("db", "clusterIP: None, selector: {app: db}");
    let place = place_with(&[("db.yaml", redis("db", 1, SERVER, "") + &front("typo") + &headless)]);
    let check = format!("check db.yaml --events crash-primary --nodes 1 {FLAGS}");
    let said = alone(&place, &format!("{check} --timeout 10s"));
    let table = table_of(&place, &said);
    assert_takes_no_write(&table, "front:6379");
    assert_eq!(rows(&table), ["no-fault wrong [no-recovery]", "crash-primary undecided []"]);

    let said = alone(&place, &format!("{check} --entrance other"));
    assert!(said.code == Some(2) && said.stderr.contains("db:6379: a headless Service"), "{said:#?}");
    let said = alone(&place, &format!("{check} --entrance db-0.db"));
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert_eq!(found(&table_of(&place, &said), "entrance"), ("db-0.db:6379", "--entrance"));
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn a_replica_that_no_longer_follows_has_not_recovered_and_that_can_be_accepted() {
    let keep_address =
        "[ $(hostname) = db-0 ] || until found=$(getent hosts db-0.db) && set -- --replicaof ${found%% *} 6379";
    let set = redis("db", 2, &format!(r#"{keep_address}; do sleep 0.2; done; {SERVER} "$@""#), "");
    let place = place_with(&[("db.yaml", set + &front("db") + &service("db", "clusterIP: None, selector: {app: db}"))]);
    let said = alone(
        &place,
        &format!("check db.yaml --events delete-pod {FLAGS} --timeout 15s --accept delete-pod:no-recovery"),
    );
    let table = table_of(&place, &said);
    assert!(said.code == Some(0) && mentions(&table["rows"][0], &["db-1 ", "no new writes"]), "{said:#?}");
    assert_eq!(can_stop(&table, &["front:6379", "spreads"]), Some(false), "{said:#?}");
    assert_eq!(rows(&table), ["delete-pod accepted [no-recovery]"]);
}

#[test]
#[ignore = "needs helm-4, etcd and user namespaces"]
fn a_recipe_goes_through_the_service_with_the_same_commands() {
    let place = place_with_charts();
    place.file(
        "keys/templates/service.yaml",
        &service("front", "selector: {app: keys}, ports: [{port: 80, targetPort: 2379}]"),
    );
    let said = with_helm(&place, "check keys --pull=false --nodes 1 -n shop --events crash-primary");
    let table = table_of(&place, &said);
    assert_eq!((said.code, found(&table, "entrance").0), (Some(0), "front:80"), "{said:#?}");
    assert_eq!(table["rows"][0]["applicationOutage"]["hasEnded"], true);
}

#[test]
fn a_liveness_probe_that_cannot_succeed_fails_the_check_without_an_event() {
    let place = Cluster::prepared(&[]);
    let probe =
        "livenessProbe: {exec: {command: [sleep, '2']}, initialDelaySeconds: 15, periodSeconds: 1}\n        ports:";
    place.file("files.yaml", &FILES.replace("ports:", probe));
    place.file("recipe.yaml", RECIPE);
    let said = alone(&place, "check files.yaml --pull=false --nodes 1 --events crash-all --recipe recipe.yaml");
    let table = table_of(&place, &said);
    assert!(said.code == Some(1) && mentions(&table["rows"][0], &["liveness probe of main"]), "{said:#?}");
    assert!(found(&table, "entrance").0 == "none" && mentions(&table["notes"], &["no entrance"]), "{said:#?}");
    assert_eq!(rows(&table), ["no-fault wrong [unexpected]", "crash-all notTried []"]);
}

#[test]
fn the_timeout_bounds_a_refused_drain_whatever_the_grace_period_is() {
    let place = Cluster::prepared(&[]);
    let budget = "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: files},
      spec: {minAvailable: 1, selector: {matchLabels: {app: files}}}}";
    place.file("files.yaml", &format!("{}---\n{budget}", FILES.replace("PeriodSeconds: 1", "PeriodSeconds: 1800")));
    let said = alone(&place, "check files.yaml --events drain --pull=false --nodes 1 --profile quick --timeout 10s");
    let table = table_of(&place, &said);
    assert_eq!(rows(&table), ["drain notTried []"], "{said:#?}");
    assert!(table["rows"][0]["report"].is_string(), "the drain has run: {said:#?}");
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn an_upgrade_with_on_delete_replaces_the_pods() {
    let release = |dir: &str| {
        let set = redis("db", 1, &format!("mkdir -p /data/{dir}; {SERVER} --dir /data/{dir}"), "");
        set.replace("  replicas:", "  updateStrategy: {type: OnDelete}\n  replicas:")
    };
    let (table, said) = upgrade(release("old"), release("new"));
    assert_eq!(rows(&table), ["upgrade wrong [lost-writes]"], "{said:#?}");
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn an_upgrade_to_another_set_is_judged_by_that() {
    let release = |name: &str| redis(name, 1, SERVER, "") + &front(name);
    let (table, said) = upgrade(release("old"), release("new"));
    assert_eq!(rows(&table), ["upgrade wrong [lost-writes]"], "{said:#?}");
    assert!(table["rows"][0]["applicationLostWrites"].as_u64() > Some(0), "{said:#?}");
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn an_upgrade_that_turns_on_a_password_passes() {
    let env = "env: [{name: REDIS_PASSWORD, value: swordfish}]";
    let new = redis("db", 1, &format!("{SERVER} --requirepass $REDIS_PASSWORD"), env);
    let (table, said) = upgrade(redis("db", 1, SERVER, "") + &front("db"), new + &front("db"));
    assert_eq!(rows(&table), ["upgrade passed []"], "{said:#?}");
}

#[test]
fn an_upgrade_that_does_not_reach_every_pod_is_undecided() {
    let place = Cluster::prepared(&[]);
    let set = FILES.replace(
        "spec:\n  selector",
        "spec:\n  replicas: 2\n  updateStrategy: {rollingUpdate: {partition: 1}}\n  selector",
    );
    place.file("old.yaml", &set);
    place.file("new.yaml", &set.replace("open sesame", "open barley"));
    let said = alone(&place, "check new.yaml --upgrade-from old.yaml --events upgrade --pull=false --nodes 1");
    let table = table_of(&place, &said);
    assert!(mentions(&table["rows"][0]["sentence"], &["not reached files-0"]), "{said:#?}");
    assert_eq!(rows(&table), ["upgrade undecided []"]);
}

#[test]
#[ignore = "needs helm-4, redis-server and user namespaces"]
fn a_change_of_values_is_an_upgrade_that_reaches_the_pods_through_their_config_map() {
    let place = place_with_charts();
    let said = with_helm(&place, &format!("check cache --upgrade-from-set appendonly=true --events upgrade {FLAGS}"));
    let table = table_of(&place, &said);
    assert!(mentions(&table["rows"][0]["notes"], &["sts/cache", "replaced no pod"]), "{said:#?}");
    assert_eq!(rows(&table), ["upgrade wrong [lost-writes]"]);
}

/// A Deployment whose pod runs a line of the shell, and declares the port of Redis.
fn proxy(line: &str) -> String {
    format!(
        "---\n{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: proxy}}, spec: {{selector: {{matchLabels: {{app: proxy}}}},
          template: {{metadata: {{labels: {{app: proxy}}}}, spec: {{terminationGracePeriodSeconds: 1,
            containers: [{{name: main, image: debian, command: [sh, -c, '{line}'], ports: [{{containerPort: 6379}}]}}]}}}}}}}}\n"
    )
}

/// The place and the output of a check that must not pass.
fn failure_of(manifests: String, flags: &str) -> (Cluster, Said) {
    let place = place_with(&[("db.yaml", manifests + &service("db", "clusterIP: None, selector: {app: db}"))]);
    let said = alone(&place, &format!("check db.yaml --events crash-primary --timeout 10s {FLAGS}{flags}"));
    assert!(matches!(said.code, Some(1 | 3)), "{said:#?}");
    (place, said)
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn a_pod_that_exits_at_each_start_fails_the_check() {
    let (_, said) = failure_of(redis("db", 1, SERVER, "") + &proxy("sleep 0.3; exit 1"), " --nodes 1");
    let said = said.stdout + &said.stderr;
    assert!(said.contains("keeps exiting") || said.contains("deployment/proxy (0 of 1 pods)"), "{said}");
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn the_application_does_not_go_around_a_proxy_that_takes_no_write() {
    let (place, said) =
        failure_of(redis("db", 1, SERVER, "") + &proxy("exec sleep 100000") + &front("proxy"), " --nodes 1");
    assert_takes_no_write(&table_of(&place, &said), "front:6379");
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn sentinel_does_not_replace_a_service_for_the_primary_that_has_no_endpoint() {
    let sentinel = "echo sentinel monitor db $(hostname -i) 6379 1 > /data/sentinel.conf; \
                    redis-server /data/sentinel.conf --sentinel --protected-mode no";
    let services = service("watch", "selector: {app: db}, ports: [{port: 26379}]")
        + &service("db-master", "ports: [{port: 6379}]");
    let (place, said) = failure_of(redis("db", 1, &format!("{sentinel} & {SERVER}"), "") + &services, " --nodes 1");
    assert_takes_no_write(&table_of(&place, &said), "db-master:6379");
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn an_entrance_that_also_leads_to_replicas_has_not_settled() {
    let line = format!(r#"[ $(hostname) = db-0 ] || set -- --replicaof db-0.db 6379; {SERVER} "$@""#);
    let writes = service("db-master", "selector: {app: db}, ports: [{port: 6379}]");
    let (place, said) = failure_of(redis("db", 3, &line, "") + &writes, "");
    let table = table_of(&place, &said);
    assert!(mentions(&table["rows"], &["db-master:6379", "some writes fail", "not settled"]), "{said:#?}");
}
