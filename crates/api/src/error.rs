//! The error of a request, independent of the protocol that carries it.

#[cfg(feature = "grpc")]
mod grpc;

use crate::convert::FieldError;
use crate::reason;
use domain::Rejection;
use std::borrow::Cow;

/// The maximum size of a message, which may quote the input. gRPC clients refuse a response whose headers are larger than 8
/// KiB in all, and the message is in them twice.
const MESSAGE_BYTES_MAX: usize = 2_048;
const DETAIL_BYTES_MAX: usize = 256;
/// The detail that has the number of the leader.
pub const LEADER: &str = "holdfast-leader";

/// Why a request failed: a reason and details for programs, and a message for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    reason: Cow<'static, str>,
    message: String,
    details: Vec<(String, String)>,
    /// The gRPC code of an error that another process sent. Its version may have reasons that this one lacks.
    remote_code: Option<i32>,
}

impl ApiError {
    /// An error with one of the constants of [`reason`].
    #[must_use]
    pub fn new(reason: &'static str, message: impl Into<String>) -> Self {
        let message = shortened(message.into(), MESSAGE_BYTES_MAX);
        Self { reason: reason.into(), message, details: Vec::new(), remote_code: None }
    }

    /// An error that an agent or another server sent, with its gRPC code.
    #[must_use]
    pub fn remote(code: i32, reason: &str, message: &str) -> Self {
        let message = shortened(message.to_owned(), MESSAGE_BYTES_MAX);
        Self { reason: reason.to_owned().into(), message, details: Vec::new(), remote_code: Some(code) }
    }

    /// Adds a detail.
    #[must_use]
    pub fn with_detail(mut self, name: &str, value: impl ToString) -> Self {
        self.details.push((name.to_owned(), shortened(value.to_string(), DETAIL_BYTES_MAX)));
        self
    }

    /// The reason in one word.
    #[must_use]
    pub fn reason(&self) -> &str {
        &self.reason
    }

    /// The sentence for people.
    #[must_use]
    pub fn message(&self) -> &str {
        &self.message
    }

    /// The names and values of the details.
    #[must_use]
    pub fn details(&self) -> &[(String, String)] {
        &self.details
    }

    /// A field of the request breaks a rule. Its path is spelled as in JSON, like those of objects.
    #[must_use]
    pub fn invalid(path: &str, rule: &str) -> Self {
        Self::new(reason::INVALID, format!("{path}: {rule}")).with_detail("field", path)
    }

    /// The object does not exist.
    #[must_use]
    pub fn not_found(kind: &str, name: &str) -> Self {
        Self::new(reason::NOT_FOUND, format!("{kind} \"{name}\" not found")).with_detail("kind", kind)
    }

    /// The server has failed.
    #[must_use]
    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(reason::INTERNAL, message)
    }

    /// The server is stopping.
    #[must_use]
    pub fn stopping() -> Self {
        Self::new(reason::STOPPING, "this server is stopping")
    }

    /// The server knows no leader.
    #[must_use]
    pub fn no_leader() -> Self {
        let message =
            "this server knows no leader: a majority of the servers is down, or this server is disconnected from them";
        Self::new(reason::NO_LEADER, message)
    }

    /// The request was not executed, and the leader can execute it.
    #[must_use]
    pub fn not_leader(leader: Option<u64>) -> Self {
        let Some(id) = leader else { return Self::no_leader() };
        Self::new(reason::NOT_LEADER, format!("this server is not the leader: server {id} is")).with_detail(LEADER, id)
    }
}

impl From<FieldError> for ApiError {
    fn from(error: FieldError) -> Self {
        Self::invalid(&error.path, &error.rule)
    }
}

impl From<Rejection> for ApiError {
    fn from(rejection: Rejection) -> Self {
        let error = Self::new(reason_of(&rejection), rejection.to_string());
        match rejection {
            Rejection::Immutable { field, .. } | Rejection::Invalid { field, .. } => error.with_detail("field", field),
            Rejection::RequestIdReused { revision, .. } => error.with_detail("revision", revision),
            Rejection::RevisionMoved { actual, .. } | Rejection::RevisionAhead { actual, .. } => {
                error.with_detail("revision", actual)
            }
            Rejection::UidMoved { actual, .. } => error.with_detail("uid", actual),
            Rejection::ReplicasMoved { actual, .. } => error.with_detail("replicas", actual),
            Rejection::PodIsHeld { node, .. } => error.with_detail("node", node),
            _ => error,
        }
    }
}

const fn reason_of(rejection: &Rejection) -> &'static str {
    match rejection {
        Rejection::RevisionAhead { .. } => reason::REVISION_AHEAD,
        Rejection::RequestIdReused { .. } => reason::REQUEST_ID_REUSED,
        Rejection::TooManyRequestIds { .. } => reason::TOO_MANY_REQUEST_IDS,
        Rejection::NotFound { .. } => reason::NOT_FOUND,
        Rejection::AlreadyExists { .. } => reason::ALREADY_EXISTS,
        Rejection::Immutable { .. } => reason::IMMUTABLE,
        Rejection::RevisionMoved { .. } => reason::REVISION_MOVED,
        Rejection::UidMoved { .. } => reason::UID_MOVED,
        Rejection::ReplicasMoved { .. } => reason::REPLICAS_MOVED,
        Rejection::NodeIsAlive { .. } => reason::NODE_IS_ALIVE,
        Rejection::NodeIsReachable { .. } => reason::NODE_IS_REACHABLE,
        Rejection::IncarnationSuperseded { .. } => reason::INCARNATION_SUPERSEDED,
        Rejection::NameBelongsToOtherMachine { .. } => reason::NAME_BELONGS_TO_OTHER_MACHINE,
        Rejection::NameIsInUse { .. } => reason::NAME_IS_IN_USE,
        Rejection::FollowsOtherBoot { .. } | Rejection::OtherBootEnded { .. } => reason::FOLLOWS_OTHER_BOOT,
        Rejection::RollCallUnanswered { .. } => reason::ROLL_CALL_UNANSWERED,
        Rejection::RevisionUnknown { .. } => reason::REVISION_UNKNOWN,
        Rejection::NothingToUndo { .. } => reason::NOTHING_TO_UNDO,
        Rejection::RolloutIsPaused { .. } => reason::ROLLOUT_IS_PAUSED,
        Rejection::BudgetExhausted { .. } | Rejection::BudgetHasNoBound { .. } => reason::BUDGET_EXHAUSTED,
        Rejection::BudgetsOverlap { .. } => reason::BUDGETS_OVERLAP,
        Rejection::PodIsHeld { .. } => reason::POD_IS_HELD,
        Rejection::ClaimsCollide { .. } => reason::CLAIMS_COLLIDE,
        Rejection::ServersChanging => reason::SERVERS_CHANGING,
        Rejection::ServerIsLast { .. } => reason::SERVER_IS_LAST,
        Rejection::WouldLoseQuorum { .. } => reason::WOULD_LOSE_QUORUM,
        Rejection::AdministratorIsLast { .. } | Rejection::ServerIsNeeded { .. } => reason::WOULD_LOCK_OUT,
        Rejection::TokenRefused { .. } => reason::TOKEN_REFUSED,
        Rejection::ServersOutdated { .. } => reason::SERVERS_OUTDATED,
        Rejection::NamespaceEnding { .. } => reason::NAMESPACE_ENDING,
        Rejection::QuotaExceeded { .. } => reason::QUOTA_EXCEEDED,
        Rejection::NotAdmitted(_) => reason::NOT_ADMITTED,
        Rejection::Invalid { .. } => reason::INVALID,
    }
}

/// Cuts a text to a size on the wire, where each byte that is percent-encoded takes three bytes.
fn shortened(mut text: String, bytes_max: usize) -> String {
    let mut bytes = 0;
    let end = text.char_indices().find(|(_, char)| {
        bytes += if char.is_ascii_graphic() && !"\"#%<>?`{}".contains(*char) { 1 } else { 3 * char.len_utf8() };
        bytes > bytes_max
    });
    if let Some((end, _)) = end {
        let left_out = text.len() - end;
        text.truncate(end);
        text.push_str(&format!("… ({left_out} more bytes)"));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_input_is_not_quoted_whole() {
        for name in ["x".repeat(7_000), "ü\n".repeat(7_000)] {
            let error = ApiError::not_found("statefulset", &name);
            assert!(error.message().len() < MESSAGE_BYTES_MAX + 32);
            assert!(error.message().starts_with("statefulset \"") && error.message().ends_with("more bytes)"));
        }
        assert_eq!(ApiError::not_found("pod", "web-0").message(), "pod \"web-0\" not found");
    }
}
