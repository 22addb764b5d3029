//! `History.WatchChanges`: every batch with the objects that it changed. Each watch replays the log for itself, as fast as its client
//! reads, so it costs the core nothing, and skips nothing.

mod feed;

use self::feed::{Feed, Selection};
use super::history::kind_of;
use super::stream::Replies;
use crate::engine::core::Core;
use crate::registry::{Context, PastReader, Registry, check_role};
use api::kinds::{EVENT, Verb};
use api::{ApiError, reason, v1};
use domain::ObjectKind;
use domain::consequences::Consequences;
use domain::id::Revision;
use resources::Resource;
use server_store::past::{Past, Recent, Target};
use std::pin::pin;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tonic::Status;

const KINDS_MAX: usize = 1_000;
/// How many replies may wait for a client, besides those of one portion of the feed.
const REPLIES_MAX: usize = 2;
/// How long a client without news waits for a bookmark, which shows that this server is alive.
const BOOKMARK_AFTER: Duration = Duration::from_millis(2_500);
/// A watch ends after so many bookmarks without a leader, because this server may be cut off.
const LEADERLESS_BOOKMARKS_MAX: u32 = 3;

/// Starts a watch. It ends where the request says, with an error, or when the stream is dropped.
pub(super) async fn start(
    registry: &Registry,
    context: Context,
    request: v1::WatchChangesRequest,
) -> Result<Replies<v1::WatchChangesReply>, ApiError> {
    check(&context, &request)?;
    let (core, reader) = (registry.forward().core().clone(), registry.past().clone());
    let since = request.since_revision.filter(|_| !request.from_oldest).map(Revision);
    let consequences = (!request.request_id.is_empty()).then(|| Consequences::of(request.request_id.clone()));
    let is_from_now = since.is_none() && !request.from_oldest && consequences.is_none();
    let until = request.until_revision.map(Revision);
    let has_end = until.is_some_and(|until| until <= core.state().revision);
    // Without a leader this server may be cut off, and the client should go to another one.
    let needs_present = is_from_now || !has_end && (request.until_now || core.status().leader.is_none());
    let now =
        if needs_present { registry.forward().read(false, context.deadline).await? } else { core.state() }.revision;
    if let Some(since) = since {
        registry.reach(Target::NotBeyond(since), false, context.deadline).await?;
    }
    let permit = reader.watch_permit()?;
    let since = if is_from_now { Some(now) } else { since };
    let end = until.into_iter().chain(request.until_now.then_some(now)).min();
    let v1::WatchChangesRequest { from_oldest, kinds, namespace, name, request_id, events_only, .. } = request;
    let selection = Selection { caller: context.caller, kinds, namespace, name, consequences, events_only };
    let own_reader = reader.clone();
    let open = move |past: &Past, recent: &Recent| {
        let start = match &selection.consequences {
            None => since,
            // Only the batch of the request says which objects are meant, so a watch that is resumed reads it again.
            Some(consequences) => {
                let batches = recent.ring.between(Revision(0), recent.ring.revision());
                batches.iter().find(|one| consequences.begin_with(&one.batch)).map(|one| one.batch.base)
            }
        };
        let start = start.map_or_else(|| past.oldest(recent).map(|oldest| oldest.revision), Ok)?;
        let replay = past.seek(Target::NotBeyond(start), recent)?;
        let sent = since.unwrap_or(if selection.consequences.is_some() { Revision(0) } else { start });
        Ok(Feed::new(own_reader, replay, selection, sent, end, from_oldest))
    };
    let feed = reader.read(open).await?;
    let (replies, stream) = mpsc::channel(REPLIES_MAX);
    let mut watch = Watch { core, reader, replies, bookmark: feed.bookmark(), sent_at: Instant::now() };
    tokio::spawn(async move {
        if let Err(Stop::Failed(error)) = watch.run(feed, &request_id).await {
            // The client may be gone.
            let _ = watch.replies.send(Err(error.into())).await;
        }
        drop(permit);
    });
    Ok(Replies::new(stream))
}

fn check(context: &Context, request: &v1::WatchChangesRequest) -> Result<(), ApiError> {
    check_role(&context.caller, Verb::Watch, &EVENT)?;
    if KINDS_MAX < request.kinds.len() {
        return Err(ApiError::invalid(
            "kinds",
            &format!("may have {KINDS_MAX} entries, and has {}", request.kinds.len()),
        ));
    }
    if request.from_oldest && !request.request_id.is_empty() {
        return Err(ApiError::invalid("requestId", "cannot be combined with fromOldest"));
    }
    // A custom kind has its group in its name. It may have existed only in the past.
    for name in request.kinds.iter().filter(|name| !name.contains('.')) {
        let kind = kind_of("kinds", name, ObjectKind::ALL)?;
        if let Some(resource) = Resource::all().iter().find(|one| one.kind == Some(kind) && !request.events_only) {
            check_role(&context.caller, Verb::Watch, &resource.row)?;
        }
    }
    Ok(())
}

/// The error for a request that no batch after `oldest` has. Another server may keep earlier batches.
fn unknown_request(id: &str, oldest: Revision, last: Revision) -> ApiError {
    let text = format!("no kept event has the request id {id:?} up to revision {last}");
    if oldest == Revision(0) {
        return ApiError::new(reason::NOT_FOUND, format!("{text}: a request that changes nothing has no events"));
    }
    ApiError::new(reason::COMPACTED, format!("{text}: the past is known from revision {oldest} on"))
        .with_detail("floor", oldest)
}

enum Stop {
    ClientGone,
    Failed(ApiError),
}

impl From<ApiError> for Stop {
    fn from(error: ApiError) -> Self {
        Self::Failed(error)
    }
}

struct Watch {
    core: Core,
    reader: PastReader,
    replies: mpsc::Sender<Result<v1::WatchChangesReply, Status>>,
    /// It says how far the client is.
    bookmark: v1::WatchChangesReply,
    sent_at: Instant,
}

impl Watch {
    async fn run(&mut self, mut feed: Feed, request_id: &str) -> Result<(), Stop> {
        let began_at = feed.revision();
        self.send_bookmark().await?;
        while !feed.is_over() {
            if feed.needs_batch() {
                self.wait_beyond(feed.revision()).await?;
            }
            let reader = self.reader.clone();
            let portion = reader.continue_at(feed.revision(), move |past, recent| Ok((feed.next(past, recent)?, feed)));
            let replies;
            (replies, feed) = self.keep_alive(portion).await??;
            for reply in replies {
                self.send(reply).await?;
            }
            self.bookmark = feed.bookmark();
            if BOOKMARK_AFTER <= self.sent_at.elapsed() {
                self.send_bookmark().await?;
            }
        }
        if feed.lacks_request() {
            return Err(unknown_request(request_id, began_at, feed.revision()).into());
        }
        self.send_bookmark().await
    }

    /// Waits until this server has a batch after a revision.
    async fn wait_beyond(&mut self, revision: Revision) -> Result<(), Stop> {
        let core = self.core.clone();
        let is_cut_off = async {
            let mut leaderless_looks = 0;
            while leaderless_looks < LEADERLESS_BOOKMARKS_MAX {
                tokio::time::sleep(BOOKMARK_AFTER).await;
                leaderless_looks = if core.status().leader.is_some() { 0 } else { leaderless_looks + 1 };
            }
        };
        let next = async {
            tokio::select! {
                reached = core.state_at(Revision(revision.0 + 1)) => reached.map(drop).map_err(ApiError::from),
                () = is_cut_off => Err(ApiError::no_leader()),
            }
        };
        Ok(self.keep_alive(next).await??)
    }

    /// Sends bookmarks while it waits.
    async fn keep_alive<T>(&mut self, future: impl Future<Output = T>) -> Result<T, Stop> {
        let mut future = pin!(future);
        loop {
            tokio::select! {
                biased;
                () = self.replies.closed() => return Err(Stop::ClientGone),
                done = &mut future => return Ok(done),
                () = sleep_until(self.sent_at + BOOKMARK_AFTER) => self.send_bookmark().await?,
            }
        }
    }

    async fn send_bookmark(&mut self) -> Result<(), Stop> {
        self.send(self.bookmark.clone()).await
    }

    async fn send(&mut self, reply: v1::WatchChangesReply) -> Result<(), Stop> {
        self.replies.send(Ok(reply)).await.map_err(|_| Stop::ClientGone)?;
        self.sent_at = Instant::now();
        Ok(())
    }
}
