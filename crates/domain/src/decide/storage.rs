//! Decides the commands of users about claims, volumes, classes, services and budgets.

use super::pod::refuse_new_finalizers;
use super::{Decision, not_found};
use crate::address;
use crate::admission::Admission;
use crate::command::Rejection;
use crate::config::Blob;
use crate::draft::{class_of, class_or_default};
use crate::driver::DriverInfo;
use crate::event::Event;
use crate::extra::Details;
use crate::id::{ClassName, Key, Name, Uid, VolumeName};
use crate::object::{Claim, Service, Volume, VolumePhase};
use crate::object_kind::ObjectKind;
use crate::plan::claim;
use crate::plan::claim::reclaimed;
use crate::spec::{BudgetSpec, ClaimSpec, ClassSpec, Labels, Reclaim, ServiceSpec, VolumeSpec};
use crate::state::State;
use crate::storage_name::alias;
use std::cmp::Ordering;

pub(super) fn apply_claim(
    state: &State,
    key: &Key,
    labels: &Labels,
    annotations: &Labels,
    finalizers: &[Name],
    spec: &ClaimSpec,
) -> Decision {
    let (labels, annotations) = (labels.clone(), annotations.clone());
    let finalized = || Event::ClaimFinalizersChanged { claim: key.clone(), finalizers: finalizers.to_vec() };
    let Some(claim) = state.claims.get(key) else {
        let spec = ClaimSpec { class: class_or_default(state, spec.class.as_ref()), ..spec.clone() };
        admit(state, key, &spec, None)?;
        let mut events = vec![Event::ClaimCreated { claim: key.clone(), labels, spec, annotations }];
        events.extend((!finalizers.is_empty()).then(finalized));
        return Ok(events);
    };
    // If the request names no class, the default class that was filled in earlier stays.
    let class = spec.class.clone().or_else(|| claim.spec.class.clone());
    let spec = ClaimSpec { class, ..spec.clone() };
    if claim.spec != (ClaimSpec { request_bytes: claim.spec.request_bytes, ..spec.clone() }) {
        return Err(invalid_claim(key, "spec", "may not be changed, except to ask for more storage".to_owned()));
    }
    let mut events = Vec::new();
    if claim.finalizers != finalizers {
        refuse_new_finalizers(
            "persistentvolumeclaim",
            key,
            &claim.finalizers,
            finalizers,
            claim.deleting_at_ms.is_some(),
        )?;
        events.push(finalized());
    }
    if claim.spec == spec && claim.meta.labels == labels && claim.meta.annotations == annotations {
        return Ok(events);
    }
    refuse_growth(state, claim, &spec).map_err(|rule| invalid_claim(key, "spec.resources.requests.storage", rule))?;
    if claim.spec != spec {
        admit(state, key, &spec, Some(&claim.spec))?;
    }
    events.push(Event::ClaimUpdated { claim: key.clone(), labels, annotations, spec: spec.clone() });
    events.extend(claim::volume_growth(state, claim, spec.request_bytes));
    Ok(events)
}

fn admit(state: &State, key: &Key, spec: &ClaimSpec, former: Option<&ClaimSpec>) -> Result<(), Rejection> {
    let Some(mut admission) = Admission::of(state, &key.namespace) else { return Ok(()) };
    admission.admit_claim(spec, former).map_err(|refusal| Rejection::NotAdmitted(Box::new(refusal)))
}

fn invalid_claim(key: &Key, field: &'static str, rule: String) -> Rejection {
    Rejection::Invalid { kind: "persistentvolumeclaim", name: key.name.to_string(), field, rule }
}

/// Whether the size of a claim may change: a bound claim may grow if its class allows that, and no claim may shrink.
fn refuse_growth(state: &State, claim: &Claim, spec: &ClaimSpec) -> Result<(), String> {
    match spec.request_bytes.cmp(&claim.spec.request_bytes) {
        Ordering::Equal => Ok(()),
        Ordering::Less => Err("may not become smaller".to_owned()),
        Ordering::Greater if claim.volume.is_none() => Err("may only be changed once the claim is bound".to_owned()),
        Ordering::Greater => match class_of(state, spec.class.as_ref()) {
            Some((_, class)) if class.spec.may_expand => Ok(()),
            Some((name, _)) => Err(format!("storage class {name} does not allow volumes to grow")),
            None => Err("only volumes of a storage class that allows it may grow".to_owned()),
        },
    }
}

pub(super) fn delete_claim(state: &State, key: &Key) -> Decision {
    let claim = state.claims.get(key).ok_or_else(|| not_found("persistentvolumeclaim", &key.name))?;
    if claim.deleting_at_ms.is_some() {
        return Ok(Vec::new());
    }
    Ok(vec![Event::ClaimDeletionRequested { claim: key.clone() }])
}

pub(super) fn apply_volume(
    state: &State,
    name: &VolumeName,
    labels: &Labels,
    annotations: &Labels,
    spec: &VolumeSpec,
    drops_claim: bool,
) -> Decision {
    let (volume, labels, annotations, spec) = (name.clone(), labels.clone(), annotations.clone(), spec.clone());
    let Some(known) = state.volumes.get(name) else {
        let spec = VolumeSpec { parameters: parameters_for(state, name, &spec)?, ..spec };
        refuse_same_storage(state, name, &spec)?;
        let spec = VolumeSpec { alias: alias_for(state, &spec), ..spec };
        // Its claim was deleted while the provisioner worked. The provisioner deletes the storage of a released volume.
        let is_surplus = spec.reclaim == Reclaim::Delete && claim::is_for_former_claim(state, &spec);
        let released = is_surplus.then(|| Event::VolumeReleased { volume: name.clone() });
        return Ok([Event::VolumeCreated { volume, labels, spec, annotations }].into_iter().chain(released).collect());
    };
    let spec = VolumeSpec { parameters: known.spec.parameters.clone(), alias: known.spec.alias.clone(), ..spec };
    refuse_volume_change(name, known, &spec, drops_claim)?;
    if drops_claim && known.phase == VolumePhase::Released && known.meta.is_deleting() {
        let rule = "the volume is being deleted".to_owned();
        return Err(Rejection::Invalid {
            kind: "persistentvolume",
            name: name.to_string(),
            field: "spec.claimRef",
            rule,
        });
    }
    if drops_claim && known.phase == VolumePhase::Released {
        // The volume is made anew for its next claim. Its storage stays, because only a volume whose deletion was
        // requested loses it.
        let growth = known.growth.as_ref().map(|growth| growth.from_bytes);
        let made = Event::VolumeCreated { volume: volume.clone(), labels, spec, annotations };
        let grows = growth.map(|from_bytes| Event::VolumeGrowthBegan { volume: volume.clone(), from_bytes });
        let stored = Some(known.stored_fence).filter(|fence| fence.0 != 0);
        let kept = stored.map(|fence| Event::VolumeStorageKept { volume: volume.clone(), fence });
        let kept = kept.into_iter().chain(super::storage_clients::given_again(name, known));
        let extra =
            super::extra::given_again(ObjectKind::PersistentVolume, &Key::cluster_wide(name.as_str()), &known.meta);
        return Ok([Event::VolumeRemoved { volume }, made].into_iter().chain(kept).chain(grows).chain(extra).collect());
    }
    if known.spec == spec && known.meta.labels == labels && known.meta.annotations == annotations {
        return Ok(Vec::new());
    }
    let is_given_up = known.phase == VolumePhase::Released && spec.reclaim == Reclaim::Delete && !known.is_csi();
    let begins_growth = spec.capacity_bytes > known.spec.capacity_bytes && known.growth.is_none();
    let mut events = vec![Event::VolumeUpdated { volume: volume.clone(), labels, annotations, spec }];
    if begins_growth {
        events.push(Event::VolumeGrowthBegan { volume: volume.clone(), from_bytes: known.spec.capacity_bytes });
    }
    if is_given_up {
        events.extend(
            reclaimed(&volume, known).into_iter().filter(|event| !matches!(event, Event::VolumeReleased { .. })),
        );
    }
    Ok(events)
}

/// The parameters of a volume that a person makes. Its class says where a driver with clients finds the storage.
fn parameters_for(state: &State, name: &VolumeName, spec: &VolumeSpec) -> Result<Labels, Rejection> {
    if !DriverInfo::of(&spec.driver).has_clients || spec.class.as_str().is_empty() {
        return Ok(Labels::new());
    }
    let class = state.classes.get(&spec.class).filter(|class| class.spec.provisioner == spec.driver);
    class.map(|class| class.spec.parameters.clone()).ok_or_else(|| Rejection::Invalid {
        kind: "persistentvolume",
        name: name.to_string(),
        field: "spec.storageClassName",
        rule: format!(
            "must be empty, or name a class of driver {}: its parameters say where the storage is",
            spec.driver
        ),
    })
}

/// Refuses a change of the storage behind a volume, and each change under a claim that has the volume, except for the
/// reclaim policy. A volume of a CSI driver may also get other mount options, and its resizer raises its size.
fn refuse_volume_change(
    name: &VolumeName,
    known: &Volume,
    spec: &VolumeSpec,
    drops_claim: bool,
) -> Result<(), Rejection> {
    let refuse =
        |field, rule: String| Err(Rejection::Invalid { kind: "persistentvolume", name: name.to_string(), field, rule });
    let old = &known.spec;
    if (&old.driver, &old.handle, &old.nodes) != (&spec.driver, &spec.handle, &spec.nodes) {
        return refuse("spec.csi", "may not be changed: make another volume for other storage".to_owned());
    }
    let is_resized = known.is_csi() && spec.capacity_bytes > old.capacity_bytes;
    if old.capacity_bytes != spec.capacity_bytes && !is_resized {
        let rule = "may not be changed: a volume grows when its claim asks for more storage";
        return refuse("spec.capacity", rule.to_owned());
    }
    let claim = known.claim.as_ref().map(|(claim, _)| claim.to_string()).unwrap_or_default();
    let mut fixed = VolumeSpec { reclaim: old.reclaim, capacity_bytes: old.capacity_bytes, ..spec.clone() };
    if known.is_csi() && old.has_source_of(spec) {
        fixed.kept.clone_from(&old.kept);
    }
    let has_changed = *old != fixed;
    match known.phase {
        // Its deletion was decided under the policy that it has.
        _ if known.awaits_fence() && *old != *spec => refuse("spec", "the volume is being deleted".to_owned()),
        VolumePhase::Available => Ok(()),
        VolumePhase::Bound if has_changed => {
            let more = if known.is_csi() { " and mountOptions" } else { "" };
            let rule = format!(
                "only persistentVolumeReclaimPolicy{more} may be changed while the volume is bound to claim {claim}"
            );
            refuse("spec", rule)
        }
        VolumePhase::Released if old.claim != spec.claim && !drops_claim => refuse(
            "spec.claimRef",
            format!("names claim {claim}, which had the volume: read it again, and remove the field"),
        ),
        VolumePhase::Released if drops_claim && !known.attachments.is_empty() => {
            refuse("spec.claimRef", format!("a node still has the volume that claim {claim} had"))
        }
        VolumePhase::Deleting if *old != *spec => refuse("spec", "the storage is being removed".to_owned()),
        VolumePhase::Bound | VolumePhase::Released | VolumePhase::Deleting => Ok(()),
    }
}

/// Refuses a second volume with the same storage. Volumes are attached, fenced and removed independently, so two pods
/// could write to that storage.
fn refuse_same_storage(state: &State, name: &VolumeName, spec: &VolumeSpec) -> Result<(), Rejection> {
    let same = state.volumes.iter().find(|(_, volume)| volume.spec.may_have_storage_of(spec));
    let Some((other, volume)) = same else { return Ok(()) };
    let remedy = if volume.awaits_fence() { "wait until that one is gone" } else { "delete that one first" };
    let rule = format!("already belongs to persistentvolume {other}: {remedy}");
    let (kind, name) = ("persistentvolume", name.to_string());
    Err(Rejection::Invalid { kind, name, field: "spec.csi.volumeHandle", rule })
}

/// The alias of a new volume, which needs one only if another volume has its handle.
fn alias_for(state: &State, spec: &VolumeSpec) -> Name {
    let is_taken = state.volumes.values().any(|volume| volume.spec.has_handle_of(spec));
    if is_taken { alias(&spec.handle, state.revision) } else { Name::default() }
}

/// Refuses the deletion of a volume that a claim has.
pub(super) fn refuse_bound(state: &State, name: &VolumeName) -> Result<(), Rejection> {
    let bound = state.volumes.get(name).filter(|volume| volume.phase == VolumePhase::Bound);
    let Some(volume) = bound else { return Ok(()) };
    let claim = volume.claim.as_ref().map(|(key, _)| key.to_string()).unwrap_or_default();
    let rule = format!("bound to claim {claim}; delete the claim first");
    Err(Rejection::Invalid { kind: "persistentvolume", name: name.to_string(), field: "spec.claimRef", rule })
}

/// Removes a volume that no claim has. Its reclaim policy counts only if a claim has released it: otherwise the storage stays.
/// There is no event while a node has yet to fence its clients.
pub(super) fn volume_removal(state: &State, name: &VolumeName) -> Option<Event> {
    let volume = state.volumes.get(name)?;
    match (volume.phase, volume.spec.reclaim) {
        (VolumePhase::Bound | VolumePhase::Deleting, _) => None,
        // Its provisioner deletes the storage first, and keeps the object with a finalizer until then.
        _ if volume.is_csi() => Some(Event::VolumeRemoved { volume: name.clone() }),
        (VolumePhase::Released, Reclaim::Delete) => Some(Event::VolumeDeletionRequested { volume: name.clone() }),
        (VolumePhase::Released, Reclaim::Retain) | (VolumePhase::Available, _) => {
            volume.may_forget_clients().then(|| Event::VolumeRemoved { volume: name.clone() })
        }
    }
}

pub(super) fn apply_class(
    state: &State,
    name: &ClassName,
    labels: &Labels,
    annotations: &Labels,
    spec: &ClassSpec,
) -> Vec<Event> {
    let is_same = state
        .classes
        .get(name)
        .is_some_and(|c| c.spec == *spec && c.meta.labels == *labels && c.meta.annotations == *annotations);
    if is_same {
        return Vec::new();
    }
    vec![Event::ClassApplied {
        class: name.clone(),
        spec: spec.clone(),
        labels: labels.clone(),
        annotations: annotations.clone(),
    }]
}

pub(super) fn apply_service(
    state: &State,
    key: &Key,
    labels: &Labels,
    annotations: &Labels,
    spec: &ServiceSpec,
    wanted: Option<u32>,
) -> Decision {
    let (old, spec) = (state.services.get(key), &super::node_ports::assign(state, key, spec)?);
    if let Some(old) = old
        && (old.spec.has_address != spec.has_address || wanted.is_some_and(|wanted| wanted != old.address))
    {
        return Err(invalid_service(key, "may not be changed: delete the service and make it anew"));
    }
    let is_same =
        old.is_some_and(|s| s.spec == *spec && s.meta.labels == *labels && s.meta.annotations == *annotations);
    if is_same {
        return Ok(Vec::new());
    }
    let address = match old {
        Some(old) => old.address,
        None if spec.has_address => service_address(state, key, wanted)?,
        None => 0,
    };
    let (service, labels, annotations) = (key.clone(), labels.clone(), annotations.clone());
    let applied = Event::ServiceApplied { service, labels, annotations, spec: spec.clone(), address };
    let written = super::stored::give_way_to_selector(state, key).filter(|_| !spec.selector.is_empty());
    let dropped = old.filter(|_| spec.selector.is_empty()).and_then(|old| drop_derived_endpoints(key, old));
    Ok(written.chain([applied]).chain(dropped).collect())
}

/// Derived Endpoints go with the selector. A lock in their annotations must not come back with a later one.
fn drop_derived_endpoints(key: &Key, service: &Service) -> Option<Event> {
    let stored = &service.meta.extra().details;
    let details = Details { endpoints: Blob::default(), ..stored.clone() };
    (details != *stored).then(|| Event::DetailsChanged { kind: ObjectKind::Service, object: key.clone(), details })
}

/// The address of a new service: the requested one, or any free one.
fn service_address(state: &State, key: &Key, wanted: Option<u32>) -> Result<u32, Rejection> {
    let range = state.service_range();
    match wanted {
        Some(wanted) if !range.has(wanted) => {
            Err(invalid_service(key, &format!("must be \"None\", absent, or an address of {range}")))
        }
        Some(wanted) if state.is_address_taken(wanted) => {
            Err(invalid_service(key, "already belongs to another service"))
        }
        Some(wanted) => Ok(wanted),
        None => address::free(state, range, Uid(state.revision.0))
            .ok_or_else(|| invalid_service(key, &format!("no address of {range} is free"))),
    }
}

/// Gives a service another free address.
pub(crate) fn readdress_service(state: &State, key: &Key) -> Decision {
    let found = state.services.get(key).filter(|service| service.address != state.service_range().first);
    let Some(service) = found.filter(|service| service.spec.has_address) else {
        return Ok(Vec::new());
    };
    Ok(vec![service.readdressed(key, service_address(state, key, None)?)])
}

fn invalid_service(key: &Key, rule: &str) -> Rejection {
    Rejection::Invalid { kind: "service", name: key.name.to_string(), field: "spec.clusterIP", rule: rule.to_owned() }
}

pub(super) fn apply_budget(
    state: &State,
    key: &Key,
    labels: &Labels,
    annotations: &Labels,
    spec: &BudgetSpec,
) -> Vec<Event> {
    let is_same = state
        .budgets
        .get(key)
        .is_some_and(|b| b.spec == *spec && b.meta.labels == *labels && b.meta.annotations == *annotations);
    if is_same {
        return Vec::new();
    }
    vec![Event::BudgetApplied {
        budget: key.clone(),
        labels: labels.clone(),
        annotations: annotations.clone(),
        spec: spec.clone(),
    }]
}
