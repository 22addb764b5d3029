//! Single requests to the Kubernetes API of a local cluster, with the rights of its kubeconfig.

use std::path::Path;
use std::time::Duration;

use access::authority::SERVER_NAME;
use anyhow::{Context as _, anyhow};
use base64::Engine as _;
use console::error::CliError;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Bytes;
use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, WARNING};
use hyper::{Method, StatusCode};
use hyper_util::rt::TokioIo;
use local_cluster::kubeconfig::Credentials;
use serde_json::Value;
use tokio::net::TcpStream;

use crate::kubeconfig::local::{IfRevoked, LocalCluster};

/// A request may wait for several webhooks.
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub struct KubernetesApi {
    /// The stable port.
    pub address: String,
    pub credentials: Credentials,
}

#[derive(Debug)]
pub struct Response {
    pub status: StatusCode,
    pub body: Value,
    pub warnings: Vec<String>,
}

impl KubernetesApi {
    /// Brings the kubeconfig of the cluster up to date.
    pub async fn open(data_dir: &Path) -> Result<Self, CliError> {
        let cluster = LocalCluster::open(data_dir)?;
        let credentials = Box::pin(cluster.refresh(IfRevoked::Refuse)).await?;
        Ok(Self { address: cluster.address.to_string(), credentials })
    }

    pub async fn send(&self, method: Method, path: &str, media_type: &str, body: &Value) -> anyhow::Result<Response> {
        let request = hyper::Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, &self.address)
            .header(CONNECTION, "close")
            .header(AUTHORIZATION, format!("Bearer {}", self.credentials.token))
            .header(CONTENT_TYPE, media_type)
            .body(Full::new(Bytes::from(body.to_string())))?;
        let response = tokio::time::timeout(TIMEOUT, Box::pin(self.exchange(request))).await;
        response.context("the Kubernetes API does not respond")?
    }

    async fn exchange(&self, request: hyper::Request<Full<Bytes>>) -> anyhow::Result<Response> {
        let authority = base64::engine::general_purpose::STANDARD.decode(&self.credentials.authority_data)?;
        let stream = TcpStream::connect(&self.address).await?;
        let stream = access::bundle::connect(stream, SERVER_NAME, &authority).await.map_err(|error| anyhow!(error))?;
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        // If the connection fails, the request reports that.
        tokio::spawn(connection);
        let (head, body) = sender.send_request(request).await?.into_parts();
        let warning = |value: &hyper::header::HeaderValue| {
            let text = String::from_utf8_lossy(value.as_bytes());
            serde_json::from_str(text.trim_start_matches("299 - ")).unwrap_or_else(|_| text.into_owned())
        };
        Ok(Response {
            status: head.status,
            body: serde_json::from_slice(&body.collect().await?.to_bytes())?,
            warnings: head.headers.get_all(WARNING).iter().map(warning).collect(),
        })
    }
}

impl Response {
    /// The reason for an error.
    pub fn message(&self) -> String {
        self.body["message"].as_str().map_or_else(|| self.status.to_string(), str::to_owned)
    }
}
