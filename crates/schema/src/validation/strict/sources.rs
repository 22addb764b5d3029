//! The strict rules for the sources of persistent volumes, and for the same sources in a pod.

use crate::validation::field::Field;
use crate::validation::syntax::{DRIVER_NAME, LABEL, RELATIVE_PATH, SUBDOMAIN, Syntax};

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
pub(super) const DESCENDING_PATH: Syntax =
    Syntax { accepts: |text| text.split('/').all(|part| part != ".."), rule: "must not have the segment \"..\"" };
const ADDRESSES: Syntax = Syntax {
    accepts: |text| text.split(',').all(has_host_and_port),
    rule: "must be HOST:PORT, or several joined by ','",
};
const ISCSI_NAME: Syntax = Syntax { accepts: is_iscsi_name, rule: "must be an iSCSI name of the type iqn, eui or naa" };

fn check_host_path(source: &Field<'_>) {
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

pub(super) fn check_persistent(spec: &Field<'_>, volume_name: &str) {
    check_shared(spec);
    check_secrets(spec);
    let iscsi = spec.at("iscsi");
    check_portal_length(&iscsi, volume_name, &iscsi.renamed("targetPortal", "targetportal"));
    if let Some(secret) = iscsi.get("secretRef") {
        secret.at("name").require();
    }
}

pub(super) fn check_in_pod(volume: &Field<'_>) {
    check_shared(volume);
    let name = volume.at("name");
    check_portal_length(&volume.at("iscsi"), name.text(), &name);
    for (source, field) in [("nfs", "server"), ("nfs", "path"), ("gitRepo", "repository")] {
        if let Some(source) = volume.get(source) {
            source.at(field).require();
        }
    }
    volume.at("gitRepo").at("directory").is(RELATIVE_PATH);
    for secret in ["cinder", "storageos"].into_iter().filter_map(|source| volume.at(source).get("secretRef")) {
        secret.at("name").require();
    }
    if let Some(source) = volume.get("csi") {
        source.at("driver").require_as(DRIVER_NAME);
        if let Some(secret) = source.get("nodePublishSecretRef") {
            secret.at("name").require();
            // Kubernetes' paths leave out the reference here.
            source.with(secret.value).at("name").is(SUBDOMAIN);
        }
    }
}

fn check_shared(spec: &Field<'_>) {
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
    check_iscsi(&spec.at("iscsi"));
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

fn has_host_and_port(address: &str) -> bool {
    let Some((host, port)) = address.rsplit_once(':') else { return false };
    let is_host = match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(inner) => !inner.contains(['[', ']']),
        None => !host.contains(['[', ']', ':']),
    };
    is_host && !port.contains(['[', ']'])
}

fn check_portal_length(source: &Field<'_>, volume_name: &str, blamed: &Field<'_>) {
    if source.has("initiatorName") && volume_name.len() + source.at("targetPortal").text().len() > 63 {
        blamed.invalid("with an initiatorName, targetPortal and the name of the volume must have at most 63 bytes");
    }
}

fn check_iscsi(source: &Field<'_>) {
    source.at("lun").within(0..=255);
    source.renamed("initiatorName", "initiatorname").is(ISCSI_NAME);
    if !source.has("secretRef") && (source.has("chapAuthDiscovery") || source.has("chapAuthSession")) {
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
            let domain = shape.strip_prefix("0000-00.").unwrap_or_default();
            text.starts_with("iqn.")
                && !domain.is_empty()
                && domain.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-.".contains(&byte))
                && !name.is_empty()
                && !name.bytes().any(|byte| byte.is_ascii_whitespace() || b",;*&$|".contains(&byte))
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
