//! Services, node ports, host ports and the network of a node: each behaves like an address, and none leads around a fault.

use super::faults::received;
use super::*;

/// A service with TCP and UDP on port 80 for the pod `pod`.
pub(super) fn select(cluster: &Cluster, pod: &str) {
    let service = format!(
        "{{apiVersion: v1, kind: Service, metadata: {{name: front}}, spec: {{type: NodePort,
        selector: {{statefulset.kubernetes.io/pod-name: {pod}}}, ports: [{{name: tcp, port: 80}}, {{name: udp, port: 80, protocol: UDP}}]}}}}"
    );
    cluster.apply(&cluster.file("front.yaml", &service));
}

pub(super) fn text(cluster: &Cluster, object: &str, path: &str) -> String {
    cluster.ok(&["get", object, "-o", &format!("jsonpath={{{path}}}")]).trim().to_owned()
}

#[track_caller]
pub(super) fn wait_answer(cluster: &Cluster, pod: &str, words: &str, expected: &str) {
    cluster.wait(&format!("{pod}: {words} gives {expected}"), || peer(cluster, pod, words) == expected);
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn a_service_refuses_shows_the_caller_passes_resets_and_keeps_its_connections() {
    with_peers(|cluster| {
        select(cluster, "none");
        wait_answer(cluster, "web-0", "ask front", "Connection refused");
        assert_eq!(peer(cluster, "web-0", "ask front 80 30 datagram"), "Connection refused");

        select(cluster, "web-1");
        wait_answer(cluster, "web-0", "say who front", &address(cluster, "web-0"));
        assert_eq!(peer(cluster, "web-0", "say reset front"), "Connection reset by peer");
        assert_eq!(peer(cluster, "web-0", "ask_again front 30"), "web-1");
        assert_eq!(peer(cluster, "web-0", "hold front"), "");

        select(cluster, "web-2");
        wait_answer(cluster, "web-0", "ask front", "web-2");
        wait_answer(cluster, "web-0", "ask_again front", "web-2");
        assert_eq!(peer(cluster, "web-2", "ask front"), "web-2", "a pod reaches itself");
        fault(cluster, "restart n1");
        cluster.wait("the new agent is there", || peer(cluster, "web-0", "ask front") == "web-2");
        assert_eq!(peer(cluster, "web-0", "ask localhost 90"), "web-1", "the first connection is still there");
    });
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn delays_and_partitions_hold_through_services_and_node_ports() {
    with_peers(|cluster| {
        // The first is on the node of the caller, and the second on another one.
        for pod in ["web-2", "web-1"] {
            select(cluster, pod);
            wait_answer(cluster, "web-0", "ask front", pod);
            let port = text(cluster, "svc/front", ".spec.ports[0].nodePort");
            let node_ports = ["web-0", "web-1"]
                .map(|on| format!("{} {port}", text(cluster, &format!("pod/{on}"), ".status.hostIP")));
            node_ports.iter().for_each(|to| wait_answer(cluster, "web-0", &format!("ask {to}"), pod));

            fault(cluster, &format!("delay pod/{pod} 100ms"));
            let trip = peer(cluster, "web-0", "trip front");
            assert!(trip.parse::<u64>().is_ok_and(|ms| ms >= 200), "{trip}");
            fault(cluster, &format!("delay pod/{pod} 600ms"));
            assert_eq!(peer(cluster, "web-0", "ask front"), pod);
            fault(cluster, "heal");

            for target in ["web-0", pod, &format!("web-0 --from pod/{pod}"), &format!("{pod} --one-way out")] {
                fault(cluster, &format!("partition pod/{target}"));
                for to in node_ports.iter().map(String::as_str).chain(["front 80"]) {
                    assert_eq!(peer(cluster, "web-0", &format!("ask {to} 0.3")), "silence", "{target}: {to}");
                }
                fault(cluster, "heal");
            }
            if pod == "web-2" {
                fault(cluster, "partition n1 --from n2");
                let [near, far] = node_ports;
                assert_eq!(peer(cluster, "web-0", &format!("ask {near}")), pod);
                assert_eq!(peer(cluster, "web-0", &format!("ask {far} 2")), "silence");
                fault(cluster, "heal");
            }
        }
    });
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn partitions_hold_for_host_ports_and_for_pods_in_the_network_of_their_node() {
    with_peers(|cluster| {
        let free = crate::free_port::free_port();
        let command = serde_json::json!([PYTHON, "-Sc", PEER, "serve"]);
        for (name, field, port) in
            [("port", "", format!(", hostPort: {free}")), ("host", "hostNetwork: true", String::new())]
        {
            let pod = format!(
                "      {field}
      nodeSelector: {{kubernetes.io/hostname: n1}}
      containers: [{{name: peer, image: python, command: {command}, ports: [{{containerPort: 80{port}}}],
        readinessProbe: {{tcpSocket: {{port: 80}}, periodSeconds: 1, timeoutSeconds: 10}}}}]"
            );
            cluster.apply(&cluster.file("set.yaml", &set(name, 1, &pod)));
        }
        cluster.wait_ready(&["port-0", "host-0"]);
        select(cluster, "host-0");
        let node = text(cluster, "pod/host-0", ".status.hostIP");
        let ways =
            [("port-0", format!("{node} {free}")), ("host-0", format!("{node} 80")), ("host-0", "front 80".to_owned())];
        for ((pod, to), caller) in ways.iter().flat_map(|way| [(way, "web-0"), (way, "web-1")]) {
            wait_answer(cluster, caller, &format!("ask {to}"), pod);
            for target in [caller, pod] {
                fault(cluster, &format!("partition pod/{target}"));
                assert_eq!(peer(cluster, caller, &format!("ask {to} 0.3")), "silence", "{target}: {caller} to {to}");
                fault(cluster, "heal");
            }
        }

        for caller in ["web-0", "web-1", "host-0"] {
            assert_eq!(peer(cluster, caller, "ask front 80 30 datagram"), "host-0");
        }
        let on_machine = format!("ask {} 0.5 datagram", reached_at(cluster, "host-0", "80/UDP"));
        cluster.wait("the machine gets an answer", || peer_here(&on_machine) == "host-0");

        assert_eq!(peer(cluster, "host-0", "ask second"), "web-1");
        fault(cluster, "partition pod/host-0");
        for pod in ["web-0", "web-1"] {
            let to = address(cluster, pod);
            assert_eq!(peer(cluster, "host-0", &format!("ask {to} 80 0.3")), "silence");
            assert_eq!(peer(cluster, "host-0", &format!("shout {to} leak")), "");
            assert_eq!(received(cluster, pod, "leak"), 0);
        }
        assert_eq!(peer(cluster, "web-0", "ask web-2.web"), "web-2", "other pods of the node are not affected");
        let uid = cluster.uid("host-0");
        cluster.ok(&["delete", "pod", "host-0"]);
        cluster.wait("its probes pass the partition", || cluster.is_replaced("host-0", &uid));
    });
}

#[test]
#[ignore = "needs user namespaces and python3"]
fn a_new_pod_reaches_its_predecessor_through_their_service_although_services_lag() {
    needs::python();
    let cluster = of_user(&["--servers=1", "--nodes=2", "--profile=kubernetes"]);
    select(&cluster, "web-0");
    let command = serde_json::json!(["sh", "-c", r#""$0" -Sc "$1" ask front; exec "$0" -Sc "$1" serve"#, PYTHON, PEER]);
    let pod = format!(
        "      terminationGracePeriodSeconds: 1
      containers:
      - {{name: peer, image: python, command: {command}, readinessProbe: {{tcpSocket: {{port: 80}}, periodSeconds: 1}}}}
"
    );
    cluster.apply(&cluster.file("web.yaml", &set("web", 2, &pod)));
    cluster.wait_ready(&["web-0", "web-1"]);
    assert_eq!(cluster.ok(&["logs", "web-1"]).trim(), "web-0");
}
