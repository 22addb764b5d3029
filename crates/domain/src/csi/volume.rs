//! The part of an assignment that concerns CSI drivers: the arguments of the node's calls, and the reason why it may not make them yet.

use super::settings::GroupPolicy;
use crate::config::{Blob, ConfigKind};
use crate::draft::display_name;
use crate::driver::{REASON_NOT_ATTACHED, REASON_NOT_MOUNTED, REASON_VOLUME_PENDING};
use crate::id::{Key, Name, NodeName, VolumeName};
use crate::kept::NodeCall;
use crate::object::{Pod, Volume};
use crate::spec::{AccessModes, Labels};
use crate::state::State;
use std::collections::BTreeMap;

/// The largest secret of a volume, in bytes. The assignment of each pod has a copy.
const SECRET_BYTES_MAX: usize = 64 << 10;

/// The arguments with which a node stages, publishes and enlarges a volume for a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CsiVolume {
    /// The access modes in which the node may have the volume.
    pub access: AccessModes,
    /// The type of its file system, or empty.
    pub fs_type: Name,
    /// Its `mountOptions`.
    pub mount_options: Vec<Name>,
    /// Its `volumeAttributes`.
    pub attributes: Labels,
    /// The `attachmentMetadata` of its attachment.
    pub publish_context: Labels,
    /// The data of its `nodeStageSecretRef`.
    pub stage_secrets: BTreeMap<Name, Blob>,
    /// The data of its `nodePublishSecretRef`.
    pub publish_secrets: BTreeMap<Name, Blob>,
    /// The data of its `nodeExpandSecretRef`.
    pub expand_secrets: BTreeMap<Name, Blob>,
    /// Whether the pod only reads it.
    pub is_read_only: bool,
    /// Whether the driver receives the name and the account of the pod.
    pub needs_pod_info: bool,
    /// Whether its files are given to the `fsGroup` of the pod.
    pub takes_fs_group: bool,
}

impl CsiVolume {
    pub(crate) fn of(state: &State, pod: &Pod, claim: &Key, volume: &Volume, node: &NodeName) -> Self {
        let spec = &volume.spec;
        let settings = state.driver_settings(&spec.driver);
        let fs_type = spec.fs_type();
        let attachment = state.csi_attachments(volume).find(|one| one.node == *node && !one.is_deleting);
        // A pod does not begin while a secret is unusable, and a driver refuses a growth that lacks one.
        let secrets = |call| secret(state, volume, call).unwrap_or_default();
        Self {
            access: access_of_node(state, claim, volume, node),
            mount_options: spec.mount_options(),
            attributes: spec.attributes(),
            publish_context: attachment.map(|one| one.context).unwrap_or_default(),
            stage_secrets: secrets(NodeCall::Stage),
            publish_secrets: secrets(NodeCall::Publish),
            expand_secrets: secrets(NodeCall::Expand),
            is_read_only: !state.may_write(pod, claim),
            needs_pod_info: settings.needs_pod_info,
            takes_fs_group: match settings.group_policy {
                GroupPolicy::None => false,
                GroupPolicy::File => true,
                GroupPolicy::ReadWriteOnceWithFsType => {
                    !fs_type.as_str().is_empty() && (spec.access.read_write_once || spec.access.read_write_once_pod)
                }
            },
            fs_type,
        }
    }
}

/// A node without a writer gets only `ReadOnlyMany`, if the volume has that mode: other nodes may have the volume, too.
fn access_of_node(state: &State, claim: &Key, volume: &Volume, node: &NodeName) -> AccessModes {
    let is_here = |pod: &Pod| pod.binding.as_ref().is_some_and(|binding| binding.node == *node);
    let has_writer = || state.users(claim).any(|(_, pod)| is_here(pod) && state.may_write(pod, claim));
    if state.is_mounted_read_only(claim) || volume.has_two_stage_modes() && !has_writer() {
        return AccessModes { read_only_many: true, ..AccessModes::default() };
    }
    volume.spec.access
}

/// Why a node may not mount the volumes of a pod yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeWait {
    /// The reason for the status of the pod.
    pub reason: Name,
    /// A sentence for people.
    pub message: String,
}

impl VolumeWait {
    fn new(reason: &str, message: String) -> Self {
        Self { reason: reason.into(), message }
    }

    /// The wait for a volume that the node has not received yet.
    #[must_use]
    pub fn unattached(volume: &str) -> Self {
        Self::new(REASON_VOLUME_PENDING, format!("volume {volume} is not attached to this node yet"))
    }

    pub(crate) fn of(state: &State, pod: &Pod, node: &NodeName) -> Option<Self> {
        let waits = pod.claims.iter().filter_map(|used| Self::of_claim(state, &used.claim, node));
        // An error comes before a volume that is only slow.
        waits.min_by_key(|wait| wait.reason.as_str() == REASON_VOLUME_PENDING)
    }

    fn of_claim(state: &State, key: &Key, node: &NodeName) -> Option<Self> {
        let Some(name) = &state.claims.get(key)?.volume else {
            let message = format!("claim {} has no volume from its provisioner yet", display_name(key));
            return Some(Self::new(REASON_VOLUME_PENDING, message));
        };
        let volume = state.volumes.get(name).filter(|volume| volume.is_csi())?;
        Self::of_attachment(state, name, volume, node).or_else(|| {
            let error =
                [NodeCall::Stage, NodeCall::Publish].into_iter().find_map(|call| secret(state, volume, call).err())?;
            Some(Self::new(REASON_NOT_MOUNTED, format!("volume {name} {error}")))
        })
    }

    fn of_attachment(state: &State, name: &VolumeName, volume: &Volume, node: &NodeName) -> Option<Self> {
        if !state.driver_settings(&volume.spec.driver).needs_attachment {
            return None;
        }
        let all: Vec<_> = state.csi_attachments(volume).collect();
        let own = all.iter().find(|one| one.node == *node && !one.is_leaving(volume));
        match all.iter().find(|one| one.blocks(volume, node)).or(own) {
            Some(awaited) if awaited.is_leaving(volume) || !awaited.is_attached => {
                let reason =
                    if awaited.error.as_str().is_empty() { REASON_VOLUME_PENDING } else { REASON_NOT_ATTACHED };
                Some(Self::new(reason, awaited.awaited_work(volume)))
            }
            Some(_) => None,
            None => Some(Self::unattached(name.as_str())),
        }
    }
}

/// Why the secret of a call cannot be sent, as the end of a sentence about its volume.
#[derive(Debug, thiserror::Error)]
enum SecretError {
    #[error("needs secret {0}, which does not exist")]
    Missing(Key),
    #[error("needs secret {0}, which has more than {SECRET_BYTES_MAX} bytes")]
    TooLarge(Key),
}

fn secret(state: &State, volume: &Volume, call: NodeCall) -> Result<BTreeMap<Name, Blob>, SecretError> {
    let Some(key) = volume.spec.secret_of(call) else { return Ok(BTreeMap::new()) };
    let Some(secret) = state.configs.get(&(ConfigKind::Secret, key.clone())) else {
        return Err(SecretError::Missing(key));
    };
    let data = &secret.spec.data;
    if data.iter().map(|(name, value)| name.as_str().len() + value.0.len()).sum::<usize>() > SECRET_BYTES_MAX {
        return Err(SecretError::TooLarge(key));
    }
    Ok(data.clone())
}
