//! Lets the output of `get` be applied where its objects do not exist, such as a past state in a new cluster. An export has the
//! decisions of its cluster in it: the pods of workloads, and the volumes, nodes, addresses and selectors that were chosen.

use std::collections::BTreeSet;

use api::HIDDEN;
use api::convert::LAST_APPLIED;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use client::{Client, Object, Resource, objects};
use console::error::CliError;
use serde_json::Value;

use crate::any_object;
use crate::manifests::{Body, nothing_changed};
use crate::merge::like;
use crate::served::Entry;

/// These make their dependents anew.
const WORKLOADS: [&str; 6] = ["CronJob", "DaemonSet", "Deployment", "Job", "ReplicaSet", "StatefulSet"];
const JOB_LABELS: [&str; 2] = ["batch.kubernetes.io/controller-uid", "controller-uid"];
const BINDING_ANNOTATIONS: [&str; 3] =
    ["pv.kubernetes.io/bind-completed", "pv.kubernetes.io/bound-by-controller", "volume.kubernetes.io/selected-node"];

/// Changes or leaves out the exported objects that this cluster does not have, and adds `warnings` about that.
pub(crate) async fn adapt<'a>(
    client: &Client,
    entries: Vec<Entry<'a>>,
    warnings: &mut Vec<String>,
) -> Result<Vec<Entry<'a>>, CliError> {
    refuse_hidden_values(&entries)?;
    let is_workload = |entry: &&Entry<'_>| WORKLOADS.contains(&entry.kind.name());
    let workloads: BTreeSet<_> =
        entries.iter().filter(is_workload).filter_map(exported_uid).map(str::to_owned).collect();
    let is_volume = |entry: &&Entry<'_>| entry.kind.as_typed() == Some(Resource::Volume);
    let volumes: BTreeSet<_> = entries.iter().filter(is_volume).map(|entry| entry.object.name().to_owned()).collect();
    let (mut claims, mut others, mut dependents) = (Vec::new(), Vec::new(), 0);
    for mut entry in entries {
        let Some(uid) = exported_uid(&entry) else {
            others.push(entry);
            continue;
        };
        let live = any_object::find(client, &entry.kind, entry.object.namespace(), entry.object.name()).await?;
        let mut owners = entry.object.metadata().into_iter().flat_map(|metadata| &metadata.owner_references);
        if live.as_ref().is_some_and(|live| live.uid() == uid) {
            others.push(entry);
        } else if owners.any(|owner| owner.controller && workloads.contains(&owner.uid)) && !is_claim(&entry) {
            dependents += 1;
        } else {
            let mut json = serde_json::to_value(&entry.object)?;
            let lost_volume = forget_decisions(client, &mut json, &volumes).await?;
            if let Some(volume) = lost_volume.as_ref().filter(|_| live.is_none()) {
                let claim = entry.object.name();
                warnings.push(format!(
                    "claim {claim} gets an empty volume: its exported one, {volume}, is not in this cluster"
                ));
            }
            entry.object = like(&entry.object, json)?;
            // Otherwise a set would make other claims of these names first.
            if is_claim(&entry) { &mut claims } else { &mut others }.push(entry);
        }
    }
    if 0 < dependents {
        warnings
            .push(format!("exported objects that are left out, because their workloads make them anew: {dependents}"));
    }
    let after_namespaces = others.iter().take_while(|entry| entry.kind.is_namespace()).count();
    others.splice(after_namespaces..after_namespaces, claims);
    Ok(others)
}

/// Only an export has a uid.
fn exported_uid<'a>(entry: &Entry<'a>) -> Option<&'a str> {
    let uid = match &entry.manifest.body {
        Body::Typed(document) => &document.object.metadata()?.uid,
        Body::Untyped(document) => document.json["metadata"]["uid"].as_str()?,
    };
    Some(uid).filter(|uid| !uid.is_empty())
}

fn is_claim(entry: &Entry<'_>) -> bool {
    entry.kind.as_typed() == Some(Resource::Claim)
}

/// A Secret of the past would overwrite the real values.
fn refuse_hidden_values(entries: &[Entry<'_>]) -> Result<(), CliError> {
    let hidden = BASE64_STANDARD.encode(HIDDEN);
    let mistake = |entry: &Entry<'_>| {
        let Some(Object::Secret(secret)) = entry.object.as_typed() else { return None };
        let (key, _) = secret.data.iter().find(|(_, value)| **value == hidden)?;
        let rule = format!("the value of {key:?} is hidden, as in every Secret of the past: give the real one");
        Some(entry.manifest.located("data", &rule))
    };
    let mistakes: Vec<_> = entries.iter().filter_map(mistake).collect();
    if mistakes.is_empty() { Ok(()) } else { Err(nothing_changed(mistakes)) }
}

/// Removes the fields that cannot hold in this cluster. `volumes` are those of the manifests. Returns the volume that a claim has lost.
async fn forget_decisions(
    client: &Client,
    json: &mut Value,
    volumes: &BTreeSet<String>,
) -> Result<Option<String>, CliError> {
    let text = |pointer: &str| json.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned();
    let kind = format!("{} {}", text("/apiVersion"), text("/kind"));
    let (volume, node, address) = (text("/spec/volumeName"), text("/spec/nodeName"), text("/spec/clusterIP"));
    let lacks = async |resource, name: &str| {
        Ok::<_, CliError>(!name.is_empty() && objects::find(client, resource, "", name).await?.is_none())
    };
    match kind.as_str() {
        "v1 PersistentVolumeClaim" if !volumes.contains(&volume) && lacks(Resource::Volume, &volume).await? => {
            remove(json, "/spec", &["volumeName"]);
            remove(json, "/metadata/annotations", &BINDING_ANNOTATIONS);
            return Ok(Some(volume));
        }
        "v1 Pod" if lacks(Resource::Node, &node).await? => remove(json, "/spec", &["nodeName"]),
        "v1 Service" if address != "None" && !was_written(json, &address) => {
            remove(json, "/spec", &["clusterIP", "clusterIPs"]);
        }
        "batch/v1 Job" if json["spec"]["manualSelector"] != true => {
            remove(json, "/spec", &["selector"]);
            remove(json, "/spec/template/metadata/labels", &JOB_LABELS);
            remove(json, "/metadata/labels", &JOB_LABELS);
        }
        _ => {}
    }
    Ok(None)
}

/// Whether the last manifest of a service had this address.
fn was_written(service: &Value, address: &str) -> bool {
    service["metadata"]["annotations"][LAST_APPLIED].as_str().is_some_and(|last| last.contains(&format!("{address:?}")))
}

fn remove(json: &mut Value, pointer: &str, fields: &[&str]) {
    if let Some(Value::Object(map)) = json.pointer_mut(pointer) {
        map.retain(|field, _| !fields.contains(&field.as_str()));
    }
}
