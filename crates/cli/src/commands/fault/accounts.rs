//! The parts of the faults of service accounts that only a cluster can resolve.

use std::collections::BTreeSet;
use std::path::Path;

use client::Client;
use client::dynamic::{ApiResource, ListOptions, Watch};
use console::error::CliError;
use console::print;
use domain::id::Key;
use domain::record::{Store, StoreExt as _};
use domain::{State, StoredKind};
use faults::{FaultKind, Injection};
use trace::moment::Moment;
use trace::objects::Renderer;

use crate::past;

/// Refuses `NAMESPACE/NAME` of an account that a state lacks.
pub fn check_exists(state: &State, account: &str) -> Result<(), CliError> {
    let (namespace, name) = account.split_once('/').unwrap_or_default();
    let found = Store::Stored(StoredKind::ServiceAccount).find(state, &Key::new(namespace, name));
    found.map(drop).ok_or_else(|| CliError::refused(format!("there is no service account {account}")))
}

/// Whether `--at` takes this text outside of a scenario.
pub fn is_moment(text: &str) -> bool {
    text.parse::<Moment>().is_ok()
}

/// Replaces the kind by the name that requests have, and the moment by its revision. Refuses a fault that could hit nothing.
pub(super) async fn resolve(
    injection: &mut Injection,
    namespace: &str,
    dir: &Path,
    client: &Client,
) -> Result<(), CliError> {
    let Some(FaultKind::OfAccount { account, .. }) = injection.of_account(namespace)? else { return Ok(()) };
    let trace = past::read(dir)?;
    let state = &trace.log.end;
    check_exists(state, &account)?;
    match injection {
        Injection::Crash { after: Some(write), container, .. } => {
            write.resource = resource_name(client, state, &write.resource, &write.subresource).await?;
            container.iter().try_for_each(|name| check_has_container(state, &account, name))?;
        }
        Injection::Fail { request, .. } => {
            request.resource = resource_name(client, state, &request.resource, &request.subresource).await?;
            if !["", "status", "scale", "eviction"].contains(&request.subresource.as_str()) {
                return Err(CliError::usage("--request: expected no subresource, or status, scale or eviction"));
            }
        }
        Injection::Lag(view) => view.kind = resource_name(client, state, &view.kind, "").await?,
        Injection::Stale { view, at } => {
            view.kind = resource_name(client, state, &view.kind, "").await?;
            let moment = at.parse().map_err(|error| CliError::usage(format!("--at: {error}")))?;
            let revision = trace.state_after(trace.find(moment)?.count).revision.0;
            check_is_kept(client, &view.kind, revision).await?;
            *at = revision.to_string();
        }
        _ => {}
    }
    Ok(())
}

/// The name that requests have for the kind that a word names, such as `statefulsets.apps` for `sts`. The kind must have the
/// subresource, unless that is empty.
async fn resource_name(client: &Client, state: &State, word: &str, subresource: &str) -> Result<String, CliError> {
    let resource = Renderer::default().kind_named(state, word);
    let Some(resource) = resource else {
        // Without a leader, the files may lack a definition. This call then fails with the true cause.
        client::dynamic::ApiResource::all(client).await?;
        return Err(CliError::refused(format!("the cluster has no kind {word:?}")));
    };
    let name = resource.row.qualify(&resource.row.plural);
    if !subresource.is_empty() && !resource.subresources().contains(&subresource) {
        return Err(CliError::refused(format!("{name} have no subresource {subresource:?}")));
    }
    Ok(name)
}

/// An account without pods passes, because the fault may wait for its first pod.
fn check_has_container(state: &State, account: &str, wanted: &str) -> Result<(), CliError> {
    let names: BTreeSet<&str> = state
        .pods
        .iter()
        .filter(|(key, pod)| account.split_once('/') == Some((key.namespace.as_str(), pod.template.account())))
        .flat_map(|(_, pod)| pod.template.every_container().map(|container| container.name.as_str()))
        .collect();
    if names.is_empty() || names.contains(wanted) {
        return Ok(());
    }
    let names = print::some_names(names);
    Err(CliError::refused(format!("the pods of the account {account} have no container {wanted:?}, only {names}")))
}

/// The files of a server reach further back than its memory, from which it serves lists.
async fn check_is_kept(client: &Client, kind: &str, revision: u64) -> Result<(), CliError> {
    let resource = ApiResource::find(client, kind).await?;
    match Watch::start(client, &resource, &ListOptions::default(), Some(revision)).await {
        Err(client::Error::Status(status)) if status.code() == tonic::Code::OutOfRange => {
            Err(CliError::refused(format!("--at: the servers no longer have the {kind} of revision {revision}")))
        }
        started => Ok(started.map(drop)?),
    }
}
