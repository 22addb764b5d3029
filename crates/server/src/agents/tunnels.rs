//! Tunnels to agents: connections for logs, terminals, files and ports, which do not go through the core and its log.
//! The content is passed on unread.
//!
//! Only the leader has a session with an agent, here called its line. Over the line it requests a tunnel, and the agent
//! opens it as a call on a connection of its own. So a slow reader delays no other traffic, and the flow control of the
//! transport reaches from the reader to the source. A client may call any server, which then forwards the tunnel to the
//! leader.
//!
//! A client's disconnection reaches the agent out of band, because in the tunnel it would wait behind unread input. The
//! last frame of a tunnel is its result; if that frame is missing, the client gets an error.

use crate::access::of_other_name;
use crate::cluster::peers::Channels;
use crate::engine::core::Core;
use crate::engine::forward::Backoff;
use ::access::Caller;
use api::ApiError;
use api::internal::peer_client::PeerClient;
use api::internal::tunnel_frame::Frame;
use api::internal::tunnel_request::What;
use api::internal::{LogGap, TunnelEnd, TunnelFrame, TunnelRequest};
use api::reason::NO_LINE;
use bytes::Bytes;
use domain::id::NodeName;
use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::Instant;
use tokio_stream::Stream;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

/// How many tunnels may be open through a server; another one is refused. There are fewer where the process may have few
/// files open.
pub(crate) const TUNNELS_MAX: usize = 1_024;
/// How many frames may wait to be sent. A sender with more frames waits.
pub(crate) const FRAMES_MAX: usize = 16;
/// How many orders to open a tunnel may wait for an agent; another one is refused.
const ORDERS_MAX: usize = 64;
/// How long a tunnel may take to open. This is shorter than the timeout after which clients try another server.
const OPEN_MS_MAX: u64 = 4_000;
/// How long an agent may take to open a requested tunnel.
const ANSWER_MS_MAX: u64 = 3_000;

/// The tunnels of this server: a shared handle.
#[derive(Clone, Debug)]
pub(crate) struct Tunnels {
    id: u64,
    core: Core,
    channels: Channels,
    permits: Arc<Semaphore>,
    max: usize,
    lines: Arc<Mutex<Lines>>,
    /// Whether webhooks are reached only through tunnels, and so only in pods.
    pub(crate) is_confined: bool,
}

/// The connected agents, and the tunnels that were requested from them.
#[derive(Debug, Default)]
struct Lines {
    by_session: BTreeMap<u64, Line>,
    by_node: BTreeMap<NodeName, u64>,
    dials: BTreeMap<u64, Dial>,
    last_number: u64,
    /// The open tunnels that other servers have requested, by the ids that these gave them.
    passed_on: BTreeMap<String, oneshot::Sender<()>>,
}

impl Lines {
    const fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }
}

#[derive(Debug)]
struct Line {
    node: Option<NodeName>,
    orders: mpsc::Sender<TunnelOrder>,
}

/// A message to an agent about a tunnel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TunnelOrder {
    pub(crate) number: u64,
    /// The client is gone, so the tunnel is to be ended. Otherwise it is to be opened.
    pub(crate) has_ended: bool,
}

#[derive(Debug)]
struct Dial {
    session: u64,
    answer: oneshot::Sender<Ends>,
}

/// Both directions of a tunnel.
#[derive(Debug)]
struct Ends {
    outgoing: mpsc::Sender<TunnelFrame>,
    incoming: Streaming<TunnelFrame>,
}

/// Notifies the next process on the way to the pod when a tunnel is dropped before its end.
///
/// The end of the stream does not always arrive: it comes after the data that was sent before, and that data waits
/// while a command or a pod reads nothing.
#[derive(Debug)]
struct EndNotice {
    to: NoticeReceiver,
    is_needed: bool,
}

#[derive(Debug)]
enum NoticeReceiver {
    Agent(AgentTunnel),
    Leader { channels: Channels, leader: u64, id: String },
}

/// A tunnel that an agent has opened.
#[derive(Clone, Debug)]
struct AgentTunnel {
    orders: mpsc::Sender<TunnelOrder>,
    number: u64,
}

impl AgentTunnel {
    async fn end(self) {
        // If the agent is gone, its tunnels are, too.
        let _ = self.orders.send(TunnelOrder { number: self.number, has_ended: true }).await;
    }
}

impl EndNotice {
    const fn new(to: NoticeReceiver) -> Self {
        Self { to, is_needed: true }
    }

    /// Looks for the last frame, after which there is nothing left to end.
    fn see(&mut self, frame: &TunnelFrame) {
        self.is_needed &= !matches!(frame.frame, Some(Frame::End(_)));
    }
}

impl Drop for EndNotice {
    fn drop(&mut self) {
        if !self.is_needed {
            return;
        }
        // A server that ends closes all of its connections anyway.
        let Ok(runtime) = Handle::try_current() else { return };
        match &self.to {
            NoticeReceiver::Agent(tunnel) => drop(runtime.spawn(tunnel.clone().end())),
            NoticeReceiver::Leader { channels, leader, id } => {
                let (channels, leader, id) = (channels.clone(), *leader, id.clone());
                runtime.spawn(async move {
                    let frame = TunnelFrame { frame: Some(Frame::Abandoned(id)) };
                    if let Some(channel) = channels.connect(leader).await {
                        // A leader that does not answer has lost its connection to this server, and the tunnel with it.
                        let _ = PeerClient::new(channel).tunnel(channels.call(tokio_stream::once(frame))).await;
                    }
                });
            }
        }
    }
}

/// The frames of a tunnel on their way to the server that a client called. When this is dropped, the tunnel ends.
#[derive(Debug)]
pub(crate) struct PassedOn {
    incoming: Streaming<TunnelFrame>,
    notice: EndNotice,
    /// Dropped with this, which ends the other direction.
    _is_open: oneshot::Sender<()>,
}

impl Stream for PassedOn {
    type Item = Result<TunnelFrame, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let next = Pin::new(&mut self.incoming).poll_next(context);
        if let Poll::Ready(Some(Ok(frame))) = &next {
            self.notice.see(frame);
        }
        next
    }
}

/// An open tunnel. When it is dropped, the agent ends the command or the connection behind it.
#[derive(Debug)]
pub(crate) struct Tunnel {
    node: String,
    /// The leader that forwards the tunnel, if that is another server.
    leader: Option<u64>,
    /// Keeps the stream to the agent open, even if no frame follows the request.
    outgoing: mpsc::Sender<TunnelFrame>,
    incoming: Streaming<TunnelFrame>,
    notice: EndNotice,
    _permit: OwnedSemaphorePermit,
}

/// A piece of the output of a tunnel.
#[derive(Debug)]
pub(crate) enum Piece {
    Data(Bytes),
    Errors(Bytes),
    /// No more data follows.
    DataEnd,
    /// Lines of a log are missing here.
    Gap(LogGap),
    /// Where a log goes on after the pieces so far.
    LogPosition(String),
    /// The regular end.
    End {
        exit_code: i32,
    },
}

impl Tunnel {
    /// The sender of frames to the agent, which waits while the agent is busy. It does not keep the tunnel open.
    pub(crate) fn sender(&self) -> mpsc::WeakSender<TunnelFrame> {
        self.outgoing.downgrade()
    }

    /// Closes the tunnel behind the frames that were sent, and waits until the agent has taken them all. Output is discarded.
    pub(crate) async fn close(mut self) {
        drop(self.outgoing);
        while let Ok(Some(frame)) = self.incoming.message().await {
            self.notice.see(&frame);
        }
    }

    fn broke(&self, why: &Status) -> ApiError {
        match self.leader {
            // The error does not come from the leader: the connection to it broke.
            Some(leader) if std::error::Error::source(why).is_some() => {
                broken(&self.node, &format!("the connection to the former leader, server {leader}, ended"))
            }
            Some(_) | None => broken(&self.node, why.message()),
        }
    }

    /// The next piece, or an error: that of the agent, or that the tunnel broke.
    pub(crate) async fn next(&mut self) -> Result<Piece, ApiError> {
        loop {
            let message = self.incoming.message().await;
            if let Ok(Some(frame)) = &message {
                self.notice.see(frame);
            }
            match message {
                Ok(Some(TunnelFrame { frame: Some(Frame::Data(data)) })) => return Ok(Piece::Data(data)),
                Ok(Some(TunnelFrame { frame: Some(Frame::Errors(data)) })) => return Ok(Piece::Errors(data)),
                Ok(Some(TunnelFrame { frame: Some(Frame::DataEnd(_)) })) => return Ok(Piece::DataEnd),
                Ok(Some(TunnelFrame { frame: Some(Frame::Gap(gap)) })) => return Ok(Piece::Gap(gap)),
                Ok(Some(TunnelFrame { frame: Some(Frame::LogPosition(position)) })) => {
                    return Ok(Piece::LogPosition(position));
                }
                Ok(Some(TunnelFrame { frame: Some(Frame::End(end)) })) => return ended(&end),
                // A frame of a later version is ignored.
                Ok(Some(_)) => {}
                Ok(None) => return Err(broken(&self.node, "the agent or a server ended")),
                Err(why) => return Err(self.broke(&why)),
            }
        }
    }
}

fn ended(end: &TunnelEnd) -> Result<Piece, ApiError> {
    match Code::from_i32(end.code) {
        Code::Ok => Ok(Piece::End { exit_code: end.exit_code }),
        code => Err(ApiError::remote(code.into(), &end.reason, &end.message)),
    }
}

impl Tunnels {
    /// At most `max` tunnels can be open at a time.
    pub(crate) fn new(id: u64, core: Core, channels: Channels, max: usize) -> Self {
        Self {
            id,
            core,
            channels,
            permits: Arc::new(Semaphore::new(max)),
            max,
            lines: Arc::default(),
            is_confined: false,
        }
    }

    /// Registers a connected agent. The receiver gets the orders to open and to end tunnels.
    pub(crate) fn open_line(&self, session: u64) -> mpsc::Receiver<TunnelOrder> {
        let (orders, waiting) = mpsc::channel(ORDERS_MAX);
        self.lock().by_session.insert(session, Line { node: None, orders });
        waiting
    }

    /// Records the node that the agent says it belongs to.
    pub(crate) fn name_line(&self, session: u64, node: &NodeName) {
        if let Some(line) = self.lock().by_session.get_mut(&session) {
            line.node = Some(node.clone());
        }
    }

    /// Records that the core has accepted the agent as that of its node.
    pub(crate) fn confirm_line(&self, session: u64) {
        let mut lines = self.lock();
        if let Some(node) = lines.by_session.get(&session).and_then(|line| line.node.clone()) {
            lines.by_node.insert(node, session);
        }
    }

    /// Removes an agent that has disconnected; the requests that wait for it fail.
    pub(crate) fn close_line(&self, session: u64) {
        let mut lines = self.lock();
        let node = lines.by_session.remove(&session).and_then(|line| line.node);
        if let Some(node) = node
            && lines.by_node.get(&node) == Some(&session)
        {
            lines.by_node.remove(&node);
        }
        lines.dials.retain(|_, dial| dial.session != session);
    }

    /// An agent opens a tunnel that was requested from it: `incoming` comes from it, and the returned stream goes to it.
    pub(crate) async fn accept(
        &self,
        caller: &Caller,
        mut incoming: Streaming<TunnelFrame>,
    ) -> Result<mpsc::Receiver<TunnelFrame>, Status> {
        let Some(TunnelFrame { frame: Some(Frame::Number(number)) }) = incoming.message().await? else {
            return Err(ApiError::invalid("frame", "the first must be the tunnel's number").into());
        };
        let given_up = || Status::not_found("nobody waits for this tunnel any more");
        let dial = {
            let mut lines = self.lock();
            let dial = lines.dials.get(&number).ok_or_else(given_up)?;
            let node = lines.by_session.get(&dial.session).and_then(|line| line.node.as_ref()).ok_or_else(given_up)?;
            if !caller.may_speak_for_node(node.as_str()) {
                return Err(of_other_name(caller, &format!("node {node}")).into());
            }
            lines.dials.remove(&number).ok_or_else(given_up)?
        };
        let (outgoing, frames) = mpsc::channel(FRAMES_MAX);
        dial.answer.send(Ends { outgoing, incoming }).map_err(|_| given_up())?;
        Ok(frames)
    }

    /// Opens a tunnel for a client of another server. It is not forwarded any further.
    pub(crate) async fn pass_on(&self, mut frames: Streaming<TunnelFrame>, until: Instant) -> Result<PassedOn, Status> {
        let request = match frames.message().await? {
            Some(TunnelFrame { frame: Some(Frame::Request(request)) }) => request,
            Some(TunnelFrame { frame: Some(Frame::Abandoned(id)) }) => {
                // The task below ends the tunnel. One that has ended meanwhile is not there any more.
                self.lock().passed_on.remove(&id);
                return Err(Status::cancelled("the tunnel has ended"));
            }
            Some(_) | None => return Err(ApiError::invalid("frame", "the first must be the request").into()),
        };
        let permit = self.permit()?;
        let id = request.id.clone();
        let (Ends { outgoing, incoming }, at_agent) = self.open_here(request, until).await?;
        let notice = EndNotice::new(NoticeReceiver::Agent(at_agent.clone()));
        let (is_open, mut reader_left) = oneshot::channel();
        let (is_wanted, mut abandoned) = oneshot::channel();
        if !id.is_empty() {
            self.lock().passed_on.insert(id.clone(), is_wanted);
        }
        let tunnels = self.clone();
        tokio::spawn(async move {
            let passing = async {
                // This loop ends when the caller is gone, and the tunnel ends with it.
                while let Ok(Some(frame)) = frames.message().await {
                    if outgoing.send(frame).await.is_err() {
                        break;
                    }
                }
            };
            tokio::select! {
                () = passing => {}
                _ = &mut reader_left => {}
                _ = &mut abandoned, if !id.is_empty() => at_agent.end().await,
            }
            tunnels.lock().passed_on.remove(&id);
            drop(permit);
        });
        Ok(PassedOn { incoming, notice, _is_open: is_open })
    }

    /// Opens a tunnel to the agent of a node, through the leader if necessary.
    pub(crate) async fn open(&self, request: TunnelRequest, until: Instant) -> Result<Tunnel, ApiError> {
        let permit = self.permit()?;
        let until = until.min(Instant::now() + Duration::from_millis(OPEN_MS_MAX));
        let node = NodeName::new(&request.node);
        let mut backoff = Backoff::new(until);
        loop {
            self.check_reachable(&node)?;
            let leader = self.core.status().leader.filter(|leader| *leader != self.id);
            let why = match self.attempt(leader, request.clone(), until).await {
                Ok((Ends { outgoing, incoming }, to)) => {
                    let notice = EndNotice::new(to);
                    return Ok(Tunnel { node: request.node, leader, outgoing, incoming, notice, _permit: permit });
                }
                Err(why) if why.reason() == NO_LINE => why,
                Err(why) => return Err(why),
            };
            if !backoff.wait().await {
                return Err(unreachable(&request.node, why.message()));
            }
        }
    }

    async fn attempt(
        &self,
        leader: Option<u64>,
        request: TunnelRequest,
        until: Instant,
    ) -> Result<(Ends, NoticeReceiver), ApiError> {
        let Some(leader) = leader else {
            let (ends, at_agent) = self.open_here(request, until).await?;
            return Ok((ends, NoticeReceiver::Agent(at_agent)));
        };
        let id = format!("{}/{}", self.id, self.lock().next_number());
        let ends = self.open_at(leader, TunnelRequest { id: id.clone(), ..request }, until).await?;
        Ok((ends, NoticeReceiver::Leader { channels: self.channels.clone(), leader, id }))
    }

    async fn open_here(&self, request: TunnelRequest, until: Instant) -> Result<(Ends, AgentTunnel), ApiError> {
        let until = until.min(Instant::now() + Duration::from_millis(ANSWER_MS_MAX));
        let (pending, at_agent, answer) = self.request(&request.node)?;
        let ends = match tokio::time::timeout_at(until, answer).await {
            Ok(Ok(ends)) => ends,
            // The line was closed meanwhile.
            Ok(Err(_)) => return Err(no_line(self.id, &request.node)),
            Err(_) => return Err(unreachable(&request.node, "its agent does not answer")),
        };
        drop(pending);
        let frame = TunnelFrame { frame: Some(Frame::Request(request.clone())) };
        // There is always room for the first frame. If the agent is gone, the receiving side notices it.
        let _ = ends.outgoing.try_send(frame);
        Ok((ends, at_agent))
    }

    /// Requests a tunnel from the agent of a node, which must be connected to this server.
    fn request(&self, node: &str) -> Result<(PendingTunnel<'_>, AgentTunnel, oneshot::Receiver<Ends>), ApiError> {
        let mut lines = self.lock();
        let number = lines.next_number();
        let line = lines.by_node.get(&NodeName::new(node)).and_then(|session| {
            let orders = lines.by_session.get(session)?.orders.clone();
            orders.try_send(TunnelOrder { number, has_ended: false }).ok().map(|()| (*session, orders))
        });
        let (session, orders) = line.ok_or_else(|| no_line(self.id, node))?;
        let (answer, answered) = oneshot::channel();
        lines.dials.insert(number, Dial { session, answer });
        Ok((PendingTunnel { tunnels: self, number }, AgentTunnel { orders, number }, answered))
    }

    async fn open_at(&self, leader: u64, request: TunnelRequest, until: Instant) -> Result<Ends, ApiError> {
        let Ok(Some(channel)) = tokio::time::timeout_at(until, self.channels.connect(leader)).await else {
            return Err(ApiError::new(NO_LINE, format!("the leader, server {leader}, does not answer")));
        };
        let unanswered = unanswered(leader, &request);
        let (outgoing, frames) = mpsc::channel(FRAMES_MAX);
        let frame = TunnelFrame { frame: Some(Frame::Request(request)) };
        let _ = outgoing.try_send(frame);
        let mut client = PeerClient::new(channel);
        match tokio::time::timeout_at(until, client.tunnel(self.channels.call(ReceiverStream::new(frames)))).await {
            Ok(Ok(response)) => Ok(Ends { outgoing, incoming: response.into_inner() }),
            Ok(Err(why)) if !api::reason::of(&why).is_empty() => Err(ApiError::from_status(&why)),
            Ok(Err(_)) | Err(_) => Err(unanswered),
        }
    }

    /// Refuses the tunnel if the state shows that the node does not exist, or is silent or unreachable.
    pub(super) fn check_reachable(&self, name: &NodeName) -> Result<(), ApiError> {
        let state = self.core.state();
        let Some(node) = state.nodes.get(name) else {
            return Err(ApiError::not_found("node", name.as_str()));
        };
        match &node.unreachable {
            Some(silence) => {
                let since = api::time::format_ms(silence.heard_at_ms);
                Err(unreachable(name.as_str(), &format!("the last message from its agent came at {since}")))
            }
            None if node.silence.is_some() => Err(unreachable(name.as_str(), "its lease is over")),
            None => Ok(()),
        }
    }

    pub(super) fn permit(&self) -> Result<OwnedSemaphorePermit, ApiError> {
        Arc::clone(&self.permits).try_acquire_owned().map_err(|_| {
            let text = format!(
                "{} streams of logs, commands and connections are open through server {}, and it takes no more",
                self.max, self.id
            );
            ApiError::new(api::reason::TOO_MANY_TUNNELS, text)
        })
    }

    fn lock(&self) -> MutexGuard<'_, Lines> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The error for a request that may have reached the agent. Only one without an effect gets the reason for which it is sent again.
fn unanswered(leader: u64, request: &TunnelRequest) -> ApiError {
    let text = format!("its agent, or the leader, server {leader}, does not answer");
    match request.what {
        Some(What::Exec(_) | What::Copy(_) | What::Attach(_)) => {
            broken(&request.node, &format!("{text}; the command may have started"))
        }
        Some(What::Logs(_) | What::Port(_) | What::Usage(_)) | None => ApiError::new(NO_LINE, text),
    }
}

/// A requested tunnel. When it is dropped, the request is forgotten.
#[derive(Debug)]
struct PendingTunnel<'a> {
    tunnels: &'a Tunnels,
    number: u64,
}

impl Drop for PendingTunnel<'_> {
    fn drop(&mut self) {
        self.tunnels.lock().dials.remove(&self.number);
    }
}

fn no_line(id: u64, node: &str) -> ApiError {
    let text = format!("its agent is not connected to server {id}");
    ApiError::new(NO_LINE, text).with_detail("node", node)
}

/// The error when no server can reach the node now.
fn unreachable(node: &str, why: &str) -> ApiError {
    let text = format!("node {node} cannot be reached: {why}");
    ApiError::new(api::reason::NODE_UNREACHABLE, text).with_detail("node", node)
}

fn broken(node: &str, why: &str) -> ApiError {
    let text = format!("the connection to node {node} broke, and data may be missing: {why}");
    ApiError::new(api::reason::TUNNEL_BROKE, text).with_detail("node", node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_is_not_requested_again_after_a_lost_response() {
        let error = |what| unanswered(1, &TunnelRequest { what: Some(what), ..TunnelRequest::default() });
        assert_eq!(error(What::Exec(Default::default())).reason(), api::reason::TUNNEL_BROKE);
        assert_eq!(error(What::Logs(Default::default())).reason(), NO_LINE);
    }
}
