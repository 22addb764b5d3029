//! The strict rules for the sources of persistent volumes.

use crate::validation::field::Field;
use crate::validation::syntax::{LABEL, SUBDOMAIN, Syntax};

/// The required fields of each source.
const REQUIRED: [(&str, &[&str]); 16] = [
    ("awsElasticBlockStore", &["volumeID"]),
    ("azureDisk", &["diskName", "diskURI"]),
    ("azureFile", &["secretName", "shareName"]),
    ("cephfs", &["monitors"]),
    ("cinder", &["volumeID"]),
    ("flexVolume", &["driver"]),
    ("gcePersistentDisk", &["pdName"]),
    ("glusterfs", &["endpoints", "path"]),
    ("iscsi", &["targetPortal", "iqn"]),
    ("photonPersistentDisk", &["pdID"]),
    ("portworxVolume", &["volumeID"]),
    ("quobyte", &["registry", "volume"]),
    ("rbd", &["monitors", "image"]),
    ("scaleIO", &["gateway", "system", "volumeName"]),
    ("storageos", &["volumeName"]),
    ("vsphereVolume", &["volumePath"]),
];
/// The form of a field of a source.
const FORMS: [(&str, &str, Syntax); 8] = [
    ("flocker", "datasetName", Syntax { accepts: |text| !text.contains('/'), rule: "must not contain '/'" }),
    ("glusterfs", "endpointsNamespace", LABEL),
    ("iscsi", "iqn", ISCSI_NAME),
    ("local", "path", DESCENDING_PATH),
    ("nfs", "path", Syntax { accepts: |text| text.starts_with('/'), rule: "must be an absolute path" }),
    ("quobyte", "registry", ADDRESSES),
    ("storageos", "volumeName", LABEL),
    ("storageos", "volumeNamespace", LABEL),
];
const DESCENDING_PATH: Syntax =
    Syntax { accepts: |text| text.split('/').all(|part| part != ".."), rule: "must not have the segment \"..\"" };
const ADDRESSES: Syntax = Syntax {
    accepts: |text| text.split(',').all(|address| address.contains(':')),
    rule: "must be HOST:PORT, or several joined by ','",
};
const ISCSI_NAME: Syntax = Syntax { accepts: is_iscsi_name, rule: "must be an iSCSI name of the type iqn, eui or naa" };

pub(super) fn check_host_path(source: &Field<'_>) {
    source.at("path").is(DESCENDING_PATH);
    source.at("type").one_of(&[
        "",
        "BlockDevice",
        "CharDevice",
        "Directory",
        "DirectoryOrCreate",
        "File",
        "FileOrCreate",
        "Socket",
    ]);
}

pub(super) fn check(spec: &Field<'_>, volume_name: &str) {
    for (name, required) in REQUIRED.into_iter().filter(|(name, _)| spec.has(name)) {
        let source = spec.renamed(name, if name == "gcePersistentDisk" { "persistentDisk" } else { name });
        for field in required {
            source.at(field).require();
        }
        source.at("partition").within(0..=255);
    }
    for (source, name, syntax) in FORMS {
        spec.at(source).at(name).is(syntax);
    }
    check_host_path(&spec.at("hostPath"));
    check_secrets(spec);
    check_iscsi(&spec.at("iscsi"), volume_name);
    if let Some(source) = spec.get("azureDisk") {
        check_azure_disk(&source);
    }
    if let Some(source) = spec.get("fc") {
        check_fibre_channel(&source);
    }
    if let Some(source) = spec.get("flocker") {
        match (source.has("datasetName"), source.has("datasetUUID")) {
            (false, false) => source.missing("needs a datasetName or a datasetUUID"),
            (true, true) => source.invalid("datasetName and datasetUUID exclude each other"),
            _ => {}
        }
    }
    if spec.at("quobyte").at("tenant").text().len() > 64 {
        spec.at("quobyte").at("tenant").missing("must have at most 64 bytes");
    }
    let options = spec.at("flexVolume").at("options");
    for (key, _) in options.entries() {
        let domain = format!(".{}", key.split('/').next().unwrap_or(key).to_ascii_lowercase());
        if domain.ends_with(".kubernetes.io") || domain.ends_with(".k8s.io") {
            options.key(key).with(&key.into()).invalid("the domains of Kubernetes are reserved");
        }
    }
}

fn check_secrets(spec: &Field<'_>) {
    for secret in ["cinder", "storageos"].into_iter().filter_map(|source| spec.at(source).get("secretRef")) {
        secret.at("name").require();
        secret.at("namespace").require();
    }
    if let Some(namespace) = spec.at("azureFile").get("secretNamespace") {
        namespace.require();
    }
    // Kubernetes does not check `nodeStageSecretRef`.
    let names =
        ["controllerExpandSecretRef", "controllerPublishSecretRef", "nodeExpandSecretRef", "nodePublishSecretRef"];
    for secret in names.into_iter().filter_map(|name| spec.at("csi").get(name)) {
        secret.at("name").require_as(SUBDOMAIN);
        secret.at("namespace").require_as(LABEL);
    }
}

fn check_iscsi(source: &Field<'_>, volume_name: &str) {
    source.at("lun").within(0..=255);
    source.renamed("initiatorName", "initiatorname").is(ISCSI_NAME);
    let portal = source.renamed("targetPortal", "targetportal");
    if source.has("initiatorName") && volume_name.len() + portal.text().len() > 63 {
        portal.invalid("with an initiatorName, it and the name of the volume must have at most 63 bytes");
    }
    if let Some(secret) = source.get("secretRef") {
        secret.at("name").require();
    } else if source.has("chapAuthDiscovery") || source.has("chapAuthSession") {
        source.at("secretRef").missing("CHAP needs a secret");
    }
}

fn is_iscsi_name(text: &str) -> bool {
    let is_identifier =
        |text: &str, bytes| text.len() == bytes && text.bytes().all(|byte| byte.is_ascii_alphanumeric());
    match (text.get(..3), text.get(4..)) {
        (Some("eui"), Some(rest)) => is_identifier(rest, 16),
        (Some("naa"), Some(rest)) => is_identifier(rest, 32),
        (Some("iqn"), Some(rest)) => rest.split_once(':').is_some_and(|(authority, name)| {
            let shape = authority.replace(|one: char| one.is_ascii_digit(), "0");
            shape.starts_with("0000-00.") && !name.is_empty() && !name.contains([',', ';', '*', '&', '$', '|', ' '])
        }),
        _ => false,
    }
}

fn check_azure_disk(source: &Field<'_>) {
    source.at("cachingMode").one_of(&["None", "ReadOnly", "ReadWrite"]);
    source.at("kind").one_of(&["Dedicated", "Managed", "Shared"]);
    let prefix = if source.value["kind"] == "Managed" { "/subscriptions/" } else { "https://" };
    if !source.at("diskURI").text().starts_with(prefix) {
        source.at("diskURI").unsupported(&[&format!("{prefix}...")]);
    }
}

fn check_fibre_channel(source: &Field<'_>) {
    let targets = source.at("targetWWNs");
    match (targets.is_set(), source.has("wwids")) {
        (false, false) => targets.missing("needs targetWWNs or wwids"),
        (true, true) => targets.invalid("cannot be combined with wwids"),
        _ => {}
    }
    if targets.is_set() && source.at("lun").require().is_some() {
        source.at("lun").within(0..=255);
    }
}
