//! Observes a server for its log, its metrics and its health. Nothing here influences a decision.

mod events;
mod health;
mod members;
pub(crate) mod metrics;
mod requests;
mod review;
mod scrape;
mod stamps;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests;

use crate::ServerConfig;
use crate::cluster::peers::Channels;
use crate::engine::core::Core;
use crate::storage::data_dir::path_of;
use monitoring::disk::Meter;
use server_store::Part;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

pub(crate) use events::{Observed, Observer};
pub(crate) use requests::Counted;

/// The monitoring of one server.
#[derive(Debug)]
pub(crate) struct Monitor {
    id: u64,
    tick: Duration,
    started_at: Instant,
    core: Core,
    channels: Channels,
    requests: requests::Requests,
    journal: Meter,
    snapshots: Meter,
    readiness_reads: Arc<Semaphore>,
}

impl Monitor {
    pub(crate) fn new(config: &ServerConfig, core: Core, channels: Channels) -> Arc<Self> {
        Arc::new(Self {
            id: config.id,
            tick: Duration::from_millis(config.tick_ms),
            started_at: Instant::now(),
            core,
            channels,
            requests: requests::Requests::new(),
            journal: Meter::new(path_of(&config.data_dir, Part::Journal)),
            snapshots: Meter::new(path_of(&config.data_dir, Part::Snapshots)),
            readiness_reads: Arc::new(Semaphore::new(health::READS_MAX)),
        })
    }

    /// Checks the other servers and logs problems, as long as it is polled. Also works while the founders wait for each other.
    pub(crate) async fn run(&self) {
        tokio::join!(self.probe_members(), self.log_problems());
    }
}
