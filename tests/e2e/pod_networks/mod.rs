//! A network for every pod, as an ordinary user and as root.

mod crashes;
mod fallback;
mod faults;
mod long;
pub(crate) mod outside;
mod policies;
mod reaching;
mod services;

use std::process::Command;
use time_limit::CommandInTime as _;

use crate::harness::{Cluster, LONG_LEASE};
use crate::needs::{self, PYTHON};
use crate::sets::set;

pub(crate) const PEER: &str = include_str!("peer.py");
const PODS: [&str; 3] = ["web-0", "web-1", "web-2"];

/// Starts a cluster whose pods have networks and sandboxes.
pub(crate) fn started(cluster: Cluster) -> Cluster {
    let said = cluster.try_up();
    assert_eq!(said.code, Some(0), "{said:#?}");
    let is_refused = ["pods share this machine's network", "without sandboxes, because"]
        .iter()
        .any(|text| said.stderr.contains(text));
    assert!(!is_refused, "this test needs user namespaces: {}", said.stderr);
    cluster
}

/// The cluster of an ordinary user.
pub(crate) fn of_user(flags: &[&str]) -> Cluster {
    started(Cluster::prepared(flags).of_ordinary_user())
}

/// Runs a test with sandboxes, networks of pods and Python, as an ordinary user and as root.
pub(crate) fn as_user_and_root(flags: &[&str], test: impl Fn(&Cluster)) {
    needs::root();
    needs::python();
    test(&of_user(flags));
    test(&started(Cluster::prepared(flags)));
}

/// Runs a test as an ordinary user and as root. `web-0` and `web-2` are on n1, and `web-1` is on n2.
fn with_peers(test: impl Fn(&Cluster)) {
    with_peers_in(&[LONG_LEASE], test);
}

/// The same in clusters with these flags in place of the long lease.
fn with_peers_in(flags: &[&str], test: impl Fn(&Cluster)) {
    as_user_and_root(&[&["--servers=1", "--nodes=2"], flags].concat(), |cluster| {
        apply_peers(cluster, 3, "");
        cluster.wait_ready(&PODS);
        assert_eq!(PODS.map(|pod| cluster.node_of(pod)), ["n1", "n2", "n1"]);
        cluster.wait("the names are known", || peer(cluster, "web-0", "ask web-2.web") == "web-2");
        test(cluster);
    });
}

/// The set `web`, whose pods run `peer.py serve`, and the service `second` for `web-1`. `more` continues their container.
fn apply_peers(cluster: &Cluster, replicas: u32, more: &str) {
    let command = serde_json::json!([PYTHON, "-Sc", PEER, "serve"]);
    let pod = format!(
        "      containers:
      - name: peer
        image: python
        command: {command}
        readinessProbe: {{tcpSocket: {{port: 80}}, periodSeconds: 1, timeoutSeconds: 10}}
{more}
---
{{apiVersion: v1, kind: Service, metadata: {{name: web}}, spec: {{clusterIP: None, publishNotReadyAddresses: true, selector: {{app: web}}}}}}
---
apiVersion: v1
kind: Service
metadata: {{name: second}}
spec: {{selector: {{statefulset.kubernetes.io/pod-name: web-1}}, publishNotReadyAddresses: true, ports: [{{port: 80}}]}}
"
    );
    cluster.apply(&cluster.file("web.yaml", &set("web", replicas, &pod)));
}

/// The output of `peer.py` in a pod.
pub(crate) fn peer(cluster: &Cluster, pod: &str, words: &str) -> String {
    let arguments: Vec<&str> = ["exec", pod, "--", PYTHON, "-Sc", PEER].into_iter().chain(words.split(' ')).collect();
    let said = cluster.run(&arguments);
    format!("{}{}", said.stdout.trim(), said.stderr)
}

/// The output of `peer.py` on this machine.
pub(crate) fn peer_here(words: &str) -> String {
    let output =
        Command::new(PYTHON).args(["-Sc", PEER]).args(words.split([' ', ':'])).output_in_time().expect("python starts");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

fn address(cluster: &Cluster, pod: &str) -> String {
    cluster.ok(&["get", "pod", pod, "-o", "jsonpath={.status.podIP}"]).trim().to_owned()
}

/// The address on this machine that `describe` names for a port such as `80/TCP`.
fn reached_at(cluster: &Cluster, pod: &str, port: &str) -> String {
    let (ending, mut found) = (format!(" for port {port}"), None);
    cluster.wait("describe names the port", || {
        let text = cluster.ok(&["describe", "pod", pod]);
        found = text
            .lines()
            .find_map(|line| Some(line.strip_prefix("Reached at:")?.strip_suffix(&ending)?.trim().to_owned()));
        found.is_some()
    });
    found.expect("the wait has found it")
}

#[track_caller]
fn fault(cluster: &Cluster, words: &str) -> String {
    cluster.ok(&["fault"].into_iter().chain(words.split(' ')).collect::<Vec<_>>())
}
