//! The replica sets of a deployment as its history: makes the newest, numbers it, and deletes the oldest.

use super::{Family, Member};
use crate::decide::deletion;
use crate::event::Event;
use crate::extra::Propagation;
use crate::id::{Key, Name};
use crate::object_kind::ObjectKind;
use crate::plan::replica_set::suffix;
use crate::spec::Labels;
use crate::workload::{ANNOTATION_REVISION, LABEL_TEMPLATE_HASH, Rollout, WorkloadKind, WorkloadSpec};
use std::sync::Arc;

impl Family<'_> {
    /// Makes a replica set without pods for the present template.
    pub(super) fn create_newest(&self) -> Vec<Event> {
        let wanted = &self.deployment.spec;
        let candidate = |attempt: u64| {
            let hash = suffix(&format!("{attempt} {}", wanted.template.hash), 10);
            (
                Key { namespace: self.key.namespace.clone(), name: format!("{}-{hash}", self.key.name).into() },
                Name::from(hash),
            )
        };
        let free =
            (0..).map(candidate).find(|(key, _)| !self.state.workloads[WorkloadKind::ReplicaSet].contains_key(key));
        let (key, hash) = free.expect("invariant: there are more names than replica sets");
        let mut spec = WorkloadSpec { replicas: 0, rollout: Rollout::default(), ..wanted.clone() };
        // A selector that mentions the label would not match the replica set with another value, nor with any.
        let mut labels = wanted.template.labels.clone();
        labels.insert(LABEL_TEMPLATE_HASH.into(), hash.clone());
        if wanted.selects(&labels) {
            spec.selector.insert(LABEL_TEMPLATE_HASH.into(), hash);
            Arc::make_mut(&mut spec.template).labels = labels;
        }
        let (labels, annotations) = (spec.template.labels.clone(), self.annotations_for(None));
        vec![
            Event::WorkloadApplied { kind: WorkloadKind::ReplicaSet, workload: key.clone(), labels, annotations, spec },
            Event::OwnersChanged { kind: ObjectKind::ReplicaSet, object: key, owners: vec![self.as_owner()] },
        ]
    }

    /// The annotations that the newest replica set should have: those of the deployment, and the highest revision.
    fn annotations_for(&self, newest: Option<&Member<'_>>) -> Labels {
        let is_copied = |name: &Name| {
            !name.as_str().starts_with("deployment.kubernetes.io/")
                && name.as_str() != "kubectl.kubernetes.io/last-applied-configuration"
        };
        let mut annotations = newest.map(|newest| newest.set.meta.annotations.clone()).unwrap_or_default();
        let copied = self.deployment.meta.annotations.iter().filter(|(name, _)| is_copied(name));
        annotations.extend(copied.map(|(name, value)| (name.clone(), value.clone())));
        let next =
            self.old().filter_map(|old| old.set.number(ANNOTATION_REVISION)).max().unwrap_or(0).saturating_add(1);
        let own = newest.and_then(|newest| newest.set.number(ANNOTATION_REVISION)).unwrap_or(0);
        annotations.insert(ANNOTATION_REVISION.into(), next.max(own).to_string().into());
        annotations
    }

    /// Gives the newest replica set what the deployment has changed without another template, and the deployment its revision.
    pub(super) fn renew_newest(&self) -> Vec<Event> {
        let Some(newest) = self.newest() else { return Vec::new() };
        let (kind, workload, annotations) =
            (WorkloadKind::ReplicaSet, newest.key.clone(), self.annotations_for(Some(newest)));
        let (known, wanted) = (&newest.set.spec, &self.deployment.spec);
        if known.min_ready_ms != wanted.min_ready_ms || !known.template.is_written_like(&wanted.template) {
            let template = Arc::new(known.template.written_like(&wanted.template));
            let spec = WorkloadSpec { min_ready_ms: wanted.min_ready_ms, template, ..known.clone() };
            return vec![Event::WorkloadApplied {
                kind,
                workload,
                labels: newest.set.meta.labels.clone(),
                annotations,
                spec,
            }];
        }
        if annotations != newest.set.meta.annotations {
            return vec![Event::WorkloadAnnotated { kind, workload, annotations }];
        }
        let revision = newest.set.number(ANNOTATION_REVISION);
        if self.deployment.number(ANNOTATION_REVISION) == revision {
            return Vec::new();
        }
        let mut annotations = self.deployment.meta.annotations.clone();
        annotations.extend(revision.map(|revision| (ANNOTATION_REVISION.into(), revision.to_string().into())));
        vec![Event::WorkloadAnnotated { kind: WorkloadKind::Deployment, workload: self.key.clone(), annotations }]
    }

    /// Deletes the oldest replica set without pods that is beyond the limit. A rollout that is under way may still be undone.
    pub(super) fn forget_old(&self) -> Vec<Event> {
        let spec = &self.deployment.spec;
        if !spec.rollout.is_paused && self.newest().is_none_or(|newest| newest.census.available < spec.replicas) {
            return Vec::new();
        }
        let mut old: Vec<_> = self.old().filter(|old| !old.set.meta.is_deleting()).collect();
        old.sort_by_key(|old| old.set.number(ANNOTATION_REVISION));
        old.truncate(old.len().saturating_sub(spec.rollout.revision_history_max as usize));
        let Some(unused) = old.iter().find(|old| old.set.spec.replicas == 0 && old.census.total == 0) else {
            return Vec::new();
        };
        deletion::delete(self.state, ObjectKind::ReplicaSet, unused.key, Propagation::Unsaid)
            .expect("invariant: the replica set exists")
    }
}
