//! `node add`: starts another node in a running local cluster.

use std::time::Duration;

use api::{status_column, v1};
use clap::Subcommand;
use client::{Client, ClusterAddress};
use console::error::CliError;
use console::{duration, print};
use faults::ProcessName;
use local_cluster::{Control, Request, Response};

const READ_PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, Subcommand)]
pub enum Node {
    /// Add a node to the local cluster, and wait until it is ready.
    ///
    /// It gets the next free number, and the same options as the other nodes.
    Add {
        /// Time after which the command stops waiting.
        #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration::parse_ms)]
        timeout: u64,
    },
}

pub(crate) async fn run(address: &ClusterAddress, Node::Add { timeout }: &Node) -> Result<(), CliError> {
    let ClusterAddress::Directory(dir) = address else {
        return Err(CliError::usage("this adds a node to a local cluster, and --cluster names servers")
            .hint("start an agent on the new machine: holdfast agent --help"));
    };
    let mut control = Control::connect(dir).await?;
    let (name, log) = match control.ask(&Request::AddNode).await? {
        Response::Added { name, log } => (name, log),
        other => return Err(CliError::refused(format!("unexpected reply from the launcher: {other:?}"))),
    };
    let (client, mut obstacle) = (Client::new(address), "no server answers".to_owned());
    let waiting = wait_until_ready(&client, &mut control, name, &mut obstacle);
    let waited = tokio::time::timeout(Duration::from_millis(*timeout), waiting).await;
    let late = format!("{name} is started, but not ready after {}: {obstacle}", duration::format_ms(*timeout));
    waited
        .unwrap_or_else(|_| Err(CliError::refused(late)))
        .map_err(|error| error.hint(format!("tail {}", log.display())))?;
    print::line(format!("node/{name} added"));
    Ok(())
}

/// Keeps the latest reason why the node is not ready in `obstacle`.
async fn wait_until_ready(
    client: &Client,
    control: &mut Control,
    name: ProcessName,
    obstacle: &mut String,
) -> Result<(), CliError> {
    loop {
        if let Some(process) = control.status().await?.ended().find(|process| process.name == name) {
            return Err(CliError::refused(format!("{name} has exited ({})", process.ending())));
        }
        *obstacle = match client.get::<v1::Node>("", &name.to_string()).await {
            Ok(node) if node.status.iter().any(|status| status_column::is_true(&status.conditions, "Ready")) => {
                return Ok(());
            }
            Ok(node) => format!("its status is {}", status_column::node_status(&node)),
            Err(error) => error.to_string(),
        };
        tokio::time::sleep(READ_PAUSE).await;
    }
}
