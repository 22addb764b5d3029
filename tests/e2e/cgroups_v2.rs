//! Limits on machines with control groups of version 2 alone: in a delegated group, in a container, and under systemd.

use std::fs;
use std::os::unix::fs::chown;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::json;
use time_limit::CommandInTime as _;

use crate::harness::{Cluster, PATIENCE, PRESENT, SMALL, eventually};
use crate::needs;
use crate::sandbox::NOBODY;

const ROOT: &str = "/sys/fs/cgroup";

/// A group below the top, which is removed with its children when this is dropped.
struct Group(PathBuf);

impl Group {
    fn new(purpose: &str) -> Self {
        needs::root();
        for controller in ["memory", "cpu", "pids"] {
            let line = format!("grep -qw {controller} {ROOT}/cgroup.subtree_control");
            needs::success_of(&line, &format!("control groups of version 2 alone, with {controller} switched on"));
        }
        let path = Path::new(ROOT).join(format!("test-{purpose}-{}", std::process::id()));
        fs::create_dir(&path).expect("root may make a group");
        Self(path)
    }

    /// Starts the cluster in this group, through the programs of `wrapper`.
    fn start(&self, cluster: &Cluster, wrapper: &[&str]) {
        let up = cluster.command(&["up", "--detach", "--data-dir", &cluster.data_dir()]);
        let mut command = Command::new("sh");
        command.args(["-c", r#"echo $$ > "$0/cgroup.procs" && exec "$@""#]).arg(&self.0).args(wrapper);
        command.arg(up.get_program()).args(up.get_args()).args(SMALL).current_dir(cluster.working_dir());
        command.envs(up.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let ended = command.output_in_time().expect("sh starts");
        assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let mut remove = Command::new("find");
        remove.arg(&self.0).args(["-depth", "-type", "d", "-delete"]);
        let is_removed = eventually(PATIENCE, || remove.output_in_time().expect("there is find").status.success());
        assert!(is_removed || std::thread::panicking(), "processes are left in {}", self.0.display());
    }
}

/// Starts a pod with limits, and returns its group.
fn start_limited(cluster: &Cluster, name: &str) -> PathBuf {
    // The name of a group has that of its container.
    let own = format!("{name}-{}", fastrand::u32(..));
    let limits = json!({"cpu": "500m", "memory": "64Mi"});
    let container =
        json!({"name": own, "image": "busybox", "command": ["sleep", "100000"], "resources": {"limits": limits}});
    let spec = json!({"terminationGracePeriodSeconds": 1, "containers": [container]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec});
    cluster.apply(&cluster.file("pod.json", &pod.to_string()));
    cluster.wait_ready(&[name]);
    let mut find = Command::new("find");
    let found =
        find.args([ROOT, "-name", &format!("holdfast-{own}-0-*")]).output_in_time().expect("there is find").stdout;
    let group = PathBuf::from(String::from_utf8_lossy(&found).trim());
    assert_limited(&group);
    group
}

#[track_caller]
fn assert_limited(group: &Path) {
    let limits = ["cpu.max", "memory.max"].map(|file| fs::read_to_string(group.join(file)).unwrap_or_default());
    assert_eq!(limits, ["50000 100000\n", "67108864\n"], "{}", group.display());
}

#[test]
#[ignore = "needs root and control groups of version 2 alone"]
fn an_ordinary_user_has_limits_in_a_delegated_group() {
    let group = Group::new("delegated");
    // These are the files that systemd gives away.
    for file in ["", "cgroup.procs", "cgroup.subtree_control", "cgroup.threads"] {
        chown(group.0.join(file), Some(NOBODY), None).expect("root may give it away");
    }
    let cluster = Cluster::prepared(&[]).of_ordinary_user();
    let user = NOBODY.to_string();
    group.start(&cluster, &["setpriv", "--reuid", &user, "--regid", &user, "--clear-groups"]);
    assert!(start_limited(&cluster, "one").starts_with(&group.0));
}

#[test]
#[ignore = "needs root and control groups of version 2 alone"]
fn pods_have_limits_in_a_privileged_container() {
    let group = Group::new("container");
    let cluster = Cluster::prepared(&[]);
    let mount = format!(r#"umount {ROOT} && mount -t cgroup2 none {ROOT} && exec "$@""#);
    group.start(&cluster, &["unshare", "--cgroup", "--mount", "sh", "-c", &mount, "-"]);
    assert!(start_limited(&cluster, "one").starts_with(&group.0));
}

fn needs_systemd() {
    needs::root();
    needs::file("/run/systemd/system");
    needs::file("/sys/fs/cgroup/cgroup.controllers");
}

#[track_caller]
fn systemctl(arguments: &[&str]) -> String {
    let ended = Command::new("systemctl").args(arguments).output_in_time().expect("there is systemctl");
    assert!(ended.status.success() || std::thread::panicking(), "{}", String::from_utf8_lossy(&ended.stderr));
    String::from_utf8_lossy(&ended.stdout).trim().to_owned()
}

/// A service that is stopped with its pods when this is dropped.
struct Service<'a>(String, &'a Cluster);

impl Drop for Service<'_> {
    fn drop(&mut self) {
        self.1.run(&["delete", "pods", "--all"]);
        systemctl(&["stop", &self.0]);
    }
}

#[test]
#[ignore = "needs root, systemd and control groups of version 2 alone"]
fn systemd_starts_an_agent_again_beside_its_pods() {
    needs_systemd();
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    cluster.file("token", &cluster.ok(&["token", "create", "--join", "node", "m1"]));
    let service = Service(format!("holdfast-test-{}.service", std::process::id()), &cluster);
    let mut run = Command::new("systemd-run");
    run.args([
        "--collect",
        "--same-dir",
        "-pDelegate=yes",
        "-pKillMode=process",
        "--unit",
        &service.0,
        PRESENT,
        "agent",
    ]);
    run.args(["--name=m1", "--data-dir=m1", "--storage-root=volumes", "--token-file=token"]);
    run.arg(format!("--server=1={}", cluster.address("s1"))).current_dir(cluster.working_dir());
    assert!(run.status_in_time().expect("there is systemd-run").success());
    let first = start_limited(&cluster, "one");
    systemctl(&["restart", &service.0]);
    start_limited(&cluster, "two");
    assert_limited(&first);
    let agent = systemctl(&["show", "--property=MainPID", "--value", &service.0]);
    assert!(fs::read_to_string(format!("/proc/{agent}/cgroup")).unwrap().contains(&service.0));
}

#[test]
#[ignore = "needs root, systemd and control groups of version 2 alone"]
fn limits_outlast_a_reload_of_systemd() {
    needs_systemd();
    let cluster = Cluster::up_with(&SMALL);
    let first = start_limited(&cluster, "one");
    systemctl(&["daemon-reload"]);
    start_limited(&cluster, "two");
    assert_limited(&first);
}
