//! The objects that kubectl has written with commit 02f4c64 keep their form and their effect, and the client histories of its kept run
//! keep their verdicts.

use std::fs;
use std::path::PathBuf;
use time_limit::CommandInTime as _;

use super::{
    differences_of, has_every_file, has_every_kubernetes_object, has_every_object, recorded, release, restore, unpack,
    unpacked, values,
};
use crate::harness::{Cluster, Said};
use crate::kubernetes::Kubectl;
use crate::needs;
use crate::other_kinds::{ok, run, shows};

fn fixture() -> PathBuf {
    release("02f4c64")
}

#[track_caller]
fn objects_keep_their_form_and_their_effect(cluster: &Cluster) {
    has_every_kubernetes_object(cluster, &recorded(&fixture(), "kubernetes.json"));

    let note = ["exec", "-n", "shop", "deploy/till", "--", "sh", "-c", "cat $HOLDFAST_MOUNT_DATA/note"];
    cluster.wait("the deployment has its volume", || cluster.run(&note).stdout == "till\n");
    let too_large = ["patch", "-n", "shop", "widget/first", "--type=merge", "-p", r#"{"spec": {"size": 10}}"#];
    assert!(cluster.refused(&too_large).contains("spec.size"));
    ok(cluster, r#"patch -n shop job/later -p {"spec":{"suspend":false}}"#);
    ok(cluster, "wait -n shop --for=condition=Complete job/later --timeout=60s");
}

#[test]
fn objects_of_kubectl_keep_their_form_and_their_effect() {
    let (_lock, cluster) = unpacked(&fixture());
    cluster.up_again();
    objects_keep_their_form_and_their_effect(&cluster);
}

#[test]
#[ignore = "needs kubectl"]
fn the_token_of_an_account_keeps_the_rights_of_its_roles() {
    let (_lock, cluster) = unpacked(&fixture());
    cluster.up_again();
    let token = fs::read_to_string(fixture().join("account.token")).expect("the token is beside the data");
    let as_clerk = |line: &str| Kubectl::newest(&cluster).ok(&format!("--token={} {line}", token.trim()));
    assert!(as_clerk("auth whoami").contains("system:serviceaccount:shop:clerk"));
    as_clerk("get -n shop pods");
    as_clerk("get -n shop widget/first");
    let rights = as_clerk("auth can-i --list -n default");
    assert!(rights.contains("widgets") && !rights.contains("pods"), "{rights}");
}

#[test]
fn a_backup_is_restored() {
    let (_lock, cluster) = unpacked(&fixture());
    restore(&cluster, &fixture());
    has_every_object(&cluster, &fixture());
    objects_keep_their_form_and_their_effect(&cluster);
    has_every_file(&cluster, &fixture());
}

#[test]
fn a_kept_run_is_read_and_its_histories_are_judged() {
    let place = Cluster::prepared(&[]);
    unpack(&fixture().join("run.tar.gz"), &place.working_dir().join("run"), &[]);
    for record in recorded(&fixture(), "run.json") {
        let line = record["line"].as_str().expect("a command line");
        assert_eq!(differences_of(line, &record["output"], &values(&ok(&place, line)).into()), [""; 0]);
    }
    for verdict in ["✓ The pod is held.", "no violation"] {
        shows(&place, "experiment judge --run run", verdict);
    }
    for (load, model) in [("values", "set"), ("keys", "register")] {
        ok(&place, &format!("experiment judge --history run/data/history-{load}.jsonl --model {model}"));
    }

    // The verdict comes from the history: without its first write, the reads have a value that nobody added.
    let path = place.working_dir().join("run/data/history-values.jsonl");
    let mut lines = values(&fs::read_to_string(&path).expect("the run has the history"));
    lines.retain(|line| line["f"] != "add" || line["value"] != 1);
    fs::write(path, lines.iter().map(|line| format!("{line}\n")).collect::<Vec<_>>().concat())
        .expect("the history can be written");
    let said = run(&place, "experiment judge --run run");
    assert_eq!(said.code, Some(1), "{said:#?}");
}

#[test]
#[ignore = "needs kubectl"]
fn the_scenario_passes_on_a_cluster() {
    needs::program("kubectl");
    let place = Cluster::prepared(&[]);
    let mut command = place.command(&["experiment", "run", &fixture().join("scenario.yaml").display().to_string()]);
    let said = Said::from(command.env_remove("HOLDFAST_CLUSTER").output_in_time().expect("the binary starts"));
    assert!(said.code == Some(0) && said.stdout.contains("✓ The pod is held."), "{said:#?}");
}
