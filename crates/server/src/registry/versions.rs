//! The objects of a resource at one revision, and every change after it. A list and the changes that follow give the state, on any
//! server.

use super::notices::{self, Notices};
use super::{Context, Registry, When, check_not_withdrawn, check_role};
use crate::engine::changes::Subscription;
use crate::engine::core::Core;
use crate::engine::long_work::make_room;
use api::kinds::Verb;
use api::{ApiError, reason};
use control_core::changes::{Expired, Listing};
use control_core::watch::Poll;
use domain::change::{Change, Seen};
use domain::config::ConfigKind;
use domain::id::{Key, Name, Revision};
use domain::record::{Store, StoreExt as _, store_of};
use domain::status::NOTED_SINCE;
use domain::{State, StoredKind};
use futures_util::FutureExt as _;
use futures_util::future::select_all;
use resources::{Filter, Item, Notice, Resource};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How long a server waits for a revision that it has not reached.
const CATCH_UP_MAX: Duration = Duration::from_secs(3);

/// The state that a read asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum At {
    /// One with every acknowledged change.
    Present,
    /// The one that this server has.
    Any,
    /// One that is not older than this.
    NotOlderThan(Revision),
    /// This very one.
    Exactly(Revision),
    /// One that is rebuilt from the log, without the values of its Secrets.
    Past(When),
}

impl From<When> for At {
    fn from(when: When) -> Self {
        match when {
            When { past: Some(_), .. } => Self::Past(when),
            When { stale: true, .. } => Self::Any,
            When { stale: false, .. } => Self::Present,
        }
    }
}

/// The objects of a resource at one revision.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(crate) revision: Revision,
    source: Source,
    /// The derived objects, if the resource also has written ones.
    derived: Option<Source>,
}

#[derive(Debug)]
enum Source {
    State(Listing),
    Log(Arc<Notices>),
}

impl Snapshot {
    /// The objects in the order of their keys, from `first` on. It may take long.
    pub(crate) fn items(&self, first: &Key) -> Box<dyn Iterator<Item = Item> + '_> {
        let mut written = self.source.items(first).peekable();
        let mut derived = self
            .derived
            .as_ref()
            .map(|source| source.items(first))
            .into_iter()
            .flatten()
            .filter(Item::is_shown)
            .peekable();
        Box::new(std::iter::from_fn(move || {
            // A written object hides a derived one of its name.
            derived.next_if(|one| written.peek().is_some_and(|other| one.key() == other.key()));
            derived.next_if(|one| written.peek().is_none_or(|other| one.key() < other.key())).or_else(|| written.next())
        }))
    }
}

impl Source {
    fn items(&self, first: &Key) -> Box<dyn Iterator<Item = Item> + '_> {
        match self {
            Self::State(listing) => Box::new(listing.records(first).map(Item::Record)),
            Self::Log(notices) => Box::new(notices.starting_at(first).iter().cloned()),
        }
    }
}

impl Registry {
    /// The name of the cluster, from which uids are made.
    pub(crate) fn cluster(&self) -> Name {
        self.forward.core().state().cluster.clone()
    }

    /// A state that is new enough, for a caller that may use this verb. Each of its objects has one content for one version.
    pub(crate) async fn state_for(
        &self,
        context: &Context,
        verb: Verb,
        resource: &Resource,
        at: At,
    ) -> Result<Arc<State>, ApiError> {
        check_role(&context.caller, verb, &resource.row)?;
        let core = self.forward.core();
        let state = match at {
            At::Present => self.forward.read(false, context.deadline).await?,
            At::Any => core.state(),
            At::Past(when) => self.state(when, context.deadline).await?,
            At::NotOlderThan(revision) | At::Exactly(revision) => {
                let reached = tokio::time::timeout(CATCH_UP_MAX, core.state_at(revision)).await;
                reached.map_err(|_| {
                    // Clients know this error by its first words.
                    let text = format!("Too large resource version: {revision}, current: {}", core.state().revision);
                    ApiError::new(reason::REVISION_AHEAD, text)
                })??
            }
        };
        // The first batches of every cluster have a lower level, and no objects.
        let is_empty =
            || state.kinds().filter_map(store_of).all(|store| store.by_key(&state, &Key::default()).next().is_none());
        state
            .check_level(NOTED_SINCE)
            .or_else(|low| if matches!(at, At::Past(_)) && is_empty() { Ok(()) } else { Err(low) })?;
        Ok(state)
    }

    /// All objects of a resource.
    pub(crate) async fn snapshot(
        &self,
        context: &Context,
        verb: Verb,
        resource: &Resource,
        at: At,
    ) -> Result<Snapshot, ApiError> {
        let core = self.forward.core();
        let state = self.state_for(context, verb, resource, at).await?;
        let revision = if let At::Exactly(revision) = at { revision } else { state.revision };
        let source = |store| match store {
            Store::Log => {
                let ring = core.ring();
                if revision < ring.floor() {
                    return Err(expired(revision, Expired { floor: ring.floor() }));
                }
                Ok(Source::Log(self.notices.at(revision, || ring.between(ring.floor(), state.revision))))
            }
            store => {
                let listing = core.changes().listing(store, Arc::clone(&state), revision);
                listing.map(Source::State).map_err(|why| expired(revision, why))
            }
        };
        Ok(Snapshot {
            revision,
            source: source(resource.row.store)?,
            derived: resource.derived.map(source).transpose()?,
        })
    }

    /// One object if it exists, and the revision at which it was looked for.
    pub(crate) async fn item(
        &self,
        context: &Context,
        resource: &Resource,
        key: &Key,
        at: At,
    ) -> Result<(Revision, Option<Item>), ApiError> {
        if resource.derived == Some(Store::Log) {
            let state = self.state_for(context, Verb::Get, resource, at).await?;
            let written = resource.row.store.find(&state, key).map(Item::Record);
            let is_there = |item: &Item| !matches!(at, At::Past(_)) || item.version() <= state.revision;
            let derived = || make_room(|| notices::find(self.forward.core(), key)).filter(is_there);
            return Ok((state.revision, written.or_else(derived)));
        }
        if resource.derived.is_some() {
            let snapshot = self.snapshot(context, Verb::Get, resource, at).await?;
            return Ok((snapshot.revision, make_room(|| snapshot.items(key).next().filter(|item| item.key() == key))));
        }
        let state = self.state_for(context, Verb::Get, resource, at).await?;
        Ok((state.revision, resource.row.store.find(&state, key).map(Item::Record)))
    }

    /// Follows the changes of a resource after a revision. Some that the filter does not select may be left out.
    pub(crate) fn follow(
        &self,
        context: &Context,
        resource: &Arc<Resource>,
        filter: &Filter,
        after: Revision,
    ) -> Result<Follower, ApiError> {
        check_role(&context.caller, Verb::Watch, &resource.row)?;
        let core = self.forward.core().clone();
        let feed = |store, name| match store {
            Store::Log => Feed::Log(core.states()),
            store => Feed::Store(core.changes().subscribe(store, name)),
        };
        // Two feeds are merged, which takes back a part of a portion. A subscription to one name does not allow that.
        let own = feed(resource.row.store, filter.name().filter(|_| resource.derived.is_none()));
        let derived = resource.derived.map(|store| feed(store, None));
        let definitions = resource.is_custom().then(|| feed(Store::Stored(StoredKind::CustomResourceDefinition), None));
        let is_of_secrets = resource.row.store == Store::Configs(ConfigKind::Secret);
        let past = is_of_secrets.then(|| (core.state().revision, filter.clone()));
        Ok(Follower {
            core,
            resource: Arc::clone(resource),
            own,
            derived,
            definitions,
            past,
            start: after,
            cursor: after,
        })
    }
}

/// A position in the changes of one resource.
#[derive(Debug)]
pub(crate) struct Follower {
    core: Core,
    resource: Arc<Resource>,
    own: Feed,
    derived: Option<Feed>,
    /// Only wakes the follower of a custom resource.
    definitions: Option<Feed>,
    /// For Secrets: the revision at which the follower began, and its filter.
    past: Option<(Revision, Filter)>,
    /// The revision that the client has asked for.
    start: Revision,
    cursor: Revision,
}

#[derive(Debug)]
enum Feed {
    Store(Subscription),
    Log(watch::Receiver<Arc<State>>),
}

/// Something that has happened to the objects of a resource.
#[derive(Debug)]
pub(crate) enum Update {
    Change(Change),
    Notice(Notice),
}

impl Update {
    const fn revision(&self) -> Revision {
        match self {
            Self::Change(change) => change.revision,
            Self::Notice(notice) => notice.revision(),
        }
    }

    /// Joins the two halves of an object's move between the stores of its resource, as when a revision is orphaned or adopted.
    /// Returns whether `other` is the second half.
    fn absorb(&mut self, other: &mut Self) -> bool {
        let (Self::Change(own), Self::Change(other)) = (self, other) else { return false };
        let is_move = own.revision == other.revision && own.record().key == other.record().key;
        if is_move {
            own.before = own.before.take().or(other.before.take());
            own.after = own.after.take().or(other.after.take());
        }
        is_move
    }

    /// The update for a watcher with this filter, with the object and its new version.
    pub(crate) fn seen_by(self, filter: &Filter) -> Option<(Seen, Item, Revision)> {
        match self {
            Self::Change(change) => {
                let (seen, record) = change.seen_by(|record| filter.selects(&Item::Record(record.clone())))?;
                Some((seen, Item::Record(record.clone()), change.revision))
            }
            Self::Notice(notice) => {
                let item = Item::Notice(notice);
                let version = item.version();
                filter.selects(&item).then_some((Seen::Added, item, version))
            }
        }
    }
}

impl Follower {
    /// All updates up to this revision were taken.
    pub(crate) const fn cursor(&self) -> Revision {
        self.cursor
    }

    /// The error that it would get if no change were kept.
    pub(crate) fn expiry(&self) -> ApiError {
        expired(self.cursor, Expired { floor: self.core.state().revision })
    }

    /// Whether the definition of the resource has changed or gone. The updates before that can still be taken.
    pub(crate) fn is_outdated(&self) -> bool {
        self.resource.is_custom() && self.resource.is_outdated(&self.core.state())
    }

    /// Takes the next updates. Returns `None` if there are no more for now.
    pub(crate) fn take(&mut self) -> Result<Option<Vec<Update>>, ApiError> {
        let (mut until, mut updates) = self.next_in(&self.own)?;
        self.check_past(&updates)?;
        let mut has_more = !updates.is_empty();
        // The response to a creation has the version before the first status. A client that watches from there has the object.
        for update in &mut updates {
            if let Update::Change(Change { before: before @ None, after: Some(record), .. }) = update
                && self.resource.kind.is_some()
                && record.meta().modified == self.start
            {
                *before = Some(record.clone());
            }
        }
        if let Some(feed) = &self.derived {
            let (reached, derived) = self.next_in(feed)?;
            has_more = (has_more || !derived.is_empty() || reached < until) && self.cursor < reached.min(until);
            until = until.min(reached);
            updates.extend(derived);
            updates.retain(|update| update.revision() <= until);
            updates.sort_by_key(Update::revision);
            updates.dedup_by(|later, earlier| earlier.absorb(later));
        }
        self.cursor = until;
        Ok(has_more.then_some(updates))
    }

    /// Refuses to repeat a change from before the follower began, if it would show a former value of a Secret.
    fn check_past(&self, updates: &[Update]) -> Result<(), ApiError> {
        let Some((began_at, filter)) = &self.past else { return Ok(()) };
        let present = self.core.state();
        for update in updates.iter().take_while(|update| update.revision() <= *began_at) {
            if let Update::Change(change) = update
                && let Some((_, record)) = change.seen_by(|record| filter.selects(&Item::Record(record.clone())))
            {
                check_not_withdrawn(&present, record, self.start)?;
            }
        }
        Ok(())
    }

    /// The next updates of one feed, and the revision up to which they are all.
    fn next_in(&self, feed: &Feed) -> Result<(Revision, Vec<Update>), ApiError> {
        let after = self.cursor;
        if let Feed::Store(subscription) = feed {
            let portion = subscription.after(after).map_err(|why| expired(after, why))?;
            return Ok((portion.revision, portion.changes.into_iter().map(Update::Change).collect()));
        }
        let poll = self.core.ring().poll(after);
        match poll {
            Poll::UpToDate => Ok((after, Vec::new())),
            Poll::Compacted { floor } => Err(expired(after, Expired { floor })),
            Poll::Next(batches) => {
                let new = batches.iter().flat_map(Notice::of).filter(|notice| after < notice.revision());
                Ok((batches.last().map_or(after, |last| last.revision), new.map(Update::Notice).collect()))
            }
        }
    }

    /// Waits until there may be updates.
    pub(crate) async fn changed(&mut self) {
        let feeds = [&mut self.own].into_iter().chain(&mut self.derived).chain(&mut self.definitions);
        select_all(feeds.map(|feed| feed.changed().boxed())).await;
    }
}

impl Feed {
    async fn changed(&mut self) {
        match self {
            Self::Store(subscription) => subscription.changed().await,
            Self::Log(states) => states.changed().await.expect("invariant: the handle on the core keeps the sender"),
        }
    }
}

fn expired(revision: Revision, Expired { floor }: Expired) -> ApiError {
    // Clients know this error by its first words.
    ApiError::new(reason::COMPACTED, format!("too old resource version: {revision} ({floor})"))
}
