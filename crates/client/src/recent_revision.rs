//! A recent log revision of the cluster. Each attempt of a change names one from before the first attempt, so the leader can tell
//! whether it would still remember the request id.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use access::Channel;
use messages::v1::StatusRequest;
use messages::v1::cluster_client::ClusterClient;
use tokio::time::Instant;
use tonic::Status;

use crate::connection::is_worth_another_try;

/// How long a revision is used for new changes.
const AGE_MAX: Duration = Duration::from_secs(1);

/// The revision that a server has sent last, and the time of the request.
#[derive(Debug, Default)]
pub(crate) struct RecentRevision(Mutex<Option<(u64, Instant)>>);

impl RecentRevision {
    /// The cached revision, or else that of this server.
    pub(crate) async fn get(&self, channel: Channel) -> Result<u64, Status> {
        let cached = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((revision, at)) = cached
            && at.elapsed() < AGE_MAX
        {
            return Ok(revision);
        }
        let asked_at = Instant::now();
        match ClusterClient::new(channel).status(StatusRequest { stale: true, without_digest: true }).await {
            Ok(response) => {
                self.set(response.get_ref().revision, asked_at);
                Ok(response.get_ref().revision)
            }
            Err(status) if is_worth_another_try(&status) => Err(status),
            // The change gets a rejection of its own, such as that of the token. Revision 0 is before every attempt.
            Err(_) => Ok(0),
        }
    }

    pub(crate) fn set(&self, revision: u64, at: Instant) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some((revision, at));
    }
}
