//! Segments and snapshots that are no longer needed, kept for people who ask about the past. They are moved to a directory below
//! their own, which costs no writing. No server ever reads them.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::Advice;

use crate::{Disk, Seq, segment};

/// The directory of the kept files. A server also runs without it.
pub const KEPT_DIR: &str = ".past";
/// More files are not kept, however small they are.
const FILES_MAX: usize = 1_000;
/// The kept files take at most one part in so many of the room that would be free without them.
const SHARE_OF_ROOM: u64 = 8;

/// The kept files of one directory.
#[derive(Debug)]
pub(crate) struct Kept {
    dir: PathBuf,
    bytes_max: u64,
}

impl Kept {
    /// `names` are the files in use. Kept files that are not older than all of these are of a log that was replaced.
    pub(crate) fn open(parent: &Path, names: &[String], bytes_max: u64) -> io::Result<Self> {
        let kept = Self { dir: parent.join(KEPT_DIR), bytes_max };
        let oldest = names.iter().filter(|name| is_numbered(name)).min();
        for (name, _) in kept.list()? {
            if oldest.is_none_or(|oldest| *oldest <= name) {
                fs::remove_file(kept.dir.join(name))?;
            }
        }
        kept.remove_oldest()?;
        Ok(kept)
    }

    /// Keeps a file if it is of a kind that is kept. Returns whether it was.
    pub(crate) fn take(&self, path: &Path, name: &str) -> io::Result<bool> {
        if self.bytes_max == 0 || !is_numbered(name) {
            return Ok(false);
        }
        fs::create_dir_all(&self.dir)?;
        // Its pages would displace some that are needed.
        rustix::fs::fadvise(File::open(path)?, 0, None, Advice::DontNeed)?;
        fs::rename(path, self.dir.join(name))?;
        Ok(true)
    }

    pub(crate) fn remove_oldest(&self) -> io::Result<()> {
        let files = self.list()?;
        if files.is_empty() {
            return Ok(());
        }
        let mut bytes: u64 = files.iter().map(|(_, len)| len).sum();
        let room = rustix::fs::statvfs(&self.dir)?;
        let bytes_max = self.bytes_max.min((room.f_bavail * room.f_frsize + bytes) / SHARE_OF_ROOM);
        for (index, (name, len)) in files.iter().enumerate() {
            if bytes <= bytes_max && files.len() - index <= FILES_MAX {
                break;
            }
            fs::remove_file(self.dir.join(name))?;
            bytes -= len;
        }
        Ok(())
    }

    /// The names and lengths, oldest first.
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let mut files = Vec::new();
        let entries = match fs::read_dir(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(files),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            files.push((entry.file_name().to_string_lossy().into_owned(), entry.metadata()?.len()));
        }
        files.sort_unstable();
        Ok(files)
    }
}

/// Whether this is the name of a whole segment or snapshot. Such names are in the order of their ages.
fn is_numbered(name: &str) -> bool {
    name.contains('-') && !name.contains('.')
}

/// The records in old segments that lead to the record `next` without a gap.
pub fn records_before(disk: &impl Disk, mut next: Seq) -> io::Result<Vec<(Seq, Vec<u8>)>> {
    let mut segments: Vec<Seq> = disk.list()?.iter().filter_map(|name| segment::first_seq(name)).collect();
    segments.retain(|first| *first < next);
    segments.sort_unstable();
    let mut newest_first = Vec::new();
    for first in segments.into_iter().rev() {
        let scan = segment::scan(&disk.read(&segment::file_name(first))?, first);
        if scan.next != next {
            break;
        }
        next = first;
        newest_first.push(scan.records);
    }
    Ok(newest_first.into_iter().rev().flatten().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DirDisk, Journal, Options};

    const SEGMENT_BYTES: u64 = 4_096;

    /// Appends records and drops all older ones. Returns the first record in use, and the kept ones before it.
    fn write(dir: &Path, count: usize, bytes_max: u64) -> (Seq, Vec<Seq>) {
        let disk = DirDisk::open(dir).unwrap().keeping(bytes_max).unwrap();
        let (mut journal, _) = Journal::open(disk, Options { segment_bytes_max: SEGMENT_BYTES }).unwrap();
        for _ in 0..count {
            let seq = journal.append(&[7; 500]).unwrap();
            journal.sync().unwrap();
            journal.drop_prefix(seq).unwrap();
        }
        drop(journal);
        let (_, recovered) =
            Journal::open(DirDisk::open(dir).unwrap().keeping(bytes_max).unwrap(), Options::default()).unwrap();
        let first = recovered.records[0].0;
        let kept = records_before(&DirDisk::open(dir.join(KEPT_DIR)).unwrap(), first).unwrap();
        (first, kept.into_iter().map(|(seq, _)| seq).collect())
    }

    #[test]
    fn dropped_records_are_kept_up_to_the_limit() {
        let all = |from: u64, next: Seq| (from..next.0).map(Seq).collect::<Vec<_>>();
        let (first, kept) = write(tempfile::tempdir().unwrap().path(), 50, 1 << 20);
        assert!(Seq(40) < first);
        assert_eq!(kept, all(1, first));
        let (first, kept) = write(tempfile::tempdir().unwrap().path(), 50, 2 * SEGMENT_BYTES);
        assert_eq!(kept, all(first.0 - 14, first), "two segments of seven records");
        assert_eq!(write(tempfile::tempdir().unwrap().path(), 50, 0).1, []);
    }

    #[test]
    fn the_past_of_a_journal_that_was_replaced_is_removed() {
        let dir = tempfile::tempdir().unwrap();
        write(dir.path(), 50, 1 << 20);
        let mut disk = DirDisk::open(dir.path()).unwrap();
        disk.list().unwrap().iter().for_each(|name| disk.remove(name).unwrap());
        let _disk = disk.keeping(1 << 20).unwrap();
        assert_eq!(fs::read_dir(dir.path().join(KEPT_DIR)).unwrap().count(), 0);
    }
}
