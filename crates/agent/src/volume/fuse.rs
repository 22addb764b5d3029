//! The `fuse` driver: volumes are directories as with `dir`, which pods reach through a file system that knows what was synced.
//!
//! The agent itself, like the launcher, uses the directory. Only sandboxes mount the file system.

use std::io;
use std::path::{Path, PathBuf};

use container_runtime::privileges::passing_on;
use disk_fs::{CONTENT_DIR, Support, Volume, daemon};
use domain::driver::DRIVER_FUSE;
use domain::feature::NOT_WANTED;

use super::{DirDriver, VolumeDriver, VolumeError, VolumeHandle, VolumeStats};
use crate::layout;

/// The key of the driver in the info of a node.
pub const FUSE_FEATURE: &str = "feature/volumes-fuse";

#[derive(Clone, Debug)]
pub struct FuseDriver {
    dirs: DirDriver,
    /// The program that has the hidden verb of the daemon.
    program: PathBuf,
    /// The error is the description of the feature. Such a driver can still detach the volumes of an earlier agent.
    support: Result<Support, String>,
}

impl FuseDriver {
    /// The driver for the volumes below `root`, after a test of this machine.
    pub(crate) fn probe(root: PathBuf, program: PathBuf, has_sandbox: bool) -> Self {
        let may_mount =
            rustix::thread::capabilities(None).is_ok_and(|sets| sets.effective.contains(daemon::CAPABILITIES));
        let support = if !fault_hooks::is_observing() {
            // Only the nodes of a local cluster can have faults, and share one daemon.
            Err(NOT_WANTED.to_owned())
        } else if !has_sandbox {
            Err("off: pods run without sandboxes".to_owned())
        } else if !may_mount {
            Err("off: without root, pods need networks of their own".to_owned())
        } else {
            passing_on(daemon::CAPABILITIES, || disk_fs::probe(&program)).map_err(|error| format!("off: {error}"))
        };
        Self { dirs: Self::directories(root), program, support }
    }

    /// The directories of the volumes below `root`.
    pub const fn directories(root: PathBuf) -> DirDriver {
        DirDriver::with_content(root, CONTENT_DIR)
    }

    /// Ends the daemons of all volumes below `root`. No pod may use them any more.
    pub fn stop_all(root: &Path) -> io::Result<()> {
        layout::names(root).into_iter().try_for_each(|handle| Volume { dir: root.join(handle) }.stop())
    }

    /// The description of [`FUSE_FEATURE`].
    pub(crate) fn feature(&self) -> String {
        match &self.support {
            Ok(Support { uncaught_syncs: None }) => "on".to_owned(),
            Ok(Support { uncaught_syncs: Some(reason) }) => format!("on: sync and syncfs have no effect ({reason})"),
            Err(description) => description.clone(),
        }
    }

    pub(crate) const fn catches_syncs(&self) -> bool {
        matches!(self.support, Ok(Support { uncaught_syncs: None }))
    }

    fn volume(&self, handle: &VolumeHandle) -> Result<Volume, VolumeError> {
        let dir = std::path::absolute(self.dirs.shelf.volume_dir(&handle.id)?);
        Ok(Volume { dir: dir.map_err(VolumeError::io(&handle.id, "finding"))? })
    }

    fn mount(&self, volume: &Volume, staging: &Path) -> io::Result<()> {
        if let Err(description) = &self.support {
            return Err(io::Error::other(format!("the driver {DRIVER_FUSE} is {description}")));
        }
        if volume.attach(staging)? {
            return Ok(());
        }
        passing_on(daemon::CAPABILITIES, || daemon::start(&self.program, volume))?;
        if volume.attach(staging)? { Ok(()) } else { Err(io::Error::other("the process of its file system has ended")) }
    }
}

impl VolumeDriver for FuseDriver {
    fn name(&self) -> &str {
        DRIVER_FUSE
    }

    fn stored_fence(&self, handle: &VolumeHandle) -> Result<Option<u64>, VolumeError> {
        self.dirs.stored_fence(handle)
    }

    fn create(&self, handle: &VolumeHandle, capacity_bytes: u64) -> Result<(), VolumeError> {
        self.dirs.create(handle, capacity_bytes)
    }

    fn delete(&self, handle: &VolumeHandle) -> Result<(), VolumeError> {
        self.volume(handle)?.stop().map_err(VolumeError::io(&handle.id, "unmounting"))?;
        self.dirs.delete(handle)
    }

    /// The daemon ends when its last node is detached. All mounts of a writer that was left behind then return errors.
    fn controller_publish(&self, handle: &VolumeHandle, fence: u64) -> Result<(), VolumeError> {
        let volume = self.volume(handle)?;
        let revoke = || volume.nodes()?.iter().flatten().try_for_each(|node| volume.detach(node));
        self.dirs.shelf.revoke_and_raise_fence(&handle.id, fence, revoke)
    }

    fn controller_expand(&self, _handle: &VolumeHandle, _capacity_bytes: u64) -> Result<(), VolumeError> {
        Ok(())
    }

    /// The nodes that share a volume have the same fence, and use one daemon.
    fn node_stage(&self, handle: &VolumeHandle, fence: u64, staging: &Path) -> Result<(), VolumeError> {
        self.dirs.data_dir(&handle.id)?;
        let _lock = self.dirs.shelf.lock(&handle.id)?;
        self.dirs.shelf.compare(&handle.id, fence)?;
        self.mount(&self.volume(handle)?, staging).map_err(VolumeError::io(&handle.id, "mounting"))
    }

    fn node_unstage(&self, handle: &VolumeHandle, staging: &Path) -> Result<(), VolumeError> {
        let volume = self.volume(handle)?;
        // The lock would create the directory of a deleted volume again.
        let _lock = volume.dir.exists().then(|| self.dirs.shelf.lock(&handle.id)).transpose()?;
        volume.detach(staging).map_err(VolumeError::io(&handle.id, "unmounting"))
    }

    fn node_publish(&self, handle: &VolumeHandle, staging: &Path, target: &Path) -> Result<(), VolumeError> {
        self.dirs.node_publish(handle, staging, target)
    }

    fn node_expand(&self, _handle: &VolumeHandle, _staging: &Path) -> Result<(), VolumeError> {
        Ok(())
    }

    fn node_stats(
        &self,
        handle: &VolumeHandle,
        staging: &Path,
        capacity_bytes: u64,
    ) -> Result<VolumeStats, VolumeError> {
        self.dirs.node_stats(handle, staging, capacity_bytes)
    }
}
