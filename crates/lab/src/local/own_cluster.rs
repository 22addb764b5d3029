//! The cluster that is made for one run, and removed afterwards.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use cli::commands::up;
use client::{Client, ClusterAddress};
use console::error::CliError;
use console::print;
use local_cluster::UpOptions;
use scenario::Scenario;
use scenario::confinement::Confinement;
use serde::{Deserialize, Serialize};
use tokio::process::{Child, Command};

/// How often the removal of a cluster is tried. Beside other clusters, its mounts can be busy for a moment.
const REMOVALS_MAX: u32 = 5;
const REMOVAL_PAUSE: Duration = Duration::from_secs(1);
/// Waits for the end of its input, and removes the cluster in `$1` with the program `$0`. That may be just starting,
/// or have been killed before it had described itself. `rm` must not enter a mount.
const GUARD: &str = r#"read -r _; for _ in 1 2 3; do "$0" down --purge --data-dir "$1" && exit; sleep 3; done; [ -e "$1/cluster.json" ] || grep -qF "${1##*/}" /proc/self/mountinfo || rm -rf "$1""#;

/// A cluster that could not be removed.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LeftBehind {
    dir: PathBuf,
    reason: String,
}

impl LeftBehind {
    pub(crate) fn warn(&self) {
        print::note(format!("warning: the cluster in {} could not be removed: {}", self.dir.display(), self.reason));
        print::command(format!("hint: holdfast down --purge --data-dir {}", local_cluster::shell_word(&self.dir)));
    }
}

#[derive(Debug)]
pub(super) struct OwnCluster {
    dir: PathBuf,
    allows_privileged: bool,
    /// Whether the volumes of the class `fuse` record their changes from the start.
    pub(super) records_volumes: bool,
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
        Ok(Self { dir, allows_privileged, records_volumes: false, guard })
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) async fn start(&self, scenario: &Scenario, confinement: Option<&Confinement>) -> Result<(), CliError> {
        let (servers, agents) = (scenario.servers, scenario.nodes);
        print::note(format!("starting a cluster for this run (servers: {servers}, nodes: {agents})"));
        let given = scenario.own_cluster.as_ref().expect("invariant: only such a scenario gets a cluster");
        let mut options = UpOptions {
            servers: Some(servers),
            agents: Some(agents),
            allows_privileged: self.allows_privileged,
            ..given.up.options(&self.dir)
        };
        if !scenario.needs.is_empty() && !given.pulls() {
            options.nodes.has_host_programs.get_or_insert(true);
        }
        if let Some(confinement) = confinement {
            options = confinement.restrict(options);
        }
        let started = local_cluster::up_detached(options, |_| (), up::READY_MS_MAX).await;
        let status = started.map_err(CliError::from).map_err(|mut error| {
            // The directory is removed, and the kept run has its logs.
            error.hint.take_if(|hint| hint.contains(&*self.dir.to_string_lossy()));
            if confinement.is_some() {
                error.hint = Some(
                    "a confined run needs user namespaces or root, for sandboxes and the networks of pods".to_owned(),
                );
            }
            error
        })?;
        if self.records_volumes {
            let record = || disk_fs::record_volumes(&local_cluster::Layout::open(&self.dir)?.storage());
            record().map_err(|error| CliError::refused(format!("beginning to record the volumes: {error}")))?;
        }
        let client = Client::new(&ClusterAddress::Directory(self.dir.clone()));
        let nodes = up::create_classes(&client, given.up.storage_class).await?;
        up::describe_runtime(&nodes, status.network_note.as_deref()).iter().for_each(print::note);
        Ok(())
    }

    pub(super) async fn remove(mut self) -> Result<(), LeftBehind> {
        let mut outcome = self.try_to_remove().await;
        for _ in 1..REMOVALS_MAX {
            if outcome.is_err() {
                tokio::time::sleep(REMOVAL_PAUSE).await;
                outcome = self.try_to_remove().await;
            }
        }
        if let Err(error) = self.guard.kill().await {
            print::note(format!("warning: ending the guard of the cluster: {error}"));
        }
        outcome.map_err(|error| LeftBehind { dir: self.dir, reason: error.to_string() })
    }

    async fn try_to_remove(&self) -> Result<(), CliError> {
        if self.dir.join(api::cluster_file::NAME).exists() {
            cli::commands::down::purge(&self.dir).await?;
        }
        // `down` leaves files that are not the cluster's, but the whole directory belongs to this run.
        container_runtime::files::remove_tree(&self.dir).map_err(|error| CliError::refused(error.to_string()))
    }
}
