//! Looks up the objects that a condition refers to in a snapshot.

use std::fmt;

use api::selector::Selector;
use cli::targets::{Selection, Targets, is_csi_attachment};
use client::Resource;
use serde_json::Value;
use timeline::{Key, ObjectKind, Snapshot};

use crate::Error;

/// The kinds that the simulator has.
const SIMULATED: [Resource; 5] =
    [Resource::StatefulSet, Resource::Pod, Resource::Claim, Resource::Volume, Resource::Node];

/// The objects that a command line selects.
#[derive(Clone, Debug)]
pub struct Objects {
    targets: Targets<Kind>,
    selector: Selector,
    namespace: String,
}

/// A kind as a command line names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A kind that has a protobuf message, which is the form that `wait` sees.
    Typed(Resource),
    /// Any other kind name. It is resolved in each snapshot, because its CRD may be created later.
    Named(String),
}

/// One object.
#[derive(Debug)]
pub struct Target {
    pub kind: Kind,
    pub key: Key,
    /// `None` if the command line names an object that does not exist.
    pub uid: Option<u64>,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Typed(resource) => resource.word(),
            Self::Named(word) => word,
        })
    }
}

impl Kind {
    fn resolve(&self, snapshot: &Snapshot) -> Option<ObjectKind> {
        match self {
            Self::Typed(resource) => ObjectKind::ALL.iter().copied().find(|kind| kind.as_str() == resource.kind()),
            Self::Named(word) => snapshot.kind_named(word),
        }
    }
}

impl Target {
    pub fn kind_in(&self, snapshot: &Snapshot) -> Option<ObjectKind> {
        self.kind.resolve(snapshot)
    }

    /// Returns the UID of the object that has this target's name in `snapshot`.
    pub(crate) fn uid_in(&self, snapshot: &Snapshot) -> Option<u64> {
        snapshot.uid(self.kind_in(snapshot)?, &self.key)
    }

    /// Returns the object as `wait` sees it.
    pub fn json(&self, snapshot: &Snapshot) -> Option<Value> {
        let kind = self.kind_in(snapshot)?;
        match self.kind {
            Kind::Typed(_) => serde_json::to_value(snapshot.typed(kind, &self.key)?).ok(),
            Kind::Named(_) => snapshot.json(kind, &self.key),
        }
    }

    pub fn stateful_set(key: &Key) -> Self {
        Self { kind: Kind::Typed(Resource::StatefulSet), key: key.clone(), uid: None }
    }
}

impl Objects {
    pub fn parse(words: &[String], selection: &Selection, namespace: &str) -> Result<Self, Error> {
        let kind = |word: String| Resource::of_word(&word).map_or(Kind::Named(word), Kind::Typed);
        let targets = match Targets::parse_words(words)? {
            Targets::Kinds(_) if !selection.is_given() => return Err("expected names, --all or -l".into()),
            Targets::Kinds(kinds) => Targets::Kinds(kinds.into_iter().map(kind).collect()),
            Targets::Objects(named) => {
                let object = |(word, name): (String, String)| match kind(word) {
                    Kind::Typed(resource) if is_csi_attachment(resource, &name) => {
                        (Kind::Named(resource.word().to_owned()), name)
                    }
                    other => (other, name),
                };
                Targets::Objects(named.into_iter().map(object).collect())
            }
        };
        let selector = Selector::parse(&selection.selector)?;
        let objects = Self { targets, selector, namespace: namespace.to_owned() };
        if objects.kinds().contains(&&Kind::Typed(Resource::Event)) {
            return Err("conditions are about objects, and events are none".into());
        }
        Ok(objects)
    }

    fn kinds(&self) -> Vec<&Kind> {
        match &self.targets {
            Targets::Kinds(kinds) => kinds.iter().collect(),
            Targets::Objects(objects) => objects.iter().map(|(kind, _)| kind).collect(),
        }
    }

    /// Refuses the kinds that the simulator lacks.
    pub fn check_simulated(&self) -> Result<(), Error> {
        let is_simulated = |kind: &&Kind| matches!(kind, Kind::Typed(resource) if SIMULATED.contains(resource));
        match self.kinds().into_iter().find(|kind| !is_simulated(kind)) {
            Some(kind) => {
                Err(format!("the simulator has only sets, pods, claims, volumes and nodes, and no {kind}").into())
            }
            None => Ok(()),
        }
    }

    /// Returns the first kind on the command line that the cluster does not know.
    pub fn unknown_kind(&self, snapshot: &Snapshot) -> Option<String> {
        self.kinds().into_iter().find(|kind| kind.resolve(snapshot).is_none()).map(ToString::to_string)
    }

    /// Returns the kinds that the command line names, except for those that the cluster lacks.
    pub fn known_kinds(&self, snapshot: &Snapshot) -> Vec<ObjectKind> {
        self.kinds().into_iter().filter_map(|kind| kind.resolve(snapshot)).collect()
    }

    /// Returns the matching objects, plus a target without a UID for each named object that does not exist.
    pub fn find(&self, snapshot: &Snapshot) -> Vec<Target> {
        let namespace =
            |kind: Option<ObjectKind>| kind.is_some_and(ObjectKind::is_namespaced).then_some(&*self.namespace);
        let target = |kind: &Kind, key: Key| {
            let uid = kind.resolve(snapshot).and_then(|kind| snapshot.uid(kind, &key));
            Target { kind: kind.clone(), key, uid }
        };
        let mut found = Vec::new();
        match &self.targets {
            Targets::Objects(objects) => {
                for (kind, name) in objects {
                    found.push(target(kind, Key::new(namespace(kind.resolve(snapshot)).unwrap_or_default(), name)));
                }
            }
            Targets::Kinds(kinds) => {
                for kind in kinds {
                    let Some(resolved) = kind.resolve(snapshot) else { continue };
                    let keys = snapshot.select(resolved, namespace(Some(resolved)), &self.selector);
                    found.extend(keys.into_iter().map(|key| target(kind, key)));
                }
            }
        }
        found
    }
}
