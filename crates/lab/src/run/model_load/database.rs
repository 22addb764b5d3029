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
use api::v1;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use client::Client;
use console::error::CliError;
use console::{duration, print};
use container_runtime::container_dir::RunFile;
use db_clients::Settings;

use crate::run::containers::Container;
use crate::scenario::Load;
use crate::scenario::database::{Database, SecretKey};

/// The hidden verb that is one ready-made client.
pub const VERB: &str = "database-client";
/// So much of a load's name is in that of its table. PostgreSQL cuts names off at 63 bytes.
const NAME_CHARS_MAX: usize = 30;

/// Answers lines of JSON until standard input ends.
pub fn run(_arguments: Vec<OsString>) -> ExitCode {
    let Err(error) = db_clients::run() else { return ExitCode::SUCCESS };
    print::error(&CliError::refused(error.to_string()));
    ExitCode::FAILURE
}

impl Database {
    /// The settings that all clients of one run share. [`settings_in`] completes them.
    pub(super) fn settings(&self, load: &Load, password: Option<String>) -> Settings {
        let name: String = load.name.replace(['-', '.'], "_").chars().take(NAME_CHARS_MAX).collect();
        Settings {
            target: self.target.clone(),
            password,
            certificate: None,
            data: self.data,
            isolation: self.isolation,
            before: self.before.clone(),
            table: format!("holdfast_{name}_{}", duration::now_ms()),
            localhost: Vec::new(),
            hosts: "/etc/hosts".into(),
            resolv_conf: "/etc/resolv.conf".into(),
            // An operation without a connection has certainly failed, if the client can say so in time.
            connect_timeout_ms: load.timeout_ms / 2,
            reconnects: false,
        }
    }
}

impl SecretKey {
    pub(super) async fn value(&self, client: &Client, namespace: &str) -> anyhow::Result<String> {
        let Self { secret, key } = self;
        let found: v1::Secret = client.get(namespace, secret).await?;
        let encoded = found.data.get(key).with_context(|| format!("the Secret {secret} has no key {key:?}"))?;
        String::from_utf8(BASE64_STANDARD.decode(encoded)?).context("it is not text")
    }
}

/// The settings with the addresses and the files for names that a container has.
pub(super) fn settings_in(container: &Container, shared: &Settings) -> anyhow::Result<Settings> {
    let run = RunFile::read(&container.dir)?.context("the container has ended")?;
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
