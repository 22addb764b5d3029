//! The Rust programs of the released versions compile with the present `holdfast-client`, and run against the present program.
//!
//! This is a test target of its own, because these programs change the state of their process.

extern crate client as holdfast_client;

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

#[path = "released/02f4c64/client.rs"]
#[allow(deprecated, clippy::all, reason = "the file stays as it is under later lints")]
mod of_02f4c64;
#[path = "released/0d91da64/client.rs"]
#[allow(deprecated, clippy::all, reason = "the file stays as it is under later lints")]
mod of_0d91da64;
#[path = "released/74d3860/client.rs"]
#[allow(deprecated, clippy::all, reason = "the file stays as it is under later lints")]
mod of_74d3860;
#[path = "released/7922c12/client.rs"]
#[allow(deprecated, clippy::all, reason = "the file stays as it is under later lints")]
mod of_7922c12;
#[path = "released/fb7d8bb3/client.rs"]
#[allow(deprecated, clippy::all, reason = "the file stays as it is under later lints")]
mod of_fb7d8bb3;

#[test]
fn the_rust_programs_of_the_releases_run_unchanged() {
    // They deploy made-up tags of busybox, and give `up` no flag for that.
    let dir = tempfile::tempdir().expect("a temporary directory");
    let wrapper = dir.path().join("holdfast");
    let script = format!("#!/bin/sh\nHOLDFAST_HOST_PROGRAMS=true exec '{}' \"$@\"\n", env!("CARGO_BIN_EXE_holdfast"));
    fs::write(&wrapper, script).expect("the directory is ours");
    fs::set_permissions(&wrapper, Permissions::from_mode(0o755)).expect("the file is ours");
    let holdfast = wrapper.to_str().expect("the path is text");
    of_0d91da64::run(holdfast).expect("the program of 0d91da64 succeeds");
    of_fb7d8bb3::run();
    of_7922c12::run(holdfast).expect("the program of 7922c12 succeeds");
    of_02f4c64::run(holdfast).expect("the program of 02f4c64 succeeds");
    // This one runs last, because it sets the working directory and the token of the process.
    of_74d3860::run(holdfast).expect("the program of 74d3860 succeeds");
}
