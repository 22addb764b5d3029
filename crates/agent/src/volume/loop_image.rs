//! The `loop` driver: a volume is an ext4 image of the requested size under the storage root, which is mounted through
//! a loop device. `df` shows that size, and a full volume affects only its own pods. The driver needs root, and nodes
//! on one machine, because only their common kernel knows all mounts of an image.
//!
//! The image has all of its space from the beginning. If it took space only when it is written, a full disk would lose
//! data that a pod has synced: some kernels report such a write of a loop device as successful.
//!
//! Before a volume is mounted under a new fence, the driver stops all other mounts of its file system. So a process
//! that was left behind cannot write any more, and an image is never written through two mounts.
//!
//! A volume that cannot grow on a full disk keeps its size. `fstrim` gives unused space back to the disk until the
//! volume is attached again.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use container_runtime::errors::with_causes;
use container_runtime::files;
use container_runtime::refusal::Refusal;
use domain::driver::DRIVER_LOOP;
use rustix::fs::FallocateFlags;
use rustix::io::Errno;

use super::loop_device::{LoopDevice, unmount};
use super::programs::{self, Ended};
use super::shelf::Shelf;
use super::{VolumeDriver, VolumeError, VolumeHandle, VolumeStats, link, make_content_dir};
use crate::privacy;

const IMAGE_FILE: &str = "image";
/// The directory for the pod's data. Other files of the file system (`lost+found`) are beside it, and not visible to
/// the pod.
const DATA_DIR: &str = "data";
/// A smaller ext4 file system has no room for a journal.
const CAPACITY_BYTES_MIN: u64 = 4 << 20;
/// After an error the file system takes no writes, which could damage it further. Without `noinit_itable`, the kernel would
/// zero the inode tables that `resize2fs` has added, some seconds after the mount, and give their space back to the disk.
const MOUNT_OPTIONS: &str = "errors=remount-ro,nodev,noinit_itable";
/// `mkfs.ext4` and, later, the kernel would give reserved space back to the disk.
const KEEP_SPACE: &str = "nodiscard,lazy_itable_init=0,lazy_journal_init=0";
const PROGRAMS: [&str; 5] = ["losetup", "mkfs.ext4", "e2fsck", "resize2fs", "mount"];
/// ext4 does not use its last group of blocks if that would be smaller than this.
const REST_BYTES_MAX: u64 = 1 << 20;
/// The lowest exit code of e2fsck that means that errors are left.
const FSCK_ERRORS_LEFT: i32 = 4;

/// Volumes in image files below one root.
#[derive(Clone, Debug)]
pub struct LoopDriver {
    shelf: Shelf,
}

impl LoopDriver {
    /// The driver for the volumes below `root`, which is created when first needed.
    pub const fn new(root: PathBuf) -> Self {
        Self { shelf: Shelf::new(root) }
    }

    /// Tests the driver: creates a volume, mounts it, and removes it again. The error is the reason for which the
    /// driver cannot be used here.
    pub fn probe(dir: &Path) -> Result<(), Refusal> {
        const CONTENT: &str = "probe";
        if !rustix::process::geteuid().is_root() {
            return Err(Refusal::lasting("only root can mount an image".to_owned()));
        }
        if let Some(missing) = PROGRAMS.into_iter().find(|program| programs::find(program).is_none()) {
            return Err(Refusal::lasting(format!("this machine has no {missing}")));
        }
        let (driver, staging, target) = (Self::new(dir.join("storage")), dir.join("staging"), dir.join("target"));
        let handle = VolumeHandle::new(CONTENT);
        let tried = driver
            .create(&handle, CAPACITY_BYTES_MIN)
            .and_then(|()| driver.controller_publish(&handle, 1))
            .and_then(|()| driver.node_stage(&handle, 1, &staging))
            .and_then(|()| driver.node_publish(&handle, &staging, &target))
            .and_then(|()| driver.stop_all(CONTENT).map(|_| ()));
        let undone = driver.node_unstage(&handle, &staging).and_then(|()| driver.delete(&handle));
        // The files are deleted only if the volume was unmounted.
        let removed = undone.and_then(|()| files::remove_tree(dir).map_err(VolumeError::io(CONTENT, "deleting")));
        tried.and(removed).map_err(|error| match error {
            VolumeError::NoRoom { .. } | VolumeError::InUse { .. } => Refusal::passing(error.to_string()),
            // Another process may have the device or its mount for a moment.
            _ if with_causes(&error).contains("busy") => Refusal::passing(with_causes(&error)),
            _ => Refusal::of(with_causes(&error)),
        })
    }

    fn image(&self, handle: &str) -> Result<PathBuf, VolumeError> {
        Ok(self.shelf.volume_dir(handle)?.join(IMAGE_FILE))
    }

    /// The device that is mounted at `staging`.
    fn staged(handle: &str, staging: &Path) -> Result<Option<LoopDevice>, VolumeError> {
        LoopDevice::mounted_at(staging).map_err(VolumeError::io(handle, "looking for mounts of"))
    }

    fn devices(&self, handle: &str) -> Result<Vec<LoopDevice>, VolumeError> {
        let doing = "looking for loop devices of";
        LoopDevice::of(&self.image(handle)?).map_err(|said| VolumeError::io(handle, doing)(io::Error::other(said)))
    }

    /// Whether `device` has the present image of the volume, and its file system takes writes. It does not if the
    /// volume was taken away from this node, or was deleted and made again.
    fn is_usable(&self, handle: &str, device: LoopDevice) -> Result<bool, VolumeError> {
        if !self.devices(handle)?.contains(&device) {
            return Ok(false);
        }
        let takes_writes = device.file_system().and_then(|file_system| file_system.takes_writes());
        takes_writes.map_err(VolumeError::io(handle, "testing"))
    }

    /// Stops the file system of the image wherever it is mounted, and releases its devices that are not mounted.
    /// Returns the devices through which it could be written.
    fn stop_all(&self, handle: &str) -> Result<Vec<LoopDevice>, VolumeError> {
        let mut stopped = Vec::new();
        for device in self.devices(handle)? {
            let failed = |said| VolumeError::CannotRevoke { handle: handle.to_owned(), device: device.path(), said };
            let held = device.hold().map_err(|error| failed(error.to_string()))?;
            if held.is_none() || !self.devices(handle)?.contains(&device) {
                continue;
            }
            if !device.is_mounted() {
                device.detach().map_err(failed)?;
            } else if device.revoke().map_err(failed)? {
                stopped.push(device);
            }
        }
        Ok(stopped)
    }

    /// Takes the volume from all its holders.
    fn take_away(&self, handle: &str) -> Result<(), VolumeError> {
        for device in self.stop_all(handle)? {
            tracing::warn!(volume = handle, device = device.path(), "taken away from its former holder");
        }
        Ok(())
    }

    /// Makes an image with an empty file system, and all of its space.
    fn make_image(handle: &str, path: &Path, bytes: u64) -> Result<(), VolumeError> {
        let reserve_all = || {
            let file = File::options().create(true).truncate(false).write(true).open(path);
            let has_room = file.and_then(|file| reserve(&file, bytes)).map_err(VolumeError::io(handle, "making"))?;
            if has_room { Ok(()) } else { Err(VolumeError::NoRoom { handle: handle.to_owned(), bytes }) }
        };
        reserve_all()?;
        let options = ["-q", "-F", "-m", "0", "-E", KEEP_SPACE].map(OsString::from);
        let ended = programs::run("mkfs.ext4", options.into_iter().chain([path.into()]));
        if ended.code != Some(0) {
            return Err(failed(handle, "making", "mkfs.ext4", ended));
        }
        // On some file systems, `mkfs.ext4` can write zeros only by giving their space back.
        reserve_all()?;
        File::open(path).and_then(|file| file.sync_all()).map_err(VolumeError::io(handle, "making"))
    }

    /// Reserves the space that the image has lost, or that it never had. A volume with data is used even if its disk
    /// has no room for all of it.
    fn fill(&self, handle: &str) -> Result<(), VolumeError> {
        let file = File::options().write(true).open(self.image(handle)?).map_err(VolumeError::io(handle, "filling"))?;
        let bytes = file.metadata().map_err(VolumeError::io(handle, "filling"))?.len();
        if !reserve(&file, bytes).map_err(VolumeError::io(handle, "filling"))? {
            tracing::warn!(volume = handle, bytes, "the disk has no room for the whole volume, which may lose data");
        }
        Ok(())
    }

    /// Mounts the image through a new device, which the kernel releases with the mount.
    fn mount(&self, handle: &str, staging: &Path) -> Result<(), VolumeError> {
        let device =
            LoopDevice::attach(&self.image(handle)?).map_err(|ended| failed(handle, "attaching", "losetup", ended))?;
        let mounted = check(handle, device, &[])
            .and_then(|()| grow_unmounted(handle, device))
            .and_then(|()| self.fill(handle))
            .and_then(|()| mount_device(handle, device, staging));
        // From here on, the kernel releases the device with its last mount, or at once if there is none.
        let detached = device.detach().map_err(|said| {
            let ended = Ended { code: None, said, ..Ended::default() };
            failed(handle, "attaching", "losetup", ended)
        });
        mounted.and(detached)
    }
}

impl VolumeDriver for LoopDriver {
    fn name(&self) -> &str {
        DRIVER_LOOP
    }

    fn stored_fence(&self, handle: &VolumeHandle) -> Result<Option<u64>, VolumeError> {
        self.shelf.fence_beside(&handle.id, IMAGE_FILE)
    }

    fn create(&self, handle: &VolumeHandle, capacity_bytes: u64) -> Result<(), VolumeError> {
        let id = handle.id.as_str();
        let image = self.image(id)?;
        let _lock = self.shelf.lock(id)?;
        if image.exists() {
            return Ok(());
        }
        if capacity_bytes < CAPACITY_BYTES_MIN {
            let (bytes, bytes_min) = (capacity_bytes, CAPACITY_BYTES_MIN);
            return Err(VolumeError::TooSmall { handle: id.to_owned(), bytes, bytes_min });
        }
        // The image is created under another name, so that an image with its final name is always complete.
        let aside = image.with_extension("aside");
        let remove_aside = || files::remove_file(&aside).map_err(VolumeError::io(id, "making"));
        remove_aside()?;
        if let Err(error) = Self::make_image(id, &aside, capacity_bytes) {
            remove_aside()?;
            return Err(error);
        }
        fs::rename(&aside, &image).and_then(|()| files::sync_parent(&image)).map_err(VolumeError::io(id, "making"))
    }

    fn delete(&self, handle: &VolumeHandle) -> Result<(), VolumeError> {
        let id = handle.id.as_str();
        if !self.shelf.volume_dir(id)?.exists() {
            return self.shelf.remove(id);
        }
        let _lock = self.shelf.lock(id)?;
        self.take_away(id)?;
        self.shelf.remove(id)
    }

    fn controller_publish(&self, handle: &VolumeHandle, fence: u64) -> Result<(), VolumeError> {
        self.shelf.raise_fence(&handle.id, fence)
    }

    fn controller_expand(&self, handle: &VolumeHandle, capacity_bytes: u64) -> Result<(), VolumeError> {
        let id = handle.id.as_str();
        let image = self.image(id)?;
        let _lock = self.shelf.lock(id)?;
        let expand = || -> io::Result<bool> {
            let file = File::options().write(true).open(image)?;
            if capacity_bytes <= file.metadata()?.len() {
                return Ok(true);
            }
            let has_room = reserve(&file, capacity_bytes)?;
            file.sync_all()?;
            Ok(has_room)
        };
        match expand().map_err(VolumeError::io(id, "expanding"))? {
            true => Ok(()),
            false => Err(VolumeError::NoRoomToGrow { handle: id.to_owned(), bytes: capacity_bytes }),
        }
    }

    fn node_stage(&self, handle: &VolumeHandle, fence: u64, staging: &Path) -> Result<(), VolumeError> {
        let id = handle.id.as_str();
        let _lock = self.shelf.lock(id)?;
        self.shelf.compare(id, fence)?;
        let staged = Self::staged(id, staging)?;
        let is_usable = staged.map_or(Ok(false), |device| self.is_usable(id, device))?;
        if !is_usable {
            if staged.is_some() {
                unmount(staging).map_err(VolumeError::io(id, "unmounting"))?;
            }
            // The lock of the volume is of no use if its image is reached by a link from another volume.
            let image = File::open(self.image(id)?).and_then(|image| image.lock().map(|()| image));
            let _image = image.map_err(VolumeError::io(id, "locking"))?;
            self.take_away(id)?;
            self.mount(id, staging)?;
        }
        make_content_dir(&staging.join(DATA_DIR)).map_err(VolumeError::io(id, "staging"))
    }

    fn node_unstage(&self, handle: &VolumeHandle, staging: &Path) -> Result<(), VolumeError> {
        let id = handle.id.as_str();
        if !self.shelf.volume_dir(id)?.exists() {
            // The volume was deleted after a person asserted that this node is gone.
            unmount(staging).map_err(VolumeError::io(id, "unmounting"))?;
            return files::remove_empty_dirs(staging).map_err(VolumeError::io(id, "unstaging"));
        }
        let _lock = self.shelf.lock(id)?;
        if let Some(device) = Self::staged(id, staging)? {
            // A volume that was taken away has nothing to save, and would report an error.
            if self.is_usable(id, device)? {
                let sync = || File::open(staging).and_then(|root| Ok(rustix::fs::syncfs(root)?));
                sync().map_err(VolumeError::io(id, "syncing"))?;
            }
            let file = device.file().unwrap_or_default();
            let in_use = || VolumeError::InUse { handle: id.to_owned(), by: device.users() };
            unmount(staging).map_err(|error| match error.kind() {
                io::ErrorKind::ResourceBusy => in_use(),
                _ => VolumeError::io(id, "unmounting")(error),
            })?;
            // A sandbox that is being created at this moment may hold the mount a little longer.
            if !device.wait_detached(&file) {
                return Err(in_use());
            }
        }
        files::remove_empty_dirs(staging).map_err(VolumeError::io(id, "unstaging"))
    }

    fn node_publish(&self, handle: &VolumeHandle, staging: &Path, target: &Path) -> Result<(), VolumeError> {
        let id = handle.id.as_str();
        if Self::staged(id, staging)?.is_none() {
            return Err(VolumeError::NotAttached { handle: id.to_owned() });
        }
        link(id, &staging.join(DATA_DIR), target)
    }

    fn node_expand(&self, handle: &VolumeHandle, staging: &Path) -> Result<(), VolumeError> {
        let id = handle.id.as_str();
        let _lock = self.shelf.lock(id)?;
        let Some(device) = Self::staged(id, staging)? else {
            return Err(VolumeError::NotAttached { handle: id.to_owned() });
        };
        let device = device.path();
        let ended = programs::run("losetup", ["-c", &device]);
        if ended.code != Some(0) {
            return Err(failed(id, "expanding", "losetup", ended));
        }
        if file_system_fills(&device).map_err(VolumeError::io(id, "looking at"))? {
            return Ok(());
        }
        let ended = programs::run("resize2fs", [&device]);
        match ended.code {
            // The kernel may have given back the space of new parts that it filled with zeros.
            Some(0) => self.fill(id),
            // Root may lack this privilege, for example in a container.
            Some(_) => Err(VolumeError::GrowsLater { handle: id.to_owned(), said: ended.said }),
            None => Err(failed(id, "expanding", "resize2fs", ended)),
        }
    }

    fn node_stats(
        &self,
        handle: &VolumeHandle,
        staging: &Path,
        _capacity_bytes: u64,
    ) -> Result<VolumeStats, VolumeError> {
        let id = handle.id.as_str();
        if Self::staged(id, staging)?.is_none() {
            return Err(VolumeError::NotAttached { handle: id.to_owned() });
        }
        let found = rustix::fs::statvfs(staging).map_err(|errno| VolumeError::io(id, "measuring")(errno.into()))?;
        Ok(VolumeStats {
            capacity_bytes: found.f_blocks * found.f_frsize,
            used_bytes: (found.f_blocks - found.f_bfree) * found.f_frsize,
            available_bytes: found.f_bavail * found.f_frsize,
        })
    }
}

/// Reserves the first `bytes` of a file on its disk, and makes it that long. Returns `false`, and changes nothing, if
/// the disk has no room for them.
fn reserve(file: &File, bytes: u64) -> io::Result<bool> {
    const STAT_BLOCK_BYTES: u64 = 512;
    let metadata = file.metadata()?;
    let missing_bytes = bytes.saturating_sub(metadata.blocks().saturating_mul(STAT_BLOCK_BYTES));
    let disk = rustix::fs::fstatvfs(file)?;
    // Asked first, because the kernel would fill the disk before it finds that the rest does not fit.
    // Some file systems do not say how large they are.
    if 0 < disk.f_blocks && disk.f_bavail.saturating_mul(disk.f_frsize) < missing_bytes {
        return Ok(false);
    }
    match rustix::fs::fallocate(file, FallocateFlags::empty(), 0, bytes) {
        Ok(()) => Ok(true),
        Err(Errno::NOSPC | Errno::DQUOT) => {
            file.set_len(metadata.len())?;
            Ok(false)
        }
        // Such a file system takes its space at each write.
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => {
            tracing::warn!("the storage cannot reserve space: if it gets full, volumes may lose data");
            file.set_len(bytes.max(metadata.len()))?;
            Ok(true)
        }
        Err(errno) => Err(errno.into()),
    }
}

/// Replays the journal, and repairs all errors that can be repaired without a question. It checks the device instead of
/// the image, because the image seems to be mounted while a former holder still has it.
fn check(handle: &str, device: LoopDevice, more: &[&str]) -> Result<(), VolumeError> {
    let path = device.path();
    let ended = programs::run("e2fsck", ["-p"].iter().chain(more).chain([&path.as_str()]));
    match ended.code {
        Some(code) if code < FSCK_ERRORS_LEFT => Ok(()),
        Some(_) => Err(VolumeError::Damaged { handle: handle.to_owned(), said: ended.said }),
        None => Err(failed(handle, "checking", "e2fsck", ended)),
    }
}

/// Lets the file system fill an image that has become larger.
fn grow_unmounted(handle: &str, device: LoopDevice) -> Result<(), VolumeError> {
    let fills = file_system_fills(&device.path()).map_err(VolumeError::io(handle, "looking at"))?;
    if fills {
        return Ok(());
    }
    // `resize2fs` requires a full check before it grows a file system.
    check(handle, device, &["-f"])?;
    let ended = programs::run("resize2fs", [device.path()]);
    match ended.code {
        Some(0) => Ok(()),
        // The file system cannot become so large. It is used with its old size, after another check.
        Some(_) => {
            tracing::warn!(handle, said = ended.said, "the file system keeps its size");
            check(handle, device, &["-f"])
        }
        None => Err(failed(handle, "expanding", "resize2fs", ended)),
    }
}

/// Whether the file system is as large as its device, except for a rest that is too small to use.
fn file_system_fills(device: &str) -> io::Result<bool> {
    /// The position of the superblock, and of fields in it.
    const SUPERBLOCK_AT: u64 = 1_024;
    const BLOCKS_LOW: usize = 0x4;
    const BLOCK_SHIFT: usize = 0x18;
    const BLOCKS_HIGH: usize = 0x150;
    let mut file = File::open(device)?;
    let mut superblock = [0; 1_024];
    file.seek(SeekFrom::Start(SUPERBLOCK_AT))?;
    file.read_exact(&mut superblock)?;
    let number = |at: usize| -> u64 {
        let bytes: [u8; 4] = superblock[at..at + 4].try_into().expect("invariant: four bytes are four");
        u32::from_le_bytes(bytes).into()
    };
    let block_bytes = 1_024_u64.checked_shl(u32::try_from(number(BLOCK_SHIFT)).unwrap_or(u32::MAX)).unwrap_or(u64::MAX);
    let file_system_bytes = ((number(BLOCKS_HIGH) << 32) | number(BLOCKS_LOW)).saturating_mul(block_bytes);
    let device_bytes = file.seek(SeekFrom::End(0))?;
    Ok(device_bytes < file_system_bytes.saturating_add(REST_BYTES_MAX))
}

fn mount_device(handle: &str, device: LoopDevice, staging: &Path) -> Result<(), VolumeError> {
    // Another agent may delete the parent directories at the same time, because they are empty until a volume is
    // staged.
    let made = privacy::create_dir_all(staging).or_else(|_| privacy::create_dir_all(staging));
    made.map_err(VolumeError::io(handle, "mounting"))?;
    let source = device.path();
    let arguments = ["-t", "ext4", "-o", MOUNT_OPTIONS, &source].map(OsString::from);
    let ended = programs::run("mount", arguments.into_iter().chain([staging.into()]));
    if ended.code == Some(0) { Ok(()) } else { Err(failed(handle, "mounting", "mount", ended)) }
}

fn failed(handle: &str, doing: &'static str, program: &'static str, ended: Ended) -> VolumeError {
    VolumeError::ProgramFailed { handle: handle.to_owned(), doing, program, said: ended.said }
}
