//! What the collector and workloads wait for: changes of their own objects, of owners, and of dependents.

use super::waits::{Awaited, Dirty};
use crate::event::Event;
use crate::extra::Extra;
use crate::id::Key;
use crate::lookup::DEFINITION;
use crate::names::in_namespace;
use crate::object_kind::{ObjectKind, StoredKind};
use crate::state::State;
use crate::strays::Keeping;
use crate::workload::WorkloadKind;
use std::collections::BTreeSet;

/// Adds the changes of an event for owners and dependents. `state` is the state before it.
pub(super) fn note_relatives(state: &State, event: &Event, changes: &mut Vec<Awaited>) {
    if !state.workloads[WorkloadKind::DaemonSet].is_empty() && event.object().0 == ObjectKind::Node {
        changes.push(Awaited::NodeFacts);
    }
    note_silence(state, event, changes);
    if let Event::WorkloadApplied { kind, workload, spec, .. } = event
        && state.workloads[*kind].get(workload).is_some_and(|known| known.spec.min_ready_ms != spec.min_ready_ms)
    {
        changes.push(Awaited::WorkloadReadyTime(*kind, workload.clone()));
    }
    let concerns_deletion = event.is_removal()
        || matches!(
            event,
            Event::DeletionRequested { .. }
                | Event::FinalizersChanged { .. }
                | Event::PodDeletionRequested { .. }
                | Event::PodEnded { .. }
                | Event::PodFinalizersChanged { .. }
                | Event::ClaimDeletionRequested { .. }
                | Event::ClaimFinalizersChanged { .. }
        );
    let concerns_workloads = match event {
        Event::WorkloadApplied { .. }
        | Event::WorkloadAnnotated { .. }
        | Event::ReplicaSetScaled { .. }
        | Event::RunAdvanced { .. }
        | Event::JobPodCreated { .. }
        | Event::DaemonPodCreated { .. } => true,
        Event::BarePodCreated { .. }
        | Event::OwnedPodCreated { .. }
        | Event::PodReported { .. }
        | Event::PodTolerationsChanged { .. }
        | Event::PodGatesChanged { .. }
        | Event::PodBecameAvailable { .. }
        | Event::PodBecameUnavailable { .. }
        | Event::PodHeld { .. }
        | Event::PodDiscounted { .. }
        | Event::PodResumed { .. }
        | Event::PodReleased { .. }
        | Event::PodMarked { .. } => [
            &state.workloads[WorkloadKind::ReplicaSet],
            &state.workloads[WorkloadKind::DaemonSet],
            &state.workloads[WorkloadKind::Job],
        ]
        .iter()
        .any(|all| !all.is_empty()),
        _ => false,
    };
    if !concerns_deletion
        && !concerns_workloads
        && !matches!(event, Event::OwnersChanged { .. } | Event::VolumeReleased { .. } | Event::VolumeUpdated { .. })
    {
        return;
    }
    let (kind, key) = event.object();
    let before = state.meta(kind, &key);
    let concerns_strays = match kind {
        // The end of a hold follows the return or the removal of the node, after which the state no longer lists the pod as held.
        ObjectKind::Pod => state.pods.get(&key).is_some_and(|pod| pod.is_bare() && Keeping::ALL.keeps(pod)),
        ObjectKind::ReplicaSet => {
            matches!(event, Event::OwnersChanged { .. } | Event::WorkloadRemoved { .. })
                && state.has_held_or_ending_pods()
        }
        // Its strategy decides about the held pods that it had.
        ObjectKind::Deployment => {
            matches!(event, Event::WorkloadApplied { .. } | Event::WorkloadRemoved { .. })
                && state.has_held_or_ending_pods()
        }
        _ => false,
    };
    if concerns_strays {
        changes.push(Awaited::Strays(key.namespace.clone()));
    }
    changes.extend(before.filter(|_| concerns_deletion).map(|meta| Awaited::Owner(meta.uid)));
    changes.push(Awaited::Object(kind, key, before.and_then(|meta| meta.extra.clone())));
}

/// Workloads wait for pods on silent nodes, until such a pod is gone or changed, or its node is no longer silent.
fn note_silence(state: &State, event: &Event, changes: &mut Vec<Awaited>) {
    if state.index.silent_nodes.is_empty() {
        return;
    }
    match event.object() {
        (ObjectKind::Pod, key) if state.pods.get(&key).is_some_and(|pod| state.is_on_silent_node(pod)) => {
            changes.push(Awaited::Strays(key.namespace));
        }
        (ObjectKind::Node, key) if state.is_silent(&key.name.shared().into()) => {
            let node = key.name.shared().into();
            let namespaces: BTreeSet<_> = state.pods_on(&node).map(|(pod, _)| pod.namespace.clone()).collect();
            changes.extend(namespaces.into_iter().map(Awaited::Strays));
        }
        _ => {}
    }
}

impl Dirty {
    /// Wakes the planners that look at a changed object. `before` has the owners that it had.
    pub(super) fn wake_relatives(&mut self, state: &State, kind: ObjectKind, key: &Key, before: Option<&Extra>) {
        let (meta, former) = (state.meta(kind, key), before.map_or(&[][..], |extra| &extra.owners));
        let owners = meta.map_or(&[][..], |meta| meta.owners());
        // Pods and claims without finalizers have planners of their own.
        let ends_itself = || {
            matches!(kind, ObjectKind::Pod | ObjectKind::PersistentVolumeClaim)
                && state.finalizers(kind, key).is_empty()
        };
        if owners != former || state.is_deleting(kind, key) && !ends_itself() {
            self.collected.insert(key.clone());
        }
        for (owner_kind, place) in former.iter().chain(owners).filter_map(|owner| owner.place(key)) {
            self.wake_owner(state, owner_kind, place);
        }
        if meta.is_none() && state.is_ending(&key.namespace) {
            self.collected.insert(Key::cluster_wide(key.namespace.as_str()));
        }
        match kind {
            ObjectKind::Stored(StoredKind::Custom(custom)) if meta.is_none() => {
                self.collected.extend(Some(custom.definition()).filter(|key| state.is_deleting(DEFINITION, key)));
            }
            ObjectKind::Pod => self.wake_for_pod(state, key, owners != former),
            ObjectKind::ReplicaSet => self.wake_for_replica_set(state, key),
            ObjectKind::Deployment => {
                self.workloads[WorkloadKind::Deployment].insert(key.clone());
                // Its strategy decides about their held pods.
                let sets = meta.into_iter().flat_map(|meta| state.dependents(meta.uid));
                self.workloads[WorkloadKind::ReplicaSet]
                    .extend(sets.filter(|(kind, _)| *kind == ObjectKind::ReplicaSet).map(|(_, key)| key.clone()));
            }
            _ => {
                if let Some(kind) = WorkloadKind::of(kind) {
                    self.workloads[kind].insert(key.clone());
                }
            }
        }
    }

    fn wake_owner(&mut self, state: &State, kind: ObjectKind, key: Key) {
        if state.is_deleting(kind, &key) {
            self.collected.insert(key.clone());
        }
        let Some(kind) = WorkloadKind::of(kind) else { return };
        if kind == WorkloadKind::ReplicaSet {
            let deployment =
                state.workloads[WorkloadKind::ReplicaSet].get(&key).and_then(|set| state.deployment_of(&key, set));
            self.workloads[WorkloadKind::Deployment].extend(deployment.map(|(key, _)| key.clone()));
        }
        self.workloads[kind].insert(key);
    }

    fn wake_for_pod(&mut self, state: &State, key: &Key, has_other_owners: bool) {
        let Some(pod) = state.pods.get(key) else {
            // A set that is deleted in the foreground waits for it.
            let set = key
                .name
                .as_str()
                .rsplit_once('-')
                .map(|(set, _)| Key { namespace: key.namespace.clone(), name: set.into() });
            self.collected.extend(set.filter(|set| state.is_deleting(ObjectKind::StatefulSet, set)));
            return;
        };
        if has_other_owners {
            // Its owner says how long it must be ready.
            self.pods.insert(key.clone());
        }
        if state.index.unmanaged.contains(key) {
            for kind in [WorkloadKind::ReplicaSet, WorkloadKind::DaemonSet] {
                let sets = in_namespace(&state.workloads[kind], &key.namespace);
                let adopting = sets.filter(|(_, set)| set.spec.selects(&pod.meta.labels));
                self.workloads[kind].extend(adopting.map(|(key, _)| key.clone()));
            }
        }
    }

    /// Wakes the pods whose availability another time of readiness changes.
    pub(super) fn wake_for_ready_time(&mut self, state: &State, kind: WorkloadKind, key: &Key) {
        let Some(set) = state.workloads[kind].get(key) else { return };
        let is_long_enough = |since_ms: u64| since_ms.saturating_add(set.spec.min_ready_ms) <= state.at_ms;
        let changed = state
            .pods_managed_by(kind, key, set)
            .filter(|(_, pod)| pod.is_ready() && pod.is_available != is_long_enough(pod.ready_at_ms));
        self.pods.extend(changed.map(|(key, _)| key.clone()));
    }

    fn wake_for_replica_set(&mut self, state: &State, key: &Key) {
        let Some(set) = state.workloads[WorkloadKind::ReplicaSet].get(key) else { return };
        self.workloads[WorkloadKind::ReplicaSet].insert(key.clone());
        if set.meta.controller().is_none() {
            let adopting = in_namespace(&state.workloads[WorkloadKind::Deployment], &key.namespace)
                .filter(|(_, one)| one.spec.selects(&set.meta.labels));
            self.workloads[WorkloadKind::Deployment].extend(adopting.map(|(key, _)| key.clone()));
        }
    }
}
