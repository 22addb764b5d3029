//! `/healthz` and `/readyz`. An error is the reason for a 503.

use super::Monitor;
use crate::engine::core::CoreResponse;
use monitoring::STALL_MAX;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How many checks of readiness may wait in the core. They need no token, and must leave room for the reads of clients.
pub(super) const READS_MAX: usize = 16;
const READ_TIMEOUT: Duration = Duration::from_secs(2);

impl Monitor {
    /// Whether the core's thread makes steps. It does not depend on other servers, because a restart would not bring them back.
    pub(crate) fn health(&self) -> Result<(), String> {
        check_steps(self.core.metrics().observed().stepped_at, self.tick, Instant::now())
    }

    /// Whether this server is the leader, as far as it knows.
    pub(crate) fn is_leader(&self) -> bool {
        self.core.status().leader == Some(self.id)
    }

    /// Whether a client would be served now: a majority confirms the leader, and this server has applied all that is committed.
    pub(crate) async fn readiness(&self) -> Result<(), String> {
        if self.core.status().leader.is_none() {
            return Err("no leader is known".to_owned());
        }
        let read = async {
            let permit = Arc::clone(&self.readiness_reads).acquire_owned().await.ok()?;
            let core = self.core.clone();
            // The read keeps its permit even if the caller disconnects.
            let read = tokio::spawn(async move {
                let _permit = permit;
                core.read(false).await
            });
            read.await.ok()?.ok()
        };
        match tokio::time::timeout(READ_TIMEOUT, read).await {
            Ok(Some(CoreResponse::State(_))) => Ok(()),
            Ok(Some(CoreResponse::Failed(error))) => Err(error.to_string()),
            Ok(Some(_)) => Err("no majority confirms the leader".to_owned()),
            Ok(None) => Err("this server is stopping".to_owned()),
            Err(_) => Err(format!("a read took more than {READ_TIMEOUT:?}: this server is behind, blocked or cut off")),
        }
    }
}

pub(super) fn check_steps(stepped_at: Option<Instant>, tick: Duration, now: Instant) -> Result<(), String> {
    match stepped_at.map(|at| now.duration_since(at)).filter(|pause| STALL_MAX + tick < *pause) {
        Some(pause) => Err(format!("the server has been blocked for {} s: check its disk", pause.as_secs())),
        None => Ok(()),
    }
}
