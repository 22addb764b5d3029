//! The directories of volumes that all nodes share. Each has a lock and the highest fence seen; the rest of the content
//! belongs to the driver.

use std::cmp::Ordering;
use std::fs::{self, File};
use std::io;
use std::path::PathBuf;

use container_runtime::files;

use super::VolumeError;
use crate::privacy;

pub(crate) const FENCE_FILE: &str = "fence";
const LOCK_FILE: &str = "lock";

/// Refuses a handle that is not a plain name of a directory.
pub(super) fn check_handle(handle: &str) -> Result<(), VolumeError> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if handle.is_empty() || handle.starts_with('.') || !handle.bytes().all(is_plain) {
        return Err(VolumeError::BadHandle { handle: handle.to_owned() });
    }
    Ok(())
}

/// The directories of volumes below one root.
#[derive(Clone, Debug)]
pub(super) struct Shelf {
    root: PathBuf,
}

/// Held during a change of a volume, so that no other agent sees it half done. The kernel releases it when the process
/// ends.
#[derive(Debug)]
pub(super) struct Lock {
    _file: File,
}

impl Shelf {
    /// The volumes below `root`, which is created when first needed.
    pub(super) const fn new(root: PathBuf) -> Self {
        Self { root }
    }

    /// The directory of a volume. No handle leads out of the root.
    pub(super) fn volume_dir(&self, handle: &str) -> Result<PathBuf, VolumeError> {
        check_handle(handle)?;
        Ok(self.root.join(handle))
    }

    /// Waits for the lock of a volume. Its directory is created if it does not exist.
    pub(super) fn lock(&self, handle: &str) -> Result<Lock, VolumeError> {
        let volume = self.volume_dir(handle)?;
        let doing = |source| VolumeError::Io { handle: handle.to_owned(), doing: "locking", source };
        privacy::create_dir_all(&volume).map_err(doing)?;
        let file = File::options().create(true).append(true).open(volume.join(LOCK_FILE)).map_err(doing)?;
        file.lock().map_err(doing)?;
        Ok(Lock { _file: file })
    }

    /// Records `fence` durably as the highest seen, unless a higher one was seen before.
    pub(super) fn raise_fence(&self, handle: &str, fence: u64) -> Result<(), VolumeError> {
        self.revoke_and_raise_fence(handle, fence, || Ok(()))
    }

    /// Like [`Self::raise_fence`]. If the fence is a new one, it first calls `revoke` to take the volume from its former holders.
    pub(super) fn revoke_and_raise_fence(
        &self,
        handle: &str,
        fence: u64,
        revoke: impl FnOnce() -> io::Result<()>,
    ) -> Result<(), VolumeError> {
        let _lock = self.lock(handle)?;
        let (is_known, volume) = (self.compare(handle, fence)? == Ordering::Equal, self.volume_dir(handle)?);
        if !is_known {
            revoke().map_err(VolumeError::io(handle, "revoking the former mounts of"))?;
        }
        let path = volume.join(FENCE_FILE);
        // A fence that is there may not be durable: the agent that wrote it may have been killed before it synced the
        // directories.
        let written = if is_known { files::sync_parent(&path) } else { files::write_json(&path, &fence) };
        written.and_then(|()| files::sync_parent(&volume)).map_err(VolumeError::io(handle, "fencing"))
    }

    /// How `fence` compares with the highest seen; a lower one is refused. The lock must be held.
    pub(super) fn compare(&self, handle: &str, fence: u64) -> Result<Ordering, VolumeError> {
        let highest_seen = self.fence(handle)?;
        match fence.cmp(&highest_seen) {
            Ordering::Less => Err(VolumeError::StaleFence { handle: handle.to_owned(), offered: fence, highest_seen }),
            compared @ (Ordering::Equal | Ordering::Greater) => Ok(compared),
        }
    }

    /// The highest fence seen, if the directory of the volume has the entry with its content.
    pub(super) fn fence_beside(&self, handle: &str, content: &str) -> Result<Option<u64>, VolumeError> {
        let exists = self.volume_dir(handle)?.join(content).try_exists().map_err(VolumeError::io(handle, "finding"))?;
        exists.then(|| self.fence(handle)).transpose()
    }

    fn fence(&self, handle: &str) -> Result<u64, VolumeError> {
        let path = self.volume_dir(handle)?.join(FENCE_FILE);
        Ok(files::read_json(&path).map_err(VolumeError::io(handle, "reading the fence of"))?.unwrap_or(0))
    }

    /// Deletes a volume and its content.
    pub(super) fn remove(&self, handle: &str) -> Result<(), VolumeError> {
        let volume = self.volume_dir(handle)?;
        let doing = |source| VolumeError::Io { handle: handle.to_owned(), doing: "deleting", source };
        // It is renamed first, so that no volume with half of its content is left if the agent is killed.
        let doomed = self.root.join(format!(".deleted-{handle}"));
        files::remove_tree(&doomed).map_err(doing)?;
        match fs::rename(&volume, &doomed) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(doing(error)),
        }
        files::sync_parent(&volume).map_err(doing)?;
        files::remove_tree(&doomed).map_err(doing)
    }
}
