//! Every input and output of [`Control`](crate::Control). Plain data, no rules.

use crate::callers::AgentCaller;
use crate::heartbeats::{FallbackHeartbeat, SharedHeartbeats};
use bytes::Bytes;
use domain::agent::{FromAgent, ToAgent};
use domain::id::{Key, Name, Revision};
use domain::object::Set;
use domain::profile::Rules;
use domain::{AppliedBatch, EventLevel, Rejection, Request, State};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Writing a snapshot takes time in proportion to the state. To keep its share in the cost of a change constant, a
/// large state is written less often: after at least this many bytes of the log for each object,
const OBJECT_LOG_BYTES: u64 = 64;
/// and at least one entry for this many objects.
const OBJECTS_PER_ENTRY: u64 = 16;

/// The usual time between two [`Input::Tick`]s.
pub const TICK_MS: u64 = 200;

/// The configuration of [`Control`](crate::Control).
#[derive(Clone, Debug)]
pub struct Config {
    /// The number of this server, not 0.
    pub id: u64,
    /// The numbers of the servers that formed the group. They are the same on all servers and never change.
    pub founders: Vec<u64>,
    /// The name of the cluster, given when the cluster is formed.
    pub cluster: Name,
    /// A random text, which becomes the identity of the cluster if this server leads one that has none. Empty: it gives none.
    pub drawn_identity: Name,
    /// The rules that the cluster follows while this server leads.
    pub rules: Rules,
    /// The commands with which a new cluster begins, such as those for its storage classes.
    pub first_commands: Vec<domain::Command>,
    /// The command that brings a set of an earlier release up to date, if it needs one. The core cannot do that itself: it does not read
    /// the JSON in which such a set has the further metadata of its templates.
    pub migration: fn(&State, &Key, &Arc<Set>) -> Option<domain::Command>,
    /// Ticks without a leader before an election; the actual timeout is between this and twice this.
    pub election_ticks: usize,
    /// Ticks between the heartbeats that the leader sends to its peers.
    pub peer_heartbeat_ticks: usize,
    /// Time between the heartbeats of an agent, as agents are configured. In a large cluster, the leader asks for more.
    pub heartbeat_ms: u64,
    /// How long a node counts as reachable after a heartbeat. It grows with the time between heartbeats.
    pub lease_ms: u64,
    /// Time that must pass after the end of a lease before the node is marked unreachable.
    pub grace_ms: u64,
    /// A random number. It must differ between two starts of the same server.
    pub seed: u64,
    /// A snapshot is written after this many applied entries, or more if the state is large.
    pub snapshot_entries: u64,
    /// A snapshot is also written after this many applied bytes, or more if the state is large.
    pub snapshot_bytes: u64,
    /// Entries kept in memory below the newest snapshot, so that slow followers need not load the snapshot.
    pub keep_entries: u64,
    /// While this server leads, clients cannot enlarge objects that take so many bytes together.
    pub quota_bytes: u64,
    /// The highest event level that this server knows. [`EventLevel::BASE`] makes it behave like version 0.6.0, for tests of
    /// upgrades.
    pub event_level: EventLevel,
    /// The term in which a server without data begins; a higher one in its data has precedence.
    pub first_term: u64,
}

impl Config {
    /// A configuration with the default timing.
    #[must_use]
    pub fn new(id: u64, founders: Vec<u64>, cluster: Name, seed: u64) -> Self {
        Self {
            id,
            founders,
            cluster,
            drawn_identity: Name::default(),
            rules: Rules::default(),
            first_commands: Vec::new(),
            migration: |_, _, _| None,
            election_ticks: consensus::ELECTION_TICKS,
            peer_heartbeat_ticks: consensus::HEARTBEAT_TICKS,
            heartbeat_ms: domain::agent::HEARTBEAT_MS,
            lease_ms: domain::agent::LEASE_MS_DEFAULT,
            grace_ms: domain::agent::LEASE_GRACE_MS_DEFAULT,
            seed,
            snapshot_entries: 10_000,
            snapshot_bytes: 64 << 20,
            keep_entries: 4_096,
            quota_bytes: 512 << 20,
            event_level: EventLevel::NEWEST,
            first_term: 0,
        }
    }

    /// The number of applied entries after which a state with this many pods, claims and volumes is written.
    #[must_use]
    pub fn snapshot_entries_of(&self, objects: u64) -> u64 {
        self.snapshot_entries.max(objects / OBJECTS_PER_ENTRY)
    }

    /// The number of applied bytes after which a state with this many pods, claims and volumes is written.
    #[must_use]
    pub fn snapshot_bytes_of(&self, objects: u64) -> u64 {
        self.snapshot_bytes.max(objects * OBJECT_LOG_BYTES)
    }
}

/// The data recovered from the disk.
#[derive(Clone, Debug, Default)]
pub struct Recovered {
    /// Journal records, oldest first.
    pub records: Vec<Vec<u8>>,
    /// The newest snapshot.
    pub snapshot: Option<SnapshotBytes>,
}

/// A snapshot as it is stored.
#[derive(Clone, Debug, Default)]
pub struct SnapshotBytes {
    /// The index of the last entry in it.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// The encoded state.
    pub bytes: Bytes,
}

/// Why a server cannot start.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The snapshot does not decode to a state.
    #[error("reading the state from the snapshot at index {index}")]
    Snapshot {
        /// The index of the snapshot.
        index: u64,
        /// The cause.
        #[source]
        source: codec::CodecError,
    },
    /// An entry of the log cannot be decoded.
    #[error("reading an entry of the log")]
    Entry {
        /// The cause.
        #[source]
        source: codec::CodecError,
    },
    /// The log cannot be continued.
    #[error("continuing the log")]
    Consensus(#[from] consensus::ConsensusError),
}

/// Every event that a server reacts to.
#[derive(Clone, Debug)]
pub enum Input {
    /// One tick has passed.
    Tick,
    /// The shell may be too busy to read the connections of agents.
    ConnectionsStalled {
        /// For how long it has not read them.
        stall_ms: u64,
    },
    /// Messages from another server arrived.
    PeerMessages {
        /// The sender, which [`check_sender`](crate::check_sender) has accepted. A message that names another one is ignored.
        from: u64,
        /// The highest event level that it knows.
        event_level: EventLevel,
        /// The bytes of its [`Output::Send`]s, in order.
        messages: Vec<Bytes>,
    },
    /// The content of another server's [`Output::SendHeartbeats`] arrived.
    PeerHeartbeats(SharedHeartbeats),
    /// Agents have sent these to this server or to another one.
    FallbackHeartbeats(Vec<FallbackHeartbeat>),
    /// Messages to another server were lost.
    PeerUnreachable {
        /// The server.
        peer: u64,
    },
    /// The connection from another server broke, for example because its process ended.
    PeerDisconnected {
        /// The server.
        peer: u64,
    },
    /// An [`Output::SendSnapshot`] of another server has arrived completely.
    SnapshotReceived {
        /// The sender, if the shell knows it. A message that names another one is ignored.
        from: Option<u64>,
        /// The message sent with it.
        message: Bytes,
        /// The encoded state.
        bytes: Bytes,
        /// The same state, if the shell has decoded it: for a large one, that takes seconds.
        decoded: Option<Box<State>>,
    },
    /// The snapshot of an [`Output::WriteSnapshot`] is durable.
    SnapshotWritten {
        /// Its index.
        index: u64,
    },
    /// The result of an [`Output::SendSnapshot`]; reported once for each.
    SnapshotSent {
        /// The receiver.
        to: u64,
        /// Whether it arrived.
        ok: bool,
    },
    /// A client requests a change.
    Call {
        /// Identifies the call in the answer.
        ticket: u64,
        /// The request.
        request: Request,
        /// A revision from before the first attempt of the request. `None` if there can be no other attempt.
        sent_after: Option<Revision>,
    },
    /// A client requests the state.
    Read {
        /// Identifies the read in the answer.
        ticket: u64,
        /// Whether the state may be older than the last acknowledged change.
        stale: bool,
    },
    /// A client requests that another server leads. Answered like a call, once the other server leads.
    TransferLeader {
        /// Identifies the transfer in the answer.
        ticket: u64,
        /// The new leader; if not given, the voter that holds most of the log.
        to: Option<u64>,
    },
    /// An agent connected.
    AgentOpened {
        /// The number that the shell gave the connection; it is never used again.
        session: u64,
        /// The program at the other end.
        caller: AgentCaller,
    },
    /// An agent sent a message.
    AgentFrame {
        /// The connection.
        session: u64,
        /// The message.
        frame: FromAgent,
    },
    /// An agent's connection ended; answered by [`Output::CloseAgent`].
    AgentClosed {
        /// The connection.
        session: u64,
    },
}

/// Every effect that a server has. The shell executes the outputs strictly in order, and finishes each `Persist` and
/// `SaveSnapshot` before the next output.
#[derive(Clone, Debug)]
pub enum Output {
    /// Send a message to another server; it may be lost.
    Send {
        /// The receiver.
        to: u64,
        /// The message.
        message: Bytes,
    },
    /// Tell another server of the last heartbeats of nodes; this may be lost.
    SendHeartbeats {
        /// The receiver.
        to: u64,
        /// The heartbeats.
        heartbeats: SharedHeartbeats,
    },
    /// Append to the journal.
    Persist {
        /// The record.
        record: Bytes,
        /// Whether the record must be on disk before the next output.
        must_sync: bool,
    },
    /// Make a received snapshot durable.
    SaveSnapshot(SnapshotBytes),
    /// A committed entry or the leader's snapshot cannot be decoded, usually because it takes a newer version of the
    /// program. The process of this server must end: if it went on without the entry, its state would differ from that of
    /// the others. It has lost nothing, and goes on from there when it can decode the entry.
    Undecodable {
        /// The index of the entry, or of the last one in the snapshot.
        index: u64,
        /// The cause.
        source: codec::CodecError,
    },
    /// A received snapshot is damaged. The leader sends another one.
    SnapshotRefused {
        /// The index of the snapshot.
        index: u64,
        /// The cause.
        source: codec::CodecError,
    },
    /// Send the snapshot at `index` to another server, then report [`Input::SnapshotSent`].
    SendSnapshot {
        /// The receiver.
        to: u64,
        /// The message to send with it.
        message: Bytes,
        /// The index of the snapshot.
        index: u64,
    },
    /// Encode this state and make it durable, in the background; then report [`Input::SnapshotWritten`].
    WriteSnapshot {
        /// The index of the last entry in it.
        index: u64,
        /// The term of that entry.
        term: u64,
        /// The state.
        state: Arc<State>,
    },
    /// The snapshot at this index is the newest durable one: older records and files may be deleted.
    Compacted {
        /// The index of the snapshot.
        index: u64,
    },
    /// A call was answered.
    Replied {
        /// The ticket of the call.
        ticket: u64,
        /// The answer.
        result: Result<Reply, CallError>,
    },
    /// Only the leader can answer this call or read, or it cannot be answered now; it had no effect.
    NotLeader {
        /// The ticket of the call or read.
        ticket: u64,
        /// The leader, if known.
        leader: Option<u64>,
    },
    /// A read was answered.
    ReadReady {
        /// The ticket of the read.
        ticket: u64,
        /// The state.
        state: Arc<State>,
    },
    /// The state after all batches that were published so far. The shell publishes it before it sends the answers to
    /// the calls since the last `Applied`: a client that reads after an answer must find its change.
    Applied {
        /// The state.
        state: Arc<State>,
    },
    /// A batch was applied.
    Published(Arc<AppliedBatch>),
    /// The batch that is published next has changed objects.
    Changed {
        /// The revision after the batch.
        revision: Revision,
        /// The changes. `None` if they cannot be listed: no watch of objects goes on from an earlier revision.
        changes: Option<Vec<domain::change::Change>>,
        /// The size of the batch in the log.
        log_bytes: usize,
    },
    /// The state was replaced by a snapshot. The batches in between are not known on this server.
    Restored {
        /// The new state.
        state: Arc<State>,
    },
    /// The set of servers, or the address of one, has changed.
    ServersChanged {
        /// All servers with their addresses. An address is empty while it is not known.
        servers: BTreeMap<u64, String>,
    },
    /// This server was removed from the control plane, which is final: its process must end.
    Removed,
    /// The disk of this server has lost entries that the server had acknowledged: its process must end.
    Forgotten {
        /// The index of an entry that it acknowledged; there may be later ones.
        acknowledged: u64,
        /// The index of the last entry that it holds.
        last: u64,
    },
    /// The leader lacks an entry that is committed on this server, and gets no answer to its messages.
    Diverged {
        /// The index of the first entry that differs.
        index: u64,
        /// Whether a majority has lost the entry and committed another one in its place. The process of this server
        /// must then end.
        is_certain: bool,
    },
    /// Send a message to an agent.
    ToAgent {
        /// The connection.
        session: u64,
        /// The message.
        frame: ToAgent,
    },
    /// Close the connection of an agent, after all messages before this output were sent.
    CloseAgent {
        /// The connection.
        session: u64,
    },
    /// The role changed.
    Role {
        /// The term.
        term: u64,
        /// The leader, if known.
        leader: Option<u64>,
        /// Whether this server leads.
        is_leader: bool,
    },
}

/// The answer to a call that was executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reply {
    /// The revision after the change. If there was nothing to change, the revision at which that was decided.
    pub revision: Revision,
    /// Whether the request changed the state.
    pub changed: bool,
}

/// Why a call was not executed, as far as that is known.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The command was refused; the state that the decision was based on is committed.
    #[error(transparent)]
    Rejected(Rejection),
    /// The change was proposed, and this server lost its leadership before it was committed. It may still be committed.
    #[error("leadership was lost before the change was committed: it may have been carried out or not")]
    OutcomeUnknown,
    /// This attempt was not executed, because the leader would not remember whether another one was.
    #[error("this attempt was not executed: the request is older than all request ids that the cluster remembers")]
    Expired,
    /// The other server did not take over in time.
    #[error("the other server did not take over in time: see whether it is reached and holds the log")]
    NotTakenOver,
    /// Too many calls, reads or leadership transfers are waiting.
    #[error("too much waits for an answer from this server, and it takes no more for now")]
    Overloaded,
}
