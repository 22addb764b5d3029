//! The cluster that a live page was opened for. Another one may take its directory or its addresses.

use std::path::{Path, PathBuf};

use client::{Client, ClusterAddress, objects};
use console::error::CliError;
use local_cluster::{ClusterFile, Control, Layout};

/// How long a button waits for servers that a fault has stopped.
const STATUS_MS_MAX: u64 = 1_000;

/// The reason why the cluster of the page does not run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Absence {
    Stopped,
    Removed,
    Replaced,
}

impl Absence {
    pub(super) const fn sentence(self) -> &'static str {
        match self {
            Self::Stopped => "The cluster has stopped. This page continues when it is started again.",
            Self::Removed => "The cluster has stopped, and its data was removed.",
            Self::Replaced => {
                "The cluster was replaced by another one. For a page of that one, run `holdfast experiment page` again."
            }
        }
    }
}

#[derive(Debug)]
pub(super) struct Subject {
    /// The servers of any other cluster refuse its calls.
    pub(super) client: Client,
    address: ClusterAddress,
    /// The identity in its state. It is empty while a server has an old version.
    identity: String,
    /// For a local cluster: its data directory, and the id in its description.
    local: Option<(PathBuf, Option<String>)>,
}

impl Subject {
    pub(super) async fn open(address: &ClusterAddress) -> Result<Self, CliError> {
        let local = match address {
            ClusterAddress::Directory(dir) => Some((dir.clone(), id_in(dir)?)),
            ClusterAddress::Servers(_) => None,
        };
        let client = Client::lasting(address)?;
        // A server without a leader answers this, too.
        let identity = objects::status(&client, true, client::ANSWER_MS_MAX).await?.identity;
        Ok(Self { client, address: address.clone(), identity, local })
    }

    /// The data directory, if it is a local cluster.
    pub(super) fn dir(&self) -> Option<&Path> {
        self.local.as_ref().map(|(dir, _)| dir.as_path())
    }

    /// `None` while it runs, even if faults have stopped all its servers.
    pub(super) async fn absence(&self) -> Result<Option<Absence>, CliError> {
        let has_launcher = match self.dir() {
            Some(dir) => Control::connect(dir).await.is_ok(),
            None => false,
        };
        // A client gives refusing servers some time to start, before it says that none runs.
        let within_ms = if has_launcher { STATUS_MS_MAX } else { client::ANSWER_MS_MAX };
        let status = objects::status(&Client::new(&self.address), true, within_ms).await;
        // This comes last, because the calls above may take a while.
        if let Some(absence) = self.absence_of_directory()? {
            return Ok(Some(absence));
        }
        Ok(match status {
            Ok(status) if !self.identity.is_empty() && !["", &self.identity].contains(&&*status.identity) => {
                Some(Absence::Replaced)
            }
            Err(client::Error::NotRunning) if !has_launcher => Some(Absence::Stopped),
            // Any other error is shown when the objects are read.
            Ok(_) | Err(_) => None,
        })
    }

    /// Whether the data directory has lost this cluster. It asks no process.
    pub(super) fn absence_of_directory(&self) -> Result<Option<Absence>, CliError> {
        let Some((dir, id)) = &self.local else { return Ok(None) };
        Ok(match id_in(dir)? {
            None => Some(Absence::Removed),
            present if present != *id => Some(Absence::Replaced),
            Some(_) => None,
        })
    }
}

/// The id of the cluster in a data directory, if it has one.
fn id_in(dir: &Path) -> anyhow::Result<Option<String>> {
    let layout = match Layout::open(dir) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        layout => layout?,
    };
    Ok(ClusterFile::read(&layout)?.map(|file| file.cluster_id))
}
