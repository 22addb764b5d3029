//! Applies the events of deployments and replica sets.

use crate::event::Event;
use crate::extra::{Details, Extra, Owner};
use crate::id::{Key, Name};
use crate::object_kind::ObjectKind;
use crate::state::State;
use crate::workload::{ANNOTATION_DESIRED, ANNOTATION_MAX, Workload, WorkloadKind};
use imbl::OrdMap;
use std::sync::Arc;

impl State {
    pub(super) fn apply_workload(&mut self, event: &Event) {
        match event {
            Event::WorkloadApplied { kind, workload, labels, annotations, spec } => {
                let old = self.workloads(*kind).get(workload).map(|old| (&old.meta, old.spec != *spec));
                let meta = self.next_meta(old, labels, annotations);
                self.workloads_mut(*kind).insert(workload.clone(), Arc::new(Workload { meta, spec: spec.clone() }));
            }
            Event::WorkloadAnnotated { kind, workload, annotations } => {
                self.workload_mut(*kind, workload, |record| record.meta.annotations.clone_from(annotations));
            }
            Event::ReplicaSetScaled { set, replicas, desired, total_max, .. } => {
                self.workload_mut(WorkloadKind::ReplicaSet, set, |set| {
                    for (annotation, number) in [(ANNOTATION_DESIRED, desired), (ANNOTATION_MAX, total_max)] {
                        set.meta.annotations.insert(annotation.into(), number.to_string().into());
                    }
                    if std::mem::replace(&mut set.spec.replicas, *replicas) != *replicas {
                        set.meta.generation = set.meta.generation.next();
                    }
                });
            }
            Event::WorkloadRemoved { kind, workload } => {
                self.workloads_mut(*kind).remove(workload);
                if *kind == WorkloadKind::Deployment {
                    self.index.updating.remove(workload);
                }
            }
            _ => unreachable!("apply sends only events of workloads here"),
        }
    }

    pub(super) fn create_owned_pod(&mut self, key: &Key, owner: &Name) {
        let set = self.replica_sets.get(&Key { namespace: key.namespace.clone(), name: owner.clone() });
        let Some(set) = set.cloned() else { return };
        let extra = Extra {
            owners: vec![Owner::controller(ObjectKind::ReplicaSet, owner, set.meta.uid)],
            details: Details { generate_name: format!("{owner}-").into(), ..Details::default() },
            ..Extra::default()
        };
        self.create_bare_pod(key, &set.spec.template, Some(Arc::new(extra)));
    }

    const fn workloads_mut(&mut self, kind: WorkloadKind) -> &mut OrdMap<Key, Arc<Workload>> {
        match kind {
            WorkloadKind::Deployment => &mut self.deployments,
            WorkloadKind::ReplicaSet => &mut self.replica_sets,
        }
    }

    fn workload_mut(&mut self, kind: WorkloadKind, key: &Key, change: impl FnOnce(&mut Workload)) {
        let revision = self.revision;
        if let Some(workload) = self.workloads_mut(kind).get_mut(key) {
            let workload = Arc::make_mut(workload);
            change(workload);
            workload.meta.modified = revision;
        }
    }
}
