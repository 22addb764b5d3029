//! An error that keeps its hint on the way through an `anyhow::Error` into a [`CliError`](crate::error::CliError).

// The hints that only inspect a cluster.
pub const LIST_FAULTS: &str = "holdfast fault list";
pub const LIST_PODS: &str = "holdfast get pods";
pub const DESCRIBE_NODES: &str = "holdfast describe nodes";

/// A refusal that names the next command to try.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Refused {
    /// What was refused, and why.
    pub message: String,
    /// The next command to try.
    pub hint: Option<String>,
}

impl Refused {
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), hint: None }
    }

    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// Whether the hint only inspects the cluster, and so is useless once that is removed.
    pub(crate) fn hint_needs_cluster(&self) -> bool {
        matches!(self.hint.as_deref(), Some(LIST_FAULTS | LIST_PODS | DESCRIBE_NODES))
    }
}
