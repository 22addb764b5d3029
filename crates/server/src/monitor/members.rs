//! The other servers as this one sees them. Followers exchange no Raft messages, so each server also calls the others now and
//! then. The answer has the other's clock, and a failure has a reason for the log.

use super::{Monitor, Observed};
use crate::cluster::peers::Channels;
use api::internal::FoundingRequest;
use api::internal::peer_client::PeerClient;
use control_core::Status;
use domain::id::ServerId;
use monitoring::{REVIEW_INTERVAL, clock};
use std::error::Error as _;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// The pause between two calls to a server that answers.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// The calls to one server.
#[derive(Clone, Debug)]
pub(super) struct Probe {
    /// The last answer, or the first attempt if there was none.
    pub(super) answered_at: Instant,
    /// The offset of its clock if it says its time, or the reason for the failure of the last call.
    pub(super) outcome: Result<Option<f64>, String>,
}

/// Another server.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) name: String,
    /// Its last message or answer.
    pub(super) contact_at: Instant,
    /// Why it cannot be reached.
    pub(super) failure: Option<String>,
    pub(super) clock_offset: Option<f64>,
    /// The committed entries that it lacks. Only the leader knows.
    pub(super) lag: Option<u64>,
}

impl Member {
    /// `None` while nothing is known about the server.
    pub(super) fn of(id: u64, status: &Status, observed: &Observed) -> Option<Self> {
        let probe = observed.probes.get(&id);
        let contact_at = probe.map(|probe| probe.answered_at).max(observed.message_at.get(&id).copied())?;
        let outcome = probe.map_or(Ok(None), |probe| probe.outcome.clone());
        let mut failure = outcome.clone().err();
        // The leader says the same as in the list of members.
        if status.leader == Some(status.id) {
            let reason = failure.unwrap_or_else(|| "it does not answer the messages of the leader".to_owned());
            failure = (!status.reachable.contains(&id)).then_some(reason);
        }
        let lag = status.matched.get(&id).map(|matched| status.applied.saturating_sub(*matched));
        Some(Self { name: ServerId(id).name(), contact_at, failure, clock_offset: outcome.ok().flatten(), lag })
    }
}

impl Monitor {
    pub(super) fn members(&self) -> Vec<Member> {
        let (status, peers) = (self.core.status(), self.peers());
        let observed = self.core.metrics().observed();
        peers.into_iter().filter_map(|id| Member::of(id, &status, &observed)).collect()
    }

    fn peers(&self) -> Vec<u64> {
        self.channels.addresses().servers().into_iter().filter(|id| *id != self.id).collect()
    }

    pub(super) async fn probe_members(&self) {
        loop {
            tokio::time::sleep(REVIEW_INTERVAL).await;
            let (mut calls, began_at) = (JoinSet::new(), Instant::now());
            for id in self.due_peers() {
                let channels = self.channels.clone();
                calls.spawn(async move { (id, probe(id, &channels).await) });
            }
            for (id, outcome) in calls.join_all().await {
                let probes = &mut self.core.metrics().observed().probes;
                let former = probes.get(&id).filter(|_| outcome.is_err()).map(|probe| probe.answered_at);
                probes.insert(id, Probe { answered_at: former.unwrap_or(began_at), outcome });
            }
        }
    }

    /// The servers to call now. Forgets those that are no members.
    fn due_peers(&self) -> Vec<u64> {
        let mut peers = self.peers();
        let mut observed = self.core.metrics().observed();
        observed.probes.retain(|id, _| peers.contains(id));
        observed.message_at.retain(|id, _| peers.contains(id));
        let is_due = |probe: &Probe| probe.outcome.is_err() || PROBE_INTERVAL <= probe.answered_at.elapsed();
        peers.retain(|id| observed.probes.get(id).is_none_or(is_due));
        peers
    }
}

async fn probe(id: u64, channels: &Channels) -> Result<Option<f64>, String> {
    let unknown = || format!("its address is not known; start this server with --peer {id}=HOST:PORT");
    let address = channels.addresses().of(id).ok_or_else(unknown)?;
    let mut client = PeerClient::new(channels.get(id).ok_or_else(|| format!("invalid address {address:?}"))?);
    let sent_at = Instant::now();
    // This call changes nothing, and passes the same checks of cluster and token as Raft messages.
    let call = client.founding(clock::asking(channels.call(FoundingRequest::default())));
    match tokio::time::timeout(PROBE_TIMEOUT, call).await {
        Ok(Ok(answer)) => Ok(clock::offset(&answer, clock::wall_ms(), sent_at.elapsed())),
        Ok(Err(status)) => {
            let cause = std::iter::successors(status.source(), |&error| error.source()).last();
            Err(format!("{address}: {}", cause.map_or_else(|| status.message().to_owned(), ToString::to_string)))
        }
        Err(_) => Err(format!("{address}: no answer within {PROBE_TIMEOUT:?}")),
    }
}
