//! Watches: every change of the selected objects, once and in order, and bookmarks between them.

use super::read::filter_of;
use super::render::Renderer;
use super::resource_of;
use crate::engine::core::Core;
use crate::engine::long_work::make_room;
use crate::grpc::stream::Replies;
use crate::registry::{At, Context, Follower, Registry, Update};
use api::kinds::Verb;
use api::v1;
use api::{ApiError, reason};
use domain::Rejection;
use domain::change::Seen;
use domain::id::Revision;
use prost::Message as _;
use resources::{Filter, Item};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

/// How many replies may wait for a client. One that reads too slowly falls behind, and finally gets an error.
const REPLIES_MAX: usize = 2;
/// A reply ends with the change that brings it to this size.
const REPLY_BYTES: usize = 1 << 20;
/// How long a client without news waits for a bookmark, which shows that this server is alive.
const BOOKMARK_AFTER: Duration = Duration::from_millis(2_500);
/// A watch ends after so many bookmarks without a leader, because this server may be cut off.
const LEADERLESS_BOOKMARKS_MAX: u32 = 3;

/// Starts a watch. It ends with an error, or when the stream is dropped.
pub(super) async fn start(
    registry: &Registry,
    context: &Context,
    request: &v1::WatchObjectsRequest,
) -> Result<Replies<v1::WatchObjectsReply>, ApiError> {
    let resource = &resource_of(registry, context, Verb::Watch, (&request.api_version, &request.kind)).await?;
    let filter = filter_of(resource, &request.namespace, &request.label_selector, &request.field_selector)?;
    let present = registry.state_for(context, Verb::Watch, resource, At::Present).await?.revision;
    let since = request.since_revision.map_or(present, Revision);
    if since > present {
        return Err(Rejection::RevisionAhead { expected: since, actual: present }.into());
    }
    let permit = registry.watch_permit()?;
    let mut follower = registry.follow(context, resource, &filter, since)?;
    // The call itself fails if the changes are compacted.
    let first = follower.take()?;
    let (replies, stream) = mpsc::channel(REPLIES_MAX);
    let renderer = Renderer::new(registry, resource, request.with_table);
    let core = registry.forward().core().clone();
    let watch = Watch { core, follower, filter, renderer, replies, sent_at: Instant::now() };
    tokio::spawn(async move {
        let Err(Ended) = watch.run(since, first).await;
        drop(permit);
    });
    Ok(Replies::new(stream))
}

/// The client is gone, or has got an error.
struct Ended;

struct Watch {
    core: Core,
    follower: Follower,
    filter: Filter,
    renderer: Renderer,
    replies: mpsc::Sender<Result<v1::WatchObjectsReply, Status>>,
    sent_at: Instant,
}

impl Watch {
    async fn run(mut self, since: Revision, first: Option<Vec<Update>>) -> Result<std::convert::Infallible, Ended> {
        self.send(since, Vec::new()).await?;
        self.send_updates(first.unwrap_or_default()).await?;
        let mut leaderless_bookmarks = 0;
        loop {
            let is_outdated = self.follower.is_outdated();
            let updates = match self.follower.take() {
                Ok(None) if is_outdated => {
                    return Err(self
                        .fail(ApiError::new(reason::COMPACTED, "the definition of the kind has changed: list again"))
                        .await);
                }
                Ok(updates) => updates,
                Err(compacted) => return Err(self.fail(compacted).await),
            };
            let is_behind = updates.is_some();
            self.send_updates(updates.unwrap_or_default()).await?;
            if self.sent_at.elapsed() >= BOOKMARK_AFTER {
                self.send(self.follower.cursor(), Vec::new()).await?;
                leaderless_bookmarks = if self.core.status().leader.is_some() { 0 } else { leaderless_bookmarks + 1 };
                if leaderless_bookmarks >= LEADERLESS_BOOKMARKS_MAX {
                    return Err(self.fail(ApiError::no_leader()).await);
                }
            }
            if is_behind {
                tokio::task::consume_budget().await;
                continue;
            }
            tokio::select! {
                () = self.follower.changed() => {}
                () = sleep_until(self.sent_at + BOOKMARK_AFTER) => {}
                () = self.replies.closed() => return Err(Ended),
            }
        }
    }

    /// Sends those of the updates up to the cursor that the client wants.
    async fn send_updates(&mut self, updates: Vec<Update>) -> Result<(), Ended> {
        if updates.is_empty() {
            return Ok(());
        }
        let seen: Vec<_> =
            make_room(|| updates.into_iter().filter_map(|update| update.seen_by(&self.filter)).collect());
        let mut rest = &seen[..];
        while !rest.is_empty() {
            let changes = make_room(|| self.render_first(rest));
            let (sent, later) = rest.split_at(changes.len());
            let last = sent.last().filter(|_| !later.is_empty());
            self.send(last.map_or(self.follower.cursor(), |(.., version)| *version), changes).await?;
            rest = later;
        }
        Ok(())
    }

    /// The changes for one reply. Those of one revision stay together, because a client goes on after the revision of a reply.
    fn render_first(&self, seen: &[(Seen, Item, Revision)]) -> Vec<v1::ObjectChange> {
        let mut changes = Vec::new();
        let mut bytes = 0;
        for together in seen.chunk_by(|(.., one), (.., other)| one == other) {
            for (seen, item, version) in together {
                let r#type = match seen {
                    Seen::Added => "ADDED",
                    Seen::Modified => "MODIFIED",
                    Seen::Deleted => "DELETED",
                };
                let change =
                    v1::ObjectChange { r#type: r#type.to_owned(), object: Some(self.renderer.object(item, *version)) };
                bytes += change.encoded_len();
                changes.push(change);
            }
            if bytes >= REPLY_BYTES {
                break;
            }
        }
        changes
    }

    async fn send(&mut self, revision: Revision, changes: Vec<v1::ObjectChange>) -> Result<(), Ended> {
        let columns = if changes.is_empty() { Vec::new() } else { self.renderer.columns() };
        self.replies
            .send(Ok(v1::WatchObjectsReply { revision: revision.0, changes, columns }))
            .await
            .map_err(|_| Ended)?;
        self.sent_at = Instant::now();
        Ok(())
    }

    async fn fail(&self, error: ApiError) -> Ended {
        if self.replies.send(Err(error.into())).await.is_err() {
            tracing::debug!("a client has left its watch before the error");
        }
        Ended
    }
}
