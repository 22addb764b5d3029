//! Requests in JSON, without compression.
//!
//! kube-rs reads the kubeconfig, and does TLS and authentication. Its own transport is a pool of HTTP/1.1 connections, so it gets
//! one connection with HTTP/2 instead, as Go's client has.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use http_body_util::BodyExt as _;
use hyper::body::Bytes;
use hyper::client::conn::http2;
use hyper::header::{ACCEPT, CONTENT_TYPE, HeaderValue, RETRY_AFTER, USER_AGENT};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use kube::client::{Body, ConfigExt as _};
use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::pki_types::ServerName;
use tower::{BoxError, ServiceBuilder};

/// A request fails if its response takes longer. It is more than the timeout of kube-apiserver.
const TIMEOUT: Duration = Duration::from_secs(90);
/// A request that still gets 429 after this time fails.
const THROTTLED_MAX: Duration = Duration::from_secs(30);
/// The windows of flow control are those of Go's client.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 1 << 30;

/// A server to connect to.
pub(crate) struct Endpoint {
    pub(crate) url: String,
    address: String,
    name: ServerName<'static>,
    tls: TlsConnector,
    config: Config,
    throttled: AtomicU64,
}

/// One connection. Its clones share it.
#[derive(Clone)]
pub(crate) struct Connection {
    endpoint: Arc<Endpoint>,
    client: Client,
}

impl Endpoint {
    /// The server of the current context of a kubeconfig.
    pub(crate) async fn of_kubeconfig(path: &Path) -> Result<Arc<Self>> {
        // The source of such an error may quote the file, with its credentials.
        let file = Kubeconfig::read_from(path)
            .map_err(|error| anyhow!("{}", error.to_string().lines().next().unwrap_or_default()))?;
        let proxies: Vec<_> =
            file.clusters.iter().filter_map(|named| named.cluster.as_ref()?.proxy_url.clone()).collect();
        let config = Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()).await?;
        // kube-rs also takes a proxy from the environment. That one is not used.
        let is_named =
            proxies.iter().any(|url| url.parse::<hyper::Uri>().is_ok_and(|url| Some(url) == config.proxy_url));
        ensure!(!is_named, "proxy-url is not supported: connect directly, because a proxy would be measured, too");
        Self::new(config)
    }

    pub(crate) fn new(config: Config) -> Result<Arc<Self>> {
        let uri = &config.cluster_url;
        let host = uri.host().filter(|_| uri.scheme_str() == Some("https"));
        let host = host.with_context(|| format!("invalid server {uri}: expected https://HOST[:PORT]"))?;
        let name = config.tls_server_name.as_deref().unwrap_or(host.trim_matches(['[', ']']));
        let mut tls = config.rustls_client_config()?;
        tls.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(Self {
            url: uri.to_string().trim_end_matches('/').to_owned(),
            address: format!("{host}:{}", uri.port_u16().unwrap_or(443)),
            name: ServerName::try_from(name.to_owned()).with_context(|| format!("invalid server name {name:?}"))?,
            tls: Arc::new(tls).into(),
            throttled: AtomicU64::new(0),
            config,
        }))
    }

    /// How often a request was repeated after a 429.
    pub(crate) fn throttled(&self) -> u64 {
        self.throttled.load(Ordering::Relaxed)
    }

    pub(crate) async fn connect(self: &Arc<Self>) -> Result<Connection> {
        let sender =
            in_time(Box::pin(self.handshake())).await.with_context(|| format!("connecting to {}", self.url))?;
        let service = ServiceBuilder::new()
            .layer(self.config.base_uri_layer())
            .option_layer(self.config.auth_layer()?)
            .layer(self.config.extra_headers_layer()?)
            .map_err(BoxError::from)
            .service_fn(move |request| sender.clone().send_request(request));
        Ok(Connection { endpoint: Arc::clone(self), client: Client::new(service, "default") })
    }

    /// Opens connections, and waits until each has carried a request.
    pub(crate) async fn connect_many(self: &Arc<Self>, count: u32) -> Result<Vec<Connection>> {
        let mut connections = Vec::new();
        for _ in 0..count {
            let connection = self.connect().await?;
            connection.get("/version").await?;
            connections.push(connection);
        }
        Ok(connections)
    }

    async fn handshake(&self) -> Result<http2::SendRequest<Body>> {
        let stream = TcpStream::connect(&self.address).await?;
        stream.set_nodelay(true)?;
        let stream = self.tls.connect(self.name.clone(), stream).await?;
        ensure!(stream.get_ref().1.alpn_protocol().is_some(), "the server does not offer HTTP/2");
        let (sender, connection) = http2::Builder::new(TokioExecutor::new())
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .handshake(TokioIo::new(stream))
            .await?;
        // If the connection fails, its requests report that.
        tokio::spawn(connection);
        Ok(sender)
    }
}

impl Connection {
    pub(crate) async fn get(&self, path: &str) -> Result<Bytes> {
        self.call(Method::GET, path, String::new()).await
    }

    /// Gets an object that may not exist.
    pub(crate) async fn find(&self, path: &str) -> Result<Option<Value>> {
        let body = self.call_allowing(Method::GET, path, String::new(), &[StatusCode::NOT_FOUND]).await?;
        body.map(|body| serde_json::from_slice(&body)).transpose().with_context(|| format!("decoding {path}"))
    }

    /// Deletes an object, if it exists, and its dependents.
    pub(crate) async fn delete(&self, path: &str) -> Result<()> {
        let path = format!("{path}?propagationPolicy=Background");
        self.call_allowing(Method::DELETE, &path, String::new(), &[StatusCode::NOT_FOUND]).await.map(drop)
    }

    /// Returns the body of a successful response. A `PATCH` is a merge patch.
    pub(crate) async fn call(&self, method: Method, path: &str, body: String) -> Result<Bytes> {
        self.call_allowing(method, path, body, &[]).await.map(Option::unwrap_or_default)
    }

    /// The same, but returns `None` for a failure with one of the `allowed` statuses.
    pub(crate) async fn call_allowing(
        &self,
        method: Method,
        path: &str,
        body: String,
        allowed: &[StatusCode],
    ) -> Result<Option<Bytes>> {
        let exchange = async {
            let response = self.send(&method, path, body.into(), allowed).await?;
            let is_success = response.status().is_success();
            Ok(is_success.then_some(read(response).await?))
        };
        in_time(Box::pin(exchange)).await.with_context(|| format!("{method} {}{path}", self.endpoint.url))
    }

    /// Returns the body of a `GET` before it has arrived.
    pub(super) async fn stream(&self, path: &str) -> Result<Body> {
        let response = in_time(Box::pin(self.send(&Method::GET, path, Bytes::new(), &[]))).await;
        response.map(Response::into_body).with_context(|| format!("GET {}{path}", self.endpoint.url))
    }

    async fn send(&self, method: &Method, path: &str, body: Bytes, allowed: &[StatusCode]) -> Result<Response<Body>> {
        let began_at = Instant::now();
        loop {
            let request = self.request(method, path, body.clone())?;
            let response = self.client.send(request).await?;
            let status = response.status();
            if status.is_success() || allowed.contains(&status) {
                return Ok(response);
            }
            let pause =
                retry_after(&response).filter(|pause| *pause < THROTTLED_MAX.saturating_sub(began_at.elapsed()));
            let failure = read(response).await?;
            let Some(pause) = pause else { bail!("{status}: {}", message(&failure)) };
            self.endpoint.throttled.fetch_add(1, Ordering::Relaxed);
            sleep(pause).await;
        }
    }

    fn request(&self, method: &Method, path: &str, body: Bytes) -> Result<Request<Body>> {
        let content_type = if method == Method::PATCH { "application/merge-patch+json" } else { "application/json" };
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(USER_AGENT, HeaderValue::from_static("holdfast-bench"))
            .header(ACCEPT, HeaderValue::from_static("application/json"))
            .header(CONTENT_TYPE, HeaderValue::from_static(content_type));
        Ok(request.body(body.into())?)
    }
}

async fn in_time<T>(work: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(TIMEOUT, work).await.with_context(|| format!("no response after {TIMEOUT:?}"))?
}

async fn read(response: Response<Body>) -> Result<Bytes> {
    Ok(response.into_body().collect().await?.to_bytes())
}

/// The pause that a 429 asks for.
fn retry_after(response: &Response<Body>) -> Option<Duration> {
    let seconds = response.headers().get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;
    (response.status() == StatusCode::TOO_MANY_REQUESTS).then_some(Duration::from_secs(seconds))
}

/// The message of a `Status`, or the whole body if it is none.
fn message(body: &[u8]) -> String {
    let status: Value = serde_json::from_slice(body).unwrap_or_default();
    status["message"].as_str().map_or_else(|| String::from_utf8_lossy(body).trim().to_owned(), str::to_owned)
}
