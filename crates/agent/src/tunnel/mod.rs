//! Tunnels: calls that the agent opens on request of a server, each on a connection of its own. They carry logs,
//! terminals, files and connections, and no messages for the core.

mod attach;
mod copy;
mod exec;
mod log_lines;
mod logs;
mod port;
mod usage;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use access::dial::Connector;
use api::internal::agents_client::AgentsClient;
use api::internal::tunnel_frame::Frame;
use api::internal::tunnel_request::What;
use api::internal::{TunnelEnd, TunnelFrame, TunnelRequest};
use tokio::sync::{Semaphore, mpsc};
use tokio::task::{AbortHandle, JoinSet};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

use crate::node_context::NodeContext;

pub(crate) use logs::delete_removed_pod;

/// The maximum number of tunnels at the same time; another one is refused.
const TUNNELS_MAX: usize = 256;
/// How long a further one waits for a place: its client may just have closed another.
const PLACE_WAIT: Duration = Duration::from_secs(2);
/// How many frames may wait to be sent. A sender with more frames waits.
const FRAMES_MAX: usize = 16;

/// The tunnels of this agent. They end with it.
#[derive(Debug)]
pub(crate) struct Tunnels {
    /// The node with the pods; `None` for simulated ones.
    context: Option<Arc<NodeContext>>,
    permits: Arc<Semaphore>,
    tasks: JoinSet<()>,
    /// The open tunnels that the server of the present session has requested, by their numbers.
    of_session: BTreeMap<u64, AbortHandle>,
}

/// The result that ends a tunnel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct End {
    code: Code,
    reason: &'static str,
    message: String,
    exit_code: i32,
}

impl End {
    pub(crate) const fn good() -> Self {
        Self { code: Code::Ok, reason: "", message: String::new(), exit_code: 0 }
    }

    pub(crate) fn failed(reason: &'static str, message: String) -> Self {
        Self { code: api::reason::code(reason), reason, message, exit_code: 0 }
    }
}

impl Tunnels {
    pub(crate) fn new(context: Option<Arc<NodeContext>>) -> Self {
        let permits = Arc::new(Semaphore::new(TUNNELS_MAX));
        Self { context, permits, tasks: JoinSet::new(), of_session: BTreeMap::new() }
    }

    /// Another server may request tunnels from now on, and gives them numbers of its own. Those that are open go on.
    pub(crate) fn begin_session(&mut self) {
        self.of_session.clear();
    }

    /// Ends a tunnel whose client is gone, with its command or connection.
    pub(crate) fn end(&mut self, number: u64) {
        if let Some(task) = self.of_session.remove(&number) {
            task.abort();
        }
    }

    /// Opens a requested tunnel, and serves it in the background.
    pub(crate) fn open(&mut self, server: Result<Connector, tonic::transport::Error>, number: u64) {
        while self.tasks.try_join_next().is_some() {}
        self.of_session.retain(|_, task| !task.is_finished());
        let (context, permits) = (self.context.clone(), Arc::clone(&self.permits));
        let task = self.tasks.spawn(async move {
            let served = match server {
                Ok(server) => serve(&server, number, context, &permits).await,
                Err(error) => Err(Status::from_error(error.into())),
            };
            if let Err(status) = served {
                tracing::debug!(number, %status, "a tunnel broke");
            }
        });
        self.of_session.insert(number, task);
    }
}

async fn serve(
    server: &Connector,
    number: u64,
    context: Option<Arc<NodeContext>>,
    permits: &Semaphore,
) -> Result<(), Status> {
    let channel = server.connect().await.map_err(|error| Status::from_error(error.into()))?;
    let (outgoing, frames) = mpsc::channel(FRAMES_MAX);
    send(&outgoing, Frame::Number(number)).await;
    let mut incoming = AgentsClient::new(channel).tunnel(ReceiverStream::new(frames)).await?.into_inner();
    let Some(TunnelFrame { frame: Some(Frame::Request(request)) }) = incoming.message().await? else {
        return Err(Status::invalid_argument("the first frame is not the request"));
    };
    let end = match tokio::time::timeout(PLACE_WAIT, permits.acquire()).await {
        Ok(_permit) => match work(context, request, &outgoing, &mut incoming).await {
            Some(end) => end,
            // The client is gone.
            None => return Ok(()),
        },
        Err(_) => {
            let message = format!("{TUNNELS_MAX} streams are open on the node, and its agent takes no more");
            End::failed(api::reason::TOO_MANY_TUNNELS, message)
        }
    };
    let End { code, reason, message, exit_code } = end;
    let end = TunnelEnd { code: code as i32, reason: reason.to_owned(), message, exit_code };
    send(&outgoing, Frame::End(end)).await;
    drop(outgoing);
    // The last frames arrive only if this side stays open until the other one closes.
    until_closed(&mut incoming).await;
    Ok(())
}

async fn work(
    context: Option<Arc<NodeContext>>,
    request: TunnelRequest,
    outgoing: &mpsc::Sender<TunnelFrame>,
    incoming: &mut Streaming<TunnelFrame>,
) -> Option<End> {
    let Some(context) = context else {
        let message = "the node is simulated, and so are its pods".to_owned();
        return Some(End::failed(api::reason::SIMULATED, message));
    };
    let TunnelRequest { pod, container, what, .. } = request;
    match what {
        Some(What::Logs(wish)) => tokio::select! {
            end = logs::send_log(context.data_dir.clone(), pod, container, wish, outgoing) => Some(end),
            () = until_closed(incoming) => None,
        },
        Some(What::Exec(wish)) => exec::exec(&context, pod, &container, wish, outgoing, incoming).await,
        Some(What::Attach(wish)) => attach::attach(&context, pod, &container, &wish, outgoing, incoming).await,
        Some(What::Copy(wish)) => copy::copy(&context, pod, &container, &wish, outgoing, incoming).await,
        Some(What::Usage(wish)) => Some(usage::usage(&context, wish, outgoing).await),
        Some(What::Port(wish)) => port::forward(&context, pod, wish, outgoing, incoming).await,
        None => {
            let message = "the agent's version does not know what the tunnel is for".to_owned();
            Some(End::failed(api::reason::UNKNOWN_TUNNEL, message))
        }
    }
}

/// Sends a frame, and waits until there is room. If the tunnel is broken, the frame is lost, and the receiving side
/// notices it.
async fn send(outgoing: &mpsc::Sender<TunnelFrame>, frame: Frame) {
    let _ = outgoing.send(TunnelFrame { frame: Some(frame) }).await;
}

/// Waits for the end of a tunnel on which the agent receives nothing after the request.
async fn until_closed(incoming: &mut Streaming<TunnelFrame>) {
    while let Ok(Some(_)) = incoming.message().await {}
}
