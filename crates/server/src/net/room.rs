//! Limits the bytes of the public gRPC calls of a server: of requests from their first byte to their response, and of responses
//! until their connection has written them.
//!
//! A request without room is refused, and does not wait. It would fill the window of its connection, and block the calls that
//! have room. Small messages have room of their own, and the smallest need none, so that large ones delay no exit.

use super::connections::{HangUp, Origin};
use crate::grpc::envelope::PUBLIC;
use api::limits::REQUEST_BYTES_MAX;
use api::{ApiError, reason};
use bytes::{Buf as _, Bytes};
use futures_util::future::{BoxFuture, Either};
use http_body::Frame;
use hyper::{HeaderMap, Request, Response};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::{Sleep, sleep, timeout};
use tonic::Status;
use tonic::body::Body;
use tower::Service;

/// A message of this size or less is not counted.
const TINY_BYTES_MAX: usize = 1 << 10;
/// A larger message is large.
const SMALL_BYTES_MAX: usize = 64 << 10;
/// How many bytes all small requests may have, and all large ones.
const REQUESTS_BYTES_MAX: usize = 64 << 20;
/// While more bytes of responses wait, a connection gets no more than its share.
const UNSENT_BYTES: usize = 64 << 20;
const UNSENT_SHARE_BYTES: usize = 256 << 10;
/// While more wait, no connection gets a large response.
const UNSENT_BYTES_MAX: usize = 256 << 20;
/// How long a large message may make no progress.
const STALL_MAX: Duration = Duration::from_secs(30);
/// The flag and the length before each message of gRPC.
const PREFIX_BYTES: usize = 5;
/// Calls whose responses cannot be asked for again. Their number and their buffers have limits of their own.
const TRANSFERS: [&str; 6] = ["Pods/Attach", "Pods/Copy", "Pods/Exec", "Pods/Logs", "Pods/PortForward", "Backups/Save"];

/// Bytes that keep a guard until their last copy is dropped. HTTP/2 takes them from a body long before it writes them.
pub(crate) fn holding(bytes: Bytes, guard: impl Send + 'static) -> Bytes {
    struct Holding<G> {
        bytes: Bytes,
        _guard: G,
    }
    impl<G> AsRef<[u8]> for Holding<G> {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    Bytes::from_owner(Holding { bytes, _guard: guard })
}

/// Routes with these limits.
#[derive(Clone, Debug)]
pub(crate) struct Limited<S> {
    routes: S,
    room: Arc<Room>,
}

#[derive(Debug)]
struct Room {
    small_requests: Arc<Semaphore>,
    large_requests: Arc<Semaphore>,
    unsent_bytes: AtomicUsize,
}

impl<S> Limited<S> {
    pub(crate) fn new(routes: S) -> Self {
        let [small_requests, large_requests] = [(); 2].map(|()| Arc::new(Semaphore::new(REQUESTS_BYTES_MAX)));
        Self { routes, room: Arc::new(Room { small_requests, large_requests, unsent_bytes: AtomicUsize::new(0) }) }
    }
}

impl<S> Service<Request<Body>> for Limited<S>
where
    S: Service<Request<Body>, Response = Response<Body>, Future: Send + 'static>,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<S::Future, BoxFuture<'static, Result<Response<Body>, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.routes.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Some(method) = request.uri().path().strip_prefix(PUBLIC) else {
            return Either::Left(self.routes.call(request));
        };
        let origin = request.extensions().get::<Origin>().filter(|_| !TRANSFERS.contains(&method));
        let reader = origin.map(|origin| Reader {
            room: Arc::clone(&self.room),
            unsent_bytes: Arc::clone(&origin.unsent_bytes),
            hang_up: Arc::clone(&origin.hang_up),
        });
        let (call, kept) = oneshot::channel();
        let room = Arc::clone(&self.room);
        let response = self.routes.call(request.map(|body| Body::new(Incoming::new(body, room, call))));
        Either::Right(Box::pin(async move {
            let response = response.await?;
            drop(kept);
            Ok(match reader {
                Some(reader) => response.map(|body| Body::new(Outgoing { body, reader })),
                None => response,
            })
        }))
    }
}

/// The body of a request. Each message takes its room when its length arrives.
struct Incoming {
    body: Body,
    room: Arc<Room>,
    prefix: [u8; PREFIX_BYTES],
    prefix_len: usize,
    /// The bytes of the present message that have not arrived.
    missing: usize,
    taken: Option<OwnedSemaphorePermit>,
    /// Takes the room of a whole message, if the call has no response yet. A stream has its response before its messages.
    call: Option<oneshot::Sender<OwnedSemaphorePermit>>,
    stall: Option<Pin<Box<Sleep>>>,
}

impl Incoming {
    fn new(body: Body, room: Arc<Room>, call: oneshot::Sender<OwnedSemaphorePermit>) -> Self {
        Self {
            body,
            room,
            prefix: [0; PREFIX_BYTES],
            prefix_len: 0,
            missing: 0,
            taken: None,
            call: Some(call),
            stall: None,
        }
    }

    /// Finds the messages that begin in the next bytes.
    fn scan(&mut self, mut bytes: &[u8]) -> Result<(), ApiError> {
        loop {
            let content = self.missing.min(bytes.len());
            self.missing -= content;
            bytes.advance(content);
            let Ok(byte) = bytes.try_get_u8() else { return Ok(()) };
            self.prefix[self.prefix_len] = byte;
            self.prefix_len = (self.prefix_len + 1) % PREFIX_BYTES;
            if self.prefix_len == 0 {
                let [_, length @ ..] = self.prefix;
                self.begin_message(u32::from_be_bytes(length))?;
            }
        }
    }

    fn begin_message(&mut self, length: u32) -> Result<(), ApiError> {
        self.missing = length as usize;
        // The decoder refuses a message that is too large.
        if self.missing <= TINY_BYTES_MAX || self.missing > REQUEST_BYTES_MAX {
            return Ok(());
        }
        self.taken = None;
        let pool = if self.missing > SMALL_BYTES_MAX { &self.room.large_requests } else { &self.room.small_requests };
        let taken = Arc::clone(pool).try_acquire_many_owned(length).map_err(|_| {
            let text = format!("this server takes no more than {REQUESTS_BYTES_MAX} bytes of such requests at a time");
            ApiError::new(reason::OVERLOADED, text)
        })?;
        self.taken = Some(taken);
        Ok(())
    }

    /// Ready when a large message has made no progress for too long.
    fn poll_stall(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.taken.as_ref().is_none_or(|taken| taken.num_permits() <= SMALL_BYTES_MAX) {
            return Poll::Pending;
        }
        self.stall.get_or_insert_with(|| Box::pin(sleep(STALL_MAX))).as_mut().poll(context)
    }
}

impl http_body::Body for Incoming {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.missing == 0
            && let Some(taken) = self.taken.take()
            && let Some(call) = self.call.take()
        {
            drop(call.send(taken));
        }
        let Poll::Ready(frame) = Pin::new(&mut self.body).poll_frame(context) else {
            ready!(self.poll_stall(context));
            let text = format!("no more of the request has arrived for {} s", STALL_MAX.as_secs());
            return Poll::Ready(Some(Err(ApiError::new(reason::DEADLINE_EXCEEDED, text).into())));
        };
        self.stall = None;
        if let Some(Ok(frame)) = &frame
            && let Some(bytes) = frame.data_ref()
        {
            self.scan(bytes).map_err(Status::from)?;
        }
        Poll::Ready(frame)
    }
}

/// The connection that a response is for.
#[derive(Clone)]
struct Reader {
    room: Arc<Room>,
    unsent_bytes: Arc<AtomicUsize>,
    hang_up: Arc<HangUp>,
}

/// Bytes that count as unsent until this is dropped.
struct Unsent {
    reader: Reader,
    len: usize,
    _watched: Option<oneshot::Sender<()>>,
}

impl Reader {
    fn has_room_for(&self, len: usize) -> bool {
        let total = self.room.unsent_bytes.load(Ordering::Relaxed);
        let is_within_share = self.unsent_bytes.load(Ordering::Relaxed) < UNSENT_SHARE_BYTES;
        total < UNSENT_BYTES || (is_within_share && (len <= SMALL_BYTES_MAX || total < UNSENT_BYTES_MAX))
    }

    fn count(&self, len: usize) -> Unsent {
        self.room.unsent_bytes.fetch_add(len, Ordering::Relaxed);
        self.unsent_bytes.fetch_add(len, Ordering::Relaxed);
        Unsent { reader: self.clone(), len, _watched: (len > SMALL_BYTES_MAX).then(|| self.watch()) }
    }

    /// Ends the connection if the result is not dropped for long, while other connections need the room.
    fn watch(&self) -> oneshot::Sender<()> {
        let (watched, mut dropped) = oneshot::channel();
        let Self { room, hang_up, .. } = self.clone();
        tokio::spawn(async move {
            while timeout(STALL_MAX, &mut dropped).await.is_err() {
                if room.unsent_bytes.load(Ordering::Relaxed) >= UNSENT_BYTES {
                    hang_up.at_once.notify_one();
                }
            }
        });
        watched
    }
}

impl Drop for Unsent {
    fn drop(&mut self) {
        self.reader.room.unsent_bytes.fetch_sub(self.len, Ordering::Relaxed);
        self.reader.unsent_bytes.fetch_sub(self.len, Ordering::Relaxed);
    }
}

/// The body of a response. It ends with an error in place of messages for which there is no room.
struct Outgoing {
    body: Body,
    reader: Reader,
}

impl http_body::Body for Outgoing {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(frame) = ready!(Pin::new(&mut self.body).poll_frame(context)?) else { return Poll::Ready(None) };
        let len = frame.data_ref().map_or(0, Bytes::len);
        if len <= TINY_BYTES_MAX {
            return Poll::Ready(Some(Ok(frame)));
        }
        if self.reader.has_room_for(len) {
            return Poll::Ready(Some(Ok(frame.map_data(|bytes| holding(bytes, self.reader.count(len))))));
        }
        self.body = Body::empty();
        // Clients repeat a call after this error, a change with the same request id.
        let text = "the response is dropped, because too many wait for clients that read slowly: a change may have been executed";
        let mut trailers = HeaderMap::new();
        Status::from(ApiError::new(reason::OUTCOME_UNKNOWN, text)).add_header(&mut trailers)?;
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::{FutureExt as _, StreamExt as _, stream};
    use http_body_util::{BodyExt as _, Full, StreamBody};
    use tower::ServiceExt as _;

    fn request(origin: &Origin, body: Body) -> Request<Body> {
        Request::post("/holdfast.v1.Configs/Any").extension(origin.clone()).body(body).unwrap()
    }

    /// A request with one message in two frames. Unless it `is_whole`, its content never arrives.
    fn message(len: usize, is_whole: bool) -> Request<Body> {
        let bytes = Bytes::from([&[0][..], &u32::try_from(len).unwrap().to_be_bytes(), &vec![1; len]].concat());
        let pieces = [bytes.slice(..2), if is_whole { bytes.slice(2..) } else { bytes.slice(2..PREFIX_BYTES) }];
        let frames = stream::iter(pieces.map(|piece| Ok::<_, Status>(Frame::data(piece))));
        let rest = stream::pending().take(usize::from(!is_whole));
        request(&Origin::default(), Body::new(StreamBody::new(frames.chain(rest))))
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_has_its_room_until_its_response_and_large_ones_leave_room_for_small_ones() {
        let routes = Limited::new(tower::service_fn(|request: Request<Body>| async {
            request.into_body().collect().await?;
            std::future::pending::<Result<Response<Body>, Status>>().await
        }));
        let begin = |len, is_whole| {
            let mut call = routes.clone().oneshot(message(len, is_whole)).boxed();
            match (&mut call).now_or_never() {
                Some(result) => Err(reason::of(&result.unwrap_err()).to_owned()),
                None => Ok(call),
            }
        };
        let stalled = begin(REQUEST_BYTES_MAX, false).unwrap();
        let mut waiting: Vec<_> = std::iter::from_fn(|| begin(REQUEST_BYTES_MAX, true).ok()).take(99).collect();
        assert_eq!(1 + waiting.len(), REQUESTS_BYTES_MAX / REQUEST_BYTES_MAX);
        assert_eq!(begin(SMALL_BYTES_MAX + 1, true).err().as_deref(), Some(reason::OVERLOADED));
        assert!(begin(SMALL_BYTES_MAX, true).is_ok());
        assert_eq!(reason::of(&stalled.await.unwrap_err()), reason::DEADLINE_EXCEEDED);
        waiting.push(begin(REQUEST_BYTES_MAX, true).unwrap());
        waiting.clear();
        assert_eq!(routes.room.large_requests.available_permits(), REQUESTS_BYTES_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_that_reads_nothing_loses_its_responses_and_then_its_connection() {
        let large = Bytes::from(vec![0; 1 << 20]);
        let routes = Limited::new(tower::service_fn(move |_| {
            std::future::ready(Ok::<_, Status>(Response::new(Body::new(Full::new(large.clone())))))
        }));
        let first_frame = async |origin: &Origin| {
            let mut response = routes.clone().oneshot(request(origin, Body::empty())).await.unwrap();
            response.frame().await.unwrap().unwrap()
        };
        let slow = Origin::default();
        let mut unsent = Vec::new();
        for _ in 0..UNSENT_BYTES >> 20 {
            unsent.push(first_frame(&slow).await.into_data().unwrap());
        }
        assert_eq!(first_frame(&slow).await.into_trailers().unwrap()[reason::METADATA], reason::OUTCOME_UNKNOWN);
        assert!(first_frame(&Origin::default()).await.is_data());
        slow.hang_up.at_once.notified().await;
        drop(unsent);
        assert!(first_frame(&slow).await.is_data());
    }
}
