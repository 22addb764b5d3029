//! The work that a CSI driver and its sidecars have yet to do.

use super::{Exit, Explanation, Reason};
use crate::csi::{ATTACHMENT, DISK_IN_USE, PROVISIONER, STILL_MOUNTING};
use crate::draft::display_name;
use crate::id::{ClassName, Key, NodeName, VolumeName};
use crate::object::{Claim, Class, Pod, VolumePhase};
use crate::plan::claim::has_driver;
use crate::spec::Reclaim;
use crate::state::State;
use std::collections::BTreeSet;

/// Why a claim of a class with a CSI driver has no volume.
pub(super) fn not_provisioned(state: &State, claim: &Claim, name: &ClassName, class: &Class) -> (Reason, String) {
    let driver = &class.spec.provisioner;
    if !has_driver(state, driver) {
        let why = format!(
            "class {name} needs volume driver {driver}, which no node has: install that CSI driver, on nodes with --allow-privileged"
        );
        (Reason::DriverNotFound, why)
    } else if class.spec.waits_for_consumer && !claim.meta.annotations.contains_key(&PROVISIONER.into()) {
        (Reason::WaitsForConsumer, format!("class {name} waits for a pod that uses it"))
    } else {
        let why = format!(
            "the provisioner of driver {driver} has not created its volume yet; the Events of the claim have its errors"
        );
        (Reason::WaitsForProvisioner, why)
    }
}

/// Completes the explanation of a stopping pod that waits for an unmount. The mildest way out comes first.
pub(super) fn explain_unmount(
    state: &State,
    key: &Key,
    pod: &Pod,
    node: &NodeName,
    mut why: Explanation,
) -> Explanation {
    let mut drivers = BTreeSet::new();
    for (name, volume) in state.volumes_of(pod).filter(|(_, volume)| volume.is_csi()) {
        why.evidence.push(awaited_unmount(name, node));
        drivers.insert(&volume.spec.driver);
    }
    let is_in_use = pod.status.message.as_str().contains(DISK_IN_USE);
    let is_mounting = pod.status.message.as_str().contains(STILL_MOUNTING);
    if is_in_use {
        why.exits.push(Exit::FreeDisk(node.clone()));
    } else if is_mounting {
        why.exits.extend(drivers.into_iter().map(|driver| Exit::RestartDriver(driver.clone(), node.clone())));
    } else {
        why.exits.extend(drivers.into_iter().map(|driver| Exit::RepairDriver(driver.clone(), node.clone())));
    }
    let is_forced = pod.deletion.as_ref().is_some_and(|deletion| deletion.is_forced);
    if is_forced {
        why.evidence.push(format!("its forced deletion becomes an exit only if node {node} becomes unreachable"));
    }
    why.exits.push(if is_forced || is_in_use || is_mounting {
        Exit::RestartNode(node.clone())
    } else {
        Exit::ForceUnmount(key.clone())
    });
    why
}

/// The volumes that a pod without processes still keeps on its node.
pub(super) fn awaited_unmounts(state: &State, pod: &Pod) -> Vec<String> {
    let Some(binding) = &pod.binding else { return Vec::new() };
    let volumes = state.volumes_of(pod).filter(|(_, volume)| volume.is_csi());
    volumes.map(|(name, _)| awaited_unmount(name, &binding.node)).collect()
}

fn awaited_unmount(volume: &VolumeName, node: &NodeName) -> String {
    format!("volume {volume} stays on node {node} until that node reports the unmount")
}

/// Explains a deleted claim that no pod uses, if the state of its volume keeps it.
pub(super) fn explain_detach(state: &State, key: &Key, claim: &Claim) -> Option<Explanation> {
    let volume = state.volumes.get(claim.volume.as_ref()?).filter(|volume| volume.is_csi())?;
    let own = format!("claim {} cannot be deleted yet", display_name(key));
    let since_ms = claim.deleting_at_ms;
    if state.open_roll_call().is_some() {
        let sentence = format!("{own}: until the roll call ends, an unknown pod may use its volume");
        return Some(Explanation { reason: Reason::RollCall, sentence, since_ms, ..Explanation::default() });
    }
    let attachment = state.csi_attachments(volume).next()?;
    Some(Explanation {
        reason: Reason::WaitsForDetach,
        sentence: format!("{own}: {}", attachment.awaited_work(volume)),
        blocking: Some((ATTACHMENT, attachment.key)),
        since_ms,
        ..Explanation::default()
    })
}

/// Explains an attachment that waits for its attacher.
pub(super) fn explain_attachment(state: &State, key: &Key) -> Option<Explanation> {
    let attachment = state.csi_attachment(key).filter(|one| one.is_deleting || !one.is_attached)?;
    let sentence = attachment.awaited_work(state.volumes.get(&attachment.volume)?);
    let reason = if attachment.is_deleting { Reason::WaitsForDetach } else { Reason::NotReady };
    Some(Explanation { reason, sentence, ..Explanation::default() })
}

/// Explains a released volume whose provisioner is to delete it.
pub(super) fn explain_released(state: &State, key: &Key) -> Option<Explanation> {
    let volume = state.volumes.get(&VolumeName::from(key.name.shared()))?;
    (volume.is_csi() && volume.phase == VolumePhase::Released && volume.spec.reclaim == Reclaim::Delete).then(|| {
        let sentence = format!(
            "persistentvolume {} is Released, and stays until the provisioner of driver {} has deleted its storage",
            key.name, volume.spec.driver
        );
        Explanation { reason: Reason::Finalizing, sentence, ..Explanation::default() }
    })
}

/// The words for a claim that asks for more than its volume has.
pub(super) fn awaited_growth(state: &State, claim: &Claim) -> Option<String> {
    let volume = state.volumes.get(claim.volume.as_ref()?).filter(|volume| volume.is_csi())?;
    let driver = &volume.spec.driver;
    if claim.spec.request_bytes > volume.spec.capacity_bytes {
        return Some(format!("the resizer of driver {driver} has not enlarged the volume yet"));
    }
    volume.growth.as_ref().map(|_| match volume.attachments.keys().next() {
        Some(node) => {
            format!("driver {driver} has not enlarged the file system yet; the log of node {node} has its errors")
        }
        None => "the file system grows when a pod uses the claim".to_owned(),
    })
}
