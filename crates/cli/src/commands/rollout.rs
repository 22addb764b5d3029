//! `rollout`: follows, undoes, restarts, pauses and resumes the rollout of a set, and shows its history.

use std::time::Duration;

use api::v1::stateful_sets_client::StatefulSetsClient;
use api::{manifest, v1};
use clap::Subcommand;
use client::{Client, change, read, request_id_or_new};
use console::duration;
use console::error::CliError;
use console::print::{self, Table};
use futures_util::future::BoxFuture;
use tokio::time::Instant;

use crate::deployments::Deployment;
use crate::kinds::{Kind, for_kubectl};
use crate::output::columns::change_cause;
use crate::targets::{Targets, name_of_set};

/// The pause between two reads of a rollout that is followed.
const READ_PAUSE_MS: u64 = 100;

#[derive(Debug, Subcommand)]
pub enum Rollout {
    /// Follow a rollout until it is complete.
    Status {
        /// The set, deployment or daemonset: KIND NAME or KIND/NAME.
        #[arg(required = true, num_args = 1..=2)]
        target: Vec<String>,
        /// Follow the rollout; --watch=false prints its state once.
        #[arg(long, num_args = 0..=1, default_value_t = true, default_missing_value = "true", action = clap::ArgAction::Set)]
        watch: bool,
        /// Time after which the command gives up [default: never].
        #[arg(long, value_name = "TIME", value_parser = duration::parse_ms)]
        timeout: Option<u64>,
    },
    /// List the revisions of a StatefulSet.
    History {
        /// The set: sts NAME or sts/NAME.
        #[arg(required = true, num_args = 1..=2)]
        target: Vec<String>,
        /// Print the pod template of this revision.
        #[arg(long)]
        revision: Option<i64>,
    },
    /// Go back to an earlier revision.
    Undo {
        /// The set: sts NAME or sts/NAME.
        #[arg(required = true, num_args = 1..=2)]
        target: Vec<String>,
        /// Revision to go back to [default: the previous one].
        #[arg(long, value_name = "REVISION", default_value_t = 0, hide_default_value = true)]
        to_revision: i64,
    },
    /// Replace all pods, one after another.
    Restart {
        /// The set, deployment or daemonset: KIND NAME or KIND/NAME.
        #[arg(required = true, num_args = 1..=2)]
        target: Vec<String>,
    },
    /// Pause a rollout: pods are not replaced when the template changes.
    Pause {
        /// The set: sts NAME or sts/NAME.
        #[arg(required = true, num_args = 1..=2)]
        target: Vec<String>,
    },
    /// Resume a paused rollout.
    Resume {
        /// The set: sts NAME or sts/NAME.
        #[arg(required = true, num_args = 1..=2)]
        target: Vec<String>,
    },
}

/// Carries out one of the verbs.
pub fn run<'a>(
    client: &'a Client,
    verb: &'a Rollout,
    namespace: &'a str,
    request_id: Option<&'a String>,
) -> BoxFuture<'a, Result<(), CliError>> {
    Box::pin(async move {
        match verb {
            Rollout::Status { target, watch, timeout } => match Targets::resolve(client, target).await?.one()? {
                (Kind::Typed(resource), name) => {
                    status(client, name_of_set((resource, name))?, namespace, *watch, *timeout).await
                }
                (kind, name) => {
                    deployment(client, &kind, namespace, &name)?.follow(*watch, *timeout, print::line).await
                }
            },
            Rollout::History { target, revision } => history(client, target, namespace, *revision).await,
            Rollout::Undo { target, to_revision } => {
                let name = Targets::parse_set(target)?;
                let request = v1::RolloutUndoRequest {
                    namespace: namespace.to_owned(),
                    name: name.clone(),
                    to_revision: *to_revision,
                    request_id: request_id_or_new(request_id)?,
                    expected_revision: None,
                };
                let reply = change!(client, StatefulSetsClient.rollout_undo(request)).map_err(|error| {
                    let error = CliError::from(error);
                    match error.is_not_found() {
                        true => error,
                        false => error.hint(format!("holdfast rollout history statefulset/{name}")),
                    }
                })?;
                let word =
                    if reply.warnings.is_empty() { "rolled back" } else { "skipped rollback: it is there already" };
                print::line(format!("statefulset.apps/{name} {word}"));
                Ok(())
            }
            Rollout::Restart { target } => {
                let (kind, name) = Targets::resolve(client, target).await?.one()?;
                if let Kind::Typed(resource) = kind {
                    let request = request(name_of_set((resource, name.clone()))?, namespace, request_id)?;
                    print::warnings(&change!(client, StatefulSetsClient.restart(request))?.warnings);
                } else {
                    deployment(client, &kind, namespace, &name)?.restart(request_id).await?;
                }
                print::line(format!("{} restarted", kind.output_name(&name)));
                Ok(())
            }
            Rollout::Pause { target } => {
                let name = Targets::parse_set(target)?;
                print::warnings(
                    &change!(client, StatefulSetsClient.pause(request(name.clone(), namespace, request_id)?))?.warnings,
                );
                print::line(format!("statefulset.apps/{name} paused"));
                Ok(())
            }
            Rollout::Resume { target } => {
                let name = Targets::parse_set(target)?;
                print::warnings(
                    &change!(client, StatefulSetsClient.resume(request(name.clone(), namespace, request_id)?))?
                        .warnings,
                );
                print::line(format!("statefulset.apps/{name} resumed"));
                Ok(())
            }
        }
    })
}

fn deployment<'a>(
    client: &'a Client,
    kind: &'a Kind,
    namespace: &'a str,
    name: &'a str,
) -> Result<Deployment<'a>, CliError> {
    let resource = kind.as_rolling().ok_or_else(|| for_kubectl(&kind.word()))?;
    Ok(Deployment { client, resource, namespace, name })
}

/// Follows the rollout of a set to its end.
async fn status(
    client: &Client,
    name: String,
    namespace: &str,
    is_followed: bool,
    within_ms: Option<u64>,
) -> Result<(), CliError> {
    let deadline = within_ms.map(|ms| Instant::now() + Duration::from_millis(ms));
    let mut shown = String::new();
    loop {
        let request = v1::GetRequest { namespace: namespace.to_owned(), name: name.clone(), stale: false, at: None };
        let reply = read!(client, StatefulSetsClient.rollout_status(request))?;
        if reply.message != shown {
            print::line(&reply.message);
            shown.clone_from(&reply.message);
        }
        if reply.done || !is_followed || print::is_closed() {
            return Ok(());
        }
        if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            let blocked = if reply.blocked_by.is_empty() { format!("statefulset/{name}") } else { reply.blocked_by };
            return Err(CliError::refused(format!("timed out: the rollout of {name} is not complete"))
                .inspect_with(format!("holdfast why {blocked}")));
        }
        tokio::time::sleep(Duration::from_millis(READ_PAUSE_MS)).await;
    }
}

fn request(name: String, namespace: &str, request_id: Option<&String>) -> Result<v1::RolloutRequest, CliError> {
    let request_id = request_id_or_new(request_id)?;
    Ok(v1::RolloutRequest { namespace: namespace.to_owned(), name, request_id, expected_revision: None })
}

async fn history(client: &Client, target: &[String], namespace: &str, revision: Option<i64>) -> Result<(), CliError> {
    let name = Targets::parse_set(target)?;
    let request = v1::GetRequest { namespace: namespace.to_owned(), name: name.clone(), stale: false, at: None };
    let revisions = read!(client, StatefulSetsClient.rollout_history(request))?.items;
    let Some(wanted) = revision.filter(|number| *number != 0) else {
        print::line(format!("statefulset.apps/{name}"));
        let mut table = Table::new(["REVISION", "CHANGE-CAUSE"]);
        for revision in &revisions {
            table.row(vec![revision.revision.to_string(), change_cause(revision)]);
        }
        table.print();
        return Ok(());
    };
    let found = revisions.into_iter().find(|revision| revision.revision == wanted);
    let found = found.ok_or_else(|| {
        CliError::not_found(format!("statefulset {name:?} has no revision {wanted}"))
            .hint(format!("holdfast rollout history statefulset/{name}"))
    })?;
    print::line(format!("statefulset.apps/{name} with revision #{wanted}"));
    let template = found.data.and_then(|data| data.spec).and_then(|spec| spec.template);
    print::lines(&manifest::to_yaml(&template.unwrap_or_default())?);
    Ok(())
}
