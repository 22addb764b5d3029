//! Layers as an overlay shows them together, read without mounting them. Paths start at the root of the image.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::{Component, Path, PathBuf};

use crate::invalid;

/// The attributes that mark a directory which hides those of lower layers: for overlays of root, and in a user namespace.
pub(crate) const OPAQUE_ATTRIBUTES: [&str; 2] = ["trusted.overlay.opaque", "user.overlay.opaque"];
/// More symbolic links on one path are a loop, as in the kernel.
const LINKS_MAX: usize = 40;

/// The directories of layers, lowest first.
#[derive(Debug)]
pub(crate) struct Stack(pub(crate) Vec<PathBuf>);

impl Stack {
    /// The place of a file in the highest layer that shows it. Its path must be relative, and have no link on the way.
    pub(crate) fn find(&self, path: &Path) -> io::Result<Option<(PathBuf, Metadata)>> {
        let mut dirs: Vec<PathBuf> = self.0.iter().rev().cloned().collect();
        let mut found = None;
        for name in path {
            found = None;
            for mut at in std::mem::take(&mut dirs) {
                at.push(name);
                let Some(metadata) = look_at(&at)? else { continue };
                let is_dir = metadata.is_dir();
                if found.is_none() && !is_whiteout(&metadata) {
                    found = Some((at.clone(), metadata));
                }
                let hides_lower = !is_dir || is_opaque(&at);
                dirs.extend(is_dir.then_some(at));
                if hides_lower {
                    break;
                }
            }
        }
        Ok(found)
    }

    /// A relative path without links for the same file, which need not exist. No link leads out of the image.
    pub(crate) fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        let (mut resolved, mut rest, mut links) = (PathBuf::new(), path.to_owned(), 0);
        loop {
            let mut parts = rest.components();
            let mut link = PathBuf::new();
            match parts.next() {
                None => return Ok(resolved),
                Some(Component::RootDir) => resolved.clear(),
                Some(Component::ParentDir) => drop(resolved.pop()),
                Some(Component::CurDir | Component::Prefix(_)) => {}
                Some(Component::Normal(name)) => match self.find(&resolved.join(name))? {
                    Some((at, metadata)) if metadata.is_symlink() => (link, links) = (fs::read_link(at)?, links + 1),
                    Some(_) | None => resolved.push(name),
                },
            }
            if links > LINKS_MAX {
                return Err(invalid("its path has a loop of links"));
            }
            rest = link.join(parts.as_path());
        }
    }

    /// The names at the top of any layer.
    pub(crate) fn top_names(&self) -> io::Result<BTreeSet<OsString>> {
        let mut names = BTreeSet::new();
        for layer in &self.0 {
            for entry in fs::read_dir(layer)? {
                names.insert(entry?.file_name());
            }
        }
        Ok(names)
    }
}

/// A file itself, and not the target of a link; `None` if there is none.
pub(crate) fn look_at(path: &Path) -> io::Result<Option<Metadata>> {
    match fs::symlink_metadata(path) {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => Ok(None),
        found => found.map(Some),
    }
}

/// Whether a file stands for the removal of that of lower layers.
pub(crate) fn is_whiteout(metadata: &Metadata) -> bool {
    metadata.file_type().is_char_device() && metadata.rdev() == 0
}

fn is_opaque(dir: &Path) -> bool {
    OPAQUE_ATTRIBUTES.iter().any(|name| rustix::fs::lgetxattr(dir, *name, &mut [0_u8; 1]).is_ok())
}
