//! The latest changes of objects, shared between the core's thread, which adds them, and the watches. A watch is woken only by the
//! changes of its own store.

use control_core::changes::{BYTES_MAX, Changes, Expired, Listing};
use domain::State;
use domain::change::Change;
use domain::id::Revision;
use domain::record::Store;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;

/// How many changes are copied at once. The core's thread waits meanwhile.
const PORTION: usize = 256;

/// The changes, behind their lock.
#[derive(Debug)]
pub(crate) struct SharedChanges(Mutex<Locked>);

#[derive(Debug)]
struct Locked {
    changes: Changes,
    /// All changes up to this revision were added.
    revision: Revision,
    /// One for each store that was ever watched.
    signals: BTreeMap<Store, watch::Sender<()>>,
}

/// The next changes of a store.
#[derive(Debug)]
pub(crate) struct Portion {
    pub(crate) changes: Vec<Change>,
    /// The store has no other changes up to this revision.
    pub(crate) revision: Revision,
}

impl SharedChanges {
    pub(super) const fn new(revision: Revision) -> Self {
        Self(Mutex::new(Locked { changes: Changes::new(revision, BYTES_MAX), revision, signals: BTreeMap::new() }))
    }

    /// Adds those of the batch that ends at `revision`; `None` if they are not known.
    pub(crate) fn push(&self, revision: Revision, changes: Option<Vec<Change>>, log_bytes: usize, now_ms: u64) {
        let Some(changes) = changes else { return self.reset(revision) };
        let mut locked = self.lock();
        for (store, signal) in &locked.signals {
            if changes.iter().any(|change| change.record().store() == *store) {
                signal.send_replace(());
            }
        }
        locked.changes.push(changes, log_bytes, now_ms);
        locked.revision = revision;
    }

    /// Drops all changes up to a revision.
    pub(crate) fn reset(&self, revision: Revision) {
        let mut locked = self.lock();
        locked.changes.reset(revision);
        locked.revision = revision;
        locked.signals.values().for_each(|signal| signal.send_replace(()));
    }

    /// Drops the changes that are too old.
    pub(super) fn expire(&self, now_ms: u64) {
        self.lock().changes.expire(now_ms);
    }

    /// Notifies of the changes of a store.
    pub(crate) fn subscribe(&self, store: Store) -> watch::Receiver<()> {
        self.lock().signals.entry(store).or_default().subscribe()
    }

    /// The first changes of a store after a revision.
    pub(crate) fn after(&self, store: Store, revision: Revision) -> Result<Portion, Expired> {
        let locked = self.lock();
        let changes: Vec<Change> = locked.changes.after(store, revision)?.take(PORTION).cloned().collect();
        let revision = changes.get(PORTION - 1).map_or(locked.revision.max(revision), |last| last.revision);
        Ok(Portion { changes, revision })
    }

    /// The objects of a store at a revision that is not after that of the published `state`.
    pub(crate) fn listing(&self, store: Store, state: Arc<State>, revision: Revision) -> Result<Listing, Expired> {
        self.lock().changes.listing(store, state, revision)
    }

    fn lock(&self) -> MutexGuard<'_, Locked> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
