//! The changes of the objects of one kind, followed from server to server.

use std::collections::VecDeque;

use messages::v1;
use messages::v1::objects_client::ObjectsClient;

use super::{ApiResource, DynamicObject, ListOptions};
use crate::connection::Client;
use crate::error::Error;
use crate::read;
use crate::resuming::{Next, Resumable, ended};

/// The type of a change. An object that begins to match the selectors is added, and one that ceases to is deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeType {
    /// The object is new.
    Added,
    /// The object has changed.
    Modified,
    /// The object is gone.
    Deleted,
}

/// One change of an object.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Change {
    /// The type of the change.
    pub r#type: ChangeType,
    /// The object after the change, or the last state of a deleted one.
    pub object: DynamicObject,
}

/// Changes as they happen. When a server ends or falls silent, the watch goes on at another one: no change is missed, and none
/// comes twice.
#[derive(Debug)]
pub struct Watch {
    client: Client,
    request: v1::WatchObjectsRequest,
    stream: Resumable<v1::WatchObjectsReply>,
    /// The rest of the last reply.
    unread: VecDeque<Change>,
}

impl Watch {
    /// Starts to watch after a revision, such as that of a [list](super::list), or else from now on.
    ///
    /// # Errors
    /// As [`Client::read`]; a status with the code `OUT_OF_RANGE` if the changes after `since` are not kept any more.
    pub async fn start(
        client: &Client,
        resource: &ApiResource,
        options: &ListOptions,
        since: Option<u64>,
    ) -> Result<Self, Error> {
        if client.past.is_some() {
            return Err(Error::Past);
        }
        let since = match since {
            Some(revision) => revision,
            // Without a revision, the watch could not go on if it breaks before its first reply.
            None => crate::objects::status(client, false, client.answer_ms).await?.revision,
        };
        let ListOptions { namespace, label_selector, field_selector, with_cells } = options.clone();
        let request = v1::WatchObjectsRequest {
            api_version: resource.api_version().to_owned(),
            kind: resource.kind().to_owned(),
            namespace,
            label_selector,
            field_selector,
            since_revision: Some(since),
            with_table: with_cells,
        };
        let stream = read!(client, ObjectsClient.watch(request.clone()))?;
        Ok(Self { client: client.clone(), request, stream: Resumable::new(stream), unread: VecDeque::new() })
    }

    /// The next change.
    ///
    /// # Errors
    /// As [`Watch::start`], if no server goes on with the watch.
    pub async fn next(&mut self) -> Result<Change, Error> {
        loop {
            if let Some(change) = self.unread.pop_front() {
                return Ok(change);
            }
            let status = match self.stream.next().await? {
                Next::Reply(reply) => {
                    self.take(reply)?;
                    continue;
                }
                Next::End => ended(),
                Next::Broken(status) => status,
            };
            let (client, request) = (&self.client, &self.request);
            self.stream.resume(client, status, async { read!(client, ObjectsClient.watch(request.clone())) }).await?;
        }
    }

    fn take(&mut self, reply: v1::WatchObjectsReply) -> Result<(), Error> {
        let columns = reply.columns.into();
        let change = |change: v1::ObjectChange| {
            let r#type = match change.r#type.as_str() {
                "ADDED" => ChangeType::Added,
                "DELETED" => ChangeType::Deleted,
                _ => ChangeType::Modified,
            };
            Ok(Change { r#type, object: DynamicObject::from_wire(change.object, &columns)? })
        };
        self.unread = reply.changes.into_iter().map(change).collect::<Result<_, Error>>()?;
        self.request.since_revision = Some(reply.revision);
        Ok(())
    }
}
