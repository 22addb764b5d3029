//! `down`: stops the local cluster, and removes its data if that is asked for.

mod subvolumes;

use std::path::{Path, PathBuf};

use clap::Args;
use client::ClusterAddress;
use console::error::CliError;
use console::print;
use futures_util::future::BoxFuture;
use local_cluster::{ClusterFile, Layout, Stopped};
use trace::logs::newest_state;

use crate::commands::kubeconfig::unmerge;
use crate::commands::up::data_dir;

#[derive(Debug, Args)]
pub struct Down {
    /// Directory with the cluster's data [default: the value of --cluster, or .holdfast].
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Also remove the cluster's data, and the context that `kubeconfig --merge` has added.
    #[arg(long)]
    purge: bool,
    /// Succeed if the directory has no cluster.
    #[arg(long)]
    ignore_not_found: bool,
}

/// Stops the local cluster.
pub(crate) async fn run(args: &Down, address: &ClusterAddress) -> Result<(), CliError> {
    let data_dir = data_dir(args.data_dir.as_ref(), address)?;
    // Stopping the cluster reports a description that cannot be read.
    let file = Layout::open(data_dir).ok().and_then(|layout| ClusterFile::read(&layout).ok().flatten());
    let stopped = if args.purge { purge(data_dir).await? } else { local_cluster::down(data_dir, false).await? };
    if args.purge
        && let Some(file) = file
        && let Err(error) = tokio::task::block_in_place(|| unmerge(&file.cluster_id))
    {
        print::note(format!("warning: the context of the cluster stays in your kubeconfig: {error}"));
    }
    let what = match stopped {
        Stopped::NotFound => {
            let message = format!("no cluster found in {}", data_dir.display());
            if args.ignore_not_found {
                print::line(message);
                return Ok(());
            }
            let hint = "holdfast clusters lists the running clusters; stop one with --data-dir DIR";
            return Err(CliError::refused(message).hint(hint));
        }
        Stopped::NothingRan => "no cluster was running",
        Stopped::ByLauncher => "the cluster is stopped",
        Stopped::WithoutLauncher => "the cluster is stopped; its launcher had already exited",
    };
    if !args.purge && stopped != Stopped::NothingRan {
        tokio::task::block_in_place(|| note_bare_pods(data_dir));
    }
    let data = if args.purge { "its data is removed" } else { "its data is kept" };
    print::line(format!("{what}; {data}"));
    Ok(())
}

/// Stops a local cluster, and removes its data, also that in Ceph.
pub fn purge(data_dir: &Path) -> BoxFuture<'_, Result<Stopped, CliError>> {
    Box::pin(async move {
        let found = Layout::open(data_dir).ok().and_then(|layout| Some((ClusterFile::read(&layout).ok()??, layout)));
        if let Some((file, layout)) = &found
            && file.nodes.keys().any(|&node| agent::layout::csi_drivers_file(&layout.process_dir(node)).exists())
        {
            tokio::task::block_in_place(|| note_csi_volumes(data_dir));
        }
        let on_ceph = found.as_ref().and_then(|(file, layout)| Some((layout, file, file.ceph.as_ref()?)));
        let Some((layout, file, ceph)) = on_ceph else { return Ok(local_cluster::down(data_dir, true).await?) };
        let stopped = local_cluster::down(data_dir, false).await?;
        tokio::task::block_in_place(|| subvolumes::remove(layout, file, ceph))?;
        local_cluster::down(data_dir, true).await?;
        Ok(stopped)
    })
}

/// Lists the pods that have no controller to replace them after the next start.
fn note_bare_pods(data_dir: &Path) {
    match newest_state(data_dir) {
        Ok(state) => {
            let ended = state.pods.iter().filter(|(_, pod)| {
                pod.is_bare() && pod.meta.controller().is_none() && pod.binding.is_some() && !pod.has_finished()
            });
            let names: Vec<String> =
                ended.map(|(key, _)| timeline::spans::short(&key.to_string()).to_owned()).collect();
            if !names.is_empty() {
                print::note(format!("these bare pods will not start again: {}", print::some_names(&names)));
            }
        }
        Err(error) => print::note(format!("warning: bare pods will not start again; listing them: {error:#}")),
    }
}

/// Lists the volumes of CSI drivers. Only their provisioners can delete them, and these stop with the cluster.
fn note_csi_volumes(data_dir: &Path) {
    const STAYS: &str = "is not deleted, unless it is in the data directory";
    match newest_state(data_dir) {
        Ok(state) => {
            for volume in state.volumes.values().filter(|volume| volume.is_csi()) {
                print::note(format!("volume {} of CSI driver {} {STAYS}", volume.spec.handle, volume.spec.driver));
            }
        }
        Err(error) => print::note(format!("warning: the storage of CSI drivers {STAYS}; listing it: {error:#}")),
    }
}
