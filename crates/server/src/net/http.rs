//! The rules for HTTP on the port of a server, beside the [Kubernetes API](crate::kube). Calls come over HTTP/2, with a content type of gRPC. Monitoring has a few
//! routes, over HTTP/1.1 as well. Everything else is refused before any service sees it: a web page can make a browser
//! send requests to this port, but not with that content type, and not over HTTP/2. Calls of callers without the right to
//! them are refused here, too.

use crate::access::{Admitted, Basis, Ending, Guard};
use crate::engine::forward::Forward;
use crate::monitor::Monitor;
use crate::monitor::metrics;
use crate::net::connections::Origin;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response as AxumResponse};
use axum::routing::get;
use domain::access::Freshness;
use monitoring::Format;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use tonic::body::Body;
use tonic::codegen::http::header::{CONTENT_TYPE, VARY};
use tonic::codegen::http::{HeaderMap, Method, Request, Response, Version};
use tonic::codegen::{BoxFuture, Service};
use tonic::service::Routes;

/// Whether the process works.
const HEALTH: &str = "/healthz";
/// The name of that route in Kubernetes.
const LIVENESS: &str = "/livez";
/// Whether the server can take calls.
const READINESS: &str = "/readyz";
/// The check of each of them that passes as long as the server answers.
const PINGS: [&str; 3] = ["/healthz/ping", "/livez/ping", "/readyz/ping"];
/// The header in which that answer says whether the server leads.
const ROLE: &str = "holdfast-role";

/// Adds the routes for monitoring.
pub(crate) fn with_monitoring(mut routes: Routes, monitor: &Arc<Monitor>) -> Routes {
    let router = std::mem::take(routes.axum_router_mut());
    let [scraped, healthy, live, ready] = [monitor; 4].map(Arc::clone);
    let router = PINGS.into_iter().fold(router, |router, path| router.route(path, get(async || verdict(Ok(())))));
    *routes.axum_router_mut() = router
        .route(metrics::PATH, get(move |headers: HeaderMap| scrape(scraped, Format::asked_in(&headers))))
        .route(HEALTH, get(move || async move { verdict(healthy.health()) }))
        .route(LIVENESS, get(move || async move { verdict(live.health()) }))
        .route(READINESS, get(move || readiness(ready)));
    routes
}

async fn scrape(monitor: Arc<Monitor>, format: Format) -> AxumResponse {
    ([(CONTENT_TYPE, format.content_type()), (VARY, "accept")], monitor.scrape(format).await).into_response()
}

async fn readiness(monitor: Arc<Monitor>) -> AxumResponse {
    let verdict = verdict(monitor.readiness().await);
    ([(ROLE, if monitor.is_leader() { "leader" } else { "follower" })], verdict).into_response()
}

fn verdict(outcome: Result<(), String>) -> AxumResponse {
    match outcome {
        Ok(()) => "ok".into_response(),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, reason + "\n").into_response(),
    }
}

/// All routes of a server behind these rules.
#[derive(Clone, Debug)]
pub(crate) struct Guarded<S> {
    routes: S,
    guard: Guard,
    forward: Forward,
}

impl<S> Service<Request<Body>> for Guarded<S>
where
    S: Service<Request<Body>, Response = Response<Body>> + Clone + Send + 'static,
    S::Future: Unpin + Send,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = ResponseFuture<S::Future, S::Error>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.routes.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let path = request.uri().path();
        if is_monitoring(path) {
            return ResponseFuture::Served { answer: self.routes.call(request), ending: None };
        }
        if let Some(refusal) = refusal(request.method(), request.version(), request.headers()) {
            return ResponseFuture::Refused(Some(refusal.into_response().map(Body::new)));
        }
        let freshness = self.guard.freshness(path);
        self.admit(request, freshness)
    }
}

impl<S> Guarded<S>
where
    S: Service<Request<Body>, Response = Response<Body>> + Clone + Send + 'static,
    S::Future: Unpin + Send,
{
    pub(crate) const fn new(routes: S, guard: Guard, forward: Forward) -> Self {
        Self { routes, guard, forward }
    }

    /// Serves a call, if its caller may make it.
    fn admit(&mut self, mut request: Request<Body>, freshness: Freshness) -> ResponseFuture<S::Future, S::Error> {
        let origin = request.extensions().get::<Origin>();
        let Admitted { caller, basis } =
            match self.guard.admit(request.uri().path(), request.headers(), origin, freshness) {
                Ok(admitted) => admitted,
                Err(refused) if refused.reason() == api::reason::BEHIND => {
                    return ResponseFuture::Delayed(self.clone().admit_later(request));
                }
                Err(refused) => return ResponseFuture::Refused(Some(tonic::Status::from(refused).into_http())),
            };
        request.extensions_mut().insert(caller);
        if let Some(Basis::Token(token)) = &basis {
            request.extensions_mut().insert(token.fingerprint);
        }
        let ending = basis.map(|basis| Box::new((self.guard.clone(), basis)));
        if let Some((guard, basis)) = ending.as_deref().cloned() {
            request = request.map(|content| Ending::request(content, guard, basis));
        }
        ResponseFuture::Served { answer: self.routes.call(request), ending }
    }

    /// The same, once this server has the present state.
    fn admit_later(mut self, request: Request<Body>) -> BoxFuture<Response<Body>, S::Error> {
        Box::pin(async move {
            let (guard, forward) = (self.guard.clone(), self.forward.clone());
            if let Err(refused) = guard.catch_up(&forward).await {
                return Ok(tonic::Status::from(refused).into_http());
            }
            std::future::poll_fn(|context| self.routes.poll_ready(context)).await?;
            self.admit(request, Freshness::Present).await
        })
    }
}

/// The response to a request.
pub(crate) enum ResponseFuture<F, E> {
    /// The token is not checked yet.
    Delayed(BoxFuture<Response<Body>, E>),
    /// `None` once it was returned.
    Refused(Option<Response<Body>>),
    Served {
        answer: F,
        /// The reason for the right of the caller.
        ending: Option<Box<(Guard, Basis)>>,
    },
}

impl<F, E> Future for ResponseFuture<F, E>
where
    F: Future<Output = Result<Response<Body>, E>> + Unpin,
{
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut *self {
            Self::Served { answer, ending } => Pin::new(answer).poll(context).map_ok(|answer| match ending.take() {
                Some(ending) => answer.map(|content| Ending::answer(content, ending.0, ending.1)),
                None => answer,
            }),
            Self::Delayed(answer) => answer.as_mut().poll(context),
            Self::Refused(refusal) => {
                Poll::Ready(Ok(refusal.take().expect("invariant: a future is not polled after its end")))
            }
        }
    }
}

/// The span of a request of either API. Its number tells it from the others of this process. The query is left out, because
/// that of `exec` has a command line.
pub(crate) fn request_span<B>(request: &Request<B>) -> tracing::Span {
    static NUMBERS: AtomicU64 = AtomicU64::new(1);
    tracing::debug_span!("request", number = NUMBERS.fetch_add(1, Ordering::Relaxed), method = %request.method(), path = request.uri().path())
}

/// Whether a request is for monitoring, which is open to everybody.
fn is_monitoring(path: &str) -> bool {
    [metrics::PATH, HEALTH, LIVENESS, READINESS].contains(&path) || PINGS.contains(&path)
}

/// The refusal of a request that is no call.
fn refusal(method: &Method, version: Version, headers: &HeaderMap) -> Option<(StatusCode, &'static str)> {
    if method != Method::POST {
        return Some((
            StatusCode::NOT_FOUND,
            "not found: there are /metrics, /healthz and /readyz, the Kubernetes API below /api and /apis, and calls of gRPC\n",
        ));
    }
    if !is_grpc(headers) {
        let text = "calls need the content type application/grpc or application/grpc+proto\n";
        return Some((StatusCode::UNSUPPORTED_MEDIA_TYPE, text));
    }
    (version != Version::HTTP_2).then_some((StatusCode::HTTP_VERSION_NOT_SUPPORTED, "calls need HTTP/2\n"))
}

/// Whether the content type is that of a call. Parameters after it do not matter.
fn is_grpc(headers: &HeaderMap) -> bool {
    let kind = headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let kind = kind.split_once(';').map_or(kind, |(kind, _)| kind).trim();
    ["application/grpc", "application/grpc+proto"].iter().any(|known| kind.eq_ignore_ascii_case(known))
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;

    #[test]
    fn only_calls_of_grpc_and_monitoring_are_served() {
        const CALL: &str = "/holdfast.v1.Pods/Exec";
        let (old, new) = (Version::HTTP_11, Version::HTTP_2);
        let table = [
            (Method::POST, CALL, new, "application/grpc", 200),
            (Method::POST, CALL, new, "application/grpc+proto", 200),
            (Method::POST, CALL, new, "Application/gRPC; charset=utf-8", 200),
            (Method::GET, "/metrics", old, "", 200),
            (Method::GET, "/metrics", new, "", 200),
            (Method::GET, "/healthz", old, "", 200),
            (Method::GET, "/livez", old, "", 200),
            (Method::GET, "/readyz", old, "", 200),
            (Method::POST, CALL, old, "application/grpc", 505),
            (Method::POST, CALL, old, "text/plain", 415),
            (Method::POST, CALL, new, "text/plain", 415),
            (Method::POST, CALL, new, "application/grpc+json", 415),
            (Method::POST, CALL, new, "application/grpc-web", 415),
            (Method::POST, CALL, new, "", 415),
            (Method::GET, CALL, old, "application/grpc", 404),
            (Method::OPTIONS, CALL, old, "", 404),
            (Method::GET, "/", old, "", 404),
            (Method::GET, "/metrics/", old, "", 404),
        ];
        for (method, path, version, kind, expected) in table {
            let headers = HeaderMap::from_iter([(CONTENT_TYPE, kind.parse().unwrap())]);
            let found = refusal(&method, version, &headers).filter(|_| !is_monitoring(path));
            let found = found.map_or(200, |(status, _)| status.as_u16());
            assert_eq!(found, expected, "{method} {path} {version:?} {kind}");
        }
    }
}
