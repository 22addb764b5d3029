//! Records the changes of a volume in a file, and reads that again. Each step is a line of JSON, followed by its bytes.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;

use disk_model::{Attributes, Change, FileId, Name, NodeKind, Operation, Step, WriteMode};
use fault_hooks::true_ms;
use serde::{Deserialize, Serialize};

use crate::inodes::{Entry, Inode, proc_path};

/// A recording ends at this size.
pub const RECORDING_BYTES_MAX: u64 = 256 << 20;
/// A step counts for at least so many bytes, which also limits their number.
const STEP_BYTES: u64 = 1_024;
const CHUNK_BYTES: u64 = 1 << 20;

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct End {
    pub(crate) at_ms: u64,
    pub(crate) is_full: bool,
}

#[derive(Debug)]
pub(crate) struct Recorder {
    file: BufWriter<File>,
    known: BTreeSet<FileId>,
    bytes: u64,
    /// When it has become full, or why it has failed.
    stop: Option<io::Result<u64>>,
}

pub(crate) fn attributes_of(metadata: &Metadata) -> Attributes {
    Attributes { mode: metadata.mode() & 0o7_777, uid: metadata.uid(), gid: metadata.gid() }
}

impl Entry {
    pub(crate) fn to_name(&self) -> Name {
        Name { dir: self.dir.id, name: self.name.clone() }
    }
}

impl Recorder {
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        Ok(Self { file: BufWriter::new(File::create(path)?), known: BTreeSet::new(), bytes: 0, stop: None })
    }

    pub(crate) fn record(&mut self, change: Change, operation: Option<Operation>, data: &[u8]) {
        self.attempt(|recorder| recorder.write(change, operation, data));
    }

    /// Records a new entry, which may be a further name of a known file.
    pub(crate) fn record_creation(&mut self, entry: &Entry, inode: &Inode, is_link: bool, operation: Operation) {
        self.attempt(|recorder| {
            let path = proc_path(&entry.dir.file).join(&entry.name);
            let change = match is_link {
                true => Change::Link { id: inode.id, name: entry.to_name() },
                false => recorder.creation(&path, &inode.file.metadata()?, Some(entry.to_name()))?,
            };
            recorder.write(change, Some(operation), &[])
        });
    }

    /// Records a file or a whole directory as durable, unless it is known. The root has no entry. An agent makes such files
    /// directly, as for a `subPath`.
    pub(crate) fn record_if_new(&mut self, entry: Option<&Entry>, inode: &Inode) {
        if !self.known.contains(&inode.id) {
            let path = entry
                .map_or_else(|| proc_path(&inode.file).join("."), |entry| proc_path(&entry.dir.file).join(&entry.name));
            self.attempt(|recorder| recorder.scan(&path, entry.map(Entry::to_name)));
        }
    }

    pub(crate) fn finish(mut self) -> io::Result<End> {
        self.file.flush()?;
        let full_ms = self.stop.transpose()?;
        Ok(End { at_ms: full_ms.unwrap_or_else(true_ms), is_full: full_ms.is_some() })
    }

    /// A program must not notice that its recording has failed.
    fn attempt(&mut self, record: impl FnOnce(&mut Self) -> io::Result<()>) {
        if self.stop.is_none() {
            let began_ms = true_ms();
            self.stop = match record(self) {
                Err(error) if error.kind() == io::ErrorKind::QuotaExceeded => Some(Ok(began_ms)),
                recorded => recorded.err().map(Err),
            };
        }
    }

    fn count(&mut self, bytes: u64) -> io::Result<()> {
        self.bytes += bytes.max(STEP_BYTES);
        if self.bytes > RECORDING_BYTES_MAX { Err(io::ErrorKind::QuotaExceeded.into()) } else { Ok(()) }
    }

    fn write(&mut self, change: Change, operation: Option<Operation>, data: &[u8]) -> io::Result<()> {
        let data = &data[..data.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)];
        self.count(data.len() as u64)?;
        serde_json::to_writer(
            &mut self.file,
            &(Step { at_ms: true_ms(), change, operation, data: Vec::new() }, data.len()),
        )?;
        self.file.write_all(b"\n")?;
        self.file.write_all(data)
    }

    fn creation(&mut self, path: &Path, metadata: &Metadata, name: Option<Name>) -> io::Result<Change> {
        let kind = match metadata.file_type() {
            kind if kind.is_file() => NodeKind::File,
            kind if kind.is_dir() => NodeKind::Directory,
            kind if kind.is_symlink() => NodeKind::Symlink(fs::read_link(path)?.into()),
            _ => NodeKind::Other,
        };
        let id = FileId(metadata.ino());
        self.known.insert(id);
        Ok(Change::Create { id, name, kind, attributes: attributes_of(metadata) })
    }

    /// No program can change a path meanwhile, because the caller has the lock of the file system.
    fn scan(&mut self, path: &Path, name: Option<Name>) -> io::Result<()> {
        let metadata = fs::symlink_metadata(path)?;
        let (id, len) = (FileId(metadata.ino()), metadata.len());
        if let Some(name) =
            name.clone().filter(|_| metadata.is_file() && metadata.nlink() > 1 && self.known.contains(&id))
        {
            self.write(Change::Link { id, name }, None, &[])?;
            return self.write(Change::Commit, None, &[]);
        }
        let creation = self.creation(path, &metadata, name)?;
        self.write(creation, None, &[])?;
        if metadata.is_dir() {
            for entry in fs::read_dir(path)? {
                let entry = entry?;
                self.scan(&entry.path(), Some(Name { dir: id, name: entry.file_name() }))?;
            }
        } else if metadata.is_file() {
            let file = File::open(path)?;
            for offset in (0..len).step_by(CHUNK_BYTES as usize) {
                let range = offset..len.min(offset + CHUNK_BYTES);
                let mut chunk = vec![0; (range.end - offset) as usize];
                file.read_exact_at(&mut chunk, offset)?;
                self.write(Change::Write { id, range, mode: WriteMode::Buffered }, None, &chunk)?;
            }
        }
        self.write(Change::Sync(id), None, &[])
    }
}

pub(crate) fn read(path: &Path) -> io::Result<Vec<Step>> {
    let mut file = BufReader::new(File::open(path)?);
    let (mut steps, mut line) = (Vec::new(), String::new());
    while file.read_line(&mut line)? > 0 {
        let (step, len): (Step, usize) = serde_json::from_str(&line)?;
        let mut data = vec![0; len];
        file.read_exact(&mut data)?;
        steps.push(Step { data, ..step });
        line.clear();
    }
    Ok(steps)
}
