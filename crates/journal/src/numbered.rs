//! Whole files of one kind, told apart by two numbers in their names.
//!
//! Owns the names. Each file begins with its numbers, so that a file under a wrong name is refused.

use crate::disk::DiskExt;
use crate::record::le_u64;
use crate::whole_file::{self, BodyWriter};
use crate::{Damage, Disk, FileError};

const NUMBERS_BYTES: usize = 16;

/// The numbers of a file.
pub(crate) type Numbers = (u64, u64);

/// A kind of files.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Kind {
    /// The beginning of the names.
    pub(crate) prefix: &'static str,
    /// The beginning of the contents.
    pub(crate) magic: [u8; 8],
}

impl Kind {
    fn file_name(self, (first, second): Numbers) -> String {
        format!("{}{first:020}-{second:020}", self.prefix)
    }

    fn numbers(self, name: &str) -> Option<Numbers> {
        let (first, second) = name.strip_prefix(self.prefix)?.split_once('-')?;
        let numbers = (first.parse().ok()?, second.parse().ok()?);
        (self.file_name(numbers) == name).then_some(numbers)
    }
}

/// The files of one kind in a directory.
#[derive(Debug)]
pub(crate) struct NumberedFiles<D> {
    disk: D,
    kind: Kind,
}

impl<D: Disk> NumberedFiles<D> {
    /// Opens the files in the directory of the disk. The unfinished files of a process that was killed are deleted.
    pub(crate) fn open(disk: D, kind: Kind) -> Result<Self, FileError> {
        let mut files = Self { disk, kind };
        files.remove_unfinished()?;
        // A file renamed just before the process died must not vanish after it was read.
        files.disk.sync_names()?;
        Ok(files)
    }

    /// The files in a directory that somebody else writes.
    pub(crate) const fn for_reading(disk: D, kind: Kind) -> Self {
        Self { disk, kind }
    }

    /// Removes the files whose writing did not end.
    pub(crate) fn remove_unfinished(&mut self) -> Result<(), FileError> {
        let prefix = self.kind.prefix;
        let is_left = |name: &String| name.starts_with(prefix) && whole_file::is_unfinished(name);
        for name in self.disk.list_files()?.into_iter().filter(is_left) {
            self.disk.remove_file(&name)?;
        }
        Ok(())
    }

    /// Adds a file with the content that `write` gives piece by piece. It is durable when this returns.
    pub(crate) fn save(
        &mut self,
        numbers: Numbers,
        write: impl FnOnce(&mut BodyWriter<'_, D>) -> Result<(), FileError>,
    ) -> Result<(), FileError> {
        whole_file::save(&mut self.disk, &self.kind.file_name(numbers), self.kind.magic, |body| {
            body.write(&[numbers.0.to_le_bytes(), numbers.1.to_le_bytes()].concat())?;
            write(body)
        })
    }

    /// The numbers of all files, in order.
    pub(crate) fn list(&self) -> Result<Vec<Numbers>, FileError> {
        let names = self.disk.list_files()?;
        let mut found: Vec<_> = names.iter().filter_map(|name| self.kind.numbers(name)).collect();
        found.sort_unstable();
        Ok(found)
    }

    /// The content of a file.
    pub(crate) fn read(&self, numbers: Numbers) -> Result<Vec<u8>, FileError> {
        let name = self.kind.file_name(numbers);
        let mut bytes = whole_file::load(&self.disk, &name, self.kind.magic)?;
        let is_itself = NUMBERS_BYTES <= bytes.len() && (le_u64(&bytes), le_u64(&bytes[8..])) == numbers;
        if !is_itself {
            return Err(FileError::Damaged { file: self.disk.locate(&name), damage: Damage::Kind });
        }
        bytes.drain(..NUMBERS_BYTES);
        Ok(bytes)
    }

    /// Removes a file.
    pub(crate) fn remove(&mut self, numbers: Numbers) -> Result<(), FileError> {
        Ok(self.disk.remove_file(&self.kind.file_name(numbers))?)
    }

    /// Where a person finds a file.
    pub(crate) fn locate(&self, numbers: Numbers) -> String {
        self.disk.locate(&self.kind.file_name(numbers))
    }
}
