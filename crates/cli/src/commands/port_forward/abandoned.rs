//! A client that has closed its connection looks like one that has only ended its side, and waits for an answer. So such
//! connections stay open while their pod is silent, but only so many that there is room for new ones.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, oneshot};

/// How many such connections are kept. They take places at their node, too, which all clients share.
pub(super) const KEPT_MAX: usize = 32;
/// A connection counts after so long without data from the pod.
const IDLE_MIN: Duration = Duration::from_secs(2);

/// The connections that may be abandoned, the oldest first. Each ends when its sender is dropped.
#[derive(Debug, Default)]
pub(super) struct Abandoned(Mutex<VecDeque<oneshot::Sender<()>>>);

impl Abandoned {
    /// Returns when a connection whose client has ended its side has to give way. `heard` is notified of its data from the pod.
    pub(super) async fn until_displaced(&self, heard: &Notify) {
        loop {
            let displaced = async {
                tokio::time::sleep(IDLE_MIN).await;
                self.add().await
            };
            tokio::select! {
                biased;
                () = heard.notified() => {}
                _ = displaced => return,
            }
        }
    }

    fn add(&self) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.retain(|other| !other.is_closed());
        kept.push_back(sender);
        if KEPT_MAX < kept.len() {
            kept.pop_front();
        }
        receiver
    }
}
