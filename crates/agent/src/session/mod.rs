//! The connection to the leader, which is opened again whenever it ends. `agent_core::LeaderSearch` chooses the servers
//! to try.

mod connecting;
pub(crate) mod joining;
pub(crate) mod lookout;
pub(crate) mod membership;
pub(crate) mod renewal;
mod retry;
pub(crate) mod server_addresses;
pub(crate) mod token_file;

use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use access::dial::{Connector, DialError};
use access::liveness::KeepAlive;
use access::{Channel, Dialer};
use agent_core::{LeaderSearch, Patience};
use api::cluster::{Detail, SERVER_FRAME_BYTES_MAX};
use api::internal::agents_client::AgentsClient;
use api::internal::{AgentFrame, ServerFrame};
use domain::agent::{FromAgent, ToAgent};
use tokio::sync::{Notify, mpsc};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::transport::Endpoint;
use tonic::{Code, Request, Status, Streaming};
use tracing::Instrument as _;

use self::connecting::CONNECT_TIMEOUT;
use self::membership::Membership;
use self::renewal::Renewal;
use crate::monitor::Monitor;
use crate::network::names::NamesReceiver;
use crate::tunnel::Tunnels;

const KEEP_ALIVE: KeepAlive = KeepAlive { interval: Duration::from_secs(2), timeout: Duration::from_secs(3) };
/// If so many bytes arrive in so much time, a long message is under way. Pings are far smaller.
const TRANSFER: (u64, Duration) = (4_096, Duration::from_secs(1));

/// An event of the connection.
#[derive(Debug)]
pub(crate) enum SessionEvent {
    /// The connection is open. Messages sent with this [`Session`] go to this server only.
    Opened(Session),
    /// The server has answered the first call on the connection.
    Answered,
    /// The server sent a message.
    Received(Box<ToAgent>),
    /// A long message is arriving, and the next ones wait behind it.
    Receiving,
    /// The connection has ended.
    Closed,
}

/// An open connection. Dropping this value does not close it: [`Session::close`] does.
#[derive(Debug)]
pub(crate) struct Session {
    number: u64,
    outbox: mpsc::UnboundedSender<AgentFrame>,
}

/// A request to close a session.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Closing {
    number: u64,
    leader: Option<u64>,
}

/// The reasons to end a session or an attempt that come from other tasks.
#[derive(Debug)]
pub(crate) struct Endings {
    pub(crate) closings: mpsc::UnboundedReceiver<Closing>,
    /// The servers that say that they lead.
    pub(crate) leaders: mpsc::Receiver<u64>,
}

/// The search, for the futures of a session that run side by side.
#[derive(Debug, Default)]
struct Search(Mutex<LeaderSearch>);

impl Search {
    fn lock(&self) -> MutexGuard<'_, LeaderSearch> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a leader to which the agent should go now.
    async fn find_other(&self, leaders: &mut mpsc::Receiver<u64>) {
        while let Some(leader) = leaders.recv().await {
            if self.lock().on_leader_found(leader) {
                return;
            }
        }
        std::future::pending().await
    }
}

impl Session {
    /// Sends a message. If the connection breaks, the message is lost, and [`SessionEvent::Closed`] follows.
    pub(crate) fn send(&self, message: &FromAgent) {
        let payload = codec::encode(message).into();
        let _ = self.outbox.send(AgentFrame { payload });
    }

    /// Closes the session, and names the server to try next, if one is known.
    pub(crate) fn close(self, leader: Option<u64>, closings: &mpsc::UnboundedSender<Closing>) {
        let _ = closings.send(Closing { number: self.number, leader });
    }
}

/// The servers to connect to, and the services that use the same connection.
#[derive(Debug)]
pub(crate) struct SessionConfig {
    pub(crate) membership: Membership,
    /// The file with the token of the node. `None` for a node that keeps none.
    pub(crate) token_file: Option<PathBuf>,
    pub(crate) tunnels: Tunnels,
    /// `None` on a node that does not resolve names.
    pub(crate) names_receiver: Option<NamesReceiver>,
    pub(crate) renewal: Renewal,
    pub(crate) monitor: Monitor,
}

/// Keeps a connection to a server, until the receiver of the events is dropped.
pub(crate) async fn run(mut session_config: SessionConfig, mut endings: Endings, events: mpsc::Sender<SessionEvent>) {
    let (search, mut number, mut refusal) = (Search::default(), 0, None);
    let mut patience = Patience::default();
    while !events.is_closed() {
        number += 1;
        let servers = session_config.membership.servers();
        let chosen = search.lock().next(&servers.keys().copied().collect::<Vec<_>>());
        if let Some(address) = chosen.and_then(|id| servers.get(&id)) {
            session_config.membership.begin_attempt(address);
            match run_session(number, address, &mut session_config, &mut endings, &events, &search, &mut patience).await
            {
                Ok(()) => tracing::info!(server = address, "session ended"),
                Err(error) => {
                    session_config.monitor.note_failure(address, &error);
                    // A lasting reason is logged once, and not with each attempt.
                    let reason = DialError::behind(&error).filter(|reason| reason.is_lasting()).cloned();
                    match &reason {
                        Some(reason) if refusal.as_ref() != Some(reason) => {
                            tracing::warn!(server = address, %reason, "the agent cannot call a server");
                        }
                        _ => tracing::debug!(server = address, %error, "connecting"),
                    }
                    refusal = reason.or(refusal);
                }
            }
        }
        let pause = Duration::from_millis(search.lock().end(fastrand::u64(..)));
        if !pause.is_zero() {
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                () = search.find_other(&mut endings.leaders) => {}
            }
        }
    }
}

async fn run_session(
    number: u64,
    address: &str,
    session_config: &mut SessionConfig,
    endings: &mut Endings,
    events: &mpsc::Sender<SessionEvent>,
    search: &Search,
    patience: &mut Patience,
) -> Result<(), tonic::transport::Error> {
    let way = connector(address, session_config.token_file.as_deref())?;
    let channel = tokio::select! {
        channel = connecting::connect(&way, patience) => channel?,
        () = search.find_other(&mut endings.leaders) => return Ok(()),
    };
    // The channel is unbounded: the core closes a session in which it has received nothing for a few seconds, and
    // repeats no message before that.
    let (outbox, frames) = mpsc::unbounded_channel();
    // Sent before the server has answered, because the server may wait for the first message.
    if events.send(SessionEvent::Opened(Session { number, outbox })).await.is_err() {
        return Ok(());
    }
    let registered = Notify::new();
    let (names_receiver, renewal) = (session_config.names_receiver.as_ref(), session_config.renewal.clone());
    let receiving_names = receive_names(names_receiver, renewal, channel.clone(), &registered);
    let membership = &session_config.membership;
    let unreachable = search.lock().unreachable_leader().map(|leader| leader.to_string()).unwrap_or_default();
    let frames = Detail::UnreachableLeader.add(&unreachable, membership.call(UnboundedReceiverStream::new(frames)));
    let (tunnels, token_file) = (&mut session_config.tunnels, session_config.token_file.as_deref());
    tunnels.begin_session();
    let on_tunnel = |number, has_ended| {
        if has_ended { tunnels.end(number) } else { tunnels.open(connector(address, token_file), number) }
    };
    let comparing_clocks = session_config.monitor.compare_clocks(channel.clone());
    let on_registered = || {
        membership.note_registration();
        registered.notify_one();
    };
    let receiving_messages = async {
        let asked = membership.ask(channel.clone(), address).await;
        if asked.is_ok() && events.send(SessionEvent::Answered).await.is_err() {
            return;
        }
        match asked {
            Ok(receiving_servers) => tokio::select! {
                biased;
                status = receiving_servers => log_status("the session broke", &status),
                () = receive_messages(channel, frames, on_tunnel, events, on_registered, search).instrument(tracing::debug_span!("session")) => {}
            },
            Err(status) => log_status("opening a session", &status),
        }
    };
    let leader = tokio::select! {
        () = receiving_messages => None,
        () = receiving_names => None,
        () = comparing_clocks => None,
        () = report_transfers(&way, events) => None,
        () = search.find_other(&mut endings.leaders) => None,
        leader = wait_for_close(number, &mut endings.closings) => leader,
    };
    if let Some(leader) = leader {
        search.lock().set_leader(leader);
    }
    let _ = events.send(SessionEvent::Closed).await;
    Ok(())
}

/// Tells the core while a long message arrives, which may take longer than it waits for one.
async fn report_transfers(way: &Connector, events: &mpsc::Sender<SessionEvent>) {
    let (bytes_min, pause) = TRANSFER;
    loop {
        let before = way.received_bytes();
        tokio::time::sleep(pause).await;
        if before + bytes_min <= way.received_bytes() && events.send(SessionEvent::Receiving).await.is_err() {
            return;
        }
    }
}

/// Receives names, and newer tokens of the node, only after the agent is registered: a server that refuses the agent need not
/// send them.
async fn receive_names(
    names_receiver: Option<&NamesReceiver>,
    renewal: Renewal,
    channel: Channel,
    registered: &Notify,
) {
    registered.notified().await;
    let renewing = renewal.run(channel.clone());
    match names_receiver {
        Some(names_receiver) => tokio::select! {
            () = names_receiver.listen(channel) => {}
            () = renewing => {}
        },
        None => renewing.await,
    }
}

async fn receive_messages(
    channel: Channel,
    frames: Request<UnboundedReceiverStream<AgentFrame>>,
    mut on_tunnel: impl FnMut(u64, bool),
    events: &mpsc::Sender<SessionEvent>,
    on_registered: impl Fn(),
    search: &Search,
) {
    let mut client = AgentsClient::new(channel).max_decoding_message_size(SERVER_FRAME_BYTES_MAX);
    let mut stream: Streaming<ServerFrame> = match client.connect(frames).await {
        Ok(response) => response.into_inner(),
        Err(status) => {
            log_status("opening a session", &status);
            return;
        }
    };
    loop {
        let frame = match stream.message().await {
            Ok(Some(frame)) => frame,
            Ok(None) => return,
            Err(status) => {
                log_status("the session broke", &status);
                return;
            }
        };
        if frame.tunnel != 0 {
            on_tunnel(frame.tunnel, frame.tunnel_ended);
            continue;
        }
        match codec::decode::<ToAgent>(&frame.payload) {
            Ok(message) => {
                if let ToAgent::Change(change) = &message {
                    tracing::debug!(revision = change.revision.0, "the assignment has changed");
                }
                search.lock().on_message(&message);
                if let ToAgent::Registered { .. } = message {
                    on_registered();
                }
                if events.send(SessionEvent::Received(Box::new(message))).await.is_err() {
                    return;
                }
            }
            Err(error) => {
                tracing::warn!(%error, "the server says what this version does not understand");
                return;
            }
        }
    }
}

/// Logs the end of a session. Servers restart now and then, so only errors that would also end the next session are
/// warnings.
fn log_status(summary: &str, status: &Status) {
    match status.code() {
        Code::Unavailable | Code::Unknown | Code::Cancelled | Code::Internal => tracing::debug!(%status, "{summary}"),
        _ => tracing::warn!(reason = status.message(), "{summary}"),
    }
}

async fn wait_for_close(number: u64, closings: &mut mpsc::UnboundedReceiver<Closing>) -> Option<u64> {
    loop {
        match closings.recv().await {
            Some(closing) if closing.number == number => return closing.leader,
            // This one concerns a session that had already ended.
            Some(_) => {}
            None => return None,
        }
    }
}

/// The way to a server, with the present token of the node.
pub(crate) fn connector(address: &str, token_file: Option<&Path>) -> Result<Connector, tonic::transport::Error> {
    // Without a token, the agent can call open servers, and get another one.
    let held = token_file.map_or(Ok(Vec::new()), token_file::load_all).unwrap_or_else(|error| {
        tracing::warn!(%error, "the token of the node cannot be read");
        Vec::new()
    });
    let tokens: Vec<String> = held.into_iter().map(|(_, token)| token).collect();
    let dialer = Dialer::with_tokens(&tokens).expect("invariant: only tokens are loaded");
    Ok(dialer.to(endpoint(address)?).with_keep_alive(KEEP_ALIVE))
}

pub(crate) fn endpoint(address: &str) -> Result<Endpoint, tonic::transport::Error> {
    let uri = if address.contains("://") { address.to_owned() } else { format!("http://{address}") };
    Ok(Endpoint::from_shared(uri)?.connect_timeout(CONNECT_TIMEOUT).tcp_nodelay(true))
}
