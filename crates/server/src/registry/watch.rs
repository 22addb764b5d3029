//! One watch: sends the events that its client wants, the objects that they changed, and bookmarks.

use super::authorize::authorize;
use super::watchers::{Filter, Place, Watchers};
use super::{Context, Registry};
use crate::engine::core::Core;
use api::ApiError;
use api::convert::events_to_wire;
use api::kinds::{EVENT, Verb};
use api::v1::{self, WatchReply, WatchedObject};
use api::watched::{self, Changes, SET_STATUS_CHANGED, with_former_copies};
use control_core::watch::Poll;
use domain::id::{Key, Revision};
use domain::record::Record;
use domain::{AppliedBatch, Event, ObjectKind, Rejection, State, revisions_of, uid_text};
use prost::Message as _;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::Instant;

/// How many replies may wait for a watcher. A watcher that reads too slowly falls behind, and finally gets an error.
const REPLIES_MAX: usize = 16;
/// How many replies with objects may wait for a watcher. They are larger.
const OBJECT_REPLIES_MAX: usize = 2;
/// How long a watcher without news waits for a bookmark, which tells it the current revision, and that this server is alive.
const BOOKMARK_AFTER: Duration = Duration::from_millis(2_500);
/// A watcher without new events gets an error after so many checks without a leader. Not sooner, because a new leader
/// may be elected soon.
const LEADERLESS_LOOKS_MAX: u32 = 3;
/// More events are split into several replies, because clients limit the size of a message.
const EVENTS_PER_REPLY_MAX: usize = 1_000;
/// So are more bytes of objects, unless it is one object.
const OBJECT_BYTES_PER_REPLY_MAX: usize = 1 << 20;

/// The events that a watch sends, and where it begins and ends.
#[derive(Clone, Debug, Default)]
pub(crate) struct WatchOptions {
    pub(crate) filter: Filter,
    /// The watch begins after this revision; at the present if there is none.
    pub(crate) since: Option<Revision>,
    /// It begins with the oldest event that is available.
    pub(crate) from_oldest: bool,
    /// It ends at the present.
    pub(crate) until_now: bool,
}

impl Registry {
    /// A permit for a watch that an adapter runs itself. It counts until it is dropped.
    pub(crate) fn watch_permit(&self) -> Result<OwnedSemaphorePermit, ApiError> {
        self.watchers.permit()
    }

    /// Starts a watch. It ends with an error, or when the receiver is dropped.
    pub(crate) async fn watch(
        &self,
        context: &Context,
        WatchOptions { filter, since, from_oldest, until_now }: WatchOptions,
    ) -> Result<mpsc::Receiver<Result<WatchReply, ApiError>>, ApiError> {
        authorize(&context.caller, Verb::Watch, &EVENT)?;
        for kind in filter.kinds.iter().filter(|_| filter.with_objects) {
            let row = self.kinds.get(kind.as_str());
            let row = row.ok_or_else(|| ApiError::invalid("kinds", &format!("{kind} has no objects to watch")))?;
            authorize(&context.caller, Verb::Watch, row)?;
        }
        let core = self.forward.core().clone();
        let since = if from_oldest { None } else { since };
        let applied = core.ring().revision();
        // This server may be behind the one from which the client has its revision, or its objects.
        let may_be_behind = filter.with_objects || since.is_some_and(|since| since > applied);
        // Without a leader it may be cut off, and the client should go to another one.
        let needs_present = until_now || may_be_behind || core.status().leader.is_none();
        let now = if needs_present { self.forward.read(false, context.deadline).await?.revision } else { applied };
        let cursor = since.unwrap_or(now);
        if cursor > now {
            return Err(Rejection::RevisionAhead { expected: cursor, actual: now }.into());
        }
        if !from_oldest && let Poll::Compacted { floor } = core.ring().poll(cursor) {
            return Err(compacted(floor));
        }
        let permit = self.watchers.permit()?;
        let (replies, receiver) = mpsc::channel(if filter.with_objects { OBJECT_REPLIES_MAX } else { REPLIES_MAX });
        let watcher = Watcher {
            core,
            watchers: self.watchers.clone(),
            filter,
            cursor,
            told: cursor,
            told_at: Instant::now(),
            end: until_now.then_some(now),
            had_former_copies: None,
            replies,
        };
        tokio::spawn(async move {
            watcher.run(from_oldest).await;
            drop(permit);
        });
        Ok(receiver)
    }
}

/// A watch and its client.
#[derive(Debug)]
struct Watcher {
    core: Core,
    watchers: Watchers,
    filter: Filter,
    /// The events up to this revision have been read,
    cursor: Revision,
    /// and the client knows that up to this revision,
    told: Revision,
    /// since this moment.
    told_at: Instant,
    /// The revision at which the watch ends, if any.
    end: Option<Revision>,
    /// For a watch with objects: the pods that had former copies at the cursor, once that is known.
    had_former_copies: Option<BTreeSet<Key>>,
    replies: mpsc::Sender<Result<WatchReply, ApiError>>,
}

/// The watch has ended: the client is gone, or has got an error.
struct Ended;

impl Watcher {
    async fn run(mut self, from_oldest: bool) {
        // The stream ends in any case.
        let _ = self.send_all(from_oldest).await;
    }

    async fn send_all(&mut self, from_oldest: bool) -> Result<(), Ended> {
        if from_oldest {
            self.begin_with_oldest().await?;
        }
        if self.filter.with_objects {
            Box::pin(self.pass_objects(self.cursor, self.cursor)).await?;
            // The client learns at once that it is up to date.
            self.bookmark().await?;
        }
        let Some(end) = self.end else { return self.follow().await };
        self.read_until(end).await?;
        if self.told == self.cursor { Ok(()) } else { self.bookmark().await }
    }

    /// Sends the revision after which events are available, and then the oldest ones. Both are read under one lock,
    /// because the oldest events may be compacted a moment later.
    async fn begin_with_oldest(&mut self) -> Result<(), Ended> {
        self.cursor = Revision::default();
        let first = {
            let ring = self.core.ring();
            if let Poll::Compacted { floor } = ring.poll(self.cursor) {
                self.cursor = floor;
            }
            ring.poll(self.cursor)
        };
        self.send(WatchReply { revision: self.cursor.0, bookmark: true, ..WatchReply::default() }).await?;
        if let Poll::Next(batches) = first {
            for applied in batches {
                self.pass(&applied).await?;
            }
        }
        Ok(())
    }

    /// Sends the events that are still in memory, up to `end`.
    async fn read_until(&mut self, end: Revision) -> Result<(), Ended> {
        while self.cursor < end {
            let poll = self.core.ring().poll(self.cursor);
            match poll {
                Poll::Next(batches) => {
                    for applied in batches {
                        self.pass(&applied).await?;
                    }
                }
                Poll::UpToDate => return Ok(()),
                Poll::Compacted { floor } => return self.fail(compacted(floor)).await,
            }
        }
        Ok(())
    }

    /// Sends new events until the client is gone.
    async fn follow(&mut self) -> Result<(), Ended> {
        loop {
            let mut place = self.watchers.join(self.filter.clone());
            self.read_until(place.since).await?;
            self.take_from(&mut place).await?;
            // All events up to this revision have been sent. The next ones are read from the ring.
            self.cursor = self.cursor.max(place.missed_after().unwrap_or_default());
        }
    }

    /// Sends the events that arrive at a place in the table of watchers, until the place is lost.
    async fn take_from(&mut self, place: &mut Place) -> Result<(), Ended> {
        let mut leaderless_looks = 0;
        loop {
            tokio::select! {
                biased;
                () = self.replies.closed() => return Err(Ended),
                () = tokio::time::sleep_until(self.told_at + BOOKMARK_AFTER) => {
                    self.cursor = self.cursor.max(place.caught_up_to().unwrap_or_default());
                    self.bookmark().await?;
                    leaderless_looks = if self.core.status().leader.is_some() { 0 } else { leaderless_looks + 1 };
                    if leaderless_looks >= LEADERLESS_LOOKS_MAX {
                        return self.fail(ApiError::no_leader()).await;
                    }
                }
                next = place.next() => match next {
                    Some(applied) => self.pass(&applied).await?,
                    None => return Ok(()),
                },
            }
        }
    }

    /// Sends a batch. No batch between the cursor and this one concerns the client. The future is boxed, so that a watch that waits
    /// does not keep memory for it.
    async fn pass(&mut self, applied: &AppliedBatch) -> Result<(), Ended> {
        Box::pin(self.pass_batch(applied)).await
    }

    async fn pass_batch(&mut self, applied: &AppliedBatch) -> Result<(), Ended> {
        if applied.revision <= self.cursor {
            return Ok(());
        }
        if self.filter.with_objects {
            return self.pass_objects(self.cursor.max(applied.batch.base), applied.revision).await;
        }
        let mut events = self.stored_events(applied);
        // A watch that ends at the present is a reading of the log.
        if self.end.is_none() {
            let counted = self.counting_events(applied);
            if !counted.is_empty() {
                let state = self.core.state_at(applied.revision).await.map_err(|_| Ended)?;
                add_status_events(&mut events, counted, &state);
            }
        }
        if !self.filter.labels.is_empty() && !events.is_empty() {
            let state = self.core.state_at(applied.revision).await.map_err(|_| Ended)?;
            events.retain(|event| {
                subject(&state, event).is_none_or(|record| self.filter.labels.selects(record.labels()))
            });
        }
        self.cursor = applied.revision;
        self.send_events(events, Vec::new(), applied.batch.at_ms).await
    }

    /// Sends all events after `since` up to the present, which is not before `at_least`, with the objects as they are now. The
    /// objects come first: if the stream breaks, the revision that the client has is not beyond them.
    async fn pass_objects(&mut self, since: Revision, at_least: Revision) -> Result<(), Ended> {
        let state = self.core.state_at(at_least).await.map_err(|_| Ended)?;
        let (floor, batches) = {
            let ring = self.core.ring();
            (ring.floor(), ring.between(since, state.revision))
        };
        if since < floor {
            return self.fail(compacted(floor)).await;
        }
        let all: Vec<&Event> = batches.iter().flat_map(|applied| &applied.batch.events).collect();
        if all.iter().any(|event| matches!(event, Event::RollCallBegan { .. })) {
            // The cluster has lost changes that the client may have seen.
            return self.fail(compacted(state.revision)).await;
        }
        let had_former_copies = self.had_former_copies.replace(with_former_copies(&state));
        let changes = Changes { since, had_former_copies: had_former_copies.as_ref(), events: all, state: &state };
        let mut objects = Vec::new();
        let mut bytes = 0;
        for kind in self.filter.kinds.clone() {
            for key in changes.of_kind(kind) {
                if !self.filter.selects(kind, &key) {
                    continue;
                }
                let object = watched::to_wire(&state, kind, &key);
                let size = object.encoded_len();
                if bytes + size > OBJECT_BYTES_PER_REPLY_MAX && !objects.is_empty() {
                    let (revision, at_ms, objects) = (self.cursor.0, state.at_ms, std::mem::take(&mut objects));
                    self.send(WatchReply { revision, at_ms, objects, has_more: true, ..WatchReply::default() }).await?;
                    bytes = 0;
                }
                bytes += size;
                objects.push(object);
            }
        }
        let mut events: Vec<_> = batches.iter().flat_map(|applied| self.stored_events(applied)).collect();
        add_status_events(
            &mut events,
            batches.iter().flat_map(|applied| self.counting_events(applied)).collect(),
            &state,
        );
        self.cursor = state.revision;
        self.send_events(events, objects, state.at_ms).await
    }

    /// The wanted events of a batch that come after the cursor.
    fn stored_events(&self, applied: &AppliedBatch) -> Vec<v1::Event> {
        let shows = |revision: Revision, event: &Event, caller: &str| {
            self.cursor < revision && self.filter.shows(event, caller)
        };
        events_to_wire(&applied.cluster, &applied.batch, &applied.subjects, shows)
    }

    /// For each wanted set, the revision and the time of the last event of a batch that may change its status.
    fn counting_events(&self, applied: &AppliedBatch) -> BTreeMap<Key, (Revision, u64)> {
        let new = revisions_of(&applied.batch).filter(|(revision, _)| self.cursor < *revision);
        new.filter_map(|(revision, event)| Some((self.filter.set_counting(event)?, (revision, applied.batch.at_ms))))
            .collect()
    }

    /// Sends the events up to the cursor. The first reply has the objects, too.
    async fn send_events(
        &mut self,
        events: Vec<v1::Event>,
        mut objects: Vec<WatchedObject>,
        at_ms: u64,
    ) -> Result<(), Ended> {
        let mut rest = events.into_iter().peekable();
        while rest.peek().is_some() || !objects.is_empty() {
            let mut events: Vec<_> = rest.by_ref().take(EVENTS_PER_REPLY_MAX).collect();
            let last = events.last().map_or(0, |event| event.revision);
            events.extend(rest.next_if(|event| event.revision == last));
            let is_last = rest.peek().is_none();
            let (revision, has_more) =
                (if is_last { self.cursor.0 } else { last }, !is_last && self.filter.with_objects);
            let objects = std::mem::take(&mut objects);
            self.send(WatchReply { revision, at_ms, events, bookmark: false, objects, has_more }).await?;
        }
        Ok(())
    }

    /// Sends the current revision.
    async fn bookmark(&mut self) -> Result<(), Ended> {
        let at_ms = self.core.state().at_ms;
        self.send(WatchReply { revision: self.cursor.0, at_ms, bookmark: true, ..WatchReply::default() }).await
    }

    async fn send(&mut self, reply: WatchReply) -> Result<(), Ended> {
        self.told = Revision(reply.revision);
        self.replies.send(Ok(reply)).await.map_err(|_| Ended)?;
        self.told_at = Instant::now();
        Ok(())
    }

    async fn fail(&self, why: ApiError) -> Result<(), Ended> {
        self.replies.send(Err(why)).await.map_err(|_| Ended)?;
        Err(Ended)
    }
}

/// The object that an event is about.
fn subject(state: &State, event: &v1::Event) -> Option<Record> {
    watched::find(state, ObjectKind::from_name(&event.kind)?, &Key::new(&event.namespace, &event.name))
}

/// Adds an event for each of these sets that exists, in the order of the revisions.
fn add_status_events(events: &mut Vec<v1::Event>, counted: BTreeMap<Key, (Revision, u64)>, state: &State) {
    events.extend(counted.into_iter().filter_map(|(key, (revision, at_ms))| {
        Some(v1::Event {
            revision: revision.0,
            at_ms,
            actor: "watch".to_owned(),
            r#type: SET_STATUS_CHANGED.to_owned(),
            kind: ObjectKind::StatefulSet.to_string(),
            namespace: key.namespace.to_string(),
            name: key.name.to_string(),
            uid: uid_text(&state.cluster, state.sets.get(&key)?.meta.uid),
            message: format!("the pods of statefulset {} changed", key.name),
            derived: true,
            ..v1::Event::default()
        })
    }));
    events.sort_by_key(|event| event.revision);
}

fn compacted(floor: Revision) -> ApiError {
    let message = format!(
        "compacted: the oldest available revision is {floor}; list the objects, and watch from the revision of that list"
    );
    ApiError::new(api::reason::COMPACTED, message).with_detail("floor", floor)
}
