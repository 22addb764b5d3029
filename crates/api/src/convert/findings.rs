//! The mistakes of an object that can be found without a cluster. A conversion stops at its first mistake, so the parts of a pod are
//! also converted one by one.

use super::check::{At, FieldError};
use super::template::findings_in_parts;
use crate::manifest::Object;

/// The fields of an object that break a rule: at least one if there is any.
#[must_use]
pub fn findings(object: &Object) -> Vec<FieldError> {
    let (spec, template) = (At::root("spec"), At::root("spec.template.spec"));
    let first = match object {
        Object::StatefulSet(set) => super::set_from_wire(set).err(),
        Object::Pod(pod) => super::pod_from_wire(pod).err(),
        Object::PersistentVolumeClaim(claim) => super::claim_from_wire(claim).err(),
        Object::PersistentVolume(volume) => super::volume_from_wire(volume).err(),
        Object::StorageClass(class) => super::class_from_wire(class).err(),
        Object::Service(service) => super::service_from_wire(service).err(),
        Object::ConfigMap(map) => super::config_map_from_wire(map).err(),
        Object::Secret(secret) => super::secret_from_wire(secret).err(),
        Object::PodDisruptionBudget(budget) => super::budget_from_wire(budget).err(),
        Object::Node(_)
        | Object::Endpoints(_)
        | Object::VolumeAttachment(_)
        | Object::ControllerRevision(_)
        | Object::Event(_) => None,
    };
    let Some(first) = first else { return Vec::new() };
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
