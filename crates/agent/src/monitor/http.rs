//! The port of `--metrics`: `/metrics`, `/healthz` and `/readyz` over HTTP/1.1, one request for each connection.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::body::Incoming;
use hyper::header::{ALLOW, CONTENT_TYPE, VARY};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use monitoring::{Format, Page};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

use super::Shared;

/// Beyond this many connections the oldest is closed, so that idle ones cannot keep a scrape out.
const CONNECTIONS_MAX: usize = 32;
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
const REQUEST_BYTES_MAX: usize = 16 << 10;
/// The pause after a connection could not be accepted, usually for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_secs(1);

/// Listens on the first address of the host that belongs to this machine.
pub(super) async fn listen(address: &str) -> io::Result<TcpListener> {
    let mut failure = io::Error::other("the host has no address");
    for address in tokio::net::lookup_host(address).await? {
        match monitoring::listen(address).await {
            Ok(listener) => {
                let address = listener.local_addr()?;
                tracing::info!(%address, "serving metrics");
                return Ok(listener);
            }
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

pub(super) async fn serve(listener: TcpListener, shared: Arc<Shared>) {
    let mut open: VecDeque<JoinHandle<()>> = VecDeque::new();
    loop {
        match listener.accept().await {
            Ok((stream, _)) => open.push_back(tokio::spawn(serve_connection(stream, Arc::clone(&shared)))),
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection for metrics");
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
        open.retain(|connection| !connection.is_finished());
        open.drain(..open.len().saturating_sub(CONNECTIONS_MAX)).for_each(|oldest| oldest.abort());
    }
}

async fn serve_connection(stream: TcpStream, shared: Arc<Shared>) {
    let service = service_fn(move |request| answer(request, Arc::clone(&shared)));
    let mut builder = http1::Builder::new();
    builder.keep_alive(false).half_close(true).max_buf_size(REQUEST_BYTES_MAX);
    let outcome =
        tokio::time::timeout(CONNECTION_TIMEOUT, builder.serve_connection(TokioIo::new(stream), service)).await;
    tracing::debug!(?outcome, "a connection for metrics has ended");
}

async fn answer(request: Request<Incoming>, shared: Arc<Shared>) -> hyper::http::Result<Response<String>> {
    let plain =
        |status: StatusCode| Response::builder().status(status).header(CONTENT_TYPE, "text/plain; charset=utf-8");
    if ![Method::GET, Method::HEAD].contains(request.method()) {
        return plain(StatusCode::METHOD_NOT_ALLOWED).header(ALLOW, "GET, HEAD").body("use GET\n".to_owned());
    }
    let verdict = match request.uri().path() {
        "/metrics" => {
            let format = Format::asked_in(request.headers());
            let mut page = Page::new(format);
            if let Some(usage) = shared.ledger.read().await {
                usage.write_as_journal(&mut page);
            }
            shared.observed().write(&mut page, Instant::now());
            return Response::builder()
                .header(CONTENT_TYPE, format.content_type())
                .header(VARY, "accept")
                .body(page.finish());
        }
        "/healthz" => shared.observed().health(Instant::now()),
        "/readyz" if shared.observed().is_connected(Instant::now()) => Ok(()),
        // The reason is in the log only: it may name objects, and this port asks for no token.
        "/readyz" => Err("no leader can be reached".to_owned()),
        _ => {
            return plain(StatusCode::NOT_FOUND)
                .body("not found: there are /metrics, /healthz and /readyz\n".to_owned());
        }
    };
    match verdict {
        Ok(()) => plain(StatusCode::OK).body("ok".to_owned()),
        Err(reason) => plain(StatusCode::SERVICE_UNAVAILABLE).body(reason + "\n"),
    }
}
