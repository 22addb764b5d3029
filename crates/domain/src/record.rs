//! Finds the objects of any kind in the state.

use crate::config::{Config, ConfigKind};
use crate::id::{ClassName, Key, Name, NodeName, Revision, VolumeName};
use crate::object::{Budget, Claim, Class, Meta, Namespace, Node, Pod, Service, Set, Stored, TemplateRevision, Volume};
use crate::object_kind::StoredKind;
use crate::spec::Labels;
use crate::state::State;
use crate::workload::{Workload, WorkloadKind};
use imbl::OrdMap;
use std::sync::Arc;

pub use domain_types::store::{Store, store_of};

/// The labels of objects that have none.
static NO_LABELS: Labels = Labels::new();

/// One object. It shares its data with the state, so it is cheap to make and to clone.
#[derive(Clone, Debug)]
pub struct Record {
    /// Its namespace is empty if the kind has none.
    pub key: Key,
    /// Its data.
    pub value: Value,
}

/// The data of an object of each kind.
#[derive(Clone, Debug)]
pub enum Value {
    /// A set.
    Set(Arc<Set>),
    /// A pod.
    Pod(Arc<Pod>),
    /// A claim.
    Claim(Arc<Claim>),
    /// A volume.
    Volume(Arc<Volume>),
    /// A storage class.
    Class(Arc<Class>),
    /// A node.
    Node(Arc<Node>),
    /// A service.
    Service(Arc<Service>),
    /// The pods behind a service, which are among these.
    Endpoints { service: Arc<Service>, pods: OrdMap<Key, Arc<Pod>> },
    /// A config map or a secret.
    Config(ConfigKind, Arc<Config>),
    /// A disruption budget.
    Budget(Arc<Budget>),
    /// A namespace.
    Namespace(Arc<Namespace>),
    /// A workload.
    Workload(WorkloadKind, Arc<Workload>),
    /// An object of a stored kind.
    Stored(StoredKind, Arc<Stored>),
    /// The attachment of a volume to a node.
    Attachment { name: VolumeName, volume: Arc<Volume>, node: NodeName },
    /// A template that a set has had.
    Revision { owner: Key, set: Arc<Set>, revision: Arc<TemplateRevision> },
}

/// The position of an object in the list of its kind. It does not change when other objects are created or deleted. Only a
/// revision that a set returns to gets a later position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position<'a> {
    /// The namespace.
    pub namespace: &'a str,
    /// The name of the object, or of its set.
    pub name: &'a str,
    /// The order within a set.
    pub number: u64,
}

type Records<'a> = Box<dyn Iterator<Item = Record> + 'a>;

/// Reads the objects of a [`Store`] from a state.
pub trait StoreExt {
    /// The object with this key. The namespace is ignored if the kind has none.
    #[must_use]
    fn find(self, state: &State, key: &Key) -> Option<Record>;

    /// The objects in the order of their keys, from `first` on.
    fn by_key<'a>(self, state: &'a State, first: &Key) -> Records<'a>;

    /// The objects in the order of their positions, from the namespace and the name of `first` on.
    fn range<'a>(self, state: &'a State, first: &Key) -> Records<'a>;
}

impl StoreExt for Store {
    fn find(self, state: &State, key: &Key) -> Option<Record> {
        fn one<K: MapKey + Ord, T>(
            map: &OrdMap<K, Arc<T>>,
            key: &K,
            value: impl Fn(Arc<T>) -> Value,
        ) -> Option<Record> {
            map.get(key).map(|object| Record::new(key, value(Arc::clone(object))))
        }
        let name = || key.name.shared();
        match self {
            Self::Sets => one(&state.sets, key, Value::Set),
            Self::Pods => one(&state.pods, key, Value::Pod),
            Self::Claims => one(&state.claims, key, Value::Claim),
            Self::Volumes => one(&state.volumes, &name().into(), Value::Volume),
            Self::Classes => one(&state.classes, &name().into(), Value::Class),
            Self::Nodes => one(&state.nodes, &name().into(), Value::Node),
            Self::Services => one(&state.services, key, Value::Service),
            Self::Endpoints => one(&state.services, key, endpoints(state)),
            Self::Configs(kind) => {
                let config = state.configs.get(&(kind, key.clone()))?;
                Some(Record::new(key, Value::Config(kind, Arc::clone(config))))
            }
            Self::Budgets => one(&state.budgets, key, Value::Budget),
            Self::Namespaces => one(&state.namespaces, &key.name, Value::Namespace),
            Self::Workloads(kind) => one(&state.workloads[kind], key, |workload| Value::Workload(kind, workload)),
            Self::Stored(kind) => {
                Some(Record::new(key, Value::Stored(kind, Arc::clone(state.stored.get(&(kind, key.clone()))?))))
            }
            Self::Attachments => self.range(state, key).next().filter(|record| record.key.name == key.name),
            // These are listed by the name of their set.
            Self::Revisions => {
                let from_start = self.range(state, &Key { namespace: key.namespace.clone(), ..Key::default() });
                from_start.take_while(|record| record.key.namespace == key.namespace).find(|record| record.key == *key)
            }
            Self::Log => None,
        }
    }

    fn by_key<'a>(self, state: &'a State, first: &Key) -> Records<'a> {
        match self {
            Self::Pods => records(state.pods.range(first.clone()..), Value::Pod),
            Self::Revisions => {
                let from_start = self.range(state, &Key { namespace: first.namespace.clone(), ..Key::default() });
                let mut all: Vec<Record> = from_start.filter(|record| *first <= record.key).collect();
                all.sort_by(|one, other| one.key.cmp(&other.key));
                Box::new(all.into_iter())
            }
            _ => self.range(state, first),
        }
    }

    fn range<'a>(self, state: &'a State, first: &Key) -> Records<'a> {
        let name = first.name.shared();
        match self {
            Self::Sets => records(state.sets.range(first.clone()..), Value::Set),
            Self::Pods => records(state.pods_from(first), Value::Pod),
            Self::Claims => records(state.claims.range(first.clone()..), Value::Claim),
            Self::Volumes => records(state.volumes.range(VolumeName::from(name)..), Value::Volume),
            Self::Classes => records(state.classes.range(ClassName::from(name)..), Value::Class),
            Self::Nodes => records(state.nodes.range(NodeName::from(name)..), Value::Node),
            Self::Services => records(state.services.range(first.clone()..), Value::Service),
            Self::Endpoints => records(state.services.range(first.clone()..), endpoints(state)),
            Self::Namespaces => records(state.namespaces.range(first.name.clone()..), Value::Namespace),
            Self::Configs(kind) => {
                let of_kind = state.configs.range((kind, first.clone())..).take_while(move |((of, _), _)| *of == kind);
                records(of_kind.map(|((_, key), config)| (key, config)), move |config| Value::Config(kind, config))
            }
            Self::Budgets => records(state.budgets.range(first.clone()..), Value::Budget),
            Self::Workloads(kind) => {
                records(state.workloads[kind].range(first.clone()..), move |one| Value::Workload(kind, one))
            }
            Self::Stored(kind) => {
                let of_kind = state.stored.range((kind, first.clone())..).take_while(move |((of, _), _)| *of == kind);
                records(of_kind.map(|((_, key), object)| (key, object)), move |object| Value::Stored(kind, object))
            }
            Self::Attachments => Box::new(attachments(state, &name).into_iter()),
            Self::Revisions => Box::new(state.sets.range(first.clone()..).flat_map(|(key, set)| revisions(key, set))),
            Self::Log => Box::new(std::iter::empty()),
        }
    }
}

impl Record {
    fn new(key: &impl MapKey, value: Value) -> Self {
        Self { key: key.to_key(), value }
    }

    /// The labels that selectors match.
    #[must_use]
    pub fn labels(&self) -> &Labels {
        match &self.value {
            Value::Attachment { .. } => &NO_LABELS,
            Value::Revision { revision, .. } => revision.labels(),
            _ => &self.meta().labels,
        }
    }

    /// The position in the list of its kind.
    #[must_use]
    pub fn position(&self) -> Position<'_> {
        let (name, number) = match &self.value {
            Value::Pod(pod) if pod.is_bare() => (self.key.name.as_str(), u64::MAX),
            // By name alone, web-10 would come before web-2.
            Value::Pod(pod) => (pod.set.as_str(), pod.ordinal.0.into()),
            Value::Revision { owner, revision, .. } => (owner.name.as_str(), revision.number),
            _ => (self.key.name.as_str(), 0),
        };
        Position { namespace: self.key.namespace.as_str(), name, number }
    }

    /// The part of the state that it is from.
    #[must_use]
    pub const fn store(&self) -> Store {
        match &self.value {
            Value::Set(_) => Store::Sets,
            Value::Pod(_) => Store::Pods,
            Value::Claim(_) => Store::Claims,
            Value::Volume(_) => Store::Volumes,
            Value::Class(_) => Store::Classes,
            Value::Node(_) => Store::Nodes,
            Value::Service(_) => Store::Services,
            Value::Endpoints { .. } => Store::Endpoints,
            Value::Config(kind, _) => Store::Configs(*kind),
            Value::Budget(_) => Store::Budgets,
            Value::Namespace(_) => Store::Namespaces,
            Value::Workload(kind, _) => Store::Workloads(*kind),
            Value::Stored(kind, _) => Store::Stored(*kind),
            Value::Attachment { .. } => Store::Attachments,
            Value::Revision { .. } => Store::Revisions,
        }
    }

    /// Its metadata, or that of the object that it is derived from.
    #[must_use]
    pub fn meta(&self) -> &Meta {
        match &self.value {
            Value::Set(set) | Value::Revision { set, .. } => &set.meta,
            Value::Pod(pod) => &pod.meta,
            Value::Claim(claim) => &claim.meta,
            Value::Volume(volume) | Value::Attachment { volume, .. } => &volume.meta,
            Value::Class(class) => &class.meta,
            Value::Node(node) => &node.meta,
            Value::Service(service) | Value::Endpoints { service, .. } => &service.meta,
            Value::Config(_, config) => &config.meta,
            Value::Budget(budget) => &budget.meta,
            Value::Namespace(namespace) => &namespace.meta,
            Value::Workload(_, workload) => &workload.meta,
            Value::Stored(_, object) => &object.meta,
        }
    }

    /// Tells it from other objects that have had its key.
    #[must_use]
    pub fn identity(&self) -> u64 {
        match &self.value {
            Value::Attachment { volume, node, .. } => volume.attachments[node].fence.0,
            Value::Revision { revision, .. } => revision.uid.0,
            _ => self.meta().uid.0,
        }
    }

    /// The last revision that has changed it, also in its status.
    #[must_use]
    pub fn version(&self) -> Revision {
        match &self.value {
            // The noted status of a service is that of its endpoints.
            Value::Service(service) => service.meta.modified,
            // Those from before event level 2 have no revision of their own.
            Value::Attachment { volume, node, .. } => {
                volume.attachments[node].modified.max(Revision(volume.meta.uid.0))
            }
            Value::Revision { revision, .. } => revision.modified.max(Revision(revision.uid.0)),
            _ => self.meta().version(),
        }
    }

    pub(crate) fn attachment(name: &VolumeName, volume: &Arc<Volume>, node: &NodeName) -> Self {
        let value = Value::Attachment { name: name.clone(), volume: Arc::clone(volume), node: node.clone() };
        Self { key: Key::cluster_wide(format!("{name}.{node}")), value }
    }

    pub(crate) fn revision(owner: &Key, set: &Arc<Set>, revision: &Arc<TemplateRevision>) -> Self {
        Self {
            key: Key { namespace: owner.namespace.clone(), name: revision.name.shared().into() },
            value: Value::Revision { owner: owner.clone(), set: Arc::clone(set), revision: Arc::clone(revision) },
        }
    }
}

/// The key of one of the maps of the state.
trait MapKey {
    fn to_key(&self) -> Key;
}

impl MapKey for Key {
    fn to_key(&self) -> Key {
        self.clone()
    }
}

macro_rules! cluster_wide_names {
    ($($name:ty),*) => {
        $(impl MapKey for $name {
            fn to_key(&self) -> Key {
                Key::cluster_wide(self.shared())
            }
        })*
    };
}

cluster_wide_names!(VolumeName, ClassName, NodeName, Name);

fn endpoints(state: &State) -> impl Fn(Arc<Service>) -> Value {
    |service| Value::Endpoints { service, pods: state.pods.clone() }
}

fn records<'a, K: MapKey + 'a, T: 'a>(
    entries: impl Iterator<Item = (&'a K, &'a Arc<T>)> + 'a,
    value: impl Fn(Arc<T>) -> Value + 'a,
) -> Records<'a> {
    Box::new(entries.map(move |(key, object)| Record::new(key, value(Arc::clone(object)))))
}

/// The attachments from a name on. Their names have another order than those of their volumes, so all volumes are read.
fn attachments(state: &State, first: &str) -> Vec<Record> {
    let all = state
        .volumes
        .iter()
        .flat_map(|(name, volume)| volume.attachments.keys().map(move |node| Record::attachment(name, volume, node)));
    let mut records: Vec<_> = all.filter(|record| record.key.name.as_str() >= first).collect();
    records.sort_by(|one, other| one.key.cmp(&other.key));
    records
}

/// The revisions of a set, the lowest number first.
fn revisions<'a>(owner: &'a Key, set: &'a Arc<Set>) -> impl Iterator<Item = Record> + 'a {
    let mut revisions: Vec<_> = set.revisions.iter().collect();
    revisions.sort_by_key(|revision| revision.number);
    revisions.into_iter().map(|revision| Record::revision(owner, set, revision))
}
