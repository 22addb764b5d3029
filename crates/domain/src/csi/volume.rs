//! The part of an assignment that concerns CSI drivers: the arguments of the node's calls, and the reason why it may not make them yet.

use super::settings::GroupPolicy;
use crate::config::{Blob, ConfigKind};
use crate::draft::display_name;
use crate::id::{Key, Name, NodeName, VolumeName};
use crate::kept::NodeCall;
use crate::object::{Pod, PodClaim, Volume};
use crate::spec::{AccessModes, Labels};
use crate::state::State;
use std::collections::BTreeMap;

/// The largest secret of a volume, in bytes. The assignment of each pod has a copy.
const SECRET_BYTES_MAX: usize = 64 << 10;

/// The arguments with which a node stages, publishes and enlarges a volume for a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CsiVolume {
    /// The access modes of the volume.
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
            access: spec.access,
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

/// Why a node may not mount the volumes of a pod yet.
pub(crate) fn volume_wait(state: &State, pod: &Pod, node: &NodeName) -> Option<String> {
    pod.claims.iter().find_map(|PodClaim { claim: key, .. }| {
        let claim = state.claims.get(key)?;
        let Some(name) = &claim.volume else {
            return Some(format!("claim {} has no volume from its provisioner yet", display_name(key)));
        };
        let volume = state.volumes.get(name).filter(|volume| volume.is_csi())?;
        let unusable_secret =
            || [NodeCall::Stage, NodeCall::Publish].into_iter().find_map(|call| secret(state, volume, call).err());
        attachment_wait(state, name, volume, node).or_else(|| Some(format!("volume {name} {}", unusable_secret()?)))
    })
}

fn attachment_wait(state: &State, name: &VolumeName, volume: &Volume, node: &NodeName) -> Option<String> {
    if !state.driver_settings(&volume.spec.driver).needs_attachment {
        return None;
    }
    let all: Vec<_> = state.csi_attachments(volume).collect();
    let own = all.iter().find(|one| one.node == *node && !one.is_leaving(volume));
    match all.iter().find(|one| one.blocks(volume, node)).or(own) {
        Some(awaited) if awaited.is_leaving(volume) || !awaited.is_attached => Some(awaited.awaited_work(volume)),
        Some(_) => None,
        None => Some(format!("volume {name} is not attached to this node yet")),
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
