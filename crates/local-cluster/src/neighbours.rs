//! A data directory in the checkout of a project: it hides from git, and can be removed after `rm -rf` or `git clean` has left a part.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use crate::ProcessName;
use crate::layout::Layout;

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

/// Whether a directory is what its owner could not remove of a cluster: it has nothing but the directories of volumes and nodes, each
/// with files that pods have made as other users.
pub(crate) fn is_half_removed(layout: &Layout) -> bool {
    let owner = rustix::process::geteuid().as_raw();
    let is_left = |path: &PathBuf| {
        let name = path.file_name().and_then(|name| name.to_str()?.parse().ok());
        (*path == layout.storage() || matches!(name, Some(ProcessName::Node(_)))) && has_foreign_files(path, owner)
    };
    let entries = entries(layout.root());
    fs::metadata(layout.root()).is_ok_and(|root| root.uid() == owner)
        && !entries.is_empty()
        && entries.iter().all(is_left)
}

/// A directory that cannot be read counts, too: overlays leave such ones.
fn has_foreign_files(path: &Path, owner: u32) -> bool {
    fs::symlink_metadata(path).is_ok_and(|found| {
        let has_below =
            || fs::read_dir(path).is_err() || entries(path).iter().any(|entry| has_foreign_files(entry, owner));
        found.uid() != owner || found.is_dir() && has_below()
    })
}

/// Those that can be read.
pub(crate) fn entries(dir: &Path) -> Vec<PathBuf> {
    fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}
