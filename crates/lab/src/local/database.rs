//! The hidden verb that is a ready-made client, and its settings in a pod.
//!
//! The client enters only the network of its container, and uses the same line protocol as a user's long-running client. It is
//! a separate process, because only a single-threaded process can enter a user namespace. It reads its settings from standard
//! input, so no password is in a command line.

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use console::error::CliError;
use console::print;
use container_runtime::container_dir::RunFile;
use db_clients::Settings;

/// The hidden verb that is one ready-made client.
pub const VERB: &str = "database-client";

/// Answers lines of JSON until standard input ends.
pub fn run(_arguments: Vec<OsString>) -> ExitCode {
    let Err(error) = db_clients::run() else { return ExitCode::SUCCESS };
    print::error(&CliError::refused(error.to_string()));
    ExitCode::FAILURE
}

/// The settings with the addresses and the files for names that a container has.
pub(super) fn settings_in(container_dir: &Path, shared: &Settings) -> anyhow::Result<Settings> {
    let run = RunFile::read(container_dir)?.context("the container has ended")?;
    let on_machine = |path: &Path| -> PathBuf {
        run.sandbox.as_ref().and_then(|sandbox| sandbox.shared_files.get(path)).map_or(path, PathBuf::as_path).into()
    };
    // Without a network of its own, the loopback of a pod is that of the machine, where the user may have a real database.
    let loopback = run.has_own_network.then_some(IpAddr::from(Ipv4Addr::LOCALHOST));
    let own = run.variable("POD_IP").and_then(|address| address.parse::<IpAddr>().ok());
    Ok(Settings {
        localhost: loopback.into_iter().chain(own).collect(),
        hosts: on_machine(&shared.hosts),
        resolv_conf: on_machine(&shared.resolv_conf),
        ..shared.clone()
    })
}
