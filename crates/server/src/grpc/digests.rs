//! Digests of the state. A digest takes long for a large state, so only one is computed at a time, and none twice. No
//! state is kept in memory for it.

use domain::State;
use domain::id::Revision;
use std::sync::Arc;
use tokio::sync::Mutex;
use tokio::task::{JoinError, spawn_blocking};

/// The last digest and its revision. All callers wait for the digest that is being computed, even if its first caller
/// is gone. Otherwise callers that give up and try again would start several computations at the same time.
#[derive(Clone, Debug, Default)]
pub(super) struct Digests {
    last: Arc<Mutex<Option<(Revision, u64)>>>,
}

impl Digests {
    /// The digest of a state.
    pub(super) async fn of(&self, state: Arc<State>) -> Result<u64, JoinError> {
        let mut last = Arc::clone(&self.last).lock_owned().await;
        if let Some((_, digest)) = last.filter(|(revision, _)| *revision == state.revision) {
            return Ok(digest);
        }
        let work = spawn_blocking(move || {
            let digest = codec::state_digest(&state);
            *last = Some((state.revision, digest));
            digest
        });
        work.await
    }
}
