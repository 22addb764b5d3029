//! The ext4 file system on a loop device: whether it takes writes, and how it is stopped for everybody who uses it.
//!
//! A write is the only test that holds for every kernel: some do not show that a file system has stopped, and some let
//! direct I/O pass after an error.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use rustix::fd::OwnedFd;
use rustix::fs::{Mode, OFlags, StatVfs};
use rustix::io::Errno;
use rustix::mount::{
    FsMountFlags, FsOpenFlags, MountAttrFlags, fsconfig_create, fsconfig_set_flag, fsconfig_set_string, fsmount, fsopen,
};
use sys::ext4::{Stop, shut_down};

/// A file beside the data of pods, which is written to test the file system.
const TEST_FILE: &str = "write-test";
const BLOCK_BYTES: usize = 4_096;

/// Direct I/O needs an aligned buffer.
#[repr(align(4096))]
struct Block([u8; BLOCK_BYTES]);

static ZEROS: Block = Block([0; BLOCK_BYTES]);

/// A file system that is mounted somewhere.
#[derive(Debug)]
pub(super) struct FileSystem {
    root: OwnedFd,
    /// The kernel removes the mount when this is closed.
    _mount: OwnedFd,
}

impl FileSystem {
    /// Opens the file system of a device. A path would not do, because another mount may cover it. Here the kernel adds
    /// a mount that has no path, and that ends with this value.
    pub(super) fn open(device: &str, device_id: u64) -> io::Result<Self> {
        let mount = match mount_without_path(device, false) {
            // A file system that was mounted read-only can only be mounted in the same way again.
            Err(Errno::BUSY) => mount_without_path(device, true),
            mounted => mounted,
        }?;
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let root = rustix::fs::openat(&mount, ".", flags, Mode::empty())?;
        // To stop another file system of the machine would be a disaster.
        if rustix::fs::fstat(&root)?.st_dev != device_id {
            return Err(io::Error::other(format!("{device} has another file system than expected")));
        }
        Ok(Self { root, _mount: mount })
    }

    /// Whether the file system takes writes.
    pub(super) fn takes_writes(&self) -> io::Result<bool> {
        match self.write_test_file() {
            // A full file system takes writes to existing blocks.
            Ok(_) | Err(Errno::NOSPC) => Ok(true),
            Err(errno) if is_stopped(errno) => Ok(false),
            Err(errno) => Err(errno.into()),
        }
    }

    /// The numbers of its blocks.
    pub(super) fn usage(&self) -> io::Result<StatVfs> {
        Ok(rustix::fs::fstatvfs(&self.root)?)
    }

    /// Saves all data, stops the file system, and tests that it refuses a write. Returns whether it took writes before.
    pub(super) fn stop(&self) -> io::Result<bool> {
        let tested = self.write_test_file();
        let took_writes = !matches!(tested, Err(errno) if is_stopped(errno));
        // An orderly stop is not possible after an error of the file system, or while it is frozen.
        shut_down(&self.root, Stop::Orderly).or_else(|_| shut_down(&self.root, Stop::AtOnce))?;
        // The block exists already, so nothing but the stop can refuse it.
        let written = match tested {
            Ok(file) => write_block(&file),
            Err(_) => self.write_test_file().map(|_| ()),
        };
        match written {
            Err(errno) if is_stopped(errno) => Ok(took_writes),
            Err(errno) => Err(errno.into()),
            Ok(()) => Err(io::Error::other("the file system still takes writes")),
        }
    }

    /// Stops the file system in this way, and tests that it refuses a write. Nothing is written before.
    pub(super) fn abort(&self, stop: Stop) -> io::Result<()> {
        shut_down(&self.root, stop)?;
        if self.takes_writes()? { Err(io::Error::other("the file system still takes writes")) } else { Ok(()) }
    }

    /// Writes a new block by direct I/O: that changes the data and the journal.
    fn write_test_file(&self) -> rustix::io::Result<File> {
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::DIRECT | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let file = rustix::fs::openat(&self.root, TEST_FILE, flags, Mode::RUSR | Mode::WUSR)?;
        rustix::fs::ftruncate(&file, 0)?;
        let file = File::from(file);
        write_block(&file)?;
        Ok(file)
    }
}

fn write_block(file: &File) -> rustix::io::Result<()> {
    file.write_all_at(&ZEROS.0, 0).map_err(|error| Errno::from_io_error(&error).unwrap_or(Errno::IO))
}

/// Whether a write failed because the file system does not take any.
fn is_stopped(errno: Errno) -> bool {
    matches!(errno, Errno::IO | Errno::ROFS)
}

fn mount_without_path(device: &str, is_read_only: bool) -> rustix::io::Result<OwnedFd> {
    let context = fsopen("ext4", FsOpenFlags::FSOPEN_CLOEXEC)?;
    fsconfig_set_string(&context, "source", device)?;
    if is_read_only {
        fsconfig_set_flag(&context, "ro")?;
    }
    fsconfig_create(&context)?;
    fsmount(&context, FsMountFlags::FSMOUNT_CLOEXEC, MountAttrFlags::empty())
}
