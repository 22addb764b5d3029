//! The meaning of replies. A reply of an unexpected type acknowledges nothing.

use redis::{ServerError, Value as Reply};
use serde_json::Value;

use crate::error::{Error, ErrorKind, Result, ServerRole};
use crate::request::{Operation, Step};
use crate::response::{Status, completed_step, stored_value};

/// The sections of `INFO` that [`status`] needs. Servers before Redis 7 take only one in a command.
pub(super) const INFO_SECTIONS: [&str; 4] = ["server", "replication", "persistence", "cluster"];
/// Other servers with this protocol may reject all but so many of the first sections.
const INFO_SECTIONS_REQUIRED: usize = 2;
const SENTINEL: &str =
    "this is a Sentinel, which has no data: use the port of the servers, or the parameter `sentinel`";
const HIDDEN_CLUSTER: &str = "the server seems to be a part of a Redis Cluster, but `INFO` has not said so";

/// The reply of a server that has not executed a command, because another one has its key.
pub(super) struct Redirect {
    /// `HOST:PORT`.
    pub(super) endpoint: String,
    /// Whether the slot is only on its way there.
    pub(super) is_temporary: bool,
}

pub(super) fn redirect(reply: &Reply) -> Option<Redirect> {
    let Reply::ServerError(error) = reply else { return None };
    let (_slot, endpoint) = error.details()?.split_once(' ')?;
    matches!(error.code(), "MOVED" | "ASK")
        .then(|| Redirect { endpoint: endpoint.to_owned(), is_temporary: error.code() == "ASK" })
}

/// Like [`check`], for a server that is known to be a part of a cluster.
pub(super) fn check_in_cluster(reply: Reply) -> Result<Reply> {
    match reply {
        Reply::ServerError(error) if matches!(error.code(), "CLUSTERDOWN" | "TRYAGAIN") => {
            Err(Error::failed(quote(&error)))
        }
        reply => check(reply),
    }
}

/// Turns an error of the server into an `Err`.
pub(super) fn check(reply: Reply) -> Result<Reply> {
    match reply {
        Reply::ServerError(error) => Err(classify(&error)),
        reply => Ok(reply),
    }
}

/// The outcome of an operation. The reply of a transaction is that of `EXEC`.
pub(super) fn outcome(operation: &Operation, reply: &Reply) -> Result<Value> {
    match (operation, reply) {
        (Operation::Add { .. }, Reply::Int(1..))
        | (Operation::Write { .. }, Reply::Okay)
        | (Operation::Cas { .. }, Reply::Int(1))
        | (Operation::Read { .. }, Reply::Nil) => Ok(Value::Null),
        (Operation::Cas { .. }, Reply::Int(0)) => Err(Error::value_differs()),
        (Operation::Read { .. }, _) => scalar(reply),
        (Operation::ReadSet, Reply::Array(values)) => list(values),
        (Operation::Transaction(steps), Reply::Array(replies)) if replies.len() == steps.len() => {
            steps.iter().zip(replies).map(|(step, reply)| step_outcome(*step, reply)).collect()
        }
        _ => Err(unexpected(reply)),
    }
}

fn step_outcome(step: Step, reply: &Reply) -> Result<Value> {
    match (step, reply) {
        (Step::Append { .. }, Reply::Int(1..)) => Ok(completed_step(step, &Value::Null)),
        (Step::Read { .. }, Reply::Array(values)) => Ok(completed_step(step, &list(values)?)),
        // There is no rollback, so the other steps have happened.
        (_, Reply::ServerError(error)) => Err(Error::unknown(quote(error)).context("inside EXEC")),
        _ => Err(unexpected(reply)),
    }
}

/// Parses the replies to `INFO`, and rejects a server that the client cannot test.
pub(super) fn status(sections: Vec<Reply>) -> Result<Status> {
    let mut info = String::new();
    for (index, section) in sections.into_iter().enumerate() {
        if index < INFO_SECTIONS_REQUIRED || matches!(section, Reply::BulkString(_)) {
            info += &text(&check(section)?)?;
            info.push('\n');
        }
    }
    let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    let mode = field("redis_mode").or_else(|| field("server_mode"));
    let is_sharded = mode == Some("cluster") || field("cluster_enabled") == Some("1");
    if mode == Some("sentinel") {
        return Err(Error::unsupported(SENTINEL));
    }
    // The link of a replica that has never reached its primary is down since -1.
    let is_ready = field("role").is_some()
        && field("loading") != Some("1")
        && field("master_sync_in_progress") != Some("1")
        && field("master_link_down_since_seconds") != Some("-1");
    let version = match field("valkey_version") {
        Some(number) => format!("Valkey {number}"),
        None => format!("Redis {}", field("redis_version").unwrap_or("of an unknown version")),
    };
    Ok(Status { version, primary: field("role") == Some("master"), is_ready, read_only: false, is_sharded })
}

/// Whether the user may not send a command, or the server has renamed it.
pub(super) fn is_forbidden(reply: &Reply) -> bool {
    let Reply::ServerError(error) = reply else { return false };
    error.code() == "NOPERM" || error.details().is_some_and(|details| details.starts_with("unknown command"))
}

/// Like [`status`], for the reply to `HELLO`; `None` if that has no role. It does not say whether a replica has joined its primary.
pub(super) fn status_in_hello(reply: &Reply) -> Option<Result<Status>> {
    let field = |name: &str| {
        let (_, value) = reply.as_map_iter()?.find(|(key, _)| text(key).is_ok_and(|key| key == name))?;
        text(value).ok()
    };
    let mode = field("mode")?;
    if mode == "sentinel" {
        return Some(Err(Error::unsupported(SENTINEL)));
    }
    let product = if field("server")? == "valkey" { "Valkey" } else { "Redis" };
    Some(Ok(Status {
        version: format!("{product} {}", field("version")?),
        primary: field("role")? == "master",
        is_ready: true,
        read_only: false,
        is_sharded: mode == "cluster",
    }))
}

/// The value in a reply to `CONFIG GET`, unless the server lacks the setting.
pub(super) fn setting(reply: &Reply) -> Option<String> {
    let Reply::Array(pair) = reply else { return None };
    text(pair.get(1)?).ok()
}

fn list(values: &[Reply]) -> Result<Value> {
    values.iter().map(scalar).collect()
}

fn scalar(reply: &Reply) -> Result<Value> {
    Ok(stored_value(&text(reply)?))
}

pub(super) fn text(reply: &Reply) -> Result<String> {
    match reply {
        Reply::BulkString(bytes) => Ok(String::from_utf8_lossy(bytes).into_owned()),
        _ => Err(unexpected(reply)),
    }
}

fn unexpected(reply: &Reply) -> Error {
    Error::unknown(format!("unexpected reply: {reply:?}"))
}

/// An error is certain if servers give it before they execute a command. Proxies also use the general `ERR` for a lost server.
fn classify(error: &ServerError) -> Error {
    let message = quote(error);
    match error.code() {
        "MOVED" | "ASK" | "CROSSSLOT" | "CLUSTERDOWN" => Error::unsupported(message).context(HIDDEN_CLUSTER),
        "WRONGPASS" | "NOAUTH" => Error::new(ErrorKind::Denied, message),
        "READONLY" => Error::new(ErrorKind::Refused(ServerRole::Replica), message),
        "LOADING" | "MASTERDOWN" | "NOREPLICAS" | "MISCONF" | "OOM" | "BUSY" | "NOPERM" | "WRONGTYPE" | "EXECABORT" => {
            Error::failed(message)
        }
        _ => Error::unknown(message),
    }
}

fn quote(error: &ServerError) -> String {
    let details = error.details().unwrap_or_default();
    // A server that does not know `AUTH` repeats the beginning of the password here.
    let details = details.split_once(", with args beginning with").map_or(details, |(start, _)| start);
    format!("{} {details}", error.code())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_errors_before_the_execution_are_certain() {
        let transaction = Operation::Transaction(vec![Step::Append { key: 1, value: 1 }, Step::Read { key: 2 }]);
        for (reply, expected) in [
            ("-READONLY replica\r\n", ErrorKind::Refused(ServerRole::Replica)),
            ("-EXECABORT discarded\r\n", ErrorKind::Failed),
            ("-MOVED 1 db:6379\r\n", ErrorKind::Unsupported),
            ("-ERR upstream failure\r\n", ErrorKind::Unknown),
            ("-TIMEOUT no reply from leader\r\n", ErrorKind::Unknown),
            ("*2\r\n:1\r\n-WRONGTYPE no list\r\n", ErrorKind::Unknown),
            ("*1\r\n:1\r\n", ErrorKind::Unknown),
            ("+QUEUED\r\n", ErrorKind::Unknown),
        ] {
            let parsed = redis::parse_redis_value(reply.as_bytes()).unwrap();
            let error = check(parsed).and_then(|reply| outcome(&transaction, &reply)).unwrap_err();
            assert_eq!(error.kind, expected, "{reply}");
        }
    }
}
