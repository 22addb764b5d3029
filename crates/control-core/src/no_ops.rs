//! The latest requests that changed nothing, or were rejected. The log does not have their ids, but another attempt may still be on
//! its way, and must not take effect after the response.

use domain::id::{RequestId, Revision};
use domain::{Outcome, REQUESTS_MAX, Rejection, Request};
use std::collections::{BTreeMap, VecDeque};

/// At most [`REQUESTS_MAX`] requests, each with its response.
#[derive(Debug, Default)]
pub(crate) struct NoOps {
    by_id: BTreeMap<RequestId, NoOp>,
    by_age: VecDeque<RequestId>,
}

#[derive(Debug)]
enum NoOp {
    Unchanged(Revision),
    /// It counts only for attempts of the same call, because a client may remove the cause and use the id again.
    Rejected {
        sent_after: Revision,
        rejection: Rejection,
    },
}

impl NoOps {
    /// The result of another attempt of this request.
    pub(crate) fn get(&self, request: &Request, sent_after: Option<Revision>) -> Option<Result<Outcome, Rejection>> {
        match self.by_id.get(request.id.as_ref()?)? {
            NoOp::Unchanged(revision) => Some(Ok(Outcome::Unchanged(*revision))),
            NoOp::Rejected { sent_after: of_call, rejection } => {
                (sent_after == Some(*of_call)).then(|| Err(rejection.clone()))
            }
        }
    }

    /// Remembers a result, unless the log will have it.
    pub(crate) fn note(
        &mut self,
        request: &Request,
        sent_after: Option<Revision>,
        result: &Result<Outcome, Rejection>,
    ) {
        let Some(id) = &request.id else { return };
        let no_op = match (result, sent_after) {
            (Ok(Outcome::Unchanged(revision)), _) => NoOp::Unchanged(*revision),
            // It ends with time, while the revision may stay the same.
            (Err(Rejection::TooManyRequestIds { .. }), _) => return,
            // After a failed precondition, the server plans the same call again.
            (Err(rejection), Some(sent_after)) if request.expected.is_none() => {
                NoOp::Rejected { sent_after, rejection: rejection.clone() }
            }
            (Ok(Outcome::Committed(_) | Outcome::Repeat(_)) | Err(_), _) => return,
        };
        if self.by_id.insert(id.clone(), no_op).is_none() {
            self.by_age.push_back(id.clone());
        }
        if self.by_age.len() > REQUESTS_MAX
            && let Some(oldest) = self.by_age.pop_front()
        {
            self.by_id.remove(&oldest);
        }
    }
}
