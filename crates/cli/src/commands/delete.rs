//! `delete`: deletes objects, and waits until they are gone if that is asked for.

use std::time::Duration;

use api::manifest::Object;
use api::{reason, status_column};
use clap::{Args, ValueEnum};
use client::dynamic::{self, ApiResource, Propagation, WriteOptions};
use client::objects::{self, DeleteOptions};
use client::{Client, Resource};
use console::error::CliError;
use console::{duration, print};
use domain::extra::{FOREGROUND, ORPHAN};
use tokio::time::Instant;

use crate::any_object;
use crate::assertion;
use crate::commands::why;
use crate::deletion::{PendingDeletion, kept_by};
use crate::kinds::Kind;
use crate::manifests::Sources;
use crate::request_id::check_single_change;
use crate::served::{Entry, Served};
use crate::targets::{self, Selection};

#[derive(Debug, Args)]
#[command(mut_group("Sources", |sources| sources.conflicts_with_all(["targets", "all", "selector"])))]
pub struct Delete {
    /// The objects: KIND NAME… or KIND/NAME….
    #[arg(required_unless_present_any = ["files", "kustomize"])]
    pub targets: Vec<String>,
    #[command(flatten)]
    pub sources: Sources,
    #[command(flatten)]
    pub selection: Selection,
    /// Seconds for each pod to stop [default: the pod's grace period].
    #[arg(long, value_name = "SECONDS")]
    pub grace_period: Option<i64>,
    /// Stop pods at once; the same as --grace-period=1.
    #[arg(long, conflicts_with_all = ["grace_period", "force"])]
    pub now: bool,
    /// Delete a pod without proof that its processes are dead: you assert that they are.
    #[arg(long)]
    pub force: bool,
    /// Delete the objects that it owns, such as the pods of a set, after it (background) or before it (foreground), or keep them
    /// (orphan).
    #[arg(long, value_enum, default_value = "background")]
    pub cascade: Cascade,
    /// Wait until the objects are gone, instead of returning when the deletion is recorded.
    #[arg(long, num_args = 0..=1, require_equals = true, default_value_t = false, default_missing_value = "true",
        hide_default_value = true, action = clap::ArgAction::Set)]
    pub wait: bool,
    /// Time after which --wait gives up.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration::parse_ms)]
    pub timeout: u64,
    /// Treat objects that do not exist as deleted.
    #[arg(long)]
    pub ignore_not_found: bool,
    /// Print only KIND/NAME of each object.
    #[arg(short, long, value_enum)]
    output: Option<OnlyName>,
}

/// The only output form besides a sentence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum OnlyName {
    Name,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Cascade {
    Background,
    Foreground,
    Orphan,
}

/// Deletes objects.
pub(crate) async fn run(
    client: &Client,
    args: &Delete,
    namespace: Option<&str>,
    request_id: Option<&String>,
) -> Result<(), CliError> {
    let objects = named_objects(client, args, namespace).await?;
    check_single_change(request_id, objects.len())?;
    // Selected objects may have been deleted by others since they were listed.
    let ignores_missing = args.ignore_not_found || args.selection.is_given();
    let grace_period = if args.now { Some(1) } else { args.grace_period };
    let grace = match (grace_period, args.force) {
        (Some(seconds), true) if 0 < seconds => {
            return Err(CliError::usage("--force cannot be combined with a --grace-period above 0"));
        }
        (_, true) => Some(0),
        // Only --force may skip the orderly stop.
        (Some(0), false) => Some(1),
        (seconds, false) => seconds,
    };
    let options = DeleteOptions {
        grace_period_seconds: grace,
        force: args.force,
        orphan: args.cascade == Cascade::Orphan,
        request_id: request_id.cloned(),
    };
    let (mut pending, mut missing) = (Vec::new(), Vec::new());
    for (kind, namespace, name) in &objects {
        let failed_check = assertion::warn(client, kind, (namespace, name), args.force).await;
        // The uid must be read before the deletion: afterwards the name may belong to the pod's successor.
        let wait_for = match args.wait {
            true => Some(PendingDeletion::find(client, kind.clone(), namespace, name.clone()).await?),
            false => None,
        };
        let dynamic::Deleted { is_gone, warnings, .. } =
            match delete_one(client, (kind, namespace, name), args.cascade, &options).await {
                Err(error) if error.is_not_found() && ignores_missing => continue,
                // The other objects are deleted all the same.
                Err(error) if error.is_not_found() => {
                    missing.push(kind.not_found(name));
                    continue;
                }
                result => result?,
            };
        print::warnings(&warnings);
        // A deletion that is refused has the same error as its dry run, so this is printed only afterwards.
        if let Some(error) = failed_check {
            print::note(assertion::unchecked(&error));
        }
        let word = if is_gone { "deleted" } else { "deletion requested" };
        match args.output {
            Some(OnlyName::Name) => print::line(kind.output_name(name)),
            None => print::line(format!("{} {name:?} {word}", kind.qualified_name())),
        }
        if !is_gone {
            note_obstacles(client, kind, namespace, name).await;
        }
        pending.extend(wait_for.filter(|_| !is_gone));
    }
    let deadline = Instant::now() + Duration::from_millis(args.timeout);
    for pending in pending {
        pending.wait_gone(client, Some(deadline)).await?;
    }
    let last = missing.pop();
    missing.iter().for_each(print::error);
    last.map_or(Ok(()), Err)
}

async fn delete_one(
    client: &Client,
    (kind, namespace, name): (&Kind, &str, &str),
    cascade: Cascade,
    options: &DeleteOptions,
) -> Result<dynamic::Deleted, client::Error> {
    let resource = match kind {
        Kind::Dynamic(resource) => resource.clone(),
        Kind::Typed(resource) => {
            // The services of the kinds have no field for a propagation, and keep that of an earlier deletion.
            let is_typed = match cascade {
                Cascade::Background => !has_propagation(client, *resource, namespace, name).await?,
                Cascade::Orphan => *resource == Resource::StatefulSet,
                Cascade::Foreground => false,
            };
            if is_typed {
                match objects::delete_with_warnings(client, *resource, namespace, name, options).await {
                    // The request that is repeated may have gone the other way, and removed that finalizer.
                    Err(error) if error.reason() == reason::REQUEST_ID_REUSED => {}
                    deleted => return deleted,
                }
            }
            ApiResource::find(client, resource.plural()).await?
        }
    };
    let options = dynamic::DeleteOptions {
        propagation: match cascade {
            Cascade::Background => Propagation::Background,
            Cascade::Foreground => Propagation::Foreground,
            Cascade::Orphan => Propagation::Orphan,
        },
        grace_period_seconds: options.grace_period_seconds,
        force: options.force,
        write: WriteOptions { request_id: options.request_id.clone(), ..WriteOptions::default() },
    };
    dynamic::delete(client, &resource, namespace, name, &options).await
}

/// Whether an object has the finalizer of a deletion in the foreground, or of one that orphans.
async fn has_propagation(
    client: &Client,
    resource: Resource,
    namespace: &str,
    name: &str,
) -> Result<bool, client::Error> {
    let object = objects::find(client, resource, namespace, name).await?;
    let mut finalizers = object.iter().filter_map(Object::metadata).flat_map(|metadata| &metadata.finalizers);
    Ok(finalizers.any(|name| [FOREGROUND, ORPHAN].contains(&name.as_str())))
}

async fn named_objects(
    client: &Client,
    args: &Delete,
    namespace: Option<&str>,
) -> Result<Vec<(Kind, String, String)>, CliError> {
    if !args.sources.is_empty() {
        let given = args.sources.read_allowing_none(namespace)?;
        if given.objects.is_empty() {
            print::note("No resources found");
        }
        let mut served = Served::find(client, &given.objects).await?;
        served.print_skipped();
        // A namespace takes its objects along, and they would be reported as missing.
        served.entries.sort_by_key(|entry| entry.kind.is_namespace());
        let named = |Entry { kind, object, .. }| (kind, object.namespace().to_owned(), object.name().to_owned());
        return Ok(served.entries.into_iter().map(named).collect());
    }
    let namespace = namespace.unwrap_or("default");
    let objects = targets::find_objects_to_change(client, &args.targets, &args.selection, namespace).await?;
    Ok(objects.into_iter().map(|(kind, name)| (kind, namespace.to_owned(), name)).collect())
}

/// Names the hold and the finalizers that keep an object. If it cannot be read, the deletion has succeeded all the same.
async fn note_obstacles(client: &Client, kind: &Kind, namespace: &str, name: &str) {
    let Ok(Some(object)) = any_object::find(client, kind, namespace, name).await else { return };
    let target = format!("{}/{name}", kind.word());
    let why = why::command(namespace, &target);
    if matches!(object.as_typed(), Some(Object::Pod(pod)) if status_column::is_held(pod)) {
        print::note(format!("{target} is held and is not deleted until its hold ends: {why}"));
    }
    if let Some(finalizers) = kept_by(&object) {
        print::note(format!("{target} is kept by {finalizers}: {why}"));
    }
}
