//! `down`: stops the local cluster, and removes its data if that is asked for.

use std::path::PathBuf;

use clap::Args;
use client::ClusterAddress;
use local_cluster::Stopped;

use crate::commands::up::data_dir;
use crate::error::CliError;
use crate::output::print;

#[derive(Debug, Args)]
pub struct Down {
    /// Directory with the data of the cluster [default: that of --cluster, or .holdfast].
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Also remove the data of the cluster.
    #[arg(long)]
    purge: bool,
}

/// Stops the local cluster.
pub(crate) async fn run(args: &Down, address: &ClusterAddress) -> Result<(), CliError> {
    let stopped = local_cluster::down(data_dir(args.data_dir.as_ref(), address)?, args.purge).await?;
    let what = match stopped {
        Stopped::NothingRan => "no cluster was running",
        Stopped::ByLauncher => "the cluster is stopped",
        Stopped::WithoutLauncher => "the cluster is stopped; its launcher had already exited",
    };
    let data = if args.purge { "its data is removed" } else { "its data is kept" };
    print::line(format!("{what}; {data}"));
    Ok(())
}
