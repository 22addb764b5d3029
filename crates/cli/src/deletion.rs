//! Waits until objects that are being deleted are gone.

use std::time::Duration;

use client::{Client, Resource, objects};
use tokio::time::Instant;

use crate::commands::why;
use crate::error::CliError;

/// The pause between two reads of an object that is being deleted.
const GONE_PAUSE_MS: u64 = 100;

/// An object that is being deleted.
pub(crate) struct PendingDeletion {
    pub(crate) resource: Resource,
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// Tells the object from its successor, which has the same name. `None`: it is gone already.
    pub(crate) uid: Option<String>,
}

impl PendingDeletion {
    /// The object that has this name now.
    pub(crate) async fn find(
        client: &Client,
        resource: Resource,
        namespace: &str,
        name: String,
    ) -> Result<Self, CliError> {
        let uid = uid_of(client, resource, namespace, &name).await?;
        Ok(Self { resource, namespace: namespace.to_owned(), name, uid })
    }

    /// Waits until it is gone.
    pub(crate) async fn wait_gone(&self, client: &Client, deadline: Option<Instant>) -> Result<(), CliError> {
        let Self { resource, namespace, name, uid } = self;
        while uid.is_some() && uid_of(client, *resource, namespace, name).await? == *uid {
            if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                let target = format!("{}/{name}", resource.word());
                return Err(CliError::refused(format!("timed out: {target} is not deleted yet"))
                    .hint(why::command(namespace, &target)));
            }
            tokio::time::sleep(Duration::from_millis(GONE_PAUSE_MS)).await;
        }
        Ok(())
    }
}

async fn uid_of(client: &Client, resource: Resource, namespace: &str, name: &str) -> Result<Option<String>, CliError> {
    let found = objects::find(client, resource, namespace, name).await?;
    Ok(found.and_then(|object| object.metadata().map(|metadata| metadata.uid.clone())))
}
