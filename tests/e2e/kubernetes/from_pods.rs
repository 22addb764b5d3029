//! Pods that call the API, pods that the API calls, and services that lead where a program says.

use super::driver::{Kubectl, assert_has};
use crate::harness::{Cluster, LONG_LEASE, SHORT_LEASE, SMALL, SMALL_WITHOUT_HOLDS};
use crate::needs;
use crate::pod_networks::outside::on_machine;
use std::process::Command;
use time_limit::CommandInTime as _;

const CALLER: &str = include_str!("manifests/caller.yaml");

/// Waits until the last whole line of the pod `caller` is this.
fn wait_answers(cluster: &Cluster, expected: &str) {
    cluster.wait(expected, || cluster.run(&["logs", "caller", "--tail=2"]).stdout.lines().any(|line| line == expected));
}

#[test]
#[ignore = "needs kubectl and curl"]
fn a_pod_has_the_rights_of_its_account_until_it_is_cut_off_or_gone() {
    needs::program("curl");
    let cluster = Cluster::up_with(&[&SHORT_LEASE[..], &["--servers=3", "--nodes=1"]].concat());
    let kubectl = Kubectl::newest(&cluster);
    kubectl.apply(CALLER);
    wait_answers(&cluster, "200 403 5432");
    kubectl.fault("cut", "action: partition, target: pod/caller");
    wait_answers(&cluster, "000 000 5432");
    kubectl.ok("delete fault cut");
    wait_answers(&cluster, "200 403 5432");

    // The pod follows its agent to another server.
    let (leader, _) = cluster.leader();
    cluster.ok(&["fault", "kill", leader]);
    cluster.ok(&["delete", "rolebinding", "caller"]);
    wait_answers(&cluster, "403 403 5432");
    cluster.ok(&["fault", "restart", leader]);

    let mut token = String::new();
    cluster.wait("the token is read", || {
        let said = cluster.run(&["exec", "caller", "--", "cat", "/var/run/secrets/kubernetes.io/serviceaccount/token"]);
        token = said.stdout;
        said.code == Some(0)
    });
    let who = format!("auth whoami --token={token}");
    cluster
        .wait("the server is back", || kubectl.run(&who, &[]).stdout.contains("system:serviceaccount:default:caller"));
    kubectl.fault("cut", "action: partition, target: n1");
    kubectl.wait("wait --for=condition=Held pod/caller");
    kubectl.ok("delete pod caller --force --grace-period=0");
    kubectl.fails(&format!("get --raw /api --token={token}"), "the token has ended with its pod caller");
}

#[test]
#[ignore = "needs kubectl and curl"]
fn a_pod_in_the_network_of_the_machine_reaches_the_api_too() {
    needs::program("curl");
    let cluster = Cluster::up_with(&[&SMALL[..], &["--network=host"]].concat());
    Kubectl::newest(&cluster).apply(CALLER);
    wait_answers(&cluster, "200 403 5432");
}

/// Applies the pod `caller`, which calls the address in the Endpoints `kubernetes` instead of that in its variables.
fn call_the_endpoint(cluster: &Cluster) {
    let field = |path: &str| cluster.ok(&["get", "endpoints", "kubernetes", "-o", &format!("jsonpath={{{path}}}")]);
    let endpoint =
        format!("{}:{}", field(".subsets[0].addresses[0].ip").trim(), field(".subsets[0].ports[0].port").trim());
    let manifest = CALLER.replace("$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT", &endpoint);
    assert_ne!(manifest, CALLER);
    cluster.apply(&cluster.file("caller.yaml", &manifest));
    wait_answers(cluster, "200 403 5432");
}

#[test]
#[ignore = "needs root, user namespaces, python3, ip and curl"]
fn pods_of_an_ordinary_user_reach_the_api_at_its_endpoint_in_each_network() {
    needs::program("curl");
    // All clusters of a machine that use its network have the same endpoint.
    on_machine(&[&SMALL_WITHOUT_HOLDS[..], &["--network=host"]].concat(), call_the_endpoint);
    for addresses in ["--pod-addresses=loopback", "--pod-addresses=private"] {
        on_machine(&[&SMALL_WITHOUT_HOLDS[..], &["--network=pods", addresses]].concat(), |cluster| {
            call_the_endpoint(cluster);
            cluster.ok(&["fault", "partition", "pod/caller"]);
            wait_answers(cluster, "000 000 5432");
        });
    }
}

#[test]
#[ignore = "needs kubectl, openssl and Python"]
fn a_webhook_is_called_through_its_service_for_both_apis_and_a_dead_one_can_be_removed() {
    needs::program("openssl");
    needs::python();
    let cluster = Cluster::up_with(&["--servers=3", "--nodes=1", LONG_LEASE]);
    let kubectl = Kubectl::newest(&cluster);
    let line = "req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=hook -addext subjectAltName=DNS:hook.default.svc";
    assert!(
        Command::new("openssl")
            .args(line.split(' '))
            .current_dir(cluster.working_dir())
            .output_in_time()
            .unwrap()
            .status
            .success()
    );
    kubectl.ok("create secret tls tls --cert=cert.pem --key=key.pem");
    kubectl.apply(include_str!("manifests/webhook.yaml"));
    cluster.wait_ready(&["hook"]);
    let bundle = &kubectl.get("secret/tls")["data"]["tls.crt"];
    kubectl.apply(&format!(
        "{{apiVersion: admissionregistration.k8s.io/v1, kind: MutatingWebhookConfiguration, metadata: {{name: hook}}, webhooks: [{{
            name: hook.example.com, sideEffects: None, admissionReviewVersions: [v1], timeoutSeconds: 30,
            clientConfig: {{service: {{namespace: default, name: hook, path: /label}}, caBundle: {bundle}}},
            rules: [{{operations: ['*'], apiGroups: ['*'], apiVersions: ['*'], resources: [configmaps, mutatingwebhookconfigurations]}}]}}]}}"
    ));
    kubectl.ok("create configmap good");
    assert_eq!(kubectl.get("configmap/good")["metadata"]["labels"]["seen"], "yes");
    kubectl.fails("create configmap bad", "denied the request: not today");
    cluster.ok(&["create", "configmap", "typed"]);
    assert_eq!(kubectl.get("configmap/typed")["metadata"]["labels"]["seen"], "yes");
    assert_has(&cluster.refused(&["create", "configmap", "bad"]), &["denied the request: not today"]);

    let shorter = r#"[{"op":"replace","path":"/webhooks/0/timeoutSeconds","value":4}]"#;
    kubectl.ok(&format!("patch mutatingwebhookconfiguration hook --type=json -p {shorter}"));
    kubectl.fault("cut", "action: partition, target: n1");
    kubectl.fails("create configmap late", "failed calling webhook \"hook.example.com\"");
    assert_has(&cluster.refused(&["create", "configmap", "late"]), &["failed calling webhook"]);
    kubectl.ok("delete mutatingwebhookconfiguration hook");
    kubectl.ok("create configmap late");
}

#[test]
#[ignore = "needs curl"]
fn a_service_without_a_selector_leads_to_the_addresses_that_are_written_for_it() {
    needs::program("curl");
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let pod = |name: &str, image: &str| {
        format!(
            "{{apiVersion: v1, kind: Pod, metadata: {{name: {name}}}, spec: {{containers: [{{name: c, image: {image}}}]}}}}"
        )
    };
    let service = "{apiVersion: v1, kind: Service, metadata: {name: primary}, spec: {ports: [{name: http, port: 8}]}}";
    cluster
        .apply(&cluster.file("pods.yaml", &[&pod("web", "nginx"), &pod("client", "pause"), service].join("\n---\n")));
    cluster.wait_ready(&["web", "client"]);
    let address = cluster.field("pod", "web", "/status/podIP").unwrap();
    let is_answered = || {
        cluster
            .run(&["exec", "client", "--", "curl", "--silent", "--noproxy", "*", "--max-time", "2", "primary:8"])
            .code
            == Some(0)
    };
    let written = [
        format!("{{apiVersion: v1, kind: Endpoints, metadata: {{name: primary}}, subsets: [{{addresses: [{{ip: {address}}}], ports: [{{name: http, port: 80}}]}}]}}"),
        format!(
            "{{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {{name: a, labels: {{kubernetes.io/service-name: primary}}}},
              addressType: IPv4, ports: [{{name: http, port: 80}}], endpoints: [{{addresses: [{address}]}}]}}"
        ),
    ];
    for manifest in written {
        let file = cluster.file("written.yaml", &manifest);
        cluster.apply(&file);
        cluster.wait("the service leads to the pod", is_answered);
        assert_has(&cluster.ok(&["get", "endpoints", "primary"]), &[address.as_str().unwrap()]);
        cluster.ok(&["delete", "-f", file.to_str().unwrap()]);
        cluster.wait("the service leads nowhere", || !is_answered());
    }
}
