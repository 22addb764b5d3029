//! Tells a storage root from the empty directory in its place while it is not mounted. The root has a random mark, and each
//! node keeps a note of it. Otherwise a new volume would be made where the next mount hides it, and a volume would count as
//! deleted while its data stays.

use std::io;
use std::path::{Path, PathBuf};

use access::private_file;
use container_runtime::files;

use super::VolumeError;
use crate::{layout, machine, privacy};

/// The directory in the root whose entries are its marks. Nodes that mark a new root at the same time make one each.
const MARKS_DIR: &str = ".storage-id";
/// The file with one of these marks, in the data directory of a node.
const NOTE_FILE: &str = "storage-id";

/// The mark of the storage root of one node.
#[derive(Clone, Debug)]
pub(super) struct RootMark {
    root: PathBuf,
    note: PathBuf,
}

impl RootMark {
    pub(super) fn new(root: &Path, data_dir: &Path) -> Self {
        Self { root: root.to_owned(), note: data_dir.join(NOTE_FILE) }
    }

    /// Refuses a root that lacks the mark in the node's note.
    pub(super) fn check(&self, handle: &str) -> Result<(), VolumeError> {
        let is_known = || match private_file::load(&self.note)? {
            Some(mark) => self.root.join(MARKS_DIR).join(mark.trim()).try_exists(),
            None => Ok(true),
        };
        if is_known().map_err(VolumeError::io(handle, "checking the storage of"))? {
            return Ok(());
        }
        Err(VolumeError::OtherStorage { root: self.root.clone(), note: self.note.clone() })
    }

    /// Notes a mark of the root, if it has one and the node has no note yet. Returns whether there is a note.
    pub(super) fn note_existing(&self) -> io::Result<bool> {
        if self.note.try_exists()? {
            return Ok(true);
        }
        let Some(mark) = layout::names(&self.root.join(MARKS_DIR)).pop() else { return Ok(false) };
        // The mark must be durable before the note.
        files::sync_parent(&self.root.join(MARKS_DIR).join(&mark))?;
        files::sync_parent(&self.root.join(MARKS_DIR))?;
        private_file::load_or_create(&self.note, || Ok(mark)).map(|_| true)
    }

    /// The same, and a root without a mark gets one. Only for a root in which a volume was found or made.
    pub(super) fn note(&self) -> io::Result<()> {
        if self.note_existing()? {
            return Ok(());
        }
        let mark = machine::random_id().map_err(io::Error::other)?;
        privacy::create_dir_all(&self.root.join(MARKS_DIR).join(mark))?;
        self.note_existing().map(drop)
    }
}
