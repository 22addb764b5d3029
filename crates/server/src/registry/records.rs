//! The records of a kind that has a message. Written Endpoints take the place of those that follow from the service of their name.

use domain::id::Key;
use domain::record::{Record, Store, StoreExt as _};
use domain::{State, StoredKind};

/// The store with the written objects of a kind that is otherwise derived.
fn written(store: Store) -> Option<Store> {
    (store == Store::Endpoints).then_some(Store::Stored(StoredKind::Endpoints))
}

/// The object with this key.
pub(super) fn find(store: Store, state: &State, key: &Key) -> Option<Record> {
    written(store).and_then(|written| written.find(state, key)).or_else(|| store.find(state, key))
}

/// The objects in the order of their positions, from `first` on.
pub(super) fn range<'a>(store: Store, state: &'a State, first: &Key) -> Box<dyn Iterator<Item = Record> + 'a> {
    let Some(written) = written(store) else { return store.range(state, first) };
    let mut derived =
        store.range(state, first).filter(move |record| written.find(state, &record.key).is_none()).peekable();
    let mut written = written.range(state, first).peekable();
    Box::new(std::iter::from_fn(move || {
        derived.next_if(|one| written.peek().is_none_or(|other| one.key < other.key)).or_else(|| written.next())
    }))
}
