//! Keeps the names of services and pods up to date with the state of this server, and sends them to its subscribers:
//! the DNS servers of agents. The rules are in `domain::names`.
//!
//! One task updates the names after each change of the state. For each subscriber, the current names are compared with
//! those that it received last, so a slow subscriber gets one update for many changes.

use crate::engine::core::Core;
use crate::engine::long_work::make_room;
use api::internal::NamesFrame;
use domain::Names;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tonic::Status;

/// The maximum number of services or pods in a message.
const OBJECTS_PER_FRAME_MAX: usize = 256;
/// How many messages may wait for one subscriber.
pub(crate) const FRAMES_MAX: usize = 4;
/// The minimum time between two updates of the names. Changes during this time are sent together.
const PAUSE: Duration = Duration::from_millis(20);

/// Keeps the names up to date with the state of the server, as long as it runs.
pub(crate) fn keep(core: &Core) -> watch::Receiver<Names> {
    let mut states = core.states();
    let mut seen = Arc::clone(&states.borrow_and_update());
    let mut names = Names::of(&seen);
    let (told, listening) = watch::channel(names.clone());
    tokio::spawn(async move {
        while states.changed().await.is_ok() {
            let state = Arc::clone(&states.borrow_and_update());
            // A service with a new selector is compared with all pods of its namespace.
            if make_room(|| names.follow(&seen, &state)) {
                told.send_replace(names.clone());
            }
            seen = state;
            tokio::time::sleep(PAUSE).await;
        }
    });
    listening
}

/// Sends all names to a subscriber, and then the changes, until it disconnects.
pub(crate) async fn tell(mut names: watch::Receiver<Names>, frames: mpsc::Sender<Result<NamesFrame, Status>>) {
    let mut known = None;
    loop {
        let now = names.borrow_and_update().clone();
        for update in now.news_since(known.as_ref(), OBJECTS_PER_FRAME_MAX) {
            if frames.send(Ok(NamesFrame { update: codec::encode(&update).into() })).await.is_err() {
                return;
            }
        }
        known = Some(now);
        tokio::select! {
            () = frames.closed() => return,
            changed = names.changed() => if changed.is_err() {
                return;
            },
        }
    }
}
