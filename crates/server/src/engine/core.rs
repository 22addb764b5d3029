//! The handle on the core, which all other tasks of the server use. Cheap to clone.

use crate::engine::changes::SharedChanges;
use crate::engine::queues::{self, Inbox, Queue, Senders, queue_of};
use crate::monitor::metrics::Metrics;
use api::{ApiError, reason};
use control_core::watch::Ring;
use control_core::{AgentCaller, CallError, Input, Reply, Status};
use domain::access::Access;
use domain::agent::ToAgent;
use domain::id::Revision;
use domain::{AppliedBatch, Request, State};
use futures_util::FutureExt as _;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};

/// A command of this size or less never waits for large ones. All exits are that small.
const SMALL_COMMAND_BYTES_MAX: usize = 4 << 10;
/// How many bytes of larger commands the core has at a time, from both APIs and from other servers. This bounds the duration of a
/// step, and so the wait of heartbeats, reports and small changes.
const COMMANDS_BYTES_MAX: usize = 8 << 20;

/// A message to the core's thread.
#[derive(Debug)]
pub(crate) enum CoreMessage {
    /// An input for the core.
    Input(Input),
    /// A call, and the receiver of its answer.
    Call { request: Box<Request>, sent_after: Option<Revision>, reply: oneshot::Sender<CoreResponse> },
    /// Many calls, and the receiver of all their answers.
    Calls { requests: Vec<Request>, reply: oneshot::Sender<Vec<CoreResponse>> },
    /// A read, and the receiver of its answer.
    Read { stale: bool, reply: oneshot::Sender<CoreResponse> },
    /// A request that another server leads, and the receiver of its answer.
    Transfer { to: Option<u64>, reply: oneshot::Sender<CoreResponse> },
    /// An agent connected; `frames` takes the messages for it.
    AgentOpened { session: u64, caller: AgentCaller, frames: mpsc::Sender<ToAgent> },
    /// The server cannot continue: its disk failed in the background, or it was removed.
    Failed(crate::ServerError),
    /// Stops the core.
    Stop,
}

/// The result of a call or a read.
#[derive(Debug)]
pub(crate) enum CoreResponse {
    /// The call was executed.
    Done(Reply),
    /// The state that a read returned.
    State(Arc<State>),
    /// The call failed, or its outcome is not known.
    Failed(CallError),
    /// Only the leader can answer.
    NotLeader { leader: Option<u64> },
}

/// The newest published state and status.
#[derive(Clone, Debug, Default)]
pub(crate) struct Latest {
    pub(crate) state: Arc<State>,
    pub(crate) status: Arc<Status>,
}

/// The leader and the servers. They change rarely, so tasks that need only these are not woken by every change of the
/// state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Topology {
    /// The leader, if known.
    pub(crate) leader: Option<u64>,
    /// The servers with their addresses. An address is empty while it is not known.
    pub(crate) servers: BTreeMap<u64, String>,
}

/// The core's thread has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this server is stopping")]
pub(crate) struct Stopped;

impl From<Stopped> for ApiError {
    fn from(_: Stopped) -> Self {
        Self::stopping()
    }
}

/// The error for the caller of a request that the core did not execute.
pub(crate) fn call_error(error: CallError) -> ApiError {
    match error {
        CallError::Rejected(rejection) => rejection.into(),
        CallError::OutcomeUnknown => ApiError::new(reason::OUTCOME_UNKNOWN, error.to_string()),
        CallError::Expired => ApiError::new(reason::REQUEST_EXPIRED, error.to_string()),
        CallError::NotTakenOver => ApiError::new(reason::NOT_TAKEN_OVER, error.to_string()),
        CallError::Overloaded => ApiError::new(reason::OVERLOADED, error.to_string()),
    }
}

/// The handle on the core.
#[derive(Clone, Debug)]
pub(crate) struct Core {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    messages: Senders,
    command_room: Arc<Semaphore>,
    state: watch::Sender<Arc<State>>,
    status: Mutex<Arc<Status>>,
    topology: watch::Sender<Topology>,
    access: watch::Sender<Arc<Access>>,
    ring: Mutex<Ring>,
    changes: SharedChanges,
    last_session: AtomicU64,
    metrics: Metrics,
}

impl Core {
    /// `batches` are the latest ones up to the state, as far as they are known.
    pub(crate) fn new(latest: Latest, batches: Vec<Arc<AppliedBatch>>) -> (Self, Inbox) {
        let (messages, inbox) = queues::open();
        let ring = Ring::of(batches, latest.state.revision, control_core::watch::EVENTS_MAX);
        let shared = Shared {
            access: watch::Sender::new(Arc::clone(&latest.state.access)),
            messages,
            command_room: Arc::new(Semaphore::new(COMMANDS_BYTES_MAX)),
            changes: SharedChanges::new(latest.state.revision),
            state: watch::Sender::new(latest.state),
            status: Mutex::new(latest.status),
            topology: watch::Sender::default(),
            ring: Mutex::new(ring),
            last_session: AtomicU64::new(0),
            metrics: Metrics::default(),
        };
        (Self { shared: Arc::new(shared) }, inbox)
    }

    /// Sends an input to the core, and waits while the queue is full.
    pub(crate) async fn send(&self, input: Input) -> Result<(), Stopped> {
        self.send_message(CoreMessage::Input(input)).await
    }

    /// Executes a request on this server, without forwarding it to the leader.
    pub(crate) async fn call(
        &self,
        request: Box<Request>,
        sent_after: Option<Revision>,
    ) -> Result<CoreResponse, Stopped> {
        let began_at = Instant::now();
        let bytes = codec::encode(&request.command).len();
        // Boxed, because it is rare: otherwise the future of every call would have the size for it.
        let room = if bytes > SMALL_COMMAND_BYTES_MAX { Some(Box::pin(self.room_for(bytes)).await?) } else { None };
        let (reply, answer) = oneshot::channel();
        self.reserve(Queue::Clients).await?.send(CoreMessage::Call { request, sent_after, reply });
        let answer = match room {
            None => answer.await,
            // The core has the command until it responds, also if the caller stops waiting.
            Some(room) => tokio::spawn(answer.inspect(|_| drop(room))).await.map_err(|_| Stopped)?,
        };
        let answer = answer.map_err(|_| Stopped)?;
        self.record_result(&answer, began_at.elapsed());
        Ok(answer)
    }

    /// Waits until the core has room for a large command. The largest ones have it for themselves.
    async fn room_for(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Stopped> {
        let bytes = u32::try_from(bytes.min(COMMANDS_BYTES_MAX)).unwrap_or(u32::MAX);
        Arc::clone(&self.shared.command_room).acquire_many_owned(bytes).await.map_err(|_| Stopped)
    }

    /// Executes many requests in order on this server, without forwarding them. Each has its own answer.
    pub(crate) async fn calls(&self, requests: Vec<Request>) -> Result<Vec<CoreResponse>, Stopped> {
        let began_at = Instant::now();
        let (reply, answers) = oneshot::channel();
        self.send_message(CoreMessage::Calls { requests, reply }).await?;
        let answers = answers.await.map_err(|_| Stopped)?;
        let took = began_at.elapsed();
        for answer in &answers {
            self.record_result(answer, took);
        }
        Ok(answers)
    }

    fn record_result(&self, answer: &CoreResponse, took: Duration) {
        match answer {
            CoreResponse::Done(_) => self.metrics().note_commit(took),
            CoreResponse::Failed(CallError::Rejected(_)) => self.metrics().note_refusal(),
            CoreResponse::Failed(_) | CoreResponse::State(_) | CoreResponse::NotLeader { .. } => {}
        }
    }

    /// Asks this server to transfer its leadership.
    pub(crate) async fn transfer(&self, to: Option<u64>) -> Result<CoreResponse, Stopped> {
        let (reply, answer) = oneshot::channel();
        self.send_message(CoreMessage::Transfer { to, reply }).await?;
        answer.await.map_err(|_| Stopped)
    }

    pub(crate) fn metrics(&self) -> &Metrics {
        &self.shared.metrics
    }

    /// Reads the state once from this server, without forwarding the read.
    pub(crate) async fn read(&self, stale: bool) -> Result<CoreResponse, Stopped> {
        let (reply, answer) = oneshot::channel();
        self.reserve(Queue::Clients).await?.send(CoreMessage::Read { stale, reply });
        answer.await.map_err(|_| Stopped)
    }

    /// Opens an agent's session.
    pub(crate) async fn open_session(
        &self,
        caller: AgentCaller,
        frames: mpsc::Sender<ToAgent>,
    ) -> Result<u64, Stopped> {
        let session = self.shared.last_session.fetch_add(1, Ordering::Relaxed) + 1;
        self.send_message(CoreMessage::AgentOpened { session, caller, frames }).await?;
        Ok(session)
    }

    /// Waits until the state of this server has reached a revision.
    pub(crate) async fn state_at(&self, revision: Revision) -> Result<Arc<State>, Stopped> {
        // On the server that made the change, the state is published before the answer is sent.
        let published = self.state();
        if revision <= published.revision {
            return Ok(published);
        }
        let mut states = self.states();
        let reached = states.wait_for(|state| revision <= state.revision).await.map_err(|_| Stopped)?;
        Ok(Arc::clone(&reached))
    }

    /// The newest published state.
    pub(crate) fn state(&self) -> Arc<State> {
        Arc::clone(&self.shared.state.borrow())
    }

    /// The newest published status.
    pub(crate) fn status(&self) -> Arc<Status> {
        Arc::clone(&self.shared.status.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Notifies of every change of the state.
    pub(crate) fn states(&self) -> watch::Receiver<Arc<State>> {
        self.shared.state.subscribe()
    }

    /// Notifies of a new leader, and of changed servers or addresses.
    pub(crate) fn topology(&self) -> watch::Receiver<Topology> {
        self.shared.topology.subscribe()
    }

    /// The newest published tokens and authorities.
    pub(crate) fn access(&self) -> Arc<Access> {
        Arc::clone(&self.shared.access.borrow())
    }

    /// Notifies of changes of the tokens and authorities.
    pub(crate) fn access_changes(&self) -> watch::Receiver<Arc<Access>> {
        self.shared.access.subscribe()
    }

    /// Publishes a state.
    pub(crate) fn publish_state(&self, state: Arc<State>) {
        // Before the state: a caller that has seen a token revoked there finds it refused.
        self.shared.access.send_if_modified(|access| {
            let has_changed = !Arc::ptr_eq(access, &state.access);
            if has_changed {
                *access = Arc::clone(&state.access);
            }
            has_changed
        });
        self.shared.state.send_replace(state);
    }

    pub(crate) fn publish_status(&self, status: Arc<Status>) {
        let leader = status.leader;
        *self.shared.status.lock().unwrap_or_else(PoisonError::into_inner) = status;
        self.shared.topology.send_if_modified(|topology| std::mem::replace(&mut topology.leader, leader) != leader);
    }

    pub(crate) fn publish_servers(&self, servers: BTreeMap<u64, String>) {
        self.shared.topology.send_modify(|topology| topology.servers = servers);
    }

    /// The latest batches. Lock it only for a short read.
    pub(crate) fn ring(&self) -> MutexGuard<'_, Ring> {
        self.shared.ring.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The latest changes of objects. They are added before the state that has them is published.
    pub(crate) fn changes(&self) -> &SharedChanges {
        &self.shared.changes
    }

    pub(crate) async fn send_message(&self, message: CoreMessage) -> Result<(), Stopped> {
        self.reserve(queue_of(&message)).await?.send(message);
        Ok(())
    }

    /// Waits for room for one message. Callers build the message afterwards, so that it takes no memory in their task
    /// while they wait.
    async fn reserve(&self, queue: Queue) -> Result<mpsc::Permit<'_, CoreMessage>, Stopped> {
        self.shared.messages.of(queue).reserve().await.map_err(|_| Stopped)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::Command;

    #[tokio::test]
    async fn large_commands_wait_until_the_core_has_responded_to_others_and_small_ones_pass() {
        let (core, mut inbox) = Core::new(Latest::default(), Vec::new());
        let mut reaches_core = |bytes: usize| {
            let request = control_core::testing::request(Command::FormCluster { cluster: "a".repeat(bytes).into() });
            // The caller stops waiting at once.
            assert!(core.call(Box::new(request), None).now_or_never().is_none());
            inbox.try_recv(Queue::Clients)
        };
        let first = reaches_core(COMMANDS_BYTES_MAX).unwrap();
        assert!(reaches_core(SMALL_COMMAND_BYTES_MAX).is_none());
        assert!(reaches_core(100).is_some());
        drop(first);
        drop(core.room_for(COMMANDS_BYTES_MAX).await);
        assert!(reaches_core(SMALL_COMMAND_BYTES_MAX).is_some());
    }
}
