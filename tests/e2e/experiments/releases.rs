//! `check` with the other objects of a release: policies, accounts, Jobs, and parts without an effect.

use super::application::{FLAGS, SERVER, front, place_with, redis};
use super::check::rows;
use super::results::{can_stop, found, mentions, table_of};
use super::*;

/// Checks one event of a Redis whose pods have these further fields, beside further objects.
fn check(pod: &str, objects: &str, flags: &str) -> (Cluster, Said) {
    let set = redis("db", 1, SERVER, "").replace("      containers:", &format!("      {pod}\n      containers:"));
    let place = place_with(&[("db.yaml", format!("{set}{}---\n{objects}\n", front("db")))]);
    let said = alone(&place, format!("check db.yaml --events delete-pod --nodes 1 {FLAGS} {flags}").trim());
    (place, said)
}

fn policy(ingress: &str) -> String {
    format!(
        "{{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {{name: rules}},
        spec: {{podSelector: {{matchLabels: {{app: db}}}}, ingress: [{ingress}]}}}}"
    )
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn the_application_is_the_peer_that_a_policy_admits() {
    let peer = "{namespaceSelector: {matchLabels: {team: shop}}, podSelector: {matchLabels: {db-client: 'true'}}}";
    let (place, said) = check("", &policy(&format!("{{from: [{peer}]}}")), "");
    let table = table_of(&place, &said);
    assert!(said.code == Some(0) && found(&table, "client").0.contains("db-client=true"), "{said:#?}");
    assert!(mentions(&table["notes"], &["db-client=true"]), "{said:#?}");
    assert_eq!(table["rows"][0]["applicationOutage"]["hasEnded"], true);
    let said = alone(&place, "experiment run holdfast-runs/db-check-1/delete-pod.yaml");
    assert_eq!(said.code, Some(0), "{said:#?}");
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn a_policy_fails_the_check_only_if_it_admits_nobody() {
    for (ingress, code) in [("", 1), ("{from: [{ipBlock: {cidr: 192.0.2.0/24}}]}", 3)] {
        let (_, said) = check("", &policy(ingress), "--timeout 10s");
        assert!(said.code == Some(code) && said.stdout.contains("NetworkPolicy"), "{said:#?}");
    }
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn every_output_names_the_parts_that_were_not_tried() {
    let ingress = "{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: site},
        spec: {defaultBackend: {service: {name: front, port: {number: 6379}}}}}";
    let (place, said) = check("schedulerName: other", ingress, "--junit a.xml");
    assert_eq!(said.code, Some(3), "{said:#?}");
    assert_eq!(rows(&result(&place, "db-check-1")), ["delete-pod passed []"]);
    let files = ["table.md", "report.html", "result.json"]
        .map(|file| read(&place, &format!("holdfast-runs/db-check-1/{file}")));
    for text in files.iter().chain([&said.stdout, &read(&place, "a.xml")]) {
        assert!(["schedulerName", "Ingress site", "the image debian"].iter().all(|part| text.contains(part)), "{text}");
    }
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn a_missing_account_or_a_failed_job_fails_the_installation() {
    let job = "{apiVersion: batch/v1, kind: Job, metadata: {name: migrate}, spec: {backoffLimit: 0, ttlSecondsAfterFinished: 0,
        template: {spec: {restartPolicy: Never, containers: [{name: main, image: busybox, command: ['false']}]}}}}";
    let bare = "{apiVersion: v1, kind: Pod, metadata: {name: seed}, spec: {restartPolicy: Never,
        containers: [{name: main, image: busybox, command: ['false']}]}}";
    for (pod, objects, reason) in
        [("serviceAccountName: absent", "", "\"absent\" not found"), ("", job, "migrate"), ("", bare, "pod seed")]
    {
        let (_, said) = check(pod, objects, "");
        assert!(matches!(said.code, Some(1 | 3)) && (said.stdout.clone() + &said.stderr).contains(reason), "{said:#?}");
    }
}

#[test]
#[ignore = "needs redis-server and user namespaces"]
fn an_object_that_kubernetes_refuses_or_changes_makes_the_check_undecided() {
    let objects = "{apiVersion: policy/v1beta1, kind: PodDisruptionBudget, metadata: {name: db},
        spec: {maxUnavailable: 1, selector: {matchLabels: {app: db}}}}
---
{apiVersion: v1, kind: Service, metadata: {name: metrics}, spec: {ports: [{port: 1, targetPort: '2'}]}}
---
{apiVersion: autoscaling/v2, kind: HorizontalPodAutoscaler, metadata: {name: db},
        spec: {minReplicas: 2, maxReplicas: 3, scaleTargetRef: {apiVersion: apps/v1, kind: StatefulSet, name: db}}}";
    let (place, said) = check("", objects, "");
    let table = table_of(&place, &said);
    assert_eq!(table["conclusion"], "undecided", "{said:#?}");
    for parts in [["policy/v1beta1", "read as"], ["targetPort", "would refuse"]] {
        assert!(mentions(&table["notTried"], &parts), "{parts:?}: {said:#?}");
    }
    assert_eq!(can_stop(&table, &["HorizontalPodAutoscaler", "at once"]), Some(true), "{said:#?}");
}
