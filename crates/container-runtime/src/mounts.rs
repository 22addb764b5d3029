//! The mount points of a process, as the kernel lists them, and directories whose mounts are shared with sandboxes.

use std::ffi::OsString;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStringExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD};
use rustix::io::Errno;
use rustix::mount::{MountPropagationFlags, OpenTreeFlags, UnmountFlags};

/// The kernel's list of the mounts that this process sees.
const OWN_MOUNTS: &str = "/proc/self/mountinfo";

/// The properties of a mount that this project needs.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MountPoint {
    pub path: PathBuf,
    pub file_system: String,
}

/// The paths at which a device is mounted, in the order of the mounts. The device is named as by the kernel: major and
/// minor number with a colon between.
pub fn mounts_of_device(device: &str) -> io::Result<Vec<PathBuf>> {
    mounts_in(Path::new(OWN_MOUNTS), device)
}

/// The same for another process, from its list of mounts: `/proc/PID/mountinfo`.
pub fn mounts_in(list: &Path, device: &str) -> io::Result<Vec<PathBuf>> {
    let mounts = device_mounts(list)?.into_iter();
    Ok(mounts.filter(|(mounted, _)| mounted == device).map(|(_, path)| path).collect())
}

/// The device that is mounted at a path. If there are several, it is the last one, which covers the others.
pub fn device_mounted_at(path: &Path) -> io::Result<Option<String>> {
    Ok(device_mounts(Path::new(OWN_MOUNTS))?.into_iter().rev().find(|(_, at)| at == path).map(|(device, _)| device))
}

/// The device and the source of each mount at or below a path that shows a whole file system, and not only a directory of it.
pub fn file_systems_from(path: &Path) -> io::Result<Vec<(String, PathBuf)>> {
    let Some(path) = listed_path(path)? else { return Ok(Vec::new()) };
    let parse_whole = |line: &[u8]| {
        let (device, at) = parse_device(line)?;
        let mut fields = line.split(|&byte| byte == b' ');
        let is_whole = fields.nth(3)? == b"/";
        let source = fields.skip_while(|field| *field != b"-").nth(2)?;
        (is_whole && at.starts_with(&path)).then(|| (device, PathBuf::from(OsString::from_vec(unescape(source)))))
    };
    Ok(fs::read(OWN_MOUNTS)?.split(|&byte| byte == b'\n').filter_map(parse_whole).collect())
}

fn device_mounts(list: &Path) -> io::Result<Vec<(String, PathBuf)>> {
    let text = fs::read(list)?;
    Ok(text.split(|&byte| byte == b'\n').filter_map(parse_device).collect())
}

/// The mounts that this process sees, each path once, parents first.
pub fn mount_points() -> io::Result<Vec<MountPoint>> {
    let text = fs::read(OWN_MOUNTS)?;
    let mut mounts: Vec<MountPoint> = text.split(|&byte| byte == b'\n').filter_map(parse).collect();
    mounts.sort();
    mounts.dedup_by(|a, b| a.path == b.path);
    Ok(mounts)
}

/// The mount points strictly below a directory, deepest first: the order to unmount them in.
pub fn mounted_below(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let below = |mount: &MountPoint| mount.path != dir && mount.path.starts_with(dir);
    Ok(mount_points()?.into_iter().filter(below).map(|mount| mount.path).rev().collect())
}

/// Whether there is a mount at or below a path.
pub fn has_mounts_from(path: &Path) -> io::Result<bool> {
    Ok(!mounts_from(path)?.is_empty())
}

/// Detaches all mounts at and below a path, also stacked ones and those whose FUSE program is dead. It is no error if there are none.
/// A process that has files open in one of them can go on using these.
pub fn unmount_below(path: &Path) -> io::Result<()> {
    let mut mounts = mounts_from(path)?;
    while !mounts.is_empty() {
        let count = mounts.len();
        // A mount takes those below it along, so no path is looked up in a file system that may hang.
        mounts.dedup_by(|later, top| later.starts_with(top));
        for mount in &mounts {
            match rustix::mount::unmount(mount, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW) {
                // It may have gone with one of its peers.
                Ok(()) | Err(Errno::INVAL | Errno::NOENT) => {}
                Err(errno) => return Err(errno.into()),
            }
        }
        mounts = mounts_from(path)?;
        if mounts.len() >= count {
            let message = format!("{} is still mounted", mounts[0].display());
            return Err(io::Error::new(io::ErrorKind::ResourceBusy, message));
        }
    }
    Ok(())
}

/// Makes a directory a shared mount, unless it is one. Refuses one with other mounts, which [`end_sharing`] would take away.
pub fn share(dir: &Path) -> io::Result<()> {
    if !is_bound_to_itself(dir)? {
        if let Some(mount) = mounts_from(dir)?.first() {
            return Err(io::Error::other(format!("{} is a mount point: unmount it", mount.display())));
        }
        rustix::mount::mount_bind(dir, dir)?;
        // As a peer of the mount above it, it would get each mount twice, and pass it to other namespaces of the machine.
        rustix::mount::mount_change(dir, MountPropagationFlags::PRIVATE)?;
    }
    Ok(rustix::mount::mount_change(dir, MountPropagationFlags::SHARED)?)
}

/// Detaches the mount of [`share`] with all mounts below it. Any other directory keeps its mounts.
pub fn end_sharing(dir: &Path) -> io::Result<()> {
    if is_bound_to_itself(dir)? { unmount_below(dir) } else { Ok(()) }
}

fn is_bound_to_itself(dir: &Path) -> io::Result<bool> {
    let Some(dir) = listed_path(dir)? else { return Ok(false) };
    let Some((parent, name)) = dir.parent().zip(dir.file_name()) else { return Ok(false) };
    if !dir.try_exists()? || device_mounted_at(&dir)?.is_none() {
        return Ok(false);
    }
    // A copy of the parent's mount shows the directory that is covered.
    let flags = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC;
    let copy = match rustix::mount::open_tree(CWD, parent, flags) {
        // A user who may not mount has shared nothing.
        Err(Errno::PERM) => return Ok(false),
        copy => copy?,
    };
    let covered = rustix::fs::statat(copy, name, AtFlags::SYMLINK_NOFOLLOW)?;
    let shown = rustix::fs::stat(&dir)?;
    Ok(covered.st_dev == shown.st_dev && covered.st_ino == shown.st_ino)
}

/// The mount point of each mount at or below a path, parents first.
fn mounts_from(path: &Path) -> io::Result<Vec<PathBuf>> {
    let Some(path) = listed_path(path)? else { return Ok(Vec::new()) };
    let all = device_mounts(Path::new(OWN_MOUNTS))?.into_iter().map(|(_, at)| at);
    let mut mounts: Vec<PathBuf> = all.filter(|at| at.starts_with(&path)).collect();
    mounts.sort();
    Ok(mounts)
}

/// A path as the kernel would list it; `None` if its parent is missing. Its last part is not looked up, because a dead mount fails that.
fn listed_path(path: &Path) -> io::Result<Option<PathBuf>> {
    let path = std::path::absolute(path)?;
    let (parent, name) = path.parent().zip(path.file_name()).ok_or(io::ErrorKind::InvalidInput)?;
    match fs::canonicalize(parent) {
        Ok(parent) => Ok(Some(parent.join(name))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn parse(line: &[u8]) -> Option<MountPoint> {
    let mut fields = line.split(|&byte| byte == b' ');
    let path = PathBuf::from(OsString::from_vec(unescape(fields.nth(4)?)));
    // Optional fields end with a dash.
    let file_system = fields.skip_while(|field| *field != b"-").nth(1)?;
    Some(MountPoint { path, file_system: String::from_utf8_lossy(file_system).into_owned() })
}

fn parse_device(line: &[u8]) -> Option<(String, PathBuf)> {
    let mut fields = line.split(|&byte| byte == b' ');
    let device = String::from_utf8_lossy(fields.nth(2)?).into_owned();
    Some((device, PathBuf::from(OsString::from_vec(unescape(fields.nth(1)?)))))
}

/// Blanks and the like are written as a backslash and three octal digits.
fn unescape(field: &[u8]) -> Vec<u8> {
    let mut plain = Vec::with_capacity(field.len());
    let mut rest = field;
    while let Some((&byte, after)) = rest.split_first() {
        let code = (byte == b'\\').then(|| after.get(..3)).flatten();
        let code = code.and_then(|digits| u8::from_str_radix(std::str::from_utf8(digits).ok()?, 8).ok());
        match code {
            Some(code) => {
                plain.push(code);
                rest = &after[3..];
            }
            None => {
                plain.push(byte);
                rest = after;
            }
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_read_with_its_escapes_and_optional_fields() {
        let line = br"36 35 98:0 /mnt1 /mnt\0402/x\134y rw,noatime master:1 propagate_from:2 - ext3 /dev/root rw";
        let mount = parse(line).unwrap();
        assert_eq!(mount, MountPoint { path: r"/mnt 2/x\y".into(), file_system: "ext3".to_owned() });
        assert_eq!(parse(b"36 35"), None);
    }

    #[test]
    fn a_line_names_a_device_and_its_path() {
        let line = br"42 27 7:3 / /mnt\040a rw,nodev shared:5 - ext4 /dev/loop3 rw,errors=remount-ro";
        assert_eq!(parse_device(line), Some(("7:3".to_owned(), "/mnt a".into())));
        assert_eq!(parse_device(b"42 27 7:3 /"), None);
    }

    #[test]
    fn a_path_without_mounts_is_unmounted_already() {
        let dir = tempfile::tempdir().unwrap();
        for below in ["", "missing", "missing/too"] {
            unmount_below(&dir.path().join(below)).unwrap();
            end_sharing(&dir.path().join(below)).unwrap();
        }
    }

    #[test]
    #[ignore = "needs root"]
    fn nothing_is_deleted_through_a_mount_and_only_a_shared_directory_loses_its_mounts() {
        let dir = tempfile::tempdir().unwrap();
        let [data, tree, target] = ["data", "tree", "tree/a/target"].map(|name| dir.path().join(name));
        fs::create_dir_all(&target).unwrap();
        fs::create_dir(&data).unwrap();
        fs::write(data.join("file"), "").unwrap();
        let bind = || rustix::mount::mount_bind(&data, &target).unwrap();

        bind();
        end_sharing(&tree).unwrap();
        assert!(share(&tree).is_err());
        for path in [&tree, &target] {
            assert_eq!(crate::files::remove_tree(path).unwrap_err().kind(), io::ErrorKind::ResourceBusy);
        }
        rustix::mount::mount_change(&target, MountPropagationFlags::PRIVATE).unwrap();
        bind();
        unmount_below(&tree).unwrap();

        share(&tree).unwrap();
        bind();
        share(&tree).unwrap();
        assert_eq!(mounts_from(&tree).unwrap().len(), 2);
        end_sharing(&tree).unwrap();
        crate::files::remove_tree(&tree).unwrap();
        assert!(data.join("file").exists() && !tree.exists());
    }

    #[test]
    fn the_root_is_mounted() {
        assert!(mount_points().unwrap().iter().any(|mount| mount.path == Path::new("/")));
    }
}
