//! The requests to the sidecars of CSI drivers: the annotations that ask for a volume, and the attachments.
//!
//! A stored attachment follows the right of its node to use the volume, which only a report of that node or an exit takes away. So
//! nothing is detached by time.

use super::{pod, stateful_set};
use crate::affinity::NodeTerm;
use crate::csi::{ATTACHMENT, CsiAttachment, PROVISIONER, PROVISIONER_BETA, SELECTED_NODE};
use crate::decide::deletion;
use crate::draft::Draft;
use crate::driver;
use crate::event::Event;
use crate::extra::Propagation;
use crate::id::{Key, NodeName, VolumeName};
use crate::object::{Claim, Node, Pod};
use crate::state::State;
use std::collections::BTreeSet;

/// The annotations for the provisioner, if a claim lacks them. With `WaitForFirstConsumer`, they follow the placement of a pod.
pub(super) fn request_volume(state: &State, key: &Key, claim: &Claim) -> Option<Event> {
    let class = state.provisioning_class(claim)?;
    let mut annotations = claim.meta.annotations.clone();
    if class.spec.waits_for_consumer {
        let node = state.node_of_user(key).cloned().or_else(|| claim.selected_node())?;
        annotations.insert(SELECTED_NODE.into(), node.shared().into());
    }
    for name in [PROVISIONER, PROVISIONER_BETA] {
        annotations.insert(name.into(), class.spec.provisioner.clone());
    }
    (annotations != claim.meta.annotations).then(|| Event::ClaimUpdated {
        claim: key.clone(),
        labels: claim.meta.labels.clone(),
        annotations,
        spec: claim.spec.clone(),
    })
}

/// Whether the volume of a claim is being made for a certain node. Further pods are placed once its topology is known.
pub(crate) fn is_being_provisioned(state: &State, key: &Key, claim: &Claim) -> bool {
    let is_selected = || {
        let driver = &state.provisioning_class(claim)?.spec.provisioner;
        state.nodes.get(&claim.selected_node()?)?.csi_driver(driver)
    };
    claim.volume.is_none() && (state.node_of_user(key).is_some() || is_selected().is_some())
}

/// Gives the new volume of a claim to the pod that was placed before. If its node cannot use the volume, the pod is deleted, so that its
/// successor is placed anew. It has not started yet.
pub(super) fn follow_binding(state: &State, claim: &Key) -> Option<Event> {
    let (name, volume) = state.volumes.get_key_value(state.claims.get(claim)?.volume.as_ref()?)?;
    let (key, user) = state.users(claim).find(|(_, user)| user.binding.is_some())?;
    let node = &user.binding.as_ref()?.node;
    let record = state.nodes.get(node)?;
    // A CSI driver may only be restarting.
    let has_driver = volume.is_csi() || driver::refusal(record, &volume.spec.driver).is_none();
    if has_driver && NodeTerm::allow(&volume.spec.node_affinity, node, &record.meta.labels) {
        return Some(pod::attachment(state, name, volume, node));
    }
    user.deletion.is_none().then(|| stateful_set::deletion(key, user))
}

/// Deletes the attachments of the nodes that have left a volume, and creates those of the nodes that are to have it.
pub(super) fn reconcile_attachments(draft: &mut Draft, name: &VolumeName) {
    let state = draft.state();
    let Some(volume) = state.volumes.get(name).filter(|volume| volume.is_csi()).cloned() else { return };
    // During a roll call, a pod that the state does not have may use the volume.
    if state.open_roll_call().is_some() {
        return;
    }
    let left: Vec<_> =
        state.csi_attachments(&volume).filter(|one| !one.is_deleting && one.is_leaving(&volume)).collect();
    for attachment in left {
        let events = deletion::delete(draft.state(), ATTACHMENT, &attachment.key, Propagation::Unsaid);
        draft.record_all(events.expect("invariant: the attachment exists"));
    }
    if !draft.state().driver_settings(&volume.spec.driver).needs_attachment {
        return;
    }
    let present: Vec<_> = draft.state().csi_attachments(&volume).collect();
    for node in volume.attachments.keys() {
        if !present.iter().any(|one| one.node == *node || one.blocks(&volume, node)) {
            draft.record(CsiAttachment::creation(draft.state(), name, &volume, node));
        }
    }
}

/// Refuses a node on which a pod would exceed a driver's limit of volumes.
pub(super) fn limit_refusal(state: &State, pod: &Pod, name: &NodeName, node: &Node) -> Option<String> {
    let driver_of = |claim: &Key| {
        let claim = state.claims.get(claim)?;
        match &claim.volume {
            Some(volume) => Some(&state.volumes.get(volume)?.spec.driver),
            None => Some(&state.provisioning_class(claim)?.spec.provisioner),
        }
    };
    for driver in node.csi_drivers.iter().filter(|driver| driver.volumes_max > 0) {
        let is_of_driver = |claim: &&Key| driver_of(claim) == Some(&driver.name);
        let others = state.pods_on(name).flat_map(|(_, other)| &other.claims);
        let mut claims: BTreeSet<&Key> = others.map(|used| &used.claim).filter(is_of_driver).collect();
        let present = claims.len();
        claims.extend(pod.claims.iter().map(|used| &used.claim).filter(is_of_driver));
        if claims.len() > present.max(driver.volumes_max as usize) {
            return Some(format!("node cannot have more volumes of driver {}", driver.name));
        }
    }
    None
}
