//! Claims: finds the volume for each, and handles the end of both. Never takes a volume from a node.

use super::collector::awaits_dependents;
use super::csi;
use crate::draft::{Draft, class_of, class_or_default};
use crate::driver::{self, DriverInfo};
use crate::event::Event;
use crate::id::{Key, Name, VolumeName, uid_of_text};
use crate::object::{Claim, Pod, Volume, VolumePhase};
use crate::object_kind::ObjectKind;
use crate::spec::{ClaimSpec, Labels, Reclaim, VolumeSpec};
use crate::state::State;
use crate::storage_name::volume_name;
use mutants::{Mutant, is_on};

/// Takes the next step for a claim, if there is one.
pub(crate) fn reconcile(draft: &mut Draft, key: &Key) {
    let Some(claim) = draft.state().claims.get(key).cloned() else { return };
    match &claim.volume {
        Some(volume) => csi::reconcile_attachments(draft, volume),
        None => draft.count_work(draft.state().free_volume_count()),
    }
    let state = draft.state();
    let events = if claim.deleting_at_ms.is_some() {
        end(state, key, &claim)
    } else if claim.volume.is_none() && claim.spec.class.is_none() && class_of(state, None).is_some() {
        // The claim was created before there was a default class.
        let spec = ClaimSpec { class: class_or_default(state, None), ..claim.spec.clone() };
        let (labels, annotations) = (claim.meta.labels.clone(), claim.meta.annotations.clone());
        vec![Event::ClaimUpdated { claim: key.clone(), labels, annotations, spec }]
    } else if claim.volume.is_none() {
        let waits = class_of(state, claim.spec.class.as_ref()).is_some_and(|(_, class)| class.spec.waits_for_consumer);
        bind(state, draft.seed, key, &claim, waits)
    } else {
        Vec::new()
    };
    for event in events {
        draft.record(event);
    }
    if claim.volume.is_none()
        && let Some(event) = csi::follow_binding(draft.state(), key)
    {
        draft.record(event);
    }
}

/// A pod that keeps a claim from being removed.
///
/// A pod that has ended, but whose object is kept by finalizers, still does, as in Kubernetes. One that waits for its dependents
/// does not: the claim may be one of them, and each would wait for the other.
pub(crate) fn keeper<'a>(state: &'a State, claim: &'a Key) -> Option<&'a Key> {
    let keeps = |key: &Key, pod: &Pod| {
        pod.binding.is_some() || pod.end.is_some() && !awaits_dependents(state, ObjectKind::Pod, key)
    };
    state.users(claim).find(|(key, pod)| keeps(key, pod)).map(|(key, _)| key)
}

/// Removes a deleted claim once no pod keeps it. Its reclaim policy determines the end of its volume.
fn end(state: &State, key: &Key, claim: &Claim) -> Vec<Event> {
    let is_kept = !claim.finalizers.is_empty() || keeper(state, key).is_some();
    if is_kept && !is_on(Mutant::ClaimDeletedUnderPod) {
        return Vec::new();
    }
    // A provisioner deletes the storage of a released volume, even if a node still has it.
    let volume = claim.volume.as_ref().and_then(|name| state.volumes.get(name)).filter(|volume| volume.is_csi());
    if volume.is_some_and(|volume| state.csi_attachments(volume).next().is_some() || state.open_roll_call().is_some()) {
        return Vec::new();
    }
    let mut events = vec![Event::ClaimRemoved { claim: key.clone() }];
    if let Some(name) = &claim.volume
        && let Some(volume) = state.volumes.get(name)
    {
        events.extend(match volume.spec.reclaim {
            Reclaim::Delete if !volume.is_csi() => reclaimed(name, volume),
            Reclaim::Delete | Reclaim::Retain => vec![Event::VolumeReleased { volume: name.clone() }],
        });
    }
    events
}

/// Deletes a volume with its storage. Finalizers keep both.
pub(crate) fn reclaimed(name: &VolumeName, volume: &Volume) -> Vec<Event> {
    if volume.meta.extra().finalizers.is_empty() {
        return vec![Event::VolumeDeletionRequested { volume: name.clone() }];
    }
    let request =
        Event::DeletionRequested { kind: ObjectKind::PersistentVolume, object: Key::cluster_wide(name.as_str()) };
    [Event::VolumeReleased { volume: name.clone() }]
        .into_iter()
        .chain((!volume.meta.is_deleting()).then_some(request))
        .collect()
}

/// Binds a claim to an existing volume, or to one that is provisioned for it. With `waits`, nothing is provisioned yet,
/// because the volume waits for a pod.
pub(crate) fn bind(state: &State, seed: u64, key: &Key, claim: &Claim, waits: bool) -> Vec<Event> {
    if let Some(volume) = best_free_volume(state, key, claim) {
        return vec![Event::ClaimBound { claim: key.clone(), volume }];
    }
    if state.provisioning_class(claim).is_some() {
        return csi::request_volume(state, key, claim).into_iter().collect();
    }
    if waits || claim.spec.volume.is_some() || claim.spec.class.as_ref().is_some_and(|c| c.as_str().is_empty()) {
        return Vec::new();
    }
    let Some((class_name, class)) = class_of(state, claim.spec.class.as_ref()) else { return Vec::new() };
    let provisioner = &class.spec.provisioner;
    if DriverInfo::of(provisioner).is_csi || claim.spec.has_data_source() {
        return Vec::new();
    }
    // A claim that was bound to a volume which no node can make would never get another one.
    if !DriverInfo::of(provisioner).provisions(claim.spec.access) || !has_driver(state, provisioner) {
        return Vec::new();
    }
    let has_clients = DriverInfo::of(provisioner).has_clients;
    let volume = volume_name(state, claim.meta.uid, seed);
    let spec = VolumeSpec {
        capacity_bytes: claim.spec.request_bytes,
        access: claim.spec.access,
        class: class_name.clone(),
        driver: class.spec.provisioner.clone(),
        handle: volume.as_str().into(),
        reclaim: class.spec.reclaim,
        nodes: Box::default(),
        claim: Some(key.clone()),
        node_affinity: Box::default(),
        kept: crate::spec::KeptFields::new(),
        parameters: if has_clients { class.spec.parameters.clone() } else { Labels::new() },
        alias: Name::default(),
        claim_uid: Name::default(),
    };
    vec![
        Event::VolumeCreated { volume: volume.clone(), labels: Labels::new(), spec, annotations: Labels::new() },
        Event::ClaimBound { claim: key.clone(), volume },
    ]
}

/// The events that enlarge the volume of a claim to the requested size, if it is smaller. A CSI driver has a resizer for that.
pub(crate) fn volume_growth(state: &State, claim: &Claim, request_bytes: u64) -> Vec<Event> {
    let found = claim.volume.as_ref().and_then(|volume| state.volumes.get_key_value(volume));
    let Some((volume, record)) =
        found.filter(|(_, record)| record.spec.capacity_bytes < request_bytes && !record.is_csi())
    else {
        return Vec::new();
    };
    let mut events = vec![Event::VolumeUpdated {
        volume: volume.clone(),
        labels: record.meta.labels.clone(),
        annotations: record.meta.annotations.clone(),
        spec: VolumeSpec { capacity_bytes: request_bytes, ..record.spec.clone() },
    }];
    // If the volume is already growing, only its target changes.
    if record.growth.is_none() && DriverInfo::of(&record.spec.driver).grows_on_node {
        events.push(Event::VolumeGrowthBegan { volume: volume.clone(), from_bytes: record.spec.capacity_bytes });
    }
    events
}

/// Whether any node has a volume driver.
pub(crate) fn has_driver(state: &State, name: &Name) -> bool {
    if DriverInfo::of(name).is_on_every_node {
        return true;
    }
    let feature = driver::feature(name.as_str());
    state.nodes.values().any(|node| driver::has_feature(node, &feature) || node.csi_driver(name).is_some())
}

/// Whether a volume was made for a claim of this cluster that will never take it. Another claim may have its name by now.
pub(crate) fn is_for_former_claim(state: &State, spec: &VolumeSpec) -> bool {
    let Some((key, uid)) = spec.claim.as_ref().zip(uid_of_text(&state.cluster, spec.claim_uid.as_str())) else {
        return false;
    };
    state
        .claims
        .get(key)
        .is_none_or(|claim| claim.meta.uid != uid || claim.volume.is_some() || claim.deleting_at_ms.is_some())
}

/// Why a claim cannot have a free volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Misfit {
    /// It is being deleted, and its finalizers keep it.
    Deleting,
    /// It is kept for another claim.
    KeptForAnother,
    /// It is smaller than the claim asks for.
    TooSmall,
    /// It cannot be used in the ways that the claim asks for.
    AccessModes,
    /// It has another class.
    Class,
    /// It lacks a label that the claim asks for.
    Labels,
}

/// Whether a free volume fits a claim. A volume that a person keeps for the claim may have another class, and a claim
/// that names a volume does not compare labels, as in Kubernetes.
pub(crate) fn misfit(state: &State, key: &Key, claim: &Claim, volume: &Volume) -> Option<Misfit> {
    let (wish, spec) = (&claim.spec, &volume.spec);
    let is_kept = spec.claim.as_ref() == Some(key) && !is_for_former_claim(state, spec);
    // The class need not exist: without it, the name only selects existing volumes, and nothing is provisioned.
    let has_class = || spec.class == class_or_default(state, wish.class.as_ref()).unwrap_or_default();
    let has_labels = || wish.selector.iter().all(|(label, value)| volume.meta.labels.get(label) == Some(value));
    if volume.meta.is_deleting() {
        Some(Misfit::Deleting)
    } else if spec.claim.is_some() && !is_kept {
        Some(Misfit::KeptForAnother)
    } else if spec.capacity_bytes < wish.request_bytes {
        Some(Misfit::TooSmall)
    } else if !spec.access.cover(wish.access) {
        Some(Misfit::AccessModes)
    } else if !is_kept && !has_class() {
        Some(Misfit::Class)
    } else if !is_kept && wish.volume.is_none() && !has_labels() {
        Some(Misfit::Labels)
    } else {
        None
    }
}

/// The best free volume for a claim: first one that is reserved for it, then the one with the closest access modes,
/// then the smallest.
fn best_free_volume(state: &State, key: &Key, claim: &Claim) -> Option<VolumeName> {
    let released = || state.volumes.iter().filter(|(_, volume)| volume.phase == VolumePhase::Released);
    let is_meant = |name: &VolumeName| claim.spec.volume.as_ref().is_none_or(|wanted| wanted.as_str() == name.as_str());
    // Another volume would lack the data of the source, or might not be within reach of the pod's node.
    let takes_any =
        claim.spec.volume.is_some() || !claim.spec.has_data_source() && !csi::is_being_provisioned(state, key, claim);
    state
        .free_volumes()
        .chain(is_on(Mutant::RetainedVolumeRebound).then(released).into_iter().flatten())
        .filter(|(_, volume)| takes_any || volume.spec.claim.is_some())
        .filter(|(name, volume)| is_meant(name) && misfit(state, key, claim, volume).is_none())
        .min_by_key(|(name, volume)| {
            let spec = &volume.spec;
            (spec.claim.is_none(), spec.access.count(), spec.capacity_bytes, (*name).clone())
        })
        .map(|(name, _)| name.clone())
}
