//! The cluster that is made for one run, and removed afterwards.

use std::path::{Path, PathBuf};

use cli::commands::up;
use cli::error::CliError;
use cli::output::print;
use client::{Client, ClusterAddress};
use local_cluster::UpOptions;

use super::Scenario;

#[derive(Debug)]
pub(super) struct OwnCluster {
    dir: PathBuf,
}

impl OwnCluster {
    /// Takes a directory that no other user can have prepared.
    pub(super) fn reserve() -> Result<Self, CliError> {
        let name = client::new_request_id()?;
        let dir = std::env::temp_dir().join(format!("holdfast-run-{}", &name[name.len().saturating_sub(12)..]));
        std::fs::create_dir(&dir).map_err(|error| CliError::refused(format!("creating {}: {error}", dir.display())))?;
        Ok(Self { dir })
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) async fn start(&self, scenario: &Scenario) -> Result<(), CliError> {
        let (servers, agents) = (scenario.servers, scenario.nodes);
        print::note(format!("starting a cluster for this run, with {servers} servers and {agents} nodes"));
        let options = UpOptions {
            data_dir: self.dir.clone(),
            servers: Some(servers),
            agents: Some(agents),
            ..UpOptions::default()
        };
        let status = local_cluster::up_detached(options, |_| (), up::READY_MS_MAX).await?;
        status.network_note.iter().for_each(print::note);
        up::create_classes(&Client::new(&ClusterAddress::Directory(self.dir.clone()))).await.map(drop)
    }

    pub(super) async fn remove(self) {
        let outcome = match self.dir.join(api::cluster_file::NAME).exists() {
            true => local_cluster::down(&self.dir, true).await.map(drop),
            false => std::fs::remove_dir_all(&self.dir).map_err(Into::into),
        };
        if let Err(error) = outcome {
            print::note(format!("warning: the cluster in {} could not be removed: {error:#}", self.dir.display()));
        }
    }
}
