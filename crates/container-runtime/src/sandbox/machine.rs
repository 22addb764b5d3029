//! The parts of the machine that a sandbox without an image shows: programs and their public settings.
//! `docs/reference/accounts.md` has the list for users.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

/// The directories that every such sandbox shows, if the machine has them.
pub const SHOWN: [&str; 10] =
    ["/bin", "/sbin", "/lib", "/lib32", "/lib64", "/libx32", "/usr", "/etc", "/nix/store", "/var/lib/ca-certificates"];
/// Links into `/run`. They are shown without their targets.
pub(super) const LINKS: [&str; 2] = ["/var/run", "/var/lock"];
/// People keep their projects there.
const SOURCES: [&str; 2] = ["/usr/src", "/usr/local/src"];
/// The directories that are searched for private files, each with the number of levels. Installed programs have too many files
/// for more. `/opt` is here for a sandbox that adds it.
const SEARCHED: [(&str, usize); 4] =
    [("/etc", usize::MAX), ("/usr/local/etc", usize::MAX), ("/usr/local", 3), ("/opt", 2)];
const READABLE_BY_ALL: u32 = 0o004;
const LISTABLE_BY_ALL: u32 = 0o005;

/// The paths in [`SHOWN`] that belong to somebody, on the machine whose root directory is `root`.
pub(super) fn private_paths(root: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = SOURCES.map(PathBuf::from).to_vec();
    for (dir, levels) in SEARCHED {
        search(root, Path::new(dir), levels, &mut found)?;
    }
    Ok(found)
}

/// Adds the entries of a directory that not every user may read.
fn search(root: &Path, dir: &Path, levels: usize, found: &mut Vec<PathBuf>) -> io::Result<()> {
    let entries = match fs::read_dir(super::below(root, dir)) {
        Ok(entries) => entries,
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => return Ok(()),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
            found.push(dir.to_owned());
            return Ok(());
        }
        Err(error) => return Err(error),
    };
    for entry in entries {
        let entry = entry?;
        // The target of a link has a mode of its own.
        if entry.file_type().is_ok_and(|kind| kind.is_symlink()) {
            continue;
        }
        let path = dir.join(entry.file_name());
        let is_public = |entry: &fs::Metadata| {
            let needed = if entry.is_dir() { LISTABLE_BY_ALL } else { READABLE_BY_ALL };
            entry.permissions().mode() & needed == needed
        };
        match entry.metadata().ok().filter(is_public) {
            None => found.push(path),
            Some(public) if public.is_dir() && levels > 1 => search(root, &path, levels - 1, found)?,
            Some(_) => {}
        }
    }
    Ok(())
}
