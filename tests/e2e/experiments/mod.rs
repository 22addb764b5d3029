//! Experiments: faults, scenarios with expectations, their reports, the past, and the live page.

mod accounts;
mod agreement;
mod application;
mod built_in;
mod check;
mod check_operators;
mod confinement;
mod context;
mod disks;
mod events;
mod faults;
mod findings;
mod histories;
mod kept;
mod long;
mod operators;
mod outcomes;
mod page;
mod past;
mod pod_faults;
mod power_loss;
mod releases;
mod results;
mod runs;
mod search;
mod secrecy;
mod sharing;
mod sweeps;
mod switches;
mod verdicts;
mod volume_faults;
mod writers;

use serde_json::Value;
use time_limit::CommandInTime as _;

use crate::harness::{Cluster, Said};
use crate::sets::writers;

/// Runs a command line whose words have no spaces.
#[track_caller]
fn ok(cluster: &Cluster, line: &str) -> String {
    cluster.ok(&line.split(' ').collect::<Vec<_>>())
}

/// A command in a directory without a cluster. Clusters that it makes are in that directory, too. Single quotes join words.
fn command_alone(place: &Cluster, line: &str) -> std::process::Command {
    let parts = line.split('\'').enumerate();
    let words =
        parts.flat_map(|(index, part)| if index % 2 == 0 { part.split_whitespace().collect() } else { vec![part] });
    let mut command = place.command(&words.collect::<Vec<_>>());
    command.env_remove("HOLDFAST_CLUSTER").env("TMPDIR", place.working_dir());
    command
}

fn alone(place: &Cluster, line: &str) -> Said {
    let said = command_alone(place, line).output_in_time().expect("the binary starts").into();
    agreement::assert_outputs_agree(place, line, &said);
    said
}

/// The names in the directory of a test, in order.
fn names_in(place: &Cluster) -> Vec<String> {
    let entries = std::fs::read_dir(place.working_dir()).expect("it is there").flatten();
    let mut names: Vec<_> = entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    names.sort();
    names
}

fn read(place: &Cluster, file: &str) -> String {
    std::fs::read_to_string(place.working_dir().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

/// The `result.json` of a run in the usual directory.
fn result(place: &Cluster, run: &str) -> Value {
    serde_json::from_str(&read(place, &format!("holdfast-runs/{run}/result.json"))).expect("it is JSON")
}

/// The exit code that belongs to the `result.json` of a run.
fn exit_code_of_run(result: &Value) -> i32 {
    match result["conclusion"].as_str().expect("a result has a conclusion") {
        "passed" => 0,
        "undecided" => 3,
        _ => 1,
    }
}

/// Applies the example `ledger`.
fn apply_ledger(cluster: &Cluster) {
    cluster.apply(&cluster.file("ledger.yaml", &ok(cluster, "example ledger")));
    cluster.wait_ready(&["ledger-0", "ledger-1", "ledger-2"]);
}

/// Applies the set `web`, whose pods do nothing and have a volume of this class, and waits until they are ready.
fn apply_idle_web(cluster: &Cluster, replicas: u32, class: &str) {
    let set = writers(replicas)
        .replace("while true; do echo $POD_UID >> $HOLDFAST_MOUNT_DATA/log; sleep 0.1; done", "exec sleep 100000")
        .replace("storage: 16Mi", &format!("storage: 16Mi\n      storageClassName: {class}"));
    cluster.apply(&cluster.file("web.yaml", &set));
    (0..replicas).for_each(|ordinal| cluster.wait_ready(&[&format!("web-{ordinal}")]));
}

/// Runs a line of the shell in the volume of such a pod.
fn in_volume(cluster: &Cluster, pod: &str, line: &str) -> Said {
    cluster.run(&["exec", pod, "--", "sh", "-c", &format!("cd $HOLDFAST_MOUNT_DATA && {line}")])
}

/// The same for a line that must succeed. Returns its output.
#[track_caller]
fn ok_in_volume(cluster: &Cluster, pod: &str, line: &str) -> String {
    let said = in_volume(cluster, pod, line);
    assert_eq!(said.code, Some(0), "{line}: {said:#?}");
    said.stdout
}

/// The texts of the active faults.
fn active_faults(cluster: &Cluster) -> Vec<String> {
    let faults: Vec<Value> = serde_json::from_str(&ok(cluster, "fault list -o json")).expect("it is a list");
    faults.iter().map(|fault| fault["text"].as_str().expect("a fault has a text").to_owned()).collect()
}
