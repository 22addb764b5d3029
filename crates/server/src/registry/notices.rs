//! The Events that are derived from the log, in the order of their keys. They are sorted once for all pages of a list.

use crate::engine::core::Core;
use domain::AppliedBatch;
use domain::id::{Key, Revision};
use resources::{Item, Notice};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

/// How long the Events of the latest list are cached. They keep their batches in memory.
const CACHED_FOR: Duration = Duration::from_secs(30);

/// The Events up to one revision.
#[derive(Debug)]
pub(super) struct Notices {
    revision: Revision,
    batches: Vec<Arc<AppliedBatch>>,
    sorted: OnceLock<Vec<Item>>,
}

impl Notices {
    /// The Events from a key on. The first call may take long.
    pub(super) fn starting_at(&self, first: &Key) -> &[Item] {
        let sorted = self.sorted.get_or_init(|| {
            let all = self.batches.iter().flat_map(Notice::of).map(Item::Notice);
            let mut items: Vec<_> = all.filter(|item| item.version() <= self.revision).collect();
            items.sort_by(|one, other| one.key().cmp(other.key()));
            items
        });
        &sorted[sorted.partition_point(|item| item.key() < first)..]
    }
}

/// The Events of the latest list: a shared handle.
#[derive(Clone, Debug, Default)]
pub(super) struct Cache(Arc<Mutex<Option<Arc<Notices>>>>);

impl Cache {
    /// The Events up to a revision. `batches` returns at least the batches that lead to it.
    pub(super) fn at(&self, revision: Revision, batches: impl FnOnce() -> Vec<Arc<AppliedBatch>>) -> Arc<Notices> {
        let mut cached = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(notices) = cached.as_ref().filter(|notices| notices.revision == revision) {
            return Arc::clone(notices);
        }
        let cache = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(CACHED_FOR).await;
            let _expired =
                cache.0.lock().unwrap_or_else(PoisonError::into_inner).take_if(|notices| notices.revision == revision);
        });
        Arc::clone(cached.insert(Arc::new(Notices { revision, batches: batches(), sorted: OnceLock::new() })))
    }
}

/// The Event with this key. Its name tells which batch has it.
pub(super) fn find(core: &Core, key: &Key) -> Option<Item> {
    let revision = Notice::revision_in(key.name.as_str())?;
    let applied = core.ring().containing(revision)?;
    Notice::of(&applied).map(Item::Notice).find(|item| item.key() == key)
}

#[cfg(test)]
mod tests {
    use crate::registry::fixture::{self, context};
    use crate::registry::{At, Snapshot};
    use access::Role;
    use api::kinds::Verb;
    use domain::id::Key;
    use resources::{Form, Resource, View};

    /// The allocations for each Event of a new set, when all are listed in pages of ten.
    async fn cost(replicas: u32) -> u64 {
        let (registry, admin) = (fixture::registry(), context(Role::Admin));
        let events = Resource::find("v1", "events").unwrap();
        registry.submit("", control_core::testing::set_of(0, replicas), "".into(), admin.deadline).await.unwrap();
        let mut view = View::new(events, Form::Object, &registry.cluster());
        let (mut next, mut count, mut allocations) = (Some(Key::default()), 0, 0);
        while let Some(first) = next.take() {
            let snapshot: Snapshot = registry.snapshot(&admin, Verb::List, events, At::Any).await.unwrap();
            let page = || {
                let mut items = snapshot.items(&first);
                for item in items.by_ref().take(10) {
                    assert_eq!(view.element(&item, 0).matches("\"uid\"").count(), 2);
                    count += 1;
                }
                next = items.next().map(|item| item.key().clone());
            };
            allocations += allocation_counter::measure(page).count_total;
            let found = registry.item(&admin, events, &first, At::Any).await.unwrap().1;
            assert_eq!(found.is_some(), first != Key::default());
        }
        assert!(count >= u64::from(replicas));
        allocations / count
    }

    #[tokio::test]
    async fn an_event_of_a_large_set_costs_as_much_as_one_of_a_small_set() {
        let (small, large) = (cost(20).await, cost(200).await);
        assert!(4 * large < 5 * small, "{small} and {large} allocations");
    }
}
