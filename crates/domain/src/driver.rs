//! The properties of volume drivers, by their names: how nodes announce them, and their guarantees. Only agents call
//! drivers.

use crate::id::{Fence, Name};
use crate::object::{Attachment, Node, Volume};
use crate::spec::AccessModes;

/// The driver of volumes that are directories under a root that all nodes share. It cannot refuse a writer that was
/// left behind.
pub const DRIVER_DIR: &str = "dir.holdfast.dev";
/// The driver of volumes that are file systems of their own, in images under a root that all nodes share.
pub const DRIVER_LOOP: &str = "loop.holdfast.dev";
/// The driver whose volume server checks the fence of every write.
pub const DRIVER_FENCED: &str = "fenced.holdfast.dev";

/// The name in place of a driver in classes whose volumes are created by hand.
pub const NO_PROVISIONER: &str = "kubernetes.io/no-provisioner";

/// The reason that an agent reports for a pod if the storage of one of its volumes cannot be made.
pub const REASON_NOT_MADE: &str = "ProvisioningFailed";
/// The reason that an agent reports for a pod that has ended if something of it cannot be removed from the node, such as a
/// volume that is still in use.
pub const REASON_NOT_CLEANED: &str = "CleanupFailed";
/// The reason that an agent reports for a pod if its node lacks the storage of one of its volumes, or has an older copy.
pub const REASON_STORAGE_MISSING: &str = "StorageMissing";

/// The annotation of a volume with which a person accepts that its storage is lost or older. Its value is the stored fence,
/// so it does not count for a later loss.
pub const ACCEPT_LOSS: &str = "holdfast.dev/accept-loss";

/// The end of our own drivers' names.
const OWN_SUFFIX: &str = ".holdfast.dev";
/// The beginning of the description of a feature that a node has.
const ON: &str = "on";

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
    match node.info.get(&feature(driver.as_str())).map(Name::as_str) {
        Some(said) if said.starts_with(ON) => None,
        Some(said) => Some(format!("node has no volume driver {driver} ({said})")),
        // It needs nothing, so every node has it.
        None if driver.as_str() == DRIVER_DIR => None,
        None => Some(format!("node has no volume driver {driver}")),
    }
}

/// The message that an agent reports with [`REASON_NOT_MADE`]. [`crate::storage_refusal`] finds the volume in it.
#[must_use]
pub fn not_made(handle: &str, why: &str) -> String {
    format!("volume {handle} cannot be made: {why}")
}

/// The fence that the storage of a volume must have seen before a node may use it; 0 if the node may make the storage.
pub(crate) fn required_fence(volume: &Volume, attachment: &Attachment) -> Fence {
    let accepted = volume.meta.annotations.iter().find(|(key, _)| key.as_str() == ACCEPT_LOSS);
    let is_accepted = accepted.is_some_and(|(_, fence)| fence.as_str().parse() == Ok(attachment.stored_fence.0));
    if is_accepted { Fence::default() } else { attachment.stored_fence }
}

/// Whether a volume's file system has to be made larger on a node before the volume is. Nothing enforces the size of a
/// directory, so it is as large as it should be at once.
#[must_use]
pub fn grows_on_node(driver: &str) -> bool {
    driver != DRIVER_DIR
}

/// Whether a volume of the driver can be made that is used in these ways.
#[must_use]
pub fn provisions(driver: &str, access: AccessModes) -> bool {
    match driver {
        NO_PROVISIONER => false,
        // A file system of one kernel: a second one would destroy it.
        DRIVER_LOOP => !access.is_shared(),
        _ => true,
    }
}

/// The reaction of a driver to a writer that was left behind, as the end of a sentence.
#[must_use]
pub fn stale_writer_word(driver: &str) -> &'static str {
    match driver {
        DRIVER_FENCED => "refuses a writer with a lower fence",
        DRIVER_LOOP => {
            "takes the file system away from a writer that was left behind, before another node of the same machine has it"
        }
        _ => "cannot refuse a writer that was left behind",
    }
}
