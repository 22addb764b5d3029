//! A crash state as a plain directory. Any user can write and read one, so the owners and the modes are in a file beside the files.
//!
//! To try a state, the search writes it to `fuse/next`, ends the daemon and kills the containers. The agent starts a new daemon
//! before their restart. That moves the state into place and sets its owners, which an ordinary user could not do.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, FileExt as _, PermissionsExt as _};
use std::path::Path;

use disk_model::{Attributes, CrashState, NodeKind};

use crate::CONTENT_DIR;

pub const OWNERS_FILE: &str = "owners.json";

/// By the path from the root of the volume.
type Owners = BTreeMap<String, Attributes>;

/// Writes a state to an empty directory.
pub fn save_state(state: &CrashState<'_>, dir: &Path) -> io::Result<()> {
    let mut owners = Owners::new();
    for entry in state.entries() {
        let path = dir.join(CONTENT_DIR).join(entry.path);
        match entry.kind {
            NodeKind::Directory => DirBuilder::new().mode(0o700).create(&path)?,
            NodeKind::Symlink(target) => std::os::unix::fs::symlink(target, &path)?,
            NodeKind::File => {
                let file = File::create_new(&path)?;
                file.set_len(entry.len)?;
                entry.data.iter().try_for_each(|(offset, bytes)| file.write_all_at(bytes, *offset))?;
            }
            NodeKind::Other => continue,
        }
        owners.insert(entry.path.to_string_lossy().into_owned(), entry.attributes);
    }
    fs::write(dir.join(OWNERS_FILE), serde_json::to_vec(&owners)?)
}

/// Moves the state in `dir`, if there is one, over the files of a volume that is not mounted.
pub(crate) fn adopt(dir: &Path, content: &Path) -> io::Result<()> {
    if !dir.try_exists()? {
        return Ok(());
    }
    let owners = serde_json::from_slice(&fs::read(dir.join(OWNERS_FILE))?)?;
    for entry in fs::read_dir(content)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() { fs::remove_dir_all(entry.path()) } else { fs::remove_file(entry.path()) }?;
    }
    for entry in fs::read_dir(dir.join(CONTENT_DIR))? {
        let entry = entry?;
        fs::rename(entry.path(), content.join(entry.file_name()))?;
    }
    set_owners(content, Path::new(""), &owners)?;
    fs::remove_dir_all(dir)
}

/// It walks the files and follows no link, because a person may have edited the list.
fn set_owners(content: &Path, below: &Path, owners: &Owners) -> io::Result<()> {
    let path = content.join(below);
    let kind = fs::symlink_metadata(&path)?.file_type();
    if kind.is_dir() {
        for entry in fs::read_dir(&path)? {
            set_owners(content, &below.join(entry?.file_name()), owners)?;
        }
    }
    if let Some(Attributes { mode, uid, gid }) = owners.get(&*below.to_string_lossy()) {
        std::os::unix::fs::lchown(&path, Some(*uid), Some(*gid))?;
        if !kind.is_symlink() {
            fs::set_permissions(&path, Permissions::from_mode(*mode))?;
        }
    }
    Ok(())
}
