//! Counts heartbeats that did not arrive.

use std::time::{Duration, Instant};

/// The heartbeats of one sender.
#[derive(Clone, Copy, Debug)]
pub struct Pulse {
    last_at: Instant,
    /// The missed heartbeats since `last_at` that were already returned.
    taken: u64,
}

impl Pulse {
    /// Begins at a heartbeat.
    pub const fn new(now: Instant) -> Self {
        Self { last_at: now, taken: 0 }
    }

    /// The time of the last heartbeat.
    pub const fn last_at(&self) -> Instant {
        self.last_at
    }

    /// The heartbeats that were missed since the last call. One is missed when it is half an interval late.
    pub fn take_missed(&mut self, now: Instant, interval: Duration) -> u64 {
        let late = now.duration_since(self.last_at).saturating_sub(interval / 2);
        let missed = u64::try_from(late.as_millis() / interval.as_millis().max(1)).unwrap_or(u64::MAX).max(self.taken);
        missed - std::mem::replace(&mut self.taken, missed)
    }

    /// Records a heartbeat, and returns those that were missed before it and not yet taken.
    pub fn beat(&mut self, now: Instant, interval: Duration) -> u64 {
        std::mem::replace(self, Self::new(now)).take_missed(now, interval)
    }
}
