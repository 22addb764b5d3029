//! One HTTP probe: a GET request, and further ones where the answer is a redirect to the same host.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use container_runtime::errors::with_causes;
use domain::spec::{Header, HttpOptions};
use http_body_util::Empty;
use hyper::Request;
use hyper::client::conn::http1;
use hyper::header::LOCATION;
use hyper_util::rt::TokioIo;
use outbound::tls;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use tokio::io::{AsyncRead, AsyncWrite};

use crate::network::ports;
use crate::probe::Network;
use crate::probe::write_first::WriteFirst;

/// The largest head of a response, in bytes.
const HEAD_BYTES_MAX: usize = 64 * 1024;
/// The most headers of a response.
const HEADERS_MAX: usize = 1_000;
/// The characters that the path of a request cannot have as they are.
const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`');
/// A program that redirects more often is not healthy.
const REDIRECTS_MAX: usize = 10;
const HTTP_PORT: u16 = 80;
const HTTPS_PORT: u16 = 443;

/// The address of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Target {
    address: SocketAddr,
    /// With the query.
    path: String,
}

/// The status and the headers that a probe needs.
#[derive(Clone, Debug, PartialEq, Eq)]
struct HttpResponse {
    code: u16,
    /// The place to which it redirects.
    location: Option<String>,
}

/// The answers from 200 to 399 are successes, except for a redirect to the same host: then its answer counts. A redirect to
/// another host is a success, as in Kubernetes, and so is one to HTTPS.
pub(crate) async fn get(network: Network, ip: IpAddr, port: u16, path: &str, http: &HttpOptions) -> Result<(), String> {
    let host = http.headers.iter().find(|header| is_called(header, "host")).map(|header| header.value.as_str());
    let scheme = if http.has_tls { "https" } else { "http" };
    let slash = if path.starts_with('/') { "" } else { "/" };
    let mut target = Target { address: SocketAddr::new(ip, ports::effective(port)), path: format!("{slash}{path}") };
    for _ in 0..=REDIRECTS_MAX {
        let answer = request(network, &target, http).await?;
        let next = answer.location.as_deref().and_then(|location| target.redirected(location, host, scheme));
        match (answer.code, next) {
            (_, Some(next)) => target = next,
            (200..=399, None) => return Ok(()),
            (code, None) => return Err(format!("{scheme}://{}{} answered {code}", target.address, target.path)),
        }
    }
    Err(format!(
        "{scheme}://{}{} is the end of {REDIRECTS_MAX} redirects, and redirects again",
        target.address, target.path
    ))
}

fn is_called(header: &Header, name: &str) -> bool {
    header.name.as_str().eq_ignore_ascii_case(name)
}

async fn request(network: Network, target: &Target, http: &HttpOptions) -> Result<HttpResponse, String> {
    let Target { address, path } = target;
    let usual = [
        // Servers know probes by this prefix, and leave them out of logs and redirects.
        ("User-Agent", "kube-probe/1.34".to_owned()),
        ("Accept", "*/*".to_owned()),
        ("Connection", "close".to_owned()),
        ("Host", address.to_string()),
    ];
    let usual = usual.into_iter().filter(|(name, _)| !http.headers.iter().any(|header| is_called(header, name)));
    let mut request = Request::get(utf8_percent_encode(path, ESCAPED).to_string());
    for (name, value) in usual.chain(http.headers.iter().map(|header| (header.name.as_str(), header.value.clone()))) {
        request = request.header(name, value.as_bytes());
    }
    let request =
        request.body(Empty::new()).map_err(|error| format!("the request to {address} is invalid: {error}"))?;
    let stream = network.connect(*address).await?;
    let response = if http.has_tls {
        let stream = Box::pin(tls::connect_unverified(stream, None))
            .await
            .map_err(|error| format!("beginning TLS with {address}: {error}"))?;
        exchange(Box::new(stream), request).await
    } else {
        exchange(Box::new(stream), request).await
    };
    response.map_err(|error| {
        if error.is_parse() || error.is_incomplete_message() {
            format!("http://{address}{path} did not answer in HTTP: {error}")
        } else {
            format!("talking to {address}: {}", with_causes(&error))
        }
    })
}

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// Sends a request, and reads the head of its response.
async fn exchange(stream: Box<dyn Stream>, request: Request<Empty<Bytes>>) -> hyper::Result<HttpResponse> {
    let (mut sender, connection) = http1::Builder::new()
        .title_case_headers(true)
        .allow_spaces_after_header_name_in_responses(true)
        .allow_obsolete_multiline_headers_in_responses(true)
        .ignore_invalid_headers_in_responses(true)
        .max_buf_size(HEAD_BYTES_MAX)
        .max_headers(HEADERS_MAX)
        .handshake(TokioIo::new(WriteFirst::new(stream)))
        .await?;
    let mut response = Box::pin(sender.send_request(request));
    let response = tokio::select! {
        biased;
        response = &mut response => response?,
        // At its end, the connection has given the request its response or its error.
        _ = Box::pin(connection) => response.await?,
    };
    let code = response.status().as_u16();
    let location = response
        .headers()
        .get(LOCATION)
        .filter(|location| !location.is_empty() && matches!(code, 301 | 302 | 303 | 307 | 308));
    Ok(HttpResponse {
        code,
        location: location.map(|location| String::from_utf8_lossy(location.as_bytes()).into_owned()),
    })
}

impl Target {
    /// The target of a redirect. `None` if that is another host, or cannot be asked over HTTP.
    fn redirected(&self, location: &str, host: Option<&str>, scheme: &str) -> Option<Self> {
        let location = location.split('#').next().unwrap_or_default();
        // A line end or a space would begin another part of the request.
        if location.bytes().any(|byte| byte.is_ascii_control() || byte == b' ') {
            return None;
        }
        let scheme_end = location.find("://").filter(|end| !location[..*end].contains(['/', '?']));
        let after_scheme = match scheme_end {
            Some(end) if location[..end].eq_ignore_ascii_case(scheme) => Some(&location[end + 3..]),
            Some(_) => return None,
            None => location.strip_prefix("//"),
        };
        let Some(after_scheme) = after_scheme else {
            return Some(Self { address: self.address, path: joined(&self.path, location) });
        };
        let end = after_scheme.find(['/', '?']).unwrap_or(after_scheme.len());
        let (authority, path) = after_scheme.split_at(end);
        let (name, mut port) = split_port(authority)?;
        if scheme == "https" && (authority.ends_with(']') || !authority.contains(':')) {
            port = HTTPS_PORT;
        }
        let is_same = name.parse::<IpAddr>() == Ok(self.address.ip())
            || host.is_some_and(|host| split_port(host).is_some_and(|(host, _)| host.eq_ignore_ascii_case(name)));
        let address = SocketAddr::new(self.address.ip(), ports::effective(port));
        is_same.then(|| Self { address, path: joined("/", path) })
    }
}

/// A host name or address without its brackets, and its port.
fn split_port(authority: &str) -> Option<(&str, u16)> {
    let (name, port) = match authority.rsplit_once(':') {
        Some((name, port)) if !port.contains(']') => (name, port.parse().ok()?),
        _ => (authority, HTTP_PORT),
    };
    Some((name.trim_start_matches('[').trim_end_matches(']'), port))
}

/// The path to which a relative reference leads from the path `base`.
fn joined(base: &str, reference: &str) -> String {
    let base = base.split('?').next().unwrap_or_default();
    if reference.is_empty() || reference.starts_with('?') {
        return format!("{base}{reference}");
    }
    let (path, query) = reference.split_at(reference.find('?').unwrap_or(reference.len()));
    let (dir, path) = match path.strip_prefix('/') {
        Some(path) => ("", path),
        None => (&base[..base.rfind('/').unwrap_or(0)], path),
    };
    let all: Vec<&str> = dir.split('/').skip(1).chain(path.split('/')).collect();
    let mut parts: Vec<&str> = Vec::new();
    for (index, part) in all.iter().enumerate() {
        let is_last = index + 1 == all.len();
        match *part {
            "." | ".." => {
                if *part == ".." {
                    parts.pop();
                }
                if is_last {
                    parts.push("");
                }
            }
            part => parts.push(part),
        }
    }
    format!("/{}{query}", parts.join("/"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    #[tokio::test]
    async fn a_response_counts_even_if_it_comes_before_the_request() {
        let table: [(&[u8], _); 5] = [
            (b"HTTP/1.1 204 No Content\r\nServer: x\r\n\r\n", Some(204)),
            (b"HTTP/1.0 500\n\n", Some(500)),
            (b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\ncut", Some(200)),
            (b"SSH-2.0-OpenSSH_9.2\r\n", None),
            (b"", None),
        ];
        for (bytes, expected) in table {
            let (client, mut server) = tokio::io::duplex(1 << 10);
            server.write_all(bytes).await.unwrap();
            server.shutdown().await.unwrap();
            let response = exchange(Box::new(client), Request::new(Empty::new())).await;
            assert_eq!(response.as_ref().ok().map(|response| response.code), expected, "{response:?}");
        }
    }

    #[test]
    fn redirects_are_followed_within_the_same_host() {
        let from = Target { address: "127.64.0.1:8080".parse().unwrap(), path: "/app/start?x=1".to_owned() };
        for (location, expected) in [
            ("/health?full=1#top", Some("127.64.0.1:8080/health?full=1")),
            ("health", Some("127.64.0.1:8080/app/health")),
            ("../health/.", Some("127.64.0.1:8080/health/")),
            ("../../../..", Some("127.64.0.1:8080/")),
            ("?y=2", Some("127.64.0.1:8080/app/start?y=2")),
            ("/login?next=http://other/", Some("127.64.0.1:8080/login?next=http://other/")),
            ("http://127.64.0.1:9090", Some("127.64.0.1:9090/")),
            ("//WEB.example:9090/a/../b", Some("127.64.0.1:9090/b")),
            ("http://127.64.0.2:8080/", None),
            ("http://127.64.0.1.example:8080/", None),
            ("https://127.64.0.1/", None),
            ("/a\r\nHost: x", None),
        ] {
            let followed = from.redirected(location, Some("web.example"), "http");
            let followed = followed.map(|target| format!("{}{}", target.address, target.path));
            assert_eq!(followed.as_deref(), expected, "{location}");
        }
    }

    #[tokio::test]
    async fn the_last_answer_of_a_row_of_redirects_counts() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let serving = tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = Vec::new();
                while !request.ends_with(b"\r\n\r\n") {
                    stream.read_buf(&mut request).await.unwrap();
                }
                let answer = match request.split(|&byte| byte == b' ').nth(1).unwrap() {
                    b"/" => "302 Found\r\nLocation: /health",
                    b"/good" => "301 Moved\r\nLocation: ok",
                    b"/round" => "307 Again\r\nLocation: /round",
                    b"/away" => "308 Away\r\nLocation: http://127.0.0.2:1/",
                    b"/ok" | b"/a%20b?c=%C3%BC" => "200 OK",
                    _ => "500 Broken",
                };
                stream.write_all(format!("HTTP/1.1 {answer}\r\nContent-Length: 0\r\n\r\n").as_bytes()).await.unwrap();
            }
        });
        let ask =
            async |path: &str| get(Network::Machine, address.ip(), address.port(), path, &HttpOptions::default()).await;
        assert_eq!(ask("/").await, Err(format!("http://{address}/health answered 500")));
        assert_eq!(ask("good").await, Ok(()));
        assert_eq!(ask("/a b?c=ü").await, Ok(()));
        assert_eq!(ask("/away").await, Ok(()));
        assert!(ask("/round").await.unwrap_err().ends_with("redirects again"));
        serving.abort();
    }
}
