//! The bodies of answers. A long one is made piece by piece, as fast as its client reads, and not on the threads that serve
//! connections.

use super::Response;
use crate::engine::renderer::{Renderer, run_blocking};
use crate::net::connections::HangUp;
use crate::net::room::holding;
use bytes::Bytes;
use http_body::Frame;
use http_body_util::{Full, StreamBody};
use hyper::StatusCode;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tonic::Status;
use tonic::body::Body;

/// A piece ends with the object that brings it to this size.
const PIECE_BYTES: usize = 64 << 10;
/// How many pieces of an answer may wait for its client.
const UNSENT_MAX: u32 = 2;
/// A client that does not take a piece in this time loses its connection. Nothing else frees the pieces that wait for it.
const STALL_MAX: Duration = Duration::from_secs(30);

/// A short answer that is complete.
pub(super) fn whole(code: StatusCode, media_type: &'static str, text: String) -> Response {
    response(code, media_type, Body::new(Full::new(Bytes::from(text))))
}

fn response(code: StatusCode, media_type: &'static str, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() = code;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(media_type));
    response
}

/// An answer that is written later. It breaks if its writer is dropped before [the end](Writer::finish), so that no client takes a part
/// for the whole. Without `hang_up`, its client may pause as long as it likes.
pub(super) fn streamed(media_type: &'static str, hang_up: Option<Arc<HangUp>>) -> (Writer, Response) {
    let (pieces, mut waiting) = mpsc::channel::<Option<Bytes>>(1);
    let frames = futures_util::stream::poll_fn(move |context| {
        waiting.poll_recv(context).map(|next| match next {
            Some(piece) => piece.map(|piece| Ok(Frame::data(piece))),
            None => Some(Err(Status::aborted("the answer is incomplete"))),
        })
    });
    let writer = Writer { pieces, unsent: Arc::new(Semaphore::new(UNSENT_MAX as usize)), hang_up };
    (writer, response(StatusCode::OK, media_type, Body::new(StreamBody::new(frames))))
}

/// The client is gone, or reads nothing.
#[derive(Debug)]
pub(super) struct Gone;

/// Writes a body.
#[derive(Debug)]
pub(super) struct Writer {
    /// `None` is the end.
    pieces: mpsc::Sender<Option<Bytes>>,
    unsent: Arc<Semaphore>,
    hang_up: Option<Arc<HangUp>>,
}

impl Writer {
    pub(super) async fn write(&self, piece: impl Into<Bytes>) -> Result<(), Gone> {
        let bytes = piece.into();
        self.in_time(async {
            let unsent = Arc::clone(&self.unsent).acquire_owned().await.map_err(|_| Gone)?;
            self.pieces.send(Some(holding(bytes, unsent))).await.map_err(|_| Gone)
        })
        .await
    }

    /// Ends the body, and waits until all of it is sent.
    pub(super) async fn finish(self) -> Result<(), Gone> {
        self.in_time(async {
            self.pieces.send(None).await.map_err(|_| Gone)?;
            self.flush().await
        })
        .await
    }

    /// Waits until the connection has taken all pieces.
    pub(super) async fn flush(&self) -> Result<(), Gone> {
        self.unsent.acquire_many(UNSENT_MAX).await.map(drop).map_err(|_| Gone)
    }

    async fn in_time(&self, step: impl Future<Output = Result<(), Gone>>) -> Result<(), Gone> {
        let Some(hang_up) = &self.hang_up else { return step.await };
        tokio::time::timeout(STALL_MAX, step).await.unwrap_or_else(|_| {
            hang_up.at_once.notify_one();
            Err(Gone)
        })
    }

    /// Waits until the client is gone.
    pub(super) async fn closed(&self) {
        self.pieces.closed().await;
    }

    fn downgrade(&self) -> WeakWriter {
        WeakWriter { pieces: self.pieces.downgrade(), unsent: Arc::clone(&self.unsent) }
    }
}

/// Writes a body from another thread, until its [`Writer`] is dropped.
struct WeakWriter {
    pieces: mpsc::WeakSender<Option<Bytes>>,
    unsent: Arc<Semaphore>,
}

impl WeakWriter {
    /// `None` if the piece cannot be written at once.
    fn try_write(&self, bytes: Bytes) -> Option<()> {
        let unsent = Arc::clone(&self.unsent).try_acquire_owned().ok()?;
        self.pieces.upgrade()?.try_send(Some(holding(bytes, unsent))).ok()
    }
}

impl Renderer {
    /// Writes texts that are made when the iterator is asked for them. One thread goes on with them as long as the client keeps up
    /// and no other request waits, because the next thread would have cold caches.
    pub(super) async fn write(
        &self,
        writer: &Writer,
        mut texts: impl Iterator<Item = String> + Send + 'static,
    ) -> Result<(), Gone> {
        loop {
            let (renderer, weak, mut turn) = (self.clone(), writer.downgrade(), self.turn().await);
            let render = move || loop {
                let piece = Bytes::from(next_piece(&mut texts));
                drop(turn);
                match renderer.try_turn() {
                    Some(next) if PIECE_BYTES <= piece.len() && weak.try_write(piece.clone()).is_some() => turn = next,
                    _ => return (piece, texts),
                }
            };
            let piece;
            (piece, texts) = run_blocking(render).await;
            let is_last = piece.len() < PIECE_BYTES;
            if !piece.is_empty() {
                writer.write(piece).await?;
            }
            if is_last {
                return Ok(());
            }
        }
    }
}

/// Joins as many texts as make one piece.
pub(super) fn next_piece(mut texts: impl Iterator<Item = impl AsRef<str>>) -> String {
    let mut piece = String::new();
    while piece.len() < PIECE_BYTES
        && let Some(text) = texts.next()
    {
        piece.push_str(text.as_ref());
    }
    piece
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;
    use http_body_util::BodyExt as _;

    #[tokio::test]
    async fn a_long_answer_is_whole_and_gives_way_to_a_request_that_waits() {
        let (renderer, (writer, response)) = (Renderer::with_turns(1), streamed("text/plain", None));
        let text = |number: u8| number.to_string().repeat(PIECE_BYTES);
        let (allow, allowed) = std::sync::mpsc::channel();
        let mut writing = Box::pin(renderer.write(&writer, allowed.into_iter().map(text)));
        let mut other = Box::pin(renderer.turn());
        assert!((&mut writing).now_or_never().is_none() && (&mut other).now_or_never().is_none());
        allow.send(0).unwrap();
        drop(tokio::time::timeout(STALL_MAX, other).await.expect("it has its turn after one piece"));

        (1..10).for_each(|number| allow.send(number).unwrap());
        drop(allow);
        let mut body = response.into_body();
        let reading = async {
            for number in 0..10 {
                assert!(body.frame().await.unwrap().unwrap().into_data().unwrap() == text(number), "piece {number}");
            }
        };
        tokio::join!(writing, reading).0.unwrap();
    }

    #[test]
    fn a_thread_writes_nothing_after_its_request_has_ended() {
        let (writer, _response) = streamed("text/plain", None);
        let weak = writer.downgrade();
        drop(writer);
        assert_eq!(weak.try_write(Bytes::from("late")), None);
    }
}
