//! The pause between two attempts at something that is tried until it succeeds, and the warnings meanwhile.

use std::time::Duration;

use tokio::time::Instant;

const PAUSE: Duration = Duration::from_secs(1);
/// How often the log says that the attempts still fail.
const WARNING_PAUSE: Duration = Duration::from_secs(10);

/// A series of attempts.
#[derive(Debug, Default)]
pub(super) struct Retry {
    warned_at: Option<Instant>,
}

impl Retry {
    /// Waits after an attempt that has failed.
    pub(super) async fn after(&mut self, summary: &str, reason: &str) {
        if self.warned_at.is_none_or(|at| WARNING_PAUSE <= at.elapsed()) {
            self.warned_at = Some(Instant::now());
            tracing::warn!(reason, "{summary}");
        }
        tokio::time::sleep(PAUSE).await;
    }
}
