//! A cluster in the checkout of a project, beside git, Helm, manifests and other clusters.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use time_limit::CommandInTime as _;

use crate::harness::{Cluster, SMALL, Said};
use crate::pod_networks::outside::on_machine;
use crate::sandbox::NOBODY;
use crate::sets::set;

#[test]
fn git_helm_and_apply_are_kept_out_of_the_data_directory() {
    let cluster = Cluster::prepared(&SMALL);
    let chart = cluster.file("Chart.yaml", "");
    let said = cluster.try_up();
    assert!(said.code == Some(0) && said.stderr.contains("add the line .holdfast/ to"), "{said:#?}");
    assert!(fs::read_to_string(cluster.path(".gitignore")).unwrap().ends_with("\n*\n"));

    fs::remove_file(chart).unwrap();
    cluster.file("map.yaml", "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}");
    assert_eq!(cluster.ok(&["apply", "-R", "-f", "."]), "configmap/a created\n");
}

#[test]
fn a_directory_with_files_of_the_user_is_not_hidden_from_git() {
    let cluster = Cluster::prepared(&SMALL);
    fs::create_dir(cluster.data_dir()).unwrap();
    fs::write(cluster.path("notes"), "").unwrap();
    cluster.up_again();
    assert!(!cluster.path(".gitignore").exists());
}

#[test]
fn up_and_purge_leave_a_directory_with_the_data_of_others_as_it_is() {
    let cluster = Cluster::up_with(&["--servers=1", "--nodes=1"]);
    cluster.ok(&["backup", "save", "saved.backup"]);
    cluster.ok(&["down"]);
    for dir in ["restored", "above/s1"] {
        cluster.ok(&["backup", "restore", "saved.backup", "--data-dir", dir]);
    }
    let top = cluster.working_dir();
    for file in ["keys/authority.pem", "notes/n2/todo", "pictures/used-images/one", ".holdfast/n2/todo"] {
        fs::create_dir_all(top.join(file).parent().unwrap()).and_then(|()| fs::write(top.join(file), "mine")).unwrap();
    }
    let names =
        |dir: &str| BTreeSet::from_iter(fs::read_dir(top.join(dir)).unwrap().map(|entry| entry.unwrap().path()));
    for dir in ["restored", "above", ".holdfast/s1", ".holdfast/n1", "keys", "notes", "pictures"] {
        let before = names(dir);
        assert!(cluster.refused(&["up", "--detach", "--data-dir", dir]).contains("choose another"), "{dir}");
        assert!(cluster.refused(&["down", "--purge", "--data-dir", dir]).contains("no cluster found"), "{dir}");
        assert_eq!(names(dir), before);
    }
    assert!(cluster.refused(&["up", "--detach", "--nodes=2"]).contains("n2 does not belong to a cluster"));

    // An earlier release started a cluster among the files of a server.
    for path in names("restored") {
        fs::rename(&path, cluster.path("").join(path.file_name().unwrap())).unwrap();
    }
    cluster.ok(&["down", "--purge"]);
    assert!(cluster.path("authority.pem").exists() && !cluster.path("cluster.json").exists());
    fs::remove_dir_all(cluster.data_dir()).unwrap();
}

#[test]
fn a_fault_says_if_kubectl_shows_another_cluster() {
    let cluster = Cluster::up_with(&SMALL);
    let other = cluster.working_dir().join("other");
    fs::create_dir(&other).and_then(|()| fs::write(other.join("cluster.json"), "")).unwrap();
    for (dir, has_note) in [(other, true), (cluster.path(""), false)] {
        let mut fault = cluster.command(&["fault", "reset", "n1"]);
        let said = Said::from(fault.env("KUBECONFIG", dir.join("kubeconfig")).output_in_time().unwrap());
        assert!(
            said.code == Some(0) && said.stderr.contains("KUBECONFIG names the cluster in") == has_note,
            "{said:#?}"
        );
    }
}

#[test]
#[ignore = "needs root, user namespaces, newuidmap, ip and python3"]
fn what_rm_leaves_of_a_cluster_is_purged() {
    const POD: &str = "      securityContext: {runAsUser: 999, fsGroup: 999}
      containers:
      - name: main
        image: busybox
        command: [sh, -c, 'mkdir -m 700 /data/base; touch /data/base/1; exec sleep 1000']
        readinessProbe: {exec: {command: [ls, /data/base/1]}, periodSeconds: 1, timeoutSeconds: 20}
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 16Mi}}}";
    on_machine(&SMALL, |cluster| {
        cluster.apply(&cluster.file("set.yaml", &set("db", 1, POD)));
        cluster.wait_ready(&["db-0"]);
        let dir = cluster.data_dir();
        cluster.ok(&["down"]);
        assert!(
            !Command::new("rm").args(["-rf", &dir]).uid(NOBODY).gid(NOBODY).output_in_time().unwrap().status.success()
        );

        let said = cluster.try_up();
        assert!(said.code == Some(1) && said.stderr.contains("holdfast down --purge"), "{said:#?}");
        // With a file of the user, the directory is not known to be a cluster's.
        let volume = fs::read_dir(cluster.path("storage")).unwrap().next().unwrap().unwrap().path();
        for notes in [cluster.path("notes"), cluster.path("storage/notes"), volume.join("data/notes")] {
            fs::write(&notes, "").unwrap();
            assert!(cluster.refused(&["down", "--purge"]).contains("no cluster found"));
            fs::remove_file(notes).unwrap();
        }
        cluster.ok(&["down", "--purge"]);
        assert!(!cluster.path("").exists());
        cluster.up_again();
    });
}
