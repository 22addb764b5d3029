//! Backups, old directories that are put back, and a server that goes on alone.

use crate::harness::{Cluster, PATIENCE, SMALL, eventually, without_cluster};
use crate::joining::{First, Place};
use crate::procs;
use crate::sets::writers;
use rustix::process::Signal;
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;
use time_limit::CommandInTime as _;

/// Ends the pods of an agent's directory, which outlive the agent.
struct Pods(PathBuf);

impl Drop for Pods {
    fn drop(&mut self) {
        eventually(PATIENCE, || procs::kill_all_of(&self.0));
    }
}

/// Waits until both pods are ready and run commands, and returns the uids that these commands see.
fn running(first: &First) -> [String; 2] {
    ["web-0", "web-1"].map(|pod| {
        let mut uid = String::new();
        first.server.wait("the pod that is shown runs", || {
            uid = first.run(&["exec", pod, "--", "sh", "-c", "printf %s $POD_UID"]).stdout;
            let shown = "-o=jsonpath={.metadata.uid} {.status.containerStatuses[0].ready}";
            first.run(&["get", "pod", pod, shown]).stdout.trim() == format!("{uid} true")
        });
        uid
    })
}

#[test]
fn servers_that_go_back_in_time_ask_their_agents_which_pods_run() {
    let place = Place::at(Ipv4Addr::LOCALHOST);
    let _pods = Pods(place.path("n1"));
    let [data, copy, file, web] =
        ["a", "copy", "backup", "web.yaml"].map(|name| place.path(name).display().to_string());
    let mut first = First::begin(&place, "a");
    let mut agent = place.agent("n1", &[&first.server]);
    agent.start(&[], Some(&first.token(&["--join", "node", "n1"])));
    fs::write(&web, writers(2)).unwrap();
    first.ok(&["apply", "-f", &web]);
    let [kept, _] = running(&first);
    let viewer = first.token(&["viewer", "--role", "view"]);
    assert_ne!(first.server.run(Some(&viewer), &["backup", "save", &file]).code, Some(0));
    first.ok(&["backup", "save", &file]);
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(without_cluster(&["recover", "--data-dir", &data, "--yes"]).code, Some(1), "the server runs");
    first.server.signal(Signal::TERM);
    assert!(Command::new("cp").args(["-a", &data, &copy]).status_in_time().unwrap().success());
    first.server.start(&[], None);
    running(&first);
    first.ok(&["delete", "pod", "web-1", "--wait"]);
    let mut last = running(&first);

    let put_back = || fs::rename(&copy, &data).unwrap();
    let restore = || assert_eq!(without_cluster(&["backup", "restore", &file, "--data-dir", &data]).code, Some(0));
    for go_back in [&put_back as &dyn Fn(), &restore] {
        first.server.signal(Signal::KILL);
        fs::remove_dir_all(&data).unwrap();
        go_back();
        first.server.start(&[], None);
        let now = running(&first);
        assert!(now[0] == kept && now[1] != last[1], "{last:?}, then {now:?}");
        last = now;
    }
    assert_eq!(first.server.run(Some(&viewer), &["get", "pods"]).code, Some(0));
    assert_ne!(first.server.run(None, &["get", "pods"]).code, Some(0), "the cluster is still closed");
    first.token = fs::read_to_string(place.path("a/admin-token")).unwrap().trim().to_owned();

    let mut second = place.server("b");
    second.start(&["--join", &first.server.port.address.to_string()], Some(&first.token(&["--join", "server"])));
    second.wait("it votes", || first.has_voters(&["s101", "s102"]));
    second.signal(Signal::KILL);
    first.server.signal(Signal::KILL);
    assert_eq!(without_cluster(&["recover", "--data-dir", &data, "--yes"]).code, Some(0));
    first.server.start(&[], None);
    assert_eq!(running(&first), last);
    assert!(first.has_voters(&["s101"]));
    assert!(first.ok(&["backup", "resume"]).contains("no roll call is open"));
}

#[test]
fn a_local_cluster_is_restored_with_its_volumes() {
    let cluster = Cluster::up_with(&SMALL);
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.wait_ready(&["web-0"]);
    let former = cluster.uid("web-0");
    cluster.wait_written("data-web-0", &former);
    let file = cluster.file("backup", "an older file").display().to_string();
    let restore = ["backup", "restore", &file, "--data-dir", &cluster.data_dir()];
    assert!(cluster.refused(&restore).contains("not a backup"));
    cluster.ok(&["backup", "save", &file]);
    assert!(cluster.refused(&restore).contains("is running"));
    cluster.ok(&["down"]);
    assert!(cluster.refused(&restore).contains("s1 still has data"));
    fs::remove_dir_all(cluster.path("s1")).unwrap();
    cluster.ok(&restore);
    cluster.up_again();
    cluster.wait("the pod is made again", || cluster.is_replaced("web-0", &former));
    cluster.wait_written("data-web-0", &cluster.uid("web-0"));
    assert!(cluster.written("data-web-0").contains(&former));
}
