//! Selectors, and the faults of disks, clocks, processors, memory and narrow links.

use std::process::Command;
use std::time::{Duration, Instant};
use time_limit::{ChildInTime as _, CommandInTime as _};

use super::*;
use crate::harness::{Follower, SMALL, SMALL_WITHOUT_HOLDS};
use crate::local::kill_launcher;

fn faults(cluster: &Cluster) -> Vec<Value> {
    serde_json::from_str(&ok(cluster, "fault list -o json")).expect("it is a list")
}

#[test]
fn selectors_are_resolved_and_faults_are_listed_with_their_times_and_their_author() {
    let cluster = Cluster::up();
    apply_ledger(&cluster);
    let (node, before) = (cluster.node_of("ledger-1"), cluster.leader().0);
    let said = cluster.run(&["fault", "delay", "leader", "1ms", "--from", "node", "of", "pod/ledger-1", "--for", "1h"]);
    // There may have been an election in between.
    let leader = if said.stdout.starts_with(before) { before } else { cluster.leader().0 };
    assert_eq!(said.stdout, format!("{leader} is delayed by 1 ms from {node}\n"), "{said:#?}");
    assert!(said.stderr.contains(&format!("leader ({leader})")), "{said:#?}");
    let listed = ok(&cluster, "fault list");
    let words: Vec<&str> = listed.split_whitespace().collect();
    assert_eq!(words[..6], ["ID", "FAULT", "SINCE", "ENDS", "IN", "BY"]);
    assert!(
        ["59m", "60m"].contains(&words[words.len() - 2]) && words[words.len() - 1].starts_with("user/"),
        "{listed}"
    );
    assert_eq!(ok(&cluster, "fault kill any 2 nodes").lines().count(), 2);
    assert!(cluster.refused(&["fault", "kill", "any", "2", "nodes"]).contains("only 1 run"));
    assert_eq!(ok(&cluster, "fault restart stopped").lines().count(), 2);
    assert_eq!(ok(&cluster, "fault split s3,n1,n2"), "the cluster is split: s3, n1, n2 | s1, s2, n3\n");
    assert_eq!(faults(&cluster).len(), 2);
    ok(&cluster, "fault kill node/n2");
    assert!(cluster.run(&["fault", "kill", "pod/ledger-0"]).stderr.contains("fault crash"));
    assert!(ok(&cluster, "fault delay server/s1 0.5s").contains("500 ms"));
    assert!(cluster.run(&["fault", "delay", "n3", "200"]).stderr.starts_with("warning: 200 means seconds"));
    assert!(ok(&cluster, "fault clear --all").ends_with("all faults are ended\n"));
    assert_eq!(ok(&cluster, "fault pause n3 --for 10ms --every 500ms --times 3"), "n3 is paused\n".repeat(3));
    cluster.wait("the last pause ends", || faults(&cluster).is_empty());
}

#[test]
fn a_server_ends_on_a_bad_disk_and_comes_back_with_the_end_of_the_fault() {
    let cluster = Cluster::up_with(&SMALL);
    for (fault, error) in [("full", "No space left on device"), ("fail", "Input/output error")] {
        ok(&cluster, &format!("fault disk s1 {fault}"));
        let mut writing =
            cluster.command(&["create", "configmap", fault]).stderr(std::process::Stdio::null()).spawn().unwrap();
        cluster.wait("the server ends", || ok(&cluster, "fault list").contains("s1 has ended"));
        assert!(cluster.log("s1").contains(error));
        writing.kill().unwrap();
        writing.wait_in_time().unwrap();
        ok(&cluster, "fault heal s1");
        ok(&cluster, &format!("create configmap after-{fault}"));
    }
}

/// The start of a pod needs the server, the agent, their disks and the link between them.
#[test]
fn work_that_a_fault_holds_up_goes_on_when_the_fault_ends() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let table = [
        ("disk s1 slow 1h", Some("clear")),
        ("disk s1 slow 1h", Some("heal s1")),
        ("disk s1 slow 1h", Some("disk s1 slow 1ms")),
        ("disk s1 slow 1h --for 1s", None),
        ("disk n1 slow 1h", Some("heal")),
        ("disk n1 slow 1h --for 1s", None),
        ("disk s1 full", Some("clear")),
        ("disk n1 fail --for 1s", None),
        ("partition n1", Some("heal n1")),
        ("split n1 --for 1s", None),
        ("delay n1 1h", Some("clear")),
        ("loss n1 99.9%", Some("heal")),
        ("bandwidth n1 1", Some("clear")),
        ("pause s1", Some("clear")),
        ("pause n1 --for 1s", None),
        ("cpu n1 1% --for 1s", None),
        ("kill n1 --for 1s", None),
    ];
    for (number, (fault, end)) in table.into_iter().enumerate() {
        let pod = format!("pod-{number}");
        ok(&cluster, &format!("fault {fault}"));
        let _creation = Follower::start(&cluster, &["run", &pod, "--image=pause"]);
        if let Some(end) = end {
            // Only the time shows that the work has reached the fault: the processes that could tell are held up.
            std::thread::sleep(Duration::from_millis(500));
            ok(&cluster, &format!("fault {end}"));
        }
        cluster.wait(&format!("a pod starts after `fault {fault}`"), || cluster.is_ready(&pod));
        ok(&cluster, "fault clear");
    }
}

#[test]
fn a_server_that_exits_just_after_the_end_of_its_disk_fault_comes_back() {
    let cluster = Cluster::up_with(&SMALL_WITHOUT_HOLDS);
    let layout = local_cluster::Layout::open(cluster.data_dir().as_ref()).unwrap();
    let file = layout.records().join("s1.imposed");
    ok(&cluster, "fault pause s1");
    ok(&cluster, "fault disk s1 full");
    let full = std::fs::read(&file).unwrap();
    ok(&cluster, "fault heal s1");
    // The server sees the fault only after its end, like one whose write has failed in the last moment.
    std::fs::write(&file, full).unwrap();
    ok(&cluster, "fault resume s1");
    let mut number = 0;
    cluster.wait("a write fails", || {
        number += 1;
        cluster.run(&["create", "configmap", &format!("before-{number}")]);
        cluster.log("s1").contains("No space left on device")
    });
    cluster.wait("the server is back", || cluster.run(&["create", "configmap", "after"]).code == Some(0));
}

#[test]
fn the_past_keeps_true_times_when_the_clock_of_the_leader_is_wrong() {
    let cluster = Cluster::up_with(&SMALL);
    ok(&cluster, "fault clock s1 +1h");
    let first_ms = cluster.events()[0].at_ms;
    let mut number = 0;
    cluster.wait("a stamp is an hour ahead", || {
        number += 1;
        ok(&cluster, &format!("create configmap ahead-{number}"));
        first_ms + 3_600_000 <= cluster.events().last().unwrap().at_ms
    });
    assert!(ok(&cluster, "get configmaps --at -0s").contains(&format!("ahead-{number}")));
    assert!(cluster.refused(&["get", "configmaps", "--at", "+30m"]).contains("the past is known"));
}

#[test]
fn a_narrow_link_passes_no_more_than_it_should() {
    let cluster = Cluster::up();
    cluster.file("large", &"x".repeat(60_000));
    ok(&cluster, "fault bandwidth leader 100k --one-way out");
    let began = Instant::now();
    ok(&cluster, "create configmap large --from-file=large");
    assert!(Duration::from_millis(600) <= began.elapsed());
}

pub(super) fn is_stopped(pid: i32) -> bool {
    std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("the process is there").contains(") T ")
}

/// How the last container of a pod has ended.
fn last_end(cluster: &Cluster, pod: &str) -> Value {
    cluster.field("pod", pod, "/status/containerStatuses/0/lastState/terminated").unwrap_or_default()
}

#[test]
fn a_pod_can_be_throttled_and_killed() {
    let cluster = Cluster::up_with(&SMALL);
    apply_ledger(&cluster);
    let first = cluster.process_of("ledger-0");
    let is_stopped = || is_stopped(first);
    ok(&cluster, "fault cpu pod/ledger-0 50%");
    cluster.wait("it stands still", is_stopped);
    cluster.wait("it runs", || !is_stopped());
    ok(&cluster, "fault cpu pod/ledger-0 1%");
    cluster.wait("it stands still", is_stopped);
    ok(&cluster, "fault heal pod/ledger-0");
    assert!(!is_stopped());

    assert!(
        cluster.refused(&["fault", "crash", "pod/ledger-1", "-c", "other"]).contains("no running container \"other\"")
    );
    ok(&cluster, "fault crash pod/ledger-1");
    cluster.wait("it was killed", || last_end(&cluster, "ledger-1")["exitCode"] == 137);

    // With a back-off, the last of these restarts would take five minutes.
    for restarts in 1..=11 {
        ok(&cluster, "fault crash pod/ledger-0 --no-backoff");
        ok(
            &cluster,
            &format!("wait --for=jsonpath={{.status.containerStatuses[0].restartCount}}={restarts} pod/ledger-0"),
        );
    }
}

#[test]
fn a_throttled_pod_has_no_free_process_and_goes_on_after_the_death_of_its_launcher() {
    let cluster = Cluster::up_with(&SMALL);
    apply_ledger(&cluster);
    let command = Follower::start(&cluster, &["exec", "ledger-0", "--", "sh", "-c", "echo begun; exec sleep 4321"]);
    command.expect("begun");
    let mut found = None;
    cluster.wait("the command sleeps", || {
        found = sleeper(&cluster);
        found.is_some()
    });
    ok(&cluster, "fault cpu pod/ledger-0 1%");
    cluster.wait("the command stands still", || found.is_some_and(is_stopped));

    let first = cluster.process_of("ledger-0");
    kill_launcher(&cluster);
    // The launcher may have died in the moment in which the pod runs.
    assert!(Command::new("sh").args(["-c", "kill -STOP $0", &first.to_string()]).status_in_time().unwrap().success());
    cluster.up_again();
    assert_eq!(cluster.process_of("ledger-0"), first);
    assert!(!is_stopped(first));
}

/// The process `sleep 4321` in a pod of the cluster.
fn sleeper(cluster: &Cluster) -> Option<i32> {
    let pids = std::fs::read_dir("/proc")
        .expect("there is /proc")
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
    pids.into_iter().find(|pid: &i32| {
        let has = |file, part: &str| {
            std::fs::read(format!("/proc/{pid}/{file}")).is_ok_and(|all| String::from_utf8_lossy(&all).contains(part))
        };
        has("cmdline", "sleep\u{0}4321") && has("environ", &cluster.data_dir())
    })
}

#[test]
#[ignore = "needs root and control groups"]
fn a_pod_can_be_squeezed() {
    let cluster = Cluster::up_with(&SMALL);
    apply_ledger(&cluster);
    let said = cluster.run(&["fault", "memory", "pod/ledger-2", "16Ki"]);
    assert!(!said.stderr.contains("no control group bounds"), "this test needs root and control groups: {said:#?}");
    assert_eq!(said.code, Some(0), "{said:#?}");
    cluster.wait("it was killed", || last_end(&cluster, "ledger-2")["exitCode"] == 137);
    assert_eq!(last_end(&cluster, "ledger-2")["reason"], "OOMKilled");
    ok(&cluster, "fault heal");
    cluster.wait_ready(&["ledger-2"]);
}
