//! Reads a pod that a user makes, and that belongs to no set.

use super::check::{At, FieldError};
use super::meta::all_marks_from_wire;
use super::template::{check_size, pod_template_from_wire, tolerations_from_wire};
use crate::name::check_pod_name;
use crate::v1;
use codec::template_hash;
use domain::id::Key;
use domain::spec::{Template, Toleration};

/// Reads a bare pod. Its labels, annotations and finalizers are those of the template.
///
/// # Errors
/// The first field that breaks a rule.
pub fn pod_from_wire(wire: &v1::Pod) -> Result<(Key, Template), FieldError> {
    let key = all_marks_from_wire(wire.metadata.as_ref(), check_pod_name)?.key;
    let at = At::root("spec");
    let spec = at.required(wire.spec.as_ref())?;
    check_size(spec, at)?;
    let mut template = pod_template_from_wire((wire.metadata.as_ref(), At::root("metadata")), (spec, at), &[])?;
    template.hash = template_hash(&template);
    Ok((key, template))
}

/// Reads the tolerations of a pod by themselves.
///
/// # Errors
/// The first field that breaks a rule.
pub fn tolerations_of(wire: &[v1::Toleration]) -> Result<Vec<Toleration>, FieldError> {
    tolerations_from_wire(wire, At::root("spec"))
}
