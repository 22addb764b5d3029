//! Files with one line of JSON for each fact. They are not synced: a crash of the machine ends the experiment, too.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

/// A longer file becomes the older one of its record, and replaces the one before it.
const FILE_BYTES_MAX: u64 = 8 << 20;

/// The record of one writer.
#[derive(Debug)]
pub struct Record {
    path: PathBuf,
    older: PathBuf,
    bytes_max: u64,
    /// The open file and its length.
    open: Option<(File, u64)>,
}

impl Record {
    /// A record in the file with this path and extension. It is opened with the first fact.
    pub fn new(path: &Path, extension: &str) -> Self {
        let older = path.with_extension(format!("before.{extension}"));
        Self { path: path.with_extension(extension), older, bytes_max: FILE_BYTES_MAX, open: None }
    }

    /// Adds a fact.
    pub fn append(&mut self, fact: &impl Serialize) -> io::Result<()> {
        let mut line = serde_json::to_vec(fact)?;
        line.push(b'\n');
        let (mut file, mut len) = match self.open.take() {
            Some(open) => open,
            None => {
                let file = File::options().create(true).append(true).open(&self.path)?;
                let len = file.metadata()?.len();
                // The last write may have been interrupted.
                line.splice(..0, (len != 0).then_some(b'\n'));
                (file, len)
            }
        };
        file.write_all(&line)?;
        len += line.len() as u64;
        if self.bytes_max < len {
            return fs::rename(&self.path, &self.older);
        }
        self.open = Some((file, len));
        Ok(())
    }
}

/// The facts in all files of a directory with this extension; those of one writer in their order. Lines that are incomplete, or
/// of a newer version, are left out.
pub fn read_all<T: DeserializeOwned>(dir: &Path, extension: &str) -> io::Result<Vec<T>> {
    let mut facts = Vec::new();
    for path in files(dir, extension)? {
        let bytes = match fs::read(path) {
            // Its writer has just made it the older file.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            bytes => bytes?,
        };
        facts.extend(bytes.split(|byte| *byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok()));
    }
    Ok(facts)
}

/// The lengths of the files of [`read_all`]. While they stay the same, there is no new fact.
pub fn lengths(dir: &Path, extension: &str) -> io::Result<Vec<u64>> {
    files(dir, extension)?.iter().map(|path| Ok(path.metadata()?.len())).collect()
}

fn files(dir: &Path, extension: &str) -> io::Result<Vec<PathBuf>> {
    let mut paths = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?,
    };
    paths.retain(|path| path.extension().is_some_and(|found| found == extension));
    paths.sort();
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_keeps_its_newest_facts_in_order_within_its_limit() {
        let dir = tempfile::tempdir().unwrap();
        let mut record = Record { bytes_max: 20, ..Record::new(&dir.path().join("s1"), "facts") };
        (100..120).for_each(|number| record.append(&[number]).unwrap());
        record.append(&[120]).unwrap();
        let facts: Vec<[u32; 1]> = read_all(dir.path(), "facts").unwrap();
        assert_eq!(facts.concat(), [116, 117, 118, 119, 120]);
    }

    #[test]
    fn an_interrupted_line_costs_no_other() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("s1.facts"), "[1]\n[2").unwrap();
        Record::new(&dir.path().join("s1"), "facts").append(&[3]).unwrap();
        assert_eq!(read_all::<[u32; 1]>(dir.path(), "facts").unwrap(), [[1], [3]]);
    }
}
