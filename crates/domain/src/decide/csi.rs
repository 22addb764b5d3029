//! The rules for the commands that concern CSI drivers.

use super::{Decision, deletion, not_found};
use crate::command::{Command, Rejection};
use crate::config::Blob;
use crate::csi::{ATTACHMENT, NodeDriver};
use crate::draft::class_of;
use crate::driver::DriverInfo;
use crate::event::Event;
use crate::extra::Propagation;
use crate::facts::Facts;
use crate::id::{Key, NodeName};
use crate::object_kind::{ObjectKind, StoredKind};
use crate::spec::{ClaimSpec, ClaimTemplate};
use crate::state::State;
use serde_json::json;

const TEMPLATE_VOLUMES: &str = "spec.template.spec.volumes";

/// Refuses a command that would attach or detach a volume, or that asks a built-in driver to fill one.
pub(super) fn check(state: &State, command: &Command) -> Result<(), Rejection> {
    match command {
        Command::ApplyStored { kind: kind @ StoredKind::VolumeAttachment, object, body, .. } => {
            let known = state.stored.get(&(*kind, object.clone()));
            if known.is_some_and(|known| known.body.json() == body.json()) {
                return Ok(());
            }
            Err(follows_pods(object, "spec"))
        }
        Command::Delete { kind: ATTACHMENT, object, .. } => Err(follows_pods(object, "metadata.name")),
        // The collector would delete it with its owner.
        Command::SetOwners { kind: ATTACHMENT, object, owners } if !owners.is_empty() => {
            Err(follows_pods(object, "metadata.ownerReferences"))
        }
        Command::ApplyClaim { claim, spec, .. } => {
            check_data_source(state, ObjectKind::PersistentVolumeClaim, claim, "spec.dataSource", spec)
        }
        Command::ApplySet { set, spec, .. } => {
            check_templates(state, ObjectKind::StatefulSet, set, "spec.volumeClaimTemplates", &spec.claim_templates)?;
            check_templates(state, ObjectKind::StatefulSet, set, TEMPLATE_VOLUMES, &spec.template.ephemeral)
        }
        Command::ApplyWorkload { kind, workload, spec, .. } => {
            check_templates(state, kind.kind(), workload, TEMPLATE_VOLUMES, &spec.template.ephemeral)
        }
        Command::ApplyPod { pod, template } => {
            check_templates(state, ObjectKind::Pod, pod, "spec.volumes", &template.ephemeral)
        }
        _ => Ok(()),
    }
}

fn follows_pods(attachment: &Key, field: &'static str) -> Rejection {
    let rule = "only Holdfast creates and deletes attachments: one goes when its pods have left the node".to_owned();
    Rejection::Invalid { kind: ATTACHMENT.word(), name: attachment.name.to_string(), field, rule }
}

fn check_templates(
    state: &State,
    kind: ObjectKind,
    key: &Key,
    field: &'static str,
    templates: &[ClaimTemplate],
) -> Result<(), Rejection> {
    templates.iter().try_for_each(|template| check_data_source(state, kind, key, field, &template.spec))
}

/// Checks the claim of a new object. If its class does not exist yet, the claim waits for a class of a CSI driver.
fn check_data_source(
    state: &State,
    kind: ObjectKind,
    key: &Key,
    field: &'static str,
    spec: &ClaimSpec,
) -> Result<(), Rejection> {
    if !spec.has_data_source() || state.meta(kind, key).is_some() {
        return Ok(());
    }
    match class_of(state, spec.class.as_ref()) {
        Some((name, class)) if !DriverInfo::of(&class.spec.provisioner).is_csi => {
            let rule = format!("dataSource needs a CSI driver: a new volume of class {name} is always empty");
            Err(Rejection::Invalid { kind: kind.word(), name: key.name.to_string(), field, rule })
        }
        Some(_) | None => Ok(()),
    }
}

pub(super) fn confirm_growth(state: &State, key: &Key, size_bytes: u64) -> Decision {
    let claim = state.claims.get(key).ok_or_else(|| not_found("persistentvolumeclaim", &key.name))?;
    match claim.volume.as_ref().and_then(|name| state.volumes.get_key_value(name)) {
        Some((name, volume))
            if volume.is_csi() && volume.growth.is_some() && size_bytes >= volume.spec.capacity_bytes =>
        {
            Ok(vec![Event::VolumeGrown { volume: name.clone() }])
        }
        Some(_) | None => Ok(Vec::new()),
    }
}

/// The event that lists these drivers in the CSINode of a node. A node gets that object with its first driver.
pub(super) fn describe_node(state: &State, node: &NodeName, drivers: &[NodeDriver]) -> Option<Event> {
    let object = Key::cluster_wide(node.as_str());
    let known = state.stored.get(&(StoredKind::CSINode, object.clone()));
    if known.is_none() && drivers.is_empty() {
        return None;
    }
    let entry = |driver: &NodeDriver| {
        let keys: Vec<&str> = driver.topology.iter().map(|(key, _)| key.as_str()).collect();
        let mut entry = json!({"name": driver.name.as_str(), "nodeID": driver.node_id.as_str(), "topologyKeys": keys});
        if driver.volumes_max > 0 {
            entry["allocatable"] = json!({"count": driver.volumes_max});
        }
        entry
    };
    let body = Blob::of_json(&json!({"spec": {"drivers": drivers.iter().map(entry).collect::<Vec<_>>()}}));
    if known.is_some_and(|known| known.body == body) {
        return None;
    }
    let meta = known.map(|known| known.meta.clone()).unwrap_or_default();
    Some(Event::StoredApplied {
        kind: StoredKind::CSINode,
        object,
        labels: meta.labels,
        annotations: meta.annotations,
        body,
        status: Blob::default(),
        facts: Facts::default(),
    })
}

/// Deletes the CSINode of a node that is removed.
pub(super) fn forget_node(state: &State, node: &NodeName) -> Decision {
    let kind = ObjectKind::Stored(StoredKind::CSINode);
    let key = Key::cluster_wide(node.as_str());
    if state.meta(kind, &key).is_none() {
        return Ok(Vec::new());
    }
    deletion::delete(state, kind, &key, Propagation::Unsaid)
}
