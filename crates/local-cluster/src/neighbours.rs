//! A data directory in the checkout of a project: it hides from git, and can be removed after `rm -rf` or `git clean` has left a part.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use faults::ProcessName;

use crate::Refused;
use crate::layout::Layout;

/// The directories of a node and of a volume into which pods write.
const DIRS_OF_PODS: [&str; 2] = ["pods", "removed-pods"];
const DIR_OF_CONTENT: &str = "data";
const IGNORE_FILE: &str = ".gitignore";
const IGNORE_TEXT: &str = "# The data of a cluster of Holdfast, with its tokens.\n*\n";

/// Keeps git out of a directory that is still empty. One with other files belongs to the user, who may want those in git.
pub(crate) fn hide_from_git(root: &Path) -> io::Result<()> {
    if fs::read_dir(root)?.next().is_none() { fs::write(root.join(IGNORE_FILE), IGNORE_TEXT) } else { Ok(()) }
}

/// The file of [`hide_from_git`], unless the user has changed it.
pub(crate) fn own_ignore_file(root: &Path) -> Option<PathBuf> {
    Some(root.join(IGNORE_FILE)).filter(|path| fs::read_to_string(path).is_ok_and(|text| text == IGNORE_TEXT))
}

/// Refuses a path that a cluster is about to take, if it has files. It may be a mount point for the data of one process.
pub(crate) fn check_vacant(path: &Path) -> Result<(), Refused> {
    if !has_files(path) {
        return Ok(());
    }
    Err(Refused::new(format!("{} does not belong to a cluster, and one would take it for its own", path.display()))
        .hint("move it away, or choose another directory: holdfast up --data-dir DIR"))
}

/// A directory that cannot be read may have some.
fn has_files(path: &Path) -> bool {
    let is_file = |entry: &fs::DirEntry| {
        entry.file_name() != "lost+found" && (entry.path().is_symlink() || has_files(&entry.path()))
    };
    match fs::read_dir(path) {
        Ok(mut entries) => entries.any(|entry| entry.as_ref().map_or(true, is_file)),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    }
}

/// Whether a directory is what its owner could not remove of a cluster: it has only the content of volumes and pods, and nothing that
/// `rm -rf` would have taken. Root can remove everything.
pub(crate) fn is_half_removed(layout: &Layout) -> bool {
    let owner = rustix::process::geteuid();
    let has_only = |dir: &Path, names: &[&str]| {
        has_entries_and_all(dir, |entry| {
            names.iter().any(|name| entry.ends_with(name)) && survives_rm(entry, owner.as_raw())
        })
    };
    let is_left = |path: &Path| match path.file_name().and_then(|name| name.to_str()?.parse().ok()) {
        Some(ProcessName::Node(_)) => has_only(path, &DIRS_OF_PODS),
        _ => path == layout.storage() && has_entries_and_all(path, |volume| has_only(volume, &[DIR_OF_CONTENT])),
    };
    !owner.is_root() && has_entries_and_all(layout.root(), is_left)
}

fn has_entries_and_all(dir: &Path, is_right: impl Fn(&Path) -> bool) -> bool {
    let entries = entries(dir);
    !entries.is_empty() && entries.iter().all(|entry| is_right(entry))
}

/// A directory of another user does, one that its owner cannot change, and one that has only such directories.
fn survives_rm(path: &Path, owner: u32) -> bool {
    let Some(dir) = fs::symlink_metadata(path).ok().filter(fs::Metadata::is_dir) else { return false };
    let below = entries(path);
    dir.uid() != owner
        || dir.mode() & 0o700 != 0o700
        || !below.is_empty() && below.iter().all(|entry| survives_rm(entry, owner))
}

/// Those that can be read.
pub(crate) fn entries(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}
