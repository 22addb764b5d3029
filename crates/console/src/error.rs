//! The error of a verb: a message, the next command to try, and the exit code. Prints nothing.

use std::fmt;
use std::path::Path;

use messages::reason;
use tonic::{Code, Status};

use crate::refusal::Refused;
use crate::shell_word;

/// The kind of a failure, which is the exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The request was refused, or failed.
    Refused = 1,
    /// The command line is invalid.
    Usage = 2,
    /// The cluster cannot be reached, or the outcome is unknown.
    Unreachable = 3,
    /// `status --check`: a server answers, but no leader does.
    NoLeader = 4,
    /// `status --check`: pods are held.
    HeldPods = 5,
    /// `status --check --fail-on-two-copies`: pods may run twice.
    TwoCopies = 6,
    /// A server cannot continue with the data on its disk. To start it again would not help.
    Disk = 70,
}

/// The error of a verb.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CliError {
    /// The kind of the failure, which is the exit code.
    pub failure: Failure,
    /// The message, without "error:". It is written as one line.
    pub message: String,
    /// Further lines.
    pub details: Vec<String>,
    /// The next command to try.
    pub hint: Option<String>,
    /// Whether the hint inspects the cluster, and so is useless once that is removed.
    pub hint_needs_cluster: bool,
    /// Causes that a verb handles itself.
    pub cause: Cause,
    /// The field that a server has refused as invalid, such as `spec.replicas`.
    pub invalid_field: Option<Box<str>>,
}

/// The causes of errors that verbs tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// Anything else.
    Other,
    /// The object does not exist.
    NotFound,
    /// Another client has changed the object meanwhile.
    Conflict,
    /// The request may succeed later: a disruption budget is used up, or a server is overloaded.
    Exhausted,
    /// Every server refused the connection.
    NotRunning,
    /// The change may have been executed, but no answer arrived.
    OutcomeUnknown,
    /// A run, a search or a check proves too little.
    Undecided,
    /// A built-in rule of admission refuses a new pod or claim. The denial of a webhook has no such cause.
    NotAdmitted,
}

impl CliError {
    fn new(failure: Failure, message: impl Into<String>) -> Self {
        Self {
            failure,
            message: message.into(),
            details: Vec::new(),
            hint: None,
            hint_needs_cluster: false,
            cause: Cause::Other,
            invalid_field: None,
        }
    }

    /// Refused or failed.
    pub fn refused(message: impl Into<String>) -> Self {
        Self::new(Failure::Refused, message)
    }

    /// A file is refused.
    pub fn in_file(path: &Path, reason: impl fmt::Display) -> Self {
        Self::refused(format!("{}: {reason}", path.display()))
    }

    /// Wrongly used.
    pub fn usage(message: impl Into<String>) -> Self {
        Self::new(Failure::Usage, message)
    }

    /// The cluster cannot be reached, or the outcome is unknown.
    pub fn unreachable(message: impl Into<String>) -> Self {
        Self::new(Failure::Unreachable, message)
    }

    /// An error whose message has been printed already.
    pub fn quiet() -> Self {
        Self::refused("")
    }

    /// There is no such object.
    pub fn not_found(message: impl Into<String>) -> Self {
        Self { cause: Cause::NotFound, ..Self::refused(message) }
    }

    /// Whether the object does not exist.
    pub fn is_not_found(&self) -> bool {
        self.cause == Cause::NotFound
    }

    /// Whether the servers have refused the content of a request.
    pub fn is_refusal(&self) -> bool {
        self.failure == Failure::Refused && self.cause == Cause::Other
    }

    /// Whether another client has changed the object meanwhile.
    pub fn is_conflict(&self) -> bool {
        self.cause == Cause::Conflict
    }

    /// Whether the request may succeed later.
    pub fn is_exhausted(&self) -> bool {
        self.cause == Cause::Exhausted
    }

    /// The same error with the exit code of an undecided result, which is that of an unknown outcome.
    #[must_use]
    pub fn undecided(self) -> Self {
        let cause = if self.failure == Failure::Unreachable { self.cause } else { Cause::Undecided };
        Self { failure: Failure::Unreachable, cause, ..self }
    }

    /// Adds the next command to try, unless there is one already.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint.get_or_insert_with(|| hint.into());
        self
    }

    /// Adds a hint that inspects the cluster, such as `why` or `status`.
    #[must_use]
    pub fn inspect_with(mut self, command: impl Into<String>) -> Self {
        self.hint_needs_cluster |= self.hint.is_none();
        self.hint(command)
    }

    /// The error for a user whose cluster has been removed since.
    #[must_use]
    pub fn without_cluster(mut self) -> Self {
        if std::mem::take(&mut self.hint_needs_cluster) {
            self.hint = None;
        }
        self
    }
}

impl fmt::Display for CliError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for CliError {}

impl From<Status> for CliError {
    fn from(status: Status) -> Self {
        if let Some(silence) = access::liveness::silence_behind(&status) {
            return Self::unreachable(format!("the server does not answer: {silence}")).inspect_with("holdfast status");
        }
        let message = if status.message().is_empty() { status.code().description() } else { status.message() };
        match status.code() {
            Code::NotFound if reason::of(&status) == reason::NOT_FOUND => Self::not_found(message),
            Code::Aborted if reason::of(&status) == reason::REQUEST_ID_REUSED => {
                Self::refused(message).hint("nothing was changed; run the command without --request-id")
            }
            Code::Aborted => {
                Self { cause: Cause::Conflict, ..Self::refused(message) }.inspect_with("holdfast get KIND NAME, then try again")
            }
            Code::Unauthenticated if reason::of(&status) == reason::NOT_OWNER => Self::refused(message).hint(
                "run it as that user; or, as that user: holdfast token create NAME, and here: export HOLDFAST_TOKEN=…",
            ),
            Code::Unauthenticated => Self::refused(message)
                .hint("an administrator of the cluster creates a token: holdfast token create NAME; here: export HOLDFAST_TOKEN=…"),
            Code::PermissionDenied => Self::refused(message)
                .hint("an administrator of the cluster creates a token with more permissions: holdfast token create NAME --role admin"),
            Code::ResourceExhausted => Self { cause: Cause::Exhausted, ..Self::refused(message) },
            Code::OutOfRange => Self::refused(message).inspect_with("holdfast status"),
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled => {
                let node = status.metadata().get("holdfast-node").and_then(|node| node.to_str().ok());
                let hint =
                    node.map_or_else(|| "holdfast status".to_owned(), |node| format!("holdfast why node/{node}"));
                Self::unreachable(message).inspect_with(hint)
            }
            // The error comes from the connection, not from a server.
            _ if std::error::Error::source(&status).is_some() => {
                Self::unreachable(format!("lost the connection to the server: {message}")).inspect_with("holdfast status")
            }
            _ if reason::of(&status) == reason::NOT_ADMITTED && !status.metadata().contains_key("holdfast-by") => {
                Self { cause: Cause::NotAdmitted, ..Self::refused(message) }
            }
            _ if reason::of(&status) == reason::INVALID => {
                let field = status.metadata().get("holdfast-field").and_then(|field| field.to_str().ok());
                Self { invalid_field: field.map(Box::from), ..Self::refused(message) }
            }
            _ if reason::of(&status) == reason::NOT_RUNNING => {
                Self::refused(message).hint("if it is starting: holdfast wait --for=condition=Ready pod/NAME")
            }
            _ => Self::refused(message),
        }
    }
}

impl From<client::Error> for CliError {
    fn from(error: client::Error) -> Self {
        let message = error.to_string();
        match error {
            client::Error::Status(status) => status.into(),
            client::Error::OutcomeUnknown { status, .. }
                if [reason::REQUEST_EXPIRED, reason::OUTCOME_FORGOTTEN].contains(&reason::of(&status)) =>
            {
                Self { cause: Cause::OutcomeUnknown, ..Self::unreachable(message) }
                    .hint("look for the change before you repeat the command: holdfast get KIND NAME")
            }
            client::Error::OutcomeUnknown { request_id, status } => {
                let hint = format!(
                    "repeat the same command with --request-id {request_id}: it is executed only once, while the id is recent"
                );
                let error =
                    if status.code() == Code::ResourceExhausted { Self::unreachable("") } else { Self::from(status) };
                Self { message, hint: Some(hint), cause: Cause::OutcomeUnknown, ..error }
            }
            client::Error::NotDone(status) => Self { message, ..Self::from(status) },
            client::Error::Distrusted(_) => Self::unreachable(message)
                .hint("check the address and the token: one cluster does not accept the tokens of another"),
            client::Error::Token(_) => Self::usage(message)
                .hint("holdfast token create NAME prints one; in the environment: export HOLDFAST_TOKEN=…"),
            client::Error::NotRunning => {
                Self { cause: Cause::NotRunning, ..Self::unreachable(message) }.inspect_with("holdfast status")
            }
            client::Error::NoCluster(_) => Self::unreachable(message)
                .hint("holdfast up starts one here; holdfast clusters lists the running clusters"),
            client::Error::OtherUsersCluster { directory, owner } => Self::unreachable(message)
                .hint(format!("if you trust user {owner}, choose it with --cluster {}", shell_word(&directory))),
            client::Error::Silent(_) => Self::unreachable(message),
            client::Error::Address(_) => Self::usage(message),
            client::Error::NotFound { resource, .. } => {
                let all = if resource.is_namespaced() { " -A" } else { "" };
                Self::not_found(message).inspect_with(format!("holdfast get {}{all}", resource.word()))
            }
            client::Error::NotApplicable(_) => Self::refused(message).hint("remove it from the manifest"),
            client::Error::NotDeletable(_) => Self::refused(message).inspect_with("holdfast why pod/NAME"),
            client::Error::EventName => Self::refused(message).inspect_with("holdfast events --for KIND/NAME"),
            _ => Self::refused(message),
        }
    }
}

impl From<anyhow::Error> for CliError {
    fn from(error: anyhow::Error) -> Self {
        let refused = error.downcast_ref::<Refused>();
        let hint = refused.and_then(|refused| refused.hint.clone());
        let hint_needs_cluster = refused.is_some_and(Refused::hint_needs_cluster);
        // A launcher that cannot start adds the last lines of its log.
        let text = format!("{error:#}");
        let mut parts = text.split("\n  ").map(str::to_owned);
        let message = parts.next().unwrap_or_default();
        Self { hint, hint_needs_cluster, details: parts.collect(), ..Self::refused(message) }
    }
}

impl From<serde_json::Error> for CliError {
    fn from(error: serde_json::Error) -> Self {
        Self::refused(format!("cannot convert an object to JSON: {error}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_hint_that_inspects_the_cluster_ends_with_it() {
        assert_eq!(CliError::quiet().inspect_with("look").without_cluster().hint, None);
        let advised = CliError::quiet().hint("edit").inspect_with("look");
        assert_eq!(advised.without_cluster().hint.as_deref(), Some("edit"));
    }
}
