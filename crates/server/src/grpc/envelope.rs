//! What all public calls have in common: the answer names the cluster, a call for another cluster is refused, one whose time is
//! over says so, and every error has a reason. It is no layer of the router, which would cost each call some allocations.

use crate::engine::core::Core;
use crate::engine::forward::parse_timeout;
use crate::engine::retries::CLIENT_SENT_AFTER;
use crate::grpc::library_errors;
use api::ApiError;
use api::cluster::{ID_METADATA, SENT_AFTER_METADATA};
use api::reason;
use domain::id::Revision;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::Sleep;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{HeaderName, HeaderValue, Request, Response};

/// The beginning of the paths of the public services.
pub(crate) const PUBLIC: &str = "/holdfast.v1.";
const ID: HeaderName = HeaderName::from_static(ID_METADATA);
const SENT_AFTER: HeaderName = HeaderName::from_static(SENT_AFTER_METADATA);
/// A call ends this long before its deadline, so that the caller gets the reason.
const DEADLINE_MARGIN: Duration = Duration::from_millis(10);

/// Routes with these rules.
#[derive(Clone, Debug)]
pub(crate) struct Enveloped<S> {
    routes: S,
    cluster: Arc<Cluster>,
}

#[derive(Debug)]
struct Cluster {
    core: Core,
    name: String,
    /// It never changes once the state has one.
    identity: OnceLock<HeaderValue>,
}

impl Cluster {
    fn identity(&self) -> Option<&HeaderValue> {
        self.identity.get().or_else(|| {
            let identity = HeaderValue::from_str(self.core.state().identity.as_str())
                .ok()
                .filter(|identity| !identity.is_empty())?;
            Some(self.identity.get_or_init(|| identity))
        })
    }

    /// The identity, or the name while there is none.
    fn id(&self) -> Option<HeaderValue> {
        self.identity().cloned().or_else(|| HeaderValue::from_str(&self.name).ok())
    }

    fn refusal(&self, wanted: &HeaderValue) -> Option<ApiError> {
        if *wanted == self.name || self.identity() == Some(wanted) {
            return None;
        }
        let text = |id: &HeaderValue| String::from_utf8_lossy(id.as_bytes()).into_owned();
        Some(match self.identity() {
            Some(own) => {
                let (own, wanted) = (text(own), text(wanted));
                let message = format!(
                    "this server belongs to cluster {own}, and the call is for cluster {wanted}: was that made anew?"
                );
                ApiError::new(reason::OTHER_CLUSTER, message).with_detail("cluster", own)
            }
            // It may be about to learn that this is its identity.
            None => ApiError::new(reason::NO_LEADER, format!("this server does not know of cluster {}", text(wanted))),
        })
    }
}

impl<S> Enveloped<S> {
    pub(crate) fn new(routes: S, core: Core, cluster_name: String) -> Self {
        Self { routes, cluster: Arc::new(Cluster { core, name: cluster_name, identity: OnceLock::new() }) }
    }
}

impl<S> Service<Request<Body>> for Enveloped<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Unpin,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = ResponseFuture<S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.routes.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let headers = request.headers();
        let timeout = headers.get("grpc-timeout").and_then(|value| parse_timeout(value.to_str().ok()?));
        let deadline = timeout.map(|timeout| Box::pin(tokio::time::sleep(timeout - DEADLINE_MARGIN.min(timeout / 4))));
        if !request.uri().path().starts_with(PUBLIC) {
            return ResponseFuture {
                answer: Ok(self.routes.call(request)),
                is_public: false,
                id: None,
                deadline,
                sent_after: None,
            };
        }
        let checked = match headers.get(ID).and_then(|wanted| self.cluster.refusal(wanted)) {
            Some(refusal) => Err(refusal),
            None => headers.get(SENT_AFTER).map(parse_revision).transpose(),
        };
        let (answer, sent_after) = match checked {
            Ok(sent_after) => (Ok(self.routes.call(request)), sent_after),
            Err(refusal) => (Err(refusal.into()), None),
        };
        ResponseFuture { answer, is_public: true, id: self.cluster.id(), deadline, sent_after }
    }
}

fn parse_revision(value: &HeaderValue) -> Result<Revision, ApiError> {
    let number = value.to_str().ok().and_then(|text| text.parse::<u64>().ok());
    number.map(Revision).ok_or_else(|| ApiError::invalid(SENT_AFTER_METADATA, "must be a log revision"))
}

/// The response to a request.
#[derive(Debug)]
pub(crate) struct ResponseFuture<F> {
    answer: Result<F, Status>,
    is_public: bool,
    id: Option<HeaderValue>,
    deadline: Option<Pin<Box<Sleep>>>,
    sent_after: Option<Revision>,
}

impl<F: Future<Output = Result<Response<Body>, E>> + Unpin, E> Future for ResponseFuture<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let sent_after = self.sent_after;
        let polled = match &mut self.answer {
            Ok(answer) => CLIENT_SENT_AFTER.sync_scope(sent_after, || Pin::new(answer).poll(context))?,
            Err(refusal) => Poll::Ready(refusal.clone().into_http()),
        };
        let mut answer = match polled {
            Poll::Ready(answer) if self.is_public => library_errors::explain(answer),
            Poll::Ready(answer) => answer,
            Poll::Pending => {
                let Some(deadline) = &mut self.deadline else { return Poll::Pending };
                ready!(deadline.as_mut().poll(context));
                Status::from(ApiError::new(reason::DEADLINE_EXCEEDED, "the time of the call is over")).into_http()
            }
        };
        if let Some(id) = self.id.take() {
            answer.headers_mut().insert(ID, id);
        }
        Poll::Ready(Ok(answer))
    }
}
