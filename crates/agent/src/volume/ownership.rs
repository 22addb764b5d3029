//! Gives the content of a volume to a group, so that containers that are not root can write to it. Links are not
//! followed, because a pod may have created links that lead out of its volume.

use std::ffi::OsStr;
use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Dir, FileType, Mode, OFlags, Stat};
use rustix::process::Gid;

/// The permissions that the group gets for files.
const FILE_MODE: u32 = 0o660;
/// The permissions that the group gets for directories. New files in them belong to the group, too.
const DIR_MODE: u32 = 0o2_770;

/// The walk enters no deeper directories. Each level takes stack and open files.
const DEPTH_MAX: usize = 128;
/// The directory that `mkfs.ext4` leaves at the root of a file system.
pub(crate) const LOST_AND_FOUND: &str = "lost+found";

/// The `fsGroupChangePolicy` of Kubernetes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GroupPolicy {
    Always,
    OnRootMismatch,
}

/// A file or a directory that only its owner could use, until it was given to a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ChangedMode {
    /// Relative to the volume.
    pub(crate) path: PathBuf,
    pub(crate) before: u32,
    pub(crate) after: u32,
}

/// Gives everything below `root` to a group. The root itself comes last, so that it tells whether an earlier call has ended.
/// Returns the private entry that is nearest to the root, if there was one.
pub(crate) fn give_to_group(root: &Path, group: u32, policy: GroupPolicy) -> io::Result<Option<ChangedMode>> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    let root = rustix::fs::openat(CWD, root, flags, Mode::empty())?;
    let stat = rustix::fs::fstat(&root)?;
    if policy == GroupPolicy::OnRootMismatch && stat.st_gid == group && stat.st_mode & DIR_MODE == DIR_MODE {
        return Ok(None);
    }
    let mut walk = Walk { group: Gid::from_raw(group), path: PathBuf::new(), changed: None };
    walk.give(&root, &stat)?;
    Ok(walk.changed)
}

struct Walk {
    group: Gid,
    /// The present entry.
    path: PathBuf,
    changed: Option<ChangedMode>,
}

impl Walk {
    fn give(&mut self, entry: &OwnedFd, stat: &Stat) -> io::Result<()> {
        let own = format!("/proc/self/fd/{}", entry.as_raw_fd());
        let kind = FileType::from_raw_mode(stat.st_mode);
        if kind == FileType::Directory && self.path.components().count() >= DEPTH_MAX {
            tracing::warn!(dir = %self.path.display(), "fsGroup skips the content of a directory that is nested too deeply");
        } else if kind == FileType::Directory {
            let listed =
                rustix::fs::openat(CWD, &own, OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC, Mode::empty())?;
            self.give_content(listed.as_fd())?;
        }
        rustix::fs::chownat(entry, c"", None, Some(self.group), AtFlags::EMPTY_PATH)?;
        let more = match kind {
            FileType::Directory => DIR_MODE,
            FileType::RegularFile => FILE_MODE,
            _ => return Ok(()),
        };
        let before = stat.st_mode & 0o7_777;
        self.note(before, before | more);
        Ok(rustix::fs::chmod(&own, Mode::from_raw_mode(before | more))?)
    }

    fn give_content(&mut self, dir: BorrowedFd<'_>) -> io::Result<()> {
        for entry in Dir::read_from(dir)? {
            let entry = entry?;
            if matches!(entry.file_name().to_bytes(), b"." | b"..") {
                continue;
            }
            let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
            self.path.push(OsStr::from_bytes(entry.file_name().to_bytes()));
            match rustix::fs::openat(dir, entry.file_name(), flags, Mode::empty()) {
                Ok(entry) => self.give(&entry, &rustix::fs::fstat(&entry)?)?,
                // Another pod of this node may use the volume, and delete files at the same time.
                Err(rustix::io::Errno::NOENT) => {}
                Err(errno) => return Err(errno.into()),
            }
            self.path.pop();
        }
        Ok(())
    }

    fn note(&mut self, before: u32, after: u32) {
        let is_private = before & 0o077 == 0 && self.path != Path::new(LOST_AND_FOUND);
        let depth = |path: &Path| path.components().count();
        if is_private && self.changed.as_ref().is_none_or(|known| depth(&self.path) < depth(&known.path)) {
            self.changed = Some(ChangedMode { path: self.path.clone(), before, after });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, symlink};

    #[test]
    fn the_walk_has_a_limited_depth_and_names_the_highest_private_entry() {
        let dir = tempfile::tempdir().unwrap();
        let at = |depth: usize| dir.path().join("d/".repeat(depth));
        fs::create_dir_all(at(DEPTH_MAX + 1)).unwrap();
        for depth in 1..=DEPTH_MAX + 1 {
            fs::set_permissions(at(depth), fs::Permissions::from_mode(0o700)).unwrap();
        }
        let changed = give_to_group(dir.path(), rustix::process::getegid().as_raw(), GroupPolicy::Always).unwrap();
        assert_eq!(changed, Some(ChangedMode { path: "d".into(), before: 0o700, after: 0o2_770 }));
        let mode = |depth| fs::metadata(at(depth)).unwrap().mode() & 0o7_777;
        assert_eq!((mode(DEPTH_MAX), mode(DEPTH_MAX + 1)), (0o2_770, 0o700));
    }

    #[test]
    #[ignore = "needs root"]
    fn everything_in_a_volume_goes_to_the_group_and_nothing_behind_a_link() {
        assert!(rustix::process::geteuid().is_root(), "this test needs root");
        let dir = tempfile::tempdir().unwrap();
        let outside = dir.path().join("outside");
        fs::write(&outside, "").unwrap();
        fs::set_permissions(&outside, fs::Permissions::from_mode(0o600)).unwrap();
        let root = dir.path().join("volume");
        fs::create_dir_all(root.join("a/b")).unwrap();
        fs::write(root.join("a/b/file"), "").unwrap();
        symlink(&outside, root.join("a/out")).unwrap();
        give_to_group(&root, 1_234, GroupPolicy::OnRootMismatch).unwrap();
        for (path, mode) in [("", 0o2_775), ("a/b", 0o2_775), ("a/b/file", 0o664)] {
            let found = fs::metadata(root.join(path)).unwrap();
            assert_eq!((found.gid(), found.mode() & 0o7_777), (1_234, mode), "{path}");
        }
        let outside = fs::metadata(&outside).unwrap();
        assert_eq!((outside.gid(), outside.mode() & 0o7_777), (0, 0o600));
    }
}
