//! Endpoints, attachments and revisions follow from other objects, and have no events of their own. `get --watch` reads them again
//! after the events of those objects, and prints the ones that have changed.

use std::collections::BTreeMap;

use api::manifest::Object;
use client::Resource;
use domain::{ObjectKind, StoredKind};

/// The kinds from which the objects of a resource follow; none for a resource that is stored itself.
pub(super) const fn sources(resource: Resource) -> &'static [ObjectKind] {
    match resource {
        Resource::Endpoints => {
            &[ObjectKind::Service, ObjectKind::Pod, ObjectKind::Node, ObjectKind::Stored(StoredKind::Endpoints)]
        }
        Resource::Attachment => &[ObjectKind::PersistentVolume, ObjectKind::Pod],
        Resource::Revision => &[ObjectKind::StatefulSet],
        _ => &[],
    }
}

/// The last version of each such object that exists, by resource, namespace and name.
#[derive(Debug, Default)]
pub(super) struct Seen(BTreeMap<Resource, BTreeMap<(String, String), Object>>);

impl Seen {
    /// Keeps an object, unless it has events of its own.
    pub(super) fn add(&mut self, object: &Object) {
        if let Some(resource) = Resource::of_kind(object.kind().kind).filter(|kind| !sources(*kind).is_empty()) {
            self.0.entry(resource).or_default().insert(key(object), object.clone());
        }
    }

    /// Replaces all objects of a resource, and returns those that are new or different.
    pub(super) fn replace(&mut self, resource: Resource, mut objects: Vec<Object>) -> Vec<Object> {
        let now = objects.iter().map(|object| (key(object), object.clone())).collect();
        let before = self.0.insert(resource, now).unwrap_or_default();
        objects.retain(|object| before.get(&key(object)) != Some(object));
        objects
    }
}

fn key(object: &Object) -> (String, String) {
    (object.namespace().to_owned(), object.name().to_owned())
}
