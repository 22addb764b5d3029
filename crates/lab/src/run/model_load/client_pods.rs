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
use local_cluster::CLIENT_NODE_KEY;
use serde_json::json;

use crate::scenario::model_load::CLIENTS_LABEL;
use crate::scenario::words::Words;

/// A ready-made client needs only the network of its pod.
const EMPTY_IMAGE: &str = "holdfast/pause";
const IDLE: &str = "trap exit TERM; while :; do sleep 3600 & wait; done";

pub(super) struct ClientPods<'a> {
    pub(super) load: &'a str,
    pub(super) namespace: &'a str,
    /// `None` if no command runs in them.
    pub(super) image: Option<&'a str>,
    /// The command of the image that keeps it running, if not a shell's.
    pub(super) idle: Option<&'a Words>,
    /// Whether there is only one, on the node for clients.
    pub(super) is_application: bool,
}

fn name(load: &str) -> String {
    format!("load-{load}")
}

pub(super) async fn create(client: &Client, dir: &Path, pods: &ClientPods<'_>) -> Result<(), CliError> {
    let labels = json!({CLIENTS_LABEL: pods.load});
    let mut container = json!({"name": "client", "image": pods.image.unwrap_or(EMPTY_IMAGE)});
    if pods.image.is_some() {
        container["command"] = pods.idle.unwrap_or(&Words::Text(IDLE.to_owned())).argv(&[]).into();
    }
    let mut pod = json!({"terminationGracePeriodSeconds": 1, "containers": [container]});
    if pods.is_application {
        pod["nodeSelector"] = json!({CLIENT_NODE_KEY: "true"});
        pod["tolerations"] = json!([{"key": CLIENT_NODE_KEY, "operator": "Exists"}]);
        // The database has pulled it, maybe with a login.
        pod["containers"][0]["imagePullPolicy"] = "IfNotPresent".into();
    }
    let set = json!({
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"name": name(pods.load), "namespace": pods.namespace},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}},
    });
    let manifests = Manifests::of(std::iter::once(Ok(("image".to_owned(), set.to_string()))), None)?;
    if !pods.is_application {
        local_images::warn(&ClusterAddress::Directory(dir.to_owned()), &manifests.objects).await;
    }
    apply_all(client, &manifests.objects, &ApplyOptions::default(), Report::Nothing).await?;
    until_all_pulled(client).await
}

pub(in crate::run) async fn remove(client: &Client, namespace: &str, load: &str) -> Result<(), CliError> {
    let kind = ApiResource::find(client, "daemonsets.apps").await?;
    match dynamic::delete(client, &kind, namespace, &name(load), &DeleteOptions::default()).await {
        Err(error) if !error.is_not_found() => Err(error.into()),
        _ => Ok(()),
    }
}
