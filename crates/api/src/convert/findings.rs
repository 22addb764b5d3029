//! The mistakes of an object that can be found without a cluster. A conversion stops at its first mistake, so the parts of a pod are
//! also converted one by one. The rules of Kubernetes come after the conversion, which bounds the size.

use super::check::{At, FieldError};
use super::template::findings_in_parts;
use crate::manifest::{Object, broken_rules};

/// The fields of an object that break a rule: at least one if there is any.
#[must_use]
pub fn findings(object: &Object) -> Vec<FieldError> {
    let (spec, template) = (At::root("spec"), At::root("spec.template.spec"));
    let Err(first) = super::object_from_wire(object) else { return broken_rules(object, None) };
    let mut all = match (object, object.pod_spec()) {
        (Object::StatefulSet(set), Some((pod, _))) => {
            let claims = set.spec.iter().flat_map(|spec| &spec.volume_claim_templates);
            let names: Vec<&str> = claims.filter_map(|claim| Some(claim.metadata.as_ref()?.name.as_str())).collect();
            findings_in_parts(pod, &names, template)
        }
        (_, Some((pod, _))) => findings_in_parts(pod, &[], spec),
        (_, None) => Vec::new(),
    };
    all.retain(|finding| *finding != first);
    all.insert(0, first);
    all
}
