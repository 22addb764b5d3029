//! Volumes of CSI drivers. A driver and its sidecars run as pods: the sidecars create, attach, enlarge and delete the storage, and the
//! agent makes the calls of a node. CSI has no fence, so only the hold prevents a second writer.

mod attachment;
mod calls;
mod exports;
mod settings;
mod volume;

pub use attachment::CsiAttachment;
pub use calls::MountCalls;
pub use exports::VolumeOrigin;
pub use volume::{CsiVolume, VolumeWait};

use crate::driver::{DriverInfo, REASON_NOT_CLEANED};
use crate::id::{Key, Name, NodeName};
use crate::object::{Claim, Class, Node, Pod, Volume};
use crate::object_kind::{ObjectKind, StoredKind};
use crate::spec::{Labels, LocalSource, Template};
use crate::state::State;

/// The host path below which drivers have their sockets and their mounts.
pub const KUBELET_DIR: &str = "/var/lib/kubelet";

/// The annotation of a claim that asks the provisioner of a driver for a volume.
pub const PROVISIONER: &str = "volume.kubernetes.io/storage-provisioner";
/// The name under which older provisioners look for [`PROVISIONER`].
pub(crate) const PROVISIONER_BETA: &str = "volume.beta.kubernetes.io/storage-provisioner";
/// The annotation of a claim with the node that must be able to use its volume.
pub const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";
/// The annotation of a CSIDriver with which an administrator asserts that a detached node cannot write any more.
pub const DETACH_FENCES: &str = "holdfast.dev/detach-fences";

/// The words with which an agent reports that something else than its pods keeps a disk mounted.
pub const DISK_IN_USE: &str = "its disk is still in use";
/// The words with which an agent reports that it waits for the end of one of its [`MountCalls`].
pub const STILL_MOUNTING: &str = "it has not finished a call that may still mount the volume";

/// The most drivers of one node.
pub const DRIVERS_MAX: usize = 32;

/// The kind of a [`CsiAttachment`].
pub const ATTACHMENT: ObjectKind = ObjectKind::Stored(StoredKind::VolumeAttachment);

/// A driver that has registered with the agent of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeDriver {
    /// The name of the driver.
    pub name: Name,
    /// The driver's name for the node.
    pub node_id: Name,
    /// The labels that describe from where the node reaches storage.
    pub topology: Labels,
    /// How many of its volumes the node can have at once; 0 is no limit.
    pub volumes_max: u32,
}

impl Node {
    /// The registered driver of this name.
    #[must_use]
    pub fn csi_driver(&self, name: &Name) -> Option<&NodeDriver> {
        self.csi_drivers.iter().find(|driver| driver.name == *name)
    }
}

impl Volume {
    /// Whether a CSI driver serves it.
    #[must_use]
    pub fn is_csi(&self) -> bool {
        DriverInfo::of(&self.spec.driver).is_csi
    }

    /// Whether a CSI driver stages it either for writing on one node, or for reading on several.
    pub(crate) fn has_two_stage_modes(&self) -> bool {
        let access = self.spec.access;
        access.read_only_many && !access.is_read_only() && !access.read_write_many && self.is_csi()
    }
}

impl Claim {
    /// The node for which its volume is provisioned.
    #[must_use]
    pub fn selected_node(&self) -> Option<NodeName> {
        self.meta.annotations.get(&SELECTED_NODE.into()).map(|node| node.shared().into())
    }
}

impl Template {
    /// Whether its pods may be the part of a driver that mounts volumes.
    #[must_use]
    pub fn may_serve_volumes(&self) -> bool {
        let mut sources = self.local_volumes.iter().map(|volume| &volume.source);
        sources.any(|source| matches!(source, LocalSource::HostPath { path, .. } if path.starts_with(KUBELET_DIR)))
    }
}

impl State {
    /// The class of a claim that is to get its volume from the provisioner of a CSI driver.
    pub(crate) fn provisioning_class(&self, claim: &Claim) -> Option<&Class> {
        if claim.volume.is_some() || claim.spec.volume.is_some() {
            return None;
        }
        let class = self.classes.get(claim.spec.class.as_ref()?)?;
        DriverInfo::of(&class.spec.provisioner).is_csi.then_some(class)
    }

    /// Whether the node of a deleted pod has reported that its processes have ended, and that it cannot remove the rest, which may need
    /// a CSI driver.
    #[must_use]
    pub fn awaits_unmount(&self, pod: &Pod) -> bool {
        pod.status.reason.as_str() == REASON_NOT_CLEANED
            && (pod.status.containers.is_empty() || pod.has_finished())
            && self.has_csi_volumes(pod)
    }

    /// Whether a CSI driver serves a volume of a pod.
    pub(crate) fn has_csi_volumes(&self, pod: &Pod) -> bool {
        self.volumes_of(pod).any(|(_, volume)| volume.is_csi())
    }

    /// The node of the first pod that uses a claim and has one.
    pub(crate) fn node_of_user<'a>(&'a self, claim: &'a Key) -> Option<&'a NodeName> {
        self.users(claim).find_map(|(_, pod)| Some(&pod.binding.as_ref()?.node))
    }
}
