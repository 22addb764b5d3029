//! The latest requests that changed nothing. The log does not have their ids, but another attempt may still be on its way, and
//! must not undo a later change.

use domain::REQUESTS_MAX;
use domain::id::{RequestId, Revision};
use std::collections::{BTreeMap, VecDeque};

/// At most [`REQUESTS_MAX`] requests, each with the revision at which it was decided.
#[derive(Debug, Default)]
pub(crate) struct NoOps {
    revisions: BTreeMap<RequestId, Revision>,
    by_age: VecDeque<RequestId>,
}

impl NoOps {
    pub(crate) fn get(&self, id: &RequestId) -> Option<Revision> {
        self.revisions.get(id).copied()
    }

    pub(crate) fn insert(&mut self, id: RequestId, revision: Revision) {
        if self.revisions.insert(id.clone(), revision).is_none() {
            self.by_age.push_back(id);
        }
        if self.by_age.len() > REQUESTS_MAX
            && let Some(oldest) = self.by_age.pop_front()
        {
            self.revisions.remove(&oldest);
        }
    }
}
