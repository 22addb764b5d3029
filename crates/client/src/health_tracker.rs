//! The state of a long-running client: which servers are healthy, which one is next, and the id of the cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use access::Channel;
use access::dial::LateValue;
use tokio::task::JoinSet;
use tonic::metadata::MetadataMap;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

/// How often each server is asked for its health, and how long its answer may take.
const CHECK: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct HealthTracker {
    are_healthy: Vec<Arc<AtomicBool>>,
    turn: AtomicUsize,
    /// The id of the cluster that answered first. Each later call names it.
    cluster: LateValue,
    /// They end when this is dropped.
    _checks: JoinSet<()>,
}

impl HealthTracker {
    pub(crate) fn start(servers: impl Iterator<Item = Channel>, cluster: LateValue) -> Self {
        let (mut are_healthy, mut checks) = (Vec::new(), JoinSet::new());
        for server in servers {
            let is_healthy = Arc::new(AtomicBool::new(true));
            are_healthy.push(Arc::clone(&is_healthy));
            checks.spawn(check(HealthClient::new(server), is_healthy));
        }
        Self { are_healthy, turn: AtomicUsize::new(0), cluster, _checks: checks }
    }

    /// The index of the server for the next call: a healthy one, if there is any.
    pub(crate) fn next_healthy(&self) -> usize {
        let next = || self.turn.fetch_add(1, Ordering::Relaxed) % self.are_healthy.len().max(1);
        let mut in_turn = self.are_healthy.iter().map(|_| next());
        in_turn.find(|index| self.are_healthy[*index].load(Ordering::Relaxed)).unwrap_or_else(next)
    }

    /// The server is left out until its next check succeeds.
    pub(crate) fn note_failure(&self, index: usize) {
        self.are_healthy[index].store(false, Ordering::Relaxed);
    }

    pub(crate) fn note_answer(&self, metadata: &MetadataMap) {
        if let Some(id) = metadata.get(messages::cluster::ID_METADATA) {
            self.cluster.get_or_init(|| id.clone());
        }
    }

    /// Whether the cluster has ever answered. If it is down now, it is expected back.
    pub(crate) fn was_answered(&self) -> bool {
        self.cluster.get().is_some()
    }
}

async fn check(mut server: HealthClient<Channel>, is_healthy: Arc<AtomicBool>) {
    loop {
        let answer = tokio::time::timeout(CHECK, server.check(HealthCheckRequest::default())).await;
        let is_serving = matches!(answer, Ok(Ok(answer)) if answer.get_ref().status() == ServingStatus::Serving);
        is_healthy.store(is_serving, Ordering::Relaxed);
        tokio::time::sleep(CHECK).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn healthy_servers_take_turns_and_without_any_all_do() {
        let are_healthy = (0..3).map(|_| Arc::new(true.into())).collect();
        let tracker =
            HealthTracker { are_healthy, turn: 0.into(), cluster: LateValue::default(), _checks: JoinSet::new() };
        let turns = || [(); 4].map(|()| tracker.next_healthy());
        assert_eq!(turns(), [0, 1, 2, 0]);
        tracker.note_failure(1);
        assert_eq!(turns(), [2, 0, 2, 0]);
        tracker.note_failure(0);
        tracker.note_failure(2);
        assert_eq!(turns(), [1, 2, 0, 1]);
    }
}
