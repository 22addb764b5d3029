//! Checks for tests that need more than an ordinary user on a fresh machine.
//!
//! Such a test is marked `#[ignore = "needs …"]`. If it is run without its requirement, it fails and names it.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use time_limit::CommandInTime as _;

/// The Python of the system. Pods of every user can run it, unlike one in a home directory.
pub(crate) const PYTHON: &str = "/usr/bin/python3";

pub(crate) fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

#[track_caller]
pub(crate) fn root() {
    assert!(is_root(), "this test needs root");
}

#[track_caller]
pub(crate) fn python() {
    file(PYTHON);
}

#[track_caller]
pub(crate) fn file(path: &str) {
    assert!(Path::new(path).exists(), "this test needs {path}");
}

/// A program in `PATH`.
#[track_caller]
pub(crate) fn program(name: &str) {
    success_of(&format!("command -v {name}"), &format!("the program {name}"));
}

/// A requirement that a line of the shell checks.
#[track_caller]
pub(crate) fn success_of(line: &str, requirement: &str) {
    let output = Command::new("sh").args(["-c", line]).stdin(Stdio::null()).output_in_time().expect("sh starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "this test needs {requirement}, but `{line}` fails\n{stderr}");
}

/// The program of a release, whose path is in an environment variable.
#[track_caller]
pub(crate) fn released_program(variable: &str) -> PathBuf {
    let path = PathBuf::from(std::env::var_os(variable).unwrap_or_default());
    assert!(path.is_file(), "this test needs {variable} to name a program that tests/released.sh has built");
    path
}
