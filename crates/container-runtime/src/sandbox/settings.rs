//! A private copy of `/proc/sys`. Init containers that set a value of the kernel succeed in it, and change nothing.

use std::fs;
use std::io;
use std::path::Path;

/// Deeper settings, those of single network devices, are left out.
const DEPTH_MAX: usize = 3;

/// Copies the settings that this process can read.
pub(super) fn copy(from: &Path, to: &Path, depth: usize) -> io::Result<()> {
    // A file system may be mounted here when it is looked at.
    let entries = fs::read_dir(from).into_iter().flatten().flatten().filter(|entry| entry.file_name() != "binfmt_misc");
    for entry in entries {
        let copy_path = to.join(entry.file_name());
        if !entry.file_type()?.is_dir() {
            // Reading this one makes the kernel work, and others can only be written.
            let value = if entry.file_name() == "stat_refresh" {
                Vec::new()
            } else {
                fs::read(entry.path()).unwrap_or_default()
            };
            fs::write(copy_path, value)?;
        } else if depth < DEPTH_MAX {
            fs::create_dir(&copy_path)?;
            copy(&entry.path(), &copy_path, depth + 1)?;
        }
    }
    Ok(())
}
