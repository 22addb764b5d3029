//! Applies the events that objects of every kind have.

use crate::config::ConfigKind;
use crate::event::Event;
use crate::extra::Extra;
use crate::id::{ClassName, Key, NodeName, VolumeName};
use crate::object::Meta;
use crate::object_kind::ObjectKind;
use crate::state::State;
use crate::workload::WorkloadKind;
use std::sync::Arc;

impl State {
    pub(super) fn apply_extra(&mut self, event: &Event) {
        match event {
            Event::OwnersChanged { kind, object, owners } => {
                self.index_owners(*kind, object, false);
                self.change_meta(*kind, object, |meta| meta.change_extra(|extra| extra.owners.clone_from(owners)));
                self.index_owners(*kind, object, true);
            }
            Event::FinalizersChanged { kind, object, finalizers } => {
                self.change_meta(*kind, object, |meta| {
                    meta.change_extra(|extra| extra.finalizers.clone_from(finalizers))
                });
            }
            Event::DeletionRequested { kind, object } => {
                let at_ms = self.at_ms;
                self.change_meta(*kind, object, |meta| {
                    meta.change_extra(|extra| extra.deleting_at_ms = Some(at_ms));
                    meta.generation = meta.generation.next();
                });
                if *kind == ObjectKind::PersistentVolume && self.meta(*kind, object).is_some() {
                    self.index.removals.insert(object.name.shared().into());
                }
            }
            Event::DetailsChanged { kind, object, details } => {
                self.change_meta(*kind, object, |meta| meta.change_extra(|extra| extra.details.clone_from(details)));
            }
            _ => unreachable!("apply sends only events of further metadata here"),
        }
    }

    /// Takes an object that an event is about to remove out of the index of dependents. Pods leave all indexes at once.
    pub(super) fn forget_owners(&mut self, event: &Event) {
        if !self.index.dependents.is_empty() && !matches!(event, Event::PodRemoved { .. }) {
            let (kind, key) = event.object();
            self.index_owners(kind, &key, false);
        }
    }

    fn index_owners(&mut self, kind: ObjectKind, key: &Key, is_added: bool) {
        match self.meta(kind, key).cloned() {
            Some(meta) if is_added => self.index.add_dependent(kind, key, &meta),
            Some(meta) => self.index.drop_dependent(kind, key, &meta),
            None => {}
        }
    }

    fn change_meta(&mut self, kind: ObjectKind, key: &Key, change: impl FnOnce(&mut Meta)) {
        let revision = self.revision;
        if kind == ObjectKind::Pod {
            self.pod_mut(key, None, |pod, _| change(&mut pod.meta));
        } else if let Some(meta) = self.meta_mut(kind, key) {
            change(meta);
            meta.modified = revision;
        }
    }

    /// For changes on which no index depends.
    pub(super) fn meta_mut(&mut self, kind: ObjectKind, key: &Key) -> Option<&mut Meta> {
        let name = || key.name.shared();
        Some(match kind {
            ObjectKind::ConfigMap => {
                &mut Arc::make_mut(self.configs.get_mut(&(ConfigKind::ConfigMap, key.clone()))?).meta
            }
            ObjectKind::Secret => &mut Arc::make_mut(self.configs.get_mut(&(ConfigKind::Secret, key.clone()))?).meta,
            ObjectKind::CronJob
            | ObjectKind::DaemonSet
            | ObjectKind::Deployment
            | ObjectKind::Job
            | ObjectKind::ReplicaSet => &mut Arc::make_mut(self.workloads[WorkloadKind::of(kind)?].get_mut(key)?).meta,
            ObjectKind::Namespace => &mut Arc::make_mut(self.namespaces.get_mut(&key.name)?).meta,
            ObjectKind::Node => &mut Arc::make_mut(self.nodes.get_mut(&NodeName::from(name()))?).meta,
            ObjectKind::PersistentVolume => &mut Arc::make_mut(self.volumes.get_mut(&VolumeName::from(name()))?).meta,
            ObjectKind::PersistentVolumeClaim => &mut Arc::make_mut(self.claims.get_mut(key)?).meta,
            ObjectKind::Pod => &mut Arc::make_mut(self.pods.get_mut(key)?).meta,
            ObjectKind::PodDisruptionBudget => &mut Arc::make_mut(self.budgets.get_mut(key)?).meta,
            ObjectKind::Service => &mut Arc::make_mut(self.services.get_mut(key)?).meta,
            ObjectKind::StatefulSet => &mut Arc::make_mut(self.sets.get_mut(key)?).meta,
            ObjectKind::StorageClass => &mut Arc::make_mut(self.classes.get_mut(&ClassName::from(name()))?).meta,
            ObjectKind::Stored(kind) => &mut Arc::make_mut(self.stored.get_mut(&(kind, key.clone()))?).meta,
            ObjectKind::Cluster | ObjectKind::Server | ObjectKind::Token => return None,
        })
    }
}

impl Meta {
    fn change_extra(&mut self, change: impl FnOnce(&mut Extra)) {
        change(Arc::make_mut(self.extra.get_or_insert_default()));
        self.extra.take_if(|extra| **extra == Extra::default());
    }
}
