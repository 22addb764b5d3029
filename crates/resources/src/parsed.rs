//! A cache of stored objects in their parsed form.

use crate::json::from_blob;
use domain::id::Key;
use domain::object::Stored;
use domain::{State, StoredKind};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The cache has at most so many entries more than twice the objects that existed at its last sweep.
const SLACK: usize = 16;

/// Parses each version of an object once.
#[derive(Debug)]
pub(crate) struct Parsed<T> {
    parse: fn(&Key, &Stored) -> T,
    cache: Mutex<Cache<T>>,
}

#[derive(Debug)]
struct Cache<T> {
    entries: BTreeMap<(StoredKind, Key), Entry<T>>,
    sweep_at: usize,
}

type Entry<T> = (Arc<Stored>, Arc<T>);

impl<T> Parsed<T> {
    pub(crate) const fn new(parse: fn(&Key, &Stored) -> T) -> Self {
        Self { parse, cache: Mutex::new(Cache { entries: BTreeMap::new(), sweep_at: SLACK }) }
    }

    /// One object as a state has it, if that version is parsed already.
    pub(crate) fn cached(&self, state: &State, kind: StoredKind, key: &Key) -> Option<Arc<T>> {
        let place = (kind, key.clone());
        let stored = state.stored.get(&place)?;
        self.lock()
            .entries
            .get(&place)
            .filter(|(known, _)| Arc::ptr_eq(known, stored))
            .map(|(_, parsed)| Arc::clone(parsed))
    }

    /// One object as a state has it.
    pub(crate) fn get(&self, state: &State, kind: StoredKind, key: &Key) -> Option<Arc<T>> {
        if let Some(parsed) = self.cached(state, kind, key) {
            return Some(parsed);
        }
        let place = (kind, key.clone());
        let stored = state.stored.get(&place)?;
        let parsed = Arc::new((self.parse)(key, stored));
        let mut cache = self.lock();
        cache.entries.insert(place, (Arc::clone(stored), Arc::clone(&parsed)));
        if cache.sweep_at < cache.entries.len() {
            cache.entries.retain(|place, _| state.stored.contains_key(place));
            cache.sweep_at = 2 * cache.entries.len() + SLACK;
        }
        Some(parsed)
    }

    /// The objects of a kind in a namespace, which is empty for a kind without namespaces.
    pub(crate) fn all(&self, state: &State, kind: StoredKind, namespace: &str) -> Vec<Arc<T>> {
        let keys = state.stored.range((kind, Key::new(namespace, ""))..).map(|(place, _)| place);
        keys.take_while(|(of, key)| *of == kind && key.namespace.as_str() == namespace)
            .filter_map(|(_, key)| self.get(state, kind, key))
            .collect()
    }

    fn lock(&self) -> MutexGuard<'_, Cache<T>> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Gives the bodies as JSON.
impl Default for Parsed<Value> {
    fn default() -> Self {
        Self::new(|_, stored| from_blob(&stored.body))
    }
}
