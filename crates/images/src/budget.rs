//! Limits the size to which the layers and the archive of an image expand, so that a small download cannot fill the disk.

use std::cell::Cell;
use std::io::{self, Read};

use crate::compression::decompressed;
use crate::invalid;

/// Ordinary images have files of zeros, such as `lastlog` and the logs of databases.
const FREE_GIB: u64 = 2;
const EXPANSION_MAX: u64 = 100;
/// An empty file takes room, too.
const FILE_BYTES_MIN: u64 = 4 << 10;

#[derive(Debug)]
pub(crate) struct Budget {
    left_bytes: u64,
}

impl Budget {
    pub(crate) const fn for_layers(packed_bytes: u64) -> Self {
        Self { left_bytes: packed_bytes.saturating_mul(EXPANSION_MAX).saturating_add(FREE_GIB << 30) }
    }

    pub(crate) const fn left_bytes(&self) -> u64 {
        self.left_bytes
    }

    /// Counts a file before it is written.
    pub(crate) fn spend(&mut self, size_bytes: u64) -> io::Result<()> {
        self.left_bytes = self.left_bytes.checked_sub(size_bytes.max(FILE_BYTES_MIN)).ok_or_else(|| {
            invalid(format_args!("the layers expand to more than {FREE_GIB} GiB plus {EXPANSION_MAX} times their size"))
        })?;
        Ok(())
    }
}

/// The content of an archive, which may expand as much as layers do. Its size is not known in advance, so `packed_bytes` counts it.
pub(crate) fn unpack_within_budget<'a>(
    input: impl Read + 'a,
    packed_bytes: &'a Cell<u64>,
) -> io::Result<impl Read + 'a> {
    let on_packed = move |bytes| {
        packed_bytes.set(packed_bytes.get() + bytes);
        Ok(())
    };
    let mut unpacked_bytes = 0;
    let on_unpacked = move |bytes| {
        unpacked_bytes += bytes;
        if unpacked_bytes > Budget::for_layers(packed_bytes.get()).left_bytes {
            return Err(invalid(format_args!(
                "it expands to more than {FREE_GIB} GiB plus {EXPANSION_MAX} times its size"
            )));
        }
        Ok(())
    };
    Ok(Metered { inner: decompressed(Metered { inner: input, on_read: on_packed })?, on_read: on_unpacked })
}

/// Reports the number of bytes of each read.
struct Metered<R, F> {
    inner: R,
    on_read: F,
}

impl<R: Read, F: FnMut(u64) -> io::Result<()>> Read for Metered<R, F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        (self.on_read)(count as u64).map(|()| count)
    }
}
