//! Loop devices, as the kernel lists them: finds those of a file and their mounts, and releases both.

use std::ffi::OsStr;
use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use container_runtime::mounts::{device_mounted_at, mounts_of_device};
use rustix::fs::{major, makedev, minor};
use rustix::io::Errno;
use rustix::mount::UnmountFlags;

use super::ext4::FileSystem;
use super::programs::{self, Ended};
use super::users::users_of;

/// The directory in which the kernel lists block devices.
const BLOCK_DEVICES: &str = "/sys/block";
/// How long to wait until a device is free after its last mount is gone, and until its requests have ended after a
/// writer was cut off.
const SETTLE_MAX: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(2);
/// The file that gives out free devices. Programs lock it while they take one, as systemd does.
const LOOP_CONTROL: &str = "/dev/loop-control";
/// How long to wait for that lock. Its holder may be paused.
const TURN_MAX: Duration = Duration::from_millis(200);
/// The major number of loop devices.
const LOOP_MAJOR: u32 = 7;
/// The text that the kernel appends to the name of a deleted file.
const DELETED: &str = " (deleted)";

/// A loop device, by its number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LoopDevice(u32);

impl LoopDevice {
    /// The device with a path such as `/dev/loop3`.
    pub(super) fn named(path: &str) -> Option<Self> {
        path.strip_prefix("/dev/loop")?.parse().ok().map(Self)
    }

    /// Gives an image a free device. The error is the result of `losetup`.
    pub(super) fn attach(image: &Path) -> Result<Self, Ended> {
        // A `losetup` that loses the free device to another one sleeps for 200 ms. The lock only avoids that.
        let _turn = lock_within(Path::new(LOOP_CONTROL), TURN_MAX);
        let ended = programs::run("losetup", [OsStr::new("--find"), OsStr::new("--show"), image.as_os_str()]);
        Self::named(&ended.stdout).filter(|_| ended.code == Some(0)).ok_or(ended)
    }

    /// The devices of a file, whichever path they were given. Two mounts of one image would destroy its file system,
    /// and bind mounts, links and containers lead to one image by several paths.
    pub(super) fn of(image: &Path) -> Result<Vec<Self>, String> {
        const COLUMNS: &str = "NAME,BACK-INO,BACK-MAJ:MIN";
        let file = match fs::metadata(image) {
            Ok(file) => file,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(error.to_string()),
        };
        if attached().map_err(|error| error.to_string())?.is_empty() {
            return Ok(Vec::new());
        }
        let ended = programs::run("losetup", ["--list", "--noheadings", "--output", COLUMNS]);
        if ended.code != Some(0) {
            return Err(format!("losetup failed: {}", ended.said));
        }
        let file = (file.ino(), format!("{}:{}", major(file.dev()), minor(file.dev())));
        Ok(ended.stdout.lines().filter_map(listed).filter(|(_, backing)| *backing == file).map(|(it, _)| it).collect())
    }

    /// The device that is mounted at a path, and the one that is seen there if there are several.
    pub(super) fn mounted_at(path: &Path) -> io::Result<Option<Self>> {
        let device = device_mounted_at(path)?;
        Ok(device.and_then(|device| device.strip_prefix(&format!("{LOOP_MAJOR}:"))?.parse().ok()).map(Self))
    }

    /// The path of the device.
    pub(super) fn path(self) -> String {
        format!("/dev/loop{}", self.0)
    }

    /// The mounts of the device that this process sees.
    pub(super) fn mounts(self) -> io::Result<Vec<PathBuf>> {
        mounts_of_device(&format!("{LOOP_MAJOR}:{}", self.0))
    }

    /// The processes that keep its file system in use, or the device itself if none is found.
    pub(super) fn users(self) -> String {
        let users = users_of(makedev(LOOP_MAJOR, self.0), &format!("{LOOP_MAJOR}:{}", self.0));
        if users.is_empty() { format!("{}, which is mounted somewhere", self.path()) } else { users }
    }

    /// Whether its file system is mounted anywhere, also in mount namespaces that this process does not see.
    pub(super) fn is_mounted(self) -> bool {
        self.file_system_facts().is_dir()
    }

    /// Opens the device. The kernel gives a free number to the next file at once, also to that of another cluster, but not while
    /// the device is open. So check the file after this call, and act before closing. `None` if it is being released.
    pub(super) fn hold(self) -> io::Result<Option<File>> {
        match File::open(self.path()) {
            Err(error) if Errno::from_io_error(&error) == Some(Errno::NXIO) => Ok(None),
            opened => opened.map(Some),
        }
    }

    /// Releases the device. While it is mounted or open, the kernel does this when the last user is gone.
    pub(super) fn detach(self) -> Result<(), String> {
        let ended = programs::run("losetup", ["-d", &self.path()]);
        if ended.code == Some(0) { Ok(()) } else { Err(ended.said) }
    }

    /// The path of its file; `None` if it is free.
    pub(super) fn file(self) -> Option<PathBuf> {
        let file = fs::read_to_string(self.block_device().join("loop/backing_file")).ok()?;
        let file = file.trim_end_matches('\n');
        Some(file.strip_suffix(DELETED).unwrap_or(file).into())
    }

    /// Waits until the device does not have this file any more; returns whether that has happened.
    pub(super) fn wait_detached(self, file: &Path) -> bool {
        wait_until(|| self.file().as_deref() != Some(file))
    }

    /// The file system, which must be mounted somewhere.
    pub(super) fn file_system(self) -> io::Result<FileSystem> {
        FileSystem::open(&self.path(), makedev(LOOP_MAJOR, self.0))
    }

    /// The kernel's setting with the number of blocks that the file system gives to no file. It ends with the last mount.
    pub(super) fn reserve_setting(self) -> PathBuf {
        self.file_system_facts().join("reserved_clusters")
    }

    /// Stops the file system for all its mounts. When this returns, all data is in the file, and no process can write
    /// any more. Returns whether one could before.
    pub(super) fn revoke(self) -> Result<bool, String> {
        let stopped = self.file_system().and_then(|file_system| file_system.stop());
        let took_writes = stopped.map_err(|error| format!("stopping its file system: {error}"))?;
        // Outstanding requests must end before the next holder writes.
        let synced = File::open(self.path()).and_then(|device| device.sync_all());
        synced.map_err(|error| format!("syncing {}: {error}", self.path()))?;
        if wait_until(|| self.is_idle()) { Ok(took_writes) } else { Err("it still has requests under way".to_owned()) }
    }

    fn is_idle(self) -> bool {
        let inflight = fs::read_to_string(self.block_device().join("inflight")).unwrap_or_default();
        inflight.split_whitespace().all(|count| count == "0")
    }

    fn block_device(self) -> PathBuf {
        Path::new(BLOCK_DEVICES).join(format!("loop{}", self.0))
    }

    /// The kernel's directory for the file system, which exists while it is mounted anywhere.
    fn file_system_facts(self) -> PathBuf {
        PathBuf::from(format!("/sys/fs/ext4/loop{}", self.0))
    }
}

/// Unmounts and frees every loop device whose file is below `dir`, when no process uses it any more.
pub(super) fn release_below(dir: &Path) -> io::Result<()> {
    let below = attached()?.into_iter().filter(|(_, file)| file.starts_with(dir));
    below.into_iter().try_for_each(|(device, file)| release(device, &file))
}

/// Unmounts and frees a device, unless it has another file by now.
fn release(device: LoopDevice, file: &Path) -> io::Result<()> {
    if let Some(_held) = device.hold()?
        && device.file().as_deref() == Some(file)
    {
        device.mounts()?.iter().rev().try_for_each(|mount| unmount(mount))?;
        device.detach().map_err(io::Error::other)?;
    }
    if device.wait_detached(file) {
        return Ok(());
    }
    Err(io::Error::other(format!("{}, which shows {}, is still mounted somewhere", device.path(), file.display())))
}

/// Unmounts a path. It is no error if no file system is mounted there.
pub(super) fn unmount(path: &Path) -> io::Result<()> {
    let mut last = Ok(());
    // A process that is just being started has the files of this process open until it executes its program.
    wait_until(|| {
        last = rustix::mount::unmount(path, UnmountFlags::empty());
        last != Err(Errno::BUSY)
    });
    match last {
        // The path is not a mount point, or does not exist.
        Ok(()) | Err(Errno::INVAL | Errno::NOENT) => Ok(()),
        Err(errno) => Err(errno.into()),
    }
}

/// All devices that have a file, each with its file.
fn attached() -> io::Result<Vec<(LoopDevice, PathBuf)>> {
    let mut devices = Vec::new();
    for entry in fs::read_dir(BLOCK_DEVICES)? {
        let entry = entry?;
        let number = entry.file_name().to_str().and_then(|name| name.strip_prefix("loop")?.parse().ok());
        let device = number.map(LoopDevice);
        devices.extend(device.and_then(|device| Some((device, device.file()?))));
    }
    devices.sort_unstable();
    Ok(devices)
}

/// Reads a line of `losetup --list`: the device, and the inode and the device number of its file.
fn listed(line: &str) -> Option<(LoopDevice, (u64, String))> {
    let mut columns = line.split_whitespace();
    let device = LoopDevice::named(columns.next()?)?;
    Some((device, (columns.next()?.parse().ok()?, columns.next()?.to_owned())))
}

fn wait_until(mut is_done: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + SETTLE_MAX;
    loop {
        if is_done() {
            return true;
        }
        if deadline <= Instant::now() {
            return false;
        }
        std::thread::sleep(POLL);
    }
}

/// Locks a file. `None` if that fails, or takes too long.
fn lock_within(path: &Path, patience: Duration) -> Option<File> {
    let (file, deadline) = (File::open(path).ok()?, Instant::now() + patience);
    loop {
        match file.try_lock() {
            Ok(()) => return Some(file),
            Err(TryLockError::WouldBlock) if Instant::now() < deadline => std::thread::sleep(POLL),
            Err(_) => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_is_listed_with_the_identity_of_its_file() {
        assert_eq!(listed("/dev/loop3 10010669      254:0  "), Some((LoopDevice(3), (10_010_669, "254:0".to_owned()))));
        assert_eq!(listed("/dev/loop3"), None, "the kernel does not say which file it has");
    }

    #[test]
    #[ignore = "needs root and loop devices"]
    fn a_device_whose_number_was_given_to_another_file_is_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let [former, present] = ["former", "present"].map(|name| dir.path().canonicalize().unwrap().join(name));
        File::create(&present).unwrap().set_len(1 << 20).unwrap();
        let ended = programs::run("losetup", ["--find", "--show", present.to_str().unwrap()]);
        let device = LoopDevice::named(&ended.stdout).expect(&ended.said);
        let released = release(device, &former);
        let kept = device.file();
        release(device, &present).unwrap();
        released.unwrap();
        assert_eq!(kept, Some(present));
    }

    #[test]
    fn the_holder_of_a_lock_delays_others_only_for_a_time() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let held = lock_within(file.path(), Duration::ZERO);
        assert!(held.is_some() && lock_within(file.path(), POLL).is_none());
        drop(held);
        assert!(lock_within(file.path(), Duration::from_secs(60)).is_some());
    }
}
