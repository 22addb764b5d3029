//! Renders a pod from the one before it in a list. The spec is most of a pod, and those of one template differ only in a few names.

use crate::json::{each, take};
use crate::resource::{Item, Resource};
use crate::{metadata, objects, pod};
use domain::State;
use domain::api_access::{self, MOUNT_PATH};
use domain::id::Key;
use domain::object::Pod;
use domain::record::Value as Typed;
use serde_json::Value;

/// The same as [`objects::without_managers`], if both items are pods with similar specs. `shown` is the JSON of `former`.
pub(crate) fn render(resource: &Resource, bare: &State, item: &Item, former: &Item, mut shown: Value) -> Option<Value> {
    let Item::Record(record) = item else { return None };
    let (Typed::Pod(own), Typed::Pod(former)) = (&record.value, former.value()?) else { return None };
    if !are_similar(own, former) {
        return None;
    }
    let mut object = pod::without_spec(bare, &record.key, own);
    metadata::complete(&mut object, &bare.cluster, record);
    let mut object = objects::finish(object, resource, item);
    object["status"]["qosClass"] = take(&mut shown["status"], "qosClass");
    object["spec"] = take(&mut shown, "spec");
    rename(&mut object["spec"], former, &record.key, own);
    Some(object)
}

/// Whether the specs of two pods differ only in the names that [`rename`] replaces.
fn are_similar(one: &Pod, other: &Pod) -> bool {
    let form = |pod: &Pod| (pod.is_bare(), pod.api.has_token, pod::node(pod).is_some());
    form(one) == form(other)
        && one.service_name == other.service_name
        && one.claims.iter().map(|used| &used.volume).eq(other.claims.iter().map(|used| &used.volume))
        && one.template == other.template
}

/// Turns the spec of `former` into that of a similar pod.
fn rename(spec: &mut Value, former: &Pod, key: &Key, own: &Pod) {
    if let Some(node) = pod::node(own).filter(|node| pod::node(former) != Some(node)) {
        spec["nodeName"] = node.as_str().into();
    }
    if !own.is_bare() {
        spec["hostname"] = key.name.as_str().into();
    }
    for used in &own.claims {
        let volume = each(spec, "volumes").find(|volume| volume["name"] == used.volume.as_str());
        if let Some(source) = volume.and_then(|volume| volume.get_mut("persistentVolumeClaim")) {
            source["claimName"] = used.claim.name.as_str().into();
        }
    }
    if own.api.has_token {
        let [from, to] = [former, own].map(|pod| api_access::volume_name(pod.meta.uid));
        rename_token_volume(spec, from.as_str(), to.as_str());
    }
}

/// The volume and its mounts are the last of their lists. A container that has its own mount at that path got none.
fn rename_token_volume(spec: &mut Value, from: &str, to: &str) {
    if let Some(volume) = each(spec, "volumes").last() {
        volume["name"] = to.into();
    }
    for list in ["initContainers", "containers"] {
        for mount in each(spec, list).filter_map(|container| each(container, "volumeMounts").last()) {
            if mount["name"] == from && mount["mountPath"] == MOUNT_PATH {
                mount["name"] = to.into();
            }
        }
    }
}
