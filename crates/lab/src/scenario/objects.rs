//! The objects that a condition names, of any kind, in a state of a simulated cluster or of the past.

use std::fmt;
use std::sync::Arc;

use api::convert::record_to_wire;
use api::kinds::Kinds;
use api::selector::Selector;
use cli::targets::{Selection, Targets, is_csi_attachment};
use client::Resource;
use domain::id::{Key, Uid};
use domain::record::{Record, Store, StoreExt as _};
use domain::{ObjectKind, State, StoredKind};
use serde_json::Value;
use trace::objects::Renderer;

/// The kinds that the simulator has.
const SIMULATED: [Resource; 5] =
    [Resource::StatefulSet, Resource::Pod, Resource::Claim, Resource::Volume, Resource::Node];

/// The objects of a command line.
#[derive(Clone, Debug)]
pub(crate) struct Objects {
    targets: Targets<Kind>,
    selector: Selector,
    namespace: String,
    renderer: Arc<Renderer>,
}

/// A kind as a command line names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// `wait` sees its objects as messages.
    Typed(Resource),
    /// Any other word. Each state decides what it means, because a definition may come later.
    Named(String),
}

/// One object.
#[derive(Debug)]
pub(crate) struct Target {
    pub(crate) kind: Kind,
    pub(crate) key: Key,
    /// `None` if it was named, and did not exist.
    pub(crate) uid: Option<Uid>,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Typed(resource) => resource.word(),
            Self::Named(word) => word,
        })
    }
}

impl Target {
    pub(crate) fn of_set(key: &Key) -> Self {
        Self { kind: Kind::Typed(Resource::StatefulSet), key: key.clone(), uid: None }
    }
}

impl Objects {
    pub(crate) fn parse(words: &[String], selection: &Selection, namespace: &str) -> Result<Self, String> {
        let kind = |word: String| Resource::of_word(&word).map_or(Kind::Named(word), Kind::Typed);
        let targets = match Targets::parse_words(words).map_err(|error| error.to_string())? {
            Targets::Kinds(_) if !selection.is_given() => return Err("expected names, --all or -l".to_owned()),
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
        let objects = Self { targets, selector, namespace: namespace.to_owned(), renderer: Arc::default() };
        if objects.kinds().contains(&&Kind::Typed(Resource::Event)) {
            return Err("conditions are about objects, and events are none".to_owned());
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
    pub(crate) fn check_simulated(&self) -> Result<(), String> {
        let is_simulated = |kind: &&Kind| matches!(kind, Kind::Typed(resource) if SIMULATED.contains(resource));
        match self.kinds().into_iter().find(|kind| !is_simulated(kind)) {
            Some(kind) => Err(format!("the simulator has only sets, pods, claims, volumes and nodes, and no {kind}")),
            None => Ok(()),
        }
    }

    /// The first word that names no kind of a state.
    pub(crate) fn unknown_kind(&self, state: &State) -> Option<String> {
        self.kinds().into_iter().find(|kind| self.place(state, kind).is_none()).map(ToString::to_string)
    }

    /// The built-in kinds among them.
    pub(crate) fn built_in_kinds(&self) -> Vec<ObjectKind> {
        let empty = State::default();
        self.kinds().into_iter().filter_map(|kind| self.place(&empty, kind)?.0.kind()).collect()
    }

    /// Where a state keeps the objects of a kind, and their namespace.
    fn place(&self, state: &State, kind: &Kind) -> Option<(Store, &str)> {
        let (store, is_namespaced) = match kind {
            Kind::Typed(resource) => (Kinds::built_in().get(resource.kind())?.store, resource.is_namespaced()),
            Kind::Named(word) => {
                let resource = self.renderer.kind_named(state, word)?;
                (resource.row.store, resource.is_namespaced())
            }
        };
        Some((store, if is_namespaced { &self.namespace } else { "" }))
    }

    fn record(&self, state: &State, kind: &Kind, key: &Key) -> Option<Record> {
        let (store, _) = self.place(state, kind)?;
        // Written Endpoints take the place of those that follow from a service.
        let written = (store == Store::Endpoints).then(|| Store::Stored(StoredKind::Endpoints).find(state, key));
        written.flatten().or_else(|| store.find(state, key))
    }

    /// The present objects, and those that are named and do not exist.
    pub(crate) fn find(&self, state: &State) -> Vec<Target> {
        let mut found = Vec::new();
        match &self.targets {
            Targets::Objects(objects) => {
                for (kind, name) in objects {
                    let key = Key::new(self.place(state, kind).map_or("", |(_, namespace)| namespace), name);
                    let uid = self.record(state, kind, &key).map(|record| record.meta().uid);
                    found.push(Target { kind: kind.clone(), key, uid });
                }
            }
            Targets::Kinds(kinds) => {
                for kind in kinds {
                    let Some((store, namespace)) = self.place(state, kind) else { continue };
                    let all = store.by_key(state, &Key::new(namespace, ""));
                    let all = all.take_while(|record| record.key.namespace.as_str() == namespace);
                    let target =
                        |record: Record| Target { kind: kind.clone(), uid: Some(record.meta().uid), key: record.key };
                    found.extend(all.filter(|record| self.selector.selects(record.labels())).map(target));
                }
            }
        }
        found
    }

    /// The uid of the object that has the name of a target in this state.
    pub(crate) fn uid(&self, state: &State, target: &Target) -> Option<Uid> {
        self.record(state, &target.kind, &target.key).map(|record| record.meta().uid)
    }

    pub(crate) fn kind_of(&self, state: &State, target: &Target) -> Option<ObjectKind> {
        self.place(state, &target.kind)?.0.kind()
    }

    /// An object as `wait` sees it.
    pub(crate) fn json(&self, state: &State, target: &Target) -> Option<Value> {
        let record = self.record(state, &target.kind, &target.key)?;
        match &target.kind {
            Kind::Typed(_) => serde_json::to_value(record_to_wire(state, &record)).ok(),
            Kind::Named(word) => Some(Renderer::render(state, &self.renderer.kind_named(state, word)?, record)),
        }
    }
}
