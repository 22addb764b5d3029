//! `member`: lists, adds and removes servers, and transfers the leadership. In a local cluster, the launcher starts a
//! server that is added and stops one that is removed.

use std::path::Path;
use std::time::Duration;

use api::v1::cluster_client::ClusterClient;
use api::{manifest, v1};
use clap::Subcommand;
use client::{ANSWER_MS_MAX, Client, ClusterAddress, request_id_or_new};
use console::error::CliError;
use console::print::{self, Table};
use console::{duration, terminal};
use faults::ProcessName;
use local_cluster::{Control, Request, Response};
use tokio::time::Instant;

use crate::output::Output;

/// The pause between two reads of a server that is not a voter yet.
const READ_PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, Subcommand)]
pub enum Member {
    /// List the servers with their roles and their lag.
    List {
        /// Output format.
        #[arg(short, long, value_enum)]
        output: Option<Output>,
    },
    /// Add a server to the local cluster, and wait until it is a voter.
    Add {
        /// Time after which the command stops waiting.
        #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration::parse_ms)]
        timeout: u64,
    },
    /// Remove servers permanently; their numbers are never used again.
    Remove {
        /// The servers: by number, such as s2, or by name.
        #[arg(required = true)]
        names: Vec<String>,
    },
    /// Transfer the leadership to another server.
    TransferLeader {
        /// The new leader: by number, such as s2, or by name [default: the server with the most complete log].
        name: Option<String>,
    },
}

/// Carries out a verb.
pub(crate) async fn run(address: &ClusterAddress, verb: &Member, request_id: Option<&String>) -> Result<(), CliError> {
    match verb {
        Member::List { output } => list(&Client::new(address), *output).await,
        Member::Add { timeout } => {
            let name = add_one(address, *timeout).await?;
            print::line(format!("{name} added"));
            Ok(())
        }
        Member::Remove { names } => remove(address, names, request_id).await,
        Member::TransferLeader { name } => transfer_leader(&Client::new(address), name.as_deref()).await,
    }
}

/// The table of servers.
pub(crate) fn table(members: &[v1::Member]) -> Table {
    let has_names = members.iter().any(|member| !member.given_name.is_empty());
    let columns = ["SERVER", "ROLE", "ADDRESS", "REACHABLE", "APPLIED", "MATCHED", "LAG", "VERSION"];
    let mut table = Table::new(columns.into_iter().chain(has_names.then_some("NAME")));
    let last = members.iter().map(|member| member.matched).max().unwrap_or_default();
    let known = |entry: u64| if entry == 0 { String::new() } else { entry.to_string() };
    for member in members {
        let role = match (member.leader, member.learner) {
            (true, _) => "leader",
            (false, true) => "learner",
            (false, false) => "follower",
        };
        let mut row = vec![
            member.name.clone(),
            role.to_owned(),
            if member.address.is_empty() { print::NONE.to_owned() } else { member.address.clone() },
            if member.reachable { "yes" } else { "no" }.to_owned(),
            known(member.applied),
            known(member.matched),
            if member.matched == 0 { String::new() } else { (last - member.matched).to_string() },
            member.version.clone(),
        ];
        row.extend(has_names.then(|| member.given_name.clone()));
        table.row(row);
    }
    table
}

async fn list(client: &Client, output: Option<Output>) -> Result<(), CliError> {
    let reply = members(client, false).await?;
    match output {
        Some(Output::Json) => print::data(manifest::to_json(&reply)?.as_bytes()),
        Some(Output::Yaml) => print::data(manifest::to_yaml(&reply)?.as_bytes()),
        Some(Output::Name) => reply.members.iter().for_each(|member| print::line(&member.name)),
        Some(Output::Wide) | None => table(&reply.members).print(),
    }
    Ok(())
}

async fn members(client: &Client, stale: bool) -> Result<v1::ListMembersReply, CliError> {
    let ask = |channel| async move { ClusterClient::new(channel).list_members(v1::ListMembersRequest { stale }).await };
    Ok(client.read_within(ANSWER_MS_MAX, ask).await?)
}

/// Starts another server of a local cluster, and waits until it is a voter.
pub(crate) async fn add_one(address: &ClusterAddress, timeout_ms: u64) -> Result<ProcessName, CliError> {
    let ClusterAddress::Directory(dir) = address else {
        return Err(CliError::usage(
            "this adds a server to a local cluster, and --cluster names servers: start the new server on its machine",
        )
        .hint("holdfast server --join HOST:PORT --listen HOST:PORT --data-dir DIR --name NAME"));
    };
    let mut control = Control::connect(dir).await?;
    let (name, log) = match control.ask(&Request::AddServer).await? {
        Response::Added { name, log } => (name, log),
        other => return Err(CliError::refused(format!("unexpected reply from the launcher: {other:?}"))),
    };
    print::note(format!("starting {name}"));
    tokio::select! {
        added = wait_until_voter(address, name, &mut control, &log, timeout_ms) => added.map(|()| name),
        _ = terminal::wait_for_signal() => {
            let text = format!("interrupted; the cluster still adds {name}");
            Err(CliError::refused(text).inspect_with(format!("holdfast member list; to undo it: holdfast member remove {name}")))
        }
    }
}

async fn wait_until_voter(
    address: &ClusterAddress,
    name: ProcessName,
    control: &mut Control,
    log: &Path,
    timeout_ms: u64,
) -> Result<(), CliError> {
    let deadline = Instant::now() + Duration::from_millis(timeout_ms);
    let (mut is_learning, mut is_reported) = (false, false);
    loop {
        let seen = members(&Client::new(address), false).await.ok();
        if seen.is_none() && !is_reported {
            print::note("no leader answers: adding a server needs a majority of the servers");
            is_reported = true;
        }
        let member = seen.iter().flat_map(|reply| &reply.members).find(|member| member.name == name.to_string());
        match member {
            Some(member) if !member.learner => break,
            Some(_) if !is_learning => {
                print::note(format!("{name} receives the log"));
                is_learning = true;
            }
            Some(_) | None => {}
        }
        check_running(control, name, log).await?;
        if deadline <= Instant::now() {
            let text = format!("timed out: {name} is not a voter after {}", duration::format_ms(timeout_ms));
            return Err(CliError::refused(text).inspect_with("holdfast member list"));
        }
        tokio::time::sleep(READ_PAUSE).await;
    }
    Ok(())
}

async fn check_running(control: &mut Control, name: ProcessName, log: &Path) -> Result<(), CliError> {
    let status = control.status().await?;
    if status.ended().any(|process| process.name == name) {
        let text = format!("{name} exited before it joined the cluster");
        return Err(CliError::refused(text).hint(format!("tail {}", log.display())));
    }
    Ok(())
}

async fn remove(address: &ClusterAddress, names: &[String], request_id: Option<&String>) -> Result<(), CliError> {
    if request_id.is_some() && names.len() != 1 {
        return Err(CliError::usage("--request-id repeats one change: expected one server, not several"));
    }
    let (client, mut servers) = (Client::new(address), Vec::new());
    for name in names {
        servers.push(match (find(&client, name).await?, name.parse()) {
            (Some(server), _) => server,
            (None, Ok(ProcessName::Node(_))) => {
                return Err(CliError::usage(format!("expected a server, not the node {name}"))
                    .hint(format!("holdfast delete node {name}")));
            }
            (None, _) => {
                let text = format!("invalid server name {name:?}: expected s1, s2, … or the name of a member");
                return Err(CliError::usage(text).inspect_with("holdfast member list"));
            }
        });
    }
    for server in servers {
        remove_one(address, server, request_id).await.map_err(|error| error.inspect_with("holdfast member list"))?;
        print::line(format!("{server} removed"));
    }
    Ok(())
}

/// The server with this number, or the member that was started with this name.
async fn find(client: &Client, name: &str) -> Result<Option<ProcessName>, CliError> {
    if let Ok(server @ ProcessName::Server(_)) = name.parse() {
        return Ok(Some(server));
    }
    let mut named = members(client, false).await?.members;
    named.retain(|member| !name.is_empty() && member.given_name == name);
    if let [one, other, ..] = named.as_slice() {
        let text = format!("{} and {} both have the name {name}: choose one by its number", one.name, other.name);
        return Err(CliError::refused(text).inspect_with("holdfast member list"));
    }
    Ok(named.first().map(|member| ProcessName::Server(member.id)))
}

/// Removes a server from the control plane and, in a local cluster, from the launcher.
pub(crate) async fn remove_one(
    address: &ClusterAddress,
    server: ProcessName,
    request_id: Option<&String>,
) -> Result<(), CliError> {
    let request = v1::RemoveMemberRequest { name: server.to_string(), request_id: request_id_or_new(request_id)? };
    let id = request.request_id.clone();
    let ask = |channel| {
        let request = request.clone();
        async move { ClusterClient::new(channel).remove_member(request).await }
    };
    let outcome = Client::new(address).change(&id, ask).await.map_err(CliError::from);
    let control = match address {
        ClusterAddress::Directory(dir) => Control::connect(dir).await.ok(),
        ClusterAddress::Servers(_) => None,
    };
    match (outcome, control) {
        (Ok(_), None) => Ok(()),
        (Err(error), None) => Err(error),
        (Err(error), Some(_)) if !error.is_not_found() => Err(error),
        // An earlier attempt may have removed it from the control plane, but not reached the launcher.
        (outcome, Some(mut control)) => match (control.ask(&Request::RemoveServer { target: server }).await, outcome) {
            (Ok(_), _) => Ok(()),
            (Err(_), Err(error)) => Err(error),
            (Err(error), Ok(_)) => Err(error.into()),
        },
    }
}

async fn transfer_leader(client: &Client, name: Option<&str>) -> Result<(), CliError> {
    let to = match name {
        Some(name) => find(client, name).await?.map_or_else(|| name.to_owned(), |server| server.to_string()),
        None => String::new(),
    };
    // A transfer has no request id, so it is sent once, to a server that has just reached the leader.
    members(client, false).await?;
    let ask =
        |channel| async move { ClusterClient::new(channel).transfer_leader(v1::TransferLeaderRequest { to }).await };
    let reply = client.once(ask).await;
    let reply = reply.map_err(|error| CliError::from(error).inspect_with("holdfast member list"))?;
    print::line(format!("{} leads", reply.leader));
    Ok(())
}
