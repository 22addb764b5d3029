//! The writes of a running load. Scripts watch them to see how the database reacts to a fault.

use consistency::Function;

use super::recorder::{Answer, Response};
use crate::now_ms;

#[derive(Clone, Debug)]
pub struct Write {
    pub began_ms: u64,
    /// `NAMESPACE/NAME` of the pod in which the client runs.
    pub pod: String,
    /// `NAMESPACE/NAME` of the pod that served the write, if the client reports it.
    pub server: Option<String>,
    pub outcome: WriteOutcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WriteOutcome {
    Pending,
    Acknowledged,
    /// A rejection that a healthy server can also give: because of its role, or a failed compare-and-set or transaction.
    Refused,
    Troubled,
}

impl WriteOutcome {
    pub(super) fn from_response(function: Function, response: &Response) -> Self {
        match response.answer {
            Answer::Done(_) => Self::Acknowledged,
            _ if response.role.is_some() => Self::Refused,
            Answer::Failed(_) if matches!(function, Function::Cas | Function::Txn) => Self::Refused,
            Answer::Failed(_) | Answer::Unknown(_) | Answer::Silent(_) => Self::Troubled,
        }
    }
}

/// The writes in the order of their start times. The load's limit on operations bounds the list.
#[derive(Debug, Default)]
pub(super) struct Writes(Vec<Write>);

impl Writes {
    /// Returns the index for [`Self::end`].
    pub(super) fn begin(&mut self, pod: &str) -> usize {
        self.0.push(Write { began_ms: now_ms(), pod: pod.to_owned(), server: None, outcome: WriteOutcome::Pending });
        self.0.len() - 1
    }

    pub(super) fn end(&mut self, index: usize, server: Option<String>, outcome: WriteOutcome) {
        self.0[index].server = server;
        self.0[index].outcome = outcome;
    }

    pub(super) fn since(&self, at_ms: u64) -> Vec<Write> {
        self.0[self.0.partition_point(|write| write.began_ms < at_ms)..].to_vec()
    }
}
