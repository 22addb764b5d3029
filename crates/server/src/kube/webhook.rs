//! Calls a webhook over TLS. A server is not in the network of the pods, so it reaches a service through the agent of a pod. The
//! faults of that pod and of its node cut this way, too.

use super::media;
use crate::agents::containers::Container;
use crate::agents::tunnels::{Piece, Tunnel, Tunnels};
use api::internal::tunnel_frame::Frame;
use api::internal::tunnel_request::What;
use api::internal::{PortWish, TunnelFrame};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::{Bytes, BytesMut};
use domain::State;
use domain::id::Key;
use domain::names::NamedService;
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::Uri;
use hyper::header::{ACCEPT, CONTENT_TYPE, HOST};
use hyper_util::rt::TokioIo;
use resources::webhooks::Hook;
use resources::write::JSON_BYTES_MAX;
use serde_json::Value;
use std::io;
use std::net::Ipv6Addr;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, DuplexStream};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// The size of the buffer between TLS and a tunnel, in each direction.
const BUFFER_BYTES: usize = 32 << 10;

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
        let (pod, port) = backend(state, &key, port, choice)?;
        let container = Container::find(tunnels, state, &pod, "").map_err(|why| why.message().to_owned())?;
        let tunnel = container.open(What::Port(PortWish { port, is_from_node: true }), until).await;
        let (near, far) = tokio::io::duplex(BUFFER_BYTES);
        tokio::select! {
            biased;
            answer = post(near, &uri, &bundle, review) => answer,
            why = carry(tunnel.map_err(|why| why.message().to_owned())?, far) => Err(why),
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

/// A ready pod behind a port of a service, and its own port.
fn backend(state: &State, key: &Key, port: u64, choice: u64) -> Result<(Key, u32), String> {
    let service = state.services.get(key).ok_or_else(|| format!("service {:?} not found", key.name.as_str()))?;
    let named = NamedService::of(&state.pods, key, service).with_backends(state, key);
    let index = named.ports.iter().position(|own| u64::from(own.port) == port && own.protocol.as_str() == "TCP");
    let index = index.ok_or_else(|| format!("service {:?} has no port {port}", key.name.as_str()))?;
    let pod_at = |address| {
        state.pods.iter().find(|(_, pod)| pod.binding.as_ref().is_some_and(|binding| binding.address == address))
    };
    let ready: Vec<_> = named
        .pods
        .iter()
        .filter(|(_, endpoint)| endpoint.is_named && endpoint.ports[index] != 0)
        .filter_map(|(name, endpoint)| {
            let is_written = endpoint.uid.0 == 0;
            let pod = if is_written {
                pod_at(endpoint.address)?.0.clone()
            } else {
                Key { name: name.clone(), ..key.clone() }
            };
            Some((pod, endpoint.ports[index]))
        })
        .collect();
    let chosen = choice.checked_rem(ready.len() as u64).and_then(|at| ready.into_iter().nth(at as usize));
    chosen.ok_or_else(|| format!("no endpoints available for service {:?}", key.name.as_str()))
}

/// Carries bytes between a stream and a tunnel. It ends only with the reason why the tunnel broke.
async fn carry(mut tunnel: Tunnel, stream: DuplexStream) -> String {
    let ((mut reader, mut writer), to_agent) = (tokio::io::split(stream), tunnel.sender());
    let sending = async {
        let mut buffer = BytesMut::with_capacity(BUFFER_BYTES);
        while reader.read_buf(&mut buffer).await.is_ok_and(|count| 0 < count)
            && let Some(to_agent) = to_agent.upgrade()
            && to_agent.send(TunnelFrame { frame: Some(Frame::Data(buffer.split().freeze())) }).await.is_ok()
        {
            buffer.reserve(BUFFER_BYTES);
        }
        std::future::pending().await
    };
    let receiving = async {
        loop {
            let passed = match tunnel.next().await {
                Ok(Piece::Data(data)) => writer.write_all(&data).await,
                Ok(Piece::DataEnd | Piece::End { .. }) => break,
                Ok(Piece::Errors(_) | Piece::Gap(_) | Piece::LogPosition(_)) => Ok(()),
                Err(why) => return why.message().to_owned(),
            };
            if let Err(why) = passed {
                return why.to_string();
            }
        }
        // The reader of the stream finds out whether the answer is complete.
        match writer.shutdown().await {
            Ok(()) => std::future::pending().await,
            Err(why) => why.to_string(),
        }
    };
    tokio::select! {
        why = sending => why,
        why = receiving => why,
    }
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
        .header(CONTENT_TYPE, media::JSON)
        .header(ACCEPT, media::JSON)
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
