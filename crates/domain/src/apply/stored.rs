//! Applies the events of namespaces, and of the stored kinds.

use crate::event::Event;
use crate::facts::{Backends, Facts};
use crate::id::{Key, Name};
use crate::lookup::{ACCOUNT, DEFAULT_ACCOUNT};
use crate::object::{Meta, Namespace, Stored};
use crate::object_kind::StoredKind;
use crate::spec::Labels;
use crate::state::{Index, State};
use std::sync::Arc;

/// The label that every namespace has, with its name.
const LABEL_NAME: &str = "kubernetes.io/metadata.name";

impl State {
    pub(super) fn apply_stored(&mut self, event: &Event) {
        match event {
            Event::StoredApplied { kind, object, labels, annotations, body, status, facts } => {
                let old = self.stored.get(&(*kind, object.clone())).map(|old| (&old.meta, old.body != *body));
                let meta = self.next_meta(old, labels, annotations);
                self.put_stored(
                    *kind,
                    object.clone(),
                    Some(Stored { meta, body: body.clone(), status: status.clone(), facts: facts.clone() }),
                );
            }
            Event::StoredRemoved { kind, object } => self.put_stored(*kind, object.clone(), None),
            Event::AccountCreated { namespace } => {
                let account = Stored { meta: self.new_meta(&Labels::new(), &Labels::new()), ..Stored::default() };
                self.put_stored(ACCOUNT, Key::new(namespace.as_str(), DEFAULT_ACCOUNT), Some(account));
            }
            Event::NamespaceCreated { namespace } => self.put_namespace(namespace, &Labels::new(), &Labels::new()),
            Event::NamespaceApplied { namespace, labels, annotations } => {
                self.put_namespace(namespace, labels, annotations)
            }
            Event::NamespaceRemoved { namespace } => drop(self.namespaces.remove(namespace)),
            _ => unreachable!("apply sends only events of namespaces and stored kinds here"),
        }
    }

    /// The metadata of a new object, or of one that exists, with whether its spec changes.
    pub(super) fn next_meta(&self, old: Option<(&Meta, bool)>, labels: &Labels, annotations: &Labels) -> Meta {
        let Some((old, is_spec_changed)) = old else { return self.new_meta(labels, annotations) };
        let mut meta = Meta { modified: self.revision, ..old.clone() };
        meta.mark(labels, annotations, is_spec_changed);
        meta
    }

    pub(super) fn put_stored(&mut self, kind: StoredKind, key: Key, object: Option<Stored>) {
        if let Some(former) = self.stored.get(&(kind, key.clone())) {
            self.index.drop_stored(kind, &key, former);
        }
        match object {
            Some(object) => {
                self.index.add_stored(kind, &key, &object);
                self.stored.insert((kind, key), Arc::new(object));
            }
            None => drop(self.stored.remove(&(kind, key))),
        }
    }

    fn put_namespace(&mut self, name: &Name, labels: &Labels, annotations: &Labels) {
        let old = self.namespaces.get(name).map(|old| (&old.meta, false));
        let meta = self.next_meta(old, &namespace_labels(name, labels), annotations);
        self.namespaces.insert(name.clone(), Arc::new(Namespace { meta }));
    }
}

impl Index {
    pub(crate) fn add_stored(&mut self, kind: StoredKind, key: &Key, object: &Stored) {
        let Facts { defines, expires_at_ms, backends, .. } = &object.facts;
        self.stored_bytes += object.size_bytes();
        self.custom_kinds.extend(*defines);
        self.posted_events.extend((*expires_at_ms != 0).then(|| (*expires_at_ms, key.clone())));
        self.backends.extend(backends.iter().map(|own| (place_of_backends(kind, key, own), Arc::clone(own))));
    }

    fn drop_stored(&mut self, kind: StoredKind, key: &Key, object: &Stored) {
        let Facts { defines, expires_at_ms, backends, .. } = &object.facts;
        self.stored_bytes -= object.size_bytes();
        if let Some(defined) = defines {
            self.custom_kinds.remove(defined);
        }
        if *expires_at_ms != 0 {
            self.posted_events.remove(&(*expires_at_ms, key.clone()));
        }
        if let Some(own) = backends {
            self.backends.remove(&place_of_backends(kind, key, own));
        }
    }
}

fn place_of_backends(kind: StoredKind, key: &Key, backends: &Backends) -> (Key, StoredKind, Name) {
    (Key { namespace: key.namespace.clone(), name: backends.service.clone() }, kind, key.name.clone())
}

/// The labels of a namespace that is given these.
pub(crate) fn namespace_labels(name: &Name, given: &Labels) -> Labels {
    let mut labels = given.clone();
    labels.insert(LABEL_NAME.into(), name.clone());
    labels
}
