//! The names of storage: those that new volumes get, and when two volumes name the same storage.
//!
//! Two volumes on CephFS may share a handle if their groups differ, or if both name a file system and these differ.

use crate::driver::{CEPHFS_FILE_SYSTEM, CEPHFS_GROUP, DRIVER_CEPHFS};
use crate::id::{Name, Revision, Uid, VolumeName, fnv1a};
use crate::spec::VolumeSpec;
use crate::state::State;

/// Ends the handle in an alias. No handle has it.
const ALIAS_MARK: char = '@';

/// The name of a volume that is provisioned for a claim, which is also its handle.
///
/// Clusters with similar names may use the same storage, so it has a part of the identity, once there is one. A cluster whose data
/// was replaced by an older copy uses uids a second time, so it also has a random part, which comes from `seed`.
pub(crate) fn volume_name(state: &State, claim: Uid, seed: u64) -> VolumeName {
    let random = fnv1a(&format!("{claim} {} {seed}", state.at_ms)) & 0xffff_ffff_ffff;
    format!("{}{claim}-{random:012x}", volume_prefix(state)).into()
}

fn volume_prefix(state: &State) -> String {
    let cluster: &Name = if state.identity.as_str().is_empty() { &state.cluster } else { &state.identity };
    format!("pvc-{}-", cluster.as_str().chars().take(8).collect::<String>())
}

/// The [alias](VolumeSpec::alias) of a volume that is created at this revision.
pub(crate) fn alias(handle: &Name, revision: Revision) -> Name {
    format!("{handle}{ALIAS_MARK}{revision}").into()
}

/// The handle and the distinguishing number in a [handle for nodes](VolumeSpec::handle_for_nodes).
#[must_use]
pub fn split_alias(handle: &str) -> (&str, Option<u64>) {
    let parts = handle.split_once(ALIAS_MARK).and_then(|(own, number)| Some((own, Some(number.parse().ok()?))));
    parts.unwrap_or((handle, None))
}

impl State {
    /// Whether this cluster has provisioned the storage with this handle.
    #[must_use]
    pub fn has_provisioned(&self, handle: &Name) -> bool {
        handle.as_str().starts_with(&volume_prefix(self))
    }
}

impl VolumeSpec {
    /// The handle that agents receive. They keep the mounts of volumes apart by it, so no two volumes of a driver have the same.
    #[must_use]
    pub fn handle_for_nodes(&self) -> &Name {
        if self.alias.as_str().is_empty() { &self.handle } else { &self.alias }
    }

    /// Whether two volumes have the same driver and the same handle.
    pub(crate) fn has_handle_of(&self, other: &Self) -> bool {
        self.driver == other.driver && self.handle == other.handle
    }

    /// Whether two volumes may have the same storage. Ceph identifies a subvolume by its file system, its group and its name. A
    /// volume that names no file system is in the default one, which may be any.
    pub(crate) fn may_have_storage_of(&self, other: &Self) -> bool {
        if !self.has_handle_of(other) {
            return false;
        }
        if self.driver.as_str() != DRIVER_CEPHFS {
            return true;
        }
        let file_systems = self.parameter(CEPHFS_FILE_SYSTEM).zip(other.parameter(CEPHFS_FILE_SYSTEM));
        file_systems.is_none_or(|(own, others)| own == others)
            && self.parameter(CEPHFS_GROUP) == other.parameter(CEPHFS_GROUP)
    }

    /// Ceph takes an empty parameter for an absent one.
    fn parameter(&self, key: &str) -> Option<&Name> {
        self.parameters.get(&key.into()).filter(|value| !value.as_str().is_empty())
    }
}
