//! Small files that are always complete, even after a crash: they are written under another name, synced, and renamed.
//! Files that describe processes are not synced: they must outlive the process that wrote them, but not the machine,
//! because all processes end with it.

use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::BorrowedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, Dir, Mode, OFlags};
use rustix::io::Errno;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Replaces `path` so that a reader, even after a crash, sees either the old or the new content.
///
/// The file is readable by its owner only: environments may carry secrets.
pub fn write_durably(path: &Path, content: &[u8]) -> io::Result<()> {
    write_aside(path, content)?.sync_all()?;
    fs::rename(aside(path), path)?;
    sync_parent(path)
}

/// [`write_durably`] without a sync: after a crash of the machine, the file may be missing or empty.
fn write_lightly(path: &Path, content: &[u8]) -> io::Result<()> {
    drop(write_aside(path, content)?);
    fs::rename(aside(path), path)
}

fn aside(path: &Path) -> PathBuf {
    path.with_extension("aside")
}

fn write_aside(path: &Path, content: &[u8]) -> io::Result<File> {
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(aside(path))?;
    file.write_all(content)?;
    Ok(file)
}

/// [`write_durably`] of a value as JSON.
pub fn write_json<T: Serialize>(path: &Path, value: &T) -> io::Result<()> {
    write_durably(path, &serde_json::to_vec(value)?)
}

/// Writes a value as JSON that means nothing after the machine has stopped: it is whole for every process that looks at
/// it, and after a crash of the machine it may be missing or empty.
pub fn write_json_of_boot<T: Serialize>(path: &Path, value: &T) -> io::Result<()> {
    write_lightly(path, &serde_json::to_vec(value)?)
}

/// Reads a JSON file. A missing file is `None`. So is an empty one, which a crash of the machine may leave. An invalid
/// one is an error.
pub fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    match fs::read(path) {
        Ok(content) if content.is_empty() => Ok(None),
        Ok(content) => Ok(Some(serde_json::from_slice(&content)?)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

/// [`read_json`] for a reader that can go on without the file: a damaged one counts as missing, and is logged.
pub fn read_json_if_whole<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    match read_json(path) {
        Err(error) if matches!(error.kind(), io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof) => {
            tracing::warn!(path = %path.display(), %error, "a file is damaged, and is taken for a missing one");
            Ok(None)
        }
        read => read,
    }
}

/// Makes `target` a link to `source`, in place of another link; anything else there is in the way, and stays.
pub fn link(source: &Path, target: &Path) -> io::Result<()> {
    if let Some(parent) = target.parent() {
        fs::create_dir_all(parent)?;
    }
    match fs::symlink_metadata(target) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => return Err(error),
        Ok(_) if fs::read_link(target).is_ok_and(|current| current == source) => return Ok(()),
        Ok(metadata) if metadata.is_symlink() => fs::remove_file(target)?,
        Ok(_) => {
            let message = format!("{} is in the way", target.display());
            return Err(io::Error::new(io::ErrorKind::AlreadyExists, message));
        }
    }
    symlink(source, target)
}

/// Makes a rename, creation or removal in the directory of `path` durable.
pub fn sync_parent(path: &Path) -> io::Result<()> {
    match path.parent() {
        Some(parent) => File::open(parent)?.sync_all(),
        None => Ok(()),
    }
}

/// Ignores the error for a missing file, which need not be removed.
fn unless_missing(taken_away: io::Result<()>) -> io::Result<()> {
    match taken_away {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Removes a file; one that is not there is removed already.
pub fn remove_file(path: &Path) -> io::Result<()> {
    unless_missing(fs::remove_file(path))
}

/// Moves a directory into another one, from which it is deleted later. It is no error if the directory does not exist:
/// it has been moved already.
pub fn put_away(path: &Path, into: &Path) -> io::Result<()> {
    let Some(name) = path.file_name() else { return Ok(()) };
    fs::create_dir_all(into)?;
    unless_missing(fs::rename(path, into.join(name)))
}

/// Removes a directory, with all that is in it; one that is not there is removed already.
///
/// It never enters a mount, and fails with [`io::ErrorKind::ResourceBusy`] at one.
pub fn remove_tree(path: &Path) -> io::Result<()> {
    let remove = || match remove_dir_at(CWD, path.as_os_str()) {
        Err(Errno::NOTDIR) if path.is_symlink() => fs::remove_file(path),
        removed => removed.map_err(io::Error::from),
    };
    let removed = match remove() {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            // The work directory of an overlay has no permissions at all, not even for its owner.
            open_directories(path);
            remove()
        }
        removed => removed,
    };
    unless_missing(removed)
}

/// The same in a thread of low priority, for a tree that nobody waits for: the start of the next pod goes first.
pub fn remove_tree_aside(path: &Path) -> io::Result<()> {
    const NICENESS: i32 = 10;
    if !path.try_exists()? {
        return Ok(());
    }
    let remove = || {
        // If the system refuses this, the thread keeps its normal priority.
        let _ = rustix::process::nice(NICENESS);
        remove_tree(path)
    };
    std::thread::scope(|scope| {
        match std::thread::Builder::new().name("deleting".to_owned()).spawn_scoped(scope, remove) {
            Ok(thread) => thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)),
            Err(_) => remove_tree(path),
        }
    })
}

/// Removes a file, or a directory with all that is in it; one that is not there is removed already.
pub fn remove_entry(path: &Path) -> io::Result<()> {
    if path.symlink_metadata().is_ok_and(|metadata| metadata.is_dir()) { remove_tree(path) } else { remove_file(path) }
}

/// Removes a directory that is empty, and those above it that are empty then; one that is not there is removed already.
pub fn remove_empty_dirs(path: &Path) -> io::Result<()> {
    unless_missing(fs::remove_dir(path))?;
    // A directory that is needed again will be created again.
    for above in path.ancestors().skip(1) {
        if fs::remove_dir(above).is_err() {
            break;
        }
    }
    Ok(())
}

fn remove_dir_at(parent: BorrowedFd<'_>, name: &OsStr) -> Result<(), Errno> {
    // For a mount point of any kind, the kernel returns EBUSY before it looks at the content.
    match rustix::fs::unlinkat(parent, name, AtFlags::REMOVEDIR) {
        Err(Errno::NOTEMPTY | Errno::EXIST) => {}
        removed => return removed,
    }
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let mut dir = Dir::new(rustix::fs::openat(parent, name, flags, Mode::empty())?)?;
    while let Some(entry) = dir.read() {
        let entry = entry?;
        let child = OsStr::from_bytes(entry.file_name().to_bytes());
        if child == "." || child == ".." {
            continue;
        }
        let removed = match rustix::fs::unlinkat(dir.fd()?, child, AtFlags::empty()) {
            Err(Errno::ISDIR) => remove_dir_at(dir.fd()?, child),
            removed => removed,
        };
        if removed != Err(Errno::NOENT) {
            removed?;
        }
    }
    rustix::fs::unlinkat(parent, name, AtFlags::REMOVEDIR)
}

fn open_directories(path: &Path) {
    // The modes in a mount stay as they are.
    if fs::remove_dir(path).is_err_and(|error| error.kind() == io::ErrorKind::ResourceBusy) {
        return;
    }
    if !fs::symlink_metadata(path).is_ok_and(|metadata| metadata.is_dir()) {
        return;
    }
    // An error is ignored here, because the removal that follows will report it.
    let _ = fs::set_permissions(path, fs::Permissions::from_mode(0o700));
    for entry in fs::read_dir(path).into_iter().flatten().flatten() {
        open_directories(&entry.path());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tree_is_removed_with_its_closed_directories_and_without_following_links() {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        for name in ["kept", "tree/a/closed"] {
            fs::create_dir_all(at(name)).unwrap();
            fs::write(at(name).join("file"), "").unwrap();
        }
        fs::set_permissions(at("tree/a/closed"), fs::Permissions::from_mode(0o000)).unwrap();
        symlink(at("kept"), at("tree/link")).unwrap();
        symlink(at("kept"), at("link")).unwrap();
        for name in ["tree", "link", "missing"] {
            remove_tree(&at(name)).unwrap();
            assert!(!at(name).exists() && at("kept/file").exists(), "{name}");
        }
    }

    #[test]
    fn what_a_crash_of_the_machine_left_empty_is_missing() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("run.json");
        assert_eq!(read_json::<u64>(&path).unwrap(), None);
        write_json_of_boot(&path, &7).unwrap();
        assert_eq!(read_json::<u64>(&path).unwrap(), Some(7));
        fs::write(&path, "").unwrap();
        assert_eq!(read_json::<u64>(&path).unwrap(), None);
        fs::write(&path, "{").unwrap();
        assert!(read_json::<u64>(&path).is_err());
        assert_eq!(read_json_if_whole::<u64>(&path).unwrap(), None);
    }
}
