//! The pause between two attempts at something that is tried until it succeeds, and the warnings meanwhile.

use std::time::Duration;

use agent_core::Backoff;
use tokio::time::Instant;

const BACKOFF: Backoff = Backoff::new(500, 4_000);
/// How often the log says that the attempts still fail.
const WARNING_PAUSE: Duration = Duration::from_secs(10);

/// A series of attempts.
#[derive(Debug)]
pub(super) struct Retry {
    warned_at: Option<Instant>,
    backoff: Backoff,
}

impl Default for Retry {
    fn default() -> Self {
        Self { warned_at: None, backoff: BACKOFF }
    }
}

impl Retry {
    /// Waits after an attempt that has failed.
    pub(super) async fn after(&mut self, summary: &str, reason: &str) {
        if self.warned_at.is_none_or(|at| WARNING_PAUSE <= at.elapsed()) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(reason, "{summary}");
        }
        tokio::time::sleep(Duration::from_millis(self.backoff.pause_ms(fastrand::u64(..)))).await;
    }
}
