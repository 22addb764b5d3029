//! The objects of a resource at one revision, and every change after it. A list and the changes that follow give the state, on any
//! server.

use super::{Context, Registry, check_role};
use crate::engine::core::Core;
use api::kinds::Verb;
use api::{ApiError, reason};
use control_core::changes::{Expired, Listing};
use control_core::watch::Poll;
use domain::change::{Change, Seen};
use domain::id::{Key, Name, Revision};
use domain::record::Store;
use domain::status::NOTED_SINCE;
use domain::{AppliedBatch, State};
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
}

/// The objects of a resource at one revision.
#[derive(Debug)]
pub(crate) struct Snapshot {
    pub(crate) revision: Revision,
    source: Source,
}

#[derive(Debug)]
enum Source {
    State(Listing),
    Log(Vec<Arc<AppliedBatch>>),
}

impl Snapshot {
    /// The objects in the order of their keys, from `first` on. It may take long.
    pub(crate) fn items(&self, first: &Key) -> Box<dyn Iterator<Item = Item> + '_> {
        match &self.source {
            Source::State(listing) => Box::new(listing.records(first).map(Item::Record)),
            Source::Log(batches) => {
                let all = batches.iter().flat_map(Notice::of).map(Item::Notice);
                let mut items: Vec<_> =
                    all.filter(|item| item.version() <= self.revision && first <= item.key()).collect();
                items.sort_by(|one, other| one.key().cmp(other.key()));
                Box::new(items.into_iter())
            }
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
            At::NotOlderThan(revision) | At::Exactly(revision) => {
                let reached = tokio::time::timeout(CATCH_UP_MAX, core.state_at(revision)).await;
                reached.map_err(|_| {
                    // Clients know this error by its first words.
                    let text = format!("Too large resource version: {revision}, current: {}", core.state().revision);
                    ApiError::new(reason::REVISION_AHEAD, text)
                })??
            }
        };
        state.check_level(NOTED_SINCE)?;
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
        let (core, state) = (self.forward.core(), self.state_for(context, verb, resource, at).await?);
        let revision = if let At::Exactly(revision) = at { revision } else { state.revision };
        let source = match resource.row.store {
            Store::Log => {
                let ring = core.ring();
                if revision < ring.floor() {
                    return Err(expired(revision, Expired { floor: ring.floor() }));
                }
                Source::Log(ring.between(ring.floor(), state.revision))
            }
            store => {
                Source::State(core.changes().listing(store, state, revision).map_err(|why| expired(revision, why))?)
            }
        };
        Ok(Snapshot { revision, source })
    }

    /// Follows the changes of a resource after a revision.
    pub(crate) fn follow(&self, context: &Context, resource: &Resource, after: Revision) -> Result<Follower, ApiError> {
        check_role(&context.caller, Verb::Watch, &resource.row)?;
        let core = self.forward.core().clone();
        let signal = match resource.row.store {
            Store::Log => Signal::Log(core.states()),
            store => Signal::Store(store, core.changes().subscribe(store)),
        };
        Ok(Follower { core, signal, cursor: after })
    }
}

/// A position in the changes of one resource.
#[derive(Debug)]
pub(crate) struct Follower {
    core: Core,
    signal: Signal,
    cursor: Revision,
}

#[derive(Debug)]
enum Signal {
    Store(Store, watch::Receiver<()>),
    Log(watch::Receiver<Arc<State>>),
}

/// Something that has happened to the objects of a resource.
#[derive(Debug)]
pub(crate) enum Update {
    Change(Change),
    Notice(Notice),
}

impl Update {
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

    /// Takes the next updates. Returns `None` if there are no more for now.
    pub(crate) fn take(&mut self) -> Result<Option<Vec<Update>>, ApiError> {
        let after = self.cursor;
        if let Signal::Store(store, _) = self.signal {
            let portion = self.core.changes().after(store, after).map_err(|why| expired(after, why))?;
            self.cursor = portion.revision;
            return Ok((!portion.changes.is_empty()).then(|| portion.changes.into_iter().map(Update::Change).collect()));
        }
        let poll = self.core.ring().poll(after);
        match poll {
            Poll::UpToDate => Ok(None),
            Poll::Compacted { floor } => Err(expired(after, Expired { floor })),
            Poll::Next(batches) => {
                self.cursor = batches.last().map_or(after, |last| last.revision);
                let new = batches.iter().flat_map(Notice::of).filter(|notice| after < notice.revision());
                Ok(Some(new.map(Update::Notice).collect()))
            }
        }
    }

    /// Waits until there may be updates.
    pub(crate) async fn changed(&mut self) {
        let changed = match &mut self.signal {
            Signal::Store(_, signal) => signal.changed().await,
            Signal::Log(states) => states.changed().await,
        };
        changed.expect("invariant: the handle on the core keeps the senders");
    }
}

fn expired(revision: Revision, Expired { floor }: Expired) -> ApiError {
    // Clients know this error by its first words.
    ApiError::new(reason::COMPACTED, format!("too old resource version: {revision} ({floor})"))
}
