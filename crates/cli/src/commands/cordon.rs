//! `cordon` and `uncordon`: keep new pods away from nodes, and let them onto nodes again.

use api::v1;
use api::v1::nodes_client::NodesClient;
use clap::Args;
use client::{Client, change, request_id_or_new};
use console::error::CliError;
use console::print;

use crate::request_id::check_single_change;

/// The flags of both verbs.
#[derive(Debug, Args)]
pub struct Cordon {
    /// The names of the nodes.
    #[arg(required = true)]
    pub nodes: Vec<String>,
}

/// Keeps new pods away from nodes, or lets them on again.
pub(crate) async fn run(
    client: &Client,
    nodes: &[String],
    is_cordoned: bool,
    request_id: Option<&String>,
) -> Result<(), CliError> {
    check_single_change(request_id, nodes.len())?;
    for node in nodes {
        let name = node.strip_prefix("node/").unwrap_or(node).to_owned();
        let request =
            v1::NodeRequest { name: name.clone(), request_id: request_id_or_new(request_id)?, expected_revision: None };
        let word = if is_cordoned {
            print::warnings(&change!(client, NodesClient.cordon(request))?.warnings);
            "cordoned"
        } else {
            print::warnings(&change!(client, NodesClient.uncordon(request))?.warnings);
            "uncordoned"
        };
        print::line(format!("node/{name} {word}"));
    }
    Ok(())
}
