//! Counts calls by method and code, including those that are refused before a service sees them. Also adds the time of this
//! server to the answer of a call that asks for it.

use super::Monitor;
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use monitoring::{Kind, Page, clock};
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, ready};
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{HeaderMap, Method, Request, Response};
use tonic::{Code, Status};

/// The method of all calls that do not exist: callers must not be able to add labels.
const UNKNOWN: &str = "unknown";

type ByCode = [AtomicU64; Code::Unauthenticated as usize + 1];

/// The counters of all methods, by path.
#[derive(Debug)]
pub(super) struct Requests(BTreeMap<String, Arc<ByCode>>);

impl Requests {
    pub(super) fn new() -> Self {
        let paths = ::access::rights::all().map(|(path, _)| path).chain([UNKNOWN.to_owned()]);
        Self(paths.map(|path| (path, Arc::default())).collect())
    }

    pub(super) fn begin(&self, path: &str) -> Tally {
        Tally { counters: Arc::clone(self.0.get(path).unwrap_or_else(|| &self.0[UNKNOWN])), code: Code::Cancelled }
    }

    pub(super) fn write(&self, page: &mut Page) {
        page.begin(Kind::Counter, "holdfast_requests_total", "Calls of gRPC that have ended");
        for (path, counters) in &self.0 {
            let counts = (0..).map(Code::from_i32).zip(counters.iter().map(|counter| counter.load(Ordering::Relaxed)));
            for (code, count) in counts.filter(|(_, count)| *count != 0) {
                let code = if code == Code::Ok { "OK".to_owned() } else { format!("{code:?}") };
                page.sample(&[("method", path.trim_start_matches('/')), ("code", &code)], count);
            }
        }
    }
}

/// Counts one call when it is dropped: as cancelled, unless it has seen a status.
#[derive(Debug)]
pub(super) struct Tally {
    counters: Arc<ByCode>,
    code: Code,
}

impl Tally {
    fn read_status(&mut self, headers: &HeaderMap) {
        if let Some(code) = headers.get(Status::GRPC_STATUS) {
            self.code = Code::from_bytes(code.as_bytes());
        }
    }
}

impl Drop for Tally {
    fn drop(&mut self) {
        self.counters[self.code as usize].fetch_add(1, Ordering::Relaxed);
    }
}

/// Routes whose calls are counted.
#[derive(Clone, Debug)]
pub(crate) struct Counted<S> {
    routes: S,
    monitor: Arc<Monitor>,
}

impl<S> Counted<S> {
    pub(crate) const fn new(routes: S, monitor: Arc<Monitor>) -> Self {
        Self { routes, monitor }
    }
}

impl<S> Service<Request<Body>> for Counted<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Unpin,
{
    type Response = Response<CountedBody>;
    type Error = S::Error;
    type Future = ResponseFuture<S::Future>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.routes.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let tally = (request.method() == Method::POST).then(|| self.monitor.requests.begin(request.uri().path()));
        let wants_time = request.headers().contains_key(clock::HEADER);
        ResponseFuture { answer: self.routes.call(request), tally, wants_time }
    }
}

/// An answer that is not there yet.
#[derive(Debug)]
pub(crate) struct ResponseFuture<F> {
    answer: F,
    tally: Option<Tally>,
    wants_time: bool,
}

impl<F: Future<Output = Result<Response<Body>, E>> + Unpin, E> Future for ResponseFuture<F> {
    type Output = Result<Response<CountedBody>, E>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let mut answer = ready!(Pin::new(&mut self.answer).poll(context))?;
        if self.wants_time {
            answer.headers_mut().insert(clock::HEADER, clock::wall_ms().into());
        }
        match &mut self.tally {
            Some(tally) if answer.status().is_success() => tally.read_status(answer.headers()),
            Some(tally) => tally.code = Code::InvalidArgument,
            None => {}
        }
        Poll::Ready(Ok(answer.map(|content| CountedBody { content, tally: self.tally.take() })))
    }
}

/// The content of an answer. Its trailers have the status, unless the headers had it.
#[derive(Debug)]
pub(crate) struct CountedBody {
    content: Body,
    tally: Option<Tally>,
}

impl http_body::Body for CountedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.content).poll_frame(context));
        if let (Some(tally), Some(frame)) = (&mut self.tally, &frame) {
            match frame.as_ref().map(Frame::trailers_ref) {
                Ok(Some(trailers)) => tally.read_status(trailers),
                Ok(None) => {}
                Err(status) => tally.code = status.code(),
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.content.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.content.size_hint()
    }
}
