//! Applies the events of workloads.

use crate::event::Event;
use crate::extra::{Details, Extra, Owner};
use crate::id::{Key, Name, NodeName};
use crate::level::EventLevel;
use crate::spec::{Labels, Template};
use crate::state::State;
use crate::workload::{ANNOTATION_DESIRED, ANNOTATION_MAX, ANNOTATION_REVISION, Workload, WorkloadKind};
use std::sync::Arc;

/// From this level on, a change of the annotations of a deployment raises its generation, as in Kubernetes.
const ANNOTATIONS_COUNT_SINCE: EventLevel = EventLevel(4);

/// The annotations of a deployment without the one that its planner sets.
fn written(annotations: &Labels) -> impl Iterator<Item = (&Name, &Name)> {
    annotations.iter().filter(|(name, _)| name.as_str() != ANNOTATION_REVISION)
}

impl State {
    pub(super) fn apply_workload(&mut self, event: &Event) {
        match event {
            Event::WorkloadApplied { kind, workload, labels, annotations, spec } => {
                let counts_annotations =
                    *kind == WorkloadKind::Deployment && self.event_level >= ANNOTATIONS_COUNT_SINCE;
                let old = self.workloads[*kind].get(workload).map(|old| {
                    let is_annotated = counts_annotations && written(&old.meta.annotations).ne(written(annotations));
                    (&old.meta, is_annotated || old.spec != *spec)
                });
                let meta = self.next_meta(old, labels, annotations);
                let run = self.workloads[*kind].get(workload).map(|old| old.run.clone()).unwrap_or_default();
                self.put_workload(*kind, workload, Some(Workload { meta, spec: spec.clone(), run }));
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
            Event::RunAdvanced { kind, workload, step } => {
                let at_ms = self.at_ms;
                self.workload_mut(*kind, workload, |record| record.run.advance(step, at_ms));
            }
            Event::WorkloadRemoved { kind, workload } => {
                self.put_workload(*kind, workload, None);
                if *kind == WorkloadKind::Deployment {
                    self.index.updating.remove(workload);
                }
            }
            _ => unreachable!("apply sends only events of workloads here"),
        }
    }

    /// Makes a pod of a workload. `adapt` changes the template for this pod alone.
    pub(super) fn create_pod_of(
        &mut self,
        kind: WorkloadKind,
        key: &Key,
        owner: &Name,
        adapt: impl FnOnce(&mut Arc<Template>),
    ) {
        let workload = self.workloads[kind].get(&Key { namespace: key.namespace.clone(), name: owner.clone() });
        let Some(workload) = workload else { return };
        let extra = Extra {
            owners: vec![Owner::controller(kind.kind(), owner, workload.meta.uid)],
            details: Details { generate_name: format!("{owner}-").into(), ..Details::default() },
            ..Extra::default()
        };
        let mut template = Arc::clone(&workload.spec.template);
        adapt(&mut template);
        self.create_bare_pod(key, &template, Some(Arc::new(extra)));
    }

    pub(super) fn create_daemon_pod(&mut self, key: &Key, owner: &Name, node: &NodeName, revision: &Name) {
        self.create_pod_of(WorkloadKind::DaemonSet, key, owner, |template| {
            let template = Arc::make_mut(template);
            template.node_name = node.clone();
            template.labels.insert(super::LABEL_REVISION.into(), revision.clone());
        });
    }

    fn workload_mut(&mut self, kind: WorkloadKind, key: &Key, change: impl FnOnce(&mut Workload)) {
        let Some(mut workload) = self.workloads[kind].get(key).map(|known| Workload::clone(known)) else { return };
        change(&mut workload);
        workload.meta.modified = self.revision;
        self.put_workload(kind, key, Some(workload));
    }

    /// Replaces or removes a workload, and its timer.
    fn put_workload(&mut self, kind: WorkloadKind, key: &Key, workload: Option<Workload>) {
        let timer = |workload: &Workload| Some((workload.due_at_ms(kind)?, kind, key.clone()));
        let next = workload.as_ref().and_then(timer);
        let former = match workload {
            Some(workload) => self.workloads[kind].insert(key.clone(), Arc::new(workload)),
            None => self.workloads[kind].remove(key),
        };
        if let Some(former) = former.as_deref().and_then(timer) {
            self.index.timers.remove(&former);
        }
        self.index.timers.extend(next);
    }
}
