//! One request, with its redirects. Each has a connection of its own, and none waits for ever.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use container_runtime::errors::with_causes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, HOST, HeaderName, HeaderValue, LOCATION, PROXY_AUTHORIZATION, USER_AGENT};
use hyper::{HeaderMap, Method, StatusCode, Uri};
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Intercept;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::{self, pki_types::ServerName};
use tower::ServiceExt as _;
use url::{Position, Url};

use crate::error::PullError;
use crate::settings::{Settings, authority, is_loopback};

const REDIRECTS_MAX: usize = 10;
const AGENT: &str = concat!("holdfast/", env!("CARGO_PKG_VERSION"));

#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) method: Method,
    pub(crate) url: Url,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

#[derive(Debug)]
pub(crate) struct Response {
    /// Where it has come from, after all redirects.
    pub(crate) url: Url,
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    body: Incoming,
    silence_max: Duration,
}

pub(crate) struct Http<'a> {
    settings: &'a Settings,
    /// By `HOST[:PORT]`, for the hosts of one pull.
    connectors: RefCell<BTreeMap<String, TlsConnector>>,
}

trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

impl Request {
    pub(crate) fn new(method: Method, url: Url) -> Self {
        Self { method, url, headers: HeaderMap::new(), body: Bytes::new() }
    }
}

impl<'a> Http<'a> {
    pub(crate) fn new(settings: &'a Settings) -> Self {
        Self { settings, connectors: RefCell::default() }
    }

    /// Credentials go only to the scheme, host and port of the first URL. A request with a body follows no redirect.
    pub(crate) async fn send(&self, mut request: Request) -> Result<Response, PullError> {
        let first = request.url.clone();
        for _ in 0..=REDIRECTS_MAX {
            let response = self.send_once(&request).await?;
            let is_redirect = response.status.is_redirection() && request.body.is_empty();
            let Some(location) = response.header(LOCATION).filter(|_| is_redirect) else { return Ok(response) };
            request.url =
                next_url(&request.url, location).map_err(|fault| response.fault(format!("redirects to {fault}")))?;
            if request.url.origin() != first.origin() {
                request.headers.remove(AUTHORIZATION);
            }
        }
        let fault = format!("redirects more than {REDIRECTS_MAX} times");
        Err(PullError::Protocol { host: authority(&first).to_owned(), fault })
    }

    async fn send_once(&self, request: &Request) -> Result<Response, PullError> {
        let (url, silence_max) = (&request.url, self.settings.silence_max);
        let host = || authority(url).to_owned();
        if !self.settings.allows(url) {
            return Err(PullError::NotAllowed { host: host() });
        }
        let unreachable = |reason: String| PullError::Unreachable { host: host(), reason };
        let server: Uri =
            format!("{}://{}/", url.scheme(), host()).parse().map_err(|error| unreachable(with_causes(&error)))?;
        let proxy = self.settings.proxies.intercept(&server).filter(|_| !is_loopback(url));
        let stream = tokio::time::timeout(silence_max, self.connect(url, &server, proxy.as_ref())).await;
        let stream = stream.map_err(|_| unreachable(silence(silence_max)))??;

        // A proxy passes a plain request on itself, so it needs the whole URL.
        let forwarding = proxy.filter(|_| url.scheme() == "http");
        let prefix = forwarding.as_ref().map(|_| format!("http://{}", host())).unwrap_or_default();
        let mut head = hyper::Request::builder()
            .method(request.method.clone())
            .uri(prefix + &url[Position::BeforePath..Position::AfterQuery])
            .header(HOST, host())
            .header(USER_AGENT, AGENT);
        let of_proxy = forwarding.as_ref().and_then(Intercept::basic_auth).map(|login| (&PROXY_AUTHORIZATION, login));
        for (name, value) in request.headers.iter().chain(of_proxy) {
            head = head.header(name, value);
        }
        let sent = head.body(Full::new(request.body.clone())).map_err(|error| unreachable(with_causes(&error)))?;
        let exchange = async {
            let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
            // Its errors reach the response or its body.
            tokio::spawn(connection);
            sender.send_request(sent).await
        };
        let (head, body) = within(silence_max, url, exchange).await?.into_parts();
        Ok(Response { url: url.clone(), status: head.status, headers: head.headers, body, silence_max })
    }

    async fn connect(&self, url: &Url, server: &Uri, proxy: Option<&Intercept>) -> Result<Box<dyn Stream>, PullError> {
        let host = authority(url).to_owned();
        let stream = match proxy {
            None => open(server.clone()).await.map_err(|error| error.to_string()),
            Some(proxy) => through(proxy, server).await.map_err(|reason| format!("proxy {}: {reason}", proxy.uri())),
        };
        let stream = stream.map_err(|reason| PullError::Unreachable { host: host.clone(), reason })?;
        if url.scheme() == "http" {
            return Ok(Box::new(stream));
        }
        let untrusted = |reason: String| PullError::Untrusted { host: host.clone(), reason };
        let name = ServerName::try_from(bare_host(server).to_owned()).map_err(|error| untrusted(error.to_string()))?;
        match self.connector(&host)?.connect(name, stream).await {
            Ok(stream) => Ok(Box::new(stream)),
            Err(error) => Err(match error.get_ref().and_then(|inner| inner.downcast_ref()) {
                Some(rustls::Error::InvalidCertificate(reason)) => untrusted(reason.to_string()),
                Some(rustls::Error::InvalidMessage(_)) => PullError::NoTls { host, reason: error.to_string() },
                _ => PullError::Broken { host, reason: format!("TLS: {error}") },
            }),
        }
    }

    fn connector(&self, host: &str) -> Result<TlsConnector, PullError> {
        if let Some(connector) = self.connectors.borrow().get(host) {
            return Ok(connector.clone());
        }
        let failed = |reason: String| PullError::Unreachable { host: host.to_owned(), reason };
        let pem = self.settings.authorities.pem_for(host).map_err(|error| failed(error.to_string()))?;
        if pem.is_empty() {
            return Err(failed(
                "this machine has no certificates of authorities: install the package ca-certificates".to_owned(),
            ));
        }
        let connector = access::bundle::connector(&pem);
        let connector = connector
            .map_err(|error| failed(format!("the certificates of its authorities cannot be used: {error}")))?;
        self.connectors.borrow_mut().insert(host.to_owned(), connector.clone());
        Ok(connector)
    }
}

impl Response {
    pub(crate) fn header(&self, name: HeaderName) -> Option<&str> {
        self.headers.get(name).map(HeaderValue::to_str)?.ok()
    }

    /// The next part of the body; `None` at its end.
    pub(crate) async fn next_part(&mut self) -> Result<Option<Bytes>, PullError> {
        while let Some(frame) =
            within(self.silence_max, &self.url, async { self.body.frame().await.transpose() }).await?
        {
            if let Ok(part) = frame.into_data() {
                return Ok(Some(part));
            }
        }
        Ok(None)
    }

    /// The whole body.
    pub(crate) async fn bytes(&mut self, bytes_max: u64) -> Result<Vec<u8>, PullError> {
        let mut bytes = Vec::new();
        while let Some(part) = self.next_part().await? {
            bytes.extend_from_slice(&part);
            if bytes_max < bytes.len() as u64 {
                return Err(self.fault(format!("sends a document of more than {bytes_max} bytes")));
            }
        }
        Ok(bytes)
    }

    pub(crate) fn fault(&self, fault: String) -> PullError {
        PullError::Protocol { host: authority(&self.url).to_owned(), fault }
    }
}

/// The URL that a server has named for the next request. HTTPS leads to plain HTTP only within this machine.
pub(crate) fn next_url(from: &Url, named: &str) -> Result<Url, String> {
    let url = from.join(named).map_err(|error| format!("an invalid URL: {error}"))?;
    match url.scheme() {
        "https" => Ok(url),
        "http" if from.scheme() == "http" || is_loopback(from) && is_loopback(&url) => Ok(url),
        scheme => Err(format!("{scheme}://{}, which is not HTTPS", authority(&url))),
    }
}

async fn within<T>(limit: Duration, url: &Url, step: impl Future<Output = hyper::Result<T>>) -> Result<T, PullError> {
    let broken = |reason| PullError::Broken { host: authority(url).to_owned(), reason };
    tokio::time::timeout(limit, step)
        .await
        .map_err(|_| broken(silence(limit)))?
        .map_err(|error| broken(with_causes(&error)))
}

fn silence(limit: Duration) -> String {
    format!("nothing has arrived for {limit:?}")
}

/// Without the brackets of an IPv6 address.
fn bare_host(server: &Uri) -> &str {
    server.host().unwrap_or_default().trim_matches(['[', ']'])
}

/// Tries the addresses of a server in turn. The name of an image chooses the server, so the connection has no rights of this user.
async fn open(server: Uri) -> io::Result<TcpStream> {
    let port = server.port_u16().unwrap_or(if server.scheme_str() == Some("https") { 443 } else { 80 });
    let mut addresses: Vec<_> = tokio::net::lookup_host((bare_host(&server), port)).await?.collect();
    // Many machines have an address of IPv6 that leads nowhere.
    addresses.sort_by_key(std::net::SocketAddr::is_ipv6);
    let mut first_error = None;
    for address in addresses {
        match outbound::connect(address).await {
            Ok(stream) => return Ok(stream),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    Err(first_error.unwrap_or_else(|| io::Error::other("the name has no address")))
}

/// A connection to a proxy. For HTTPS, it is a tunnel to the server.
async fn through(proxy: &Intercept, server: &Uri) -> Result<TcpStream, String> {
    if proxy.uri().scheme_str() != Some("http") {
        return Err("only proxies with http:// are supported".to_owned());
    }
    if server.scheme_str() == Some("http") {
        return open(proxy.uri().clone()).await.map_err(|error| error.to_string());
    }
    let connector = tower::service_fn(|address| async { open(address).await.map(TokioIo::new) });
    let tunnel =
        proxy.basic_auth().cloned().into_iter().fold(Tunnel::new(proxy.uri().clone(), connector), Tunnel::with_auth);
    tunnel.oneshot(server.clone()).await.map(TokioIo::into_inner).map_err(|error| with_causes(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn https_leads_to_plain_http_only_within_the_machine() {
        for (from, named, is_followed) in [
            ("https://a.example/v2/", "/other", true),
            ("https://a.example/v2/", "https://b.example/x?key=1", true),
            ("https://a.example/v2/", "http://a.example/x?key=1", false),
            ("https://a.example/v2/", "http://127.0.0.1/x", false),
            ("https://127.0.0.1/v2/", "http://b.example/x", false),
            ("https://127.0.0.1/v2/", "http://localhost:1/x", true),
            ("http://a.example/v2/", "http://b.example/x", true),
            ("http://a.example/v2/", "file:///etc/passwd", false),
        ] {
            let next = next_url(&from.parse().unwrap(), named);
            assert_eq!(next.is_ok(), is_followed, "{from} to {named}");
            assert!(!next.is_err_and(|error| error.contains("key")));
        }
    }
}
