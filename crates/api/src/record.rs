//! Finds the objects of any kind in the state, and converts them to the messages that clients get.

use crate::convert;
use crate::manifest::Object;
use domain::State;
use domain::config::{Config, ConfigKind};
use domain::id::{ClassName, Key, NodeName, VolumeName};
use domain::names::NamedService;
use domain::object::{Attachment, Budget, Claim, Class, Node, Pod, Service, Set, TemplateRevision, Volume};
use domain::spec::Labels;
use std::sync::Arc;

/// The labels of objects that have none.
static NO_LABELS: Labels = Labels::new();

/// The part of the state that holds the objects of a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Store {
    /// [`State::sets`].
    Sets,
    /// [`State::pods`].
    Pods,
    /// [`State::claims`].
    Claims,
    /// [`State::volumes`].
    Volumes,
    /// [`State::classes`].
    Classes,
    /// [`State::nodes`].
    Nodes,
    /// [`State::services`].
    Services,
    /// One object for each service, derived from the pods that it selects.
    Endpoints,
    /// [`State::configs`].
    Configs(ConfigKind),
    /// [`State::budgets`].
    Budgets,
    /// The attachments of all volumes.
    Attachments,
    /// The templates that all sets remember.
    Revisions,
    /// Events are in the log, and not in the state.
    Log,
}

/// One object. It shares its data with the state, so it is cheap to make and to clone.
#[derive(Clone, Debug)]
pub struct Record {
    /// Its namespace is empty if the kind has none.
    pub key: Key,
    value: Value,
}

#[derive(Clone, Debug)]
enum Value {
    Set(Arc<Set>),
    Pod(Arc<Pod>),
    Claim(Arc<Claim>),
    Volume(Arc<Volume>),
    Class(Arc<Class>),
    Node(Arc<Node>),
    Service(Arc<Service>),
    Endpoints(Arc<Service>),
    Config(ConfigKind, Arc<Config>),
    Budget(Arc<Budget>),
    Attachment { name: VolumeName, volume: Arc<Volume>, node: NodeName, attachment: Attachment },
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

impl Store {
    /// The object with this key. The namespace is ignored if the kind has none.
    #[must_use]
    pub fn find(self, state: &State, key: &Key) -> Option<Record> {
        match self {
            // These are listed by the name of their set.
            Self::Pods => state.pods.get(key).map(|pod| Record::new(key, Value::Pod(Arc::clone(pod)))),
            Self::Revisions => {
                let from_start = self.range(state, &Key { namespace: key.namespace.clone(), ..Key::default() });
                from_start.take_while(|record| record.key.namespace == key.namespace).find(|record| record.key == *key)
            }
            Self::Volumes | Self::Classes | Self::Nodes | Self::Attachments => {
                self.range(state, key).next().filter(|record| record.key.name == key.name)
            }
            Self::Sets
            | Self::Claims
            | Self::Services
            | Self::Endpoints
            | Self::Configs(_)
            | Self::Budgets
            | Self::Log => self.range(state, key).next().filter(|record| record.key == *key),
        }
    }

    /// The objects in the order of their positions, from the namespace and the name of `first` on.
    #[must_use]
    pub fn range<'a>(self, state: &'a State, first: &Key) -> Records<'a> {
        let name = first.name.shared();
        match self {
            Self::Sets => records(state.sets.range(first.clone()..), Value::Set),
            Self::Pods => records(state.pods_from(first), Value::Pod),
            Self::Claims => records(state.claims.range(first.clone()..), Value::Claim),
            Self::Volumes => records(state.volumes.range(VolumeName::from(name)..), Value::Volume),
            Self::Classes => records(state.classes.range(ClassName::from(name)..), Value::Class),
            Self::Nodes => records(state.nodes.range(NodeName::from(name)..), Value::Node),
            Self::Services => records(state.services.range(first.clone()..), Value::Service),
            Self::Endpoints => records(state.services.range(first.clone()..), Value::Endpoints),
            Self::Configs(kind) => {
                let of_kind = state.configs.range((kind, first.clone())..).take_while(move |((of, _), _)| *of == kind);
                records(of_kind.map(|((_, key), config)| (key, config)), move |config| Value::Config(kind, config))
            }
            Self::Budgets => records(state.budgets.range(first.clone()..), Value::Budget),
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
            Value::Set(set) => &set.meta.labels,
            Value::Pod(pod) => &pod.meta.labels,
            Value::Claim(claim) => &claim.meta.labels,
            Value::Volume(volume) => &volume.meta.labels,
            Value::Class(class) => &class.meta.labels,
            Value::Node(node) => &node.meta.labels,
            Value::Service(service) | Value::Endpoints(service) => &service.meta.labels,
            Value::Config(_, config) => &config.meta.labels,
            Value::Budget(budget) => &budget.meta.labels,
            Value::Attachment { .. } => &NO_LABELS,
            Value::Revision { revision, .. } => &revision.template.labels,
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

    /// The object as clients see it. `state` is the state that it was found in.
    #[must_use]
    pub fn to_object(&self, state: &State) -> Object {
        let key = &self.key;
        match &self.value {
            Value::Set(set) => convert::set_to_wire(state, key, set).into(),
            Value::Pod(pod) => convert::pod_to_wire(state, key, pod).into(),
            Value::Claim(claim) => convert::claim_to_wire(state, key, claim).into(),
            Value::Volume(volume) => convert::volume_to_wire(state, &key.name.shared().into(), volume).into(),
            Value::Class(class) => convert::class_to_wire(state, &key.name.shared().into(), class).into(),
            Value::Node(node) => convert::node_to_wire(state, &key.name.shared().into(), node).into(),
            Value::Service(service) => convert::service_to_wire(state, key, service).into(),
            Value::Endpoints(service) => {
                convert::endpoints_to_wire(state, key, service, &NamedService::of(state, key, service)).into()
            }
            Value::Config(ConfigKind::ConfigMap, config) => convert::config_map_to_wire(state, key, config).into(),
            Value::Config(ConfigKind::Secret, config) => convert::secret_to_wire(state, key, config).into(),
            Value::Budget(budget) => convert::budget_to_wire(state, key, budget).into(),
            Value::Attachment { name, volume, node, attachment } => {
                convert::attachment_to_wire(state, name, volume, node, attachment).into()
            }
            Value::Revision { owner, set, revision } => convert::revision_to_wire(state, owner, set, revision).into(),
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
                Key { name: self.shared().into(), ..Key::default() }
            }
        })*
    };
}

cluster_wide_names!(VolumeName, ClassName, NodeName);

fn records<'a, K: MapKey + 'a, T: 'a>(
    entries: impl Iterator<Item = (&'a K, &'a Arc<T>)> + 'a,
    value: impl Fn(Arc<T>) -> Value + 'a,
) -> Records<'a> {
    Box::new(entries.map(move |(key, object)| Record::new(key, value(Arc::clone(object)))))
}

/// The attachments from a name on. Their names have another order than those of their volumes, so all volumes are read.
fn attachments(state: &State, first: &str) -> Vec<Record> {
    let all = state.volumes.iter().flat_map(|(name, volume)| {
        volume.attachments.iter().map(move |(node, attachment)| Record {
            key: Key::cluster_wide(&format!("{name}.{node}")),
            value: Value::Attachment {
                name: name.clone(),
                volume: Arc::clone(volume),
                node: node.clone(),
                attachment: attachment.clone(),
            },
        })
    });
    let mut records: Vec<_> = all.filter(|record| record.key.name.as_str() >= first).collect();
    records.sort_by(|one, other| one.key.cmp(&other.key));
    records
}

/// The revisions of a set, the lowest number first.
fn revisions<'a>(owner: &'a Key, set: &'a Arc<Set>) -> impl Iterator<Item = Record> + 'a {
    let mut revisions: Vec<_> = set.revisions.iter().collect();
    revisions.sort_by_key(|revision| revision.number);
    revisions.into_iter().map(|revision| Record {
        key: Key { namespace: owner.namespace.clone(), name: revision.name.shared().into() },
        value: Value::Revision { owner: owner.clone(), set: Arc::clone(set), revision: Arc::clone(revision) },
    })
}
