//! Finds the places in which messages carry the fields of Kubernetes that have no effect here: `kept_fields` and `disabled_flags`.
//!
//! Some fields are stored there although they take effect: accounts, tokens, pull secrets, spread constraints, the
//! settings of termination messages, and the options of `dnsConfig`.

use std::collections::BTreeMap;

use crate::manifest::Object;
use crate::v1;

pub(crate) use domain::kept::{LINKS_SERVICES, MOUNTS_TOKEN};

/// The flags that `disabled_flags` can name. Earlier releases have not stored that field, whereas a kept field would change their digest.
pub(crate) const FLAGS: [&str; 2] = [MOUNTS_TOKEN, LINKS_SERVICES];

/// The `fsGroupChangePolicy` that earlier releases have not stored. They have any other one among the kept fields, and in their digest.
pub(crate) const ON_ROOT_MISMATCH: &str = "OnRootMismatch";
pub(crate) const GROUP_POLICY_PATH: &str = "securityContext/fsGroupChangePolicy";

/// The JSON of an `fsGroupChangePolicy` that belongs among the kept fields.
pub(crate) fn kept_group_policy(spec: &v1::PodSpec) -> Option<String> {
    let policy = spec.security_context.as_ref()?.fs_group_change_policy.as_str();
    (!["", ON_ROOT_MISMATCH].contains(&policy)).then(|| serde_json::Value::from(policy).to_string())
}

/// Moves the flags that are false from the kept fields to `disabled_flags`, and a policy that is to be kept to the kept fields.
pub(crate) fn set_flags_apart(spec: &mut v1::PodSpec) {
    if let Some(json) = kept_group_policy(spec) {
        spec.kept_fields.insert(GROUP_POLICY_PATH.to_owned(), json);
        spec.security_context.get_or_insert_default().fs_group_change_policy.clear();
    }
    for flag in FLAGS {
        if spec.kept_fields.get(flag).is_some_and(|json| json == "false") {
            spec.kept_fields.remove(flag);
            spec.disabled_flags.push(flag.to_owned());
        }
    }
}

/// The spec of a pod, or of the pods that an object makes.
pub(crate) fn pod_spec_mut(object: &mut Object) -> Option<&mut v1::PodSpec> {
    match object {
        Object::StatefulSet(set) => set.spec.as_mut()?.template.as_mut()?.spec.as_mut(),
        Object::ControllerRevision(revision) => revision.data.as_mut()?.spec.as_mut()?.template.as_mut()?.spec.as_mut(),
        Object::Pod(pod) => pod.spec.as_mut(),
        _ => None,
    }
}

/// Whether any message of an object has kept fields.
pub(crate) fn has_kept_fields(object: &Object) -> bool {
    let of_template = |template: &v1::PodTemplateSpec| template.spec.iter().any(|spec| !spec.kept_fields.is_empty());
    let of_claim = |claim: &v1::PersistentVolumeClaim| claim.spec.iter().any(|spec| !spec.kept_fields.is_empty());
    match object {
        Object::StatefulSet(set) => set
            .spec
            .iter()
            .any(|spec| spec.template.iter().any(of_template) || spec.volume_claim_templates.iter().any(of_claim)),
        Object::ControllerRevision(revision) => {
            revision.data.iter().flat_map(|data| &data.spec).flat_map(|spec| &spec.template).any(of_template)
        }
        Object::Pod(pod) => pod.spec.iter().any(|spec| !spec.kept_fields.is_empty()),
        Object::PersistentVolumeClaim(claim) => of_claim(claim),
        Object::PersistentVolume(volume) => volume.spec.iter().any(|spec| !spec.kept_fields.is_empty()),
        Object::Service(service) => service.spec.iter().any(|spec| !spec.kept_fields.is_empty()),
        Object::StorageClass(class) => !class.kept_fields.is_empty(),
        Object::Node(_)
        | Object::Endpoints(_)
        | Object::ConfigMap(_)
        | Object::Secret(_)
        | Object::PodDisruptionBudget(_)
        | Object::VolumeAttachment(_)
        | Object::Event(_) => false,
    }
}

/// The `kept_fields` that hold a field with this path from the top of the object, and the rest of the path.
pub(crate) fn kept_fields<'o, 'p>(
    object: &'o mut Object,
    path: &'p str,
) -> Option<(&'o mut BTreeMap<String, String>, &'p str)> {
    let in_spec = path.strip_prefix("spec/");
    Some(match object {
        Object::StatefulSet(set) => {
            let (spec, path) = (set.spec.as_mut()?, in_spec?);
            if let Some(rest) = path.strip_prefix("template/spec/") {
                return Some((&mut spec.template.as_mut()?.spec.as_mut()?.kept_fields, rest));
            }
            let (index, rest) = path.strip_prefix("volumeClaimTemplates/")?.split_once("/spec/")?;
            (&mut spec.volume_claim_templates.get_mut(index.parse::<usize>().ok()?)?.spec.as_mut()?.kept_fields, rest)
        }
        Object::ControllerRevision(revision) => {
            let template = revision.data.as_mut()?.spec.as_mut()?.template.as_mut()?;
            (&mut template.spec.as_mut()?.kept_fields, path.strip_prefix("data/spec/template/spec/")?)
        }
        Object::Pod(pod) => (&mut pod.spec.as_mut()?.kept_fields, in_spec?),
        Object::PersistentVolumeClaim(claim) => (&mut claim.spec.as_mut()?.kept_fields, in_spec?),
        Object::PersistentVolume(volume) => (&mut volume.spec.as_mut()?.kept_fields, in_spec?),
        Object::Service(service) => (&mut service.spec.as_mut()?.kept_fields, in_spec?),
        Object::StorageClass(class) => (&mut class.kept_fields, path),
        Object::Node(_)
        | Object::Endpoints(_)
        | Object::ConfigMap(_)
        | Object::Secret(_)
        | Object::PodDisruptionBudget(_)
        | Object::VolumeAttachment(_)
        | Object::Event(_) => return None,
    })
}
