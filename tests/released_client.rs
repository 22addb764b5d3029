//! The Rust programs of the released versions compile with the present `holdfast-client`, and run against the present program.
//!
//! This is a test target of its own, because these programs change the state of their process.

extern crate client as holdfast_client;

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
    let holdfast = env!("CARGO_BIN_EXE_holdfast");
    of_0d91da64::run(holdfast).expect("the program of 0d91da64 succeeds");
    of_fb7d8bb3::run();
    of_7922c12::run(holdfast).expect("the program of 7922c12 succeeds");
    of_02f4c64::run(holdfast).expect("the program of 02f4c64 succeeds");
    // This one runs last, because it sets the working directory and the token of the process.
    of_74d3860::run(holdfast).expect("the program of 74d3860 succeeds");
}
