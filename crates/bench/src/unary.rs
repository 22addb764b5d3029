//! Sends unary changes as the client libraries do: with a recent log revision in the metadata `holdfast-sent-after`.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use api::cluster::SENT_AFTER_METADATA;
use api::v1::cluster_client::ClusterClient;
use api::v1::services_client::ServicesClient;
use api::{reason, v1};
use client::Channel;
use tonic::Status;

/// A connection, and the highest revision that it and its clones have seen.
#[derive(Clone, Debug)]
pub(super) struct Unary {
    channel: Channel,
    revision: Arc<AtomicU64>,
}

impl Unary {
    pub(super) fn new(channel: Channel) -> Self {
        Self { channel, revision: Arc::default() }
    }

    /// Applies a service. An attempt whose revision is too old is not executed, and is sent again with a newer one.
    pub(super) async fn apply(&self, change: v1::ApplyServiceRequest) -> Result<(), Status> {
        loop {
            let mut request = tonic::Request::new(change.clone());
            request.metadata_mut().insert(SENT_AFTER_METADATA, self.revision.load(Ordering::Relaxed).into());
            match ServicesClient::new(self.channel.clone()).apply(request).await {
                Ok(reply) => {
                    self.revision.fetch_max(reply.get_ref().revision, Ordering::Relaxed);
                    return Ok(());
                }
                Err(status) if reason::of(&status) == reason::REQUEST_EXPIRED => {
                    let status = ClusterClient::new(self.channel.clone()).status(v1::StatusRequest::default()).await?;
                    self.revision.fetch_max(status.get_ref().revision, Ordering::Relaxed);
                }
                Err(status) => return Err(status),
            }
        }
    }
}
