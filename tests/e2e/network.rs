//! Changes of the network of a stored cluster.

use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use time_limit::CommandInTime as _;

use crate::harness::{Cluster, SMALL, without_cluster};
use crate::local::kill_launcher;
use crate::sets::writers;
use crate::{needs, procs};

/// A part of the line with which `up` announces the conversion of a cluster.
pub(crate) const CONVERSION: &str = "the network netns was removed: the cluster starts with the network pods";

/// The name of the bridge that the cluster had with the network `netns`.
pub(crate) fn bridge_of(cluster: &Cluster) -> String {
    format!("hf{}", &cluster.description()["cluster_id"].as_str().expect("a cluster has an id")[..6])
}

pub(crate) fn has_link(name: &str) -> bool {
    Path::new("/sys/class/net").join(name).exists()
}

/// Waits until `web-0` is replaced by a pod with an address of its node's network, and the data of the former one.
pub(crate) fn assert_moved_to_pod_network(cluster: &Cluster, former_uid: &str) {
    cluster.wait("the pod is replaced", || cluster.is_replaced("web-0", former_uid));
    let description = cluster.description();
    assert_eq!(description["network"], Value::Null);
    let address = cluster.field("pod", "web-0", "/status/podIP").expect("the pod has an address");
    let address: Ipv4Addr = address.as_str().and_then(|text| text.parse().ok()).expect("it is an address");
    let [first, second, node, _] = address.octets();
    assert_eq!((first, Value::from(second)), (127, description["pod_networks"].clone()));
    assert_eq!(format!("n{node}"), cluster.node_of("web-0"));
    assert!(cluster.written("data-web-0").iter().any(|line| line == former_uid));
}

/// Starts a cluster with one pod in the machine's network, and returns the uid of that pod.
fn start_on_host(cluster: &Cluster) -> String {
    let data_dir = cluster.data_dir();
    cluster.ok(&[&["up", "--detach", "--network=host", "--data-dir", &data_dir], &SMALL[..]].concat());
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.wait_ready(&["web-0"]);
    let uid = cluster.uid("web-0");
    cluster.wait_written("data-web-0", &uid);
    uid
}

/// Rewrites the description of a cluster on the machine's network as version 0.6.0 wrote it for `netns`.
fn store_netns(cluster: &Cluster) {
    let mut description = cluster.description();
    description["network"] = "10.77.0.0".into();
    std::fs::write(cluster.path("cluster.json"), description.to_string()).expect("the file can be written");
}

#[test]
#[ignore = "needs user namespaces"]
fn a_stored_cluster_with_netns_starts_with_pods() {
    let cluster = Cluster::prepared(&[]);
    let uid = start_on_host(&cluster);
    cluster.ok(&["down"]);
    store_netns(&cluster);
    // This rewrites the description.
    cluster.ok(&["down"]);
    let said = cluster.try_up();
    assert!(said.code == Some(0) && said.stderr.matches(CONVERSION).count() == 1, "{said:#?}");
    assert_moved_to_pod_network(&cluster, &uid);

    cluster.ok(&["down"]);
    let said = cluster.try_up();
    assert!(said.code == Some(0) && !said.stderr.contains("netns"), "{said:#?}");
    assert!(cluster.description()["pod_networks"].is_number());
}

#[test]
#[ignore = "needs root and ip"]
fn the_pods_and_the_bridge_of_a_crashed_cluster_with_netns_are_removed() {
    needs::root();
    needs::program("ip");
    let cluster = Cluster::prepared(&[]);
    let uid = start_on_host(&cluster);
    let process = cluster.process_of("web-0");
    kill_launcher(&cluster);
    store_netns(&cluster);
    let bridge = bridge_of(&cluster);
    let added = Command::new("ip").args(["link", "add", &bridge, "type", "bridge"]).status_in_time();
    assert!(added.expect("ip starts").success());
    cluster.up_again();
    assert!(!has_link(&bridge) && !procs::is_running(process));
    assert_moved_to_pod_network(&cluster, &uid);
}

#[test]
#[ignore = "needs user namespaces"]
fn the_network_changes_only_after_down_and_then_replaces_the_pods() {
    let cluster = Cluster::prepared(&["--nodes=2", "--network=pods"]);
    let uid = start_on_host(&cluster);
    kill_launcher(&cluster);
    let said = cluster.try_up();
    assert!(said.stderr.contains("still run with --network=host"), "{said:#?}");
    cluster.ok(&["up", "--detach", "--nodes=2", "--data-dir", &cluster.data_dir()]);
    let said = cluster.refused(&["fault", "partition", "n1", "--from", "n2"]);
    assert!(said.contains("no link between n1 and n2") && said.contains("--network=pods"), "{said}");
    cluster.ok(&["down"]);
    cluster.up_again();
    assert_moved_to_pod_network(&cluster, &uid);
}

#[test]
fn netns_on_the_command_line_is_refused_with_its_replacement() {
    let said = without_cluster(&["up", "--network=netns"]);
    assert!(said.code == Some(2) && said.stderr.contains("netns was removed: use --network=pods"), "{said:#?}");
}
