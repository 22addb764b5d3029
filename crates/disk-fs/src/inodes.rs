//! The files that the kernel knows. Directories are held open, so no operation follows a path that a pod could replace by a link.

use std::collections::{HashMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use disk_model::FileId;
use fuser::INodeNo;
use rustix::fs::{AtFlags, Mode, OFlags};
use rustix::io::Errno;

/// Idle files are closed at each tick of the daemon, and after so many more were opened.
const CLOSE_EVERY: usize = 256;

#[derive(Debug)]
pub(crate) struct Inode {
    /// Its number in the backing file system.
    pub(crate) id: FileId,
    /// Open for reading and writing if it is a regular file, for reading if it is a directory, and otherwise only as a path.
    pub(crate) file: File,
    /// The number of its links in the undo log, which programs must not see.
    pub(crate) hidden_links: AtomicU64,
    /// Whether it got blocks from `fallocate`. This is forgotten when the idle file is closed.
    pub(crate) is_preallocated: AtomicBool,
}

impl Inode {
    fn new(id: FileId, file: File) -> Arc<Self> {
        Arc::new(Self { id, file, hidden_links: AtomicU64::new(0), is_preallocated: AtomicBool::new(false) })
    }

    /// The number of links that programs see.
    pub(crate) fn links(&self, metadata: &fs::Metadata) -> u64 {
        match self.hidden_links.load(Ordering::Relaxed) {
            1.. if metadata.is_dir() => 0,
            hidden => metadata.nlink().saturating_sub(hidden),
        }
    }
}

/// A name in a directory.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) dir: Arc<Inode>,
    pub(crate) name: OsString,
}

#[derive(Debug)]
struct Known {
    /// `None` while it is closed. A volume may have more files than a process can hold open.
    inode: Option<Arc<Inode>>,
    lookups: u64,
    /// The entry by which it was last found or renamed. A file is only closed while that leads to it.
    entry: Entry,
}

#[derive(Debug)]
pub(crate) struct Inodes {
    pub(crate) root: Arc<Inode>,
    known: HashMap<u64, Known>,
    /// The files that may have become idle.
    watched: HashSet<u64>,
    /// The size of that set at which idle files are closed.
    close_at: usize,
}

impl Inodes {
    pub(crate) fn open(root: &Path) -> io::Result<Self> {
        let file = File::open(root)?;
        let root = Inode::new(FileId(file.metadata()?.ino()), file);
        Ok(Self { root, known: HashMap::new(), watched: HashSet::new(), close_at: CLOSE_EVERY })
    }

    pub(crate) fn get(&mut self, number: INodeNo) -> io::Result<Arc<Inode>> {
        if number == INodeNo::ROOT {
            return Ok(Arc::clone(&self.root));
        }
        let inode = match self.known.get(&number.0).ok_or(Errno::STALE)? {
            Known { inode: Some(inode), .. } => Arc::clone(inode),
            Known { entry, .. } => self.find(&entry.clone())?,
        };
        // A person may have replaced the file in the backing directory.
        if inode.id.0 == number.0 { Ok(inode) } else { Err(Errno::STALE.into()) }
    }

    pub(crate) fn entry(&mut self, dir: INodeNo, name: &OsStr) -> io::Result<Entry> {
        Ok(Entry { dir: self.get(dir)?, name: name.to_owned() })
    }

    pub(crate) fn numbers(&self) -> Vec<u64> {
        self.known.keys().copied().collect()
    }

    pub(crate) fn find(&mut self, entry: &Entry) -> io::Result<Arc<Inode>> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let mut file = File::from(rustix::fs::openat(&entry.dir.file, &entry.name, flags, Mode::empty())?);
        let metadata = file.metadata()?;
        let known = self.known.get(&metadata.ino());
        let lookups = known.map_or(0, |known| known.lookups);
        let inode = match known.and_then(|known| known.inode.clone()) {
            Some(inode) => inode,
            None => {
                if metadata.is_file() || metadata.is_dir() {
                    file = File::options().read(true).write(metadata.is_file()).open(proc_path(&file))?;
                }
                Inode::new(FileId(metadata.ino()), file)
            }
        };
        self.known.insert(inode.id.0, Known { inode: Some(Arc::clone(&inode)), lookups, entry: entry.clone() });
        self.watch(inode.id.0);
        Ok(inode)
    }

    pub(crate) fn set_name(&mut self, inode: &Inode, entry: &Entry) {
        if let Some(known) = self.known.get_mut(&inode.id.0) {
            known.entry = entry.clone();
        }
    }

    /// Counts a response that names this file to the kernel.
    pub(crate) fn remember(&mut self, inode: &Inode) {
        if let Some(known) = self.known.get_mut(&inode.id.0) {
            known.lookups += 1;
        }
    }

    pub(crate) fn forget(&mut self, number: INodeNo, lookups: u64) {
        if let Some(known) = self.known.get_mut(&number.0) {
            known.lookups = known.lookups.saturating_sub(lookups);
            self.watch(number.0);
        }
    }

    fn watch(&mut self, number: u64) {
        self.watched.insert(number);
        if self.watched.len() >= self.close_at {
            self.close_idle();
        }
    }

    /// Closes the files that neither a request nor the undo log uses, and drops those that the kernel has forgotten.
    pub(crate) fn close_idle(&mut self) {
        self.watched.retain(|number| {
            let Some(Known { inode, lookups, entry }) = self.known.get_mut(number) else { return false };
            if inode.as_ref().is_some_and(|inode| Arc::strong_count(inode) > 1) {
                return true;
            }
            let found = || rustix::fs::statat(&entry.dir.file, &entry.name, AtFlags::SYMLINK_NOFOLLOW);
            if *lookups == 0 {
                self.known.remove(number);
            } else if found().is_ok_and(|found| found.st_ino == *number) {
                *inode = None;
            }
            false
        });
        self.close_at = self.watched.len() + CLOSE_EVERY;
    }

    /// The path from the root of the volume, for patterns and reports.
    pub(crate) fn path(&self, id: FileId) -> String {
        const DEPTH_MAX: usize = 64;
        let upwards = std::iter::successors(self.known.get(&id.0), |known| self.known.get(&known.entry.dir.id.0));
        let mut names: Vec<_> = upwards.take(DEPTH_MAX).map(|known| known.entry.name.to_string_lossy()).collect();
        names.reverse();
        if names.is_empty() { ".".to_owned() } else { names.join("/") }
    }
}

/// A path that leads to an open file itself, even if that is a symbolic link.
pub(crate) fn proc_path(file: &impl AsRawFd) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}
