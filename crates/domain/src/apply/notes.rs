//! Applies noted statuses. A status leaves `Meta::modified` as it is, so that it is no conflict for a client that expects a revision.

use crate::id::Key;
use crate::state::State;
use crate::status::{Noted, Progress, Status};
use std::sync::Arc;

impl State {
    pub(super) fn note_status(&mut self, key: &Key, status: &Status) {
        let noted = Arc::new(Noted { revision: self.revision, status: status.clone() });
        let Some(meta) = self.meta_mut(status.kind(), key) else { return };
        meta.noted = Some(noted);
        match status {
            Status::Deployment(status) if status.progress == Progress::Updating => {
                drop(self.index.updating.insert(key.clone()))
            }
            Status::Deployment(_) => drop(self.index.updating.remove(key)),
            _ => {}
        }
    }
}
