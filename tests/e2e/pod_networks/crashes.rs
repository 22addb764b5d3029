//! Connections between pods outlive the processes of Holdfast, and nothing outlives the cluster.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use rustix::process::{Pid, Signal, kill_process};

use super::*;
use crate::procs;
use crate::volumes::assert_nothing_left;

/// Kills the processes with these verbs, one verb after another.
fn kill(cluster: &Cluster, verbs: &[&str]) {
    for verb in verbs {
        let has_verb = |pid: &i32| {
            fs::read_to_string(format!("/proc/{pid}/cmdline")).is_ok_and(|line| line.split('\0').nth(1) == Some(verb))
        };
        let found: Vec<i32> = procs::of_directory(cluster.working_dir()).into_iter().filter(has_verb).collect();
        assert!(!found.is_empty(), "no {verb} runs");
        for pid in found {
            kill_process(Pid::from_raw(pid).expect("a pid"), Signal::KILL).expect("it can be killed");
            cluster.wait("it has ended", || !procs::is_running(pid));
        }
    }
}

/// The network namespaces that the processes of a cluster have open.
fn namespaces(cluster: &Cluster) -> BTreeSet<PathBuf> {
    let open = procs::of_directory(cluster.working_dir())
        .into_iter()
        .filter_map(|pid| fs::read_dir(format!("/proc/{pid}/fd")).ok());
    let links = open.flatten().flatten().filter_map(|entry| fs::read_link(entry.path()).ok());
    links.filter(|link| link.to_string_lossy().starts_with("net:[")).collect()
}

#[test]
#[ignore = "needs root, user namespaces and python3"]
fn a_connection_between_pods_survives_the_death_of_everything_else() {
    // The connection has to outlast the holds of its pods, too.
    with_peers_in(&[], |cluster| {
        assert_eq!(peer(cluster, "web-0", "hold web-1.web"), "");
        let through_connection = format!("ask {}", reached_at(cluster, "web-0", "90/TCP"));
        let is_open = |after: &str| cluster.wait(after, || peer_here(&through_connection) == "web-1");

        fault(cluster, "partition pod/web-2");
        kill(cluster, &["agent"]);
        is_open("without agents");
        kill(cluster, &["network-daemon"]);
        is_open("with a new daemon, and still without agents");
        fault(cluster, "restart n1");
        fault(cluster, "restart n2");
        for pod in ["web-0", "web-1"] {
            let ask = format!("ask {} 80 0.3", address(cluster, "web-2"));
            cluster.wait("the new daemon has the fault", || peer(cluster, pod, &ask) == "silence");
        }
        for verbs in [&["launcher"][..], &["launcher", "network-daemon", "agent", "server"]] {
            kill(cluster, verbs);
            cluster.up_again();
            is_open(&format!("after the death of {verbs:?}"));
            cluster.wait("faults end with their launcher", || peer(cluster, "web-0", "ask web-2.web 80 1") == "web-2");
        }

        // Only processes and mounts keep a namespace.
        let all = namespaces(cluster);
        let mounts = fs::read_to_string("/proc/self/mountinfo").expect("the kernel lists mounts");
        assert!(5 < all.len() && !all.iter().any(|name| mounts.contains(&*name.to_string_lossy())), "{all:?}");
        let data_dir = PathBuf::from(cluster.data_dir());
        cluster.wait("everything is dead", || procs::kill_all_of(&data_dir));
        assert_nothing_left(&data_dir);
        cluster.wait("the cluster is up again", || cluster.try_up().code == Some(0));
        cluster.wait("the pods talk again", || peer(cluster, "web-0", "ask web-1.web 80 1") == "web-1");
        cluster.ok(&["down"]);
        assert_nothing_left(&data_dir);
    });
}
