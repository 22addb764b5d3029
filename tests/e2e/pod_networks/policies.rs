//! Network policies, between pods on one node and on two, and through a Service.

use super::services::{select, wait_answer};
use super::*;

const POD_NAME: &str = "statefulset.kubernetes.io/pod-name";

fn protect(cluster: &Cluster, pod: &str, rules: &str) {
    let policy = format!(
        "{{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {{name: rules}},
        spec: {{podSelector: {{matchLabels: {{{POD_NAME}: {pod}}}}}, {rules}}}}}"
    );
    cluster.apply(&cluster.file("policy.yaml", &policy));
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn a_pod_accepts_only_the_connections_that_its_policy_permits() {
    with_peers(|cluster| {
        select(cluster, "web-2");
        wait_answer(cluster, "web-1", "ask front", "web-2");
        wait_answer(cluster, "web-0", "ask front", "web-2");
        assert_eq!(peer(cluster, "web-0", "hold front"), "");
        let from = format!("from: [{{podSelector: {{matchLabels: {{{POD_NAME}: web-1}}}}}}]");
        protect(cluster, "web-2", &format!("ingress: [{{{from}, ports: [{{port: 80}}]}}]"));
        wait_answer(cluster, "web-0", "ask web-2.web 80 1", "silence");
        assert_eq!(peer(cluster, "web-0", "ask front 80 1"), "silence");
        assert_eq!(peer(cluster, "web-1", "ask front"), "web-2");
        assert_eq!(peer(cluster, "web-1", "ask front 80 1 datagram"), "silence");
        assert_eq!(peer(cluster, "web-2", "ask web-0.web"), "web-0", "replies pass");
        assert_eq!(peer(cluster, "web-0", "ask localhost 90"), "web-2", "an open connection stays");

        cluster.ok(&["delete", "pod", "web-1"]);
        cluster.wait_ready(&PODS);
        wait_answer(cluster, "web-1", "ask front 80 1", "web-2");
        cluster.ok(&["delete", "networkpolicy", "rules"]);
        wait_answer(cluster, "web-0", "ask front 80 1", "web-2");
    });
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn a_pod_makes_only_the_connections_that_its_policy_permits() {
    with_peers_in(&[LONG_LEASE, "--profile=kubernetes"], |cluster| {
        let [permitted, other] = ["web-1", "web-2"].map(|pod| format!("ask {} 80 1", address(cluster, pod)));
        let to = format!("{{to: [{{podSelector: {{matchLabels: {{{POD_NAME}: web-1}}}}}}]}}");
        protect(cluster, "web-0", &format!("policyTypes: [Egress], egress: [{to}]"));
        wait_answer(cluster, "web-0", &other, "silence");
        wait_answer(cluster, "web-0", &permitted, "web-1");
        let look_up = ["exec", "web-0", "--", "timeout", "2", "getent", "ahostsv4", "second"];
        assert_ne!(cluster.run(&look_up).code, Some(0));

        let dns = "{ports: [{port: 53, protocol: UDP}]}";
        protect(cluster, "web-0", &format!("policyTypes: [Egress], egress: [{to}, {dns}]"));
        cluster.wait("names resolve", || cluster.run(&look_up).code == Some(0));
        wait_answer(cluster, "web-0", "ask second", "web-1");
    });
}
