//! The events of a cluster, followed from server to server.

use futures_util::future::BoxFuture;
use messages::v1;
use messages::v1::history_client::HistoryClient;

use crate::connection::Client;
use crate::error::Error;
use crate::read;
use crate::resuming::{Next, Resumable, ended};

/// A filter for every event that the servers keep, up to the present.
#[must_use]
pub fn whole_history() -> v1::WatchRequest {
    v1::WatchRequest { from_oldest: true, until_now: true, ..v1::WatchRequest::default() }
}

/// All events of a watch that ends at the present ([`v1::WatchRequest::until_now`]). For a client of the past, those up to its moment.
///
/// # Errors
/// As [`Watch::next`].
pub async fn past_events(client: &Client, request: v1::WatchRequest) -> Result<Vec<v1::Event>, Error> {
    past_events_boxed(client, request).await
}

fn past_events_boxed(client: &Client, request: v1::WatchRequest) -> BoxFuture<'_, Result<Vec<v1::Event>, Error>> {
    Box::pin(async move {
        let (mut present, mut is_first) = (client.clone(), request.from_oldest);
        let last = present.past.take().map_or(u64::MAX, |past| past.revision);
        let mut watch = Watch::start(&present, request).await?;
        let mut events = Vec::new();
        while let Some(reply) = watch.next().await? {
            if std::mem::take(&mut is_first) && last < reply.revision {
                let text = format!("the events up to revision {} are no longer listed", reply.revision);
                return Err(Error::Status(tonic::Status::out_of_range(text)));
            }
            events.extend(reply.events.into_iter().filter(|event| event.revision <= last));
        }
        Ok(events)
    })
}

/// Events as they happen. When a server ends or falls silent, the watch goes on at another one, after the last revision
/// that it has seen: no event is missed, and none comes twice. If no server takes over at once, it [warns](crate::report_outages).
#[derive(Debug)]
pub struct Watch {
    client: Client,
    request: v1::WatchRequest,
    stream: Resumable<v1::WatchReply>,
}

impl Watch {
    /// Starts to watch. Events from this moment on are not missed, even if the first reply is asked for later.
    ///
    /// # Errors
    /// As [`Client::read`]; a status with the code `OUT_OF_RANGE` if events after `since_revision` are not kept any more.
    pub async fn start(client: &Client, mut request: v1::WatchRequest) -> Result<Self, Error> {
        if client.past.is_some() {
            return Err(Error::Past);
        }
        if client.is_lasting() && request.since_revision.is_none() && !request.from_oldest {
            // Without a revision, the watch could not go on if it breaks before its first reply.
            request.since_revision = Some(crate::objects::status(client, false, client.answer_ms).await?.revision);
        }
        let stream = read!(client, HistoryClient.watch(request.clone()))?;
        Ok(Self { client: client.clone(), request, stream: Resumable::new(stream) })
    }

    /// The next events, which happened together. `None` at the end of a watch that ends at the present.
    ///
    /// # Errors
    /// As [`Watch::start`], if no server goes on with the watch.
    pub async fn next(&mut self) -> Result<Option<v1::WatchReply>, Error> {
        loop {
            let status = match self.stream.next().await? {
                Next::Reply(reply) => {
                    self.request.from_oldest = false;
                    self.request.since_revision = Some(reply.revision);
                    return Ok(Some(reply));
                }
                Next::End if self.request.until_now => return Ok(None),
                Next::End => ended(),
                Next::Broken(status) => status,
            };
            let (client, request) = (&self.client, &self.request);
            // Without a revision, it is not known which events this watch has missed.
            if !request.from_oldest && request.since_revision.is_none() {
                return Err(Error::Status(status));
            }
            self.stream.resume(client, status, async { read!(client, HistoryClient.watch(request.clone())) }).await?;
        }
    }
}
