//! The latest changes of objects, shared between the core's thread, which adds them, and the watches. A watch is woken only by the
//! changes of its own store, and a watch of one name only by those of objects with that name.

use control_core::changes::{BYTES_MAX, Changes, Expired, Listing};
use domain::State;
use domain::change::Change;
use domain::id::{Name, Revision};
use domain::record::Store;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::watch;

/// How many changes are copied at once. The core's thread waits meanwhile.
const PORTION: usize = 256;

/// The changes, behind their lock.
#[derive(Debug)]
pub(crate) struct SharedChanges(Arc<Mutex<Locked>>);

#[derive(Debug)]
struct Locked {
    changes: Changes,
    /// All changes up to this revision were added.
    revision: Revision,
    /// One for each store that was ever watched.
    signals: BTreeMap<Store, watch::Sender<()>>,
    by_name: BTreeMap<Place, Waiting>,
    last_number: u64,
}

/// The store and the name that a watch asks for, and a number that tells it from others.
type Place = (Store, Name, u64);

#[derive(Debug)]
struct Waiting {
    signal: watch::Sender<()>,
    /// The watch has taken all changes of its name before this revision. `None` if it has taken all that there are.
    untaken_from: Option<Revision>,
}

impl Waiting {
    fn wake(&mut self, revision: Revision) {
        self.untaken_from = Some(self.untaken_from.map_or(revision, |known| known.min(revision)));
        self.signal.send_replace(());
    }
}

/// The changes of a store, for one watch.
#[derive(Debug)]
pub(crate) struct Subscription {
    shared: SharedChanges,
    store: Store,
    /// If the watch is of one name.
    place: Option<Place>,
    signal: watch::Receiver<()>,
}

/// The next changes of a store.
#[derive(Debug)]
pub(crate) struct Portion {
    pub(crate) changes: Vec<Change>,
    /// The store has no other changes for the watch up to this revision.
    pub(crate) revision: Revision,
}

/// In a local cluster, changes do not age, because a fault may show an account any earlier state. Their size is still limited.
fn time_for_ages(now_ms: u64) -> u64 {
    if fault_hooks::is_observing() { 0 } else { now_ms }
}

impl SharedChanges {
    pub(super) fn new(revision: Revision) -> Self {
        let changes = Changes::new(revision, BYTES_MAX);
        let (signals, by_name) = Default::default();
        Self(Arc::new(Mutex::new(Locked { changes, revision, signals, by_name, last_number: 0 })))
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
        if !locked.by_name.is_empty() {
            for change in &changes {
                let place = |number| (change.record().store(), change.record().key.name.clone(), number);
                locked
                    .by_name
                    .range_mut(place(0)..=place(u64::MAX))
                    .for_each(|(_, waiting)| waiting.wake(change.revision));
            }
        }
        locked.changes.push(changes, log_bytes, time_for_ages(now_ms));
        locked.revision = revision;
    }

    /// Drops all changes up to a revision.
    pub(crate) fn reset(&self, revision: Revision) {
        let mut locked = self.lock();
        locked.changes.reset(revision);
        locked.revision = revision;
        locked.signals.values().for_each(|signal| signal.send_replace(()));
        locked.by_name.values_mut().for_each(|waiting| waiting.wake(Revision(0)));
    }

    /// Drops the changes that are too old.
    pub(super) fn expire(&self, now_ms: u64) {
        self.lock().changes.expire(time_for_ages(now_ms));
    }

    /// Follows the changes of a store. With a name, those of other objects may be left out.
    pub(crate) fn subscribe(&self, store: Store, name: Option<&str>) -> Subscription {
        let mut locked = self.lock();
        locked.last_number += 1;
        let place = name.map(|name| (store, name.into(), locked.last_number));
        let signal = match place.clone() {
            Some(place) => {
                let (signal, receiver) = watch::channel(());
                locked.by_name.insert(place, Waiting { signal, untaken_from: Some(Revision(0)) });
                receiver
            }
            None => locked.signals.entry(store).or_default().subscribe(),
        };
        Subscription { shared: Self(Arc::clone(&self.0)), store, place, signal }
    }

    /// The objects of a store at a revision that is not after that of the published `state`.
    pub(crate) fn listing(&self, store: Store, state: Arc<State>, revision: Revision) -> Result<Listing, Expired> {
        self.lock().changes.listing(store, state, revision)
    }

    fn lock(&self) -> MutexGuard<'_, Locked> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Subscription {
    /// The first changes after a revision. A watch of one name must continue at the revision of the portion.
    pub(crate) fn after(&self, revision: Revision) -> Result<Portion, Expired> {
        let mut locked = self.shared.lock();
        let Locked { changes, revision: newest, by_name, .. } = &mut *locked;
        let waiting = self.place.as_ref().and_then(|place| by_name.get_mut(place));
        // A watch of one name has slept through the changes of other objects, so it must not fail when these are dropped.
        let skipped = waiting
            .as_ref()
            .map(|waiting| waiting.untaken_from.map_or(*newest, |first| Revision(first.0.saturating_sub(1))));
        let revision = revision.max(skipped.unwrap_or_default());
        let changes: Vec<Change> = changes.after(self.store, revision)?.take(PORTION).cloned().collect();
        if let Some(last) = changes.get(PORTION - 1) {
            return Ok(Portion { revision: last.revision, changes });
        }
        if let Some(waiting) = waiting {
            waiting.untaken_from = None;
        }
        Ok(Portion { changes, revision: revision.max(*newest) })
    }

    /// Waits until there may be changes.
    pub(crate) async fn changed(&mut self) {
        self.signal.changed().await.expect("invariant: the subscription keeps its sender");
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        if let Some(place) = &self.place {
            self.shared.lock().by_name.remove(place);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::config::ConfigKind;
    use domain::id::Key;
    use domain::record::{Record, Value};
    use futures_util::FutureExt as _;

    const MAPS: Store = Store::Configs(ConfigKind::ConfigMap);

    /// Adds a change of the config map with this name, as the next revision.
    fn change(shared: &SharedChanges, name: &str, log_bytes: usize) {
        let revision = Revision(shared.lock().revision.0 + 1);
        let record = Record { key: Key::new("a", name), value: Value::Config(ConfigKind::ConfigMap, Arc::default()) };
        shared.push(revision, Some(vec![Change { revision, before: None, after: Some(record) }]), log_bytes, 0);
    }

    /// The revisions of the changes of `mine` that a watch gets from `cursor` on.
    fn take(subscription: &Subscription, cursor: &mut Revision) -> Result<Vec<u64>, Expired> {
        let mut taken = Vec::new();
        loop {
            let portion = subscription.after(*cursor)?;
            *cursor = portion.revision;
            if portion.changes.is_empty() {
                return Ok(taken);
            }
            let own = portion.changes.iter().filter(|change| change.record().key.name.as_str() == "mine");
            taken.extend(own.map(|change| change.revision.0));
        }
    }

    #[test]
    fn a_watch_of_one_name_is_woken_only_for_that_name() {
        let shared = SharedChanges::new(Revision(0));
        let mut watches = [Some("mine"), Some("mine"), Some("other"), None].map(|name| shared.subscribe(MAPS, name));
        change(&shared, "mine", 0);
        let woken = watches.each_mut().map(|watch| watch.changed().now_or_never().is_some());
        assert_eq!(woken, [true, true, false, true]);
        drop(watches);
        assert!(shared.lock().by_name.is_empty());
    }

    #[test]
    fn a_watch_of_one_name_gets_its_changes_from_before_its_start_and_from_several_portions() {
        let shared = SharedChanges::new(Revision(0));
        change(&shared, "mine", 0);
        let (watch, mut cursor) = (shared.subscribe(MAPS, Some("mine")), Revision(0));
        assert_eq!(take(&watch, &mut cursor), Ok(vec![1]));
        (2..=1_000).for_each(|revision| change(&shared, if revision % 300 == 0 { "mine" } else { "other" }, 0));
        assert_eq!((take(&watch, &mut cursor), cursor), (Ok(vec![300, 600, 900]), Revision(1_000)));
    }

    #[test]
    fn a_watch_of_one_name_expires_only_if_it_may_have_lost_a_change() {
        let shared = SharedChanges::new(Revision(0));
        let (watch, mut cursor) = (shared.subscribe(MAPS, Some("mine")), Revision(0));
        assert_eq!(take(&watch, &mut cursor), Ok(vec![]));
        for (name, log_bytes) in [("other", BYTES_MAX), ("mine", 0), ("mine", 0)] {
            change(&shared, name, log_bytes);
        }
        assert_eq!(take(&watch, &mut cursor), Ok(vec![2, 3]));
        change(&shared, "mine", BYTES_MAX);
        assert_eq!(take(&watch, &mut cursor), Err(Expired { floor: Revision(4) }));

        let (watch, mut cursor) = (shared.subscribe(MAPS, Some("mine")), Revision(4));
        assert_eq!(take(&watch, &mut cursor), Ok(vec![]));
        shared.reset(Revision(9));
        assert_eq!(take(&watch, &mut cursor), Err(Expired { floor: Revision(9) }));
    }
}
