//! The power loss of nodes.

use std::path::Path;

use super::*;
use crate::harness::SMALL;
use crate::procs;
use crate::volumes::{assert_has_images, assert_nothing_left};

/// Leaves a file whose first line is synced and whose second is not, and a file that was never synced.
const WRITE: &str = "echo synced >> log && sync log . && echo unsynced >> log && echo unsynced > other";

#[test]
#[ignore = "needs root and loop devices"]
fn a_power_loss_keeps_synced_data_and_drops_the_rest() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=2"]);
    assert_has_images(&cluster);
    apply_idle_web(&cluster, 2, "loop");
    let pods = ["web-0", "web-1"];
    let (uids, processes) = (pods.map(|pod| cluster.uid(pod)), pods.map(|pod| cluster.process_of(pod)));
    for pod in pods {
        ok_in_volume(&cluster, pod, WRITE);
    }
    let line = |node| format!("{node} has lost power, and is started again; 1 volume has lost its unsynced data\n");
    assert_eq!(ok(&cluster, "fault power-loss n1 n2"), line("n1") + &line("n2"));
    assert!(!processes.into_iter().any(procs::is_running));
    assert_eq!(active_faults(&cluster), [""; 0]);
    for (pod, uid) in pods.into_iter().zip(uids) {
        cluster.wait("the pod is back", || cluster.is_replaced(pod, &uid));
        assert_eq!(ok_in_volume(&cluster, pod, "cat *"), "synced\n");
    }

    let (uid, node) = (cluster.uid("web-0"), cluster.node_of("web-0"));
    ok_in_volume(&cluster, "web-0", WRITE);
    ok(&cluster, "fault power-loss node of pod/web-0 --for 1h");
    assert_eq!(active_faults(&cluster), [format!("{node} is without power")]);
    assert!(cluster.refused(&["fault", "power-loss", "nodes"]).contains(&format!("{node} is not running")));
    assert_eq!(ok(&cluster, "fault clear"), "all faults are ended\n");
    cluster.wait("the pod is back", || cluster.is_replaced("web-0", &uid));
    assert_eq!(ok_in_volume(&cluster, "web-0", "cat *"), "synced\nsynced\n");

    let uid = cluster.uid("web-0");
    ok(&cluster, "fault power-loss nodes --for 100ms");
    cluster.wait("the pod is back", || cluster.is_replaced("web-0", &uid));
    ok(&cluster, "down");
    assert_nothing_left(Path::new(&cluster.data_dir()));
}

#[test]
#[ignore = "needs root"]
fn a_power_loss_is_refused_for_a_node_with_a_directory_as_a_volume() {
    crate::needs::root();
    let cluster = Cluster::up_with(&SMALL);
    apply_idle_web(&cluster, 1, "standard");
    let refusal = cluster.refused(&["fault", "power-loss", "n1"]);
    assert!(refusal.contains("unsynced data") && refusal.contains("storageClassName: fuse"), "{refusal}");
    ok_in_volume(&cluster, "web-0", "true");
}

#[test]
#[ignore = "needs root"]
fn a_power_loss_is_refused_for_a_node_whose_data_is_in_a_host_path() {
    crate::needs::root();
    let cluster = Cluster::up_with(&SMALL);
    let pod =
        "{apiVersion: v1, kind: Pod, metadata: {name: db}, spec: {volumes: [{name: data, hostPath: {path: /data}}],
        containers: [{name: main, image: pause, volumeMounts: [{name: data, mountPath: /data}]}]}}";
    cluster.apply(&cluster.file("pod.yaml", pod));
    cluster.wait_ready(&["db"]);
    assert!(cluster.refused(&["fault", "power-loss", "n1"]).contains("only hostPath volumes"));
}

#[test]
fn a_power_loss_is_refused_for_a_server_and_at_an_operation_of_no_volume() {
    let cluster = Cluster::prepared(&SMALL).of_ordinary_user();
    cluster.up_again();
    assert!(cluster.refused(&["fault", "power-loss", "n1", "--after=sync"]).contains("with a volume"));
    assert!(cluster.refused(&["fault", "power-loss", "s1"]).contains("expected a node"));
    assert_eq!(active_faults(&cluster), [""; 0]);
}
