//! The Rust program of a released version compiles with the present `holdfast-client`, and runs against the present program.
//!
//! This is a test target of its own, because that program changes the working directory and the token of its process.

extern crate client as holdfast_client;

#[path = "released/74d3860/client.rs"]
#[allow(deprecated, clippy::all, reason = "the file stays as it is under later lints")]
mod of_74d3860;

#[test]
fn a_rust_program_of_74d3860_runs_unchanged() {
    of_74d3860::run(env!("CARGO_BIN_EXE_holdfast")).expect("the program succeeds");
}
