//! A kubeconfig with which a program of this machine acts as a service account.

use std::path::Path;

use anyhow::{Context as _, ensure};
use cli::kubernetes_api::KubernetesApi;
use console::error::CliError;
use hyper::Method;
use local_cluster::Layout;
use local_cluster::kubeconfig::{self, Credentials, Kubeconfig};
use serde_json::json;

const TOKEN_LIFETIME_S: u64 = 7 * 24 * 3_600;

/// Writes the file for the account `NAMESPACE/NAME`. Only this user can read it.
pub(super) async fn write(layout: &Layout, account: &str, path: &Path) -> Result<(), CliError> {
    let api = KubernetesApi::open(layout.root()).await?;
    let token =
        request_token(&api, account).await.with_context(|| format!("requesting a token of the account {account}"))?;
    let mut config = Kubeconfig::default();
    kubeconfig::set_contexts(&mut config, &api.address, &[], &Credentials { token, ..api.credentials });
    Ok(access::private_file::save(path, &config.to_yaml()?).with_context(|| format!("writing {}", path.display()))?)
}

/// Only the Kubernetes API issues the tokens of accounts.
async fn request_token(api: &KubernetesApi, account: &str) -> anyhow::Result<String> {
    let (namespace, name) = account.split_once('/').unwrap_or_default();
    let body = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": {"expirationSeconds": TOKEN_LIFETIME_S}});
    let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/{name}/token");
    let response = api.send(Method::POST, &path, "application/json", &body).await?;
    ensure!(response.status.is_success(), "{}: {}", response.status, response.message());
    Ok(response.body["status"]["token"].as_str().context("the response has no token")?.to_owned())
}
