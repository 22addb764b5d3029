//! The defaults of claims, volumes, storage classes and drivers.

use super::edit::{Edit, EditOption};
use serde_json::Value;

pub(super) fn of_claim_template(spec: &mut Value) {
    spec.or("volumeMode", "Filesystem");
    spec.ensure("resources");
}

pub(crate) fn of_claim(spec: &mut Value) {
    of_claim_template(spec);
    if spec.has("dataSource") {
        spec.or("dataSourceRef", spec["dataSource"].clone());
    } else if spec.has("dataSourceRef") && !spec["dataSourceRef"].has("namespace") {
        spec.set("dataSource", spec["dataSourceRef"].clone());
    }
}

pub(crate) fn of_volume(spec: &mut Value) {
    spec.or("persistentVolumeReclaimPolicy", "Retain");
    spec.or("volumeMode", "Filesystem");
    of_source(spec);
}

/// Of the sources that a pod's volume and a persistent volume share.
pub(super) fn of_source(volume: &mut Value) {
    volume.get_mut("hostPath").then(|source| source.or("type", ""));
    volume.get_mut("iscsi").then(|source| source.or("iscsiInterface", "default"));
    if let Some(source) = volume.get_mut("rbd") {
        source.or("pool", "rbd");
        source.or("user", "admin");
        source.or("keyring", "/etc/ceph/keyring");
    }
}

pub(crate) fn of_class(class: &mut Value) {
    class.or("reclaimPolicy", "Delete");
    class.or("volumeBindingMode", "Immediate");
}

pub(crate) fn of_driver(spec: &mut Value) {
    spec.or("attachRequired", true);
    spec.or("fsGroupPolicy", "ReadWriteOnceWithFSType");
    spec.or("volumeLifecycleModes", ["Persistent"]);
    for flag in ["podInfoOnMount", "storageCapacity", "requiresRepublish", "seLinuxMount"] {
        spec.or(flag, false);
    }
}
