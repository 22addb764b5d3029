//! `clusters`: lists the local clusters that run, so that one is found again whose directory was forgotten.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use api::manifest;
use clap::Args;
use console::duration;
use console::error::CliError;
use console::print::{self, Table};
use faults::ProcessName;
use local_cluster::{RunningCluster, running_clusters};
use serde::Serialize;

use crate::output::Output;

#[derive(Debug, Args)]
pub struct Clusters {
    /// Output format.
    #[arg(short, long, value_enum)]
    output: Option<Output>,
}

/// What JSON and YAML show.
#[derive(Debug, Serialize)]
struct List {
    items: Vec<Item>,
}

/// One cluster.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Item {
    /// Its data directory, for `--cluster` and `--data-dir`.
    directory: String,
    cluster_id: String,
    /// When it was last started.
    since: Option<String>,
    /// The address of each server.
    servers: BTreeMap<ProcessName, SocketAddr>,
    nodes: Vec<ProcessName>,
    /// The server for the narrow table: one whose process runs, if there is any.
    #[serde(skip)]
    running_server: Option<SocketAddr>,
}

impl From<RunningCluster> for Item {
    fn from(RunningCluster { layout, file, since }: RunningCluster) -> Self {
        let servers: BTreeMap<_, _> =
            file.servers.iter().map(|(&id, &address)| (ProcessName::Server(id), address)).collect();
        let runs = |name: &ProcessName| file.processes.get(name).is_some_and(|process| process.is_alive());
        Self {
            directory: layout.root().display().to_string(),
            running_server: servers.iter().find(|(name, _)| runs(name)).map(|(_, &address)| address),
            since: since.map(|since| api::time::format_ms(duration::unix_ms(since))),
            nodes: file.nodes.into_keys().collect(),
            cluster_id: file.cluster_id,
            servers,
        }
    }
}

/// Lists the clusters of this user on this machine.
pub(crate) fn run(args: &Clusters) -> Result<(), CliError> {
    let mut items = Vec::new();
    for found in running_clusters() {
        match found {
            Ok(cluster) => items.push(Item::from(cluster)),
            Err(error) => print::note(format!("warning: a cluster is left out: {error:#}")),
        }
    }
    match args.output {
        Some(Output::Json) => print::data(manifest::to_json(&List { items })?.as_bytes()),
        Some(Output::Yaml) => print::data(manifest::to_yaml(&List { items })?.as_bytes()),
        Some(Output::Name) => items.iter().for_each(|item| print::line(&item.directory)),
        Some(Output::Wide) | None if items.is_empty() => print::note("no clusters are running"),
        Some(Output::Wide) | None => table(&items, args.output.is_some()).print(),
    }
    Ok(())
}

/// The table; the wide one has the addresses of all servers.
fn table(items: &[Item], is_wide: bool) -> Table {
    let mut table = Table::new(["DIRECTORY", "SERVERS", "NODES", "AGE", "ADDRESS"]);
    for item in items {
        let address = if is_wide {
            item.servers.values().map(ToString::to_string).collect::<Vec<_>>().join(",")
        } else {
            item.running_server.map(|address| address.to_string()).unwrap_or_default()
        };
        table.row(vec![
            item.directory.clone(),
            item.servers.len().to_string(),
            item.nodes.len().to_string(),
            item.since.as_deref().map(duration::age).unwrap_or_default(),
            address,
        ]);
    }
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_listed_with_a_server_that_runs() {
        let server = |id, port| (ProcessName::Server(id), SocketAddr::from(([127, 0, 0, 1], port)));
        let item = Item {
            directory: "/x/\u{1b}/.holdfast".to_owned(),
            cluster_id: "c1".to_owned(),
            since: None,
            servers: [server(1, 4001), server(2, 4002)].into(),
            nodes: vec![ProcessName::Node(1)],
            running_server: Some(SocketAddr::from(([127, 0, 0, 1], 4002))),
        };
        let narrow = table(std::slice::from_ref(&item), false);
        let row = "/x/\\u{1b}/.holdfast   2         1       <none>   127.0.0.1:4002\n";
        assert!(narrow.render(&narrow.widths(&[]), true).ends_with(row), "{narrow:?}");
        let wide = table(std::slice::from_ref(&item), true);
        assert!(wide.render(&wide.widths(&[]), true).ends_with("127.0.0.1:4001,127.0.0.1:4002\n"), "{wide:?}");
        let json = serde_json::to_value(List { items: vec![item] }).unwrap();
        assert_eq!(json["items"][0]["servers"]["s2"], "127.0.0.1:4002");
        assert_eq!(json["items"][0]["nodes"], serde_json::json!(["n1"]));
    }
}
