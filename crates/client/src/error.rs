//! The error of a call. Its text names the fact; the caller can add an instruction.

use std::path::PathBuf;

use messages::reason;
use tonic::{Code, Status};

use crate::resource::Resource;

/// Why a call failed.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The directory holds no local cluster.
    #[error("no cluster found in {}", .0.display())]
    NoCluster(PathBuf),
    /// No cluster was found but that of another user, who could direct commands with its description.
    #[error("no cluster found: the one in {} belongs to user {owner}, and was skipped", directory.display())]
    OtherUsersCluster {
        /// Its data directory.
        directory: PathBuf,
        /// The other user.
        owner: u32,
    },
    /// The description of a local cluster cannot be read.
    #[error("{0}")]
    Description(String),
    /// A server's address has the wrong form.
    #[error("invalid address {0:?}: expected HOST:PORT")]
    Address(String),
    /// There is no usable token where one is named.
    #[error("{0}")]
    Token(String),
    /// No server runs but those that this client refuses, before it sends anything.
    #[error("{0}")]
    Distrusted(String),
    /// Every server refused the connection: none runs.
    #[error("no server of the cluster is running")]
    NotRunning,
    /// One server did not answer a call that must not be repeated.
    #[error("{0} does not answer")]
    Silent(String),
    /// A server refused the call, or the last server that was tried did not answer it.
    #[error("{}", text(.0))]
    Status(Status),
    /// A change was not carried out, because no server could reach a leader.
    #[error("nothing was changed: {}", text(.0))]
    NotDone(Status),
    /// No server said whether a change was carried out. Sent again with the same id, it is carried out once, while the cluster
    /// remembers that id. With the reason `RequestExpired` or `OutcomeForgotten`, it does not.
    #[error("the outcome is unknown: {}; the request id is {request_id}", text(status))]
    OutcomeUnknown {
        /// The id to repeat the change with.
        request_id: String,
        /// The error of the last server.
        status: Status,
    },
    /// There is no object of this name.
    #[error("{} {name:?} not found", resource.word())]
    NotFound {
        /// The kind that was asked for.
        resource: Resource,
        /// The name that was asked for.
        name: String,
    },
    /// Objects of this kind are made by the cluster alone.
    #[error("a {0} cannot be applied: the cluster creates it")]
    NotApplicable(&'static str),
    /// Objects of this kind are removed by the cluster alone.
    #[error("a {} cannot be deleted", .0.word())]
    NotDeletable(Resource),
    /// A client of [the past](crate::Client::at) was asked for a change or a watch.
    #[error("the past can be neither changed nor watched")]
    Past,
    /// Events are listed, and not asked for by name.
    #[error("an event cannot be requested by name")]
    EventName,
    /// A server's reply lacks the object.
    #[error("the reply of the server contains no object")]
    NoObject,
    /// The cluster serves no kind of this name.
    #[error("the cluster does not serve the kind {0:?}")]
    NotServed(String),
    /// A server's reply has an object that is not JSON.
    #[error("the reply of the server contains invalid JSON: {0}")]
    Json(String),
    /// A rollout waits for something that the cluster cannot bring about itself.
    #[error("the rollout is stuck: {}", .0.sentence)]
    Stuck(Box<messages::v1::RolloutObstacle>),
    /// The time for a rollout is over. The text says how far it is.
    #[error("the rollout is not done in time: {0}")]
    RolloutLate(String),
    /// There are no random numbers to draw a request id from.
    #[error("cannot create a request id: {0}")]
    Random(String),
}

impl Error {
    /// Whether the server knows no such object.
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        match self {
            Self::NotFound { .. } => true,
            Self::Status(status) => status.code() == Code::NotFound && reason::of(status) == reason::NOT_FOUND,
            _ => false,
        }
    }

    /// Whether another client has changed the object meanwhile. Read it again, and repeat the change.
    #[must_use]
    pub fn is_conflict(&self) -> bool {
        [reason::REVISION_MOVED, reason::REPLICAS_MOVED, reason::UID_MOVED].contains(&self.reason())
    }

    /// Whether no server could answer now. The same call may succeed later.
    #[must_use]
    pub fn is_unavailable(&self) -> bool {
        match self {
            Self::Status(status) | Self::NotDone(status) | Self::OutcomeUnknown { status, .. } => {
                crate::connection::is_worth_another_try(status) && reason::of(status) != reason::OTHER_CLUSTER
            }
            _ => matches!(self, Self::NotRunning | Self::Silent(_)),
        }
    }

    /// The word of [`reason`] that a server gave; empty if none did.
    #[must_use]
    pub fn reason(&self) -> &str {
        match self {
            Self::Status(status) | Self::NotDone(status) | Self::OutcomeUnknown { status, .. } => reason::of(status),
            Self::NotFound { .. } => reason::NOT_FOUND,
            _ => "",
        }
    }
}

impl From<Status> for Error {
    fn from(status: Status) -> Self {
        Self::Status(status)
    }
}

/// The message of the server, or the meaning of its code.
fn text(status: &Status) -> &str {
    if status.message().is_empty() { status.code().description() } else { status.message() }
}
