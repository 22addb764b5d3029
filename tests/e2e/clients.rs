//! Clients in other languages, from the published .proto files.

#![allow(clippy::print_stdout, reason = "a test that leaves something out says so")]

use crate::harness::{Cluster, SMALL};
use std::process::Command;

/// The directory with all sources.
const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

/// A program in Python with the published .proto files. `None` if this machine has no gRPC for Python.
fn python(script: &str) -> Option<Command> {
    let has_grpc = Command::new("python3").args(["-c", "import grpc, grpc_tools"]).output();
    if !has_grpc.is_ok_and(|output| output.status.success()) {
        println!("skipped: python3 with grpcio and grpcio-tools is not installed here");
        return None;
    }
    let mut command = Command::new("python3");
    command.arg(format!("{ROOT}/tests/clients/{script}")).arg(format!("{ROOT}/proto"));
    Some(command)
}

#[track_caller]
fn run(command: &mut Command) {
    let output = command.output().expect("python3 starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn a_python_client_scales_updates_and_watches() {
    let Some(mut client) = python("scale_and_watch.py") else { return };
    let cluster = Cluster::up();
    run(client.arg(cluster.address("s1")));
}

#[test]
fn a_python_client_elsewhere_checks_the_server_and_sends_its_token() {
    let Some(mut client) = python("with_token.py") else { return };
    let cluster = Cluster::up_with(&SMALL);
    let certificate = cluster.file("ca.pem", &cluster.ok(&["token", "ca"]));
    let token = cluster.ok(&["token", "create", "grafana"]);
    run(client.arg(cluster.address("s1")).arg(certificate).env("HOLDFAST_TOKEN", token.trim()));
}
