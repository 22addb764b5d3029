//! The block devices behind the mounts of a driver. A file system outlives its unmount while it has another mount in any namespace, or
//! an open file, and it writes to its disk when that ends.

use std::fs;
use std::io;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use container_runtime::mounts::{file_systems_from, mounts_of_device};
use rustix::fs::{Mode, OFlags, major, makedev, minor};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};

use crate::volume::users_of;

/// A block device with a file system.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Disk {
    /// The device number that its mounts and files show. Btrfs makes one up.
    file_system: u64,
    device: u64,
    /// Tells it from a later disk with the same number; `None` before Linux 5.15.
    sequence: Option<String>,
}

impl Disk {
    /// The disks that are mounted at or below a path. A directory of a larger file system is none.
    pub(super) fn mounted_from(path: &Path) -> io::Result<Vec<Self>> {
        let mut disks = Vec::new();
        for (number, source) in file_systems_from(path)? {
            let file_system = parse_number(&number).ok_or(io::ErrorKind::InvalidData)?;
            let device = if major(file_system) == 0 { block_device_at(&source) } else { Some(file_system) };
            if let Some(device) = device {
                disks.push(Self { file_system, device, sequence: sequence(device)? });
            }
        }
        Ok(disks)
    }

    /// Names the mount or the processes that keep it in use, if there are any.
    pub(super) fn user(&self) -> io::Result<Option<String>> {
        if sequence(self.device)? != self.sequence {
            return Ok(None);
        }
        let number = format_number(self.file_system);
        if let Some(mount) = mounts_of_device(&number)?.first() {
            return Ok(Some(format!("the mount at {}", mount.display())));
        }
        let processes = || Some(users_of(self.file_system, &number)).filter(|users| !users.is_empty());
        // An agent in a container may lack the file of the device.
        let Some(path) = self.path()? else { return Ok(processes()) };
        // The kernel refuses this for as long as the file system exists.
        match rustix::fs::open(&path, OFlags::RDONLY | OFlags::EXCL | OFlags::CLOEXEC, Mode::empty()) {
            Ok(_) | Err(Errno::NXIO | Errno::NODEV | Errno::NOMEDIUM) => Ok(None),
            Err(Errno::BUSY) => Ok(processes().or_else(|| Some(format!("an unknown holder of {}", path.display())))),
            Err(errno) => Err(errno.into()),
        }
    }

    fn path(&self) -> io::Result<Option<PathBuf>> {
        let properties = attribute(self.device, "uevent")?.unwrap_or_default();
        let name = properties.lines().find_map(|line| line.strip_prefix("DEVNAME="));
        Ok(name.map(|name| Path::new("/dev").join(name)).filter(|path| block_device_at(path) == Some(self.device)))
    }
}

fn block_device_at(path: &Path) -> Option<u64> {
    // The source of a mount may be any text, or a path in a file system that hangs.
    if !path.starts_with("/dev") {
        return None;
    }
    let file = fs::metadata(path).ok()?;
    file.file_type().is_block_device().then(|| file.rdev())
}

fn sequence(device: u64) -> io::Result<Option<String>> {
    let is_partition = attribute(device, "partition")?.is_some();
    attribute(device, if is_partition { "../diskseq" } else { "diskseq" })
}

fn attribute(device: u64, name: &str) -> io::Result<Option<String>> {
    match fs::read_to_string(format!("/sys/dev/block/{}/{name}", format_number(device))) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        text => text.map(Some),
    }
}

fn parse_number(text: &str) -> Option<u64> {
    let (major, minor) = text.split_once(':')?;
    Some(makedev(major.parse().ok()?, minor.parse().ok()?))
}

fn format_number(device: u64) -> String {
    format!("{}:{}", major(device), minor(device))
}
