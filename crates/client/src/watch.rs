//! The events of a cluster, followed from server to server.

use api::v1;
use api::v1::history_client::HistoryClient;
use tokio::time::Instant;
use tonic::{Status, Streaming};

use std::time::Duration;

use crate::connection::{Client, ROUND_PAUSE, is_worth_another_try};
use crate::error::Error;
use crate::outage::resuming;
use crate::read;

/// Servers send a bookmark at least every three seconds. One that is silent for so long is frozen, or cut off.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(7);

/// A filter for every event that the servers keep, up to the present.
#[must_use]
pub fn whole_history() -> v1::WatchRequest {
    v1::WatchRequest { from_oldest: true, until_now: true, ..v1::WatchRequest::default() }
}

/// All events of a watch that ends at the present ([`v1::WatchRequest::until_now`]).
///
/// # Errors
/// As [`Watch::next`].
pub async fn past_events(client: &Client, request: v1::WatchRequest) -> Result<Vec<v1::Event>, Error> {
    let mut watch = Watch::start(client, request).await?;
    let mut events = Vec::new();
    while let Some(reply) = watch.next().await? {
        events.extend(reply.events);
    }
    Ok(events)
}

/// Events as they happen. When a server ends or falls silent, the watch goes on at another one, after the last revision
/// that it has seen: no event is missed, and none comes twice. If no server takes over at once, it [warns](crate::report_outages).
#[derive(Debug)]
pub struct Watch {
    client: Client,
    request: v1::WatchRequest,
    stream: Streaming<v1::WatchReply>,
    /// When the stream broke from which nothing has come since.
    broken_at: Option<Instant>,
    /// Since when a reply is waited for. It outlasts a call of [`Self::next`] that is dropped.
    waiting_since: Option<Instant>,
}

impl Watch {
    /// Starts to watch. Events from this moment on are not missed, even if the first reply is asked for later.
    ///
    /// # Errors
    /// As [`Client::read`]; a status with the code `OUT_OF_RANGE` if events after `since_revision` are not kept any more.
    pub async fn start(client: &Client, mut request: v1::WatchRequest) -> Result<Self, Error> {
        if client.is_lasting() && request.since_revision.is_none() && !request.from_oldest {
            // Without a revision, the watch could not go on if it breaks before its first reply.
            request.since_revision = Some(crate::objects::status(client, false, client.answer_ms).await?.revision);
        }
        let stream = read!(client, HistoryClient.watch(request.clone()))?;
        Ok(Self { client: client.clone(), request, stream, broken_at: None, waiting_since: None })
    }

    /// The next events, which happened together. `None` at the end of a watch that ends at the present.
    ///
    /// # Errors
    /// As [`Watch::start`], if no server goes on with the watch.
    pub async fn next(&mut self) -> Result<Option<v1::WatchReply>, Error> {
        loop {
            let silent_at = *self.waiting_since.get_or_insert_with(Instant::now) + SILENCE_MAX;
            let message = tokio::select! {
                biased;
                message = self.stream.message() => message,
                // Other clients also talk to servers of version 0.1.0, which send nothing while nothing happens.
                () = tokio::time::sleep_until(silent_at), if self.client.is_lasting() => {
                    Err(Status::unavailable("the server of the watch is silent"))
                }
            };
            let status = match message {
                Ok(Some(reply)) => {
                    (self.broken_at, self.waiting_since) = (None, None);
                    self.request.from_oldest = false;
                    self.request.since_revision = Some(reply.revision);
                    return Ok(Some(reply));
                }
                Ok(None) if self.request.until_now => return Ok(None),
                Ok(None) => Status::unavailable("the server ended the watch"),
                Err(status) if is_worth_another_try(&status) => status,
                Err(status) => return Err(Error::Status(status)),
            };
            self.resume(status).await?;
        }
    }

    /// Continues the watch at another server.
    async fn resume(&mut self, status: Status) -> Result<(), Error> {
        // Without a revision, it is not known which events this watch has missed.
        if !self.request.from_oldest && self.request.since_revision.is_none() {
            return Err(Error::Status(status));
        }
        let broken_at = *self.broken_at.get_or_insert_with(Instant::now);
        if Duration::from_millis(self.client.answer_ms) <= broken_at.elapsed() {
            return Err(Error::Status(status));
        }
        self.client.prefer_next();
        tokio::time::sleep(ROUND_PAUSE).await;
        let (client, request) = (&self.client, &self.request);
        self.stream = resuming(&status, async { read!(client, HistoryClient.watch(request.clone())) }).await?;
        self.waiting_since = None;
        Ok(())
    }
}
