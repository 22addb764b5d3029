//! The common part of commands, copies and connections: requests go into a tunnel, and replies come out of it, each
//! only as fast as they are read. Nothing is stored here.

use super::Api;
use crate::agents::containers::Container;
use crate::agents::tunnels::{FRAMES_MAX, Piece, Tunnel};
use crate::grpc::library_errors;
use crate::registry::{Context, When, key_of};
use api::ApiError;
use api::internal::TunnelFrame;
use api::internal::tunnel_frame::Frame;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

/// The stream of replies of a call.
pub(super) type Replies<R> = ReceiverStream<Result<R, Status>>;

/// The first request of a stream, which names the container and the purpose.
pub(super) async fn first<Q>(requests: &mut Streaming<Q>, until: Instant) -> Result<Q, Status> {
    let first = tokio::time::timeout_at(until, requests.message()).await;
    let first = first.map_err(|_| Status::deadline_exceeded("timed out waiting for the first message"))??;
    first.ok_or_else(|| ApiError::invalid("start", "must be the first message").into())
}

/// Finds a pod's container; the first one, if none is named.
pub(super) async fn find(
    api: &Api,
    [namespace, name]: [&str; 2],
    container: &str,
    context: &Context,
) -> Result<Container, ApiError> {
    let key = key_of(namespace, name)?;
    let state = api.registry.get(context, &api::kinds::POD, &key, When::default()).await?.state;
    Container::find(&api.tunnels, &state, &key, container)
}

/// Passes on requests and replies in the background, until one side is gone. A request for which `frame` returns `None`
/// is skipped. The end of the requests is the end of the input. Data ends the call unless it `takes_data`, and so does a request
/// that cannot be read: the client must not believe that it has arrived.
pub(super) fn carry<Q: Send + 'static, R: Send + 'static>(
    requests: Streaming<Q>,
    mut tunnel: Tunnel,
    takes_data: bool,
    frame: fn(Q) -> Option<Frame>,
    reply: fn(Piece) -> Option<R>,
) -> Replies<R> {
    let (replies, stream) = mpsc::channel(FRAMES_MAX);
    tokio::spawn(async move {
        let sender = tunnel.sender();
        let requests = async {
            match pass_on_requests(requests, sender, takes_data, frame).await {
                // The end of the input is not that of the output.
                Ok(()) => std::future::pending().await,
                Err(why) => why,
            }
        };
        // A request may wait for a pod that reads nothing. When the client is gone, it is dropped.
        tokio::select! {
            why = requests => {
                // The client may be gone.
                let _ = replies.send(Err(why.into())).await;
            }
            () = pass_on_replies(&mut tunnel, replies.clone(), reply, |why| why) => {}
        }
    });
    ReceiverStream::new(stream)
}

async fn pass_on_requests<Q>(
    mut requests: Streaming<Q>,
    sender: mpsc::WeakSender<TunnelFrame>,
    takes_data: bool,
    frame: fn(Q) -> Option<Frame>,
) -> Result<(), ApiError> {
    loop {
        let (frame, is_last) = match requests.message().await {
            Ok(Some(request)) => match frame(request) {
                Some(Frame::Data(data)) if !takes_data && !data.is_empty() => {
                    return Err(ApiError::invalid(
                        "start",
                        "must ask for input (stdin, or toContainer) before data is sent",
                    ));
                }
                Some(frame) => (frame, false),
                None => continue,
            },
            Ok(None) => (Frame::DataEnd(true), true),
            Err(why) => match library_errors::of_request(&why) {
                Some(why) => return Err(why),
                None => (Frame::DataEnd(true), true),
            },
        };
        let Some(outgoing) = sender.upgrade() else { return Ok(()) };
        if outgoing.send(TunnelFrame { frame: Some(frame) }).await.is_err() || is_last {
            return Ok(());
        }
    }
}

/// If the tunnel breaks, `explain` makes the last reply from the error. A regular end may also have a last reply.
pub(super) async fn pass_on_replies<R>(
    tunnel: &mut Tunnel,
    replies: mpsc::Sender<Result<R, Status>>,
    reply: fn(Piece) -> Option<R>,
    explain: impl Fn(ApiError) -> ApiError,
) {
    loop {
        let next = tokio::select! {
            () = replies.closed() => return,
            next = tunnel.next() => next,
        };
        let is_last = matches!(next, Ok(Piece::End { .. }) | Err(_));
        let reply = match next {
            Ok(piece) => reply(piece).map(Ok),
            Err(why) => Some(Err(explain(why).into())),
        };
        if let Some(reply) = reply
            && replies.send(reply).await.is_err()
        {
            return;
        }
        if is_last {
            return;
        }
    }
}
