//! References to owners, both ways.

use super::check::{At, FieldError};
use crate::kinds::api_version_of;
use crate::v1;
use domain::extra::Owner;
use domain::id::{Name, Uid};
use domain::{ObjectKind, uid_text};

/// The most owners of an object.
const OWNERS_MAX: usize = 100;
/// The longest text in a reference.
const TEXT_BYTES_MAX: usize = 317;

/// Reads the references of an object in the cluster with this name.
///
/// # Errors
/// The first field that breaks a rule.
pub fn owners_from_wire(cluster: &Name, wire: &[v1::OwnerReference]) -> Result<Vec<Owner>, FieldError> {
    let at = At::root("metadata");
    at.to("ownerReferences").at_most(OWNERS_MAX, wire.len())?;
    if 1 < wire.iter().filter(|owner| owner.controller).count() {
        return Err(at.to("ownerReferences").refuse("may have only one controller"));
    }
    let read = |(index, wire): (usize, &v1::OwnerReference)| {
        let at = at.item("ownerReferences", index);
        let text = |field, text: &str| match at.to(field).not_empty(text)? {
            text if text.len() <= TEXT_BYTES_MAX => Ok(Name::new(text)),
            _ => Err(at.to(field).refuse(format_args!("may have {TEXT_BYTES_MAX} bytes"))),
        };
        let given_uid = text("uid", &wire.uid)?;
        let number = wire.uid.rsplit('-').next().and_then(|digits| u64::from_str_radix(digits, 16).ok());
        let uid = number.map(Uid).filter(|uid| *uid != Uid(0) && uid_text(cluster, *uid) == wire.uid);
        let group = |api_version| str::split_once(api_version, '/').map_or("", |(group, _)| group);
        Ok(Owner {
            api_version: text("apiVersion", &wire.api_version)?,
            kind: text("kind", &wire.kind)?,
            known: ObjectKind::from_name(&wire.kind)
                .filter(|kind| api_version_of(*kind).map(group) == Some(group(&wire.api_version))),
            name: text("name", &wire.name)?,
            uid: uid.unwrap_or_default(),
            foreign_uid: if uid.is_some() { Name::default() } else { given_uid },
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
