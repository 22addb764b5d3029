//! Waits until objects that are being deleted are gone.

use std::time::Duration;

use client::Client;
use console::error::CliError;
use console::print;
use tokio::time::Instant;

use crate::any_object::{self, AnyObject};
use crate::commands::why;
use crate::kinds::Kind;

/// The pause between two reads of an object that is being deleted.
const GONE_PAUSE_MS: u64 = 100;

/// An object that is being deleted.
pub(crate) struct PendingDeletion {
    pub(crate) kind: Kind,
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// Tells the object from its successor, which has the same name. `None`: it is gone already.
    pub(crate) uid: Option<String>,
}

impl PendingDeletion {
    /// The object that has this name now.
    pub(crate) async fn find(client: &Client, kind: Kind, namespace: &str, name: String) -> Result<Self, CliError> {
        let uid = any_object::find(client, &kind, namespace, &name).await?.map(|object| object.uid().to_owned());
        Ok(Self { kind, namespace: namespace.to_owned(), name, uid })
    }

    /// Waits until it is gone.
    pub(crate) async fn wait_gone(&self, client: &Client, deadline: Option<Instant>) -> Result<(), CliError> {
        let Self { kind, namespace, name, uid } = self;
        let Some(uid) = uid else { return Ok(()) };
        while let Some(object) =
            any_object::find(client, kind, namespace, name).await?.filter(|found| found.uid() == uid)
        {
            if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                let target = format!("{}/{name}", kind.word());
                let reason =
                    kept_by(&object).map(|finalizers| format!(": it is kept by {finalizers}")).unwrap_or_default();
                return Err(CliError::refused(format!("timed out: {target} is not deleted yet{reason}"))
                    .inspect_with(why::command(namespace, &target)));
            }
            tokio::time::sleep(Duration::from_millis(GONE_PAUSE_MS)).await;
        }
        Ok(())
    }
}

/// Names the finalizers that keep an object which is being deleted, if there are any.
pub(crate) fn kept_by(object: &AnyObject) -> Option<String> {
    let metadata = object.metadata().filter(|metadata| !metadata.deletion_timestamp.is_empty())?;
    match metadata.finalizers.as_slice() {
        [] => None,
        [only] => Some(format!("the finalizer {only}")),
        several => Some(format!("the finalizers {}", print::some_names(several))),
    }
}
