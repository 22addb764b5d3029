//! Experiments: faults, scenarios with expectations, their reports, the past, and the live page.

mod built_in;
mod faults;
mod page;
mod past;
mod runs;

use serde_json::Value;

use crate::harness::{Cluster, Said};

/// Runs a command line whose words have no spaces.
#[track_caller]
fn ok(cluster: &Cluster, line: &str) -> String {
    cluster.ok(&line.split(' ').collect::<Vec<_>>())
}

/// The same in a directory without a cluster. Clusters that it makes are in that directory, too.
fn alone(place: &Cluster, line: &str) -> Said {
    let mut command = place.command(&line.split(' ').collect::<Vec<_>>());
    command.env_remove("HOLDFAST_CLUSTER").env("TMPDIR", place.working_dir());
    command.output().expect("the binary starts").into()
}

fn read(place: &Cluster, file: &str) -> String {
    std::fs::read_to_string(place.working_dir().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

/// The `result.json` of a run in the usual directory.
fn result(place: &Cluster, run: &str) -> Value {
    serde_json::from_str(&read(place, &format!("holdfast-runs/{run}/result.json"))).expect("it is JSON")
}

/// Applies the example `ledger`.
fn apply_ledger(cluster: &Cluster) {
    cluster.apply(&cluster.file("ledger.yaml", &ok(cluster, "example ledger")));
    cluster.wait_ready(&["ledger-0", "ledger-1", "ledger-2"]);
}
