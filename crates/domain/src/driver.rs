//! The properties of volume drivers, by their names: how nodes announce them, and their guarantees. Only agents call
//! drivers.

use crate::id::{Fence, Name, VolumeName};
use crate::object::PodStatus;
use crate::object::{Attachment, Node, Volume};
use crate::spec::AccessModes;
use crate::state::State;

/// The driver of volumes that are directories under a root that all nodes share. It cannot refuse a writer that was
/// left behind.
pub const DRIVER_DIR: &str = "dir.holdfast.dev";
/// The driver of volumes that are file systems of their own, in images under a root that all nodes share.
pub const DRIVER_LOOP: &str = "loop.holdfast.dev";
/// The driver of volumes that are directories, which pods reach through a file system that knows what was synced.
pub const DRIVER_FUSE: &str = "fuse.holdfast.dev";
/// The driver of volumes that are subvolumes of a CephFS.
pub const DRIVER_CEPHFS: &str = "cephfs.holdfast.dev";
/// The parameter of its classes that names the file system.
pub const CEPHFS_FILE_SYSTEM: &str = "fsName";
/// The parameter of its classes that names the group of subvolumes.
pub const CEPHFS_GROUP: &str = "subvolumeGroup";

/// The key in the info of a node for the boot id of its kernel. Nodes with the same one share a machine.
pub const KERNEL_BOOT: &str = "kernelBoot";

/// The annotation that marks the default storage class.
pub const DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";

/// The name in place of a driver in classes whose volumes are created by hand.
pub const NO_PROVISIONER: &str = "kubernetes.io/no-provisioner";

/// The reason that an agent reports for a pod if the storage of one of its volumes cannot be made.
pub const REASON_NOT_MADE: &str = "ProvisioningFailed";
/// The reason that an agent reports for a pod that has ended if something of it cannot be removed from the node, such as a
/// volume that is still in use.
pub const REASON_NOT_CLEANED: &str = "CleanupFailed";
/// The reason that an agent reports for a pod whose volume is being provisioned or attached, without an error so far.
pub const REASON_VOLUME_PENDING: &str = "WaitingForVolume";
/// The reason that an agent reports for a pod if the attacher of a CSI driver has failed.
pub const REASON_NOT_ATTACHED: &str = "FailedAttachVolume";
/// The reason that an agent reports for a pod if a volume of a CSI driver cannot be mounted.
pub const REASON_NOT_MOUNTED: &str = "FailedMount";
/// The reason that an agent reports for a pod if its node lacks the storage of one of its volumes, or has an older copy.
pub const REASON_STORAGE_MISSING: &str = "StorageMissing";
/// The reason that an agent reports for a pod that waits until former clients of a volume are fenced, and its own is recorded.
pub const REASON_FENCE_PENDING: &str = "FencePending";

/// The annotation of a volume with which a person accepts that its storage is lost or older. Its value is the stored fence,
/// so it does not count for a later loss.
pub const ACCEPT_LOSS: &str = "holdfast.dev/accept-loss";

/// The end of our own drivers' names.
const OWN_SUFFIX: &str = ".holdfast.dev";
/// The beginning of the description of a feature that a node has.
const ON: &str = "on";

/// The properties of a driver that the control plane needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DriverInfo {
    /// Whether every node has the driver, even one that does not announce it.
    pub(crate) is_on_every_node: bool,
    /// Whether it creates volumes for claims.
    pub(crate) can_provision: bool,
    /// Whether several nodes can use a volume at once.
    pub(crate) can_share: bool,
    /// Whether a node has to enlarge the file system before a volume has its new size.
    pub(crate) grows_on_node: bool,
    /// Whether its storage knows each mount as a [client](crate::storage_client), and can block it.
    pub has_clients: bool,
    /// Whether it is a [CSI driver](crate::csi), whose sidecars manage the storage.
    pub is_csi: bool,
    /// How it treats a writer that was left behind, as the end of a sentence, if it has no clients.
    pub(crate) stale_writer: &'static str,
}

impl DriverInfo {
    /// The properties that most drivers have.
    const USUAL: Self = Self {
        is_on_every_node: false,
        can_provision: true,
        can_share: true,
        grows_on_node: true,
        has_clients: false,
        is_csi: false,
        stale_writer: "cannot refuse a writer that was left behind",
    };

    /// Those of the driver with this name.
    #[must_use]
    pub fn of(driver: &Name) -> Self {
        match driver.as_str() {
            // A directory needs nothing of its node, and nothing enforces its size.
            DRIVER_DIR => Self { is_on_every_node: true, grows_on_node: false, ..Self::USUAL },
            DRIVER_LOOP => Self {
                // A file system of one kernel: a second one would destroy it.
                can_share: false,
                stale_writer: "takes the file system away from a writer that was left behind, before another node of the \
                               same machine has it",
                ..Self::USUAL
            },
            DRIVER_CEPHFS => Self { has_clients: true, ..Self::USUAL },
            NO_PROVISIONER => Self { can_provision: false, ..Self::USUAL },
            // No CSI driver may have such a name.
            name if name.is_empty() || name.contains('/') || name.ends_with(OWN_SUFFIX) => Self::USUAL,
            _ => Self {
                is_csi: true,
                stale_writer: "is not known to refuse its old writer: CSI has no fence",
                ..Self::USUAL
            },
        }
    }

    /// Whether the driver can create a volume with these access modes.
    pub(crate) fn provisions(self, access: AccessModes) -> bool {
        self.can_provision && (self.can_share || !access.is_shared())
    }
}

/// The key under which nodes say in their info whether they have a driver: `on`, or why not.
#[must_use]
pub fn feature(driver: &str) -> Name {
    format!("feature/volumes-{}", driver.strip_suffix(OWN_SUFFIX).unwrap_or(driver)).into()
}

/// Whether a node says that it has a [`feature`].
pub(crate) fn has_feature(node: &Node, feature: &Name) -> bool {
    node.info.get(feature).is_some_and(|said| said.as_str().starts_with(ON))
}

/// Why a node cannot have volumes of a driver, if it cannot.
#[must_use]
pub fn refusal(node: &Node, driver: &Name) -> Option<String> {
    if DriverInfo::of(driver).is_csi {
        return node.csi_driver(driver).is_none().then(|| format!("node has no volume driver {driver}"));
    }
    match node.info.get(&feature(driver.as_str())).map(Name::as_str) {
        Some(said) if said.starts_with(ON) => None,
        Some(said) => Some(format!("node has no volume driver {driver} ({said})")),
        None if DriverInfo::of(driver).is_on_every_node => None,
        None => Some(format!("node has no volume driver {driver}")),
    }
}

/// Stands between the handle and the cause in that message. Agents of 0.6.0 send it, so it cannot change.
const NOT_MADE: &str = " cannot be made: ";

/// The message that an agent reports with [`REASON_NOT_MADE`].
#[must_use]
pub fn not_made(handle: &str, why: &str) -> String {
    format!("volume {handle}{NOT_MADE}{why}")
}

/// The handle of the storage that a node could not make, if the status of a pod says so.
pub(crate) fn handle_not_made(status: &PodStatus) -> Option<&str> {
    if status.reason.as_str() != REASON_NOT_MADE {
        return None;
    }
    let (handle, _) = status.message.as_str().strip_prefix("volume ")?.split_once(NOT_MADE)?;
    Some(handle)
}

/// The fence that the storage of a volume must have seen before a node may use it; 0 if the node may make the storage.
pub(crate) fn required_fence(state: &State, name: &VolumeName, volume: &Volume, attachment: &Attachment) -> Fence {
    // A person who names a subvolume means one that exists.
    let is_provisioned = || name.as_str() == volume.spec.handle.as_str() && state.has_provisioned(&volume.spec.handle);
    let must_exist = DriverInfo::of(&volume.spec.driver).has_clients && !is_provisioned();
    let required = attachment.stored_fence.max(Fence(must_exist.into()));
    let accepted = volume.meta.annotations.iter().find(|(key, _)| key.as_str() == ACCEPT_LOSS);
    let is_accepted = accepted.is_some_and(|(_, fence)| fence.as_str().parse() == Ok(required.0));
    if is_accepted { Fence::default() } else { required }
}
