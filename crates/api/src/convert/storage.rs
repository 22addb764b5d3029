//! Claims, volumes, classes and attachments, both ways.

use super::Desired;
use super::affinity::{nodes_from_wire, nodes_to_wire};
use super::check::{At, FieldError, labels_to_wire};
use super::meta::{
    Marks, all_marks_from_wire, cluster_meta_to_wire, condition, finalizers_from_wire, marks_from_wire, meta_to_wire,
    namespace_of,
};
use super::template::{quantity, selector_from_wire};
use crate::name::{check_label, check_label_value, check_subdomain};
use crate::quantity::{format_bytes, parse_bytes};
use crate::time::format_ms;
use crate::v1;
use domain::driver::DEFAULT_CLASS;
use domain::driver::{CEPHFS_FILE_SYSTEM, CEPHFS_GROUP, DRIVER_CEPHFS};
use domain::driver::{DRIVER_DIR, DriverInfo};
use domain::id::{ClassName, Key, Name, NodeName, Uid, VolumeName};
use domain::object::{Attachment, Claim, Class, Volume, VolumePhase};
use domain::spec::{AccessModes, ClaimSpec, ClassSpec, Labels, Reclaim, VolumeSpec};
use domain::uid_text;
use domain::{ObjectKind, State};
use std::collections::BTreeMap;

/// The maximum size of the parameters of a class, which are texts of any kind.
const PARAMETER_BYTES_MAX: usize = 64 << 10;
/// The longest handle of a CSI driver. The specification has 128 bytes, which some drivers exceed.
const HANDLE_BYTES_MAX: usize = 1_024;

/// Reads a claim and its finalizers.
///
/// # Errors
/// The first field that breaks a rule.
pub fn claim_from_wire(wire: &v1::PersistentVolumeClaim) -> Result<(Desired<ClaimSpec>, Vec<Name>), FieldError> {
    let Marks { key, labels, annotations } = all_marks_from_wire(wire.metadata.as_ref(), check_subdomain)?;
    let finalizers = wire.metadata.as_ref().map_or(&[][..], |meta| &meta.finalizers);
    let finalizers = finalizers_from_wire(finalizers, At::root("metadata"))?;
    let spec = claim_spec_from_wire(wire.spec.as_ref(), At::root("spec"))?;
    Ok((Desired { key, labels, annotations, spec }, finalizers))
}

/// The specification after an apply to an existing claim. The volume that the claim was bound to is not part of the
/// request.
#[must_use]
pub fn claim_onto(known: &Claim, spec: ClaimSpec) -> ClaimSpec {
    let is_bound_to = |volume: &Name| known.volume.as_ref().is_some_and(|bound| bound.as_str() == volume.as_str());
    match &spec.volume {
        Some(volume) if known.spec.volume.is_none() && is_bound_to(volume) => ClaimSpec { volume: None, ..spec },
        _ => spec,
    }
}

pub(super) fn claim_spec_from_wire(
    wire: Option<&v1::PersistentVolumeClaimSpec>,
    at: At<'_>,
) -> Result<ClaimSpec, FieldError> {
    let wire = at.required(wire)?;
    let requests_at = at.to("resources");
    let requests_at = requests_at.to("requests");
    let requests = wire.resources.as_ref().map(|resources| &resources.requests);
    let request_bytes = match requests {
        Some(requests) => quantity(requests, "storage", parse_bytes, requests_at)?,
        None => None,
    };
    let class = wire.storage_class_name.as_deref().map(ClassName::from);
    let volume = match wire.volume_name.as_str() {
        "" => None,
        name => Some(at.to("volumeName").name(name, check_subdomain)?),
    };
    Ok(ClaimSpec {
        access: access_from_wire(&wire.access_modes, at.to("accessModes"))?,
        class,
        request_bytes: request_bytes
            .filter(|bytes| 0 < *bytes)
            .ok_or_else(|| requests_at.to("storage").refuse("is required, and must be above 0"))?,
        volume,
        kept: at.kept(&wire.kept_fields)?,
        selector: match &wire.selector {
            None => Labels::new(),
            selector => selector_from_wire(selector.as_ref(), at.to("selector"))?,
        },
    })
}

fn access_from_wire(wire: &[String], at: At<'_>) -> Result<AccessModes, FieldError> {
    let mut access = AccessModes::default();
    for mode in wire {
        match mode.as_str() {
            "ReadWriteOnce" => access.read_write_once = true,
            "ReadWriteOncePod" => access.read_write_once_pod = true,
            "ReadOnlyMany" => access.read_only_many = true,
            "ReadWriteMany" => access.read_write_many = true,
            _ => {
                let rule = format_args!(
                    "must be ReadWriteOnce, ReadOnlyMany, ReadWriteMany or ReadWriteOncePod, not {mode:?}"
                );
                return Err(at.refuse(rule));
            }
        }
    }
    Ok(access)
}

/// Writes access modes.
#[must_use]
pub fn access_to_wire(access: AccessModes) -> Vec<String> {
    let modes = [
        (access.read_write_once, "ReadWriteOnce"),
        (access.read_only_many, "ReadOnlyMany"),
        (access.read_write_many, "ReadWriteMany"),
        (access.read_write_once_pod, "ReadWriteOncePod"),
    ];
    modes.into_iter().filter(|(is_there, _)| *is_there).map(|(_, mode)| mode.to_owned()).collect()
}

fn storage(bytes: u64) -> BTreeMap<String, String> {
    BTreeMap::from([("storage".to_owned(), format_bytes(bytes))])
}

pub(super) fn claim_spec_to_wire(spec: &ClaimSpec) -> v1::PersistentVolumeClaimSpec {
    v1::PersistentVolumeClaimSpec {
        access_modes: access_to_wire(spec.access),
        resources: Some(v1::ResourceRequirements {
            requests: storage(spec.request_bytes),
            ..v1::ResourceRequirements::default()
        }),
        storage_class_name: spec.class.as_ref().map(ToString::to_string),
        volume_name: spec.volume.as_ref().map(ToString::to_string).unwrap_or_default(),
        kept_fields: labels_to_wire(&spec.kept),
        selector: (!spec.selector.is_empty()).then(|| v1::LabelSelector {
            match_labels: labels_to_wire(&spec.selector),
            ..v1::LabelSelector::default()
        }),
    }
}

/// Writes a claim.
#[must_use]
pub fn claim_to_wire(state: &State, key: &Key, claim: &Claim) -> v1::PersistentVolumeClaim {
    let mut metadata = meta_to_wire(state, key, &claim.meta);
    metadata.deletion_timestamp = claim.deleting_at_ms.map(format_ms).unwrap_or_default();
    metadata.finalizers = claim.finalizers.iter().map(ToString::to_string).collect();
    let mut spec = claim_spec_to_wire(&claim.spec);
    let volume = claim.volume.as_ref().and_then(|name| state.volumes.get(name));
    if let Some(name) = &claim.volume {
        spec.volume_name = name.to_string();
    }
    let phase = match (&claim.volume, claim.is_lost) {
        (_, true) => "Lost",
        (Some(_), false) if domain::storage_refusal(state, key).is_none() => "Bound",
        (Some(_) | None, false) => "Pending",
    };
    v1::PersistentVolumeClaim {
        api_version: "v1".to_owned(),
        kind: "PersistentVolumeClaim".to_owned(),
        metadata: Some(metadata),
        spec: Some(spec),
        status: Some(v1::PersistentVolumeClaimStatus {
            phase: phase.to_owned(),
            access_modes: volume.map(|volume| access_to_wire(volume.spec.access)).unwrap_or_default(),
            capacity: volume.map(|volume| storage(volume.size_bytes())).unwrap_or_default(),
            conditions: claim_condition(state, key, claim).into_iter().collect(),
        }),
    }
}

/// That a claim's file system is to grow: on the node that has it, or once one has it again.
fn growth_condition(name: &VolumeName, volume: &Volume) -> Option<v1::Condition> {
    let growth = volume.growth.as_ref()?;
    let (kind, message) = match volume.attachments.keys().next() {
        Some(node) => (
            "Resizing",
            format!(
                "node {node} makes the file system of volume {name} larger; where it cannot while the volume is in use, \
                 it does when the pod is started again"
            ),
        ),
        None => (
            "FileSystemResizePending",
            format!("the file system of volume {name} grows when a pod that uses the claim is started"),
        ),
    };
    Some(condition(kind, "True", growth.at_ms, "", &message))
}

/// Why a claim has no volume, or not its size yet.
fn claim_condition(state: &State, key: &Key, claim: &Claim) -> Option<v1::Condition> {
    if let Some(name) = &claim.volume
        && domain::storage_refusal(state, key).is_none()
    {
        return state.volumes.get(name).and_then(|volume| growth_condition(name, volume));
    }
    let why = domain::explain(state, ObjectKind::PersistentVolumeClaim, key)?;
    Some(condition("Bound", "False", claim.meta.created_at_ms, "Pending", &why.sentence))
}

/// Reads a volume that a person made.
///
/// # Errors
/// The first field that breaks a rule.
pub fn volume_from_wire(wire: &v1::PersistentVolume) -> Result<Desired<VolumeSpec>, FieldError> {
    let Marks { key, labels, annotations } = marks_from_wire(wire.metadata.as_ref(), check_subdomain)?;
    let at = At::root("spec");
    let spec = at.required(wire.spec.as_ref())?;
    let capacity_at = at.to("capacity");
    let capacity_bytes = quantity(&spec.capacity, "storage", parse_bytes, capacity_at)?
        .filter(|bytes| 0 < *bytes)
        .ok_or_else(|| capacity_at.to("storage").refuse("is required, and must be above 0"))?;
    let reclaims = [("Retain", Reclaim::Retain), ("Delete", Reclaim::Delete)];
    let class = ClassName::from(spec.storage_class_name.as_str());
    let (driver, handle) = match &spec.csi {
        None => (DRIVER_DIR.into(), key.name.clone()),
        Some(csi) => {
            let at = at.to("csi");
            let driver = at.to("driver").name(&csi.driver, check_subdomain)?;
            let handle = handle_from_wire(&driver, &csi.volume_handle, at.to("volumeHandle"))?;
            (driver, handle)
        }
    };
    let claim = spec.claim_ref.as_ref().map(|claim| claim_ref_from_wire(claim, at.to("claimRef"))).transpose()?;
    let claim_uid = match &spec.claim_ref {
        // Any other text is no uid of this cluster.
        Some(claim) if DriverInfo::of(&driver).is_csi && check_label(&claim.uid).is_ok() => Name::new(&claim.uid),
        Some(_) | None => Name::default(),
    };
    let (nodes, nodes_at) =
        (spec.node_affinity.as_ref().and_then(|nodes| nodes.required.as_ref()), at.to("nodeAffinity"));
    let spec = VolumeSpec {
        node_affinity: nodes_from_wire(nodes, nodes_at.to("required"))?.into(),
        kept: at.kept(&spec.kept_fields)?,
        capacity_bytes,
        access: access_from_wire(&spec.access_modes, at.to("accessModes"))?,
        class,
        driver,
        handle,
        reclaim: at.to("persistentVolumeReclaimPolicy").word(&spec.persistent_volume_reclaim_policy, &reclaims)?,
        nodes: Box::default(),
        claim,
        parameters: Labels::new(),
        alias: Name::default(),
        claim_uid,
    };
    Ok(Desired { key: Key::cluster_wide(key.name.as_str()), labels, annotations, spec })
}

/// The built-in drivers use a handle as the name of a file.
fn handle_from_wire(driver: &Name, handle: &str, at: At<'_>) -> Result<Name, FieldError> {
    if !DriverInfo::of(driver).is_csi {
        return at.name(handle, check_label_value);
    }
    if !(1..=HANDLE_BYTES_MAX).contains(&handle.len()) {
        return Err(at.refuse(format_args!("must have 1 to {HANDLE_BYTES_MAX} bytes")));
    }
    Ok(handle.into())
}

fn claim_ref_from_wire(wire: &v1::ObjectReference, at: At<'_>) -> Result<Key, FieldError> {
    let namespace = at.to("namespace").name(namespace_of(&wire.namespace), check_label)?;
    Ok(Key { namespace, name: at.to("name").name(&wire.name, check_subdomain)? })
}

/// The specification after an apply to an existing volume. The claim that the volume was bound to is not part of the
/// request, unless it [drops](drops_claim) that one, and fields that only planners set stay as they are.
#[must_use]
pub fn volume_onto(known: &Volume, spec: VolumeSpec, drops_claim: bool) -> VolumeSpec {
    let nodes = known.spec.nodes.clone();
    let bound = known.claim.as_ref().map(|(claim, _)| claim);
    let is_bound = spec.claim.is_some() && spec.claim.as_ref() == bound;
    let is_echo = is_bound && known.spec.claim.is_none() && !drops_claim;
    let claim = if is_echo { None } else { spec.claim };
    let is_free = drops_claim || known.accepts_claim_uid(claim.as_ref());
    let claim_uid = if is_free { spec.claim_uid } else { known.spec.claim_uid.clone() };
    VolumeSpec { nodes, claim, claim_uid, ..spec }
}

/// Whether an apply takes a released volume from its former claim: `claimRef` is gone, names another claim, or names a
/// new claim of the same name, without the UID of the former one.
///
/// A client that did not read the volume before may send a manifest that never had the field. Its request keeps the
/// former claim, because the next claim would get the data of that one.
#[must_use]
pub fn drops_claim(state: &State, known: &Volume, wire: Option<&v1::ObjectReference>, has_read: bool) -> bool {
    let Some((former, uid)) = known.claim.as_ref().filter(|_| known.phase == VolumePhase::Released) else {
        return false;
    };
    match wire {
        Some(claim) if namespace_of(&claim.namespace) != former.namespace.as_str() => true,
        Some(claim) if claim.name != former.name.as_str() => true,
        Some(claim) => has_read && claim.uid != uid_text(&state.cluster, *uid),
        None => has_read,
    }
}

/// Writes a volume.
#[must_use]
pub fn volume_to_wire(state: &State, name: &VolumeName, volume: &Volume) -> v1::PersistentVolume {
    let claim = volume.claim.as_ref().map(|(key, uid)| (key, uid_text(&state.cluster, *uid)));
    let kept_for = volume.spec.claim.as_ref().map(|key| (key, volume.spec.claim_uid.to_string()));
    let claim_ref = claim.or(kept_for).map(|(key, uid)| v1::ObjectReference {
        api_version: "v1".to_owned(),
        kind: "PersistentVolumeClaim".to_owned(),
        namespace: key.namespace.to_string(),
        name: key.name.to_string(),
        uid,
        ..v1::ObjectReference::default()
    });
    let refusal = volume.claim.as_ref().and_then(|(claim, _)| domain::storage_refusal(state, claim));
    let (phase, message) = match volume.phase {
        VolumePhase::Available => ("Available", ""),
        VolumePhase::Bound => refusal.map_or(("Bound", ""), |why| ("Pending", why.as_str())),
        VolumePhase::Released => ("Released", ""),
        // Kubernetes has no phase for it: the volume is released, and on its way out.
        VolumePhase::Deleting => ("Released", "its storage is being removed"),
    };
    v1::PersistentVolume {
        api_version: "v1".to_owned(),
        kind: "PersistentVolume".to_owned(),
        metadata: Some(cluster_meta_to_wire(state, name.as_str(), &volume.meta)),
        spec: Some(v1::PersistentVolumeSpec {
            capacity: storage(volume.spec.capacity_bytes),
            access_modes: access_to_wire(volume.spec.access),
            persistent_volume_reclaim_policy: reclaim_to_wire(volume.spec.reclaim),
            storage_class_name: volume.spec.class.to_string(),
            claim_ref,
            node_affinity: nodes_to_wire(&volume.spec.node_affinity)
                .map(|nodes| v1::VolumeNodeAffinity { required: Some(nodes) }),
            kept_fields: labels_to_wire(&volume.spec.kept),
            csi: Some(v1::CsiPersistentVolumeSource {
                driver: volume.spec.driver.to_string(),
                volume_handle: volume.spec.handle.to_string(),
            }),
        }),
        status: Some(v1::PersistentVolumeStatus {
            phase: phase.to_owned(),
            reason: String::new(),
            message: message.to_owned(),
        }),
    }
}

fn check_cephfs_parameters(wire: &v1::StorageClass) -> Result<(), FieldError> {
    let at = At::root("parameters");
    for (key, value) in &wire.parameters {
        let Some(key) = [CEPHFS_FILE_SYSTEM, CEPHFS_GROUP].into_iter().find(|known| known == key) else {
            return Err(
                at.refuse(format!("has {key:?}; {DRIVER_CEPHFS} knows {CEPHFS_FILE_SYSTEM} and {CEPHFS_GROUP}"))
            );
        };
        at.to(key).name(value, check_label_value)?;
    }
    Ok(())
}

fn reclaim_to_wire(reclaim: Reclaim) -> String {
    match reclaim {
        Reclaim::Delete => "Delete".to_owned(),
        Reclaim::Retain => "Retain".to_owned(),
    }
}

/// Reads a class.
///
/// # Errors
/// The first field that breaks a rule.
pub fn class_from_wire(wire: &v1::StorageClass) -> Result<Desired<ClassSpec>, FieldError> {
    let Marks { key, labels, mut annotations } = marks_from_wire(wire.metadata.as_ref(), check_subdomain)?;
    // It is a field of its own here, and shown as an annotation again.
    let is_default = annotations.remove(&DEFAULT_CLASS.into()).is_some_and(|value| value.as_str() == "true");
    let reclaims = [("Delete", Reclaim::Delete), ("Retain", Reclaim::Retain)];
    let bindings = [("Immediate", false), ("WaitForFirstConsumer", true)];
    At::root("parameters").within(PARAMETER_BYTES_MAX, wire.parameters.iter())?;
    if wire.provisioner == DRIVER_CEPHFS {
        check_cephfs_parameters(wire)?;
    }
    let parameters = wire.parameters.iter().map(|(key, value)| (key.as_str().into(), value.as_str().into()));
    let spec = ClassSpec {
        provisioner: At::root("provisioner").name(&wire.provisioner, provisioner_rule)?,
        reclaim: At::root("reclaimPolicy").word(&wire.reclaim_policy, &reclaims)?,
        waits_for_consumer: At::root("volumeBindingMode").word(&wire.volume_binding_mode, &bindings)?,
        may_expand: wire.allow_volume_expansion,
        is_default,
        parameters: parameters.collect(),
        kept: At::root("class").kept(&wire.kept_fields)?,
    };
    Ok(Desired { key: Key::cluster_wide(key.name.as_str()), labels, annotations, spec })
}

/// Accepts the name of a driver, or `kubernetes.io/no-provisioner` for classes whose volumes are created by hand.
fn provisioner_rule(name: &str) -> Result<(), crate::name::NameError> {
    crate::name::check_label_key(name)
}

/// Writes a class.
#[must_use]
pub fn class_to_wire(state: &State, name: &ClassName, class: &Class) -> v1::StorageClass {
    let mut metadata = cluster_meta_to_wire(state, name.as_str(), &class.meta);
    if class.spec.is_default {
        metadata.annotations.insert(DEFAULT_CLASS.to_owned(), "true".to_owned());
    }
    let binding = if class.spec.waits_for_consumer { "WaitForFirstConsumer" } else { "Immediate" };
    v1::StorageClass {
        api_version: "storage.k8s.io/v1".to_owned(),
        kind: "StorageClass".to_owned(),
        metadata: Some(metadata),
        provisioner: class.spec.provisioner.to_string(),
        parameters: labels_to_wire(&class.spec.parameters),
        reclaim_policy: reclaim_to_wire(class.spec.reclaim),
        volume_binding_mode: binding.to_owned(),
        allow_volume_expansion: class.spec.may_expand,
        kept_fields: labels_to_wire(&class.spec.kept),
    }
}

/// Writes one attachment.
#[must_use]
pub fn attachment_to_wire(
    state: &State,
    name: &VolumeName,
    volume: &Volume,
    node: &NodeName,
    attachment: &Attachment,
) -> v1::VolumeAttachment {
    // A fence is given once per volume, so the two together are an identity.
    let uid = uid_text(&format!("{}/{name}", state.cluster).into(), Uid(attachment.fence.0));
    v1::VolumeAttachment {
        api_version: "storage.k8s.io/v1".to_owned(),
        kind: "VolumeAttachment".to_owned(),
        metadata: Some(v1::ObjectMeta {
            name: format!("{name}.{node}"),
            uid,
            resource_version: volume.meta.modified.to_string(),
            creation_timestamp: format_ms(attachment.at_ms),
            ..v1::ObjectMeta::default()
        }),
        spec: Some(v1::VolumeAttachmentSpec {
            attacher: volume.spec.driver.to_string(),
            source: Some(v1::VolumeAttachmentSource { persistent_volume_name: name.to_string() }),
            node_name: node.to_string(),
        }),
        status: Some(v1::VolumeAttachmentStatus {
            attached: attachment.is_attached,
            fence: attachment.fence.0,
            ..v1::VolumeAttachmentStatus::default()
        }),
    }
}
