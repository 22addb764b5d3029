//! One of the clusters that are compared.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use console::error::CliError;

use super::namespace;
use crate::Common;
use crate::cluster::Cluster;
use crate::kube::Endpoint;
use crate::machine::Usage;

/// A cluster under measurement.
pub(super) struct Side {
    pub(super) endpoint: Arc<Endpoint>,
    pub(super) version: String,
    /// The namespace of this measurement.
    pub(super) namespace: String,
    /// Empty if its processes are not known.
    pub(super) pids: Vec<u32>,
    own: Option<Cluster>,
}

impl Side {
    /// Starts a cluster with one server and no nodes.
    pub(super) async fn start(common: &Common) -> Result<Self, CliError> {
        let cluster = Cluster::start(common, 1, 0).await?;
        Self::connect(cluster.kubernetes()?, vec![cluster.leader_process()?.0], Some(cluster)).await
    }

    pub(super) async fn join(kubeconfig: &Path, pids: &[u32]) -> Result<Self, CliError> {
        let endpoint = Endpoint::of_kubeconfig(kubeconfig).await;
        let endpoint = endpoint.with_context(|| format!("cannot use the kubeconfig {}", kubeconfig.display()))?;
        Self::connect(endpoint, pids.to_vec(), None).await
    }

    async fn connect(endpoint: Arc<Endpoint>, pids: Vec<u32>, own: Option<Cluster>) -> Result<Self, CliError> {
        let version = endpoint.connect().await?.find("/version").await?;
        let version = version.as_ref().and_then(|version| version["gitVersion"].as_str());
        let version = version.with_context(|| format!("{} has no Kubernetes API", endpoint.url))?.to_owned();
        let namespace = format!("holdfast-bench-{:.12}", client::new_request_id()?);
        Ok(Self { endpoint, version, namespace, pids, own })
    }

    /// The resident memory of its processes together.
    pub(super) fn resident_mib(&self) -> Result<f64> {
        let of_process = |&pid: &u32| {
            let mib = Usage::of(pid).resident_mib;
            ensure!(mib > 0.0, "process {pid} does not run");
            Ok(mib)
        };
        BTreeSet::from_iter(&self.pids).into_iter().map(of_process).sum()
    }

    /// Stops a new cluster, or deletes the objects of this measurement from a given one.
    pub(super) async fn end(self) -> Result<()> {
        match self.own {
            Some(cluster) => cluster.end().await,
            None => namespace::remove(&self).await?,
        }
        Ok(())
    }
}

/// Waits a short time until all known processes are idle, so that a run does not pay for the garbage of the one before.
pub(super) async fn settle(sides: &[Side]) {
    const PERIOD: Duration = Duration::from_millis(100);
    const PERIODS_MAX: u32 = 30;
    let cpu = || sides.iter().flat_map(|side| &side.pids).map(|&pid| Usage::of(pid).cpu).sum::<Duration>();
    for _ in 0..PERIODS_MAX {
        let before = cpu();
        tokio::time::sleep(PERIOD).await;
        if cpu().saturating_sub(before) < PERIOD / 4 {
            return;
        }
    }
}
