//! The log of one container, as a server sends it. When the connection breaks, as it does when an agent starts again, the
//! log goes on where it was.

use std::time::Duration;

use api::v1;
use api::v1::pods_client::PodsClient;
use client::{Client, read};
use console::error::CliError;
use tokio::time::Instant;
use tonic::{Code, Status, Streaming};

/// How long a broken connection is tried again.
const RESUME_MAX: Duration = Duration::from_secs(10);
/// The pause between two attempts.
const RESUME_PAUSE: Duration = Duration::from_millis(250);

/// The log of a container.
#[derive(Debug)]
pub(super) struct LogStream {
    client: Client,
    /// The request for the rest of the log: it has the last position that was received.
    request: v1::LogsRequest,
    replies: Streaming<v1::LogsReply>,
    /// How much data came after that position.
    received_bytes: usize,
    /// How much of it comes again, after the connection broke.
    repeated_bytes: usize,
    /// Since when the connection is broken, and why.
    broken: Option<(Instant, Status)>,
}

/// A part of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum LogPiece {
    Data(Vec<u8>),
    /// A gap in the log, described in a sentence.
    Missing(String),
}

impl LogStream {
    pub(super) async fn open(client: &Client, request: v1::LogsRequest) -> Result<Self, CliError> {
        let replies = read!(client, PodsClient.logs(request.clone()))?;
        Ok(Self { client: client.clone(), request, replies, received_bytes: 0, repeated_bytes: 0, broken: None })
    }

    /// The next piece; `None` at the end of the log.
    pub(super) async fn next(&mut self) -> Result<Option<LogPiece>, CliError> {
        loop {
            match self.replies.message().await {
                Ok(Some(reply)) => {
                    self.broken = None;
                    if let Some(piece) = self.take(reply) {
                        return Ok(Some(piece));
                    }
                }
                Ok(None) => return Ok(None),
                Err(status) => self.resume(status).await?,
            }
        }
    }

    fn take(&mut self, reply: v1::LogsReply) -> Option<LogPiece> {
        let v1::LogsReply { mut data, missing, position } = reply;
        if !position.is_empty() {
            let (since_seconds, since_time, tail_lines) = (None, String::new(), None);
            let request = std::mem::take(&mut self.request);
            self.request = v1::LogsRequest { after: position, since_seconds, since_time, tail_lines, ..request };
            (self.received_bytes, self.repeated_bytes) = (0, 0);
        }
        if let Some(gap) = missing {
            self.repeated_bytes = 0;
            return Some(LogPiece::Missing(describe(&gap)));
        }
        let repeated = self.repeated_bytes.min(data.len());
        self.repeated_bytes -= repeated;
        data.drain(..repeated);
        self.received_bytes += data.len();
        (!data.is_empty()).then_some(LogPiece::Data(data))
    }

    /// Asks for the rest of the log. Returns the error if that is not possible.
    async fn resume(&mut self, status: Status) -> Result<(), CliError> {
        let is_connection = status.code() == Code::Unavailable || std::error::Error::source(&status).is_some();
        let (since, first) = self.broken.get_or_insert_with(|| (Instant::now(), status)).clone();
        if !is_connection || self.request.after.is_empty() {
            return Err(first.into());
        }
        if client::resuming(&first, self.reopen(since)).await { Ok(()) } else { Err(first.into()) }
    }

    /// Returns false if no server goes on with the log in time.
    async fn reopen(&mut self, since: Instant) -> bool {
        while since.elapsed() < RESUME_MAX {
            tokio::time::sleep(RESUME_PAUSE).await;
            let request = &self.request;
            let logs = |channel| async move { PodsClient::new(channel).logs(request.clone()).await };
            let left = RESUME_MAX.saturating_sub(since.elapsed());
            if let Ok(replies) = self.client.read_within(u64::try_from(left.as_millis()).unwrap_or(0), logs).await {
                (self.replies, self.repeated_bytes) = (replies, self.received_bytes);
                return true;
            }
        }
        false
    }
}

fn describe(gap: &v1::LogGap) -> String {
    let count = |count: u64, one: &str| format!("{count} {one}{}", if count == 1 { "" } else { "s" });
    match gap {
        v1::LogGap { runs: 1, .. } => {
            "the log of a run of the container is missing here: it is not kept any more".to_owned()
        }
        v1::LogGap { runs: runs @ 2.., .. } => {
            format!("the logs of {runs} runs of the container are missing here: they are not kept any more")
        }
        v1::LogGap { lines: 0, .. } => {
            "lines may be missing here: the log was written faster than it was read".to_owned()
        }
        v1::LogGap { lines, bytes, .. } => {
            format!(
                "{} ({}) missing here: the log does not have them any more",
                count(*lines, "line"),
                count(*bytes, "byte")
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_says_how_much_is_missing() {
        let gap = |lines, bytes, runs| describe(&v1::LogGap { lines, bytes, runs });
        assert!(gap(1, 20, 0).starts_with("1 line (20 bytes) missing here"));
        assert!(gap(12, 1, 0).starts_with("12 lines (1 byte) missing here"));
        assert!(gap(0, 0, 0).starts_with("lines may be missing here"));
        assert!(gap(0, 0, 1).starts_with("the log of a run") && gap(0, 0, 2).starts_with("the logs of 2 runs"));
    }
}
