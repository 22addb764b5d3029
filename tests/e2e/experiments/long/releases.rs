//! `check` with releases of several workloads, and with a fix that harms a running release.

use super::super::application::{FLAGS, SERVER, front, place_with, redis, service};
use super::super::check::{place_with_charts, rows, with_helm};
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
#[ignore = "needs redis-server and user namespaces"]
fn a_failed_job_that_is_deleted_at_once_fails_the_upgrade_and_its_kept_run() {
    let job = "{apiVersion: batch/v1, kind: Job, metadata: {name: migrate}, spec: {backoffLimit: 0, ttlSecondsAfterFinished: 0,
        template: {spec: {restartPolicy: Never, containers: [{name: main, image: busybox,
        command: [sh, -c, 'test -z $VERSION'], envFrom: [{configMapRef: {name: former, optional: true}}]}]}}}}";
    // The Job fails only beside a ConfigMap of the former release.
    let release = redis("db", 1, SERVER, "") + &front("db");
    let marker = "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: former}, data: {VERSION: '0'}}\n";
    let place = place_with(&[("old.yaml", release.clone() + marker), ("db.yaml", format!("{release}---\n{job}\n"))]);
    let said = alone(&place, &format!("check db.yaml --upgrade-from old.yaml --events upgrade --nodes 1 {FLAGS}"));
    assert_eq!(rows(&result(&place, "db-check-1")), ["upgrade wrong [rejected]"], "{said:#?}");
    let said = alone(&place, "experiment judge --run holdfast-runs/db-check-1/upgrade");
    assert!(said.code == Some(1) && said.stdout.contains("job migrate has failed"), "{said:#?}");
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

#[test]
#[ignore = "needs redis-server, busybox and user namespaces"]
fn the_way_of_the_application_is_tried_or_the_check_is_undecided() {
    let object = |kind: &str, spec: &str| {
        let version = if kind == "NetworkPolicy" { "networking.k8s.io/v1" } else { "v1" };
        format!("---\n{{apiVersion: {version}, kind: {kind}, metadata: {{name: rules}}, spec: {{{spec}}}}}\n")
    };
    let admitting = |pods: &str, from: &str| {
        object("NetworkPolicy", &format!("podSelector: {{matchLabels: {{app: {pods}}}}}, ingress: [{from}]"))
    };
    let set =
        redis("db", 1, SERVER, "resources: {limits: {memory: 256Mi}}").replace("{labels: {", "{labels: {tier: a, ");
    let of_tier = admitting("db", "{from: [{podSelector: {matchLabels: {tier: a}}}]}");
    let quota = |size: &str| object("ResourceQuota", &format!("hard: {{limits.memory: {size}}}"));
    let proxy = redis("proxy", 1, "exec busybox nc -ll -p 6432 -e busybox nc front 6379", "")
        .replace("Port: 6379", "Port: 6432")
        + &service("pooler", "selector: {app: proxy}, ports: [{port: 6432}]");
    for (objects, code, text) in [
        (front("db") + &of_tier + &quota("1Gi"), 0, "tier=a"),
        (front("db") + &of_tier + &quota("256Mi"), 3, "the way of an application"),
        (format!("{}---{proxy}{}", front("db"), admitting("proxy", "")), 3, "admits no client to pooler"),
        (format!("{}---{}", front("db"), proxy.replace("nc front", "nc absent")), 3, "pooler:6432 takes no write; if"),
        (front("db").replace("6379", "6379, protocol: UDP"), 3, "with TCP"),
    ] {
        let place = place_with(&[("db.yaml", set.clone() + &objects)]);
        let said = alone(&place, &format!("check db.yaml --events delete-pod --nodes 1 {FLAGS}"));
        assert!(said.code == Some(code) && said.stdout.contains(text), "{said:#?}");
    }
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn a_way_that_is_broken_or_was_not_tried_does_not_pass() {
    let set = redis("db", 1, SERVER, "") + &front("db");
    let dead = |port: u16| service("main", &format!("selector: {{app: typo}}, ports: [{{port: {port}}}]"));
    let backup = "---\n{apiVersion: batch/v1, kind: CronJob, metadata: {name: backup}, spec: {schedule: '0 0 29 2 *',
        jobTemplate: {spec: {template: {metadata: {labels: {app: db}},
        spec: {restartPolicy: Never, containers: [{name: main, image: busybox, command: ['true']}]}}}}}}\n";
    // This Service leads to a second server, which has a password.
    let locked = redis("db", 1, &format!("redis-server --port 6432 --requirepass other-word & {SERVER}"), "")
        + &service("front", "selector: {app: db}, ports: [{port: 6432}]");
    for (manifest, text) in [
        (set.clone() + &dead(6379), "main:6379 leads to no pod"),
        (set.clone() + &dead(26379), "main:26379 leads to no pod"),
        (set.clone() + backup, "the Service front also selects the pods of CronJob backup"),
        (locked, "the way of an application: no Service takes a write"),
    ] {
        let place = place_with(&[("db.yaml", manifest)]);
        let said = alone(&place, &format!("check db.yaml --events delete-pod --nodes 1 {FLAGS}"));
        assert!(said.code == Some(3) && said.stdout.contains(text), "{said:#?}");
    }

    let primary = "selector: {statefulset.kubernetes.io/pod-name: db-0}, ports: [{port: 6379}]";
    let replicas = "selector: {app: typo}, ports: [{port: 6379}]";
    let place = place_with(&[("db.yaml", set + backup + &service("db-master", primary) + &service("db-ro", replicas))]);
    let said = alone(&place, &format!("check db.yaml --events delete-pod --nodes 1 {FLAGS}"));
    let is_named =
        ["the Service front also selects", "reads through db-ro:6379"].map(|text| said.stdout.contains(text));
    assert!(said.code == Some(0) && is_named == [true; 2], "{said:#?}");
}

#[test]
#[ignore = "needs helm-4, redis-server and user namespaces"]
fn an_upgrade_fails_if_its_pods_lack_a_secret() {
    let release = |fields: &str| redis("db", 1, SERVER, fields) + &front("db");
    crate::needs::program("redis-server");
    let place = place_with_charts();
    let chart = "{apiVersion: v2, name: db, version: 1.0.0}";
    let secret = "{{ if .Release.IsInstall }}\n{apiVersion: v1, kind: Secret, metadata: {name: extra}}\n{{ end }}";
    for (name, fields) in [("former", ""), ("next", "envFrom: [{secretRef: {name: extra}}]")] {
        std::fs::create_dir_all(place.working_dir().join(name).join("templates")).unwrap();
        place.file(&format!("{name}/Chart.yaml"), chart);
        place.file(&format!("{name}/templates/db.yaml"), &release(fields));
    }
    place.file("next/templates/secret.yaml", secret);
    let said = with_helm(
        &place,
        &format!("check next --upgrade-from former --events upgrade --nodes 1 --timeout 20s {FLAGS}"),
    );
    assert_eq!(rows(&result(&place, "next-check-1")), ["upgrade wrong [no-recovery]"], "{said:#?}");
    assert!(said.code == Some(1) && said.stdout.contains("secret \"extra\" not found"), "{said:#?}");
}

/// A Redis behind a proxy, which reads the name of its server from a ConfigMap when it starts.
fn behind_proxy(version: u32, server: &str, proxy_version: u32) -> String {
    let set = redis("db", 1, SERVER, &format!("env: [{{name: VERSION, value: '{version}'}}]"));
    format!(
        "{set}{}{}---
{{apiVersion: v1, kind: ConfigMap, metadata: {{name: proxy}}, data: {{SERVER: {server}}}}}
---
{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: proxy}}, spec: {{selector: {{matchLabels: {{app: proxy}}}}, template: {{
  metadata: {{labels: {{app: proxy}}}}, spec: {{terminationGracePeriodSeconds: 1, containers: [{{name: main, image: debian,
    command: [sh, -c, 'exec busybox nc -ll -p 6432 -e busybox nc $SERVER 6379'], ports: [{{containerPort: 6432}}],
    env: [{{name: VERSION, value: '{proxy_version}'}}], envFrom: [{{configMapRef: {{name: proxy}}}}]}}]}}}}}}}}\n",
        front("db"),
        service("pooler", "selector: {app: proxy}, ports: [{port: 6432}]"),
    )
}

#[test]
#[ignore = "needs redis-server, busybox and user namespaces"]
fn an_upgrade_fails_if_its_proxy_breaks_at_a_restart_or_cannot_be_replaced() {
    let quota = "---\n{apiVersion: v1, kind: ResourceQuota, metadata: {name: few}, spec: {hard: {pods: '2'}}}\n";
    for (new, rules, reason) in [
        (behind_proxy(2, "absent", 1), "", "deployment/proxy and replaced no pod"),
        (behind_proxy(2, "front", 2), quota, "exceeded quota"),
    ] {
        let place = place_with(&[("old.yaml", behind_proxy(1, "front", 1) + rules), ("db.yaml", new + rules)]);
        let line = format!("check db.yaml --upgrade-from old.yaml --events upgrade --nodes 1 --timeout 20s {FLAGS}");
        let said = alone(&place, &line);
        assert_eq!(rows(&result(&place, "db-check-1")), ["upgrade wrong [no-recovery]"], "{said:#?}");
        assert!(said.code == Some(1) && said.stdout.contains(reason), "{said:#?}");
    }
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn a_bare_pod_that_fails_during_an_event_does_not_pass() {
    // It ends when the database goes away.
    let pod = "---\n{apiVersion: v1, kind: Pod, metadata: {name: seed}, spec: {restartPolicy: Never, containers: [{name: main,
        image: debian, command: [sh, -c, 'until redis-cli -h front ping; do sleep 1; done; redis-cli -h front blpop a 0; exit 1']}]}}\n";
    let place = place_with(&[("db.yaml", redis("db", 1, SERVER, "") + &front("db") + pod)]);
    let said = alone(&place, &format!("check db.yaml --events delete-pod --nodes 1 {FLAGS}"));
    assert!(said.code == Some(3) && said.stdout.contains("pod seed has failed"), "{said:#?}");
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn a_pod_that_is_evicted_does_not_pass() {
    let set = redis("db", 1, &format!("head -c 3000000 /dev/zero > /scratch/x; {SERVER}"), "")
        .replace("volumeMounts: [", "volumeMounts: [{name: scratch, mountPath: /scratch}, ")
        .replace(
            "      containers:",
            "      volumes: [{name: scratch, emptyDir: {sizeLimit: 1Mi}}]\n      containers:",
        );
    let place = place_with(&[("db.yaml", set + &front("db"))]);
    let said = alone(&place, &format!("check db.yaml --events crash-primary,delete-pod --nodes 1 --jobs 1 {FLAGS}"));
    assert!(said.code != Some(0) && (said.stdout.clone() + &said.stderr).contains("db-0 was evicted"), "{said:#?}");
}
