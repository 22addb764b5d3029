//! Rules that both APIs enforce.

use super::driver::{Kubectl, assert_has};
use crate::harness::{Cluster, SMALL};

const DEFINITION: &str = "
{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: stores.example.com}, spec: {
  group: example.com, scope: Namespaced, names: {kind: Store, plural: stores}, versions: [{name: v1, served: true, storage: true,
  schema: {openAPIV3Schema: {type: object, properties: {spec: {type: object, properties: {
    size: {type: integer, x-kubernetes-validations: [{rule: self % 2 == 1, message: must be odd}]}}}}}}}]}}";
const STORE: &str = "{apiVersion: example.com/v1, kind: Store, metadata: {name: a}, spec: {size: 2}}";
const DEPLOYMENT: &str = "
{apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {replicas: 0, selector: {matchLabels: {a: b}}, template: {
  metadata: {labels: {a: b}}, spec: {securityContext: {fsGroupChangePolicy: OnRootMismatch}, containers: [{name: a, image: pause}]}}}}";
const HOOK: &str = "
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: guard}, webhooks: [{
  name: guard.example.com, admissionReviewVersions: [v1], sideEffects: None, clientConfig: {service: {namespace: default, name: absent}},
  objectSelector: {matchExpressions: [{key: exempt, operator: DoesNotExist}]},
  rules: [{apiGroups: ['*'], apiVersions: [v1], operations: [CREATE], resources: [configmaps, serviceaccounts, serviceaccounts/token]}]}]}";

/// Applies a manifest over gRPC, and returns the warnings.
fn apply(cluster: &Cluster, manifest: &str) -> String {
    cluster.file("object.yaml", manifest);
    let said = cluster.run(&["apply", "-f", "object.yaml"]);
    assert_eq!(said.code, Some(0), "{said:#?}");
    said.stderr
}

#[test]
#[ignore = "needs kubectl"]
fn an_object_that_breaks_a_rule_is_refused_by_both_apis() {
    let cluster = Cluster::up_with(&SMALL);
    let kubectl = Kubectl::newest(&cluster);
    for kind in ["Deployment", "StatefulSet"] {
        cluster.file("object.yaml", &DEPLOYMENT.replace("Deployment", kind).replace("OnRootMismatch", "Misspelt"));
        assert_has(&cluster.refused(&["apply", "-f", "object.yaml"]), &["object.yaml:3:", "Misspelt"]);
        kubectl.fails("create -f object.yaml", "Misspelt");
    }
}

#[test]
fn a_custom_object_that_breaks_a_rule_of_its_definition_is_refused() {
    let cluster = Cluster::up_with(&SMALL);
    apply(&cluster, &DEFINITION.replace("self % 2 == 1", "'true'"));
    apply(&cluster, STORE);
    apply(&cluster, DEFINITION);
    assert_eq!(cluster.run(&["label", "store/a", "team=red"]).code, Some(0), "a stored object stays editable");
    cluster.file("object.yaml", &STORE.replace("size: 2", "size: 4"));
    let said = cluster.run(&["apply", "-f", "object.yaml"]);
    assert!(said.code == Some(1) && said.stderr.contains("must be odd"), "{said:#?}");
}

#[test]
fn a_scenario_does_not_begin_without_its_deployments() {
    let cluster = Cluster::up_with(&SMALL);
    let stuck = DEPLOYMENT.replace("replicas: 0", "replicas: 1, progressDeadlineSeconds: 1");
    cluster.file(
        "object.yaml",
        &stuck.replace("securityContext: {fsGroupChangePolicy: OnRootMismatch}", "nodeSelector: {a: b}"),
    );
    cluster.file("scenario.yaml", "{servers: 1, nodes: 1, apply: [object.yaml], steps: [], rest: 0s}");
    let said = cluster.run(&["experiment", "run", "scenario.yaml"]);
    assert!(said.code == Some(1) && format!("{said:?}").contains("progress deadline"), "{said:#?}");
}

#[test]
#[ignore = "needs kubectl"]
fn a_webhook_sees_the_writes_that_it_selects_and_a_request_for_a_token_gets_a_warning() {
    const WARNING: &str = "webhook \"guard.example.com\" was not called";
    let cluster = Cluster::up_with(&SMALL);
    assert_has(&apply(&cluster, HOOK), &["is not called for serviceaccounts/token"]);
    for kind in ["ConfigMap", "ServiceAccount"] {
        let object = |metadata| format!("{{apiVersion: v1, kind: {kind}, metadata: {{{metadata}}}}}");
        cluster.file("object.yaml", &object("name: a"));
        assert_has(
            &cluster.refused(&["apply", "-f", "object.yaml"]),
            &["failed calling webhook \"guard.example.com\""],
        );
        assert_eq!(apply(&cluster, &object("name: b, labels: {exempt: b}")), "");
    }
    assert_has(&Kubectl::newest(&cluster).warnings("create token default"), &[WARNING]);
}

#[test]
fn nothing_is_applied_if_a_webhook_refuses_a_pod_that_follows_its_account() {
    let cluster = Cluster::up_with(&SMALL);
    apply(&cluster, &HOOK.replace("configmaps, serviceaccounts, serviceaccounts/token", "pods"));
    cluster.file(
        "object.yaml",
        "{apiVersion: v1, kind: ServiceAccount, metadata: {name: own}}\n---
{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {serviceAccountName: own, containers: [{name: a, image: pause}]}}",
    );
    assert_has(&cluster.refused(&["apply", "-f", "object.yaml"]), &["failed calling webhook"]);
    assert_has(&cluster.refused(&["get", "serviceaccount", "own"]), &["not found"]);
}

#[test]
fn a_pod_is_applied_with_a_warning_if_its_class_or_its_account_is_missing() {
    let cluster = Cluster::up_with(&SMALL);
    let pod = |name: &str, field: &str| {
        format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{containers: [{{name: a, image: pause}}], {field}}}}}"
        )
    };
    for (name, field) in [("a", "priorityClassName"), ("b", "runtimeClassName"), ("c", "serviceAccountName")] {
        assert_has(
            &apply(&cluster, &pod(name, &format!("{field}: absent"))),
            &["Kubernetes would refuse", "\"absent\""],
        );
    }
    assert!(!apply(&cluster, &pod("d", "")).contains("would refuse"));
}

#[test]
fn each_verb_calls_the_webhooks_for_its_operation() {
    let cluster = Cluster::up_with(&SMALL);
    apply(&cluster, &DEPLOYMENT.replace("Deployment", "StatefulSet").replace("replicas:", "serviceName: a, replicas:"));
    apply(&cluster, DEPLOYMENT);
    let verbs = [
        ("scale deployment/a --replicas=1", "UPDATE", "deployments/scale"),
        ("scale statefulset/a --replicas=1", "UPDATE", "statefulsets/scale"),
        ("rollout restart statefulset/a", "UPDATE", "statefulsets"),
        ("cordon n1", "UPDATE", "nodes"),
        ("delete statefulset/a --wait=false", "DELETE", "statefulsets"),
    ];
    for (line, operation, resource) in verbs {
        let hook = HOOK.replace("CREATE", operation).replace("configmaps", resource);
        let line: Vec<_> = line.split(' ').collect();
        apply(&cluster, &hook);
        assert_has(&cluster.refused(&line), &["failed calling webhook"]);
        apply(&cluster, &hook.replace("sideEffects:", "failurePolicy: Ignore, sideEffects:"));
        let said = cluster.run(&line);
        assert_eq!((said.code, said.stderr.matches("which its policy ignores").count()), (Some(0), 1), "{said:#?}");
        cluster.ok(&["delete", "validatingwebhookconfiguration", "guard"]);
    }
}

#[test]
#[ignore = "needs kubectl"]
fn derived_endpoints_keep_their_dependents_and_lose_their_annotations_over_grpc_too() {
    let cluster = Cluster::up_with(&SMALL);
    let kubectl = Kubectl::newest(&cluster);
    let service =
        |spec| format!("{{apiVersion: v1, kind: Service, metadata: {{name: db}}, spec: {{clusterIP: None, {spec}}}}}");
    apply(&cluster, &service("selector: {a: b}"));
    let uid = kubectl.ok("get endpoints db -o jsonpath={.metadata.uid}");
    let owner = format!("{{apiVersion: v1, kind: Endpoints, name: db, uid: {uid}}}");
    apply(&cluster, &format!("{{apiVersion: v1, kind: ConfigMap, metadata: {{name: a, ownerReferences: [{owner}]}}}}"));
    kubectl.ok("annotate endpoints db leader=old");
    assert_has(&kubectl.ok("get configmap a -o yaml"), &[uid.trim()]);
    apply(&cluster, &service(""));
    apply(&cluster, &service("selector: {a: b}"));
    assert_eq!(kubectl.ok("get endpoints db -o jsonpath={.metadata.annotations.leader}"), "");
}
