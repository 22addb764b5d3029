//! `apply`: creates and changes objects as manifests say. All manifests are checked before the first is applied.

use api::convert::LAST_APPLIED;
use api::manifest::{self, Object};
use api::patch::three_way;
use clap::{Args, ValueEnum};
use client::objects::{self, ApplyOptions};
use client::{Client, ClusterAddress, Resource};
use serde_json::Value;

use crate::commands::readiness::Waiting;
use crate::error::CliError;
use crate::manifests::{Manifest, Sources, nothing_changed, with_location};
use crate::output::duration;
use crate::output::print;
use crate::stored_object::CONFLICTS_MAX;
use crate::{conflicts, missing_images};

#[derive(Debug, Args)]
#[command(mut_arg("files", |files| files.required_unless_present("kustomize")))]
pub struct Apply {
    #[command(flatten)]
    pub sources: Sources,
    /// Refuse to change a field that another command or client has changed since the last apply.
    #[arg(long)]
    server_side: bool,
    /// With --server-side: change such fields all the same.
    #[arg(long, requires = "server_side")]
    force_conflicts: bool,
    /// Accepted as by kubectl; all applies count as those of one manager.
    #[arg(long, value_name = "NAME")]
    field_manager: Option<String>,
    /// Check the manifests and change nothing; `client` and `server` both check on a server.
    #[arg(long, num_args = 0..=1, require_equals = true, default_value = "none", default_missing_value = "server",
        hide_default_value = true, value_enum)]
    dry_run: DryRun,
    /// Wait until all sets of the manifests are ready.
    #[arg(long)]
    wait: bool,
    /// Time after which --wait gives up.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = duration::parse_ms)]
    timeout: u64,
}

/// The values of kubectl.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum DryRun {
    None,
    Client,
    Server,
}

/// Applies manifests.
pub(crate) async fn run(
    address: &ClusterAddress,
    args: &Apply,
    namespace: Option<&str>,
    request_id: Option<&String>,
) -> Result<(), CliError> {
    let (client, manifests) = (&Client::new(address), args.sources.read(namespace)?);
    let given = &manifests.objects;
    manifests.print_warnings();
    if request_id.is_some() && given.len() != 1 {
        return Err(CliError::usage(format!(
            "--request-id repeats one change: expected one object, not {}",
            given.len()
        )));
    }
    let is_dry = args.dry_run != DryRun::None;
    let options = ApplyOptions { dry_run: is_dry, request_id: request_id.cloned(), ..ApplyOptions::default() };
    if args.server_side && !args.force_conflicts {
        conflicts::refuse(client, given).await?;
    }
    let report = if args.server_side { Report::ServerSide } else { Report::Changes };
    let sets = apply_all(client, given, &options, report).await?;
    missing_images::warn(address, given).await;
    if args.wait && !is_dry {
        let mut waiting = Waiting::new(client, &sets);
        for (namespace, name) in &sets {
            waiting.until_ready(namespace, name, args.timeout).await?;
        }
    }
    manifests.check_skipped()
}

/// The line that is printed for each object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Report {
    Nothing,
    /// Whether it was created, configured or unchanged.
    Changes,
    /// The word of `kubectl apply --server-side`.
    ServerSide,
}

/// Merges a manifest into the object as it is now.
pub(crate) fn merge(given: &Object, live: Option<&Object>) -> Result<Object, CliError> {
    let mut new = serde_json::to_value(given)?;
    if let Some(Value::Object(annotations)) = new.pointer_mut("/metadata/annotations") {
        annotations.remove(LAST_APPLIED);
    }
    let applied = serde_json::to_string(&new)?;
    let mut object = match live {
        None => new,
        Some(live) => {
            let live = serde_json::to_value(live)?;
            let last = live["metadata"]["annotations"][LAST_APPLIED].as_str().unwrap_or("null");
            // Another client may have written something there that is not JSON.
            let last: Value = serde_json::from_str(last).unwrap_or_default();
            three_way(&last, &new, &live)
        }
    };
    object["metadata"]["annotations"][LAST_APPLIED] = Value::String(applied);
    manifest::parse_json(&object).map_err(|errors| {
        let mistakes = errors.iter().map(|error| format!("{}: {}", error.path, error.message));
        let mistakes = mistakes.collect::<Vec<_>>().join("; ");
        CliError::refused(format!("the manifest cannot be merged into the existing object: {mistakes}"))
    })
}

/// Applies one manifest, again if the object is changed meanwhile. Returns the object before and after, and warnings.
pub(crate) async fn apply_one(
    client: &Client,
    given: &Manifest,
    options: &ApplyOptions,
) -> Result<(Option<Object>, Object, Vec<String>), CliError> {
    let object = given.object();
    let resource = applicable(object)?;
    let mut conflicts = 0;
    loop {
        let before = objects::find(client, resource, object.namespace(), object.name()).await?;
        let merged = merge(object, before.as_ref())?;
        let options = match &before {
            Some(before) => options.clone().changing(before, &merged),
            None => ApplyOptions { expected_revision: Some(0), ..options.clone() },
        };
        match objects::apply(client, merged, &options).await {
            Err(error) if error.is_conflict() && conflicts < CONFLICTS_MAX => conflicts += 1,
            result => {
                let (after, warnings) = result?;
                return Ok((before, after, warnings));
            }
        }
    }
}

/// Checks all manifests, then applies them. Returns the namespaces and names of the sets among them.
pub async fn apply_all(
    client: &Client,
    given: &[Manifest],
    options: &ApplyOptions,
    report: Report,
) -> Result<Vec<(String, String)>, CliError> {
    let (check, mut refused) = (ApplyOptions { dry_run: true, ..ApplyOptions::default() }, Vec::new());
    for given in given {
        match apply_one(client, given, &check).await {
            Err(error) if error.is_refusal() => refused.push((given, with_location(given, error))),
            checked => drop(checked.map_err(|error| with_location(given, error))?),
        }
    }
    refuse_all(refused)?;
    let mut sets = Vec::new();
    for given in given {
        let object = given.object();
        let resource = applicable(object)?;
        let applied = apply_one(client, given, options).await;
        let (before, after, warnings) = applied.map_err(|error| with_location(given, error))?;
        for warning in warnings {
            print::note(format!("warning: {warning}"));
        }
        let word = match before {
            _ if report == Report::ServerSide => "serverside-applied",
            None => "created",
            Some(before) if without_server_fields(&before)? == without_server_fields(&after)? => "unchanged",
            Some(_) => "configured",
        };
        let suffix = if options.dry_run { " (dry run)" } else { "" };
        if report != Report::Nothing {
            print::line(format!("{}/{} {word}{suffix}", resource.qualified_name(), object.name()));
            if !options.dry_run {
                print_node_ports(&after);
            }
        }
        if resource == Resource::StatefulSet {
            sets.push((object.namespace().to_owned(), object.name().to_owned()));
        }
    }
    Ok(sets)
}

/// The error with all mistakes of the manifests that the servers have refused. A server names only the first one of each.
pub(crate) fn refuse_all(mut refused: Vec<(&Manifest, CliError)>) -> Result<(), CliError> {
    let mistakes_of = |(given, error): &(&Manifest, CliError)| match given.findings() {
        findings if findings.first() == Some(&error.message) => findings,
        _ => vec![error.message.clone()],
    };
    let mistakes: Vec<String> = refused.iter().flat_map(mistakes_of).collect();
    match refused.pop() {
        None => Ok(()),
        Some((_, only)) if mistakes.len() == 1 => Err(only),
        Some(_) => Err(nothing_changed(mistakes)),
    }
}

/// Says at which ports of the nodes a service is reached.
pub(crate) fn print_node_ports(object: &Object) {
    let Object::Service(service) = object else { return };
    for port in service.spec.iter().flat_map(|spec| &spec.ports).filter(|port| port.node_port != 0) {
        print::note(format!(
            "port {} of service/{} is port {} of every node",
            port.port,
            object.name(),
            port.node_port
        ));
    }
}

pub(crate) fn applicable(object: &Object) -> Result<Resource, CliError> {
    let kind = object.kind().kind;
    match Resource::of_kind(kind) {
        Some(Resource::Node | Resource::Attachment | Resource::Event | Resource::Revision) | None => {
            Err(client::Error::NotApplicable(kind).into())
        }
        Some(resource) => Ok(resource),
    }
}

/// The fields that a user sets, without those that the server adds.
pub(crate) fn without_server_fields(object: &Object) -> Result<Value, CliError> {
    let mut value = serde_json::to_value(object)?;
    if let Value::Object(fields) = &mut value {
        fields.remove("status");
        if let Some(Value::Object(metadata)) = fields.get_mut("metadata") {
            metadata.retain(|field, _| field == "labels" || field == "annotations");
        }
    }
    Ok(value)
}
