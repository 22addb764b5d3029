//! Joins the streams that `get --watch` follows: the events of the kinds with a message, and the changes of each other kind.

use api::v1;
use client::dynamic::{self, ApiResource, ChangeType, DynamicObject, ListOptions};
use client::{Client, Watch};
use console::error::CliError;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// How many updates may wait to be printed. The streams are not read meanwhile.
const UPDATES_MAX: usize = 16;

/// The news of one stream.
pub(super) enum Update {
    /// Events that happened together.
    Events(Vec<v1::Event>),
    /// An object after it was added or modified.
    Changed(ApiResource, DynamicObject),
}

/// The streams. They end when it is dropped.
pub(super) struct Feed {
    readers: JoinSet<()>,
    sender: mpsc::Sender<Result<Update, client::Error>>,
    updates: mpsc::Receiver<Result<Update, client::Error>>,
}

impl Feed {
    pub(super) fn new() -> Self {
        let (sender, updates) = mpsc::channel(UPDATES_MAX);
        Self { readers: JoinSet::new(), sender, updates }
    }

    pub(super) async fn add_events(&mut self, client: &Client, request: v1::WatchRequest) -> Result<(), CliError> {
        let mut watch = Watch::start(client, request).await?;
        let sender = self.sender.clone();
        self.readers.spawn(async move {
            while let Some(reply) = watch.next().await.transpose() {
                if sender.send(reply.map(|reply| Update::Events(reply.events))).await.is_err() {
                    return;
                }
            }
        });
        Ok(())
    }

    pub(super) async fn add_changes(
        &mut self,
        client: &Client,
        resource: &ApiResource,
        options: &ListOptions,
        since: Option<u64>,
    ) -> Result<(), CliError> {
        let mut watch = dynamic::Watch::start(client, resource, options, since).await?;
        let (sender, resource) = (self.sender.clone(), resource.clone());
        self.readers.spawn(async move {
            loop {
                let update = match watch.next().await {
                    // Only objects that exist are printed, as for the other kinds.
                    Ok(change) if change.r#type == ChangeType::Deleted => continue,
                    change => change.map(|change| Update::Changed(resource.clone(), change.object)),
                };
                if sender.send(update).await.is_err() {
                    return;
                }
            }
        });
        Ok(())
    }

    /// The next update of any stream, or the error of one. `None` if there is no stream, or one has ended.
    pub(super) async fn next(&mut self) -> Result<Option<Update>, CliError> {
        tokio::select! {
            biased;
            update = self.updates.recv() => Ok(update.transpose()?),
            ended = self.readers.join_next() => match ended {
                Some(Err(error)) => Err(CliError::refused(format!("a watch has failed: {error}"))),
                Some(Ok(())) | None => Ok(None),
            },
        }
    }
}
