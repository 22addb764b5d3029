//! Objects that `holdfast get` has printed, and that a Kubernetes client writes back. They have the meaning of the stored object, but
//! neither its defaults nor its spelling.
//!
//! A provisioner's volume keeps the uid in its `claimRef`, so a volume that was provisioned too late is released and
//! deleted. With the policy `Retain`, the Kubernetes API keeps the uid of an export, too; the typed gRPC service drops
//! it.
//!
//! Unedited fields of an export's `spec` keep their spelling, and conflict with no manager.

use super::{Content, Live, Part, Planning, Write, copy};
use crate::json::take;
use crate::objects;
use api::convert::record_to_wire;
use api::kinds::Kinds;
use api::time::format_with_ms;
use domain::ObjectKind;
use domain::csi::VolumeOrigin;
use domain::record::Value as Typed;
use domain::spec::Reclaim;
use serde_json::Value;

impl Planning<'_> {
    /// Removes the differences that only the export has made, if `given` is one.
    pub(super) fn adapt_export(&self, given: &mut Value) {
        self.protect_restored_volume(given);
        let Write { resource, part, .. } = self.write;
        let has_message = Kinds::built_in().get(&resource.row.kind).is_some() && !resource.is_custom();
        if !has_message || *part != Part::Object || !given["metadata"]["uid"].is_string() {
            return;
        }
        // Its status has fields that Kubernetes lacks. They are no mistake in a write that ignores the status.
        if given["status"].is_object() {
            take(given, "status");
        }
        if let Some(live) = &self.live
            && self.is_export_of(live)
            && let Some(spec @ Value::Object(_)) = given.get_mut("spec")
        {
            let exported = objects::to_json(&record_to_wire(&self.empty, &live.record));
            self.keep_unedited(spec, &exported["spec"], &live.normal["spec"]);
        }
    }

    /// Removes the uid from the `claimRef` of a new volume that may not keep it.
    fn protect_restored_volume(&self, given: &mut Value) {
        if self.kind != ObjectKind::PersistentVolume || self.live.is_some() {
            return;
        }
        let reclaim =
            if given["spec"]["persistentVolumeReclaimPolicy"] == "Delete" { Reclaim::Delete } else { Reclaim::Retain };
        if !self.volume_origin(given).keeps_claim_uid(reclaim)
            && let Some(Value::Object(claim)) = given.pointer_mut("/spec/claimRef")
        {
            claim.remove("uid");
        }
    }

    /// An export whose metadata was cleaned has the same content as the request of a provisioner, and both may come from a service
    /// account. Then only the field manager tells them apart.
    fn volume_origin(&self, given: &Value) -> VolumeOrigin {
        let may_be_provisioned = matches!(self.write.content, Content::Create(..))
            && given["metadata"]["uid"].as_str().is_none_or(str::is_empty)
            && self.write.manager.as_deref().is_some_and(|name| !name.starts_with("kubectl"));
        if may_be_provisioned { VolumeOrigin::Provisioner } else { VolumeOrigin::Manifest }
    }

    /// An export has the time of the creation with milliseconds, even if they are zero. Kubernetes clients know only its second.
    fn is_export_of(&self, live: &Live) -> bool {
        let (Content::Apply { object: sent, .. } | Content::Replace(sent) | Content::Patch(_, sent)) =
            &self.write.content
        else {
            return false;
        };
        !matches!(live.record.value, Typed::Namespace(_) | Typed::Workload(..) | Typed::Stored(..))
            && sent["metadata"]["creationTimestamp"] == format_with_ms(live.record.meta().created_at_ms)
    }

    /// Replaces each field of a spec that is still as it was `exported` by the `stored` one. The spec of a pod counts as one field,
    /// like a template: an export moves `readOnly` from a volume to its mounts, so a mix of both forms could lose it.
    fn keep_unedited(&self, spec: &mut Value, exported: &Value, stored: &Value) {
        if spec == exported {
            spec.clone_from(stored);
        } else if self.kind != ObjectKind::Pod {
            for (name, field) in exported.as_object().into_iter().flatten() {
                if spec[name] == *field {
                    copy(stored, spec, name);
                }
            }
        }
    }
}
