//! The messages with which a server keeps the names of an agent up to date.

use super::{NamedPod, NamedService, Names};
use crate::id::{Key, Revision};
use crate::network_policy::Isolation;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use std::sync::Arc;

/// A change of the names, or a piece of one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NamesUpdate {
    /// The revision of the state that they are true at.
    pub revision: Revision,
    /// Whether this replaces all names that were known before.
    pub is_whole: bool,
    /// Services that are new or different.
    pub services: Vec<(Key, Arc<NamedService>)>,
    /// Services that are gone.
    pub removed: Vec<Key>,
    /// Whether more of the same change follows, before which nothing of it counts.
    pub has_more: bool,
    /// Pods that are new or different.
    pub pods: Vec<(Key, Arc<NamedPod>)>,
    /// Pods that are gone, or that no service asks for any more.
    pub gone_pods: Vec<Key>,
    /// Network policies that are new or different.
    pub isolations: Vec<(Key, Arc<Isolation>)>,
    /// Network policies that are gone.
    pub gone_isolations: Vec<Key>,
}

impl Names {
    /// Applies a received change. Returns whether this was its last piece.
    pub fn update(&mut self, update: NamesUpdate) -> bool {
        if update.is_whole {
            *self = Self::default();
        }
        for (key, service) in as_changes(update.removed, update.services) {
            self.put_service(&key, service);
        }
        for (key, pod) in as_changes(update.gone_pods, update.pods) {
            self.put_pod(&key, pod);
        }
        for key in &update.gone_isolations {
            self.isolations.remove(key);
        }
        self.isolations.extend(update.isolations);
        self.revision = update.revision;
        !update.has_more
    }

    /// The changes since `known`, in pieces of at most `objects_max` services or pods.
    pub fn news_since(&self, known: Option<&Self>, objects_max: usize) -> impl Iterator<Item = NamesUpdate> + use<> {
        let (services, removed) = changes(known.map(|known| &known.services), &self.services);
        let (pods, gone_pods) = changes(known.map(|known| &known.pods), &self.pods);
        let mut news = Vec::new();
        let none = NamesUpdate::default;
        news.extend(removed.chunks(objects_max).map(|keys| NamesUpdate { removed: keys.to_vec(), ..none() }));
        news.extend(gone_pods.chunks(objects_max).map(|keys| NamesUpdate { gone_pods: keys.to_vec(), ..none() }));
        news.extend(services.chunks(objects_max).map(|some| NamesUpdate { services: some.to_vec(), ..none() }));
        news.extend(pods.chunks(objects_max).map(|some| NamesUpdate { pods: some.to_vec(), ..none() }));
        let (isolations, gone) = changes(known.map(|known| &known.isolations), &self.isolations);
        news.extend(gone.chunks(objects_max).map(|keys| NamesUpdate { gone_isolations: keys.to_vec(), ..none() }));
        news.extend(isolations.into_iter().map(|one| NamesUpdate { isolations: vec![one], ..none() }));
        numbered(news.into_iter(), self.revision, known.is_none())
    }
}

/// The entries that are new or different, and the keys that are gone.
fn changes<V: Clone + PartialEq>(before: Option<&OrdMap<Key, V>>, now: &OrdMap<Key, V>) -> (Vec<(Key, V)>, Vec<Key>) {
    let (mut changed, mut gone) = (Vec::new(), Vec::new());
    for change in before.unwrap_or(&OrdMap::new()).diff(now) {
        match change {
            DiffItem::Add(key, value) | DiffItem::Update { new: (key, value), .. } => {
                changed.push((key.clone(), value.clone()));
            }
            DiffItem::Remove(key, _) => gone.push(key.clone()),
        }
    }
    (changed, gone)
}

fn as_changes<V>(gone: Vec<Key>, changed: Vec<(Key, V)>) -> impl Iterator<Item = (Key, Option<V>)> {
    gone.into_iter().map(|key| (key, None)).chain(changed.into_iter().map(|(key, value)| (key, Some(value))))
}

/// Marks the first and the last piece of a change. All names are at least one piece, even if there are none.
fn numbered(
    pieces: impl Iterator<Item = NamesUpdate>,
    revision: Revision,
    mut is_whole: bool,
) -> impl Iterator<Item = NamesUpdate> {
    let mut pieces = pieces.peekable();
    std::iter::from_fn(move || {
        let is_whole = std::mem::take(&mut is_whole);
        let piece = pieces.next().or_else(|| is_whole.then(NamesUpdate::default))?;
        Some(NamesUpdate { revision, is_whole, has_more: pieces.peek().is_some(), ..piece })
    })
}
