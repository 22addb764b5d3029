//! The closed list of the reasons of errors, each with its code. An answer carries one for programs, beside the sentence for
//! people. Reasons are only added; `docs/reference/events-and-errors.md` has the same list.

/// The metadata of an answer that names its reason in one word.
pub const METADATA: &str = "holdfast-reason";

macro_rules! reasons {
    ($($code:ident { $($(#[$doc:meta])* $name:ident = $word:literal,)* })*) => {
        $($($(#[$doc])* pub const $name: &str = $word;)*)*

        /// All reasons, with their codes.
        #[cfg(feature = "grpc")]
        pub const ALL: &[(&str, tonic::Code)] = &[$($(($name, tonic::Code::$code),)*)*];
    };
}

reasons! {
    Unavailable {
        /// The server is not the leader, so nothing was done.
        NOT_LEADER = "NotLeader",
        /// The server knows no leader, so nothing was done.
        NO_LEADER = "NoLeader",
        /// No majority confirms the leader, so nothing was read.
        NO_QUORUM = "NoQuorum",
        /// It is not known whether the change was carried out.
        OUTCOME_UNKNOWN = "OutcomeUnknown",
        /// The server is stopping.
        STOPPING = "Stopping",
        /// The node is unreachable. Another server cannot reach it either.
        NODE_UNREACHABLE = "NodeUnreachable",
        /// There is no connection to the node now.
        NO_LINE = "NoLine",
        /// The connection to the node broke.
        TUNNEL_BROKE = "TunnelBroke",
        /// Other changes of the object came first until the deadline, so nothing was done.
        CONTENDED = "Contended",
    }
    DeadlineExceeded {
        /// The change is committed, and this server has not applied it in time.
        BEHIND = "Behind",
        /// The time of the call is over.
        DEADLINE_EXCEEDED = "DeadlineExceeded",
    }
    ResourceExhausted {
        /// Too many calls wait.
        OVERLOADED = "Overloaded",
        /// Too many recent calls had a request id, and no revision from before their first attempt.
        TOO_MANY_REQUEST_IDS = "TooManyRequestIds",
        /// The server takes no more watches.
        TOO_MANY_WATCHES = "TooManyWatches",
        /// A server or a node takes no more streams to containers.
        TOO_MANY_TUNNELS = "TooManyTunnels",
        /// The caller reads too slowly.
        READER_TOO_SLOW = "ReaderTooSlow",
        /// A message is larger than it may be.
        REQUEST_TOO_LARGE = "RequestTooLarge",
        /// A disruption budget forbids the eviction now.
        BUDGET_EXHAUSTED = "BudgetExhausted",
        /// The objects of the cluster have reached their quota, and the change would enlarge them.
        QUOTA_EXCEEDED = "QuotaExceeded",
    }
    Aborted {
        /// The object was changed after the expected revision.
        REVISION_MOVED = "RevisionMoved",
        /// The set has other replicas than expected.
        REPLICAS_MOVED = "ReplicasMoved",
        /// Another pod has the name by now.
        UID_MOVED = "UidMoved",
        /// The request id belongs to another change.
        REQUEST_ID_REUSED = "RequestIdReused",
        /// The connection to a port of a pod broke.
        CONNECTION_BROKE = "ConnectionBroke",
    }
    InvalidArgument {
        /// A field breaks a rule.
        INVALID = "Invalid",
    }
    NotFound {
        /// An object is not there.
        NOT_FOUND = "NotFound",
        /// The set has no such revision.
        REVISION_UNKNOWN = "RevisionUnknown",
    }
    AlreadyExists {
        /// The name is taken.
        ALREADY_EXISTS = "AlreadyExists",
    }
    OutOfRange {
        /// The events after a revision are not kept.
        COMPACTED = "Compacted",
        /// The cluster has not reached a revision.
        REVISION_AHEAD = "RevisionAhead",
    }
    FailedPrecondition {
        /// This attempt was not executed, because the cluster would not remember whether another one was.
        REQUEST_EXPIRED = "RequestExpired",
        /// The field cannot be changed.
        IMMUTABLE = "Immutable",
        /// The node of the pod is unreachable.
        POD_IS_HELD = "PodIsHeld",
        /// The heartbeats of the node arrive.
        NODE_IS_ALIVE = "NodeIsAlive",
        /// The node still counts as reachable: its restart can be confirmed a moment later.
        NODE_IS_REACHABLE = "NodeIsReachable",
        /// The rollout is paused.
        ROLLOUT_IS_PAUSED = "RolloutIsPaused",
        /// The set has no previous revision.
        NOTHING_TO_UNDO = "NothingToUndo",
        /// Several disruption budgets cover the pod.
        BUDGETS_OVERLAP = "BudgetsOverlap",
        /// Two sets would have claims of one name.
        CLAIMS_COLLIDE = "ClaimsCollide",
        /// The namespace is being deleted, and takes no new object.
        NAMESPACE_ENDING = "NamespaceEnding",
        /// An admission webhook has denied the change, or its call has failed. Or the namespace does not admit a new pod or claim.
        NOT_ADMITTED = "NotAdmitted",
        /// A server runs an older version.
        SERVERS_OUTDATED = "ServersOutdated",
        /// The previous change of the servers is not finished.
        SERVERS_CHANGING = "ServersChanging",
        /// The cluster has no other server.
        SERVER_IS_LAST = "ServerIsLast",
        /// The remaining servers would have no majority.
        WOULD_LOSE_QUORUM = "WouldLoseQuorum",
        /// The other server has not become the leader.
        NOT_TAKEN_OVER = "NotTakenOver",
        /// Servers, agents or all administrators would be refused after the change.
        WOULD_LOCK_OUT = "WouldLockOut",
        /// The authority is being replaced.
        ROTATING = "Rotating",
        /// The authority is not being replaced.
        NOT_ROTATING = "NotRotating",
        /// The cluster has no authority yet.
        NO_AUTHORITY = "NoAuthority",
        /// A container has not run, so there is nothing of it.
        NOT_STARTED = "NotStarted",
        /// A container has ended, or not started again yet.
        NOT_RUNNING = "NotRunning",
        /// The volume is on no node.
        NOT_ATTACHED = "NotAttached",
        /// The container has no earlier log.
        NO_PREVIOUS = "NoPrevious",
        /// The position in a log is of another pod.
        OTHER_POD = "OtherPod",
        /// The node cannot measure the volume.
        NOT_MEASURED = "NotMeasured",
        /// Nothing listens at the port.
        PORT_REFUSED = "PortRefused",
        /// The agent names another former boot than the cluster knows.
        FOLLOWS_OTHER_BOOT = "FollowsOtherBoot",
        /// The agent has to answer the roll call.
        ROLL_CALL_UNANSWERED = "RollCallUnanswered",
        /// The agent has to register again.
        INCARNATION_SUPERSEDED = "IncarnationSuperseded",
        /// Another machine has the name of the node.
        NAME_BELONGS_TO_OTHER_MACHINE = "NameBelongsToOtherMachine",
        /// Another agent has the name of the node.
        NAME_IS_IN_USE = "NameIsInUse",
    }
    Unauthenticated {
        /// The caller is another user of this machine than the owner of the cluster, and has no token.
        NOT_OWNER = "NotOwner",
        /// The caller has no token, and this server wants one.
        NO_TOKEN = "NoToken",
        /// The caller sent something else than a token, or a damaged one.
        BAD_TOKEN = "BadToken",
        /// The token is of another cluster, or of an authority that does not count any more.
        OTHER_AUTHORITY = "OtherAuthority",
        /// The call came unencrypted from another machine.
        PLAIN_TEXT = "PlainText",
        /// The token was revoked or replaced.
        REVOKED = "Revoked",
        /// The time of the token is over.
        EXPIRED = "Expired",
        /// The token works once, and was used.
        USED = "Used",
    }
    PermissionDenied {
        /// The role of the caller does not allow the call.
        ROLE = "Role",
        /// The token cannot be used for this.
        TOKEN_REFUSED = "TokenRefused",
        /// The caller speaks for another node or server than its own.
        OTHER_NAME = "OtherName",
        /// The call was meant for another cluster.
        OTHER_CLUSTER = "OtherCluster",
        /// The caller is a server that was removed from the cluster.
        REMOVED = "Removed",
    }
    Internal {
        /// The change may have been executed, and a retry could execute it again. Clients do not retry this code.
        OUTCOME_FORGOTTEN = "OutcomeForgotten",
        /// The server has failed, or cannot decode the request.
        INTERNAL = "Internal",
        /// The node could not start the command.
        EXEC_FAILED = "ExecFailed",
        /// The node could not attach to the container.
        ATTACH_FAILED = "AttachFailed",
        /// The node could not read the log.
        LOG_UNREADABLE = "LogUnreadable",
    }
    Unimplemented {
        /// The server has no such call.
        UNKNOWN_CALL = "UnknownCall",
        /// The request is compressed.
        UNKNOWN_ENCODING = "UnknownEncoding",
        /// The agent has no containers.
        SIMULATED = "Simulated",
        /// The agent is of an older version.
        UNKNOWN_TUNNEL = "UnknownTunnel",
    }
}

/// The code that goes with a reason.
///
/// # Panics
/// If the reason is none of this module.
#[cfg(feature = "grpc")]
#[must_use]
pub fn code(reason: &str) -> tonic::Code {
    ALL.iter().find(|(word, _)| *word == reason).expect("invariant: reasons are constants of this module").1
}

/// The reason that an answer carries, or nothing.
#[cfg(feature = "grpc")]
#[must_use]
pub fn of(status: &tonic::Status) -> &str {
    status.metadata().get(METADATA).and_then(|value| value.to_str().ok()).unwrap_or_default()
}
