//! Says that a stream has lost its server, unless another one takes over at once.

use std::sync::OnceLock;
use std::time::Duration;

use tonic::Status;

/// Going on at another server takes less time than this.
const QUIET: Duration = Duration::from_secs(2);

static REPORT: OnceLock<fn(&str)> = OnceLock::new();

/// Gives the warnings about streams without a server to a function, instead of `tracing`. The first call counts.
pub fn report_outages(report: fn(&str)) {
    REPORT.get_or_init(|| report);
}

/// Waits for the attempts to go on with a stream that has ended with this status. Warns if they take long.
pub async fn resuming<T>(status: &Status, attempts: impl Future<Output = T>) -> T {
    let mut attempts = std::pin::pin!(attempts);
    if let Ok(outcome) = tokio::time::timeout(QUIET, &mut attempts).await {
        return outcome;
    }
    let mut cause: &dyn std::error::Error = status;
    while let Some(next) = cause.source() {
        cause = next;
    }
    let why = if std::error::Error::source(status).is_some() { cause.to_string() } else { status.message().to_owned() };
    let warning = format!("the server is lost, and no other has taken over yet ({why}); still trying");
    match REPORT.get() {
        Some(report) => report(&warning),
        None => tracing::warn!("{warning}"),
    }
    attempts.await
}
