//! Reads the segments and snapshots of a server that runs, including the kept ones. Takes no lock, and changes nothing.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::PathBuf;

use crate::disk::DiskExt as _;
use crate::record::{self, Body};
use crate::{Disk, DiskError, KEPT_DIR, Seq, segment};

/// A directory together with its kept files, as a [`Disk`] that refuses writes. A listed file may be gone when it is read.
#[derive(Clone, Debug)]
pub struct ReadOnlyDir(pub PathBuf);

impl ReadOnlyDir {
    /// A file moves from the first to the second, so in this order it is not missed.
    fn places(&self) -> [PathBuf; 2] {
        [self.0.clone(), self.0.join(KEPT_DIR)]
    }
}

fn refuse() -> io::Result<()> {
    Err(io::ErrorKind::ReadOnlyFilesystem.into())
}

impl Disk for ReadOnlyDir {
    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = BTreeSet::new();
        for place in self.places() {
            let entries = match fs::read_dir(place) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                entries => entries?,
            };
            for entry in entries {
                names.insert(entry?.file_name().to_string_lossy().into_owned());
            }
        }
        Ok(names.into_iter().collect())
    }

    fn read(&self, name: &str) -> io::Result<Vec<u8>> {
        let [in_use, kept] = self.places();
        match fs::read(in_use.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => fs::read(kept.join(name)),
            read => read,
        }
    }

    fn create(&mut self, _: &str, _: u64) -> io::Result<()> {
        refuse()
    }

    fn write_at(&mut self, _: &str, _: u64, _: &[u8]) -> io::Result<()> {
        refuse()
    }

    fn sync(&mut self, _: &str) -> io::Result<()> {
        refuse()
    }

    fn rename(&mut self, _: &str, _: &str) -> io::Result<()> {
        refuse()
    }

    fn remove(&mut self, _: &str) -> io::Result<()> {
        refuse()
    }

    fn sync_dir(&mut self) -> io::Result<()> {
        refuse()
    }

    fn locate(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }
}

/// The first record of each segment, in order.
pub fn segments(disk: &impl Disk) -> Result<Vec<Seq>, DiskError> {
    let mut segments: Vec<Seq> = disk.list_files()?.iter().filter_map(|name| segment::first_seq(name)).collect();
    segments.sort_unstable();
    Ok(segments)
}

/// The records of a segment, up to the first one that is not whole. The journal may be writing that one.
pub fn records_in(disk: &impl Disk, first: Seq) -> Result<Vec<Vec<u8>>, DiskError> {
    let bytes = disk.read_file(&segment::file_name(first))?;
    let (mut records, mut next, mut offset) = (Vec::new(), first, segment::RECORDS_AT.min(bytes.len()));
    while let Ok(record) = record::decode(&bytes, offset)
        && record.seq == next
        && let Body::Payload(payload) = record.body
    {
        records.push(payload.to_vec());
        (next, offset) = (next.next(), record.end);
    }
    Ok(records)
}
