//! The errors that callers get: a gRPC code, a sentence, and a `google.rpc.ErrorInfo`.

use api::reason;
pub(crate) use api::reason::{
    NO_LEADER, NOT_FOUND, NOT_LEADER, OTHER_CLUSTER, OUTCOME_UNKNOWN, REMOVED, REVISION_MOVED, SERVERS_CHANGING,
};
use control_core::CallError;
use domain::Rejection;
use prost::Message as _;
use std::collections::BTreeMap;
use tonic::{Code, Status};

/// Metadata that names the reason in one word.
pub(crate) const REASON: &str = api::reason::METADATA;
/// Metadata that names the leader's number.
pub(crate) const LEADER: &str = "holdfast-leader";
/// There is no leader, as far as this server knows.
pub(crate) fn no_leader() -> Status {
    status(
        NO_LEADER,
        "this server knows no leader: a majority of the servers is down, or this server is disconnected from them",
        &[],
    )
}

const DOMAIN: &str = "holdfast";
/// The maximum size of a message, which may quote the input. Clients refuse an answer whose headers are larger than 8
/// KiB in all, and the message is in them twice.
const MESSAGE_BYTES_MAX: usize = 2_048;
const FACT_BYTES_MAX: usize = 256;

/// The fields of `google.rpc.Status` that are used.
#[derive(Clone, PartialEq, prost::Message)]
struct RpcStatus {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    message: String,
    #[prost(message, repeated, tag = "3")]
    details: Vec<prost_types::Any>,
}

/// `google.rpc.ErrorInfo`.
#[derive(Clone, PartialEq, prost::Message)]
struct ErrorInfo {
    #[prost(string, tag = "1")]
    reason: String,
    #[prost(string, tag = "2")]
    domain: String,
    #[prost(btree_map = "string, string", tag = "3")]
    metadata: BTreeMap<String, String>,
}

/// A status with its reason, and more facts for programs.
pub(crate) fn status(reason: &str, message: impl Into<String>, facts: &[(&str, String)]) -> Status {
    with_code(reason::code(reason), reason, message, facts)
}

/// The same for the reason of an agent, whose version may have more of them.
pub(crate) fn with_code(code: Code, reason: &str, message: impl Into<String>, facts: &[(&str, String)]) -> Status {
    let message = shortened(message.into(), MESSAGE_BYTES_MAX);
    let fact = |(name, value): &(&str, String)| ((*name).to_owned(), shortened(value.clone(), FACT_BYTES_MAX));
    let metadata = facts.iter().map(fact).collect();
    let info = ErrorInfo { reason: reason.to_owned(), domain: DOMAIN.to_owned(), metadata };
    let type_url = "type.googleapis.com/google.rpc.ErrorInfo".to_owned();
    let details = vec![prost_types::Any { type_url, value: info.encode_to_vec() }];
    let details = RpcStatus { code: code as i32, message: message.clone(), details }.encode_to_vec();
    let mut status = Status::with_details(code, message, details.into());
    for (name, value) in
        [(REASON, reason)].into_iter().chain(info.metadata.iter().map(|(n, v)| (n.as_str(), v.as_str())))
    {
        let name = if name.starts_with("holdfast-") { name.to_owned() } else { format!("holdfast-{name}") };
        if let (Ok(name), Ok(value)) = (name.parse::<tonic::metadata::AsciiMetadataKey>(), value.parse()) {
            status.metadata_mut().insert(name, value);
        }
    }
    status
}

/// Cuts a text to a size on the wire, where each byte other than a plain character takes three bytes.
fn shortened(mut text: String, bytes_max: usize) -> String {
    let mut bytes = 0;
    let end = text.char_indices().find(|(_, char)| {
        bytes += if (' '..='~').contains(char) { 1 } else { 3 * char.len_utf8() };
        bytes_max < bytes
    });
    if let Some((end, _)) = end {
        let left_out = text.len() - end;
        text.truncate(end);
        text.push_str(&format!("… ({left_out} more bytes)"));
    }
    text
}

/// The reason in a status, or an empty text.
pub(crate) use api::reason::of as reason;

/// The call was not executed, and another server can execute it.
pub(crate) fn not_leader(leader: Option<u64>) -> Status {
    match leader {
        Some(id) => {
            status(NOT_LEADER, format!("this server is not the leader: server {id} is"), &[(LEADER, id.to_string())])
        }
        None => no_leader(),
    }
}

/// The caller belongs to another cluster than this server.
pub(crate) fn other_cluster(own: &str, other: &str) -> Status {
    let text = format!("this server belongs to cluster {own}, and the caller to cluster {other}: check the addresses");
    status(OTHER_CLUSTER, text, &[("cluster", own.to_owned())])
}

/// The caller belongs to another cluster, which may have the same name.
pub(crate) fn other_identity(cluster: &str, own: &str, other: &str) -> Status {
    let text = format!(
        "this server belongs to cluster {cluster} with the identity {own}, and the caller to another cluster (identity: \
         {other}): check the addresses"
    );
    status(OTHER_CLUSTER, text, &[("cluster", cluster.to_owned())])
}

/// The caller wants another server, which had this address before.
pub(crate) fn other_server(own: u64, wanted: &str) -> Status {
    Status::unavailable(format!("server s{own} has this address, and not s{wanted}"))
}

/// The server is stopping.
pub(crate) fn stopping() -> Status {
    status(api::reason::STOPPING, "this server is stopping", &[])
}

/// The object does not exist.
pub(crate) fn not_found(kind: &str, name: &str) -> Status {
    status(NOT_FOUND, format!("{kind} \"{name}\" not found"), &[("kind", kind.to_owned())])
}

/// A field of the call breaks a rule. Its path is spelled as in JSON, like those of objects.
pub(crate) fn invalid(path: &str, rule: &str) -> Status {
    status(reason::INVALID, format!("{path}: {rule}"), &[("field", path.to_owned())])
}

/// Why a call was not carried out.
pub(crate) fn call_error(error: &CallError) -> Status {
    match error {
        CallError::Rejected(rejection) => rejected(rejection),
        CallError::OutcomeUnknown => status(OUTCOME_UNKNOWN, error.to_string(), &[]),
        CallError::NotTakenOver => status(api::reason::NOT_TAKEN_OVER, error.to_string(), &[]),
        CallError::Overloaded => status(api::reason::OVERLOADED, error.to_string(), &[]),
    }
}

/// Why a request was refused.
pub(crate) fn rejected(rejection: &Rejection) -> Status {
    let reason = match rejection {
        Rejection::RevisionAhead { .. } => reason::REVISION_AHEAD,
        Rejection::RequestIdReused { .. } => reason::REQUEST_ID_REUSED,
        Rejection::NotFound { .. } => NOT_FOUND,
        Rejection::AlreadyExists { .. } => reason::ALREADY_EXISTS,
        Rejection::Immutable { .. } => reason::IMMUTABLE,
        Rejection::RevisionMoved { .. } => REVISION_MOVED,
        Rejection::UidMoved { .. } => reason::UID_MOVED,
        Rejection::ReplicasMoved { .. } => reason::REPLICAS_MOVED,
        Rejection::NodeIsAlive { .. } => reason::NODE_IS_ALIVE,
        Rejection::NodeIsReachable { .. } => reason::NODE_IS_REACHABLE,
        Rejection::IncarnationSuperseded { .. } => reason::INCARNATION_SUPERSEDED,
        Rejection::NameBelongsToOtherMachine { .. } => reason::NAME_BELONGS_TO_OTHER_MACHINE,
        Rejection::NameIsInUse { .. } => reason::NAME_IS_IN_USE,
        Rejection::FollowsOtherBoot { .. } => reason::FOLLOWS_OTHER_BOOT,
        Rejection::RollCallUnanswered { .. } => reason::ROLL_CALL_UNANSWERED,
        Rejection::RevisionUnknown { .. } => reason::REVISION_UNKNOWN,
        Rejection::NothingToUndo { .. } => reason::NOTHING_TO_UNDO,
        Rejection::RolloutIsPaused { .. } => reason::ROLLOUT_IS_PAUSED,
        Rejection::BudgetExhausted { .. } => reason::BUDGET_EXHAUSTED,
        Rejection::BudgetsOverlap { .. } => reason::BUDGETS_OVERLAP,
        Rejection::PodIsHeld { .. } => reason::POD_IS_HELD,
        Rejection::ClaimsCollide { .. } => reason::CLAIMS_COLLIDE,
        Rejection::ServersChanging => SERVERS_CHANGING,
        Rejection::ServerIsLast { .. } => reason::SERVER_IS_LAST,
        Rejection::WouldLoseQuorum { .. } => reason::WOULD_LOSE_QUORUM,
        Rejection::TokenRefused { .. } => reason::TOKEN_REFUSED,
        Rejection::ServersOutdated { .. } => reason::SERVERS_OUTDATED,
        Rejection::Invalid { .. } => reason::INVALID,
    };
    let facts = match rejection {
        Rejection::Immutable { field, .. } | Rejection::Invalid { field, .. } => vec![("field", (*field).to_owned())],
        Rejection::RequestIdReused { revision, .. } => vec![("revision", revision.to_string())],
        Rejection::RevisionMoved { actual, .. } | Rejection::RevisionAhead { actual, .. } => {
            vec![("revision", actual.to_string())]
        }
        Rejection::UidMoved { actual, .. } => vec![("uid", actual.clone())],
        Rejection::ReplicasMoved { actual, .. } => vec![("replicas", actual.to_string())],
        Rejection::PodIsHeld { node, .. } => vec![("node", node.to_string())],
        _ => Vec::new(),
    };
    status(reason, rejection.to_string(), &facts)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_sent_is_not_sent_back_whole() {
        for name in ["x".repeat(7_000), "ü\n".repeat(7_000)] {
            let status = not_found("statefulset", &name);
            let headers = status
                .clone()
                .into_http::<()>()
                .headers()
                .iter()
                .map(|(name, value)| name.as_str().len() + value.len())
                .sum::<usize>();
            assert!(headers < 8 << 10, "{headers}");
            assert!(status.message().starts_with("statefulset \"") && status.message().ends_with("more bytes)"));
        }
        assert_eq!(not_found("pod", "web-0").message(), "pod \"web-0\" not found");
    }
}
