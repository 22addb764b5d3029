//! The clients of storage that can refuse a writer, such as CephFS. Each mount on a node is one client, known by its address.
//!
//! No pod writes through a client that is not in the log. So the log knows every client that may still write, and the next
//! holder of a volume has the storage block them before its containers start. `decide/storage_clients.rs` has the decisions.
//!
//! 1. A node gets the volume (`AttachmentRequested`). Its assignment lists the former clients.
//! 2. Its agent puts these on Ceph's blocklist for ten years, and reads the list back (`ClientFenced`). Each entry must
//!    last at least a year.
//! 3. The agent mounts the volume, and reports the client's address (`ClientMounted`). The address is recorded only if
//!    the pod is still bound to the node, so a node that mounts late, after an exit, never passes this step.
//! 4. Containers start when the assignment names this client, and all former ones are fenced.
//!
//! A volume that is given to another claim keeps its clients on record.

use crate::driver::{self, DRIVER_CEPHFS, DRIVER_LOOP, DriverInfo};
use crate::id::{Key, Name, NodeName, Revision, VolumeName};
use crate::object::{Volume, VolumePhase};
use crate::state::State;

/// The annotation with which a person lets the object of a volume go although its clients are not fenced. Its value is the highest
/// fence of the volume, so it does not count for a later client.
pub const ACCEPT_UNFENCED: &str = "holdfast.dev/accept-unfenced";

/// A client that has mounted a volume, and has not unmounted it in order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StorageClient {
    /// The storage's name for it.
    pub address: Name,
    /// The node that it runs on.
    pub node: NodeName,
    /// The boot of that node's kernel; empty if it is not known.
    pub boot: Name,
    /// Whether no pod may write through it any more: one of its pods was given up, or its node has lost the volume, or has
    /// mounted it again.
    pub is_former: bool,
    /// The revision that recorded that the storage blocks it; 0 before that.
    pub fenced_since: Revision,
    /// The day until which the storage blocks it.
    pub fenced_until: Name,
    /// Whether that boot has ended. Only then may the storage forget to block it: a kernel goes on sending what a dead process
    /// has left in its sockets.
    pub has_ended: bool,
}

impl StorageClient {
    /// Whether the storage is known to block it.
    #[must_use]
    pub const fn is_fenced(&self) -> bool {
        self.fenced_since.0 != 0
    }
}

/// A former client, as an agent is told of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FormerClient {
    /// The storage's name for it.
    pub address: Name,
    /// Whether the log says that the storage blocks it.
    pub is_fenced: bool,
    /// Whether its boot has ended.
    pub has_ended: bool,
}

impl FormerClient {
    /// Whether the agent is to take it off the blocklist; otherwise it has to be there. A dead client is blocked once, too: that
    /// makes the storage give up its locks and caches at once.
    #[must_use]
    pub const fn is_to_be_unblocked(&self) -> bool {
        self.is_fenced && self.has_ended
    }
}

/// An entry of the storage's blocklist, as it was read back.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Blocked {
    /// The client.
    pub address: Name,
    /// The day on which the entry expires.
    pub until: Name,
}

/// An agent's word about the mount of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MountReport {
    /// The volume.
    pub volume: VolumeName,
    /// The address of the mount's client.
    pub client: Name,
    /// The former clients that were blocked before it was used.
    pub fenced: Vec<Blocked>,
    /// The former clients that were taken off the blocklist.
    pub unblocked: Vec<Name>,
}

/// What a volume does to the processes of a node that is given up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OldWriter {
    /// Whether none of their writes can follow one of a successor.
    pub is_refused: bool,
    /// The same as the end of a sentence about the driver.
    pub words: String,
}

impl Volume {
    /// The clients that no pod may write through any more, oldest first.
    pub fn former_clients(&self) -> impl Iterator<Item = &StorageClient> {
        self.clients.iter().filter(|client| client.is_former)
    }

    /// The client through which the pods of a node may write.
    #[must_use]
    pub fn client_of(&self, node: &NodeName) -> Option<&StorageClient> {
        self.clients.iter().find(|client| client.node == *node && !client.is_former)
    }

    /// The clients that the storage is not known to block.
    pub fn unfenced_clients(&self) -> impl Iterator<Item = &StorageClient> {
        self.clients.iter().filter(|client| !client.is_fenced())
    }

    /// Whether the object may go without a fence. The next volume with the same storage would not know its clients.
    pub(crate) fn may_forget_clients(&self) -> bool {
        let accepted = self.meta.annotations.get(&ACCEPT_UNFENCED.into());
        self.unfenced_clients().next().is_none()
            || accepted.is_some_and(|fence| fence.as_str().parse() == Ok(self.fence.0))
    }

    /// Whether it is being deleted without its storage, and only its unfenced clients keep it.
    pub(crate) fn awaits_fence(&self) -> bool {
        matches!(self.phase, VolumePhase::Available | VolumePhase::Released)
            && self.meta.is_deleting()
            && self.meta.extra().finalizers.is_empty()
            && self.unfenced_clients().next().is_some()
    }

    /// Whether it goes as soon as a node has executed its [removal](crate::agent::VolumeRemoval).
    pub(crate) fn awaits_node(&self) -> bool {
        self.phase == VolumePhase::Deleting || self.awaits_fence()
    }

    pub(crate) fn give_up_clients(&mut self, node: &NodeName) {
        self.clients.iter_mut().filter(|client| client.node == *node).for_each(|client| client.is_former = true);
    }
}

impl State {
    /// Whether this volume is being deleted without its storage, and only its unfenced clients keep it.
    pub(crate) fn awaits_fence(&self, volume: &Key) -> bool {
        self.volumes.get(&VolumeName::from(volume.name.shared())).is_some_and(|volume| volume.awaits_fence())
    }

    /// What a volume does, or would do, to the processes of a node after a forced exit.
    #[must_use]
    pub fn old_writer(&self, volume: &Volume, node: &NodeName) -> OldWriter {
        let info = DriverInfo::of(&volume.spec.driver);
        if info.has_clients {
            return self.old_client(volume, node);
        }
        if info.is_csi && !volume.spec.access.is_shared() {
            let settings = self.driver_settings(&volume.spec.driver);
            if settings.detach_fences && settings.needs_attachment {
                let words = format!(
                    "will refuse {node} once the volume is detached, as the annotation {} of its CSIDriver asserts",
                    crate::csi::DETACH_FENCES
                );
                return OldWriter { is_refused: true, words };
            }
        }
        // Only the nodes of a local cluster have this driver, and they share one machine.
        if volume.spec.driver.as_str() == driver::DRIVER_FUSE && !volume.spec.access.is_shared() {
            let words = "takes the file system away from a writer that was left behind, before another node has it";
            return OldWriter { is_refused: true, words: words.to_owned() };
        }
        if volume.spec.driver.as_str() != DRIVER_LOOP {
            return OldWriter { is_refused: false, words: info.stale_writer.to_owned() };
        }
        let kernel = self.nodes.get(node).and_then(|node| node.info.get(&driver::KERNEL_BOOT.into()));
        let mut able = self.nodes.values().filter(|node| driver::refusal(node, &volume.spec.driver).is_none());
        let is_refused = kernel.is_some_and(|id| !id.as_str().is_empty())
            && able.all(|other| other.info.get(&driver::KERNEL_BOOT.into()) == kernel);
        let doubt = if is_refused { "" } else { "; but the next node may be on another machine" };
        OldWriter { is_refused, words: format!("{}{doubt}", info.stale_writer) }
    }

    /// A warning if a node may write through clients that only lost changes have recorded, whichever pods the state has there.
    #[must_use]
    pub fn unknown_clients(&self, node: &NodeName) -> Option<String> {
        let has_clients = || self.volumes.values().any(|volume| DriverInfo::of(&volume.spec.driver).has_clients);
        let has_driver =
            || self.nodes.get(node).is_some_and(|own| driver::refusal(own, &DRIVER_CEPHFS.into()).is_none());
        (self.awaits(node) && (has_driver() || has_clients())).then(|| {
            format!(
                "node {node} is not fenced: it may have mounted any volume on Ceph after the data was saved, and can write to it \
                 until you evict its clients (ceph tell mds.0 client ls; ceph tell mds.0 client evict id=ID)"
            )
        })
    }

    fn old_client(&self, volume: &Volume, node: &NodeName) -> OldWriter {
        if self.awaits(node) || self.open_roll_call().is_some() {
            let words =
                format!("has not fenced {node}: the cluster has gone back to older data, which may lack its client");
            return OldWriter { is_refused: false, words };
        }
        let own = volume.clients.iter().filter(|client| client.node == *node);
        let words = match own.max_by_key(|client| !client.is_fenced()) {
            None => format!("will refuse {node}: no client of that node is recorded, so no pod there can write"),
            Some(client) if client.is_fenced() => format!(
                "refuses {node} since revision {}: Ceph blocks its client {} until {}",
                client.fenced_since, client.address, client.fenced_until
            ),
            Some(client) => format!(
                "will refuse {node}: its client {} is fenced before a successor starts; data that was not synced is lost",
                client.address
            ),
        };
        OldWriter { is_refused: true, words }
    }
}
