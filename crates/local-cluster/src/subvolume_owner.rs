//! Marks the subvolumes that a moved copy takes over. The original still names them in its state, and may be on another machine, so
//! only Ceph can tell its purge to spare them.

use std::path::Path;

use agent::volume::{CephDriver, CephError, VolumeError, VolumeHandle};
use anyhow::Context as _;
use api::cluster_file::DirectoryId;
use container_runtime::errors::with_causes;
use domain::State;
use domain::driver::DRIVER_CEPHFS;
use domain::object::VolumePhase;

use crate::layout::{ClusterFile, Layout};
use crate::{Refused, last_state, new_cluster};

/// The name of a data directory as an owner of subvolumes. It stays when the directory is renamed, and a copy has another one.
pub fn subvolume_owner(layout: &Layout) -> anyhow::Result<String> {
    let id = DirectoryId::of(layout.root()).with_context(|| format!("reading {}", layout.root().display()))?;
    Ok(serde_json::to_string(&id)?)
}

/// Makes a copy the owner of its subvolumes, in the Ceph of the directory `ceph`. Returns a warning if that Ceph keeps no such marks.
/// The caller must hold the launcher's lock.
pub(crate) fn mark(layout: &Layout, file: &ClusterFile, ceph: &Path) -> anyhow::Result<Option<String>> {
    new_cluster::refuse_original_of_running(layout, file)?;
    let (state, is_whole) = last_state(layout, file);
    if !is_whole {
        // The start is refused.
        return Ok(None);
    }
    let owner = subvolume_owner(layout)?;
    match mark_all(&state, &CephDriver::new(ceph), &owner) {
        Ok(()) => Ok(None),
        Err(VolumeError::Ceph { source: CephError::UnknownCommand { .. }, .. }) => Ok(Some(
            "warning: this Ceph keeps no metadata of subvolumes, so a purge of the original would delete those of the copy; remove \
             the original with rm -r"
                .to_owned(),
        )),
        Err(error) => {
            let text = format!("the copy cannot take its subvolumes from the original: {}", with_causes(&error));
            Err(Refused::new(text).hint("mend that and try again; do not purge the original before").into())
        }
    }
}

/// Leaves out the subvolumes that no purge deletes, because a person has made them.
fn mark_all(state: &State, driver: &CephDriver, owner: &str) -> Result<(), VolumeError> {
    for (name, volume) in &state.volumes {
        let spec = &volume.spec;
        if spec.driver.as_str() == DRIVER_CEPHFS && state.has_provisioned(&spec.handle) {
            let is_new = volume.stored_fence.0 == 0
                && volume.phase == VolumePhase::Bound
                && name.as_str() == spec.handle.as_str();
            driver.take_over(&VolumeHandle::of(&spec.handle, &spec.parameters), is_new, owner)?;
        }
    }
    Ok(())
}
