//! Applies the events that end a batch: noted statuses, and namespaces. A status leaves `Meta::modified` as it is, so that it is no
//! conflict for a client that expects a revision.

use crate::id::{Key, Name, NodeName, VolumeName};
use crate::object::Namespace;
use crate::spec::Labels;
use crate::state::State;
use crate::status::{Noted, Status};
use std::sync::Arc;

/// The label that every namespace has, with its name.
const LABEL_NAME: &str = "kubernetes.io/metadata.name";

impl State {
    pub(super) fn note_status(&mut self, key: &Key, status: &Status) {
        let meta = match status {
            Status::Endpoints => self.services.get_mut(key).map(|record| &mut Arc::make_mut(record).meta),
            Status::Set(_) => self.sets.get_mut(key).map(|record| &mut Arc::make_mut(record).meta),
            Status::Budget(_) => self.budgets.get_mut(key).map(|record| &mut Arc::make_mut(record).meta),
            Status::Claim(_) => self.claims.get_mut(key).map(|record| &mut Arc::make_mut(record).meta),
            Status::Pod(_) => self.pods.get_mut(key).map(|record| &mut Arc::make_mut(record).meta),
            Status::Volume(_) => {
                self.volumes.get_mut(&VolumeName::from(key.name.shared())).map(|record| &mut Arc::make_mut(record).meta)
            }
            Status::Node(_) => {
                self.nodes.get_mut(&NodeName::from(key.name.shared())).map(|record| &mut Arc::make_mut(record).meta)
            }
        };
        if let Some(meta) = meta {
            meta.noted = Some(Arc::new(Noted { revision: self.revision, status: status.clone() }));
        }
    }

    pub(super) fn create_namespace(&mut self, name: &Name) {
        let meta = self.new_meta(&[(LABEL_NAME.into(), name.clone())].into(), &Labels::new());
        self.namespaces.insert(name.clone(), Arc::new(Namespace { meta }));
    }
}
