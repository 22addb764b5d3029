//! Speaks HTTP/1.1 and HTTP/2 on the accepted connections. The server of the gRPC library would not do, because it cannot hand a
//! connection over to WebSocket or SPDY.

use super::connections::Connection;
use crate::cluster::peers::{CONNECTION_WINDOW_BYTES, FRAME_BYTES_MAX, KEEP_ALIVE, STREAM_WINDOW_BYTES};
use ::access::coalescing::CoalescingWriter;
use hyper::body::Incoming;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use std::convert::Infallible;
use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tonic::body::Body;
use tower::{Service, ServiceExt as _};

/// Passes the requests of all connections to the routes, each with its [`Origin`](super::connections::Origin).
pub(crate) async fn serve<S>(mut accepted: mpsc::Receiver<Connection>, routes: S)
where
    S: Service<Request<Body>, Response = Response<Body>, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send,
{
    let builder = Arc::new(builder());
    while let Some(connection) = accepted.recv().await {
        let (builder, routes, origin) = (Arc::clone(&builder), routes.clone(), connection.origin());
        let (hang_up, handover) = (Arc::clone(&origin.hang_up), origin.handover.clone());
        let service = hyper::service::service_fn(move |mut request: Request<Incoming>| {
            request.extensions_mut().insert(origin.clone());
            routes.clone().oneshot(request.map(Body::new))
        });
        let serving = async move {
            let connection = TokioIo::new(CoalescingWriter::new(connection));
            let mut serving = std::pin::pin!(builder.serve_connection_with_upgrades(connection, service));
            let outcome = loop {
                tokio::select! {
                    outcome = serving.as_mut() => break outcome,
                    () = hang_up.gently.notified() => serving.as_mut().graceful_shutdown(),
                    () = hang_up.at_once.notified() => break Err("its client reads nothing".into()),
                }
            };
            if let Err(error) = outcome {
                tracing::debug!(error, "a connection broke");
            }
        };
        tokio::spawn(handover.run(Box::pin(serving)));
    }
}

/// Runs all requests in one runtime, also those of a connection that has moved to another.
#[derive(Clone, Debug)]
struct Executor(Handle);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, request: F) {
        self.0.spawn(request);
    }
}

fn builder() -> Builder<Executor> {
    let mut builder = Builder::new(Executor(Handle::current()));
    // With a timer, a client has 30 s for the headers of a request.
    builder.http1().timer(TokioTimer::new());
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES_MAX)
        // The routes limit calls and watches, and say so in their errors.
        .max_concurrent_streams(None)
        .max_local_error_reset_streams(None)
        .keep_alive_interval(KEEP_ALIVE.interval)
        .keep_alive_timeout(::access::liveness::PING_TIMEOUT);
    builder
}
