//! Notices when the threads that serve connections are too busy to read heartbeats. A runtime fires its timers when it polls its
//! sockets, so a late timer shows that.

use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

const PERIOD: Duration = Duration::from_millis(250);

/// The time at which the timer of a runtime is due.
#[derive(Debug)]
pub(super) struct StallDetector(watch::Receiver<Instant>);

impl StallDetector {
    /// Watches the present runtime until this is dropped.
    pub(super) fn start() -> Self {
        let (due, receiver) = watch::channel(Instant::now() + PERIOD);
        tokio::spawn(async move {
            while due.send(Instant::now() + PERIOD).is_ok() {
                tokio::time::sleep(PERIOD).await;
            }
        });
        Self(receiver)
    }

    /// For how long the timer has been overdue.
    pub(super) fn stall(&self, now: Instant) -> Duration {
        now.saturating_duration_since(*self.0.borrow())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_stall_lasts_until_the_runtime_runs_its_timer() {
        let mut detector = StallDetector::start();
        let later = Instant::now() + 2 * PERIOD;
        assert!(detector.stall(later) >= PERIOD);
        detector.0.wait_for(|due| *due >= later).await.unwrap();
        assert_eq!(detector.stall(later), Duration::ZERO);
    }
}
