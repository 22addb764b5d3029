//! The stream of a watch, which goes on at another server when its own ends or falls silent.

use std::time::Duration;

use tokio::time::Instant;
use tonic::{Status, Streaming};

use crate::connection::{Client, ROUND_PAUSE, is_worth_another_try};
use crate::error::Error;
use crate::outage::resuming;

/// Servers send a bookmark at least every three seconds. One that is silent for so long is frozen, or cut off.
const SILENCE_MAX: Duration = Duration::from_secs(7);

/// The result of waiting for a reply.
pub(crate) enum Next<T> {
    Reply(T),
    /// The server has ended the stream.
    End,
    /// Another server may go on.
    Broken(Status),
}

/// The status of a stream that was not meant to end.
pub(crate) fn ended() -> Status {
    Status::unavailable("the server ended the watch")
}

#[derive(Debug)]
pub(crate) struct Resumable<T> {
    stream: Streaming<T>,
    /// When the stream broke from which nothing has come since.
    broken_at: Option<Instant>,
    /// Since when a reply is waited for. It outlasts a call of [`Self::next`] that is dropped.
    waiting_since: Option<Instant>,
}

impl<T> Resumable<T> {
    pub(crate) const fn new(stream: Streaming<T>) -> Self {
        Self { stream, broken_at: None, waiting_since: None }
    }

    /// Waits for the next reply. A server sends bookmarks while nothing happens, so its silence breaks the stream.
    pub(crate) async fn next(&mut self) -> Result<Next<T>, Error> {
        let silent_at = *self.waiting_since.get_or_insert_with(Instant::now) + SILENCE_MAX;
        let message = tokio::select! {
            biased;
            message = self.stream.message() => message,
            () = tokio::time::sleep_until(silent_at) => {
                Err(Status::unavailable("the server of the watch is silent"))
            }
        };
        match message {
            Ok(Some(reply)) => {
                (self.broken_at, self.waiting_since) = (None, None);
                Ok(Next::Reply(reply))
            }
            Ok(None) => Ok(Next::End),
            Err(status) if is_worth_another_try(&status) => Ok(Next::Broken(status)),
            Err(status) => Err(Error::Status(status)),
        }
    }

    /// Goes on with the stream that `open` starts at another server, unless no reply has come for the time limit of the client.
    pub(crate) async fn resume(
        &mut self,
        client: &Client,
        status: Status,
        open: impl Future<Output = Result<Streaming<T>, Error>>,
    ) -> Result<(), Error> {
        let broken_at = *self.broken_at.get_or_insert_with(Instant::now);
        if Duration::from_millis(client.answer_ms) <= broken_at.elapsed() {
            return Err(Error::Status(status));
        }
        client.prefer_next();
        tokio::time::sleep(ROUND_PAUSE).await;
        self.stream = resuming(&status, open).await?;
        self.waiting_since = None;
        Ok(())
    }
}
