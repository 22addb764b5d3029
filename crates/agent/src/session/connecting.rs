//! Opens a connection to a server. The timeout is short, unless the handshakes of TCP and TLS have been late again and again.

use std::time::Duration;

use access::Channel;
use access::dial::Connector;
use agent_core::Patience;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::time::Instant;
use tonic::transport::Error;

pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The two handshakes take 8 s behind a delay of 2 s.
const SLOW_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// During the long timeout, a further attempt begins so often. The cause may be a partition, and TCP's own growing pauses would
/// delay the node's return after it.
const FURTHER_ATTEMPT_PAUSE: Duration = Duration::from_secs(2);

pub(super) async fn connect(way: &Connector, patience: &mut Patience) -> Result<Channel, Error> {
    let attempt = |timeout| {
        let way = way.clone().with(|endpoint| endpoint.connect_timeout(timeout));
        Box::pin(async move { way.connect().await })
    };
    with_patience(attempt, patience).await
}

/// Returns the first result of an attempt. `attempt` takes its timeout.
async fn with_patience<T, E, F: Future<Output = Result<T, E>>>(
    attempt: impl Fn(Duration) -> F,
    patience: &mut Patience,
) -> Result<T, E> {
    let began_at = Instant::now();
    let timeout = if patience.is_extended() { SLOW_CONNECT_TIMEOUT } else { CONNECT_TIMEOUT };
    let mut attempts = FuturesUnordered::new();
    let result = loop {
        attempts.push(attempt(timeout));
        if let Ok(Some(result)) = tokio::time::timeout(FURTHER_ATTEMPT_PAUSE, attempts.next()).await {
            break result;
        }
    };
    let is_late = began_at.elapsed() >= CONNECT_TIMEOUT;
    // A quick failure may have a local cause, and says nothing about the link.
    if is_late || result.is_ok() {
        patience.note(is_late);
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether connecting succeeds, and its duration in seconds. Attempts that begin before the cut ends get no response.
    async fn outcome(patience: &mut Patience, handshake_s: u64, cut_s: u64) -> (bool, u64) {
        let began_at = Instant::now();
        let attempt = |timeout| {
            let takes_s = if began_at.elapsed().as_secs() < cut_s { 3_600 } else { handshake_s };
            tokio::time::timeout(timeout, tokio::time::sleep(Duration::from_secs(takes_s)))
        };
        (with_patience(attempt, patience).await.is_ok(), began_at.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn the_timeout_is_long_only_while_handshakes_are_late() {
        let mut patience = Patience::default();
        let table = [
            ("a dead server", 0, 99, (false, 1)),
            ("the next server", 0, 0, (true, 0)),
            ("a delay begins", 8, 0, (false, 1)),
            ("the delay lasts", 8, 0, (false, 1)),
            ("the third attempt waits", 8, 0, (true, 8)),
            ("so does the next session", 8, 0, (true, 8)),
            ("a partition", 0, 99, (false, 10)),
            ("the partition ends", 0, 3, (true, 4)),
            ("a quick handshake", 0, 0, (true, 0)),
            ("a dead server again", 0, 99, (false, 1)),
        ];
        for (case, handshake_s, cut_s, expected) in table {
            assert_eq!(outcome(&mut patience, handshake_s, cut_s).await, expected, "{case}");
        }
    }
}
