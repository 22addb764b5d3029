//! The kinds of objects that can be asked for.

use messages::kinds::{self, ApiResource, Scope};
use std::sync::LazyLock;

/// A kind of objects that can be asked for.
// Programs match it exhaustively, so it gets no new variant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    /// Sets of pods.
    StatefulSet,
    /// Pods.
    Pod,
    /// Claims.
    Claim,
    /// Volumes.
    Volume,
    /// Classes of volumes.
    Class,
    /// Nodes.
    Node,
    /// Services.
    Service,
    /// The pods behind services.
    Endpoints,
    /// Volumes on nodes.
    Attachment,
    /// The event log.
    Event,
    /// Disruption budgets.
    Budget,
    /// Templates that sets have had.
    Revision,
    /// Texts that pods read.
    ConfigMap,
    /// Bytes that pods read.
    Secret,
}

/// The row of each resource in the table of kinds.
static ROWS: [(Resource, &ApiResource); 14] = [
    (Resource::StatefulSet, &kinds::STATEFUL_SET),
    (Resource::Pod, &kinds::POD),
    (Resource::Claim, &kinds::CLAIM),
    (Resource::Volume, &kinds::VOLUME),
    (Resource::Class, &kinds::CLASS),
    (Resource::Node, &kinds::NODE),
    (Resource::Service, &kinds::SERVICE),
    (Resource::Endpoints, &kinds::ENDPOINTS),
    (Resource::Attachment, &kinds::ATTACHMENT),
    (Resource::Event, &kinds::EVENT),
    (Resource::Budget, &kinds::BUDGET),
    (Resource::Revision, &kinds::REVISION),
    (Resource::ConfigMap, &kinds::CONFIG_MAP),
    (Resource::Secret, &kinds::SECRET),
];

/// The names that follow from a row.
struct Names {
    qualified: &'static str,
    words: Vec<&'static str>,
}

/// In the order of [`ROWS`]. They are made once, and kept until the program ends.
static NAMES: LazyLock<[Names; 14]> = LazyLock::new(|| {
    ROWS.map(|(_, row)| Names {
        qualified: row.qualify(&row.singular()).leak(),
        words: row.names().into_iter().map(|name| &*name.leak()).collect(),
    })
});

impl Resource {
    /// Every kind.
    pub fn all() -> impl Iterator<Item = Self> {
        ROWS.iter().map(|(resource, _)| *resource)
    }

    /// The resource of a kind, as manifests and events write it.
    #[must_use]
    pub fn of_kind(kind: &str) -> Option<Self> {
        Self::all().find(|resource| resource.kind() == kind)
    }

    /// The resource that a word in small letters means: "statefulset", "statefulsets" and "sts" are the same.
    #[must_use]
    pub fn of_word(word: &str) -> Option<Self> {
        Self::all().find(|resource| resource.words().contains(&word))
    }

    /// The kind, such as "StatefulSet".
    #[must_use]
    pub fn kind(self) -> &'static str {
        &self.row().kind
    }

    /// The word with the group of the kind, as lists of names have it: "statefulset.apps".
    #[must_use]
    pub fn qualified_name(self) -> &'static str {
        NAMES[self.index()].qualified
    }

    /// The words that mean this resource; the first is the whole one in the singular.
    #[must_use]
    pub fn words(self) -> &'static [&'static str] {
        &NAMES[self.index()].words
    }

    /// The whole word in the singular: "statefulset".
    #[must_use]
    pub fn word(self) -> &'static str {
        self.words()[0]
    }

    /// The whole word in the plural: "statefulsets".
    #[must_use]
    pub fn plural(self) -> &'static str {
        &self.row().plural
    }

    /// The shortest word that is easy to read: "sts".
    #[must_use]
    pub fn short(self) -> &'static str {
        match self {
            // "po" and "no" are shorter, and hard to read.
            Self::Pod | Self::Node => self.word(),
            _ => {
                let words = self.words().iter().copied();
                words.min_by_key(|word| word.len()).expect("invariant: every resource has a word")
            }
        }
    }

    /// Whether its objects have a namespace.
    #[must_use]
    pub fn is_namespaced(self) -> bool {
        self.row().scope == Scope::Namespaced
    }

    fn row(self) -> &'static ApiResource {
        ROWS[self.index()].1
    }

    fn index(self) -> usize {
        ROWS.iter().position(|(resource, _)| *resource == self).expect("invariant: every resource has a row")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use messages::object::KINDS;

    #[test]
    fn every_kind_of_a_manifest_is_a_resource() {
        for kind in KINDS {
            let resource = Resource::of_kind(kind.kind).unwrap_or_else(|| panic!("no resource for {}", kind.kind));
            assert_eq!(resource.is_namespaced(), kind.is_namespaced, "{}", kind.kind);
        }
        assert_eq!(Resource::all().count(), KINDS.len());
    }

    /// Programs can call these released methods, although they cannot name their types.
    #[test]
    fn an_object_leads_to_its_store_and_its_event_subject() {
        let row = crate::Object::from(crate::v1::Pod::default()).resource();
        let kind = row.event_subject().unwrap();
        assert_eq!(row.store.kind(), Some(kind));
        assert_eq!((kind.as_str(), kind.word(), kind.is_namespaced()), ("Pod", "pod", true));
    }

    #[test]
    fn words_of_people_mean_one_resource_each() {
        assert_eq!(Resource::of_word("sts"), Some(Resource::StatefulSet));
        for resource in Resource::all() {
            for word in resource.words() {
                assert_eq!(Resource::of_word(word), Some(resource), "{word}");
            }
        }
        assert_eq!(Resource::StatefulSet.short(), "sts");
        assert_eq!(Resource::Class.plural(), "storageclasses");
        assert_eq!(Resource::Endpoints.plural(), "endpoints");
        assert_eq!(Resource::Pod.short(), "pod");
    }
}
