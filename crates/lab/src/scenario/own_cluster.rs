//! The cluster that is made for one run, and removed afterwards.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use clap::Parser;
use cli::commands::up::{self, Up};
use client::{Client, ClusterAddress};
use console::error::CliError;
use console::print;
use local_cluster::UpOptions;
use serde_json::Value;
use tokio::process::{Child, Command};

use super::Scenario;
use super::command::reason;

/// Options of `up` that a run sets itself, or has another field for.
const RESERVED: [&str; 5] = ["agents", "data-dir", "detach", "filename", "new-cluster"];

/// Begins the warning about a cluster that could not be removed. A hint follows it.
pub(crate) const LEFT_BEHIND: &str = "warning: the cluster in";
/// How often the removal of a cluster is tried. Beside other clusters, its mounts can be busy for a moment.
const REMOVALS_MAX: u32 = 5;
const REMOVAL_PAUSE: Duration = Duration::from_secs(1);
/// Waits for the end of its input, and removes the cluster in `$1` with the program `$0`. That may be just starting,
/// or have been killed before it had described itself. `rm` must not enter a mount.
const GUARD: &str = r#"read -r _; for _ in 1 2 3; do "$0" down --purge --data-dir "$1" && exit; sleep 3; done; [ -e "$1/cluster.json" ] || grep -qF "${1##*/}" /proc/self/mountinfo || rm -rf "$1""#;

/// The field `cluster` of a scenario.
#[derive(Debug, Parser)]
#[command(no_binary_name = true, disable_help_flag = true)]
pub(crate) struct OwnOptions {
    #[arg(long)]
    nodes: Option<u64>,
    #[command(flatten)]
    up: Up,
    /// The fields that are not about its size.
    #[arg(skip)]
    pub(crate) others: Vec<String>,
    /// The file of `images`, as the scenario names it.
    #[arg(skip)]
    pub(super) catalogue: Option<String>,
}

impl OwnOptions {
    /// The fields are the flags of `up`. A file is relative to `dir`.
    pub(super) fn read(
        given: BTreeMap<String, Value>,
        fill: impl Fn(Value) -> Value,
        dir: &Path,
    ) -> Result<Self, String> {
        let mut words = Vec::new();
        for (name, value) in &given {
            if RESERVED.contains(&name.as_str()) {
                return Err(format!("{name}: the run decides this; `nodes` and `apply` name its agents and manifests"));
            }
            let value = fill(value.clone());
            for value in value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice) {
                words.extend(match value {
                    Value::Null | Value::Bool(false) => None,
                    Value::Bool(true) => Some(format!("--{name}")),
                    Value::String(file) if name == "images" || name == "ceph" => {
                        Some(format!("--{name}={}", dir.join(file).display()))
                    }
                    Value::String(text) => Some(format!("--{name}={text}")),
                    other => Some(format!("--{name}={other}")),
                });
            }
        }
        let catalogue = given.get("images").and_then(|file| fill(file.clone()).as_str().map(str::to_owned));
        let others = given.into_keys().filter(|name| !["servers", "nodes"].contains(&name.as_str())).collect();
        Ok(Self { others, catalogue, ..Self::try_parse_from(words).map_err(|error| reason(&error))? })
    }

    pub(super) fn pulls(&self) -> bool {
        self.up.options(Path::new("")).nodes.pulls == Some(true)
    }

    /// Whether the scenario asks for privileged pods. Only the person who runs it can allow them.
    pub(super) fn needs_privileged(&self) -> bool {
        self.up.privileged.allow_privileged
    }

    /// Its servers and nodes.
    pub(super) fn size(&self) -> (Option<u64>, Option<u64>) {
        (self.up.options(Path::new("")).servers, self.nodes)
    }
}

#[derive(Debug)]
pub(super) struct OwnCluster {
    dir: PathBuf,
    allows_privileged: bool,
    /// Removes the cluster if this process ends without having done that, for example because it is killed.
    guard: Child,
}

impl OwnCluster {
    /// Takes a directory that no other user can have prepared.
    pub(super) fn reserve(allows_privileged: bool) -> Result<Self, CliError> {
        let name = client::new_request_id()?;
        let dir = std::env::temp_dir().join(format!("holdfast-run-{}", &name[name.len().saturating_sub(12)..]));
        std::fs::create_dir(&dir).map_err(|error| CliError::refused(format!("creating {}: {error}", dir.display())))?;
        let start_guard = || {
            let mut shell = Command::new("/bin/sh");
            shell.args(["-c", GUARD]).arg(std::env::current_exe()?).arg(&dir).process_group(0);
            shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()
        };
        let guard = start_guard().map_err(|error| CliError::refused(format!("starting /bin/sh: {error}")))?;
        Ok(Self { dir, allows_privileged, guard })
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) async fn start(&self, scenario: &Scenario) -> Result<(), CliError> {
        let (servers, agents) = (scenario.servers, scenario.nodes);
        print::note(format!("starting a cluster for this run (servers: {servers}, nodes: {agents})"));
        let given = scenario.own_cluster.as_ref().expect("invariant: only such a scenario gets a cluster");
        let options = UpOptions {
            servers: Some(servers),
            agents: Some(agents),
            allows_privileged: self.allows_privileged,
            ..given.up.options(&self.dir)
        };
        let started = local_cluster::up_detached(options, |_| (), up::READY_MS_MAX).await;
        let status = started.map_err(CliError::from).map_err(|mut error| {
            // The directory is removed, and the kept run has its logs.
            error.hint.take_if(|hint| hint.contains(&*self.dir.to_string_lossy()));
            error
        })?;
        status.network_note.iter().for_each(print::note);
        up::create_classes(&Client::new(&ClusterAddress::Directory(self.dir.clone()))).await.map(drop)
    }

    pub(super) async fn remove(mut self) {
        let mut outcome = self.try_to_remove().await;
        for _ in 1..REMOVALS_MAX {
            if outcome.is_err() {
                tokio::time::sleep(REMOVAL_PAUSE).await;
                outcome = self.try_to_remove().await;
            }
        }
        if let Err(error) = outcome {
            let dir = self.dir.display();
            print::note(format!("{LEFT_BEHIND} {dir} could not be removed: {error:#}"));
            print::note(format!("hint: holdfast down --purge --data-dir {dir}"));
        }
        if let Err(error) = self.guard.kill().await {
            print::note(format!("warning: ending the guard of the cluster: {error}"));
        }
    }

    async fn try_to_remove(&self) -> Result<(), CliError> {
        if self.dir.join(api::cluster_file::NAME).exists() {
            cli::commands::down::purge(&self.dir).await?;
        }
        // `down` leaves files that are not the cluster's, but the whole directory belongs to this run.
        container_runtime::files::remove_tree(&self.dir).map_err(|error| CliError::refused(error.to_string()))
    }
}
