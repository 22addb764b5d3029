//! The things that objects wait for. A planner that finds nothing to do for an object leaves it waiting: for a node, a
//! class, a volume, or another object. [`Awaited`] lists everything that planners look at besides the object itself.
//! Each event names the things in this list that it changes, and the state knows the objects that wait for each of
//! them. So the reason of a wait is never stored, and cannot be out of date.

use super::waits_of_owners::note_relatives;
use crate::event::Event;
use crate::extra::Extra;
use crate::id::{ClassName, Key, Name, Ordinal, Uid, VolumeName};
use crate::names::in_namespace;
use crate::object::{Phase, Pod, VolumePhase};
use crate::object_kind::{ObjectKind, StoredKind};
use crate::spec::{ClaimTemplate, ClassSpec, Labels, PodManagement, SetSpec};
use crate::state::State;
use crate::workload::ByKind;
use crate::workload::WorkloadKind;
use mutants::{Mutant, is_on};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Something that a planner looks at, and that an object may wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Awaited {
    /// The spec of a set, its revisions, or one of its pods.
    Set(Key),
    /// Whether a set exists, and how long its pods must be ready to be available.
    ReadyTime(Key),
    /// That time for the pods of a workload.
    WorkloadReadyTime(WorkloadKind, Key),
    /// A pod's own record, which its set looks at, too.
    Pod(Key),
    /// Whether a pod is ready, available or held. Only some sets wait for it.
    Health(Key),
    /// A pod's labels, which decide about its owner and about other pods that avoid it.
    Labels(Key),
    /// Whether a claim exists, its record, and its volume.
    Claim(Key),
    /// The pods that use a claim, which keep it from being deleted.
    Users(Key),
    /// A free volume that a claim may get.
    FreeVolume(VolumeName),
    /// The nodes that have a volume.
    Attachments(VolumeName),
    /// The stored attachments that a volume of a CSI driver has, or should have.
    CsiAttachments(VolumeName),
    /// A storage class, or which one is the default.
    Class(ClassName),
    /// Which classes allow volumes to grow.
    Expansion,
    /// Which nodes take pods, and the room on them.
    Nodes,
    /// The zones of the pods that have a node.
    Zones,
    /// The volume drivers of the nodes.
    Drivers,
    /// The event level: planners skip the rules that need a higher one, because some servers do not know them.
    Level,
    /// An object of any kind as an owner or a dependent, with the owners that it had before the change.
    Object(ObjectKind, Key, Option<Arc<Extra>>),
    /// An owner that is gone, or has begun to go.
    Owner(Uid),
    /// The pods of a namespace that may keep a place of any replica set there.
    Strays(Name),
    /// The labels, the taints or the state of any node.
    NodeFacts,
    /// The objects that decide about the admission of pods in a namespace, or in all if that is empty.
    Admission(Name),
}

/// The objects that planners have to check again.
#[derive(Clone, Debug, Default)]
pub(crate) struct Dirty {
    pub(crate) sets: BTreeSet<Key>,
    /// Pods that are to be deleted and never had a node. They are removed before the planner of their set runs, so that
    /// it replaces them in one step.
    pub(crate) never_placed: BTreeSet<Key>,
    pub(crate) pods: BTreeSet<Key>,
    pub(crate) claims: BTreeSet<Key>,
    /// The keys of objects of any kind that the collector has to look at.
    pub(crate) collected: BTreeSet<Key>,
    pub(crate) workloads: ByKind<BTreeSet<Key>>,
}

/// Adds to `changes` the things that an event is about to change. `state` is the state before the event, because some
/// changes can only be seen by comparison.
#[allow(clippy::too_many_lines, reason = "a table")]
pub(crate) fn note_changes(state: &State, event: &Event, changes: &mut Vec<Awaited>) {
    note_relatives(state, event, changes);
    changes.extend(changed_admission(state, event).map(Awaited::Admission));
    match event {
        Event::EventLevelRaised { .. } => changes.push(Awaited::Level),
        Event::SetUpdated { set, spec, .. } => note_set(state, set, spec, changes),
        Event::SetCreated { set, .. } | Event::SetRemoved { set } => {
            changes.extend([Awaited::ReadyTime(set.clone()), Awaited::Set(set.clone())]);
        }
        Event::SetScaled { set, .. }
        | Event::RevisionTargeted { set, .. }
        | Event::RolloutCompleted { set, .. }
        | Event::RevisionOrphaned { set, .. }
        | Event::RevisionAdopted { set, .. }
        | Event::RevisionForgotten { set, .. } => changes.push(Awaited::Set(set.clone())),
        Event::PodCreated { set, ordinal, .. } => changes.push(Awaited::Pod(set.pod(*ordinal))),
        Event::BarePodCreated { pod, .. }
        | Event::OwnedPodCreated { pod, .. }
        | Event::JobPodCreated { pod, .. }
        | Event::DaemonPodCreated { pod, .. } => changes.push(Awaited::Pod(pod.clone())),
        Event::PodBound { .. } => changes.extend((!state.index.zone_bound.is_empty()).then_some(Awaited::Zones)),
        Event::PodReported { pod, .. }
        | Event::PodGatesChanged { pod, .. }
        | Event::PodBecameAvailable { pod, .. }
        | Event::PodBecameUnavailable { pod, .. }
        | Event::PodHeld { pod, .. }
        | Event::PodResumed { pod, .. } => changes.push(Awaited::Health(pod.clone())),
        Event::PodDeletionRequested { pod, .. } => {
            // It does not count for spread constraints any more.
            changes.extend((!state.index.zone_bound.is_empty()).then_some(Awaited::Zones));
            changes.push(Awaited::Pod(pod.clone()));
        }
        Event::PodOrphaned { pod, .. } | Event::PodTolerationsChanged { pod, .. } => {
            changes.push(Awaited::Pod(pod.clone()));
        }
        Event::PodFinalizersChanged { pod, .. } => {
            let claims = state.pods.get(pod).into_iter().flat_map(|record| &record.claims);
            changes.extend(claims.map(|pod_claim| Awaited::Users(pod_claim.claim.clone())));
            changes.push(Awaited::Pod(pod.clone()));
        }
        // The revision of a pod is one of its labels.
        Event::PodAdopted { pod, .. } => changes.push(Awaited::Labels(pod.clone())),
        Event::PodMarked { pod, labels, .. } => note_labels(state, pod, labels, changes),
        Event::PodRemoved { pod, .. } | Event::PodEnded { pod, .. } | Event::PodReleased { pod, .. } => {
            note_end(state, pod, changes);
        }
        Event::ClaimCreated { claim, .. }
        | Event::ClaimUpdated { claim, .. }
        | Event::ClaimBound { claim, .. }
        | Event::ClaimDeletionRequested { claim }
        | Event::ClaimRemoved { claim }
        | Event::ClaimLost { claim }
        | Event::ClaimFinalizersChanged { claim, .. } => changes.push(Awaited::Claim(claim.clone())),
        Event::VolumeCreated { volume, .. } | Event::VolumeUpdated { volume, .. } => {
            changes.push(Awaited::FreeVolume(volume.clone()));
        }
        Event::AttachmentRequested { volume, .. } => changes.extend(csi_attachments_of(state, volume)),
        Event::AttachmentReleased { volume, .. } => {
            changes.extend(csi_attachments_of(state, volume));
            changes.push(Awaited::Attachments(volume.clone()));
        }
        Event::StoredRemoved { kind: StoredKind::VolumeAttachment, object } => {
            changes.extend(state.csi_attachment(object).map(|attachment| Awaited::CsiAttachments(attachment.volume)));
        }
        Event::StoredApplied { kind: StoredKind::CSIDriver, .. }
        | Event::StoredRemoved { kind: StoredKind::CSIDriver, .. } => changes.extend(all_csi_attachments(state)),
        Event::RollCallEnded { .. } => changes.extend(all_csi_attachments(state).chain([Awaited::Nodes])),
        Event::ClassApplied { class, spec, .. } => note_class(state, class, spec, changes),
        Event::ClassRemoved { class } => changes.push(Awaited::Class(class.clone())),
        Event::NodeRegistered { .. } | Event::NodeUpdated { .. } | Event::NodeRemoved { .. } => {
            changes.extend([Awaited::Drivers, Awaited::Nodes]);
        }
        Event::NodeUnreachable { .. }
        | Event::NodeReturned { .. }
        | Event::LeftoversEnded { .. }
        | Event::NodeCordoned { .. }
        | Event::NodeUncordoned { .. }
        | Event::NodeShutdownBegan { .. }
        | Event::NodeShutdownEnded { .. }
        | Event::NodeStalled { .. }
        | Event::NodeStallEnded { .. }
        | Event::NodeSilent { .. }
        | Event::NodeSilenceEnded { .. }
        | Event::NodeMarked { .. }
        | Event::NodeTainted { .. }
        | Event::RollCallBegan { .. } => changes.push(Awaited::Nodes),
        // A volume that gets a claim or a node only takes something away from others.
        Event::PodUnplaced { .. }
        | Event::VolumeAttached { .. }
        | Event::VolumeStorageKept { .. }
        // Agents wait for these.
        | Event::ClientMounted { .. }
        | Event::ClientFenced { .. }
        | Event::ClientGivenUp { .. }
        | Event::ClientEnded { .. }
        | Event::ClientRemoved { .. }
        // The claim of such a volume does not exist any more, so nothing waits for the volume.
        | Event::VolumeReleased { .. }
        | Event::VolumeDeletionRequested { .. }
        | Event::VolumeRemoved { .. }
        // The node of a volume makes it larger, and a pod can use it meanwhile.
        | Event::VolumeGrowthBegan { .. }
        | Event::VolumeGrown { .. }
        // Only owners and dependents wait for these.
        | Event::PodDiscounted { .. }
        | Event::PodPlaceKept { .. }
        | Event::PodPlaceTaken { .. }
        | Event::PodNoticed { .. }
        | Event::PodDismissed { .. }
        | Event::RunAdvanced { .. }
        | Event::WorkloadApplied { .. }
        | Event::WorkloadAnnotated { .. }
        | Event::ReplicaSetScaled { .. }
        | Event::WorkloadRemoved { .. }
        | Event::StoredRemoved { .. }
        | Event::NamespaceRemoved { .. }
        | Event::OwnersChanged { .. }
        | Event::FinalizersChanged { .. }
        | Event::DeletionRequested { .. }
        // No other planner looks at these.
        | Event::StoredApplied { .. }
        | Event::DetailsChanged { .. }
        | Event::NamespaceApplied { .. }
        | Event::AccountCreated { .. }
        | Event::BuiltInApplied { .. }
        | Event::ClusterFormed { .. }
        | Event::ServiceApplied { .. }
        | Event::ServiceRemoved { .. }
        | Event::BudgetApplied { .. }
        | Event::BudgetRemoved { .. }
        | Event::ConfigApplied { .. }
        | Event::ConfigRemoved { .. }
        | Event::NodeAnswered { .. }
        | Event::ServersFounded { .. }
        | Event::ServerAdded { .. }
        | Event::ServerPromoted { .. }
        | Event::ServerAddressed { .. }
            | Event::ServerNamed { .. }
            | Event::ClusterIdentified { .. }
            | Event::RulesChanged { .. }
        | Event::ServerRemoved { .. }
        | Event::AuthorityAdded { .. }
        | Event::AuthorityRemoved { .. }
        | Event::TokenCreated { .. }
        | Event::TokenRevoked { .. }
        | Event::TokenUsed { .. }
        | Event::TokenForgotten { .. }
        | Event::TokensRequired
        | Event::NamespaceCreated { .. }
        | Event::StatusNoted { .. } => {}
    }
}

/// The namespace in which an event may let a pod or a claim be admitted.
fn changed_admission(state: &State, event: &Event) -> Option<Name> {
    let with_quota = |key: &Key| state.has_quota(&key.namespace).then(|| key.namespace.clone());
    match event {
        _ if !state.rules.admits_pods => None,
        Event::RulesChanged { .. } => Some(Name::default()),
        Event::NamespaceApplied { namespace, .. } => Some(namespace.clone()),
        Event::StoredApplied { kind, object, .. } | Event::StoredRemoved { kind, object } => {
            crate::admission::KINDS.contains(kind).then(|| object.namespace.clone())
        }
        Event::PodReported { pod, status, .. } if matches!(status.phase, Phase::Failed | Phase::Succeeded) => {
            with_quota(pod)
        }
        Event::PodRemoved { pod, .. } | Event::PodEnded { pod, .. } => with_quota(pod),
        Event::ClaimRemoved { claim, .. } => with_quota(claim),
        _ => None,
    }
}

fn csi_attachments_of(state: &State, volume: &VolumeName) -> Option<Awaited> {
    state.volumes.get(volume)?.is_csi().then(|| Awaited::CsiAttachments(volume.clone()))
}

fn all_csi_attachments(state: &State) -> impl Iterator<Item = Awaited> {
    state.volumes.iter().filter(|(_, volume)| volume.is_csi()).map(|(name, _)| Awaited::CsiAttachments(name.clone()))
}

fn note_set(state: &State, set: &Key, spec: &SetSpec, changes: &mut Vec<Awaited>) {
    let has_other_time = state.sets.get(set).is_some_and(|known| known.spec.min_ready_ms != spec.min_ready_ms);
    changes.extend(has_other_time.then(|| Awaited::ReadyTime(set.clone())));
    changes.push(Awaited::Set(set.clone()));
}

fn note_labels(state: &State, pod: &Key, labels: &Labels, changes: &mut Vec<Awaited>) {
    let has_others = state.pods.get(pod).is_some_and(|known| known.meta.labels != *labels);
    changes.extend(has_others.then(|| Awaited::Labels(pod.clone())));
}

fn note_class(state: &State, class: &ClassName, spec: &ClassSpec, changes: &mut Vec<Awaited>) {
    let could_grow = state.classes.get(class).is_some_and(|known| known.spec.may_expand);
    changes.extend((spec.may_expand && !could_grow).then_some(Awaited::Expansion));
    changes.push(Awaited::Class(class.clone()));
}

/// Adds the things that the end of a pod changes.
fn note_end(state: &State, key: &Key, changes: &mut Vec<Awaited>) {
    let Some(pod) = state.pods.get(key) else { return };
    // A bare pod may have taken the name of a set's pod.
    let stem = key.name.as_str().rsplit_once('-').filter(|_| pod.is_bare());
    let set =
        stem.map_or_else(|| pod.set_key(key), |(stem, _)| Key { namespace: key.namespace.clone(), name: stem.into() });
    changes.extend(state.sets.contains_key(&set).then_some(Awaited::Set(set)));
    changes.extend(pod.claims.iter().map(|pod_claim| Awaited::Users(pod_claim.claim.clone())));
    // Only a pod that was bound to a node leaves room for others.
    changes.extend(pod.binding.is_some().then_some(Awaited::Nodes));
    changes.push(Awaited::Pod(key.clone()));
}

impl Dirty {
    /// Every object that a planner looks at, except for pods, sets and namespaces that wait for time to pass, and workloads whose time has come.
    pub(crate) fn all(state: &State) -> Self {
        let patient = state.sets_with_failing_pods();
        let spared: BTreeSet<Key> = super::namespace::waiting(state).collect();
        let undue = |kind| {
            let due: BTreeSet<&Key> = super::due::workloads(state, kind).collect();
            state.workloads[kind].keys().filter(|key| !due.contains(key)).cloned().collect()
        };
        let mut all = Self {
            sets: state.sets.keys().filter(|set| !patient.contains(*set)).cloned().collect(),
            claims: state.claims.keys().cloned().collect(),
            collected: state.owned_or_deleting().filter(|key| !spared.contains(key)).collect(),
            workloads: ByKind::from_fn(undue),
            ..Self::default()
        };
        let ripening: BTreeSet<&Key> = state.ready_unavailable().collect();
        state.pods.keys().filter(|pod| !ripening.contains(pod)).for_each(|pod| all.wake_pod(state, pod));
        all
    }

    /// Adds the objects that wait for something that has changed. `state` is the state after the change.
    pub(crate) fn wake(&mut self, state: &State, changed: Awaited) {
        match changed {
            Awaited::Set(set) => drop(self.sets.insert(set)),
            // This includes pods that the set does not own: it may adopt them.
            Awaited::ReadyTime(set) => {
                self.pods.extend(state.index.pods_by_set.get(&set).into_iter().flatten().cloned())
            }
            Awaited::WorkloadReadyTime(kind, key) => self.wake_for_ready_time(state, kind, &key),
            Awaited::Pod(pod) => self.wake_pod_and_set(state, &pod, |_| true),
            Awaited::Health(pod) => self.wake_pod_and_set(state, &pod, |record| waits_for_health(state, &pod, record)),
            Awaited::Labels(pod) => {
                self.wake_pod_and_set(state, &pod, |_| true);
                self.wake(state, Awaited::Zones);
                self.pods.extend(state.unplaced().filter(|other| avoids_others(state, other, &pod.namespace)).cloned());
            }
            Awaited::Claim(claim) => {
                self.wake_users(state, &claim);
                self.sets.extend(sets_waiting_for(state, &claim));
                self.claims.insert(claim);
            }
            Awaited::Users(claim) => drop(self.claims.insert(claim)),
            Awaited::FreeVolume(volume) => {
                let free = state.volumes.get(&volume).filter(|record| record.phase == VolumePhase::Available);
                match free.map(|record| &record.spec.claim) {
                    Some(Some(reserved)) => drop(self.claims.insert(reserved.clone())),
                    Some(None) => self.claims.extend(state.unbound_claims().cloned()),
                    None => {}
                }
            }
            Awaited::Attachments(volume) => {
                let claim = state.volumes.get(&volume).and_then(|record| record.claim.as_ref());
                claim.into_iter().for_each(|(claim, _)| self.wake_users(state, claim));
            }
            Awaited::CsiAttachments(volume) => {
                let claim = state.volumes.get(&volume).and_then(|record| record.claim.as_ref());
                self.claims.extend(claim.map(|(claim, _)| claim.clone()));
            }
            Awaited::Class(class) => {
                let waits = |claim: &&Key| {
                    let named = state.claims.get(*claim).and_then(|record| record.spec.class.as_ref());
                    named.is_none_or(|named| *named == class)
                };
                for claim in state.unbound_claims().filter(waits) {
                    self.claims.insert(claim.clone());
                    // A pod can be placed before its claim is bound, if the class waits for the pod.
                    if !is_on(Mutant::LateClassOverlooked) {
                        self.wake_users(state, claim);
                    }
                }
            }
            Awaited::Expansion => {
                let has_claims = state.sets.iter().filter(|(_, set)| !set.spec.claim_templates.is_empty());
                self.sets.extend(has_claims.map(|(key, _)| key.clone()));
            }
            Awaited::Nodes => self.pods.extend(state.unplaced().cloned()),
            Awaited::Zones => state.index.zone_bound.iter().for_each(|pod| self.wake_pod(state, pod)),
            Awaited::Drivers => self.claims.extend(state.unbound_claims().cloned()),
            Awaited::Strays(namespace) => {
                self.workloads[WorkloadKind::ReplicaSet].extend(
                    in_namespace(&state.workloads[WorkloadKind::ReplicaSet], &namespace).map(|(key, _)| key.clone()),
                );
                self.workloads[WorkloadKind::Deployment].extend(
                    in_namespace(&state.workloads[WorkloadKind::Deployment], &namespace).map(|(key, _)| key.clone()),
                );
            }
            Awaited::NodeFacts => {
                self.workloads[WorkloadKind::DaemonSet].extend(state.workloads[WorkloadKind::DaemonSet].keys().cloned())
            }
            Awaited::Admission(namespace) => self.wake_creators(state, &namespace),
            Awaited::Level => *self = Self::all(state),
            Awaited::Object(kind, key, before) => self.wake_relatives(state, kind, &key, before.as_deref()),
            Awaited::Owner(uid) => self.collected.extend(state.dependents(uid).map(|(_, key)| key.clone())),
        }
    }

    /// Wakes the objects that create pods in a namespace, or in all if that is empty.
    fn wake_creators(&mut self, state: &State, namespace: &Name) {
        let only = Some(namespace).filter(|namespace| !namespace.as_str().is_empty());
        self.sets.extend(state.keys(ObjectKind::StatefulSet, only));
        for kind in [WorkloadKind::ReplicaSet, WorkloadKind::DaemonSet, WorkloadKind::Job] {
            self.workloads[kind].extend(state.keys(kind.kind(), only));
        }
    }

    fn wake_pod_and_set(&mut self, state: &State, key: &Key, does_set_wait: impl Fn(&Pod) -> bool) {
        let Some(pod) = state.pods.get(key) else { return };
        let set = pod.set_key(key);
        if state.sets.contains_key(&set) && does_set_wait(pod) {
            self.sets.insert(set);
        }
        self.wake_pod(state, key);
    }

    fn wake_pod(&mut self, state: &State, key: &Key) {
        let is_never_placed = state.pods.get(key).is_some_and(|pod| pod.binding.is_none() && pod.deletion.is_some());
        if is_never_placed { &mut self.never_placed } else { &mut self.pods }.insert(key.clone());
    }

    /// Wakes the pods without a node that use a claim.
    fn wake_users(&mut self, state: &State, claim: &Key) {
        let unplaced = state.users(claim).filter(|(_, pod)| pod.binding.is_none());
        unplaced.for_each(|(pod, _)| self.wake_pod(state, pod));
    }
}

/// Whether the set of a pod waits for it to get ready, available, or reachable.
fn waits_for_health(state: &State, key: &Key, pod: &Pod) -> bool {
    let set = pod.set_key(key);
    let Some(record) = state.sets.get(&set) else { return false };
    // A parallel set waits for a pod only during a rollout. A pod that has ended is replaced in any case.
    record.spec.policy == PodManagement::OrderedReady
        || record.current_revision != record.update_revision
        || !state.are_all_at(&set, &record.update_revision)
        || matches!(pod.status.phase, Phase::Failed | Phase::Succeeded)
}

/// Whether a pod of this namespace may not be on the same node as pods with certain labels.
fn avoids_others(state: &State, key: &Key, namespace: &Name) -> bool {
    let rules = state.pods.get(key).map(|pod| &pod.template.anti_affinity);
    key.namespace == *namespace && rules.is_some_and(|rules| rules.iter().any(|rule| rule.weight.is_none()))
}

/// The sets that wait for a claim: until it is gone and can be made again, or until it can grow to the size that its template
/// asks for.
fn sets_waiting_for<'a>(state: &'a State, claim: &'a Key) -> impl Iterator<Item = Key> + 'a {
    let waits = |template: &ClaimTemplate| match state.claims.get(claim) {
        None => true,
        Some(record) => record.volume.is_some() && record.spec.request_bytes < template.spec.request_bytes,
    };
    templates_of(state, claim).filter(move |(_, template)| waits(template)).map(|(set, _)| set)
}

/// The ordinal at the end of the name of a set's claim.
pub(crate) fn ordinal_of(claim: &Key) -> Option<Ordinal> {
    claim.name.as_str().rsplit('-').next()?.parse().ok().map(Ordinal)
}

/// The sets that make claims of this name, `<template>-<set>-<ordinal>`, and their templates. Both names may contain dashes.
pub(crate) fn templates_of<'a>(state: &'a State, claim: &'a Key) -> impl Iterator<Item = (Key, &'a ClaimTemplate)> {
    let stem = claim.name.as_str().rsplit_once('-').map_or("", |(stem, _)| stem);
    stem.match_indices('-').filter_map(move |(dash, _)| {
        let (template, set) =
            (&stem[..dash], Key { namespace: claim.namespace.clone(), name: stem[dash + 1..].into() });
        let templates = &state.sets.get(&set)?.spec.claim_templates;
        Some((set, templates.iter().find(|known| known.name.as_str() == template)?))
    })
}
