//! The ways to a pod.

use super::*;
use crate::harness::Follower;

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn pods_listen_on_the_same_low_port_and_are_reached_in_every_way() {
    with_peers(|cluster| {
        let second = address(cluster, "web-1");
        for host in ["web-1.web", "second", &second, &second.replacen("127", "10", 1)] {
            assert_eq!(peer(cluster, "web-0", &format!("ask {host}")), "web-1", "{host}");
        }
        assert_eq!(peer(cluster, "web-1", "ask second"), "web-1", "a pod reaches itself through its service");
        assert_eq!(peer(cluster, "web-0", "ask web-2.web 81"), "Connection refused", "localhost is private");
        for pod in PODS {
            assert_eq!(peer(cluster, pod, "ask localhost 81"), pod);
            let on_machine = reached_at(cluster, pod, "80/TCP");
            assert!(on_machine.starts_with(&format!("{}:", address(cluster, pod))), "{on_machine}");
            assert_eq!(peer_here(&format!("ask {on_machine}")), pod);
            assert_eq!(cluster.field("pod", pod, "/status/containerStatuses/0/restartCount").unwrap_or(0.into()), 0);
        }
        // The manifest does not name this port.
        assert_eq!(peer_here(&format!("ask {} 30 hello", reached_at(cluster, "web-1", "80/UDP"))), "web-1");

        let forward = Follower::start(cluster, &["port-forward", "web-2", ":81"]);
        let line = forward.next_line("Forwarding from 127.0.0.1:");
        assert_eq!(peer_here(&format!("ask {}", line.split(' ').nth(2).expect("an address"))), "web-2");

        let server = cluster.address("s1").replace("127.0.0.1", "host.holdfast.internal");
        let said = cluster.run(&["exec", "web-0", "--", "/proc/self/exe", "--cluster", &server, "get", "pods"]);
        assert!(said.code != Some(0) && said.stderr.contains("token"), "a pod is not the cluster's owner: {said:#?}");

        let on_machine = reached_at(cluster, "web-1", "80/TCP");
        cluster.ok(&["scale", "sts", "web", "--replicas=1"]);
        cluster.wait("the port is closed", || peer_here(&format!("ask {on_machine} 1")) == "Connection refused");
        cluster.wait("the network is gone", || {
            peer(cluster, "web-0", &format!("ask {second} 80 1")) == "No route to host"
        });
    });
}
