//! The cluster in which a run takes place, from its reservation to its removal.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use console::error::CliError;
use console::print;
use kube_cluster::{KubeCluster, Options};
use scenario::Scenario;
use timeline::source::Source;

use super::own_cluster::{LeftBehind, OwnCluster};
use super::tools;

pub(super) enum Site {
    /// A local cluster that the user has started, by its directory.
    Running(PathBuf),
    Own(OwnCluster),
    Kubernetes(Arc<KubeCluster>),
}

impl Site {
    pub(super) async fn in_kubernetes(options: &Options, source: &Source, plan: &Scenario) -> Result<Self, CliError> {
        if plan.operator.is_some() {
            return Err(CliError::in_file(&source.path, "operator: it works only in a local cluster"));
        }
        let connecting =
            KubeCluster::connect(options, source.dir(), |words, dir| Box::pin(tools::helm_output(words, dir)));
        Box::pin(connecting).await.map(Self::Kubernetes)
    }

    /// The directory of a local cluster.
    pub(super) fn dir(&self) -> Option<&Path> {
        match self {
            Self::Running(dir) => Some(dir),
            Self::Own(own) => Some(own.dir()),
            Self::Kubernetes(_) => None,
        }
    }

    /// Removes the run's own cluster, or its objects in a Kubernetes.
    pub(super) async fn remove(self) -> Result<(), LeftBehind> {
        match self {
            Self::Running(_) => {}
            Self::Own(own) => Box::pin(own.remove()).await?,
            Self::Kubernetes(cluster) => {
                if let Err(error) = Box::pin(cluster.remove()).await {
                    let error =
                        CliError { message: format!("objects are left in the cluster: {}", error.message), ..error };
                    print::recording(async { print::error(&error) }, 0, true).await;
                }
            }
        }
        Ok(())
    }
}
