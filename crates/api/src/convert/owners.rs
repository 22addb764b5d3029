//! References to owners, and the metadata of templates that has them, both ways.

use super::check::{At, FieldError};
use crate::kinds::api_version_of;
use crate::v1;
use domain::extra::{Owner, TemplateMeta};
use domain::id::{Name, Uid};
use domain::{ObjectKind, uid_text};

/// The most owners of an object.
const OWNERS_MAX: usize = 100;
/// The longest text in a reference, or in the further metadata of a template.
const TEXT_BYTES_MAX: usize = 317;

/// Reads the references of an object in the cluster with this name.
///
/// # Errors
/// The first field that breaks a rule.
pub fn owners_from_wire(cluster: &Name, wire: &[v1::OwnerReference]) -> Result<Vec<Owner>, FieldError> {
    let at = At::root("metadata");
    if 1 < wire.iter().filter(|owner| owner.controller).count() {
        return Err(at.to("ownerReferences").refuse("may have only one controller"));
    }
    let owners = references_from_wire(wire, at, |text, at| short_text(at.not_empty(text)?, at))?;
    Ok(owners.into_iter().map(|owner| owner.in_cluster(cluster)).collect())
}

/// Reads the further metadata of a template. Earlier releases take incomplete references, and several controllers. Each
/// reference keeps the text of its uid.
pub(super) fn template_meta_from_wire(wire: &v1::ObjectMeta, at: At<'_>) -> Result<TemplateMeta, FieldError> {
    Ok(TemplateMeta {
        name: short_text(&wire.name, at.to("name"))?,
        generate_name: short_text(&wire.generate_name, at.to("generateName"))?,
        namespace: short_text(&wire.namespace, at.to("namespace"))?,
        owners: references_from_wire(&wire.owner_references, at, short_text)?,
    })
}

/// The same, apart from its set.
///
/// # Errors
/// The first field that is beyond a limit.
pub fn template_meta_of(wire: &v1::ObjectMeta) -> Result<TemplateMeta, FieldError> {
    template_meta_from_wire(wire, At::root("metadata"))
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

fn short_text(text: &str, at: At<'_>) -> Result<Name, FieldError> {
    if text.len() <= TEXT_BYTES_MAX {
        Ok(Name::new(text))
    } else {
        Err(at.refuse(format_args!("may have {TEXT_BYTES_MAX} bytes")))
    }
}

fn references_from_wire(
    wire: &[v1::OwnerReference],
    at: At<'_>,
    text: fn(&str, At<'_>) -> Result<Name, FieldError>,
) -> Result<Vec<Owner>, FieldError> {
    at.to("ownerReferences").at_most(OWNERS_MAX, wire.len())?;
    let read = |(index, wire): (usize, &v1::OwnerReference)| {
        let at = at.item("ownerReferences", index);
        let group = |api_version| str::split_once(api_version, '/').map_or("", |(group, _)| group);
        Ok(Owner {
            foreign_uid: text(&wire.uid, at.to("uid"))?,
            uid: Uid(0),
            api_version: text(&wire.api_version, at.to("apiVersion"))?,
            kind: text(&wire.kind, at.to("kind"))?,
            known: ObjectKind::from_name(&wire.kind)
                .filter(|kind| api_version_of(*kind).map(group) == Some(group(&wire.api_version))),
            name: text(&wire.name, at.to("name"))?,
            is_controller: wire.controller.then_some(true),
            blocks_deletion: wire.block_owner_deletion.then_some(true),
        })
    };
    wire.iter().enumerate().map(read).collect()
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
