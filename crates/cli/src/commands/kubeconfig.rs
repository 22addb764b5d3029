//! `kubeconfig`: prints a kubeconfig for the cluster, or merges a context into that of the user.

use std::path::Path;

use access::Role;
use api::v1;
use clap::Args;
use client::{ANSWER_MS_MAX, Client, ClusterAddress, objects};
use console::error::CliError;
use console::print;
use local_cluster::kubeconfig::{self, Credentials};
use tonic::codegen::http::uri::Authority;

use crate::kubeconfig::local::{IfRevoked, LocalCluster};
use crate::kubeconfig::user_files::{self, UserFiles};
use crate::kubeconfig::{authorities, authority_data, merged_name};

#[derive(Debug, Args)]
pub struct Kubeconfig {
    /// Add a context to the file that kubectl uses (KUBECONFIG, or ~/.kube/config), and print no kubeconfig.
    #[arg(long)]
    merge: bool,
    /// Make the merged context the current one.
    #[arg(long = "use", requires = "merge")]
    select: bool,
    /// Address at which clients reach the servers, such as a TCP load balancer [default: the stable port of a local
    /// cluster, or the first server in --cluster].
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_endpoint)]
    endpoint: Option<String>,
}

fn parse_endpoint(text: &str) -> Result<String, String> {
    let address = text.strip_prefix("https://").unwrap_or(text);
    let is_complete = |parsed: Authority| !parsed.host().is_empty() && parsed.port_u16().is_some_and(|port| port != 0);
    if address.contains('@') || !address.parse().is_ok_and(is_complete) {
        return Err("expected HOST:PORT".to_owned());
    }
    Ok(address.to_owned())
}

/// The facts about a cluster that a kubeconfig is made from.
#[derive(Debug)]
struct Target {
    cluster_id: String,
    /// The address of the main context.
    address: String,
    servers: Vec<(u64, String)>,
    credentials: Credentials,
}

/// Prints or merges a kubeconfig.
pub(crate) async fn run(args: &Kubeconfig, address: &ClusterAddress) -> Result<(), CliError> {
    let client = Client::new(address);
    let authorities = authorities(&client).await?;
    let given = given_credentials(&authorities)?;
    let mut target = match address {
        ClusterAddress::Directory(data_dir) => local_target(data_dir, &client, given).await?,
        ClusterAddress::Servers(_) => remote_target(&client, given).await?,
    };
    if let Some(endpoint) = &args.endpoint {
        target.address.clone_from(endpoint);
    }
    if args.merge {
        return tokio::task::block_in_place(|| merge(&target, args.select));
    }
    let mut config = kubeconfig::Kubeconfig::default();
    kubeconfig::set_contexts(&mut config, &target.address, &target.servers, &target.credentials);
    print::data(config.to_yaml()?.as_bytes());
    Ok(())
}

/// The credentials with the token of this command, if it has one of this cluster.
fn given_credentials(authorities: &[v1::Authority]) -> Result<Option<Credentials>, CliError> {
    let Some(text) = client::token()? else { return Ok(None) };
    let token: access::Token = text.parse().map_err(|error| CliError::usage(format!("{error}")))?;
    if authorities.iter().all(|authority| authority.fingerprint != token.fingerprint.to_string()) {
        return Ok(None);
    }
    if !matches!(token.grant.role, Role::Admin | Role::View) {
        let role = token.grant.role.word();
        return Err(needs_token(&format!("Kubernetes clients need a token with the role admin or view, not {role}")));
    }
    Ok(Some(Credentials { authority_data: authority_data(authorities), token: text }))
}

fn needs_token(message: &str) -> CliError {
    CliError::refused(message)
        .hint("an administrator makes one: holdfast token create NAME --role admin; here: export HOLDFAST_TOKEN=…")
}

async fn local_target(data_dir: &Path, client: &Client, given: Option<Credentials>) -> Result<Target, CliError> {
    let cluster = LocalCluster::open(data_dir)?;
    let credentials = match given {
        // The call fails if the token does not count.
        Some(given) => objects::status(client, true, ANSWER_MS_MAX).await.map(|_| given)?,
        None => cluster.refresh(IfRevoked::Replace).await?,
    };
    let servers = cluster.file.servers.iter().map(|(&id, address)| (id, address.to_string())).collect();
    Ok(Target { cluster_id: cluster.file.cluster_id, address: cluster.address.to_string(), servers, credentials })
}

async fn remote_target(client: &Client, given: Option<Credentials>) -> Result<Target, CliError> {
    let credentials = given.ok_or_else(|| needs_token("a kubeconfig needs a token, and this command has none"))?;
    let status = objects::status(client, true, ANSWER_MS_MAX).await?;
    let first = client.addresses().next().ok_or_else(|| CliError::usage("expected a server in --cluster"))?;
    let address = first.split_once("://").map_or(first, |(_, address)| address).to_owned();
    let members = status.members.into_iter().filter(|member| !member.address.is_empty());
    let servers = members.map(|member| (member.id, member.address)).collect();
    Ok(Target { cluster_id: status.cluster, address, servers, credentials })
}

fn merge(target: &Target, select: bool) -> Result<(), CliError> {
    let name = merged_name(&target.cluster_id);
    let files = UserFiles::from_environment();
    let path = files.file_for(&name)?;
    refuse_file_of_cluster(&path)?;
    if user_files::make_private(&path)? {
        print::note(format!("{} gets a token, so only its owner can read it now", path.display()));
    }
    user_files::edit(&path, |config| config.set_context(&name, &name, &target.address, &target.credentials))?;
    print::line(format!("context {name} merged into {}", path.display()));
    if select {
        user_files::edit(files.default_file()?, |config| config.select(&name))?;
        print::line(format!("context {name} is the current one"));
    } else {
        print::command(format!("to select it: kubectl config use-context {name}"));
    }
    Ok(())
}

/// Refuses to merge into the kubeconfig of a local cluster, which `KUBECONFIG` names after the line that `up` prints.
fn refuse_file_of_cluster(path: &Path) -> Result<(), CliError> {
    if !kubeconfig::is_in_data_dir(path) {
        return Ok(());
    }
    Err(CliError::refused(format!("KUBECONFIG names {}, which belongs to a local cluster", path.display()))
        .hint("unset KUBECONFIG, then repeat the command: it merges into ~/.kube/config"))
}

/// Removes the merged context of a cluster from the files of the user.
pub(super) fn unmerge(cluster_id: &str) -> Result<(), CliError> {
    let name = merged_name(cluster_id);
    for (path, config) in UserFiles::with_home().mentioning(&name)? {
        user_files::edit(&path, |config| config.remove(&name))?;
        if config.contexts().any(|context| context == name) {
            print::note(format!("context {name} removed from {}", path.display()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_has_a_host_and_a_port() {
        for (text, expected) in [("lb.example:443", "lb.example:443"), ("https://[::1]:7000", "[::1]:7000")] {
            assert_eq!(parse_endpoint(text).as_deref(), Ok(expected));
        }
        for text in ["", "lb.example", ":443", "lb:0", "lb:70000", "http://lb:80", "lb:443/path", "anna@lb:443"] {
            assert!(parse_endpoint(text).is_err(), "{text}");
        }
    }
}
