//! Watches: every change of the selected objects, once and in order, as one line of JSON each.

use super::failure::Failure;
use super::lines::{Lines, Sight, line};
use super::observed::{Gate, Passage};
use super::output::{self, Gone, Writer, next_piece};
use super::query::{Query, conflicting};
use super::route::Target;
use super::{Call, Response, lists, media};
use crate::engine::core::Core;
use crate::engine::renderer::Renderer;
use crate::net::connections::HangUp;
use crate::registry::{At, Follower, Snapshot, Update};
use api::kinds::Verb;
use api::{ApiError, reason};
use domain::change::Seen;
use domain::id::{Key, Revision};
use resources::{Filter, Form, Item};
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::iter::from_fn;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// The time between two bookmarks.
const BOOKMARK_AFTER: Duration = Duration::from_secs(60);
/// A server that has known no leader for so long may be cut off, and ends its watches.
const LEADERLESS_MAX: Duration = Duration::from_secs(10);
/// How often a watch that a fault holds back looks whether that has ended.
const HELD_LOOK_AFTER: Duration = Duration::from_millis(50);
/// No watch lasts longer.
const TIMEOUT_MAX: Duration = Duration::from_secs(24 * 3_600);
/// The annotation of the bookmark after the objects that exist.
const INITIAL_EVENTS_END: &str = "k8s.io/initial-events-end";

/// Starts a watch.
pub(super) async fn respond(call: Call, target: &Target, form: Form) -> Result<Response, Failure> {
    let (kube, context, query, resource) = (&call.kube, &call.context, &call.query, &target.resource);
    let (filter, at, asked_for_objects) = (query.filter(target)?, query.at()?, initial_events(query)?);
    let ends_at = end_of(query)?;
    let place = kube.watches.take(1)?;

    let core = kube.registry.forward().core().clone();
    // A server without a leader may be cut off, and one that lacks the client's revision may be behind.
    let is_doubtful =
        core.status().leader.is_none() || matches!(at, At::NotOlderThan(revision) if core.state().revision < revision);
    let known = kube.registry.state_for(
        context,
        Verb::Watch,
        resource,
        if is_doubtful || at == At::Present { At::Present } else { At::Any },
    );
    let present = known.await?.revision;
    let (after, snapshot) = match (at, asked_for_objects) {
        (At::NotOlderThan(revision), None | Some(false)) => (revision, None),
        (_, Some(false)) => (present, None),
        _ => {
            let at = if at == At::Present { At::Any } else { at };
            let snapshot = call.snapshot(Verb::Watch, resource, at).await?;
            (snapshot.revision, Some(snapshot))
        }
    };
    let follower = kube.registry.follow(context, resource, &filter, after)?;
    let (writer, response) = output::streamed(media::JSON, Some(Arc::clone(&call.origin.hang_up)));
    let watch = Watch {
        lines: Arc::new(Lines::new(resource, form, &kube.registry.cluster(), Arc::clone(&kube.lines))),
        filter: Arc::new(filter),
        renderer: kube.renderer.clone(),
        hang_up: Arc::clone(&call.origin.hang_up),
        has_bookmarks: query.flag("allowWatchBookmarks"),
        gate: call.observed.as_ref().map(|observed| observed.gate()),
        core,
        writer,
        follower,
        ends_at,
    };
    let start = match snapshot {
        Some(snapshot) => Start::Objects { snapshot, first: target.key(), is_marked: asked_for_objects.is_some() },
        None if present < after && is_doubtful => Start::Lost { present },
        None => Start::Changes,
    };
    let end = call.end();
    tokio::spawn(async move {
        if watch.run(start, end).await.is_err() {
            tracing::debug!("a client has left its watch");
        }
        drop(place);
    });
    Ok(response)
}

/// Starts a watch of a kind that never has objects. `bookmark` is an empty object of that kind.
pub(super) fn of_nothing(call: &Call, mut bookmark: Value) -> Result<Response, Failure> {
    let ends_at = end_of(&call.query)?;
    let is_marked = initial_events(&call.query)? == Some(true) && call.query.flag("allowWatchBookmarks");
    let place = call.kube.watches.take(1)?;
    let (writer, response) = output::streamed(media::JSON, Some(Arc::clone(&call.origin.hang_up)));
    let watch = async move {
        if is_marked {
            bookmark["metadata"]["annotations"] = json!({INITIAL_EVENTS_END: "true"});
            writer.write(line("BOOKMARK", &bookmark)).await?;
        }
        tokio::select! {
            () = sleep_until(ends_at) => {}
            () = writer.closed() => return Err(Gone),
        }
        writer.finish().await
    };
    call.spawn(async move {
        if watch.await.is_err() {
            tracing::debug!("a client has left its watch");
        }
        drop(place);
    });
    Ok(response)
}

/// The time at which a new watch ends.
fn end_of(query: &Query) -> Result<Instant, Failure> {
    let seconds = query.number("timeoutSeconds")?.and_then(|seconds| u64::try_from(seconds).ok());
    let timeout = seconds.filter(|seconds| *seconds > 0).map_or(TIMEOUT_MAX, Duration::from_secs);
    Ok(Instant::now() + timeout.min(TIMEOUT_MAX))
}

/// Whether the client asks for the objects that exist, if it says so.
fn initial_events(query: &Query) -> Result<Option<bool>, Failure> {
    match (query.choice("sendInitialEvents"), query.text("resourceVersionMatch")) {
        (None, "") => Ok(None),
        (Some(asked), "NotOlderThan") => Ok(Some(asked)),
        (None, _) => Err(conflicting("resourceVersionMatch", "in a watch, needs sendInitialEvents")),
        (Some(_), _) => Err(conflicting("resourceVersionMatch", "must be NotOlderThan for sendInitialEvents")),
    }
}

/// How a watch begins.
enum Start {
    /// With the changes after a revision.
    Changes,
    /// With the objects that exist, and if `is_marked`, with a bookmark after them.
    Objects { snapshot: Snapshot, first: Key, is_marked: bool },
    /// The cluster has never reached the client's revision, or has lost it in a restore. To wait for it would skip changes.
    Lost { present: Revision },
}

struct Watch {
    core: Core,
    follower: Follower,
    gate: Option<Gate>,
    filter: Arc<Filter>,
    lines: Arc<Lines>,
    renderer: Renderer,
    writer: Writer,
    hang_up: Arc<HangUp>,
    has_bookmarks: bool,
    ends_at: Instant,
}

impl Watch {
    /// `end` is that of the caller's token.
    async fn run(mut self, start: Start, end: impl Future<Output = ApiError>) -> Result<(), Gone> {
        let failure = tokio::select! {
            biased;
            why = end => Some(why),
            failure = self.send_all(start) => failure?,
        };
        if let Some(failure) = failure {
            self.writer.write(line("ERROR", &Failure::from(failure).to_json())).await?;
        }
        self.writer.finish().await
    }

    /// Returns the error that ends the watch before its time.
    async fn send_all(&mut self, start: Start) -> Result<Option<ApiError>, Gone> {
        match start {
            Start::Changes => {}
            Start::Objects { snapshot, first, is_marked } => {
                self.send_objects(snapshot, first).await?;
                if is_marked {
                    self.bookmark(Some(json!({INITIAL_EVENTS_END: "true"}))).await?;
                }
            }
            Start::Lost { present } => {
                let text = format!(
                    "the cluster is at resource version {present}, before {}: list again",
                    self.follower.cursor()
                );
                return Ok(Some(ApiError::new(reason::COMPACTED, text)));
            }
        }
        self.follow().await
    }

    /// Sends the oldest version first, because some clients go on from the version of the last line.
    async fn send_objects(&self, snapshot: Snapshot, first: Key) -> Result<(), Gone> {
        let filter = Arc::clone(&self.filter);
        let lines = Arc::clone(&self.lines);
        let items = self.renderer.run(move || {
            let mut items: Vec<Item> = lists::select(&snapshot, &filter, &first).collect();
            items.sort_by_key(Item::version);
            items
        });
        let texts = items.await.into_iter().map(move |item| lines.render(Seen::Added, &item, item.version()));
        self.renderer.write(&self.writer, texts).await
    }

    /// Sends changes until the time is over, or until an error.
    async fn follow(&mut self) -> Result<Option<ApiError>, Gone> {
        let mut cut_off = std::pin::pin!(cut_off(self.core.clone()));
        let mut bookmark_at = Instant::now() + BOOKMARK_AFTER;
        loop {
            let is_outdated = self.follower.is_outdated();
            let passage = self.gate.as_mut().map_or(Passage::Open, |gate| gate.check(self.follower.cursor()));
            let updates = match passage {
                Passage::Open => self.follower.take(),
                Passage::Held => Ok(None),
                Passage::Expired => Err(self.follower.expiry()),
            };
            let is_behind = match updates {
                Ok(Some(updates)) => self.send_updates(updates).await.map(|()| true)?,
                Ok(None) => false,
                Err(expired) => return Ok(Some(expired)),
            };
            let now = Instant::now();
            // As in Kubernetes, the client watches again, and gets the objects by the new definition.
            if is_outdated && !is_behind {
                self.ends_at = now;
            }
            if bookmark_at.min(self.ends_at) <= now {
                self.bookmark(None).await?;
                bookmark_at = now + BOOKMARK_AFTER;
            }
            if self.ends_at <= now {
                return Ok(None);
            }
            if is_behind {
                tokio::task::consume_budget().await;
                continue;
            }
            tokio::select! {
                () = self.follower.changed(), if passage == Passage::Open => {}
                () = sleep(HELD_LOOK_AFTER), if passage == Passage::Held => {}
                () = sleep_until(bookmark_at.min(self.ends_at)) => {}
                () = self.writer.closed() => return Err(Gone),
                () = &mut cut_off => {
                    // Behind a load balancer, the next connection may lead to another server.
                    self.hang_up.gently.notify_one();
                    return Ok(Some(ApiError::no_leader()));
                }
            }
        }
    }

    async fn send_updates(&self, updates: Vec<Update>) -> Result<(), Gone> {
        if updates.is_empty() {
            return Ok(());
        }
        let filter = Arc::clone(&self.filter);
        let select = move || updates.into_iter().filter_map(|update| update.seen_by(&filter)).collect();
        let mut sights: VecDeque<Sight> =
            if self.filter.is_cheap() { select() } else { self.renderer.run(select).await };
        while let Some(first) = sights.front() {
            let is_new = || self.lines.cached(first).is_none();
            // Another watch may render the line while this one waits for its turn.
            let turn = if is_new() { Some(self.renderer.turn().await) } else { None };
            let turn = turn.filter(|_| is_new());
            let piece;
            if let Some(turn) = turn {
                let lines = Arc::clone(&self.lines);
                let render = move || (next_piece(from_fn(|| Some(lines.of_change(&sights.pop_front()?)))), sights);
                (piece, sights) = turn.run(render).await;
            } else {
                piece =
                    next_piece(from_fn(|| self.lines.cached(sights.front()?).inspect(|_| drop(sights.pop_front()))));
            }
            if !piece.is_empty() {
                self.writer.write(piece).await?;
            }
        }
        Ok(())
    }

    /// Tells a client that wants it up to which revision it has all changes.
    async fn bookmark(&self, annotations: Option<Value>) -> Result<(), Gone> {
        if !self.has_bookmarks {
            return Ok(());
        }
        let mut metadata = json!({"resourceVersion": self.follower.cursor().to_string()});
        if let Some(annotations) = annotations {
            metadata["annotations"] = annotations;
        }
        self.writer.write(self.lines.bookmark(metadata)).await
    }
}

/// Waits until this server has known no leader for [`LEADERLESS_MAX`].
async fn cut_off(core: Core) {
    let mut topology = core.topology();
    loop {
        let has_leader = topology.borrow_and_update().leader.is_some();
        tokio::select! {
            () = sleep(LEADERLESS_MAX), if !has_leader => return,
            changed = topology.changed() => changed.expect("invariant: the handle on the core keeps the sender"),
        }
    }
}
