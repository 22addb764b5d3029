//! The pods of a load that names an image: a DaemonSet whose containers wait for the commands of the clients.

use std::path::Path;

use cli::commands::apply::{Report, apply_all};
use cli::commands::pulls::until_all_pulled;
use cli::local_images;
use cli::manifests::Manifests;
use client::dynamic::{self, ApiResource, DeleteOptions};
use client::objects::ApplyOptions;
use client::{Client, ClusterAddress};
use console::error::CliError;
use serde_json::json;

use crate::scenario::model_load::{CLIENTS_LABEL, CLIENTS_NAMESPACE};

fn name(load: &str) -> String {
    format!("load-{load}")
}

pub(super) async fn create(client: &Client, dir: &Path, load: &str, image: &str) -> Result<(), CliError> {
    let (labels, idle) = (json!({CLIENTS_LABEL: load}), "trap exit TERM; while :; do sleep 3600 & wait; done");
    let pod = json!({
        "terminationGracePeriodSeconds": 1,
        "containers": [{"name": "client", "image": image, "command": ["sh", "-c", idle]}],
    });
    let set = json!({
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"name": name(load), "namespace": CLIENTS_NAMESPACE},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}},
    });
    let manifests = Manifests::of(std::iter::once(Ok(("image".to_owned(), set.to_string()))), None)?;
    local_images::warn(&ClusterAddress::Directory(dir.to_owned()), &manifests.objects).await;
    apply_all(client, &manifests.objects, &ApplyOptions::default(), Report::Nothing).await?;
    until_all_pulled(client).await
}

pub(in crate::run) async fn remove(client: &Client, load: &str) -> Result<(), CliError> {
    let kind = ApiResource::find(client, "daemonsets.apps").await?;
    match dynamic::delete(client, &kind, CLIENTS_NAMESPACE, &name(load), &DeleteOptions::default()).await {
        Err(error) if !error.is_not_found() => Err(error.into()),
        _ => Ok(()),
    }
}
