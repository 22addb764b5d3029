//! Machines that allow no networks for pods.

use super::*;
use crate::free_port::free_port;
use crate::harness::{PRESENT, SMALL};
use time_limit::CommandInTime as _;

#[test]
#[ignore = "needs user namespaces"]
fn up_names_the_cause_and_the_cure_and_uses_the_network_of_the_machine() {
    needs::success_of("unshare -Ur setpriv -V", "user namespaces, unshare and setpriv");
    for (limit, prefix) in [("max_user_namespaces", "setpriv --bounding-set=-all"), ("max_net_namespaces", "")] {
        let cluster = Cluster::prepared(&[]);
        let up = |network: &str| {
            let script = format!("echo 0 > /proc/sys/user/{limit} && exec {prefix} \"$0\" up --detach \"$@\"");
            let mut command = Command::new("unshare");
            command.args(["-Ur", "sh", "-c", &script, PRESENT, network, "--data-dir", &cluster.data_dir()]).args(SMALL);
            let ended = command.output_in_time().expect("unshare starts");
            (ended.status.code(), String::from_utf8_lossy(&ended.stderr).into_owned())
        };
        for (network, code, text) in
            [("--network=pods", 1, "does not work"), ("--network=auto", 0, "pods share this machine's network: ")]
        {
            let (ended, said) = up(network);
            let is_explained =
                said.lines().any(|line| line.contains(text) && line.contains(&format!("sysctl user.{limit}=")));
            assert!(ended == Some(code) && is_explained, "{ended:?}: {said}");
        }
        assert!(cluster.refused(&["fault", "partition", "n1", "--from", "n1"]).contains("no link"));
        assert!(cluster.ok(&["describe", "node", "n1"]).contains("network: the machine's"));
    }
}

#[test]
fn on_a_shared_network_why_names_a_taken_port_and_probes_count_only_their_own_pod() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=2", "--network=host"]);
    let port = free_port();
    let listens = format!("image: holdfast/httpd, args: [--addr, 0.0.0.0, --port, '{port}']");
    let probe = format!(
        "readinessProbe: {{tcpSocket: {{port: {port}}}, periodSeconds: 1, timeoutSeconds: 20, failureThreshold: 1}}"
    );
    let apply = |name, replicas, container: &str| {
        cluster.apply(
            &cluster
                .file("set.yaml", &set(name, replicas, &format!("      containers: [{{name: main, {container}}}]"))),
        );
    };
    let names_the_port =
        |pod| cluster.run(&["why", pod]).stdout.contains(&format!("port {port} is taken by pod web-0"));
    apply("web", 1, &format!("{listens}, {probe}"));
    cluster.wait_ready(&["web-0"]);
    apply("idle", 1, &format!("image: pause, {probe}"));
    cluster.wait("the probe of a pod that does not listen fails", || names_the_port("pod/idle-0"));
    assert!(!cluster.is_ready("idle-0"));
    apply("other", 1, &format!("{listens}, ports: [{{containerPort: {port}}}]"));
    cluster.wait("the crash is explained", || names_the_port("pod/other-0"));
    let unnamed =
        set("web", 2, &format!("      containers: [{{name: main, {listens}}}]\n  updateStrategy: {{type: OnDelete}}"));
    cluster.apply(&cluster.file("set.yaml", &unnamed));
    cluster.wait("also if the manifest does not name the port", || names_the_port("pod/web-1"));
    assert!(cluster.refused(&["fault", "partition", "pod/web-0"]).contains("has no network of its own"));
}
