//! The kinds that definitions add to a cluster.

use crate::id::Key;
use std::collections::BTreeSet;
use std::sync::PoisonError;

/// The names of every custom kind that this process has seen, about 200 bytes for each. They are never freed, so that a kind is
/// copied as cheaply as a built-in one.
#[expect(clippy::disallowed_types, reason = "kinds are compared by their names, so no result depends on this table")]
static SEEN: std::sync::Mutex<BTreeSet<&'static Names>> = std::sync::Mutex::new(BTreeSet::new());

/// The kind of a custom resource, in all its versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CustomKind(&'static Names);

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Names {
    /// `Widget.example.com`.
    name: String,
    /// `widget.example.com`.
    word: String,
    /// `widgets.example.com`.
    definition: String,
    is_namespaced: bool,
}

impl CustomKind {
    /// The kind with a name such as `Widget`, of the definition with a name such as `widgets.example.com`.
    #[must_use]
    pub fn new(kind: &str, definition: &str, is_namespaced: bool) -> Self {
        let name = format!("{kind}.{}", definition.split_once('.').map_or("", |(_, group)| group));
        let names = Names { word: name.to_lowercase(), name, definition: definition.to_owned(), is_namespaced };
        let mut seen = SEEN.lock().unwrap_or_else(PoisonError::into_inner);
        let kept = seen.get(&names).copied().unwrap_or_else(|| Box::leak(Box::new(names)));
        seen.insert(kept);
        Self(kept)
    }

    /// Its name with its group, such as `Widget.example.com`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        self.0.name.as_str()
    }

    /// The same as people type it.
    #[must_use]
    pub const fn word(self) -> &'static str {
        self.0.word.as_str()
    }

    /// Its name and its group.
    #[must_use]
    pub fn parts(self) -> (&'static str, &'static str) {
        self.as_str().split_once('.').expect("invariant: the name has its group")
    }

    /// The key of its definition.
    #[must_use]
    pub fn definition(self) -> Key {
        Key::cluster_wide(self.0.definition.as_str())
    }

    /// Whether its objects are in namespaces.
    #[must_use]
    pub const fn is_namespaced(self) -> bool {
        self.0.is_namespaced
    }
}
