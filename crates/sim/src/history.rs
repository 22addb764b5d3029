//! The facts of a history, as an observer outside of the cluster sees them in their true order. They are the same for a
//! simulated cluster and a real one.

use domain::change::Seen;
use domain::command::Request;
use domain::id::{BootId, Fence, Incarnation, Key, Name, NodeName, Revision, Uid, VolumeName};
use domain::record::{Record, Store, Value};
use domain::{Batch, EventLevel, State};
use std::sync::Arc;

/// One thing that happened. Facts come in the order of `at_ms`, which is the world's true time: no process knows it.
#[derive(Clone, Debug)]
pub struct Fact {
    /// When, in true time.
    pub at_ms: u64,
    /// The event.
    pub what: What,
}

/// The objects that an informer asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Selection {
    /// All of a store.
    All(Store),
    /// The pods that are ready.
    ReadyPods,
}

impl Selection {
    pub(crate) const fn store(self) -> Store {
        match self {
            Self::All(store) => store,
            Self::ReadyPods => Store::Pods,
        }
    }

    pub(crate) fn selects(self, record: &Record) -> bool {
        self != Self::ReadyPods || matches!(&record.value, Value::Pod(pod) if pod.is_ready())
    }
}

/// An event that can be observed.
#[derive(Clone, Debug)]
pub enum What {
    /// A program was installed on the machine of a server. The server runs it from its next start on.
    Installed {
        /// The server's number.
        server: u64,
        /// The highest event level that the program knows.
        event_level: EventLevel,
    },
    /// A server started with the data that its disk still had.
    ServerStarted {
        /// Its number.
        server: u64,
        /// Its state before it hears of anything.
        state: Arc<State>,
    },
    /// A server ended, or was killed.
    ServerStopped {
        /// Its number.
        server: u64,
    },
    /// A server applied a batch: for the first time, or again after it was restarted.
    Applied {
        /// Its number.
        server: u64,
        /// The batch.
        batch: Arc<Batch>,
        /// The revision after it.
        revision: Revision,
    },
    /// A server replaced its state by the leader's snapshot.
    Restored {
        /// Its number.
        server: u64,
        /// The state.
        state: Arc<State>,
    },
    /// All servers have ended, and the next ones go on from older data: the log after it is lost.
    WentBack {
        /// The state with which the log begins anew.
        state: Arc<State>,
    },
    /// A server shows this state to all readers.
    Shown {
        /// Its number.
        server: u64,
        /// The state.
        state: Arc<State>,
    },
    /// A server took the lead, as far as it knows.
    Led {
        /// Its number.
        server: u64,
        /// Its term.
        term: u64,
    },
    /// A program sent a server a message in the name of another node or server than its own.
    Impersonated {
        /// The server's number.
        server: u64,
        /// The token of the program: `node/n1`, `server/s1`.
        caller: Name,
        /// The message.
        message: Name,
        /// What others notice of it: messages, writes, and changes of the server's status. Not the refusal.
        effects: Vec<String>,
    },
    /// A server has checked the token of a person.
    TokenChecked {
        /// The server's number.
        server: u64,
        /// The key of the token.
        token: Name,
        /// Its number.
        number: Revision,
        /// When the call arrived.
        asked_at_ms: u64,
        /// Whether the caller was let in.
        counts: bool,
    },
    /// A server has checked the tokens of an agent.
    AgentChecked {
        /// The server's number.
        server: u64,
        /// The agent's node.
        node: NodeName,
        /// Whether the agent was let in.
        counts: bool,
    },
    /// A server told an agent that its report is committed.
    ReportAccepted {
        /// The server's number.
        server: u64,
        /// The agent's node.
        node: NodeName,
        /// The start of the node that the agent had sent the report for.
        incarnation: Incarnation,
    },

    /// A machine started.
    NodeBooted {
        /// The node.
        node: NodeName,
        /// Which start this is.
        boot: BootId,
    },
    /// A machine went down: every process on it is dead.
    NodeDied {
        /// The node.
        node: NodeName,
    },
    /// An agent started, on a machine that is up.
    AgentStarted {
        /// Its node.
        node: NodeName,
    },
    /// An agent died; its pods live on.
    AgentDied {
        /// Its node.
        node: NodeName,
    },
    /// An agent received the pods of its node. It must stop all others.
    Assigned {
        /// The node.
        node: NodeName,
        /// The pods.
        pods: Vec<Uid>,
    },
    /// A node attached a volume for a pod.
    Attached {
        /// The node.
        node: NodeName,
        /// The pod that it is for.
        pod: Key,
        /// Which one of that name.
        uid: Uid,
        /// The volume.
        volume: VolumeName,
        /// Under which fence.
        fence: Fence,
    },
    /// Nothing of a pod is left on a node: neither a process nor a mount.
    Cleaned {
        /// The node.
        node: NodeName,
        /// Which pod.
        uid: Uid,
    },
    /// A process of a pod began.
    ProcessStarted {
        /// Where.
        node: NodeName,
        /// The pod's name.
        pod: Key,
        /// Which one of that name.
        uid: Uid,
        /// Its container.
        container: Name,
    },
    /// A process of a pod ended.
    ProcessEnded {
        /// Where.
        node: NodeName,
        /// Which pod.
        uid: Uid,
        /// Its container.
        container: Name,
        /// Whether it was asked to (a stop), or ended by itself.
        was_stopped: bool,
    },
    /// A process of a pod was killed, either at once or after its grace. Its end follows as a fact of its own. There is
    /// no such fact for processes that end with their machine.
    Killed {
        /// Where.
        node: NodeName,
        /// Which pod.
        uid: Uid,
        /// Its container.
        container: Name,
    },
    /// A stop of a process began, with so much time until it is killed.
    StopBegan {
        /// Where.
        node: NodeName,
        /// Which pod.
        uid: Uid,
        /// Its container.
        container: Name,
        /// The time.
        grace_ms: u64,
    },
    /// A pod wrote the next line to a volume. The line has its UID, and the last line that it has read there.
    Wrote {
        /// Where.
        node: NodeName,
        /// Which pod.
        uid: Uid,
        /// The volume.
        volume: VolumeName,
        /// How many lines the volume has now; the first is 1.
        line: u64,
    },
    /// Storage that knows its clients took data from one, at once or from its cache.
    Stored {
        /// The volume.
        volume: VolumeName,
        /// The address of the client.
        client: Name,
    },
    /// A mount of a pod has died, so its containers are to be killed.
    MountDied {
        /// Where.
        node: NodeName,
        /// Which pod.
        uid: Uid,
    },
    /// A pod that began looked at its volume.
    Found {
        /// Where.
        node: NodeName,
        /// Which pod.
        uid: Uid,
        /// The volume.
        volume: VolumeName,
        /// How many lines it has.
        lines: u64,
    },
    /// A volume's storage was removed.
    StorageRemoved {
        /// The volume.
        volume: VolumeName,
    },

    /// A client asked for something.
    Asked {
        /// The client.
        client: u64,
        /// Counts its operations; a retry is the same operation.
        operation: u64,
        /// The request.
        question: Question,
    },
    /// A client got its answer, or gave up.
    Answered {
        /// The client.
        client: u64,
        /// Which operation.
        operation: u64,
        /// The answer.
        answer: Response,
    },
    /// An informer has the last page of a list.
    ObjectsListed {
        /// The informer.
        selection: Selection,
        /// The revision of the list.
        revision: Revision,
        /// The objects of all pages.
        objects: Vec<Record>,
    },
    /// An informer got a change.
    ObjectChanged {
        /// The informer.
        selection: Selection,
        /// The revision of the change.
        revision: Revision,
        /// Its sort.
        seen: Seen,
        /// The object.
        object: Record,
    },
    /// An informer was told that it has all changes up to a revision.
    ObjectsBookmarked {
        /// The informer.
        selection: Selection,
        /// The revision.
        revision: Revision,
    },
    /// A watcher began to watch: the first time, or anew after its server was lost.
    WatchBegan {
        /// The watcher.
        watcher: u64,
        /// It wants everything after this revision.
        after: Revision,
    },
    /// A watcher got a batch.
    Watched {
        /// The watcher.
        watcher: u64,
        /// The batch.
        batch: Arc<Batch>,
        /// The revision after it.
        revision: Revision,
    },
    /// A watcher was told that nothing more happened up to a revision.
    Bookmarked {
        /// The watcher.
        watcher: u64,
        /// The revision.
        revision: Revision,
    },
    /// A watcher watches no more.
    WatchEnded {
        /// The watcher.
        watcher: u64,
    },
    /// A watcher was told that its place is not known any more.
    WatchCompacted {
        /// The watcher.
        watcher: u64,
        /// The oldest place that is known.
        floor: Revision,
    },

    /// A node's machine is to go down in good order.
    ShutDown {
        /// Which.
        node: NodeName,
        /// How long its pods may take to end.
        grace_ms: u64,
    },
    /// A node can no longer talk to any server, in at least one direction.
    CutOff {
        /// The node.
        node: NodeName,
    },
    /// It can again, in both.
    Reconnected {
        /// The node.
        node: NodeName,
    },
    /// It has changed whether the control plane can hear a node.
    Reaches {
        /// The node.
        node: NodeName,
        /// The truth from now on.
        reach: Reach,
    },
    /// A disk lost everything that was on it.
    DiskLost {
        /// Whose: `s1`, `n2`.
        owner: Name,
    },
    /// From now on nothing is broken any more: everything must come to rest within the bound.
    Calm,
    /// The bound after [`What::Calm`] is over.
    Rest,
}

/// A request of a client.
#[derive(Clone, Debug)]
pub enum Question {
    /// A change, with its request id.
    Change(Arc<Request>),
    /// The state.
    Read {
        /// Whether an old one will do.
        stale: bool,
    },
}

/// A response to a client.
#[derive(Clone, Debug)]
pub enum Response {
    /// The change is made, or was not needed.
    Done {
        /// The revision that it led to, or as of which there was nothing to do.
        revision: Revision,
        /// Whether this request changed something.
        changed: bool,
    },
    /// It is refused, for a reason that is the state's.
    Rejected {
        /// The reason.
        rejection: domain::Rejection,
    },
    /// The state.
    State(Arc<State>),
    /// It gave up: the change may have been made, or may be made yet.
    Unknown,
}

/// Whether the control plane can hear a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Reach {
    /// Its registered agent runs, and has good links to these servers of a working majority.
    Servers(Vec<u64>),
    /// It can send nothing, while the leader of this term has a working majority.
    Silent {
        /// The term.
        term: u64,
    },
    /// Neither is certain.
    #[default]
    Uncertain,
}
