//! Runs a command in a container, and passes on its input and output. The command ends with its tunnel, and with the
//! container.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use api::internal::tunnel_frame::Frame;
use api::internal::{ExecWish, TerminalSize, TunnelFrame};
use container_runtime::container_dir::{EXIT_FILE, ShimFile};
use container_runtime::errors::with_causes;
use container_runtime::exec_session::{self, ExecProcess, ExecSpec, ExecStreams};
use container_runtime::processes::Identity;
use container_runtime::streams::{Sink, Source};
use container_runtime::terminal::Terminal;
use domain::id::Uid;
use tokio::sync::{mpsc, watch};
use tonic::Streaming;

use super::{End, FRAMES_MAX, send};
use crate::layout;
use crate::node_context::NodeContext;

/// The maximum size of a read.
const READ_BYTES_MAX: usize = 32 * 1024;
/// How long a silent pipe is read after the command has ended: another process may still have its other end.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

/// Runs a command until it has ended or the client is gone.
pub(crate) async fn exec(
    context: &NodeContext,
    pod: u64,
    container: &str,
    wish: ExecWish,
    outgoing: &mpsc::Sender<TunnelFrame>,
    incoming: &mut Streaming<TunnelFrame>,
) -> Option<End> {
    let failed = |error: &dyn std::error::Error| {
        End::failed(api::reason::EXEC_FAILED, format!("starting the command on the node: {}", with_causes(error)))
    };
    let (dir, target) = match running(&layout::pod_dir(&context.data_dir, Uid(pod)), container) {
        Ok(found) => found,
        Err(end) => return Some(end),
    };
    let spec = ExecSpec {
        argv: wish.command,
        has_stdin: wish.stdin,
        has_terminal: wish.tty,
        terminal_size: wish.size.map(|TerminalSize { columns, rows }| (columns, rows)),
    };
    let (process, streams) = match exec_session::start(&context.runtime, &dir, target, &spec).await {
        Ok(started) => started,
        Err(error) => return Some(failed(&error)),
    };
    let (typed, to_type) = mpsc::channel(FRAMES_MAX);
    let listening = async {
        while let Ok(Some(TunnelFrame { frame })) = incoming.message().await {
            let Some(frame) = frame else { continue };
            if typed.send(frame).await.is_err() {
                // The command reads no more input, so only the end of the tunnel matters.
                super::until_closed(incoming).await;
            }
        }
    };
    tokio::select! {
        ended = carry(process, streams, to_type, outgoing) => Some(ended.unwrap_or_else(|error| failed(&error))),
        () = listening => None,
        () = outgoing.closed() => None,
    }
}

/// The current run of a container, if it is running.
pub(super) fn running(pod_dir: &Path, container: &str) -> Result<(PathBuf, Identity), End> {
    // The name in the request is used in a path only if the pod has a container with this name.
    let known = layout::containers(pod_dir).into_iter().find(|known| known == container);
    let attempts = known.map_or_else(Vec::new, |name| layout::attempts(pod_dir, &name));
    let dirs = attempts.into_iter().rev().map(|attempt| layout::attempt_dir(pod_dir, container, attempt));
    let found = dirs.filter(|dir| !dir.join(EXIT_FILE).exists()).find_map(|dir| {
        let file = ShimFile::read(&dir).ok()??;
        file.container.is_alive().then_some((dir, file.container))
    });
    found.ok_or_else(|| End::failed(api::reason::NOT_RUNNING, format!("container {container} is not running")))
}

/// Passes on input and output until the command has ended and all of its output is sent.
async fn carry(
    mut process: ExecProcess,
    streams: ExecStreams,
    to_type: mpsc::Receiver<Frame>,
    outgoing: &mpsc::Sender<TunnelFrame>,
) -> io::Result<End> {
    let (over, is_over) = watch::channel(false);
    let errors = async {
        if let Some(errors) = streams.stderr {
            pump(errors, Frame::Errors, outgoing, is_over.clone()).await;
        }
    };
    let output = async {
        tokio::join!(pump(streams.stdout, Frame::Data, outgoing, is_over.clone()), errors);
    };
    let waiting = async {
        let code = process.wait().await;
        over.send_replace(true);
        code
    };
    let typing = async {
        feed(to_type, streams.stdin, streams.terminal).await;
        // The end of the input does not end the command.
        std::future::pending::<()>().await;
    };
    let (code, ()) = tokio::select! {
        ended = async { tokio::join!(waiting, output) } => ended,
        () = typing => unreachable!("typing does not end by itself"),
    };
    Ok(End { exit_code: code?, ..End::good() })
}

async fn pump(
    source: Source,
    frame: fn(bytes::Bytes) -> Frame,
    outgoing: &mpsc::Sender<TunnelFrame>,
    is_over: watch::Receiver<bool>,
) {
    let mut buffer = vec![0; READ_BYTES_MAX];
    loop {
        let read = tokio::select! {
            biased;
            read = source.read(&mut buffer) => read,
            () = long_over(is_over.clone()) => return,
        };
        match read {
            Ok(count) if 0 < count => send(outgoing, frame(bytes::Bytes::copy_from_slice(&buffer[..count]))).await,
            Ok(_) | Err(_) => return,
        }
    }
}

async fn long_over(mut is_over: watch::Receiver<bool>) {
    // If the sender is gone, the command has ended, too.
    let _ = is_over.wait_for(|is_over| *is_over).await;
    tokio::time::sleep(DRAIN_TIMEOUT).await;
}

async fn feed(mut to_type: mpsc::Receiver<Frame>, mut input: Option<Sink>, terminal: Option<Arc<Terminal>>) {
    while let Some(frame) = to_type.recv().await {
        match frame {
            Frame::Data(data) => {
                // An error is ignored: the command may have closed its input.
                if let Some(sink) = &mut input
                    && sink.write_all(&data).await.is_err()
                {
                    input = None;
                }
            }
            Frame::DataEnd(_) => {
                if let Some(Sink::Terminal(terminal)) = input.take() {
                    let _ = terminal.end_input().await;
                }
            }
            Frame::Resize(TerminalSize { columns, rows }) => {
                if let Some(terminal) = &terminal {
                    let _ = terminal.resize(columns, rows);
                }
            }
            _ => {}
        }
    }
}
