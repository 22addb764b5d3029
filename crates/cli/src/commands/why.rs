//! `why`: explains the state of an object, and names what would end a wait; or lists the problems of the whole cluster.

use api::v1;
use api::v1::cluster_client::ClusterClient;
use api::v1::history_client::HistoryClient;
use clap::Args;
use client::dynamic::ApiResource;
use client::{Client, Resource, read};
use console::duration;
use console::error::CliError;
use console::print::{self, Table, section};
use futures_util::future::BoxFuture;

use crate::kinds::Kind;
use crate::output::namespace;
use crate::past::view::{At, View};
use crate::targets::Targets;

/// How many problems are listed: a small terminal shows them all.
const PROBLEMS_MAX: u32 = 20;

/// The flags of `why`.
#[derive(Debug, Args)]
pub struct Why {
    /// The object: NAME, KIND/NAME or KIND NAME. A bare name can refer to a pod, set, claim, node or deployment
    /// [default: list all problems].
    #[arg(num_args = 1..=2)]
    target: Vec<String>,
    #[command(flatten)]
    pub(crate) at: At,
}

/// Explains an object, or lists all problems if none is named.
pub(crate) async fn run(view: &View, args: &Why, namespace: Option<&str>) -> Result<(), CliError> {
    let client = &view.client;
    match args.target.is_empty() {
        true => list_problems(view, namespace.unwrap_or_default()).await,
        false => explain(client, args, namespace.unwrap_or("default")).await,
    }
}

/// Lists what is wrong in the cluster. If anything is, the result is an error without a message, for the exit code.
async fn list_problems(view: &View, namespace: &str) -> Result<(), CliError> {
    let client = &view.client;
    let request = v1::ListProblemsRequest {
        namespace: namespace.to_owned(),
        limit: PROBLEMS_MAX,
        stale: false,
        at: client.at_field(),
    };
    let reply = read!(client, HistoryClient.list_problems(request))?;
    client.check_moment(reply.revision)?;
    print::warnings(&reply.warnings);
    // The log does not say which servers answered.
    let members = match view.is_past {
        true => Vec::new(),
        false => read!(client, ClusterClient.list_members(v1::ListMembersRequest { stale: false }))?.members,
    };
    let silent: Vec<_> = members.iter().filter(|member| !member.reachable).collect();
    if silent.is_empty() && reply.items.is_empty() {
        print::sentence("nothing is wrong: all servers, nodes, pods, sets and claims are as they should be");
        return Ok(());
    }
    let mut table = Table::default();
    for member in silent {
        table.row(vec!["holdfast member list".to_owned(), format!("server {} does not answer", member.name)]);
    }
    reply.items.iter().for_each(|problem| table.row(problem_cells(problem)));
    let lines = table.render(&table.widths(&[]), false);
    let remaining = (reply.remaining != 0).then(|| format!("and {} more", reply.remaining));
    section("problems, each with the command that explains it:", lines.lines().map(str::to_owned).chain(remaining));
    Err(CliError::quiet())
}

/// The command that explains the first object with a problem, and the problem.
fn problem_cells(problem: &v1::Problem) -> Vec<String> {
    let first = problem.first.clone().unwrap_or_default();
    let resource = Resource::of_kind(&first.kind);
    let kind = resource.map_or(first.kind.to_lowercase(), |resource| resource.short().to_owned());
    let summary = match (problem.count, resource) {
        (2.., Some(resource)) => format!("{} ({} {})", problem.summary, problem.count, resource.plural()),
        (2.., None) => format!("{} ({} of this kind)", problem.summary, problem.count),
        _ => problem.summary.clone(),
    };
    vec![command(&first.namespace, &format!("{kind}/{}", first.name)), summary]
}

/// Explains the state of an object. A name without a kind is that of a pod, or else of a set, a claim, a node or a deployment.
async fn explain(client: &Client, args: &Why, namespace: &str) -> Result<(), CliError> {
    let not_found = |message| CliError::not_found(message).inspect_with("holdfast get all,pvc,nodes -A");
    let name = match args.target.as_slice() {
        [name] if !name.contains('/') => name,
        words => {
            let (kind, name) = Targets::resolve(client, words).await?.one()?;
            if kind == Kind::Typed(Resource::Attachment) {
                let message = "only the attachments of CSI drivers have explanations: the others follow from pods";
                return Err(CliError::refused(message).inspect_with("holdfast why pod/NAME"));
            }
            let mut reply = ask(client, &kind, namespace, &name).await?;
            if reply.is_none() && kind == Kind::Typed(Resource::Endpoints) {
                // Nobody has written them, so they follow from their service.
                reply = ask(client, &Kind::Typed(Resource::Service), namespace, &name).await?;
            }
            return reply
                .map(|reply| show_why(&reply))
                .ok_or_else(|| not_found(format!("{} {name:?} not found", kind.word())));
        }
    };
    for resource in [Resource::Pod, Resource::StatefulSet, Resource::Claim, Resource::Node] {
        if let Some(reply) = ask(client, &Kind::Typed(resource), namespace, name).await? {
            show_why(&reply);
            return Ok(());
        }
    }
    let mut served = ApiResource::all(client).await?.into_iter().map(Kind::Dynamic);
    let reply = match served.find(|kind| kind.as_deployments().is_some()) {
        Some(deployments) => ask(client, &deployments, namespace, name).await?,
        None => None,
    };
    let message = format!("no pod, statefulset, persistentvolumeclaim, node or deployment {name:?} found");
    reply.map(|reply| show_why(&reply)).ok_or_else(|| not_found(message))
}

/// The explanation of an object, or nothing if it does not exist.
pub fn ask<'a>(
    client: &'a Client,
    kind: &'a Kind,
    namespace: &'a str,
    name: &'a str,
) -> BoxFuture<'a, Result<Option<v1::WhyReply>, CliError>> {
    Box::pin(async move {
        let request = v1::WhyRequest {
            kind: kind.name().to_owned(),
            namespace: if kind.is_namespaced() { namespace.to_owned() } else { String::new() },
            name: name.to_owned(),
            stale: false,
            at: client.at_field(),
        };
        match read!(client, HistoryClient.why(request)) {
            Err(error) if error.is_not_found() => Ok(None),
            Err(error) => Err(error.into()),
            Ok(reply) => Ok(client.check_moment(reply.revision).and(Ok(Some(reply)))?),
        }
    })
}

/// Prints an explanation.
pub fn show_why(reply: &v1::WhyReply) {
    print::sentence(&reply.sentence);
    if let Some(blocking) = &reply.blocked_by {
        let word = blocking.kind.to_lowercase();
        let name = &blocking.name;
        print::line(if word.is_empty() { format!("blocked by: {name}") } else { format!("blocked by: {word}/{name}") });
    }
    if reply.since_ms != 0 {
        let revision =
            if reply.since_revision == 0 { String::new() } else { format!(", revision {}", reply.since_revision) };
        let ago = duration::age_at(reply.since_ms, duration::shown_ms());
        print::line(format!("since:      {} ({ago} ago{revision})", api::time::format_ms(reply.since_ms)));
    }
    section("evidence:", reply.evidence.iter().map(String::clone));
    section("ways to end it:", reply.exits.iter().map(exit_line));
}

/// An exit as a line of text: the command, and what it means.
pub fn exit_line(exit: &v1::Exit) -> String {
    match (exit.command.is_empty(), exit.message.is_empty()) {
        (true, _) => exit.message.clone(),
        (false, true) => exit.command.clone(),
        (false, false) => format!("{}    ({})", exit.command, exit.message),
    }
}

/// The command that explains an object, for hints.
pub(crate) fn command(namespace: &str, target: &str) -> String {
    format!("holdfast why {target}{}", namespace::flag(namespace))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_is_shown_with_its_command_and_the_number_of_objects() {
        let first = v1::ObjectReference {
            kind: "Pod".into(),
            namespace: "blue".into(),
            name: "web-0".into(),
            ..v1::ObjectReference::default()
        };
        let problem = |count| v1::Problem {
            summary: "stopping".into(),
            first: Some(first.clone()),
            count,
            ..v1::Problem::default()
        };
        assert_eq!(problem_cells(&problem(1)), ["holdfast why pod/web-0 -n blue", "stopping"]);
        assert_eq!(problem_cells(&problem(3)), ["holdfast why pod/web-0 -n blue", "stopping (3 pods)"]);
    }
}
