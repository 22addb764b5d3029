//! The resources of the Kubernetes API: the rows of the table of kinds, and those that only this API has.

use crate::events::Notice;
use api::kinds::{self, ApiResource, Kinds, Readers, Scope};
use domain::id::{Key, Revision};
use domain::record::{Record, Store, Value};
use schema::Message;
use std::borrow::Cow;
use std::sync::LazyLock;

static ALL: LazyLock<Vec<Resource>> = LazyLock::new(|| {
    let row = |api_version: &'static str, kind: &'static str, plural: &'static str, like: &ApiResource| ApiResource {
        api_version: api_version.into(),
        kind: kind.into(),
        plural: plural.into(),
        short_names: Cow::Borrowed(&[]),
        ..like.clone()
    };
    let namespaces = ApiResource {
        short_names: Cow::Borrowed(&[Cow::Borrowed("ns")]),
        scope: Scope::Cluster,
        readers: Readers::Viewers,
        store: Store::Namespaces,
        ..row("v1", "Namespace", "namespaces", &kinds::ENDPOINTS)
    };
    let own = [
        namespaces,
        row("discovery.k8s.io/v1", "EndpointSlice", "endpointslices", &kinds::ENDPOINTS),
        ApiResource { api_version: "events.k8s.io/v1".into(), ..kinds::EVENT.clone() },
    ];
    let resource = |row: ApiResource| {
        let message = Message::find(&row.api_version, &row.kind).expect("invariant: the table of types has every kind");
        Resource { row, message }
    };
    Kinds::built_in().iter().cloned().chain(own).map(resource).collect()
});

/// A kind, with its type.
#[derive(Debug)]
pub struct Resource {
    /// Its names, its readers and its store.
    pub row: ApiResource,
    pub(crate) message: &'static Message,
}

impl Resource {
    /// All resources.
    #[must_use]
    pub fn all() -> &'static [Self] {
        &ALL
    }

    /// The resource that a path names.
    #[must_use]
    pub fn find(api_version: &str, plural: &str) -> Option<&'static Self> {
        ALL.iter().find(|resource| resource.row.api_version == api_version && resource.row.plural == plural)
    }

    /// Whether its objects are in namespaces.
    #[must_use]
    pub fn is_namespaced(&self) -> bool {
        self.row.scope == Scope::Namespaced
    }

    /// The last parts of the paths below one of its objects.
    #[must_use]
    pub fn subresources(&self) -> &'static [&'static str] {
        match self.row.store {
            Store::Pods => &["attach", "exec", "log", "portforward", "status"],
            Store::Sets => &["scale", "status"],
            Store::Attachments
            | Store::Budgets
            | Store::Claims
            | Store::Namespaces
            | Store::Nodes
            | Store::Services
            | Store::Volumes => &["status"],
            Store::Classes | Store::Configs(_) | Store::Endpoints | Store::Log | Store::Revisions => &[],
        }
    }
}

/// An object of a resource.
#[derive(Clone, Debug)]
pub enum Item {
    /// One of the state.
    Record(Record),
    /// One that is derived from an event of the log.
    Notice(Notice),
}

impl Item {
    /// Its namespace and name.
    #[must_use]
    pub const fn key(&self) -> &Key {
        match self {
            Self::Record(record) => &record.key,
            Self::Notice(notice) => &notice.key,
        }
    }

    /// Its `resourceVersion`.
    #[must_use]
    pub fn version(&self) -> Revision {
        match self {
            Self::Record(record) => record.version(),
            Self::Notice(notice) => notice.revision,
        }
    }

    pub(crate) const fn value(&self) -> Option<&Value> {
        match self {
            Self::Record(record) => Some(&record.value),
            Self::Notice(_) => None,
        }
    }
}
