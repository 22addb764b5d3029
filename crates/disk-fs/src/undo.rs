//! The undo log: the former bytes of files, and the entries that were removed from directories.

use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use disk_model::{Content, Operation};
use rustix::fs::{AtFlags, CWD, XattrFlags};

use crate::daemon::log;
use crate::inodes::{Entry, Inode, proc_path};

/// Bytes are copied in pieces of this size.
const CHUNK_BYTES: u64 = 1 << 20;

/// A file for former bytes is not used again after it has taken so many.
const SPARE_BYTES_MAX: u64 = 8 << 20;

/// A sparse file without a name, which has former bytes at their own offsets.
#[derive(Debug)]
struct FormerBytes {
    file: File,
    written: u64,
}

/// The directory of the undo log.
#[derive(Debug)]
pub(crate) struct UndoDir {
    dir: File,
    names: AtomicU64,
    /// To create a file after each sync would take a third of the daemon's time.
    spare: Mutex<Option<FormerBytes>>,
}

impl UndoDir {
    /// Deletes the log of an earlier daemon, so all of that daemon's writes stay.
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        if path.try_exists()? {
            fs::remove_dir_all(path)?;
        }
        fs::create_dir(path)?;
        Ok(Self { dir: File::open(path)?, names: AtomicU64::new(0), spare: Mutex::default() })
    }

    fn unused_path(&self) -> PathBuf {
        proc_path(&self.dir).join(self.names.fetch_add(1, Ordering::Relaxed).to_string())
    }

    fn spare(&self) -> MutexGuard<'_, Option<FormerBytes>> {
        self.spare.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn file_for_bytes(&self) -> io::Result<FormerBytes> {
        if let Some(spare) = self.spare().take() {
            return Ok(spare);
        }
        let path = self.unused_path();
        let file = File::create_new(&path)?;
        fs::remove_file(path)?;
        Ok(FormerBytes { file, written: 0 })
    }

    /// Removes an entry from its directory.
    pub(crate) fn take(&self, entry: &Entry, inode: Arc<Inode>) -> io::Result<Stashed> {
        let path = self.unused_path();
        rustix::fs::renameat(&entry.dir.file, &entry.name, CWD, &path)?;
        Ok(Stashed::new(path, inode))
    }

    /// Keeps a file that is about to be replaced. Its entry stays, so it is never missing if the daemon dies.
    pub(crate) fn link(&self, entry: &Entry, inode: Arc<Inode>) -> io::Result<Stashed> {
        let path = self.unused_path();
        rustix::fs::linkat(&entry.dir.file, &entry.name, CWD, &path, AtFlags::empty())?;
        Ok(Stashed::new(path, inode))
    }
}

/// A file or an empty directory in the undo log. Dropping it deletes it there.
#[derive(Debug)]
pub(crate) struct Stashed {
    path: PathBuf,
    inode: Arc<Inode>,
}

impl Stashed {
    fn new(path: PathBuf, inode: Arc<Inode>) -> Self {
        inode.hidden_links.fetch_add(1, Ordering::Relaxed);
        Self { path, inode }
    }

    fn put_back(self, entry: &Entry) -> io::Result<()> {
        Ok(rustix::fs::renameat(CWD, &self.path, &entry.dir.file, &entry.name)?)
    }
}

impl Drop for Stashed {
    fn drop(&mut self) {
        self.inode.hidden_links.fetch_sub(1, Ordering::Relaxed);
        if let Err(error) = remove(&self.path) {
            log("deleting a file of the undo log", &error);
        }
    }
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        // The agent may have made the directory of a `subPath` in it.
        Err(error) if error.kind() == io::ErrorKind::IsADirectory => fs::remove_dir_all(path),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// A directory change that is not durable.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) operation: Operation,
    pub(crate) undo: Undo,
}

#[derive(Debug)]
pub(crate) enum Undo {
    Creation(Entry),
    Removal(Entry, Stashed),
    Rename { from: Entry, to: Entry, replaced: Option<Stashed> },
    Attributes(Arc<Inode>, Metadata),
    ExtendedAttribute { inode: Arc<Inode>, name: OsString, former: Option<Vec<u8>> },
}

impl Undo {
    pub(crate) fn apply(self) -> io::Result<()> {
        match self {
            Self::Creation(entry) => remove(&proc_path(&entry.dir.file).join(entry.name)),
            Self::Removal(entry, stashed) => stashed.put_back(&entry),
            Self::Rename { from, to, replaced: Some(stashed) } => {
                rustix::fs::linkat(&to.dir.file, &to.name, &from.dir.file, &from.name, AtFlags::empty())?;
                stashed.put_back(&to)
            }
            Self::Rename { from, to, replaced: None } => {
                Ok(rustix::fs::renameat(&to.dir.file, &to.name, &from.dir.file, &from.name)?)
            }
            Self::Attributes(inode, former) => {
                let path = proc_path(&inode.file);
                std::os::unix::fs::chown(&path, Some(former.uid()), Some(former.gid()))?;
                if former.is_symlink() { Ok(()) } else { fs::set_permissions(path, former.permissions()) }
            }
            Self::ExtendedAttribute { inode, name, former: Some(value) } => {
                Ok(rustix::fs::fsetxattr(&inode.file, name, &value, XattrFlags::empty())?)
            }
            Self::ExtendedAttribute { inode, name, former: None } => Ok(rustix::fs::fremovexattr(&inode.file, name)?),
        }
    }
}

/// A file with unsynced changes.
#[derive(Debug)]
pub(crate) struct Unsynced {
    pub(crate) inode: Arc<Inode>,
    undo_dir: Arc<UndoDir>,
    /// Appends need none.
    former: Option<FormerBytes>,
}

impl Unsynced {
    /// Also returns the length of the file.
    pub(crate) fn open(inode: &Arc<Inode>, undo_dir: &Arc<UndoDir>) -> io::Result<(Self, u64)> {
        let unsynced = Self { inode: Arc::clone(inode), undo_dir: Arc::clone(undo_dir), former: None };
        Ok((unsynced, inode.file.metadata()?.len()))
    }
}

impl Drop for Unsynced {
    fn drop(&mut self) {
        if let Some(former) = self.former.take()
            && former.written < SPARE_BYTES_MAX
        {
            *self.undo_dir.spare() = Some(former);
        }
    }
}

impl Content for Unsynced {
    fn save(&mut self, range: Range<u64>) -> io::Result<()> {
        let former = match &mut self.former {
            Some(former) => former,
            absent => absent.insert(self.undo_dir.file_for_bytes()?),
        };
        former.written += range.end - range.start;
        copy(Some(&self.inode.file), &former.file, range)
    }

    fn restore(&mut self, range: Range<u64>) -> io::Result<()> {
        let former = self.former.as_ref().expect("invariant: only saved bytes are restored");
        copy(Some(&former.file), &self.inode.file, range)
    }

    fn zero(&mut self, range: Range<u64>) -> io::Result<()> {
        copy(None, &self.inode.file, range)
    }

    fn set_len(&mut self, len: u64) -> io::Result<()> {
        self.inode.file.set_len(len)
    }
}

/// Copies bytes to the same offsets. Without a source, they are zeros.
fn copy(from: Option<&File>, to: &File, range: Range<u64>) -> io::Result<()> {
    for offset in range.clone().step_by(CHUNK_BYTES as usize) {
        let mut chunk = vec![0; CHUNK_BYTES.min(range.end - offset) as usize];
        if let Some(from) = from {
            from.read_exact_at(&mut chunk, offset)?;
        }
        to.write_all_at(&chunk, offset)?;
    }
    Ok(())
}
