//! The strict rules for claims, volumes, storage classes and drivers.

use super::volume::TOKEN_SECONDS;
use super::{placement, sources};
use crate::validation::field::Field;
use crate::validation::syntax::{LABEL, QUALIFIED, SUBDOMAIN};
use crate::validation::update::IMMUTABLE;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

const ATTRIBUTES_CLASS: &str = "volumeAttributesClassName";
const CLASS_ANNOTATION: &str = "volume.beta.kubernetes.io/storage-class";
const OPTIONS_ANNOTATION: &str = "volume.beta.kubernetes.io/mount-options";
/// The sources that can have the [`OPTIONS_ANNOTATION`].
const MOUNTED_SOURCES: [&str; 13] = [
    "awsElasticBlockStore",
    "azureDisk",
    "azureFile",
    "cephfs",
    "cinder",
    "gcePersistentDisk",
    "glusterfs",
    "iscsi",
    "nfs",
    "photonPersistentDisk",
    "quobyte",
    "rbd",
    "vsphereVolume",
];
const PARAMETERS_MAX: usize = 512;
const PARAMETER_BYTES_MAX: usize = 256 << 10;

pub(crate) fn check_claim(spec: &Field<'_>) {
    if spec.value[ATTRIBUTES_CLASS] != "" {
        spec.at(ATTRIBUTES_CLASS).is(SUBDOMAIN);
    }
}

pub(super) fn check_data_sources(spec: &Field<'_>) {
    let [source, reference] = ["dataSource", "dataSourceRef"].map(|name| spec.at(name));
    for one in [&source, &reference].into_iter().filter(|one| one.is_set()) {
        if !one.at("apiGroup").text().is_empty() {
            one.at("apiGroup").is(SUBDOMAIN);
        } else if one.value["kind"] != "PersistentVolumeClaim" {
            one.invalid("without an apiGroup, the kind must be PersistentVolumeClaim");
        }
    }
    let namespace = reference.at("namespace");
    let is_foreign = !namespace.text().is_empty();
    if is_foreign {
        namespace.is(LABEL);
    }
    let differs = ["apiGroup", "kind", "name"].iter().any(|name| source.value[name] != reference.value[name]);
    if source.is_set() && reference.is_set() && (is_foreign || differs) {
        spec.with(source.value).invalid("dataSource and dataSourceRef must be equal");
    }
}

pub(crate) fn check_claim_update(claim: &Field<'_>, former: &Value) {
    let is_changed = |name: &str| claim.value["spec"][name] != former["spec"][name];
    if former["status"]["phase"] == "Lost" && (is_changed("resources") || is_changed(ATTRIBUTES_CLASS)) {
        claim.at("spec").forbidden("only a bound claim can change its size or its class of attributes");
    }
    let annotation = claim.at("metadata").at("annotations").at(CLASS_ANNOTATION);
    let former_class = &former["metadata"]["annotations"][CLASS_ANNOTATION];
    let class = &claim.value["spec"]["storageClassName"];
    // The class may move from the annotation into the spec.
    let is_moved = former_class.is_string() && class.is_string() && former["spec"]["storageClassName"].is_null();
    if is_moved && class != former_class {
        claim.at("spec").forbidden("storageClassName must be the class in the annotation");
    }
    if annotation.text() != former_class.as_str().unwrap_or_default() && (!is_moved || annotation.is_set()) {
        annotation.invalid(IMMUTABLE);
    }
}

pub(crate) fn check_volume(volume: &Field<'_>) {
    let spec = volume.at("spec");
    if !MOUNTED_SOURCES.iter().any(|source| spec.has(source)) {
        volume.at("metadata").at("annotations").at(OPTIONS_ANNOTATION).forbid("this source takes no such options");
    }
    sources::check_persistent(&spec, volume.at("metadata").at("name").text());
    placement::check_nodes(&spec.at("nodeAffinity").at("required"));
    let path = spec.at("hostPath").at("path").text();
    let policy = spec.at("persistentVolumeReclaimPolicy");
    if policy.text() == "Recycle" && path.starts_with('/') && path.split('/').all(|part| matches!(part, "" | ".")) {
        policy.forbidden("the root directory of a host cannot be recycled");
    }
    if let Some(class) = spec.get(ATTRIBUTES_CLASS) {
        class.require_as(SUBDOMAIN);
        if !spec.has("csi") {
            spec.at("csi").missing("only a CSI volume can have a class of attributes");
        }
    }
}

pub(crate) fn check_volume_update(volume: &Field<'_>, former: &Value) {
    let class = volume.at("spec").at(ATTRIBUTES_CLASS);
    if !class.is_set() && !former["spec"][ATTRIBUTES_CLASS].is_null() {
        class.forbidden("cannot be removed");
    }
}

pub(crate) fn check_class(class: &Field<'_>) {
    let parameters = class.at("parameters");
    let bytes: usize = parameters.entries().map(|(key, value)| key.len() + value.as_str().map_or(0, str::len)).sum();
    if parameters.entries().count() > PARAMETERS_MAX || bytes > PARAMETER_BYTES_MAX {
        parameters.too_long(&format!("must have at most {PARAMETERS_MAX} entries and {PARAMETER_BYTES_MAX} bytes"));
    }
    // Kubernetes reports even the first empty term as a duplicate.
    let mut terms = BTreeSet::from([BTreeMap::new()]);
    for expressions in class.at("allowedTopologies").items().map(|term| term.at("matchLabelExpressions")) {
        expressions.unique_by("key");
        let mut term = BTreeMap::new();
        for expression in expressions.items() {
            expression.at("key").is_even_if_absent(QUALIFIED);
            let values = expression.at("values");
            values.require();
            values.unique();
            term.insert(expression.at("key").text(), values.elements().map(Value::as_str).collect::<BTreeSet<_>>());
        }
        if !terms.insert(term) {
            expressions.duplicate();
        }
    }
}

pub(crate) fn check_driver(driver: &Field<'_>) {
    let spec = driver.at("spec");
    let requests = spec.at("tokenRequests");
    for request in requests.items() {
        request.at("expirationSeconds").within(TOKEN_SECONDS);
    }
    for audience in requests.items().map(|request| request.at("audience")).filter(|one| one.text().is_empty()).skip(1) {
        audience.duplicate();
    }
}
