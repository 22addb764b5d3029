//! Local clusters whose servers lost their data directories, and copies of data directories.

use crate::harness::{Cluster, SMALL, Said};
use crate::procs;
use crate::sets::writers;
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use time_limit::CommandInTime as _;

const KEPT: &str = "apiVersion: v1
kind: ConfigMap
metadata: {name: kept}
data: {key: value}
";

fn servers(cluster: &Cluster) -> Vec<String> {
    cluster.ok(&["member", "list", "-o", "name"]).lines().map(str::to_owned).collect()
}

/// Starts the cluster, which has to refuse, and to start nothing.
#[track_caller]
fn refused_up(cluster: &Cluster) -> String {
    let refused = cluster.refused(&["up", "--detach", "--data-dir", &cluster.data_dir()]);
    assert_eq!(procs::of_directory(Path::new(&cluster.data_dir())), [] as [i32; 0], "{refused}");
    refused
}

#[track_caller]
fn remove(cluster: &Cluster, servers: &[&str]) {
    for server in servers {
        fs::remove_dir_all(cluster.path(server)).expect("the server has a directory");
    }
}

#[test]
fn a_server_that_lost_its_data_is_replaced_by_a_new_one() {
    let cluster = Cluster::up();
    cluster.apply(&cluster.file("kept.yaml", KEPT));
    cluster.ok(&["down"]);
    remove(&cluster, &["s2"]);
    let said = cluster.try_up();
    assert_eq!(said.code, Some(0), "{said:#?}");
    assert!(said.stderr.contains("s2 has lost its data") && said.stderr.contains("s4 replaces s2"), "{said:#?}");
    assert_eq!(servers(&cluster), ["s1", "s3", "s4"]);
    assert!(!cluster.path("s2").exists(), "it was not started");
    assert!(cluster.get("configmap", "kept").is_some());

    cluster.ok(&["down"]);
    let said = cluster.try_up();
    assert!(said.code == Some(0) && !said.stderr.contains("lost"), "{said:#?}");
    assert_eq!(servers(&cluster), ["s1", "s3", "s4"]);
}

#[test]
fn a_cluster_that_lost_most_servers_starts_only_after_a_recovery() {
    let cluster = Cluster::up();
    cluster.apply(&cluster.file("kept.yaml", KEPT));
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.wait_ready(&["web-0"]);
    let first = cluster.uid("web-0");
    cluster.wait_written("data-web-0", &first);
    cluster.wait_same_digest();
    let running = cluster.refused(&["recover", "--yes"]);
    assert!(running.contains("is running") && running.contains("holdfast down"), "{running}");
    cluster.ok(&["down"]);
    let whole = cluster.refused(&["recover", "--yes"]);
    assert!(whole.contains("a majority of its servers still has data"), "{whole}");

    remove(&cluster, &["s1", "s2"]);
    let refused = refused_up(&cluster);
    for part in
        ["s1 (", "s2 (", "s3 still has everything up to revision", "put the directories back", "holdfast recover"]
    {
        assert!(refused.contains(part), "{part} is missing: {refused}");
    }
    let unasked = cluster.refused(&["recover"]);
    assert!(unasked.contains("up to revision") && unasked.contains("holdfast recover --yes"), "{unasked}");
    let said = cluster.ok(&["recover", "--yes"]);
    assert!(said.contains("s3 is the only server") && said.contains("holdfast up"), "{said}");
    assert_eq!(said.matches("member add").count(), 2, "{said}");

    cluster.up_again();
    assert_eq!(servers(&cluster), ["s3"]);
    assert!(cluster.get("configmap", "kept").is_some());
    cluster.wait("the pod is made again", || cluster.is_replaced("web-0", &first));
    cluster.wait_written("data-web-0", &cluster.uid("web-0"));
    assert!(cluster.written("data-web-0").contains(&first), "its volume is the same");
    cluster.ok(&["member", "add"]);
    cluster.ok(&["member", "add"]);
    assert_eq!(servers(&cluster), ["s3", "s4", "s5"]);
}

#[test]
fn a_cluster_that_lost_all_servers_begins_anew_and_finds_no_old_volumes() {
    let cluster = Cluster::up_with(&SMALL);
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.wait_ready(&["web-0"]);
    cluster.wait_written("data-web-0", &cluster.uid("web-0"));
    let old_volume = cluster.volume_of("data-web-0").expect("the claim has a volume");
    cluster.ok(&["down"]);
    remove(&cluster, &["s1"]);
    let refused = refused_up(&cluster);
    assert!(refused.contains("all servers have lost their data") && refused.contains("--new-cluster"), "{refused}");

    let data_dir = cluster.data_dir();
    let begin = ["up", "--detach", "--new-cluster", "--data-dir", &data_dir];
    let said = cluster.run(&begin);
    assert!(said.code == Some(0) && said.stderr.contains("the volumes of the former one stay in"), "{said:#?}");
    assert!(cluster.list("sts").is_empty());
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.wait_ready(&["web-0"]);
    let uid = cluster.uid("web-0");
    cluster.wait_written("data-web-0", &uid);
    assert!(cluster.written("data-web-0").iter().all(|line| *line == uid), "the volume was empty");
    assert!(old_volume.join("log").exists(), "the old data is still there");

    cluster.ok(&["down"]);
    let refused = cluster.refused(&begin);
    assert!(refused.contains("needs no new id"), "{refused}");
    cluster.up_again();
}

/// A copy of a cluster's data directory, beside it.
struct CopiedCluster<'a> {
    original: &'a Cluster,
    data_dir: String,
}

impl<'a> CopiedCluster<'a> {
    fn of(original: &'a Cluster) -> Self {
        let data_dir = original.working_dir().join("copy").display().to_string();
        crate::overlays::open_work_directories(original);
        let copied =
            Command::new("cp").args(["-a", &original.data_dir(), &data_dir]).status_in_time().expect("there is cp");
        assert!(copied.success());
        Self { original, data_dir }
    }

    fn run(&self, arguments: &[&str]) -> Said {
        self.original.run(&[&["--cluster", &self.data_dir], arguments].concat())
    }

    fn get(&self, kind: &str, name: &str) -> Option<Value> {
        let said = self.run(&["get", kind, name, "-o", "json"]);
        (said.code == Some(0)).then(|| serde_json::from_str(&said.stdout).expect("JSON on standard output"))
    }

    fn uid(&self, pod: &str) -> Option<String> {
        self.get("pod", pod)?.pointer("/metadata/uid")?.as_str().map(str::to_owned)
    }

    /// The lines in the volume of a claim.
    fn written(&self, claim: &str) -> Vec<String> {
        let claim = self.get("pvc", claim).expect("the claim was copied");
        let volume = claim.pointer("/spec/volumeName").and_then(Value::as_str).expect("it is bound");
        let log: PathBuf = [&self.data_dir, "storage", volume, "data", "log"].iter().collect();
        fs::read_to_string(log).unwrap_or_default().lines().map(str::to_owned).collect()
    }
}

impl Drop for CopiedCluster<'_> {
    /// A test that failed would leave the processes of the copy.
    fn drop(&mut self) {
        if Path::new(&self.data_dir).exists() {
            self.original.run(&["down", "--purge", "--data-dir", &self.data_dir]);
        }
    }
}

#[test]
fn a_copy_at_the_former_path_of_a_running_cluster_does_not_stop_it() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    // A copy of a stopped cluster names no processes, but their command lines have its path.
    cluster.ok(&["down", "--data-dir", &cluster.data_dir()]);
    let copy = CopiedCluster::of(&cluster);
    cluster.up_again();
    let server =
        cluster.description()["processes"]["s1"]["pid"].as_i64().and_then(|pid| i32::try_from(pid).ok()).unwrap();
    let (path, renamed) = (cluster.data_dir(), cluster.working_dir().join("renamed"));
    fs::rename(&path, &renamed).unwrap();
    fs::rename(&copy.data_dir, &path).unwrap();
    let verbs = [
        &["down"][..],
        &["down", "--purge"],
        &["up", "--detach"],
        &["up", "--detach", "--moved"],
        &["up", "--detach", "--new-cluster"],
    ];
    let answers = verbs.map(|verb| cluster.run(&[verb, &["--data-dir", &path]].concat()));
    // Only then can the cluster be removed, if the test fails.
    let moved_back = fs::rename(&path, &copy.data_dir);
    fs::rename(&renamed, &path).unwrap();
    moved_back.unwrap();
    fs::remove_dir_all(&copy.data_dir).unwrap();

    for said in answers {
        assert!(said.code == Some(1) && said.stderr.contains("renamed, whose cluster still runs"), "{said:#?}");
    }
    assert!(procs::is_running(server));
}

#[test]
fn a_copy_is_refused_while_its_original_runs_at_another_path() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    cluster.ok(&["down", "--data-dir", &cluster.data_dir()]);
    let copy = CopiedCluster::of(&cluster);
    let renamed =
        CopiedCluster { original: &cluster, data_dir: cluster.working_dir().join("renamed").display().to_string() };
    fs::rename(cluster.data_dir(), &renamed.data_dir).unwrap();
    cluster.ok(&["up", "--detach", "--data-dir", &renamed.data_dir]);
    for verb in [&["up", "--detach", "--moved"][..], &["down", "--purge"]] {
        let refused = cluster.refused(&[verb, &["--data-dir", &copy.data_dir]].concat());
        assert!(refused.contains("renamed, whose cluster still runs"), "{refused}");
    }
}

#[test]
fn stopping_a_renamed_cluster_spares_the_one_at_its_former_path() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=0"]);
    let renamed =
        CopiedCluster { original: &cluster, data_dir: cluster.working_dir().join("renamed").display().to_string() };
    fs::rename(cluster.data_dir(), &renamed.data_dir).unwrap();
    cluster.up_again();
    assert!(renamed.run(&["fault", "list"]).stderr.contains("was renamed while its cluster ran"));
    cluster.ok(&["down", "--purge", "--data-dir", &renamed.data_dir]);
    assert!(!Path::new(&renamed.data_dir).exists());
    assert_eq!(servers(&cluster), ["s1"]);
}

#[test]
fn a_copy_becomes_a_cluster_of_its_own_beside_the_original() {
    let cluster = Cluster::up_with(&["--nodes=1"]);
    cluster.apply(&cluster.file("web.yaml", &writers(1)));
    cluster.wait_ready(&["web-0"]);
    let (first, process) = (cluster.uid("web-0"), cluster.process_of("web-0"));
    cluster.wait_written("data-web-0", &first);
    cluster.wait_same_digest();

    let copy = CopiedCluster::of(&cluster);
    let refused = cluster.refused(&["up", "--detach", "--data-dir", &copy.data_dir]);
    assert!(refused.contains("is a copy of") && refused.contains("--new-cluster"), "{refused}");
    let said = cluster.run(&["up", "--detach", "--new-cluster", "--data-dir", &copy.data_dir]);
    assert!(said.code == Some(0) && said.stderr.contains("is a cluster of its own now"), "{said:#?}");
    assert_eq!(copy.run(&["member", "list", "-o", "name"]).stdout, "s4\ns5\ns6\n");

    let is_written = || copy.uid("web-0").is_some_and(|uid| uid != first && copy.written("data-web-0").contains(&uid));
    cluster.wait("the pod of the copy writes to its own volume", is_written);
    assert!(copy.written("data-web-0").contains(&first), "its volume has the copied data");
    let uid = copy.uid("web-0").expect("the pod was there");
    assert_ne!(uid, first);
    assert!(!cluster.written("data-web-0").contains(&uid), "it does not write to the volume of the original");

    let said = cluster.run(&["down", "--purge", "--data-dir", &copy.data_dir]);
    assert!(said.code == Some(0) && !Path::new(&copy.data_dir).exists(), "{said:#?}");
    assert_eq!((cluster.uid("web-0"), cluster.process_of("web-0")), (first, process), "the original goes on");
    assert!(procs::is_running(process));
    assert_eq!(servers(&cluster), ["s1", "s2", "s3"]);
}
