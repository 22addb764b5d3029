//! `status`: shows the servers, the nodes, the held pods and the faults.

use api::manifest::{self, Object};
use api::{status_column, v1};
use clap::Args;
use client::{ANSWER_MS_MAX, Client, ClusterAddress, Resource, objects};
use console::error::{CliError, Failure};
use console::{duration, print};
use local_cluster::{Control, ProcessStatus};

use crate::any_object::AnyObject;
use crate::commands::{member, why};
use crate::kinds::Kind;
use crate::output::{Output, columns};

/// How long to wait for the leader's answer before any server may answer.
const LEADER_MS_MAX: u64 = 4_000;

/// The flags of `status`.
#[derive(Debug, Args)]
pub struct Status {
    /// Output format.
    #[arg(short, long, value_enum)]
    output: Option<Output>,
    /// Exit with code 4 if there is no leader, and with 5 if pods are held. If no server responds, the code is
    /// always 3.
    #[arg(long)]
    check: bool,
    /// With --check: exit with code 6 if the former copy of a pod may still run, even if pods are held, too.
    #[arg(long, requires = "check")]
    fail_on_two_copies: bool,
}

/// Prints members, leader, revision, nodes, holds and faults.
pub(crate) async fn run(address: &ClusterAddress, args: &Status) -> Result<(), CliError> {
    let client = Client::new(address);
    let (reply, is_stale) = match objects::digested_status(&client, false, LEADER_MS_MAX).await {
        Ok(reply) => (reply, false),
        Err(error @ client::Error::NotRunning) => return Err(error.into()),
        Err(_) => (objects::digested_status(&client, true, ANSWER_MS_MAX).await?, true),
    };
    match args.output {
        Some(Output::Json) => print::data(manifest::to_json(&reply)?.as_bytes()),
        Some(Output::Yaml) => print::data(manifest::to_yaml(&reply)?.as_bytes()),
        Some(Output::Name | Output::Wide) | None => {
            show_cluster(&client, &reply, is_stale).await?;
            show_local(address, args.output == Some(Output::Wide)).await;
        }
    }
    if args.fail_on_two_copies && !is_stale {
        check_copies(&client).await?;
    }
    if args.check { check(&reply, is_stale) } else { Ok(()) }
}

async fn check_copies(client: &Client) -> Result<(), CliError> {
    let (_, nodes) = objects::list(client, Resource::Node, "", "").await?;
    let message = match former_pods(&nodes).count() {
        0 => return Ok(()),
        1 => "1 pod may run twice".to_owned(),
        count => format!("{count} pods may run twice"),
    };
    Err(CliError { failure: Failure::TwoCopies, ..CliError::refused(message) }.inspect_with("holdfast why"))
}

/// The force-deleted pods that may still run on these nodes.
fn former_pods(nodes: &[Object]) -> impl Iterator<Item = &v1::FormerPod> {
    let statuses = nodes.iter().filter_map(|object| match object {
        Object::Node(node) => node.status.as_ref(),
        _ => None,
    });
    statuses.flat_map(|status| &status.former_pods)
}

/// Without a leader, the number of held pods may be out of date, so the missing leader goes first.
fn check(reply: &v1::StatusReply, is_stale: bool) -> Result<(), CliError> {
    let (failure, message, hint) = match reply.pods_held {
        _ if is_stale => (Failure::NoLeader, "no leader answers".to_owned(), "the logs of the servers say why"),
        0 => return Ok(()),
        1 => (Failure::HeldPods, "1 pod is held".to_owned(), "holdfast why"),
        count => (Failure::HeldPods, format!("{count} pods are held"), "holdfast why"),
    };
    Err(CliError { failure, ..CliError::refused(message) }.inspect_with(hint))
}

async fn show_cluster(client: &Client, reply: &v1::StatusReply, is_stale: bool) -> Result<(), CliError> {
    if is_stale {
        print::note(format!(
            "warning: no leader answers; {} shows its own state, which may be out of date",
            reply.answered_by
        ));
    }
    print::warnings(&reply.warnings);
    show_status(reply);
    if !is_stale {
        if let Some(outdated) = outdated_servers(reply) {
            print::line("");
            print::line(outdated);
        }
        show_nodes_and_holds(client).await?;
    }
    Ok(())
}

/// Shows the faults of a local cluster whose launcher runs, and if asked the addresses of its metrics.
async fn show_local(address: &ClusterAddress, is_wide: bool) {
    let ClusterAddress::Directory(dir) = address else { return };
    let Ok(mut control) = Control::connect(dir).await else { return };
    let Ok(local) = control.status().await else { return };
    if is_wide {
        let line = |process: &ProcessStatus| Some(format!("{}: http://{}/metrics", process.name, process.metrics?));
        print::line("");
        print::section("metrics:", local.processes.iter().filter_map(line));
    }
    if !local.faults.is_empty() {
        print::line("");
        print::line("faults:");
        local.faults.iter().for_each(|fault| print::line(format!("  {}: {}", fault.id, fault.kind)));
    }
}

fn show_status(reply: &v1::StatusReply) {
    let leader = if reply.leader.is_empty() { print::NONE } else { &reply.leader };
    let digest = &reply.digest;
    print::line(format!("cluster   {} (version {})", reply.cluster, reply.version));
    print::line(format!("leader    {leader}, term {}", reply.term));
    print::line(format!("revision  {}, state digest {digest}", reply.revision));
    print::line(format!("nodes     {} of {} ready", reply.nodes_ready, reply.nodes));
    print::line(format!("pods      {} of {} ready, {} held", reply.pods_ready, reply.pods, reply.pods_held));
    if !reply.identity.is_empty() {
        print::line(format!("identity  {}", reply.identity));
    }
    print::line("");
    member::table(&reply.members).print();
}

/// Names the servers that may not know the newest kinds of events, which are not written before all servers do.
fn outdated_servers(reply: &v1::StatusReply) -> Option<String> {
    let newest = reply.members.iter().map(|member| member.event_level).max().unwrap_or_default();
    let may_be_outdated = |member: &&v1::Member| member.event_level < newest || !member.reachable;
    let describe = |member: &v1::Member| {
        let is_there = member.reachable && !member.version.is_empty();
        let what = if is_there { format!("version {}", member.version) } else { "not reachable".to_owned() };
        format!("{} ({what})", member.name)
    };
    let names: Vec<String> = reply.members.iter().filter(may_be_outdated).map(describe).collect();
    let is_waiting = reply.event_level < newest && !names.is_empty();
    is_waiting.then(|| format!("new kinds of events wait until every server knows them; missing: {}", names.join(", ")))
}

async fn show_nodes_and_holds(client: &Client) -> Result<(), CliError> {
    let (_, nodes) = objects::list(client, Resource::Node, "", "").await?;
    if !nodes.is_empty() {
        print::line("");
        let rows: Vec<_> = nodes.iter().cloned().map(AnyObject::Typed).collect();
        columns::table(&Kind::Typed(Resource::Node), &rows, columns::TableOptions::default()).print();
    }
    let (_, pods) = objects::list(client, Resource::Pod, "", "").await?;
    let mut lines = Vec::new();
    for object in &pods {
        let Object::Pod(pod) = object else { continue };
        if status_column::is_held(pod) {
            let hold = pod.status.clone().unwrap_or_default().hold.unwrap_or_default();
            let (name, ago) = (object.name(), duration::age(&hold.since));
            let why = why::command(object.namespace(), &format!("pod/{name}"));
            lines.push(format!("held: pod/{name} on {} for {ago}; {why}", hold.node));
        }
    }
    for former in former_pods(&nodes) {
        let (pod, ago) = (format!("pod/{}", former.name), duration::age(&former.since));
        let why = why::command(&former.namespace, &pod);
        lines.push(format!("may run twice: {pod}, still on {} {ago} after it was declared dead; {why}", former.node));
    }
    if !lines.is_empty() {
        print::line("");
        lines.iter().for_each(print::line);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, version: &str, event_level: u32) -> v1::Member {
        let (name, version, reachable) = (name.to_owned(), version.to_owned(), !version.is_empty());
        v1::Member { name, version, event_level, reachable, ..v1::Member::default() }
    }

    #[test]
    fn servers_that_may_not_know_the_newest_events_are_named() {
        let [old, down, new] = [member("s1", "0.6.0", 5), member("s2", "", 0), member("s3", "0.7.0", 6)];
        let status = |members: &[&v1::Member], event_level| {
            let members = members.iter().copied().cloned().collect();
            outdated_servers(&v1::StatusReply { members, event_level, ..v1::StatusReply::default() })
        };
        let named = status(&[&old, &down, &new], 5).unwrap();
        assert!(named.ends_with("missing: s1 (version 0.6.0), s2 (not reachable)"), "{named}");
        assert_eq!(status(&[&old, &old], 5), None, "there is nothing newer");
        assert_eq!(status(&[&new, &new], 5), None, "the level is about to be raised");
        assert_eq!(status(&[&new, &down], 6), None, "the one that is down knows them, too");
    }
}
