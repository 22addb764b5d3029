//! The pods of a load that names an image or an entrance: a DaemonSet whose containers wait for the commands of the clients.

use std::path::Path;

use cli::commands::apply::{Report, apply_all};
use cli::commands::pulls::until_all_pulled;
use cli::local_images;
use cli::manifests::Manifests;
use client::dynamic::{self, ApiResource, DeleteOptions};
use client::objects::ApplyOptions;
use client::{Client, ClusterAddress};
use console::error::CliError;
use domain::spec::{Container, Template};
use domain::{ObjectKind, StoredKind};
use local_cluster::{CLIENT_NODE_KEY, ClusterFile, Layout};
use runner::ClientPods;
use runner::client_pods::{add_resources, restrict};
use scenario::model_load::CLIENTS_LABEL;
use serde_json::json;

/// A ready-made client needs only the network of its pod.
const EMPTY_IMAGE: &str = "holdfast/pause";

/// A pod without a security context.
fn plain_template() -> Template {
    Template { containers: vec![Container::default()], ..Template::default() }
}

fn name(load: &str) -> String {
    format!("load-{load}")
}

pub(super) async fn create(client: &Client, dir: &Path, pods: ClientPods<'_>) -> Result<(), CliError> {
    let layout = Layout::open(dir).map_err(anyhow::Error::from)?;
    if pods.application.is_some()
        && ClusterFile::read(&layout)?
            .is_none_or(|file| file.client_node.is_none_or(|node| !file.nodes.contains_key(&node)))
    {
        let error = CliError::refused("entrance: the cluster has no node for clients");
        return Err(error.hint("give it one, as in `cluster: {nodes: 4, client-node: n4}`"));
    }
    let labels = json!({CLIENTS_LABEL: pods.load});
    let mut container = json!({"name": "client", "image": pods.image.unwrap_or(EMPTY_IMAGE)});
    if pods.image.is_some() {
        container["command"] = pods.idle_command().into();
    }
    let mut pod = json!({"terminationGracePeriodSeconds": 1, "containers": [container]});
    let state = tokio::task::block_in_place(|| trace::logs::newest_state(dir))?;
    if state.pod_security_refusal(&pods.namespace.into(), &plain_template()).is_some() {
        restrict(&mut pod);
    }
    let has = |kind| state.keys(ObjectKind::Stored(kind), Some(&pods.namespace.into())).next().is_some();
    if has(StoredKind::ResourceQuota) && !has(StoredKind::LimitRange) {
        add_resources(&mut pod);
    }
    let metadata = json!({"name": name(pods.load), "namespace": pods.namespace});
    let mut objects = Vec::new();
    let mut all_labels = labels.clone();
    if let Some(application) = pods.application {
        for (key, value) in &application.labels {
            all_labels[key] = value.as_str().into();
        }
        if !application.namespace_labels.is_empty() {
            let metadata = json!({"name": pods.namespace, "labels": application.namespace_labels});
            objects.push(json!({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}));
        }
        if state.network_policies().any(|policy| policy.key.namespace.as_str() == pods.namespace) {
            objects.push(pods.egress_policy(&metadata));
        }
        pod["nodeSelector"] = json!({CLIENT_NODE_KEY: "true"});
        pod["tolerations"] = json!([{"key": CLIENT_NODE_KEY, "operator": "Exists"}]);
        // The database has pulled it, maybe with a login.
        pod["containers"][0]["imagePullPolicy"] = "IfNotPresent".into();
    }
    objects.push(json!({
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": metadata,
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": all_labels}, "spec": pod}},
    }));
    let manifests = Manifests::of(objects.iter().map(|object| Ok(("image".to_owned(), object.to_string()))), None)?;
    if pods.application.is_none() {
        local_images::warn(&ClusterAddress::Directory(dir.to_owned()), &manifests.objects).await;
    }
    apply_all(client, &manifests.objects, &ApplyOptions::default(), Report::Nothing).await?;
    until_all_pulled(client).await
}

pub(super) async fn remove(client: &Client, namespace: &str, load: &str) -> Result<(), CliError> {
    let kind = ApiResource::find(client, "daemonsets.apps").await?;
    match dynamic::delete(client, &kind, namespace, &name(load), &DeleteOptions::default()).await {
        Err(error) if !error.is_not_found() => Err(error.into()),
        _ => Ok(()),
    }
}
