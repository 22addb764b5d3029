//! From the released program to this one, and both side by side: nothing is lost, and pods go on.
//! The released program is the one that HOLDFAST_RELEASED names; `tests/released.sh` builds it.

#![allow(clippy::print_stdout, reason = "a test that leaves something out says so")]

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::harness::{Cluster, PRESENT, SERVERS};
use crate::local::kill_launcher;
use crate::nodes::{goes_on, life};
use crate::output;
use crate::procs;
use crate::sets::{unplaceable, writers};

const PODS: [&str; 3] = ["web-0", "web-1", "web-2"];
const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// The released program; `None`, with the reason printed, where there is none.
pub(crate) fn released() -> Option<PathBuf> {
    let program = std::env::var_os("HOLDFAST_RELEASED").filter(|path| !path.is_empty()).map(PathBuf::from);
    if program.is_none() {
        println!("left out: HOLDFAST_RELEASED does not name the released program, which tests/released.sh builds");
    }
    program
}

/// Puts a program in the place of another one that may run, as package managers do.
#[track_caller]
fn install(program: &Path, place: &Path) {
    let beside = place.with_extension("new");
    let copied = Command::new("cp").args([program, &beside]).status().expect("there is cp");
    assert!(copied.success());
    std::fs::rename(&beside, place).expect("the program can be replaced");
}

#[test]
fn a_cluster_that_is_stopped_and_started_by_this_program_goes_on() {
    let Some(released) = released() else { return };
    let mut cluster = Cluster::prepared(&[]);
    cluster.use_program(&released);
    cluster.up_again();
    cluster.apply(&cluster.file("web.yaml", &writers(3)));
    cluster.wait_ready(&PODS);
    let before = PODS.map(|pod| cluster.uid(pod));
    before.iter().zip(PODS).for_each(|(uid, pod)| cluster.wait_written(&format!("data-{pod}"), uid));

    cluster.use_program(Path::new(PRESENT));
    cluster.ok(&["down"]);
    assert_eq!(procs::of_directory(Path::new(&cluster.data_dir())), [0; 0], "it ends what the other one started");
    cluster.up_again();
    for (pod, uid) in PODS.iter().zip(&before) {
        cluster.wait(&format!("{pod} is made anew"), || cluster.is_replaced(pod, uid));
        let claim = format!("data-{pod}");
        cluster.wait_written(&claim, &cluster.uid(pod));
        assert!(cluster.written(&claim).contains(uid), "the data of {pod} is there");
    }
    cluster.ok(&["scale", "sts", "web", "--replicas=4"]);
    cluster.wait_ready(&["web-3"]);
}

#[test]
fn a_running_cluster_is_upgraded_process_by_process_under_its_pods() {
    let Some(released) = released() else { return };
    let mut cluster = Cluster::prepared(&[]);
    let program = Path::new(&cluster.data_dir()).with_file_name("holdfast");
    install(&released, &program);
    cluster.use_program(&program);
    cluster.up_again();
    cluster.apply(&cluster.file("web.yaml", &writers(3)));
    cluster.wait_ready(&PODS);
    let before = PODS.map(|pod| life(&cluster, pod));

    // The launcher starts the program that is there now. Every step is followed by a change that all servers must take, in the
    // same way: the upgraded ones write only what the others know.
    install(Path::new(PRESENT), &program);
    for (count, process) in (1..).zip(SERVERS.into_iter().chain(NODES)) {
        if count == 3 {
            assert_eq!(event_level(&cluster, "s1"), 0);
            let status = cluster.ok(&["--cluster", &cluster.address("s1"), "status"]);
            assert!(status.contains("until every server knows them; missing: s3 (version 0.1.0)"), "{status}");
        }
        cluster.ok(&["fault", "restart", process]);
        cluster.ok(&["annotate", "sts/web", "--overwrite", &format!("restarted={count}")]);
        for server in SERVERS {
            cluster.wait(&format!("{server} follows"), || {
                cluster
                    .status_of(server)
                    .is_some_and(|seen| seen["answeredBy"] == server && seen["nodesConnected"] == 3)
            });
        }
        cluster.wait_same_digest();
    }
    cluster.wait("the event level is raised", || event_level(&cluster, "s1") == 1);
    assert_eq!(cluster.field("sts", "web", "/metadata/annotations/restarted"), Some("6".into()));
    PODS.iter().zip(&before).for_each(|(pod, before)| goes_on(&cluster, pod, before));

    // So is the launcher itself. What the former agents started can be entered, and stopped.
    kill_launcher(&cluster);
    cluster.up_again();
    PODS.iter().zip(&before).for_each(|(pod, before)| goes_on(&cluster, pod, before));
    assert_eq!(cluster.ok(&["exec", "web-1", "--", "sh", "-c", "echo $POD_UID"]).trim_end(), before[1].0);
    cluster.ok(&["delete", "pod", "web-1"]);
    cluster.wait("web-1 is made anew", || cluster.is_replaced("web-1", &before[1].0));
    assert!(!procs::is_running(before[1].1));
    assert!(cluster.written("data-web-1").contains(&before[1].0), "its data is there");
}

/// The event level of the cluster, as a server says it.
fn event_level(cluster: &Cluster, server: &str) -> u64 {
    let level = cluster.status_of(server).and_then(|status| status["eventLevel"].as_u64());
    level.unwrap_or_default()
}

#[test]
fn the_released_program_refuses_data_of_a_higher_event_level_and_loses_nothing() {
    let Some(released) = released() else { return };
    let mut cluster = Cluster::prepared(&["--server-argument=--snapshot-entries=20", "--network=host"]);
    let program = Path::new(&cluster.data_dir()).with_file_name("holdfast");
    install(Path::new(PRESENT), &program);
    cluster.use_program(&program);
    cluster.up_again();
    cluster.use_program(Path::new(PRESENT));
    cluster.apply(&cluster.file("set.yaml", &unplaceable("set")));
    cluster.wait("the event level is raised", || event_level(&cluster, "s3") == 1);

    // Agents can go back. Those of the released program have no token.
    let has_nodes = |count: u64| cluster.status()["nodesConnected"].as_u64() == Some(count);
    cluster.ok(&["fault", "kill", "n1"]);
    cluster.wait("n1 is gone", || has_nodes(2));
    install(&released, &program);
    cluster.ok(&["fault", "restart", "n1"]);
    cluster.wait("n1 is back", || has_nodes(3));

    for refused in ["is not one that this version knows", "reading the state from the snapshot"] {
        install(&released, &program);
        cluster.restart_in_vain("s3");
        let refuses =
            || cluster.log("s3").split_once(refused).is_some_and(|(_, why)| why.contains("by a newer version"));
        cluster.wait(&format!("s3 says: {refused}"), refuses);
        assert!(cluster.log("launcher").contains("while s3 runs version 0.1.0, which asks for no token"));
        install(Path::new(PRESENT), &program);
        cluster.ok(&["fault", "restart", "s3"]);
        // Afterwards, s3 has a snapshot.
        (1..=30).for_each(|replicas| drop(cluster.ok(&["scale", "sts", "set", &format!("--replicas={replicas}")])));
        cluster.wait_same_digest();
    }
}

#[test]
fn the_released_command_line_works_with_a_cluster_of_this_program() {
    let Some(released) = released() else { return };
    let mut cluster = Cluster::up();
    output::prepare(&cluster);
    cluster.use_program(&released);
    output::is_as_scripts_expect(&cluster);
    cluster.ok(&["scale", "sts/web", "--replicas=2"]);
    cluster.wait_ready(&["web-1"]);
    assert_eq!(cluster.ok(&["exec", "web-1", "--", "sh", "-c", "echo $POD_NAME"]), "web-1\n");
    assert!(cluster.apply(&cluster.file("web.yaml", &writers(2).replace("web", "more"))).contains("more created"));
    cluster.wait_ready(&["more-1"]);
    cluster.ok(&["fault", "restart", "s3"]);
    cluster.ok(&["delete", "sts", "more"]);
    cluster.use_program(Path::new(PRESENT));
}
