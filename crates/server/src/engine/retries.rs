//! The rules for sending a change again. Each attempt names a revision from before the first one, so the leader can tell whether
//! it would still remember the request id.
//!
//! That revision may be too old although no attempt is in doubt: this server lags, or the call has waited behind many
//! others. The server then makes one attempt without a revision, and does not retry if the response is lost.

use crate::engine::core::call_error;
use api::{ApiError, reason};
use control_core::CallError;
use domain::State;
use domain::id::{RequestId, Revision};
use std::ops::ControlFlow;

tokio::task_local! {
    /// The revision that the client of the present call has named, because it makes several attempts itself.
    pub(crate) static CLIENT_SENT_AFTER: Option<Revision>;
}

fn client_sent_after() -> Option<Revision> {
    CLIENT_SENT_AFTER.try_with(|revision| *revision).ok().flatten()
}

/// Whether the present call is unary, and names no revision. The changes of a stream are executed outside of its call.
pub(super) fn is_plain_call() -> bool {
    CLIENT_SENT_AFTER.try_with(Option::is_none).unwrap_or(false)
}

/// Rejects the present call if a state would not remember its earlier attempts. Otherwise a creation that has succeeded could
/// end with "already exists".
pub(crate) fn check_remembered(state: &State, id: Option<&RequestId>) -> Result<(), ApiError> {
    match (id, client_sent_after()) {
        (Some(id), Some(revision)) if state.requests.may_have_forgotten(id, revision) => {
            Err(call_error(CallError::Expired))
        }
        _ => Ok(()),
    }
}

/// The attempts that this server makes for one change.
#[derive(Debug)]
pub(super) struct Retries {
    /// `None` once the leader has found it too old. Then only one more attempt may reach a leader.
    sent_after: Option<Revision>,
    is_from_client: bool,
    /// The error of the last attempt that may have been executed.
    doubt: Option<ApiError>,
}

impl Retries {
    /// `revision` is that of this server before the first attempt.
    pub(super) fn new(revision: Revision) -> Self {
        let of_client = client_sent_after();
        Self { sent_after: of_client.or(Some(revision)), is_from_client: of_client.is_some(), doubt: None }
    }

    /// The revision for the next attempt.
    pub(super) const fn sent_after(&self) -> Option<Revision> {
        self.sent_after
    }

    /// Records an attempt that got no decision. Returns whether another one may follow.
    pub(super) fn note_failure(&mut self, why: &ApiError) -> bool {
        if why.leaves_outcome_unknown() {
            self.doubt = Some(why.clone());
        }
        self.doubt.is_none() || self.sent_after.is_some()
    }

    /// Handles an attempt that was rejected. Breaks with the error for the caller.
    pub(super) fn on_rejection(&mut self, why: ApiError) -> ControlFlow<ApiError> {
        match why.reason() {
            reason::REQUEST_EXPIRED if self.doubt.is_some() => ControlFlow::Break(outcome_forgotten()),
            // This server lags, or the call has waited behind very many others.
            reason::REQUEST_EXPIRED if !self.is_from_client && self.sent_after.is_some() => {
                self.sent_after = None;
                ControlFlow::Continue(())
            }
            // The leader has not looked at the request id.
            reason::OVERLOADED => ControlFlow::Break(self.give_up(why)),
            _ => ControlFlow::Break(why),
        }
    }

    /// The error for the caller, if `last` is that of the last attempt.
    pub(super) fn give_up(&mut self, last: ApiError) -> ApiError {
        self.doubt.take().unwrap_or(last)
    }
}

fn outcome_forgotten() -> ApiError {
    let text = "the change may or may not have been executed, and the cluster no longer remembers its request id: \
                read the object before you send the change again";
    ApiError::new(reason::OUTCOME_FORGOTTEN, text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reason_after(retries: &mut Retries, error: CallError) -> Option<String> {
        retries.on_rejection(call_error(error)).break_value().map(|error| error.reason().to_owned())
    }

    #[test]
    fn a_lost_response_is_never_reported_as_a_rejection() {
        for (error, expected) in
            [(CallError::Expired, reason::OUTCOME_FORGOTTEN), (CallError::Overloaded, reason::OUTCOME_UNKNOWN)]
        {
            let mut retries = Retries::new(Revision(7));
            assert!(retries.note_failure(&call_error(CallError::OutcomeUnknown)));
            assert!(retries.note_failure(&ApiError::no_leader()));
            assert_eq!(reason_after(&mut retries, error).as_deref(), Some(expected));
        }
    }

    #[test]
    fn a_lagging_server_sends_the_change_once() {
        let mut retries = Retries::new(Revision(7));
        assert_eq!(reason_after(&mut retries, CallError::Expired), None);
        assert_eq!(retries.sent_after(), None);
        assert!(retries.note_failure(&ApiError::no_leader()));
        assert!(!retries.note_failure(&call_error(CallError::OutcomeUnknown)));
    }

    #[test]
    fn the_revision_of_a_client_is_never_dropped() {
        let mut retries = CLIENT_SENT_AFTER.sync_scope(Some(Revision(3)), || Retries::new(Revision(7)));
        assert_eq!(retries.sent_after(), Some(Revision(3)));
        assert_eq!(reason_after(&mut retries, CallError::Expired).as_deref(), Some(reason::REQUEST_EXPIRED));
    }
}
