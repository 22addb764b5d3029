//! `apply --kubernetes-api`: a server-side apply of each object through the Kubernetes API, which refuses one that breaks a rule in CEL.

use std::time::Duration;

use client::dynamic::ApiResource;
use client::{Client, ClusterAddress};
use console::error::CliError;
use console::print;
use hyper::{Method, StatusCode};
use serde_json::json;
use tokio::time::Instant;

use crate::commands::apply::wait_for_rollouts;
use crate::kubernetes_api::KubernetesApi;
use crate::manifests::{Manifest, with_location};
use crate::served::{Entry, Served, as_request};

/// How long a webhook may take to answer after its pod has become ready.
const WEBHOOK_WITHIN: Duration = Duration::from_secs(30);
const WEBHOOK_PAUSE: Duration = Duration::from_millis(500);

/// Custom objects come last, because their definitions must be there, and their webhooks must answer. The Deployments get `within_ms`
/// for that.
pub(crate) async fn run(address: &ClusterAddress, mut all: Vec<Manifest>, within_ms: u64) -> Result<(), CliError> {
    let ClusterAddress::Directory(dir) = address else {
        return Err(CliError::usage("--kubernetes-api needs a local cluster").hint("use kubectl apply --server-side"));
    };
    let (client, api) = (&Client::new(address), &KubernetesApi::open(dir).await?);
    // A webhook must not be asked about the objects of its own server.
    all.sort_by_key(|given| (given.is_custom(), given.is_of_webhooks()));
    let (built_in, custom) = all.split_at(all.partition_point(|given| !given.is_custom()));
    apply_all(client, api, built_in).await?;
    if !custom.is_empty() && built_in.iter().any(Manifest::is_of_webhooks) {
        wait_for_rollouts(client, built_in, within_ms).await?;
    }
    apply_all(client, api, custom).await
}

async fn apply_all(client: &Client, api: &KubernetesApi, given: &[Manifest]) -> Result<(), CliError> {
    let resources = ApiResource::all(client).await?;
    let mut served = Served::find(client, given).await?;
    let entries = std::mem::take(&mut served.entries);
    served.check_skipped()?;
    for entry in &entries {
        apply_one(api, &resources, entry).await.map_err(|error| with_location(entry.manifest, error))?;
        print::line(format!("{} serverside-applied", entry.output_name()));
    }
    Ok(())
}

async fn apply_one(api: &KubernetesApi, resources: &[ApiResource], entry: &Entry<'_>) -> Result<(), CliError> {
    let object = serde_json::to_value(&entry.object)?;
    let is_its_own = |one: &&ApiResource| object["apiVersion"] == one.api_version() && object["kind"] == one.kind();
    let unserved = || CliError::refused(format!("the Kubernetes API does not serve {}", entry.output_name()));
    let resource = resources.iter().find(is_its_own).ok_or_else(unserved)?;
    let object = as_request(object.clone(), resource, entry.manifest.namespace.as_deref());
    let (namespace, name) = (object["metadata"]["namespace"].as_str(), entry.object.name());
    if name.is_empty() || namespace.into_iter().chain([name]).any(|part| part.contains(['/', '?', '#', '%', ' '])) {
        return Err(CliError::refused(format!("metadata: {} cannot be the name of an object", entry.output_name())));
    }
    let path = format!(
        "/{}/{}{}/{}/{name}?fieldManager=holdfast&force=true",
        if resource.group().is_empty() { "api" } else { "apis" },
        resource.api_version(),
        namespace.map(|namespace| format!("/namespaces/{namespace}")).unwrap_or_default(),
        resource.plural(),
    );
    let mut given_namespace = entry.manifest.namespace.as_deref().filter(|given| Some(*given) == namespace);
    let began = Instant::now();
    loop {
        let response = api.send(Method::PATCH, &path, "application/apply-patch+yaml", &object).await?;
        if response.status.is_success() {
            print::warnings(&response.warnings);
            return Ok(());
        }
        // Like Helm with --create-namespace.
        if let Some(name) = given_namespace.take_if(|_| response.body["details"]["kind"] == "namespaces") {
            let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}});
            let created = api.send(Method::POST, "/api/v1/namespaces", "application/json", &namespace).await?;
            if created.status.is_success() {
                continue;
            }
            return Err(CliError::refused(created.message()));
        }
        let is_unreached = response.status == StatusCode::INTERNAL_SERVER_ERROR
            && response.message().contains("failed calling webhook");
        if !is_unreached || began.elapsed() >= WEBHOOK_WITHIN {
            return Err(CliError::refused(response.message()));
        }
        tokio::time::sleep(WEBHOOK_PAUSE).await;
    }
}
