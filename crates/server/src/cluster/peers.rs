//! The connections between servers: one stream of Raft messages to each peer, snapshots in chunks, and changes for the
//! leader. Drops messages instead of waiting, because Raft repeats the important ones.

use crate::access::own_tokens::OwnTokens;
use crate::access::{Connected, caller, of_other_name};
use crate::agents::tunnels::{PassedOn, Tunnels};
use crate::cluster::addresses::{Addresses, Announcement};
use crate::engine::core::{Core, CoreMessage};
use crate::engine::forward::{Forward, deadline, encode_reply};
use crate::engine::long_work::at_low_priority;
use crate::net::connections::Origin;
use crate::net::room::holding;
use crate::storage::snapshots::Snapshots;
use ::access::dial::{Connector, DialError};
use ::access::liveness::KeepAlive;
use ::access::{Caller, Channel, Dialer};
use api::ApiError;
use api::cluster::Detail;
use api::internal::peer_client::PeerClient;
use api::internal::peer_server::Peer;
use api::internal::{
    FoundingReply, FoundingRequest, ProposeReply, ProposeRequest, RaftBatch, RaftReply, SnapshotChunk, SnapshotReply,
    TunnelFrame,
};
use bytes::Bytes;
use consensus::Repetitions;
use control_core::{Input, SenderRefused, SharedHeartbeats, check_sender};
use domain::EventLevel;
use domain::id::{Revision, ServerId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Endpoint;
use tonic::{Request, Response, Status, Streaming};

/// How many messages may wait for one peer; more are dropped.
const OUTBOX_MAX: usize = 4_096;
/// How many bytes these messages may have together, without the small ones, such as heartbeats and votes.
const OUTBOX_BYTES_MAX: usize = 32 << 20;
const SMALL_MESSAGE_BYTES_MAX: usize = 4 << 10;
/// The maximum number of messages in a batch.
const BATCH_MESSAGES_MAX: usize = 256;
/// A batch takes no further message beyond this size.
const BATCH_BYTES_MAX: usize = 2 << 20;
/// How many batches the connection may hold before they are written.
const BATCHES_MAX: usize = 16;
/// The largest message from a peer: a batch whose last message is an entry larger than any batch.
pub(crate) const MESSAGE_BYTES_MAX: usize = 128 << 20;
const CHUNK_BYTES: usize = 1 << 20;
/// The flow-control windows of a stream and of a connection, and the maximum size of a frame. Each holds a whole batch.
/// With the usual 64 KiB and 16 KiB, a batch would wait in the middle until the peer opens the window.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 4 << 20;
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
pub(crate) const FRAME_BYTES_MAX: u32 = 1 << 20;
/// The maximum size of a snapshot, which is held in memory while it is received.
const SNAPSHOT_BYTES_MAX: u64 = 4 << 30;
/// A stream that lasted longer counts as a connection, and not as a failed attempt.
const OPEN_AFTER: Duration = Duration::from_secs(3);
const RECONNECT_AFTER: Duration = Duration::from_millis(100);
/// How long an unencrypted stream lasts, for which the peer had no certificate. Then TLS is tried again.
const IN_CLEAR_MAX: Duration = Duration::from_secs(10);
/// When a silent connection ends: one to another server, and one that this server has accepted.
pub(crate) const KEEP_ALIVE: KeepAlive =
    KeepAlive { interval: Duration::from_secs(2), timeout: Duration::from_secs(2) };

/// Connections to all servers, opened when they are first needed.
#[derive(Clone, Debug)]
pub(crate) struct Channels {
    addresses: Addresses,
    tokens: OwnTokens,
    by_id: Arc<Mutex<BTreeMap<u64, PeerConnection>>>,
}

/// A connection, with the address and the tokens that it uses.
#[derive(Clone, Debug)]
struct PeerConnection {
    address: String,
    dialer: Arc<Dialer>,
    connector: Connector,
    channel: Channel,
}

impl PeerConnection {
    fn new(address: String, dialer: Arc<Dialer>) -> Result<Self, tonic::transport::Error> {
        let connector = dialer.to(endpoint(&address)?).with_keep_alive(KEEP_ALIVE);
        Ok(Self { address, dialer, channel: connector.connect_lazy(), connector })
    }

    fn uses(&self, address: &str, dialer: &Arc<Dialer>) -> bool {
        self.address == address && Arc::ptr_eq(&self.dialer, dialer)
    }
}

impl Channels {
    pub(crate) fn new(addresses: Addresses, tokens: OwnTokens) -> Self {
        Self { addresses, tokens, by_id: Arc::default() }
    }

    /// Further connections to the same servers, for traffic that must not share those of this pool.
    pub(crate) fn separate(&self) -> Self {
        Self::new(self.addresses.clone(), self.tokens.clone())
    }

    pub(crate) const fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// The shared connection to a server; `None` if its address is not known.
    pub(crate) fn get(&self, id: u64) -> Option<Channel> {
        self.find(id).map(|connection| connection.channel)
    }

    /// A new connection, for a stream whose slow reader must not delay other calls.
    pub(crate) async fn connect(&self, id: u64) -> Option<Channel> {
        self.find(id)?.connector.connect().await.ok()
    }

    /// A request over one of these connections.
    pub(crate) fn call<T>(&self, message: T) -> Request<T> {
        self.addresses.call(message)
    }

    fn find(&self, id: u64) -> Option<PeerConnection> {
        let (address, dialer) = (self.addresses.of(id)?, self.tokens.dialer());
        let mut by_id = self.by_id.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(connection) = by_id.get(&id).filter(|connection| connection.uses(&address, &dialer)) {
            return Some(connection.clone());
        }
        let connection = PeerConnection::new(address, dialer).ok()?;
        by_id.insert(id, connection.clone());
        Some(connection)
    }
}

fn endpoint(address: &str) -> Result<Endpoint, tonic::transport::Error> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
    Ok(endpoint.connect_timeout(Duration::from_secs(1)).tcp_nodelay(true))
}

/// The queues of messages for all peers.
#[derive(Debug)]
pub(crate) struct Outboxes {
    own_id: u64,
    /// The highest event level that this server knows, which it says to its peers.
    event_level: EventLevel,
    channels: Channels,
    core: Core,
    snapshots: Snapshots,
    by_peer: BTreeMap<u64, Outbox>,
    /// The runtime that serves requests. Snapshots are sent there, because they would keep the core's thread busy.
    serving: Handle,
}

#[derive(Debug)]
struct Outbox {
    address: String,
    messages: mpsc::Sender<PeerMessage>,
    room: Arc<Semaphore>,
    snapshots: mpsc::Sender<(Bytes, u64)>,
}

/// A message for the stream to a peer.
#[derive(Debug)]
pub(crate) enum PeerMessage {
    Raft(Bytes),
    Heartbeats(SharedHeartbeats),
}

impl Outboxes {
    /// Must be called within the runtime that serves requests.
    pub(crate) fn new(
        own_id: u64,
        event_level: EventLevel,
        channels: &Channels,
        core: Core,
        snapshots: Snapshots,
    ) -> Self {
        let serving = Handle::current();
        Self { own_id, event_level, channels: channels.clone(), core, snapshots, by_peer: BTreeMap::new(), serving }
    }

    /// Connects to peers that are new or have a new address, and disconnects from removed ones. Must be called within
    /// the runtime that sends the messages.
    pub(crate) fn update_peers(&mut self) {
        let peers = self.channels.addresses.servers();
        self.by_peer.retain(|peer, _| peers.contains(peer));
        for peer in peers.into_iter().filter(|peer| *peer != self.own_id) {
            let Some(address) = self.channels.addresses.of(peer) else { continue };
            if self.by_peer.get(&peer).is_some_and(|outbox| outbox.address == address) {
                continue;
            }
            match self.open(peer, address) {
                Ok(outbox) => drop(self.by_peer.insert(peer, outbox)),
                Err(error) => tracing::warn!(peer, %error, "a peer's address cannot be used"),
            }
        }
    }

    /// The same, if a peer has announced its address since the last call.
    pub(crate) fn follow_announcements(&mut self) {
        if self.channels.addresses.take_news() {
            self.update_peers();
        }
    }

    /// Opens separate connections for one peer, so that no other traffic delays Raft.
    fn open(&self, peer: u64, address: String) -> Result<Outbox, tonic::transport::Error> {
        let link = Link {
            from: self.own_id,
            event_level: self.event_level,
            peer,
            channels: self.channels.clone(),
            connection: PeerConnection::new(address.clone(), self.channels.tokens.dialer())?,
            core: self.core.clone(),
            snapshots: self.snapshots.clone(),
        };
        let (messages, waiting) = mpsc::channel(OUTBOX_MAX);
        let (snapshots, requested) = mpsc::channel(1);
        let connection = {
            let _within = self.serving.enter();
            PeerConnection::new(address.clone(), self.channels.tokens.dialer())?
        };
        self.serving.spawn(Link { connection, ..link.clone() }.send_snapshots(requested));
        tokio::spawn(link.send_messages(waiting));
        Ok(Outbox { address, messages, room: Arc::new(Semaphore::new(OUTBOX_BYTES_MAX)), snapshots })
    }

    pub(crate) fn send(&self, to: u64, message: PeerMessage) {
        let Some(outbox) = self.by_peer.get(&to) else { return };
        // A full queue drops the message, as a broken connection would.
        let message = match message {
            PeerMessage::Raft(bytes) if bytes.len() > SMALL_MESSAGE_BYTES_MAX => {
                let size = u32::try_from(bytes.len().min(OUTBOX_BYTES_MAX)).unwrap_or(u32::MAX);
                let Ok(room) = Arc::clone(&outbox.room).try_acquire_many_owned(size) else { return };
                PeerMessage::Raft(holding(bytes, room))
            }
            small => small,
        };
        let _ = outbox.messages.try_send(message);
    }

    /// Raft sends a peer no other snapshot before the result of this one is reported.
    pub(crate) fn send_snapshot(&self, to: u64, message: Bytes, index: u64) {
        if let Some(outbox) = self.by_peer.get(&to) {
            let _ = outbox.snapshots.try_send((message, index));
        }
    }
}

/// The connections to one peer.
#[derive(Clone, Debug)]
struct Link {
    from: u64,
    event_level: EventLevel,
    peer: u64,
    channels: Channels,
    connection: PeerConnection,
    core: Core,
    snapshots: Snapshots,
}

impl Link {
    /// The connection of this task alone. It is another one for another dialer.
    fn channel(&mut self, dialer: Arc<Dialer>) -> Channel {
        if !self.connection.uses(&self.connection.address, &dialer)
            && let Ok(connection) = PeerConnection::new(self.connection.address.clone(), dialer)
        {
            self.connection = connection;
        }
        self.connection.channel.clone()
    }

    /// Drops the connections to the peer after a failure. They may lead to another process, and a new one resolves the name again.
    fn disconnect(&mut self) {
        self.connection.channel = self.connection.connector.connect_lazy();
        self.channels.by_id.lock().unwrap_or_else(PoisonError::into_inner).remove(&self.peer);
    }

    async fn send_messages(mut self, mut waiting: mpsc::Receiver<PeerMessage>) {
        let (mut is_reported, mut is_in_clear) = (false, false);
        while !waiting.is_closed() {
            let began_at = Instant::now();
            let channel =
                self.channel(if is_in_clear { Arc::default() } else { self.channels.tokens.dialer_of_streams() });
            let Err(ended) = self.send_over_stream(channel, is_in_clear, &mut waiting).await else {
                is_in_clear = false;
                continue;
            };
            // The peer was removed or has another address, or this server is stopping.
            if waiting.is_closed() {
                return;
            }
            // A server of an open cluster that was down, or that is new, has no certificate yet.
            let is_distrusted = DialError::behind(&ended).is_some_and(DialError::is_lasting);
            is_in_clear = !is_in_clear && is_distrusted && self.channels.tokens.is_open();
            let was_open = OPEN_AFTER < began_at.elapsed();
            if was_open || !is_reported {
                tracing::info!(peer = self.peer, reason = ended.message(), "the way to a peer is broken");
            }
            if api::reason::of(&ended) == api::reason::REMOVED {
                // The peer knows better: this server may never receive the entry that removes it.
                let removed = server_store::DataDirError::Removed { id: self.from };
                let _ = self.core.send_message(CoreMessage::Failed(removed.into())).await;
                return;
            }
            is_reported = true;
            self.disconnect();
            // The queued messages are outdated by the time of the next connection.
            while waiting.try_recv().is_ok() {}
            if self.core.send(Input::PeerUnreachable { peer: self.peer }).await.is_err() {
                return;
            }
            tokio::time::sleep(RECONNECT_AFTER).await;
        }
    }

    /// Sends over one stream until it breaks, which is the error, or until another one with other tokens must take its place.
    async fn send_over_stream(
        &self,
        channel: Channel,
        is_in_clear: bool,
        waiting: &mut mpsc::Receiver<PeerMessage>,
    ) -> Result<(), Status> {
        let (batches, stream) = mpsc::channel(BATCHES_MAX);
        let mut client = PeerClient::new(channel);
        let call = client.raft(self.channels.addresses.stream_to(self.peer, ReceiverStream::new(stream)));
        tokio::pin!(call);
        tokio::select! {
            outcome = &mut call => {
                return Err(outcome.err().unwrap_or_else(|| Status::ok("the peer ended the stream")));
            }
            () = self.send_batches(waiting, batches.clone()) => return Err(Status::ok("the stream is not needed any more")),
            () = self.wait_for_renewal(is_in_clear) => {}
        }
        // Only here does a stream end while its call goes on. So the peer knows that this process still runs.
        drop(batches);
        match tokio::time::timeout(KEEP_ALIVE.timeout, call).await {
            Ok(outcome) => outcome.map(drop),
            Err(_) => Err(Status::deadline_exceeded("the peer does not end its stream")),
        }
    }

    /// Waits until the stream should have other tokens.
    async fn wait_for_renewal(&self, is_in_clear: bool) {
        if is_in_clear {
            tokio::time::sleep(IN_CLEAR_MAX).await;
        } else {
            self.channels.tokens.changed(&self.connection.dialer).await;
        }
    }

    async fn send_batches(&self, waiting: &mut mpsc::Receiver<PeerMessage>, batches: mpsc::Sender<RaftBatch>) {
        let mut repetitions = Repetitions::default();
        while let Some(first) = waiting.recv().await {
            let mut batch = RaftBatch { from: self.from, event_level: self.event_level.0, ..RaftBatch::default() };
            let (mut next, mut byte_count) = (Some(first), 0);
            while let Some(message) = next {
                match message {
                    PeerMessage::Raft(message) if repetitions.is_needless(&message) => {}
                    PeerMessage::Raft(message) => {
                        byte_count += message.len();
                        batch.messages.push(message);
                    }
                    PeerMessage::Heartbeats(SharedHeartbeats { ages, extra_nodes }) => {
                        batch.extra_nodes = u32::try_from(extra_nodes).unwrap_or(u32::MAX);
                        batch.heartbeat_ages.extend(ages.into_iter().map(|(node, age_ms)| (node.to_string(), age_ms)));
                    }
                }
                let has_room = batch.messages.len() < BATCH_MESSAGES_MAX && byte_count < BATCH_BYTES_MAX;
                next = has_room.then(|| waiting.try_recv().ok()).flatten();
            }
            let is_empty = batch.messages.is_empty() && batch.heartbeat_ages.is_empty();
            if !is_empty && batches.send(batch).await.is_err() {
                // The stream is broken. The call that owns it returns the reason, so this future only has to stay
                // pending.
                std::future::pending::<()>().await;
            }
        }
    }

    async fn send_snapshots(mut self, mut requested: mpsc::Receiver<(Bytes, u64)>) {
        while let Some((message, index)) = requested.recv().await {
            let channel = self.channel(self.channels.tokens.dialer());
            let outcome = self.transfer_snapshot(channel, message, index).await;
            match &outcome {
                Ok(()) => tracing::info!(peer = self.peer, index, "snapshot sent"),
                Err(status) => tracing::warn!(peer = self.peer, index, reason = status.message(), "snapshot not sent"),
            }
            if outcome.is_err() {
                self.disconnect();
            }
            let input = Input::SnapshotSent { to: self.peer, ok: outcome.is_ok() };
            if self.core.send(input).await.is_err() {
                return;
            }
        }
    }

    async fn transfer_snapshot(&self, channel: Channel, message: Bytes, index: u64) -> Result<(), Status> {
        let gone = || Status::not_found("a newer snapshot has taken its place");
        let data = self.snapshots.read(index).await.ok_or_else(gone)?;
        let size_bytes = data.len() as u64;
        let chunks = (0..data.len().max(1)).step_by(CHUNK_BYTES).map(move |offset| SnapshotChunk {
            message: if offset == 0 { message.clone() } else { Bytes::new() },
            offset: offset as u64,
            data: data.slice(offset..data.len().min(offset + CHUNK_BYTES)),
            size_bytes: if offset == 0 { size_bytes } else { 0 },
        });
        let chunks = self.channels.addresses.stream_to(self.peer, tokio_stream::iter(chunks));
        let reply = PeerClient::new(channel).snapshot(chunks).await?.into_inner();
        if reply.received_bytes == size_bytes { Ok(()) } else { Err(Status::data_loss("it did not arrive whole")) }
    }
}

/// The service that peers call.
#[derive(Clone, Debug)]
pub(crate) struct PeerService {
    addresses: Addresses,
    forward: Forward,
    tunnels: Tunnels,
    connected: Connected,
    core_runtime: Handle,
    /// The outdated servers that the log has named. They connect again several times a second.
    outdated: Arc<Mutex<BTreeSet<u64>>>,
}

impl PeerService {
    pub(crate) fn new(
        addresses: Addresses,
        forward: Forward,
        tunnels: Tunnels,
        connected: Connected,
        core_runtime: Handle,
    ) -> Self {
        Self { addresses, forward, tunnels, connected, core_runtime, outdated: Arc::default() }
    }

    /// Refuses a removed server, and one that speaks with the number of another.
    fn check_sender(&self, caller: &Caller, from: u64) -> Result<(), ApiError> {
        check_sender(&self.forward.core().state(), number_of(caller), from).map_err(|refused| match refused {
            SenderRefused::OtherNumber { from, .. } => of_other_name(caller, &format!("server {}", from.name())),
            SenderRefused::Removed { .. } => ApiError::new(api::reason::REMOVED, refused.to_string()),
        })
    }

    /// Takes the address that a server sends with its stream, if it may speak with its number.
    fn take_address<T>(&self, caller: &Caller, request: &Request<T>) -> Option<Announcement> {
        let (from, address) = api::routes::one_from_text(&Detail::Sender.of(request)?).ok()?;
        api::routes::check_address(&address).ok()?;
        self.check_sender(caller, from).ok()?;
        self.check_known(from, Detail::Identity.of(request).is_some()).ok()?;
        Some(self.addresses.announce(from, address))
    }

    /// Refuses a server that is no member and has no identity, although this cluster has one. A new member speaks only to the
    /// leader, which knows it; so this is a server of a new cluster with the same name.
    fn check_known(&self, from: u64, has_identity: bool) -> Result<(), Status> {
        if has_identity {
            return Ok(());
        }
        let own = self.addresses.identity().borrow().clone();
        let is_member = self.forward.core().state().servers.contains_key(&ServerId(from));
        if own.is_empty() || is_member || self.addresses.founders().contains(&from) {
            return Ok(());
        }
        Err(crate::cluster::addresses::other_identity(self.addresses.cluster(), &own, "none").into())
    }

    /// Refuses a server that does not know the events which a leader writes without asking.
    fn check_level(&self, from: u64, level: EventLevel) -> Result<(), ApiError> {
        let name = format!("server {}", ServerId(from).name());
        let Some(refusal) = domain::refusal_of_version(&name, level.version()) else { return Ok(()) };
        if self.outdated.lock().unwrap_or_else(PoisonError::into_inner).insert(from) {
            tracing::warn!("{refusal}");
        }
        Err(ApiError::new(api::reason::SERVERS_OUTDATED, refusal))
    }

    /// Passes the messages of a stream to the core. Runs in the core's thread.
    async fn receive_messages(self, request: Request<Streaming<RaftBatch>>) -> Result<Response<RaftReply>, Status> {
        let handover = request.extensions().get::<Origin>().map(|origin| origin.handover.clone()).unwrap_or_default();
        let (arrival, caller) = (self.connected.arrival(&request), caller(&request));
        let (_address, has_identity) = (self.take_address(&caller, &request), Detail::Identity.of(&request).is_some());
        let mut batches = request.into_inner();
        let mut peer = None;
        let ended = loop {
            match batches.message().await {
                Ok(Some(RaftBatch { messages, from, event_level, heartbeat_ages, extra_nodes })) => {
                    self.check_sender(&caller, from)?;
                    if peer.is_none() {
                        self.check_known(from, has_identity)?;
                        self.check_level(from, EventLevel(event_level))?;
                        // While the disk blocks this thread, new connections stay where they can still be closed.
                        handover.take_over();
                    }
                    peer.get_or_insert_with(|| (from, arrival.of_server(ServerId(from))));
                    // A sender with an identity that this server lacks may have the data of a former group. If its level
                    // counted, this group would draw its own identity, and the sender would never notice that its log differs.
                    let may_be_foreign = has_identity && self.addresses.identity().borrow().is_empty();
                    let event_level = if may_be_foreign { EventLevel::default() } else { EventLevel(event_level) };
                    if !heartbeat_ages.is_empty() {
                        let ages = heartbeat_ages.into_iter().map(|(node, age_ms)| (node.into(), age_ms)).collect();
                        let heartbeats = SharedHeartbeats { ages, extra_nodes: extra_nodes as usize };
                        self.send_input(Input::PeerHeartbeats(heartbeats)).await?;
                    }
                    self.send_input(Input::PeerMessages { from, event_level, messages }).await?;
                }
                // The peer opens another one at once, with other tokens.
                Ok(None) => return Ok(Response::new(RaftReply {})),
                Err(status) => break status,
            }
        };
        // A peer keeps a stream open while its process runs, so a broken one is reported to the core.
        if let Some((peer, _present)) = peer {
            self.send_input(Input::PeerDisconnected { peer }).await?;
        }
        Err(ended)
    }

    async fn send_input(&self, input: Input) -> Result<(), Status> {
        Ok(self.forward.core().send(input).await.map_err(ApiError::from)?)
    }
}

/// The number of the server that calls. `None` if the caller may speak for any server.
fn number_of(caller: &Caller) -> Option<u64> {
    let Caller::Holder(grant) = caller else { return None };
    // No server has the number 0.
    Some(grant.name.strip_prefix('s').and_then(|number| number.parse().ok()).unwrap_or_default())
}

impl Peer for PeerService {
    type TunnelStream = PassedOn;

    async fn raft(&self, request: Request<Streaming<RaftBatch>>) -> Result<Response<RaftReply>, Status> {
        self.addresses.check_cluster(&request)?;
        let receiving = self.core_runtime.spawn(self.clone().receive_messages(request));
        receiving.await.map_err(|_| ApiError::stopping())?
    }

    async fn snapshot(&self, request: Request<Streaming<SnapshotChunk>>) -> Result<Response<SnapshotReply>, Status> {
        self.addresses.check_cluster(&request)?;
        let caller = caller(&request);
        let from = number_of(&caller);
        if let Some(from) = from {
            self.check_sender(&caller, from)?;
        }
        let mut chunks = request.into_inner();
        let mut message = Bytes::new();
        let mut bytes = Vec::new();
        let mut size_bytes = 0;
        while let Some(chunk) = chunks.next().await.transpose()? {
            if chunk.offset == 0 {
                (message, size_bytes) = (chunk.message, chunk.size_bytes);
            }
            let is_next = chunk.offset == bytes.len() as u64;
            if !is_next || SNAPSHOT_BYTES_MAX < size_bytes || size_bytes < chunk.offset + chunk.data.len() as u64 {
                return Err(ApiError::invalid("offset", "the pieces must follow each other and fit the size").into());
            }
            if chunk.offset == 0 {
                // A buffer that grows is copied, and meanwhile this thread serves nobody.
                bytes
                    .try_reserve_exact(usize::try_from(size_bytes).unwrap_or(usize::MAX))
                    .map_err(|_| Status::resource_exhausted("no memory for the snapshot"))?;
            }
            bytes.extend_from_slice(&chunk.data);
        }
        let received_bytes = bytes.len() as u64;
        if received_bytes != size_bytes || message.is_empty() {
            return Err(Status::data_loss("the snapshot is not whole"));
        }
        let bytes = Bytes::from(bytes);
        let encoded = bytes.clone();
        // The core goes on meanwhile, and so do other servers on this machine. If this fails, the core finds the reason itself.
        let decode = move || at_low_priority("snapshot", || codec::decode_state(&encoded, EventLevel::NEWEST).ok());
        let decoded = tokio::task::spawn_blocking(decode).await.map_err(|_| ApiError::stopping())?.map(Box::new);
        self.send_input(Input::SnapshotReceived { from, message, bytes, decoded }).await?;
        Ok(Response::new(SnapshotReply { received_bytes }))
    }

    async fn propose(&self, request: Request<ProposeRequest>) -> Result<Response<ProposeReply>, Status> {
        self.addresses.check_cluster(&request)?;
        let caller = caller(&request);
        let ProposeRequest { command, sent_after } = request.into_inner();
        let decoded = codec::decode_strictly::<domain::Request>(&command);
        let mut request = decoded.map_err(|error| ApiError::invalid("command", &error.to_string()))?;
        // Only a server may say that somebody else has called it.
        if let Caller::User { .. } = &caller {
            request.caller = caller.to_string().into();
        }
        let reply = self.forward.propose_once(Box::new(request), sent_after.map(Revision)).await?;
        Ok(Response::new(ProposeReply { reply: encode_reply(reply).into() }))
    }

    async fn tunnel(&self, request: Request<Streaming<TunnelFrame>>) -> Result<Response<Self::TunnelStream>, Status> {
        self.addresses.check_cluster(&request)?;
        let until = deadline(&request);
        Ok(Response::new(self.tunnels.pass_on(request.into_inner(), until).await?))
    }

    async fn founding(&self, request: Request<FoundingRequest>) -> Result<Response<FoundingReply>, Status> {
        self.addresses.check_cluster(&request)?;
        let (has_data, founders) = (self.forward.core().status().has_data, self.addresses.founders().to_vec());
        Ok(Response::new(FoundingReply { has_data, founders }))
    }
}
