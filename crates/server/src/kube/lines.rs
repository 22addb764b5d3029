//! The lines of watches. The latest ones are cached, so that a change is rendered once, however many clients watch it.

use domain::change::Seen;
use domain::id::{Key, Name, Revision};
use monitoring::clock::wall_ms;
use resources::{Form, Item, Resource, View};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// The size of all cached lines. Those of the oldest revisions are dropped first.
const CACHE_BYTES_MAX: usize = 4 << 20;
/// A line is dropped when one is cached that is so many revisions newer. Otherwise rare watches would fill the cache over days.
const CACHE_REVISIONS_MAX: u64 = 16_384;

/// What has happened to an object, the object, and its new version.
pub(super) type Sight = (Seen, Item, Revision);

/// The cached lines of one server.
#[derive(Debug, Default)]
pub(super) struct Cache {
    by_revision: BTreeMap<Revision, Vec<Cached>>,
    bytes: usize,
}

#[derive(Debug)]
struct Cached {
    /// Each version of each edition of a definition is another one.
    resource: Weak<Resource>,
    form: Form,
    seen: Seen,
    key: Key,
    line: Arc<str>,
}

impl Cache {
    fn insert(&mut self, revision: Revision, cached: Cached) {
        self.bytes += cached.line.len();
        self.by_revision.entry(revision).or_default().push(cached);
        while let Some(oldest) = self.by_revision.first_entry()
            && (self.bytes > CACHE_BYTES_MAX || oldest.key().0 + CACHE_REVISIONS_MAX <= revision.0)
        {
            self.bytes -= oldest.remove().iter().map(|cached| cached.line.len()).sum::<usize>();
        }
    }
}

/// Makes the lines of one watch.
pub(super) struct Lines {
    resource: Weak<Resource>,
    form: Form,
    view: View,
    cache: Arc<Mutex<Cache>>,
    has_sent_columns: AtomicBool,
}

impl Lines {
    pub(super) fn new(resource: &Arc<Resource>, form: Form, cluster: &Name, cache: Arc<Mutex<Cache>>) -> Self {
        let view = View::new(resource, form, cluster);
        Self { resource: Arc::downgrade(resource), form, view, cache, has_sent_columns: AtomicBool::new(false) }
    }

    /// The line of a change, if another watch has rendered it.
    pub(super) fn cached(&self, (seen, item, version): &Sight) -> Option<Arc<str>> {
        let is_same = |cached: &&Cached| {
            cached.resource.ptr_eq(&self.resource)
                && (cached.form, cached.seen, &cached.key) == (self.form, *seen, item.key())
        };
        self.lock().by_revision.get(version)?.iter().find(is_same).map(|cached| Arc::clone(&cached.line))
    }

    /// The line of a change. This may take long.
    pub(super) fn of_change(&self, sight: &Sight) -> Arc<str> {
        self.cached(sight).unwrap_or_else(|| {
            let (seen, item, version) = sight;
            let line: Arc<str> = self.render(*seen, item, *version).into();
            // A table has ages, and its columns only the first time.
            if !matches!(self.form, Form::Table(_)) {
                let resource = Weak::clone(&self.resource);
                let cached =
                    Cached { resource, form: self.form, seen: *seen, key: item.key().clone(), line: Arc::clone(&line) };
                self.lock().insert(*version, cached);
            }
            line
        })
    }

    /// A line without the cache. This may take long.
    pub(super) fn render(&self, seen: Seen, item: &Item, version: Revision) -> String {
        let mut object = self.view.single(item, version, wall_ms());
        if matches!(self.form, Form::Table(_)) && self.has_sent_columns.swap(true, Ordering::Relaxed) {
            object["columnDefinitions"] = Value::Null;
        }
        let kind = match seen {
            Seen::Added => "ADDED",
            Seen::Modified => "MODIFIED",
            Seen::Deleted => "DELETED",
        };
        line(kind, &object)
    }

    pub(super) fn bookmark(&self, metadata: Value) -> String {
        line("BOOKMARK", &self.view.bookmark(metadata))
    }

    fn lock(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) fn line(kind: &str, object: &Value) -> String {
    format!("{{\"type\":\"{kind}\",\"object\":{}}}\n", resources::to_text(object))
}

#[cfg(test)]
mod tests {
    use super::*;
    use domain::config::ConfigKind;
    use domain::record::{Record, Value as Typed};

    #[test]
    fn a_line_is_shared_only_by_watches_that_would_render_the_same_and_only_for_a_while() {
        let cache = Arc::<Mutex<Cache>>::default();
        let lines =
            |plural, form| Lines::new(Resource::find("v1", plural).unwrap(), form, &"c".into(), Arc::clone(&cache));
        let sight = |seen, revision| {
            let value = Typed::Config(ConfigKind::ConfigMap, Arc::default());
            (seen, Item::Record(Record { key: Key::new("default", &"a".repeat(1 << 18)), value }), Revision(revision))
        };
        let first = lines("configmaps", Form::Object);
        let line = first.of_change(&sight(Seen::Added, 1));
        assert!(Arc::ptr_eq(&line, &lines("configmaps", Form::Object).of_change(&sight(Seen::Added, 1))));
        for (plural, form, seen, revision) in [
            ("secrets", Form::Object, Seen::Added, 1),
            ("configmaps", Form::Metadata, Seen::Added, 1),
            ("configmaps", Form::Object, Seen::Deleted, 1),
            ("configmaps", Form::Object, Seen::Added, 2),
        ] {
            assert!(lines(plural, form).cached(&sight(seen, revision)).is_none(), "{plural} {form:?} {seen:?}");
        }
        (2..20).for_each(|revision| drop(first.of_change(&sight(Seen::Added, revision))));
        assert_eq!([1, 19].map(|revision| first.cached(&sight(Seen::Added, revision)).is_some()), [false, true]);
        first.of_change(&sight(Seen::Added, 18 + CACHE_REVISIONS_MAX));
        assert_eq!([18, 19].map(|revision| first.cached(&sight(Seen::Added, revision)).is_some()), [false, true]);
    }
}
