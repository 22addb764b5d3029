//! The resources of the Kubernetes API: the rows of the table of kinds, and those that only this API has.

use crate::custom::Custom;
use crate::events::Notice;
use crate::stored_kinds;
use api::kinds::{self, ApiResource, Kinds, Scope, Verb};
use domain::id::{Key, Revision};
use domain::record::{Record, Store, StoreExt as _, Value};
use domain::workload::WorkloadKind;
use domain::{ObjectKind, State, StoredKind};
use schema::{Message, ObjectType};
use std::sync::{Arc, LazyLock};

static ALL: LazyLock<Vec<Arc<Resource>>> = LazyLock::new(|| {
    let events = ApiResource { api_version: "events.k8s.io/v1".into(), ..kinds::EVENT.clone() };
    let other_forms = [kinds::ENDPOINT_SLICE.clone(), events];
    let resource = |row: ApiResource| {
        let message = Message::find(&row.api_version, &row.kind).expect("invariant: the table of types has every kind");
        let written = match &*row.kind {
            "ControllerRevision" => Some(StoredKind::ControllerRevision),
            "Endpoints" => Some(StoredKind::Endpoints),
            "EndpointSlice" => Some(StoredKind::EndpointSlice),
            "Event" => Some(StoredKind::Event),
            "VolumeAttachment" => Some(StoredKind::VolumeAttachment),
            _ => None,
        };
        let (derived, row) = match written {
            Some(kind) => (Some(row.store), ApiResource { store: Store::Stored(kind), verbs: Verb::ALL, ..row }),
            None => (None, row),
        };
        Arc::new(Resource { kind: row.store.kind(), row, derived, shape: Shape::BuiltIn(message) })
    };
    Kinds::built_in().iter().chain(kinds::untyped()).cloned().chain(other_forms).map(resource).collect()
});

/// A kind, with its type.
#[derive(Debug)]
pub struct Resource {
    /// Its names, its readers and its store.
    pub row: ApiResource,
    /// `None` if its objects are derived from others, and cannot be written.
    pub kind: Option<ObjectKind>,
    /// Where it has derived objects beside the written ones.
    pub derived: Option<Store>,
    pub(crate) shape: Shape,
}

/// Where the type of a resource comes from.
#[derive(Debug)]
pub(crate) enum Shape {
    BuiltIn(&'static Message),
    Custom(Box<Custom>),
}

impl Resource {
    /// All built-in resources.
    #[must_use]
    pub fn all() -> &'static [Arc<Self>] {
        &ALL
    }

    /// The built-in resource that a path names.
    #[must_use]
    pub fn find(api_version: &str, plural: &str) -> Option<&'static Arc<Self>> {
        ALL.iter().find(|resource| resource.row.api_version == api_version && resource.row.plural == plural)
    }

    /// Whether its objects are in namespaces.
    #[must_use]
    pub fn is_namespaced(&self) -> bool {
        self.row.scope == Scope::Namespaced
    }

    /// The built-in resource of a kind.
    #[must_use]
    pub fn of_kind(api_version: &str, kind: &str) -> Option<&'static Arc<Self>> {
        ALL.iter().find(|resource| resource.row.api_version == api_version && resource.row.kind == kind)
    }

    /// The written or the derived object with this key.
    #[must_use]
    pub fn find_record(&self, state: &State, key: &Key) -> Option<Record> {
        let derived = || self.derived?.find(state, key).filter(|record| Item::Record(record.clone()).is_shown());
        self.row.store.find(state, key).or_else(derived)
    }

    /// Whether a definition adds it.
    #[must_use]
    pub const fn is_custom(&self) -> bool {
        self.custom().is_some()
    }

    pub(crate) const fn custom(&self) -> Option<&Custom> {
        match &self.shape {
            Shape::BuiltIn(_) => None,
            Shape::Custom(custom) => Some(custom),
        }
    }

    pub(crate) fn object_type(&self) -> ObjectType<'_> {
        match &self.shape {
            Shape::BuiltIn(message) => ObjectType::BuiltIn(message),
            Shape::Custom(custom) => ObjectType::Custom(custom.version()),
        }
    }

    /// Its verbs, as discovery lists them.
    #[must_use]
    pub const fn verbs(&self) -> &'static [&'static str] {
        match self.kind {
            None => &["get", "list", "watch"],
            Some(ObjectKind::Namespace) => &["create", "delete", "get", "list", "patch", "update", "watch"],
            Some(domain::csi::ATTACHMENT) => &["get", "list", "patch", "update", "watch"],
            // Agents make nodes. The removal of one is an exit, so it has to be named.
            Some(ObjectKind::Node) => &["delete", "get", "list", "patch", "update", "watch"],
            Some(_) => &["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"],
        }
    }

    /// Whether Kubernetes counts the changes of its specs.
    pub(crate) fn has_generation(&self) -> bool {
        match self.row.store {
            Store::Stored(kind) => stored_kinds::row(kind).has_generation,
            store => matches!(store, Store::Sets | Store::Pods | Store::Budgets | Store::Workloads(_)),
        }
    }

    /// The last parts of the paths below one of its objects.
    #[must_use]
    pub fn subresources(&self) -> &'static [&'static str] {
        if let Some(version) = self.custom().map(Custom::version) {
            return &["scale", "status"][usize::from(version.scale.is_none())..1 + usize::from(version.has_status)];
        }
        match self.row.store {
            Store::Stored(kind) => stored_kinds::row(kind).subresources,
            Store::Pods => &["attach", "eviction", "exec", "log", "portforward", "proxy", "status"],
            Store::Services => &["proxy", "status"],
            Store::Sets | Store::Workloads(WorkloadKind::Deployment | WorkloadKind::ReplicaSet) => &["scale", "status"],
            Store::Workloads(WorkloadKind::CronJob | WorkloadKind::DaemonSet | WorkloadKind::Job) => &["status"],
            Store::Attachments | Store::Budgets | Store::Claims | Store::Namespaces | Store::Nodes | Store::Volumes => {
                &["status"]
            }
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

    /// Whether clients see it. Not every service has derived Endpoints, and the attachments of a CSI driver are stored.
    #[must_use]
    pub fn is_shown(&self) -> bool {
        match self.value() {
            Some(Value::Endpoints { service, .. }) => service.has_derived_endpoints(),
            Some(Value::Attachment { volume, .. }) => !volume.is_csi(),
            _ => true,
        }
    }

    pub(crate) const fn value(&self) -> Option<&Value> {
        match self {
            Self::Record(record) => Some(&record.value),
            Self::Notice(_) => None,
        }
    }
}
