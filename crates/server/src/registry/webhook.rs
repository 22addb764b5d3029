//! Calls a webhook over TLS, at its URL or at [a pod of its service](crate::agents::pod_port).

use crate::agents::containers::Container;
use crate::agents::pod_port;
use crate::agents::tunnels::Tunnels;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use domain::State;
use domain::id::Key;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::Uri;
use hyper::header::{ACCEPT, CONTENT_TYPE, HOST};
use hyper_util::rt::TokioIo;
use resources::webhooks::Hook;
use resources::write::JSON_BYTES_MAX;
use serde_json::Value;
use std::io;
use std::net::Ipv6Addr;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::Instant;

const JSON: &str = "application/json";

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The answer of a hook, or why there is none. `choice` picks one of the pods of its service.
pub(super) async fn call(
    tunnels: &Tunnels,
    state: &State,
    hook: &Hook,
    review: &str,
    choice: u64,
) -> Result<Value, String> {
    let (client, seconds, until) = (hook.client(), hook.timeout().as_secs(), Instant::now() + hook.timeout());
    if tunnels.is_confined && client["service"].is_null() {
        return Err("a confined run does not allow a webhook with a `url`".to_owned());
    }
    let bundle = BASE64_STANDARD.decode(text(&client["caBundle"])).ok().filter(|pem| !pem.is_empty());
    let bundle = bundle.ok_or("it has no caBundle, and no other authority is trusted")?;
    let service = &client["service"];
    let (key, port) =
        (Key::new(text(&service["namespace"]), text(&service["name"])), service["port"].as_u64().unwrap_or(0));
    let url = client["url"].as_str().map(str::to_owned);
    let url =
        url.unwrap_or_else(|| format!("https://{}.{}.svc:{port}{}", key.name, key.namespace, text(&service["path"])));
    let uri: Uri = format!("{url}?timeout={seconds}s").parse().map_err(|why| format!("{url}: {why}"))?;
    let calling = async {
        if service.is_null() {
            let stream = connect(host(&uri), uri.port_u16().unwrap_or(443)).await.map_err(|why| why.to_string())?;
            return post(stream, &uri, &bundle, review).await;
        }
        let (pod, port) = pod_port::backend(state, &key, &port.to_string(), choice)?;
        let container = Container::find(tunnels, state, &pod, "").map_err(|why| why.message().to_owned())?;
        let (stream, carrying) =
            pod_port::open(&container, port, until).await.map_err(|why| why.message().to_owned())?;
        tokio::select! {
            biased;
            answer = post(stream, &uri, &bundle, review) => answer,
            why = carrying => Err(why),
        }
    };
    let answer =
        tokio::time::timeout_at(until, calling).await.unwrap_or_else(|_| Err(format!("no answer within {seconds} s")));
    answer.map_err(|why| format!("{url}: {why}"))
}

/// Connects to the first address of a host that accepts.
async fn connect(host: &str, port: u16) -> io::Result<TcpStream> {
    let mut addresses: Vec<_> = tokio::net::lookup_host((host, port)).await?.collect();
    addresses.sort_by_key(|address| address.ip() == Ipv6Addr::LOCALHOST);
    let mut connected = Err(io::Error::new(io::ErrorKind::NotFound, format!("{host} has no address")));
    for address in addresses {
        // No other source reaches ::1, so it comes last. A server would see its owner, but refuses the request: it is one of
        // HTTP/1.1 without a token, and only gRPC serves the owner without one.
        connected = if address.ip() == Ipv6Addr::LOCALHOST {
            TcpStream::connect(address).await
        } else {
            outbound::connect(address).await
        };
        if connected.is_ok() {
            break;
        }
    }
    connected
}

fn host(uri: &Uri) -> &str {
    uri.host().unwrap_or_default().trim_matches(['[', ']'])
}

async fn post(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    uri: &Uri,
    bundle: &[u8],
    review: &str,
) -> Result<Value, String> {
    let stream = access::bundle::connect(stream, host(uri), bundle).await?;
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(|why| why.to_string())?;
    let request = hyper::Request::post(format!("{}?{}", uri.path(), uri.query().unwrap_or_default()))
        .header(HOST, uri.authority().map_or("", |authority| authority.as_str()))
        .header(CONTENT_TYPE, JSON)
        .header(ACCEPT, JSON)
        .body(Full::new(Bytes::from(review.to_owned())))
        .map_err(|why| why.to_string())?;
    let exchange = async {
        let response = sender.send_request(request).await.map_err(|why| why.to_string())?;
        if !response.status().is_success() {
            return Err(format!("it has answered with {}", response.status()));
        }
        let body = Limited::new(response.into_body(), JSON_BYTES_MAX as usize)
            .collect()
            .await
            .map_err(|why| why.to_string())?;
        schema::size::parse_json(&body.to_bytes()).map_err(|why| format!("its answer {why}"))
    };
    // The exchange learns of every failure of the connection.
    let driving = async {
        drop(connection.await);
        std::future::pending().await
    };
    tokio::select! {
        answer = exchange => answer,
        never = driving => never,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn a_url_on_this_machine_is_called_from_the_source_without_rights() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        for host in ["127.0.0.1", "localhost", "0.0.0.0", "::ffff:127.0.0.1"] {
            let _stream = connect(host, listener.local_addr().unwrap().port()).await.unwrap();
            assert_eq!(listener.accept().await.unwrap().1.ip(), outbound::SOURCE, "{host}");
        }
    }

    #[tokio::test]
    #[ignore = "needs IPv6"]
    async fn a_url_may_name_the_loopback_address_of_ipv6() {
        let listener = TcpListener::bind("[::1]:0").await.expect("this test needs the address ::1");
        let address = listener.local_addr().unwrap();
        assert_eq!(connect("::1", address.port()).await.unwrap().peer_addr().unwrap(), address);
    }
}
