//! The subresources `pods/proxy` and `services/proxy`, which pass a request of HTTP on to a pod.

use super::failure::Failure;
use super::{Call, Request, Response, media, output};
use crate::access::of_role;
use crate::agents::containers::Container;
use crate::agents::pod_port;
use crate::registry::At;
use access::Right;
use api::ApiError;
use api::kinds::Verb;
use domain::id::Key;
use domain::record::StoreExt as _;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HOST, HeaderName, HeaderValue, LOCATION, UPGRADE};
use hyper::upgrade::OnUpgrade;
use hyper::{HeaderMap, Method, StatusCode};
use hyper_util::rt::TokioIo;
use resources::Resource;
use std::net::Ipv4Addr;
use tokio::io::DuplexStream;
use tokio::sync::mpsc;
use tokio_util::either::Either;
use tonic::body::Body;

pub(super) const SUBRESOURCE: &str = "proxy";
/// The number of parts of `/api/v1/namespaces/NAMESPACE/pods/NAME/proxy`.
pub(super) const PREFIX_PARTS: usize = 7;
/// The headers that concern one connection, and those with credentials for the server.
const PRIVATE_HEADERS: [&str; 9] = [
    "authorization",
    "connection",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
];

type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// The part of a path that names the target: `NAME`, `NAME:PORT` or `SCHEME:NAME:PORT`.
#[derive(Debug, PartialEq, Eq)]
struct Destination<'a> {
    has_tls: bool,
    name: &'a str,
    port: &'a str,
}

impl<'a> Destination<'a> {
    fn parse(text: &'a str) -> Result<Self, Failure> {
        match text.split(':').collect::<Vec<_>>()[..] {
            [name] => Ok(Self { has_tls: false, name, port: "" }),
            [name, port] | ["" | "http", name, port] => Ok(Self { has_tls: false, name, port }),
            ["https", name, port] => Ok(Self { has_tls: true, name, port }),
            _ => Err(Failure::bad_request(format!("invalid target {text:?}: expected [https:]NAME[:PORT]"))),
        }
    }
}

/// Passes a request on to a pod, or to a ready pod of a service. The name in `target` is a [`Destination`].
pub(super) async fn respond(
    call: Call,
    resource: &Resource,
    target: &Key,
    request: &mut Request,
) -> Result<Response, Failure> {
    // A GET can change the data of a program, so the role `view` is not enough.
    if !call.context.caller.may(Right::Admin) {
        return Err(of_role(&call.context.caller, &format!("{}/proxy", resource.row.plural), Right::Admin).into());
    }
    let destination = Destination::parse(target.name.as_str())?;
    let place = call.kube.streams.take(1)?;
    let key = Key::new(target.namespace.as_str(), destination.name);
    let (container, port) = find(&call, resource, &key, destination.port).await?;
    if let Some(redirect) = add_slash(request) {
        return Ok(redirect);
    }
    let (stream, carrying) = pod_port::open(&container, port, call.context.deadline).await?;

    let address = Ipv4Addr::from(container.pod.last_binding().map_or(0, |binding| binding.address));
    let host = format!("{address}:{port}");
    let mut request = std::mem::take(request);
    let upgrade = hyper::upgrade::on(&mut request);
    let (prefix, request) = rewrite(request, &host)?;
    let (responses, mut response) = mpsc::channel(1);
    let relay = Relay { has_tls: destination.has_tls, host, prefix, upgrade, responses: responses.clone() };
    call.spawn(async move {
        let result = tokio::select! {
            biased;
            result = relay.run(stream, request) => result.map_err(|error| error.to_string()),
            why = carrying => Err(why),
        };
        if let Err(why) = result
            && responses.try_send(Err(unavailable(&why))).is_err()
        {
            tracing::debug!(reason = why, "the response of a pod has broken off");
        }
        drop(place);
    });
    response.recv().await.unwrap_or_else(|| Err(Failure::unauthorized("the token has ended")))
}

/// The pod that gets the request, and its port.
async fn find(call: &Call, resource: &Resource, key: &Key, port: &str) -> Result<(Container, u32), Failure> {
    let state = call.kube.registry.state_for(&call.context, Verb::Get, resource, At::Present).await?;
    if resource.row.store.find(&state, key).is_none() {
        return Err(Failure::not_found(resource, key));
    }
    if resource.row.plural == "services" {
        let choice = getrandom::u64().map_err(|error| ApiError::internal(format!("no random number: {error}")))?;
        let (pod, port) = pod_port::backend(&state, key, port, choice).map_err(|why| unavailable(&why))?;
        return Ok((Container::find(&call.kube.tunnels, &state, &pod, "")?, port));
    }
    let container = Container::find(&call.kube.tunnels, &state, key, "")?;
    let port = if port.is_empty() {
        let declared = container.pod.template.containers.iter().find_map(|container| container.ports.first());
        declared.map_or(80, |declared| declared.port)
    } else {
        port.parse::<u16>()
            .map_err(|_| Failure::bad_request(format!("invalid port {port:?}: expected a number")))?
            .into()
    };
    Ok((container, port))
}

/// This error has no `Retry-After`, because the pod may have executed the request.
fn unavailable(why: &str) -> Failure {
    Failure::unavailable(format!("error trying to reach service: {why}"))
}

/// The path of the subresource, and the request for the pod. The rest of the path keeps its escapes.
fn rewrite(request: Request, host: &str) -> Result<(String, Request), Failure> {
    let (head, body) = request.into_parts();
    let path = head.uri.path();
    let (prefix, rest) = path.match_indices('/').nth(PREFIX_PARTS).map_or((path, "/"), |(at, _)| path.split_at(at));
    let uri = head.uri.query().map_or_else(|| rest.to_owned(), |query| format!("{rest}?{query}"));
    let builder = hyper::Request::builder().method(head.method).uri(uri).header(HOST, host);
    let mut request = builder.body(body).map_err(|error| Failure::bad_request(error.to_string()))?;
    request.headers_mut().extend(forwarded(&head.headers));
    Ok((prefix.to_owned(), request))
}

/// The redirect of a GET of the subresource itself to its path with a slash, on which relative links depend.
fn add_slash(request: &Request) -> Option<Response> {
    let uri = request.uri();
    if request.method() != Method::GET
        || request.headers().contains_key(UPGRADE)
        || uri.path().matches('/').count() > PREFIX_PARTS
    {
        return None;
    }
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let response = hyper::Response::builder().status(StatusCode::MOVED_PERMANENTLY);
    response.header(LOCATION, format!("{}/{query}", uri.path())).body(Body::empty()).ok()
}

/// The absolute path of a location, unless that is relative, or at another host.
fn path_at<'a>(host: &str, location: &'a str) -> Option<&'a str> {
    let within = |(scheme, default_port): (&str, &str)| {
        let rest = location.strip_prefix(scheme)?;
        rest.strip_prefix(host).or_else(|| rest.strip_prefix(host.strip_suffix(default_port)?))
    };
    let path = [("http://", ":80"), ("https://", ":443")].into_iter().find_map(within).unwrap_or(location);
    (path.starts_with('/') && !path.starts_with("//")).then_some(path)
}

/// The headers of a request or a response that are passed on.
fn forwarded(headers: &HeaderMap) -> HeaderMap {
    let is_private = |name: &HeaderName| {
        name == HOST
            || PRIVATE_HEADERS.contains(&name.as_str())
            || name.as_str().starts_with("impersonate-")
            || name != UPGRADE && media::entries(headers, &CONNECTION).any(|listed| name == listed)
    };
    let mut passed: HeaderMap = headers
        .iter()
        .filter(|(name, _)| !is_private(name))
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect();
    if passed.contains_key(UPGRADE) {
        passed.insert(CONNECTION, HeaderValue::from_static("Upgrade"));
    }
    passed
}

/// One exchange between a client and a pod.
struct Relay {
    has_tls: bool,
    /// The address and the port of the pod.
    host: String,
    /// The path of the subresource.
    prefix: String,
    /// The connection of the client, if the pod switches protocols.
    upgrade: OnUpgrade,
    responses: mpsc::Sender<Result<Response, Failure>>,
}

impl Relay {
    async fn run(self, stream: DuplexStream, request: Request) -> Result<(), BoxError> {
        let stream = if self.has_tls {
            tokio::select! {
                stream = access::bundle::connect_unverified(stream) => Either::Left(stream?),
                () = self.responses.closed() => return Ok(()),
            }
        } else {
            Either::Right(stream)
        };
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
        // The exchange learns of every failure of the connection.
        let driving = async {
            drop(connection.with_upgrades().await);
            std::future::pending().await
        };
        let exchange = async {
            let response = tokio::select! {
                response = sender.send_request(request) => response?,
                () = self.responses.closed() => return Ok(()),
            };
            self.pass_on(response).await
        };
        tokio::select! {
            result = exchange => result,
            never = driving => never,
        }
    }

    /// Sends the response of the pod to the client, as fast as that reads.
    async fn pass_on(self, mut received: hyper::Response<Incoming>) -> Result<(), BoxError> {
        const GONE: &str = "the client has left";
        let (writer, mut response) = output::streamed(media::JSON, None);
        *response.status_mut() = received.status();
        *response.headers_mut() = forwarded(received.headers());
        if let Some(location) = response.headers_mut().get_mut(LOCATION)
            && let Some(path) = location.to_str().ok().and_then(|location| path_at(&self.host, location))
        {
            *location = HeaderValue::try_from(format!("{}{path}", self.prefix))?;
        }
        if received.status() == StatusCode::SWITCHING_PROTOCOLS {
            self.responses.try_send(Ok(response.map(|_| Body::empty()))).map_err(|_| GONE)?;
            let (client, pod) = tokio::try_join!(self.upgrade, hyper::upgrade::on(received))?;
            tokio::io::copy_bidirectional(&mut TokioIo::new(client), &mut TokioIo::new(pod)).await?;
            return Ok(());
        }
        self.responses.try_send(Ok(response)).map_err(|_| GONE)?;
        loop {
            let frame = tokio::select! {
                frame = received.body_mut().frame() => frame,
                () = writer.closed() => return Ok(()),
            };
            let Some(frame) = frame else { return Ok(writer.finish().await.map_err(|_| GONE)?) };
            if let Ok(data) = frame?.into_data() {
                writer.write(data).await.map_err(|_| GONE)?;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_redirect_within_the_pod_leads_through_the_proxy() {
        for location in ["/a?b", "http://pod:80/a?b", "http://pod/a?b"] {
            assert_eq!(path_at("pod:80", location), Some("/a?b"));
        }
        for location in ["a", "//other/a", "http://other/a", "http://pod:8080/a", "https://pod/a"] {
            assert_eq!(path_at("pod:80", location), None);
        }
    }

    #[test]
    fn a_pod_gets_the_rest_of_the_path_and_no_credentials() {
        const PREFIX: &str = "/api/v1/namespaces/a/pods/https:b:1/proxy";
        for (rest, expected) in [("", "/"), ("?a=1", "/?a=1"), ("/x%2Fy/?a=%20", "/x%2Fy/?a=%20")] {
            let request = hyper::Request::put(format!("{PREFIX}{rest}"))
                .header("authorization", "Bearer secret")
                .header("impersonate-user", "anna")
                .header("host", "server")
                .header("connection", "close, X-Hop")
                .header("x-hop", "1")
                .header("x-own", "2");
            let get = hyper::Request::get(format!("{PREFIX}{rest}")).body(Body::empty()).unwrap();
            let location = add_slash(&get).map(|redirect| redirect.headers()[LOCATION].to_str().unwrap().to_owned());
            assert_eq!(location, (rest != expected).then(|| format!("{PREFIX}{expected}")));
            let (prefix, sent) = rewrite(request.body(Body::empty()).unwrap(), "pod:1").unwrap();
            assert_eq!([prefix, sent.method().to_string(), sent.uri().to_string()], [PREFIX, "PUT", expected]);
            assert_eq!(format!("{:?}", sent.headers()), r#"{"host": "pod:1", "x-own": "2"}"#);
        }
    }
}
