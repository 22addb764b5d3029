//! The rules for claims, volumes, storage classes and drivers.

use super::field::Field;
use super::selector;
use super::syntax::{DRIVER_NAME, QUALIFIED_ANY_CASE, SUBDOMAIN, check_positive};

const VOLUME_MODES: &[&str] = &["Block", "Filesystem"];
/// The fields of a volume's spec that are not its source.
const VOLUME_SETTINGS: [&str; 9] = [
    "accessModes",
    "capacity",
    "claimRef",
    "mountOptions",
    "nodeAffinity",
    "persistentVolumeReclaimPolicy",
    "storageClassName",
    "volumeAttributesClassName",
    "volumeMode",
];

/// Whether a field of a volume's spec is its source.
#[must_use]
pub fn is_source(field: &str) -> bool {
    !VOLUME_SETTINGS.contains(&field)
}

pub(crate) fn check_claim(spec: &Field<'_>) {
    check_shared(spec);
    selector::check(&spec.at("selector"));
    let resources = spec.at("resources");
    let size = resources.key("storage").with(&resources.value["requests"]["storage"]);
    size.require();
    check_positive(&size);
    for source in ["dataSource", "dataSourceRef"].map(|name| spec.at(name)).iter().filter(|source| source.is_set()) {
        source.at("name").require();
        source.at("kind").require();
    }
}

/// Checks the fields that claims and volumes share.
fn check_shared(spec: &Field<'_>) {
    let modes = spec.at("accessModes");
    modes.require();
    for mode in modes.elements() {
        modes.with(mode).one_of(&["ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod"]);
    }
    let is_single_pod = |mode| mode == "ReadWriteOncePod";
    if modes.elements().any(is_single_pod) && !modes.elements().all(is_single_pod) {
        modes.forbidden("\"ReadWriteOncePod\" cannot be combined with other modes");
    }
    spec.at("volumeMode").one_of(VOLUME_MODES);
    let class = spec.at("storageClassName");
    if !class.text().is_empty() {
        class.is(SUBDOMAIN);
    }
}

pub(crate) fn check_volume(spec: &Field<'_>) {
    check_shared(spec);
    let capacity = spec.at("capacity");
    capacity.require();
    if !capacity.has("storage") || capacity.entries().count() > 1 {
        capacity.unsupported(&["storage"]);
    }
    check_positive(&capacity.key("storage"));
    spec.at("persistentVolumeReclaimPolicy").one_of(&["Delete", "Recycle", "Retain"]);
    spec.exactly_one(spec.entries().map(|(name, _)| name).filter(|name| is_source(name)), "volume source");
    for (source, name) in
        [("hostPath", "path"), ("local", "path"), ("nfs", "server"), ("nfs", "path"), ("csi", "volumeHandle")]
    {
        if spec.has(source) {
            spec.at(source).at(name).require();
        }
    }
    if spec.has("csi") {
        spec.at("csi").at("driver").require_as(DRIVER_NAME);
    }
    let affinity = spec.at("nodeAffinity");
    if affinity.is_set() {
        affinity.at("required").require().into_iter().for_each(selector::check_nodes);
    } else if spec.has("local") {
        affinity.missing("a local volume needs a node affinity");
    }
}

pub(crate) fn check_class(class: &Field<'_>) {
    class.at("provisioner").require_as(QUALIFIED_ANY_CASE);
    class.at("reclaimPolicy").one_of(&["Delete", "Retain"]);
    class.at("volumeBindingMode").one_of(&["Immediate", "WaitForFirstConsumer"]);
    if class.at("parameters").has("") {
        class.at("parameters").with(&"".into()).invalid("a parameter needs a name");
    }
}

pub(crate) fn check_driver(spec: &Field<'_>) {
    spec.at("fsGroupPolicy").one_of(&["File", "None", "ReadWriteOnceWithFSType"]);
    spec.at("tokenRequests").unique_by("audience");
    let modes = spec.at("volumeLifecycleModes");
    modes.elements().for_each(|mode| modes.with(mode).one_of(&["Persistent", "Ephemeral"]));
}

pub(crate) fn check_node(spec: &Field<'_>) {
    let drivers = spec.at("drivers");
    drivers.unique_by("name");
    for driver in drivers.items() {
        driver.at("name").require_as(DRIVER_NAME);
        driver.at("nodeID").require();
    }
}
