//! `--pod-addresses=private`: no pod sees a loopback address for another pod, a node or a service.

use crate::harness::LONG_LEASE;
use crate::pod_networks::services::{select, text, wait_answer};
use crate::pod_networks::*;

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn pods_nodes_and_services_have_private_addresses_and_faults_hold_for_them() {
    // A pod that is held leaves its service, which then refuses connections.
    with_peers_in(&["--pod-addresses=private", LONG_LEASE], |cluster| {
        select(cluster, "web-1");
        let [first, second] = ["web-0", "web-1"].map(|pod| address(cluster, pod));
        let (node, service) =
            (text(cluster, "pod/web-1", ".status.hostIP"), text(cluster, "svc/front", ".spec.clusterIP"));
        let api = text(cluster, "svc/kubernetes", ".spec.clusterIP");
        assert!(
            [&first, &second, &node, &service, &api].iter().all(|ip| ip.starts_with("10.")),
            "{first} {node} {service} {api}"
        );
        wait_answer(cluster, "web-0", "say who front", &first);
        assert_eq!(peer(cluster, "web-0", "say who web-1.web"), first);
        for (name, expected) in
            [("web-0.web", &first), ("web-1.web", &second), ("front", &service), ("kubernetes", &api)]
        {
            assert_eq!(peer(cluster, "web-0", &format!("resolve {name}")), *expected, "{name}");
        }
        assert_eq!(cluster.ok(&["exec", "web-0", "--", "printenv", "KUBERNETES_SERVICE_HOST"]).trim(), api);
        assert_eq!(peer(cluster, "web-0", "version_of_api"), "200");

        let node_port = text(cluster, "svc/front", ".spec.ports[0].nodePort");
        for on_machine in [reached_at(cluster, "web-1", "80/TCP"), format!("127.0.0.1:{node_port}")] {
            assert!(on_machine.starts_with("127."), "{on_machine}");
            cluster.wait("the machine gets an answer", || peer_here(&format!("ask {on_machine} 1")) == "web-1");
        }

        let ways = [format!("{second} 80"), format!("{node} {node_port}"), "front 80".to_owned()];
        for cut in ["partition pod/web-1", "partition n1 --from n2", "split n2"] {
            fault(cluster, cut);
            ways.iter()
                .for_each(|to| assert_eq!(peer(cluster, "web-0", &format!("ask {to} 0.3")), "silence", "{cut}: {to}"));
            fault(cluster, "heal");
            ways.iter().for_each(|to| wait_answer(cluster, "web-0", &format!("ask {to} 1"), "web-1"));
        }
        fault(cluster, "delay pod/web-1 100ms");
        assert!(peer(cluster, "web-0", "trip front").parse::<u64>().is_ok_and(|ms| ms >= 200));
    });
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn a_stopped_cluster_changes_its_kind_of_addresses() {
    with_peers_in(&[], |cluster| {
        for (flag, beginning) in
            [("--pod-addresses=private", "10."), ("--servers=1", "10."), ("--pod-addresses=loopback", "127.")]
        {
            cluster.ok(&["down"]);
            cluster.ok(&["up", "--detach", "--data-dir", &cluster.data_dir(), flag]);
            cluster.wait_ready(&PODS);
            wait_answer(cluster, "web-0", "ask second 80 1", "web-1");
            let found =
                ["second", "web-1.web", "kubernetes"].map(|name| peer(cluster, "web-0", &format!("resolve {name}")));
            assert!(found.iter().all(|ip| ip.starts_with(beginning)), "{flag}: {found:?}");
        }
    });
}

#[test]
fn private_addresses_are_refused_without_networks_for_pods() {
    let cluster = Cluster::prepared(&["--servers=1", "--nodes=0", "--network=host"]);
    let said = cluster.refused(&["up", "--detach", "--data-dir", &cluster.data_dir(), "--pull", "--network=host"]);
    assert!(said.contains("holdfast up --pod-addresses=loopback"), "{said}");
    cluster.up_again();
    assert_eq!(cluster.description().get("pull"), None, "a refused switch is not remembered");
}
