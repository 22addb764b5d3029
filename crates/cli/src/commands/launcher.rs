//! `launcher`: the hidden verb of the process that `up --detach` leaves running.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use console::error::CliError;
use console::print;
use futures_util::future::LocalBoxFuture;
use local_cluster::UpOptions;

use crate::commands::up::node_flags::NodeFlags;
use crate::commands::up::{Network, print_progress, wait_until_ready};

#[derive(Debug, Args)]
pub struct Launcher {
    #[arg(long)]
    data_dir: PathBuf,
    #[arg(long)]
    servers: Option<u64>,
    #[arg(long)]
    agents: Option<u64>,
    #[arg(long)]
    images: Option<PathBuf>,
    #[arg(long)]
    ceph: Option<PathBuf>,
    #[arg(long, value_enum)]
    network: Option<Network>,
    #[command(flatten)]
    node_flags: NodeFlags,
    #[arg(long)]
    history: Option<u64>,
    #[arg(long)]
    moved: bool,
    #[arg(long)]
    allow_privileged: bool,
    #[arg(long = "server-argument", allow_hyphen_values = true)]
    server_arguments: Vec<OsString>,
    #[arg(long = "agent-argument", allow_hyphen_values = true)]
    agent_arguments: Vec<OsString>,
}

/// The launcher of a detached cluster.
pub fn run(args: Launcher) -> LocalBoxFuture<'static, Result<(), CliError>> {
    Box::pin(async move {
        let options = UpOptions {
            data_dir: args.data_dir,
            servers: args.servers,
            agents: args.agents,
            images: args.images,
            ceph: args.ceph,
            network: args.network.map(Into::into),
            nodes: args.node_flags.options(),
            executable: None,
            server_arguments: args.server_arguments,
            agent_arguments: args.agent_arguments,
            allows_privileged: args.allow_privileged,
            // The command that started this launcher has done that.
            new_cluster: false,
            moved: args.moved,
            history_bytes: args.history,
        };
        let mut running = local_cluster::launch(options, print_progress).await?;
        if let Err(error) = wait_until_ready(&mut running).await {
            print::note("stopping the cluster");
            running.down(false).await?;
            return Err(error);
        }
        // In a client of its own, the launcher does not get the signals of the terminal in which `up` was typed. The call
        // fails only for the leader of a process group, which is not in the group of `up` any more.
        let _ = rustix::process::setsid();
        let _controller = crate::fault_objects::control(running.layout().root());
        running.supervise(|notice| print::note(notice.to_string())).await?;
        Ok(())
    })
}
