//! References to owners, and the metadata of templates that has them, both ways.
//!
//! A reference with a uid of another cluster names an owner that is gone. The typed gRPC services drop such a
//! reference, so an exported manifest can be applied. They also drop the finalizers that Kubernetes adds to volumes and
//! load balancers, so that such an object can be deleted.

use super::check::{At, FieldError};
use crate::kinds::api_version_of;
use crate::v1;
use domain::extra::{OWNER_TEXT_BYTES_MAX, OWNERS_MAX, Owner, TemplateMeta};
use domain::id::{Name, Uid};
use domain::{ObjectKind, StoredKind, uid_text};

/// Reads the references of an object in the cluster with this name.
///
/// # Errors
/// The first field that breaks a rule.
pub fn owners_from_wire(cluster: &Name, wire: &[v1::OwnerReference]) -> Result<Vec<Owner>, FieldError> {
    let at = At::root("metadata");
    at.to("ownerReferences").at_most(OWNERS_MAX, wire.len())?;
    for (index, wire) in wire.iter().enumerate() {
        let at = at.item("ownerReferences", index);
        let texts = [("uid", &wire.uid), ("apiVersion", &wire.api_version), ("kind", &wire.kind), ("name", &wire.name)];
        for (field, text) in texts {
            if text.len() > OWNER_TEXT_BYTES_MAX {
                return Err(at.to(field).refuse(format_args!("may have {OWNER_TEXT_BYTES_MAX} bytes")));
            }
        }
    }
    Ok(wire.iter().map(|wire| reference_from_wire(wire).in_cluster(cluster)).collect())
}

/// Reads the further metadata of a template. Earlier releases take any, also incomplete references and several controllers, so
/// only a claim that is to get them has rules. Each reference keeps the text of its uid.
#[must_use]
pub fn template_meta_from_wire(wire: &v1::ObjectMeta) -> TemplateMeta {
    TemplateMeta {
        name: Name::new(&wire.name),
        generate_name: Name::new(&wire.generate_name),
        namespace: Name::new(&wire.namespace),
        owners: wire.owner_references.iter().map(reference_from_wire).collect(),
    }
}

pub(super) fn template_meta_to_wire(cluster: &Name, meta: &TemplateMeta) -> v1::ObjectMeta {
    v1::ObjectMeta {
        name: meta.name.to_string(),
        generate_name: meta.generate_name.to_string(),
        namespace: meta.namespace.to_string(),
        owner_references: meta.owners.iter().map(|owner| reference_to_wire(cluster, owner)).collect(),
        ..v1::ObjectMeta::default()
    }
}

fn reference_from_wire(wire: &v1::OwnerReference) -> Owner {
    let group = |api_version| str::split_once(api_version, '/').map_or("", |(group, _)| group);
    Owner {
        foreign_uid: Name::new(&wire.uid),
        uid: Uid(0),
        api_version: Name::new(&wire.api_version),
        kind: Name::new(&wire.kind),
        known: ObjectKind::from_name(&wire.kind)
            // Only the state tells a written revision from that of a set.
            .filter(|kind| *kind != ObjectKind::Stored(StoredKind::ControllerRevision))
            // Most attachments are derived, and stored references to these kinds are foreign ones.
            .filter(|kind| !matches!(kind, ObjectKind::Stored(StoredKind::CSINode | StoredKind::VolumeAttachment)))
            .filter(|kind| api_version_of(*kind).map(group) == Some(group(&wire.api_version))),
        name: Name::new(&wire.name),
        is_controller: wire.controller.then_some(true),
        blocks_deletion: wire.block_owner_deletion.then_some(true),
    }
}

/// Writes a reference.
#[must_use]
pub fn reference_to_wire(cluster: &Name, owner: &Owner) -> v1::OwnerReference {
    v1::OwnerReference {
        api_version: owner.api_version.to_string(),
        kind: owner.kind.to_string(),
        name: owner.name.to_string(),
        uid: if owner.uid == Uid(0) { owner.foreign_uid.to_string() } else { uid_text(cluster, owner.uid) },
        controller: owner.is_controller == Some(true),
        block_owner_deletion: owner.blocks_deletion == Some(true),
    }
}
