//! Clients in other languages, from the published .proto files.

use crate::harness::{Cluster, SMALL};
use crate::needs;
use std::process::Command;
use time_limit::CommandInTime as _;

/// The directory with all sources.
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// A program in Python with the published .proto files.
fn python(script: &str) -> Command {
    needs::success_of("python3 -c 'import grpc, grpc_tools'", "python3 with grpcio and grpcio-tools");
    let mut command = Command::new("python3");
    command.arg(format!("{ROOT}/tests/clients/{script}")).arg(format!("{ROOT}/proto"));
    command
}

#[track_caller]
fn run(command: &mut Command) {
    let output = command.output_in_time().expect("python3 starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
#[ignore = "needs python3 with grpcio and grpcio-tools"]
fn a_python_client_scales_updates_and_watches() {
    let mut client = python("scale_and_watch.py");
    let cluster = Cluster::up();
    run(client.arg(cluster.address("s1")));
}

#[test]
#[ignore = "needs python3 with grpcio and grpcio-tools"]
fn a_python_client_elsewhere_checks_the_server_and_sends_its_token() {
    let mut client = python("with_token.py");
    let cluster = Cluster::up_with(&SMALL);
    let certificate = cluster.file("ca.pem", &cluster.ok(&["token", "ca"]));
    let token = cluster.ok(&["token", "create", "grafana"]);
    run(client.arg(cluster.address("s1")).arg(certificate).env("HOLDFAST_TOKEN", token.trim()));
}
