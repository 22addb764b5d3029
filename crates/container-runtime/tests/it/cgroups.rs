//! Tests with the real control groups of this machine: they enforce limits, end all processes, and are removed.

use std::fs;
use std::path::{Path, PathBuf};

use container_runtime::cgroups::{CGROUP_ROOT, Limits, Machine};
use container_runtime::processes::{Identity, descendants};
use container_runtime::runtime::{Adoption, Handle, RunSpec};
use rustix::process::Signal;

use crate::fixture::{Containers, exec, until};

/// Containers that have control groups with these features.
fn confined(wanted: &[&str]) -> Containers {
    let machine = Machine::probe(Path::new(CGROUP_ROOT));
    let is_off = |(name, found): &(&str, Result<_, _>)| wanted.contains(name) && found.is_err();
    if let Some((name, found)) = machine.features().into_iter().find(is_off) {
        panic!("this test needs root and control groups, but {name} is {found:?}");
    }
    let mut containers = Containers::new();
    containers.runtime = containers.runtime.clone().with_cgroups(machine);
    containers
}

async fn start(containers: &Containers, argv: &[&str], limits: Limits) -> Handle {
    containers.start(0, &RunSpec { limits, ..containers.plain(argv) }).await
}

/// The control groups of a process that are ours.
fn groups_of(pid: i32) -> Vec<PathBuf> {
    let text = fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap();
    let mut names =
        text.lines().filter_map(|line| line.rsplit('/').next()).filter(|name| name.starts_with("holdfast-"));
    let name = names.next().expect("the process is in a group of ours").to_owned();
    let roots = fs::read_dir(CGROUP_ROOT).unwrap().map(|entry| entry.unwrap().path());
    let second = text.lines().find_map(|line| line.strip_prefix("0::/")).map(|path| Path::new(CGROUP_ROOT).join(path));
    roots.map(|root| root.join(&name)).chain(second).filter(|group| group.ends_with(&name) && group.is_dir()).collect()
}

fn are_gone(groups: &[PathBuf]) -> bool {
    !groups.is_empty() && !groups.iter().any(|group| group.exists())
}

#[tokio::test]
#[ignore = "needs root and control groups"]
async fn who_uses_more_memory_than_it_may_is_killed_for_it() {
    let containers = confined(&["feature/memory-limits"]);
    let limits = Limits { memory_bytes: 32 << 20, ..Limits::default() };
    let greedy = start(&containers, &["tail", "/dev/zero"], limits).await;
    let status = containers.wait(&greedy).await;
    assert_eq!((status.code, status.is_out_of_memory), (137, true));
    assert!(status.message.unwrap().contains("more memory than its limit"));
}

#[tokio::test]
#[ignore = "needs root and control groups"]
async fn who_is_killed_otherwise_is_not_out_of_memory() {
    let containers = confined(&["feature/memory-limits"]);
    let handle = start(&containers, &["sleep", "600"], Limits { memory_bytes: 32 << 20, ..Limits::default() }).await;
    handle.container.signal(Signal::KILL).unwrap();
    let status = containers.wait(&handle).await;
    assert_eq!((status.code, status.is_out_of_memory), (137, false));
}

#[tokio::test]
#[ignore = "needs root and control groups"]
async fn a_fork_bomb_is_bounded_with_what_joins_it_and_ends_at_once() {
    let containers = confined(&["feature/pids-limits"]);
    // The shell gives up when it can start no more.
    let bomb = "(while :; do sleep 600 & done) 2>/dev/null; : > full; exec sleep 600";
    let handle = start(&containers, &["sh", "-c", bomb], Limits { pids_max: 20, ..Limits::default() }).await;
    let full = containers.path("full");
    until("the bomb to go off", || full.exists()).await;
    let groups = groups_of(handle.container.pid);
    let started = descendants(handle.shim.pid);
    assert!((15..=20).contains(&started.len()), "{started:?}");
    let more = "sleep 0 & sleep 0 & sleep 0 & sleep 0 & wait";
    assert!(exec(&handle, more).await.is_err(), "what joins it is as bound");
    containers.runtime.kill(&handle).await.unwrap();
    assert!(!started.into_iter().any(Identity::is_alive));
    assert!(are_gone(&groups), "{groups:?}");
}

#[tokio::test]
#[ignore = "needs root and control groups"]
async fn nothing_is_left_of_groups_whoever_is_killed() {
    let mut containers = confined(&["feature/cgroup-kill"]);
    let script = "setsid env -i sleep 600 & sleep 600; :";
    let handle = start(&containers, &["sh", "-c", script], Limits::default()).await;
    until("the processes", || 3 <= descendants(handle.shim.pid).len()).await;
    let groups = groups_of(handle.container.pid);
    let started = descendants(handle.shim.pid);
    // The agent gets no report of this. The next agent finds the remains.
    handle.shim.signal(Signal::KILL).unwrap();
    until("the end of the shim", || !handle.shim.is_alive()).await;
    containers.restart_agent();
    let adopted = containers.runtime.adopt(&handle.dir).await.unwrap();
    assert!(matches!(adopted, Adoption::Ended(_)));
    assert!(are_gone(&groups), "{groups:?}");
    assert!(!started.into_iter().any(Identity::is_alive), "also what has hidden its environment");
}

#[test]
#[ignore = "needs root and control groups"]
fn tests_of_the_machine_at_the_same_time_do_not_disturb_each_other() {
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| (0..50).for_each(|_| drop(confined(&["feature/pids-limits", "feature/memory-limits"]))));
        }
    });
}
