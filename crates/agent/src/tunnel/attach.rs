//! Connects a client to the terminal or the pipes of a container's main process. This neither ends nor slows down the
//! container: a client that reads too slowly is disconnected with an error.

use std::io;

use api::internal::tunnel_frame::Frame;
use api::internal::{AttachWish, TerminalSize, TunnelFrame};
use container_runtime::attach_sessions::{self, FRAME_BYTES_MAX, Frame as SessionFrame};
use container_runtime::logs::Stream;
use domain::id::Uid;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;
use tonic::Streaming;

use super::exec::running;
use super::{End, send};
use crate::layout;
use crate::node_context::NodeContext;

/// Keeps the connection until the container has ended or the client is gone.
pub(crate) async fn attach(
    context: &NodeContext,
    pod: u64,
    container: &str,
    wish: &AttachWish,
    outgoing: &mpsc::Sender<TunnelFrame>,
    incoming: &mut Streaming<TunnelFrame>,
) -> Option<End> {
    let dir = match running(&layout::pod_dir(&context.data_dir, Uid(pod)), container) {
        Ok((dir, _)) => dir,
        Err(end) => return Some(end),
    };
    let (reader, writer) = match attach_sessions::attach(&dir).await {
        Ok(stream) => stream.into_split(),
        Err(error) => return Some(failed(&error)),
    };
    tokio::select! {
        end = hear(reader, outgoing) => Some(end),
        () = say(writer, wish, incoming) => None,
        () = outgoing.closed() => None,
    }
}

fn failed(error: &io::Error) -> End {
    End::failed(api::reason::ATTACH_FAILED, format!("attaching to the container on the node: {error}"))
}

async fn hear(mut reader: OwnedReadHalf, outgoing: &mpsc::Sender<TunnelFrame>) -> End {
    loop {
        match SessionFrame::read(&mut reader).await {
            Ok(Some(SessionFrame::Output(Stream::Stdout, data))) => send(outgoing, Frame::Data(data)).await,
            Ok(Some(SessionFrame::Output(Stream::Stderr, data))) => send(outgoing, Frame::Errors(data)).await,
            Ok(Some(SessionFrame::TooSlow)) => {
                let message = "the container writes faster than this is read: what follows is in its log only";
                return End::failed(api::reason::READER_TOO_SLOW, message.to_owned());
            }
            Ok(Some(
                SessionFrame::InputBegin | SessionFrame::Input(_) | SessionFrame::InputEnd | SessionFrame::Resize(..),
            )) => {}
            Ok(None) => return End::good(),
            Err(error) => return failed(&error),
        }
    }
}

/// Passes on the input until the client is gone.
async fn say(mut writer: OwnedWriteHalf, wish: &AttachWish, incoming: &mut Streaming<TunnelFrame>) {
    // If the container has ended, the output side notices it.
    if wish.stdin {
        let _ = SessionFrame::InputBegin.write(&mut writer).await;
    }
    if let Some(TerminalSize { columns, rows }) = wish.size {
        let _ = SessionFrame::Resize(columns, rows).write(&mut writer).await;
    }
    while let Ok(Some(TunnelFrame { frame })) = incoming.message().await {
        match frame {
            Some(Frame::Data(mut data)) => {
                while !data.is_empty() {
                    let piece = data.split_to(data.len().min(FRAME_BYTES_MAX));
                    let _ = SessionFrame::Input(piece).write(&mut writer).await;
                }
            }
            Some(Frame::DataEnd(_)) => {
                let _ = SessionFrame::InputEnd.write(&mut writer).await;
            }
            Some(Frame::Resize(TerminalSize { columns, rows })) => {
                let _ = SessionFrame::Resize(columns, rows).write(&mut writer).await;
            }
            _ => {}
        }
    }
}
