//! Asks all servers whether they lead, while the core wants that. A leader that is cut off or stands still does not close its
//! sessions, and its successor ends the lease of an agent that waits for it.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use api::internal::agents_client::AgentsClient;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tonic::{Code, Status};

use crate::session::connector;
use crate::session::membership::Membership;

/// The pause before a server is asked again that does not answer.
const PAUSE: Duration = Duration::from_millis(250);

/// The way to the servers, and the receiver of the number of each one that says that it leads.
#[derive(Clone, Debug)]
pub(crate) struct Lookout {
    pub(crate) membership: Membership,
    pub(crate) token_file: Option<PathBuf>,
    pub(crate) found: mpsc::Sender<u64>,
}

/// The highest term in which a server has said that it leads. A leader whose disk stalls says so even after it was replaced.
#[derive(Clone, Debug, Default)]
struct NewestTerm(Arc<AtomicU64>);

impl NewestTerm {
    /// Notes the term of a leader, and returns whether no later one is known. Older versions send 0, and are believed.
    fn accept(&self, term: u64) -> bool {
        term == 0 || self.0.fetch_max(term, Ordering::Relaxed) <= term
    }
}

impl Lookout {
    /// Runs until the sender of `is_on` is dropped.
    pub(crate) async fn run(self, mut is_on: watch::Receiver<bool>) {
        while is_on.wait_for(|is_on| *is_on).await.is_ok() {
            tracing::debug!("the leader does not answer: asking all servers");
            let (servers, newest) = (self.membership.servers().into_iter(), NewestTerm::default());
            let _asking: JoinSet<()> =
                servers.map(|(id, address)| self.clone().keep_asking(id, address, newest.clone())).collect();
            if is_on.changed().await.is_err() {
                return;
            }
        }
    }

    async fn keep_asking(self, id: u64, address: String, newest: NewestTerm) {
        loop {
            match self.ask(id, &address, &newest).await {
                // Version 0.1.0 does not know the call. As a leader, it waits until the agent has tried the servers in turn.
                Err(status) if status.code() == Code::Unimplemented => return,
                Err(status) => tracing::debug!(server = address, %status, "asking whether a server leads"),
                Ok(()) => {}
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn ask(&self, id: u64, address: &str, newest: &NewestTerm) -> Result<(), Status> {
        let unavailable = |error: tonic::transport::Error| Status::unavailable(error.to_string());
        let channel = connector(address, self.token_file.as_deref())
            .map_err(unavailable)?
            .connect()
            .await
            .map_err(unavailable)?;
        let mut frames = AgentsClient::new(channel).servers(self.membership.servers_request()).await?.into_inner();
        while let Some(frame) = frames.message().await? {
            self.membership.check(&frame.identity, address)?;
            if frame.is_leader && newest.accept(frame.term) && self.found.send(id).await.is_err() {
                break;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_is_ignored_after_its_successor_has_answered() {
        let newest = NewestTerm::default();
        assert_eq!([2, 3, 2, 3, 0, 2].map(|term| newest.accept(term)), [true, true, false, true, true, false]);
    }
}
