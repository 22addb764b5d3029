//! Closes client connections to a pod that is slow to stop, because PostgreSQL's smart shutdown waits for them. During a fault
//! the connections stay open, since an old connection can reveal a split brain.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::Member;
use crate::containers::Container;

/// While a pod is stopping, its clients close their connections at this interval.
const CLOSE_AFTER_MS: u64 = 30_000;

/// The shutdown state of each container that has clients, by container ID.
#[derive(Debug, Default)]
pub(super) struct Stops(BTreeMap<String, Stop>);

#[derive(Debug, Default)]
struct Stop {
    since_ms: Option<u64>,
    closings: Arc<AtomicU64>,
}

impl Stops {
    /// Returns the counter that is incremented whenever the container's clients must close their connections.
    pub(super) fn closings(&mut self, container: &Container) -> Arc<AtomicU64> {
        Arc::clone(&self.0.entry(container.id.clone()).or_default().closings)
    }

    /// Signals the container's clients to close their connections if that is due. Returns whether it signalled them.
    pub(super) fn look(&mut self, container: &Container, pod: &Member, now_ms: u64) -> anyhow::Result<bool> {
        if pod.grace_ms <= CLOSE_AFTER_MS || !pod.is_deleted && !container.runtime.is_restarting()? {
            return Ok(false);
        }
        let Stop { since_ms, closings } = self.0.entry(container.id.clone()).or_default();
        let due = now_ms.saturating_sub(*since_ms.get_or_insert(now_ms)) / CLOSE_AFTER_MS;
        Ok(closings.fetch_max(due, Ordering::Relaxed) < due)
    }
}
