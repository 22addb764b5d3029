//! A node keeps what its machine can do, or says why it does not start.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use time_limit::CommandInTime as _;

use crate::harness::{Cluster, PRESENT, SMALL};
use crate::needs;
use crate::sandbox::NOBODY;

/// A small file system, which is unmounted when this is dropped.
struct SmallDisk(PathBuf);

impl Drop for SmallDisk {
    fn drop(&mut self) {
        assert!(Command::new("umount").arg("--lazy").arg(&self.0).status_in_time().expect("there is umount").success());
    }
}

fn features(cluster: &Cluster) -> Vec<(String, bool)> {
    let all = cluster.field("node", "n1", "/status/nodeInfo/features").expect("the node has features");
    let is_on = |said: &serde_json::Value| said.as_str().is_some_and(|said| said.starts_with("on"));
    all.as_object().expect("they are a map").iter().map(|(name, said)| (name.clone(), is_on(said))).collect()
}

#[test]
#[ignore = "needs root"]
fn a_full_disk_takes_nothing_from_a_node() {
    needs::root();
    let cluster = Cluster::prepared(&SMALL);
    let dir = cluster.path("n1");
    fs::create_dir_all(&dir).expect("it can be made");
    assert!(
        Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=32m", "test"])
            .arg(&dir)
            .status_in_time()
            .expect("there is mount")
            .success()
    );
    let _disk = SmallDisk(dir.clone());
    cluster.up_again();
    let before = features(&cluster);
    assert!(before.contains(&("sandbox".to_owned(), true)), "{before:?}");

    // First the node remembers its abilities, and then it is as new.
    for (is_new, line) in [(false, "runtime chosen"), (true, "not ready until a test of its machine has a result")] {
        cluster.ok(&["fault", "kill", "n1"]);
        if is_new {
            fs::remove_file(dir.join("abilities.json")).expect("the node has had abilities");
        }
        let logged = cluster.log("n1").len();
        assert!(fs::write(dir.join("filling"), vec![1; 32 << 20]).is_err());
        // The agent may end when it cannot write its ledger.
        cluster.run(&["fault", "restart", "n1"]);
        cluster.wait(line, || cluster.log("n1")[logged..].contains(line));
        assert!(!cluster.log("n1").contains(r#"sandbox="none""#), "{}", cluster.log("n1"));
        fs::remove_file(dir.join("filling")).expect("it was begun");
    }
    cluster.wait("the node is back", || cluster.status()["nodesConnected"] == 1);
    assert_eq!(features(&cluster), before);
    cluster.ok(&["down"]);
}

#[test]
#[ignore = "needs user namespaces"]
fn a_cluster_whose_machine_allows_less_starts_only_after_a_persons_word() {
    needs::success_of("unshare -Ur setpriv -V", "user namespaces, unshare and setpriv");
    let cluster = Cluster::prepared(&[]);
    let up = |setup: &str, flags: &[&str]| {
        let script = format!(r#"{setup} "$0" up --detach "$@""#);
        let mut command = Command::new("unshare");
        command.args(["-Ur", "sh", "-c", &script, PRESENT, "--data-dir", &cluster.data_dir()]).args(SMALL).args(flags);
        let ended = command.output_in_time().expect("unshare starts");
        (ended.status.success(), String::from_utf8_lossy(&ended.stderr).into_owned())
    };
    assert!(up("", &[]).1.contains("pods run in sandboxes"));
    cluster.ok(&["down"]);

    let forbidden = "echo 0 > /proc/sys/user/max_user_namespaces && setpriv --bounding-set=-all,+dac_override";
    for (flags, refusal) in
        [(&[][..], "holdfast up --network=host"), (&["--network=host"], "this node has had sandboxes")]
    {
        let (is_up, said) = up(forbidden, flags);
        assert!(!is_up && said.contains(refusal), "{said}");
    }
    let (is_up, said) = up(forbidden, &["--network=host", "--runtime=process"]);
    assert!(is_up && said.contains("without sandboxes"), "{said}");
}

#[test]
#[ignore = "needs root, and user namespaces for ordinary users"]
fn a_mount_that_the_user_cannot_reach_costs_no_sandbox() {
    needs::root();
    let (cluster, top) = (Cluster::prepared(&[]).of_ordinary_user(), tempfile::tempdir_in("/opt").unwrap());
    // The mount is in a namespace of its own, where other tests do not see it.
    let script = format!(
        "chmod 755 {top} && mkdir -p {top}/a/private/disk && chmod 700 {top}/a/private && mount -t tmpfs none {top}/a/private/disk \
         && exec setpriv --reuid={NOBODY} --regid={NOBODY} --clear-groups \"$@\"",
        top = top.path().display()
    );
    let up = cluster.command(&["up", "--detach", "--servers=1", "--nodes=1", "--data-dir", &cluster.data_dir()]);
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", &script, "-"]).arg(up.get_program()).args(up.get_args());
    command.envs(up.get_envs().filter_map(|(name, value)| Some((name, value?)))).current_dir(cluster.working_dir());
    let said = crate::harness::Said::from(command.output_in_time().unwrap());
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert!(features(&cluster).contains(&("sandbox".to_owned(), true)), "{said:#?}");
}
