//! Receives the names of services and pods from the server of the session. They stay in use after the session has
//! ended, until the next server sends newer ones.
//!
//! Simulated nodes do not subscribe.

use std::time::Duration;

use access::Channel;
use agent_core::Backoff;
use api::internal::NamesRequest;
use api::internal::agents_client::AgentsClient;
use domain::Names;
use domain::names::NamesUpdate;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tonic::Status;

/// The pauses before names are requested again from a server that does not send them.
const BACKOFF: Backoff = Backoff::new(1_000, 4_000);
/// The maximum size of a message: it has room for a service with a hundred thousand written endpoints.
const FRAME_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The known names, and whether a server keeps them up to date.
#[derive(Clone, Debug)]
pub(crate) struct Known {
    pub(crate) names: watch::Receiver<Names>,
    /// Whether a server sends changes. While none does, the last known names are used.
    pub(crate) is_told: watch::Receiver<bool>,
}

impl Known {
    /// The same names, but each change comes later: by `delay`, or by up to twice that if it follows another one.
    pub(crate) fn delayed(&self, delay: Duration, tasks: &mut JoinSet<()>) -> Self {
        if delay.is_zero() {
            return self.clone();
        }
        let mut present = self.names.clone();
        let (sender, names) = watch::channel(present.borrow().clone());
        tasks.spawn(async move {
            while present.changed().await.is_ok() {
                let names = present.borrow_and_update().clone();
                tokio::time::sleep(delay).await;
                sender.send_replace(names);
            }
        });
        Self { names, is_told: self.is_told.clone() }
    }
}

/// Receives the names from the server, and publishes them in [`Known`].
#[derive(Clone, Debug)]
pub(crate) struct NamesReceiver {
    names: watch::Sender<Names>,
    is_told: watch::Sender<bool>,
}

/// A receiver, and the names that it publishes: none at first.
pub(crate) fn names_channel() -> (NamesReceiver, Known) {
    let (names, known_names) = watch::channel(Names::default());
    let (is_told, known_is_told) = watch::channel(false);
    (NamesReceiver { names, is_told }, Known { names: known_names, is_told: known_is_told })
}

impl NamesReceiver {
    /// Receives names until the future is dropped.
    pub(crate) async fn listen(&self, channel: Channel) {
        // This is reset when the call or the session ends.
        let _told = Told(&self.is_told);
        let mut backoff = BACKOFF;
        loop {
            match self.receive(channel.clone()).await {
                Ok(()) => tracing::debug!("names: the server tells no more"),
                Err(status) => tracing::debug!(%status, "names: the server does not tell"),
            }
            self.is_told.send_replace(false);
            tokio::time::sleep(Duration::from_millis(backoff.pause_ms(fastrand::u64(..)))).await;
        }
    }

    async fn receive(&self, channel: Channel) -> Result<(), Status> {
        let mut client = AgentsClient::new(channel).max_decoding_message_size(FRAME_BYTES_MAX);
        let mut frames = client.names(NamesRequest { takes_selectors: true }).await?.into_inner();
        let mut next = Names::default();
        while let Some(frame) = frames.message().await? {
            let update: NamesUpdate =
                codec::decode(&frame.update).map_err(|error| Status::internal(error.to_string()))?;
            if next.update(update) {
                self.names.send_replace(next.clone());
                self.is_told.send_replace(true);
            }
        }
        Ok(())
    }
}

/// Records, when it is dropped, that no server sends changes any more.
struct Told<'a>(&'a watch::Sender<bool>);

impl Drop for Told<'_> {
    fn drop(&mut self) {
        self.0.send_replace(false);
    }
}
