//! Opens and makes files below a directory without following links, which a container may change at any moment.

use std::ffi::OsStr;
use std::io;
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::path::{Component, Path, PathBuf};

use rustix::fs::{FileType, Mode, OFlags};
use rustix::io::Errno;

/// A path to an open file, which stays valid if the file is renamed or replaced.
pub(super) fn by_descriptor(fd: &OwnedFd) -> PathBuf {
    PathBuf::from(format!("/proc/self/fd/{}", fd.as_raw_fd()))
}

pub(super) fn open_dir(path: &Path) -> io::Result<OwnedFd> {
    Ok(rustix::fs::open(path, OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?)
}

/// Opens a directory below another one, component by component, following no link.
pub(super) fn open_beneath(root: &OwnedFd, path: &Path) -> io::Result<OwnedFd> {
    walk_beneath(root, path, false)
}

/// The same, but creates missing directories.
pub(super) fn make_beneath(root: &OwnedFd, path: &Path) -> io::Result<OwnedFd> {
    walk_beneath(root, path, true)
}

/// Opens a file below a directory, following no link.
pub(super) fn open_file_beneath(root: &OwnedFd, path: &Path) -> io::Result<OwnedFd> {
    let (dir, name) = split_beneath(path)?;
    let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let file = rustix::fs::openat(open_beneath(root, dir)?, name, flags, Mode::empty())?;
    // The opened file may be a link itself.
    match FileType::from_raw_mode(rustix::fs::fstat(&file)?.st_mode) {
        FileType::Symlink => Err(Errno::LOOP.into()),
        _ => Ok(file),
    }
}

/// The same, making an empty one if there is none.
pub(super) fn make_file_beneath(root: &OwnedFd, path: &Path) -> io::Result<OwnedFd> {
    let (dir, name) = split_beneath(path)?;
    let flags = OFlags::CREATE | OFlags::EXCL | OFlags::WRONLY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    // An error is ignored here, because opening the file reports it.
    let _ = rustix::fs::openat(make_beneath(root, dir)?, name, flags, Mode::from_raw_mode(0o644));
    open_file_beneath(root, path)
}

fn split_beneath(path: &Path) -> io::Result<(&Path, &OsStr)> {
    path.parent().zip(path.file_name()).ok_or_else(|| io::ErrorKind::InvalidInput.into())
}

fn walk_beneath(root: &OwnedFd, path: &Path, makes_missing: bool) -> io::Result<OwnedFd> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mut dir = root.try_clone()?;
    for component in path.components() {
        let Component::Normal(name) = component else { continue };
        if makes_missing {
            // An error is ignored here, because opening the file reports it.
            let _ = rustix::fs::mkdirat(&dir, name, Mode::from_raw_mode(0o755));
        }
        dir = rustix::fs::openat(&dir, name, flags, Mode::empty())?;
    }
    Ok(dir)
}
