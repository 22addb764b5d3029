//! Volumes that are kept in memory: a `tmpfs` over a directory of the pod, if this agent may mount one. It outlives
//! containers and agents, and ends with its pod or its machine.

use std::fs;
use std::io;
use std::path::Path;

use container_runtime::mounts::mount_points;
use container_runtime::refusal::Refusal;
use rustix::io::Errno;
use rustix::mount::{MountFlags, mount};

use super::loop_device::unmount;

const FILE_SYSTEM: &str = "tmpfs";

/// Mounts a `tmpfs` over a directory, with at most `size_max_bytes` (0: the default of the kernel). This may be
/// repeated. Returns whether the directory is in memory; it is no error if the agent may not mount.
pub(crate) fn keep_in_memory(dir: &Path, size_max_bytes: u64) -> io::Result<bool> {
    if is_in_memory(dir)? {
        return Ok(true);
    }
    let size = if size_max_bytes == 0 { String::new() } else { format!("size={size_max_bytes}") };
    let size = std::ffi::CString::new(size)?;
    match mount(FILE_SYSTEM, dir, FILE_SYSTEM, MountFlags::NOSUID | MountFlags::NODEV, size.as_c_str()) {
        Ok(()) => Ok(true),
        Err(Errno::PERM | Errno::ACCESS) => Ok(false),
        Err(errno) => Err(errno.into()),
    }
}

/// Unmounts all of them below a directory. No process may use them any more.
pub(crate) fn release_memory_below(dir: &Path) -> io::Result<()> {
    let Ok(dir) = fs::canonicalize(dir) else { return Ok(()) };
    let points = mount_points()?.into_iter().rev();
    points
        .filter(|point| point.file_system == FILE_SYSTEM && point.path != dir && point.path.starts_with(&dir))
        .try_for_each(|point| unmount(&point.path))
}

/// Tests in a directory of its own whether volumes can be kept in memory.
pub(crate) fn probe(probe_dir: &Path) -> Result<(), Refusal> {
    let tried = fs::create_dir_all(probe_dir).and_then(|()| keep_in_memory(probe_dir, 4_096));
    let ended = unmount(probe_dir).and_then(|()| fs::remove_dir(probe_dir));
    match tried.and_then(|is_kept| ended.map(|()| is_kept)) {
        Ok(true) => Ok(()),
        Ok(false) => Err(Refusal::lasting("this user may not mount; they are directories".to_owned())),
        Err(error) => Err(Refusal::of(error.to_string())),
    }
}

fn is_in_memory(dir: &Path) -> io::Result<bool> {
    let dir = fs::canonicalize(dir)?;
    Ok(mount_points()?.iter().any(|point| point.path == dir && point.file_system == FILE_SYSTEM))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn what_is_in_memory_has_its_size_and_ends_with_what_is_above() {
        let dir = tempfile::tempdir().unwrap();
        let volume = dir.path().join("volumes/scratch");
        fs::create_dir_all(&volume).unwrap();
        assert!(keep_in_memory(&volume, 65_536).unwrap(), "this test needs root");
        assert!(keep_in_memory(&volume, 65_536).unwrap(), "once is enough");
        fs::write(volume.join("a"), [1; 4_096]).unwrap();
        let error = fs::write(volume.join("b"), [1; 65_536]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        assert_eq!(super::super::usage_bytes(&volume).unwrap(), 65_536);
        release_memory_below(dir.path()).unwrap();
        assert!(!is_in_memory(&volume).unwrap() && !volume.join("a").exists());
    }
}
