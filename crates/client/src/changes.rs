//! The batches of the log with the objects that they changed, followed from server to server.

use messages::v1::history_client::HistoryClient;
use messages::{reason, v1};
use tonic::Streaming;

use crate::connection::{Client, REPLY_BYTES_MAX};
use crate::error::Error;
use crate::resuming::{Next, Resumable, ended};

/// Every batch after a revision, once and in order. When a server ends or falls silent, the watch goes on at another one.
#[derive(Debug)]
pub struct Changes {
    client: Client,
    request: v1::WatchChangesRequest,
    stream: Resumable<v1::WatchChangesReply>,
    /// The parts of the next batch that have arrived.
    begun: v1::WatchChangesReply,
    /// How many servers have lacked the next batch.
    lacking: usize,
}

impl Changes {
    /// Starts to watch. Batches from this moment on are not missed, even if the first one is asked for later.
    ///
    /// # Errors
    /// As [`Client::read`]; the reason `Compacted` if no server keeps the batches after `since_revision`.
    pub async fn start(client: &Client, mut request: v1::WatchChangesRequest) -> Result<Self, Error> {
        if request.since_revision.is_none() && !request.from_oldest && request.request_id.is_empty() {
            // Without a revision, the watch could not go on if it breaks before its first reply.
            request.since_revision = Some(crate::objects::status(client, false, client.answer_ms).await?.revision);
        }
        let stream = Resumable::new(open(client, &request).await?);
        Ok(Self { client: client.clone(), request, stream, begun: v1::WatchChangesReply::default(), lacking: 0 })
    }

    /// The next whole batch. One without events and changes only says how far the watch is. `None` at the end of a watch that has one.
    ///
    /// # Errors
    /// As [`Changes::start`], if no server goes on with the watch.
    pub async fn next(&mut self) -> Result<Option<v1::WatchChangesReply>, Error> {
        loop {
            let v1::WatchChangesRequest { until_now, until_revision, request_id, .. } = &self.request;
            let has_end = *until_now || until_revision.is_some() || !request_id.is_empty();
            let status = match self.stream.next().await {
                Ok(Next::Reply(reply)) => match self.add(reply) {
                    Some(batch) => return Ok(Some(batch)),
                    None => continue,
                },
                Ok(Next::End) if has_end => return Ok(None),
                Ok(Next::End) => ended(),
                Ok(Next::Broken(status)) => status,
                // A server that has been away lacks batches that the others may have.
                Err(Error::Status(status))
                    if reason::of(&status) == reason::COMPACTED
                        && self.lacking + 1 < self.client.addresses().count() =>
                {
                    self.lacking += 1;
                    status
                }
                Err(error) => return Err(error),
            };
            self.begun = v1::WatchChangesReply::default();
            self.stream.resume(&self.client, status, open(&self.client, &self.request)).await?;
        }
    }

    /// Returns the batch if this is its last part.
    fn add(&mut self, mut reply: v1::WatchChangesReply) -> Option<v1::WatchChangesReply> {
        self.begun.events.append(&mut reply.events);
        self.begun.changes.append(&mut reply.changes);
        if reply.has_more {
            return None;
        }
        if self.request.since_revision.replace(reply.revision) != Some(reply.revision) {
            self.lacking = 0;
        }
        self.request.from_oldest = false;
        let v1::WatchChangesReply { events, changes, .. } = std::mem::take(&mut self.begun);
        Some(v1::WatchChangesReply { events, changes, ..reply })
    }
}

async fn open(client: &Client, request: &v1::WatchChangesRequest) -> Result<Streaming<v1::WatchChangesReply>, Error> {
    let call = |channel| {
        let request = request.clone();
        async move { HistoryClient::new(channel).max_decoding_message_size(REPLY_BYTES_MAX).watch_changes(request).await }
    };
    Box::pin(client.read_past(call)).await
}
