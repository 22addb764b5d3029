//! Recognises programs that are written in Go, by the names of the sections of their file.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

/// The beginning of a 64-bit little-endian ELF file.
const MAGIC: &[u8] = b"\x7fELF\x02\x01";
/// The positions of fields in the header of the file.
const SECTIONS_AT: u64 = 0x28;
const SECTION_BYTES_AT: u64 = 0x3a;
const NAMES_INDEX_AT: u64 = 0x3e;
/// The positions of fields in the header of a section.
const OFFSET_AT: u64 = 0x18;
const SIZE_AT: u64 = 0x20;
const NAMES_BYTES_MAX: u64 = 1 << 16;
const GO_SECTION: &[u8] = b".go.buildinfo";

/// Whether the linker of Go has written this program.
pub(crate) fn is_go(program: &File) -> io::Result<bool> {
    let bytes = |at: u64, count: usize| {
        let mut bytes = vec![0; count];
        program.read_exact_at(&mut bytes, at).map(|()| bytes)
    };
    let number = |at: u64, count: usize| {
        bytes(at, count).map(|bytes| bytes.iter().rev().fold(0, |number, byte| (number << 8) | u64::from(*byte)))
    };
    if bytes(0, MAGIC.len())? != MAGIC {
        return Ok(false);
    }
    let index = number(NAMES_INDEX_AT, 2)?;
    if index == 0 {
        return Ok(false);
    }
    let header = number(SECTIONS_AT, 8)?.saturating_add(index * number(SECTION_BYTES_AT, 2)?);
    let size = number(header.saturating_add(SIZE_AT), 8)?.min(NAMES_BYTES_MAX);
    let names = bytes(number(header.saturating_add(OFFSET_AT), 8)?, size as usize)?;
    Ok(names.split(|byte| *byte == 0).any(|name| name == GO_SECTION))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_only_contains_the_name_of_the_section_is_not_go() {
        assert!(!is_go(&File::open("/proc/self/exe").unwrap()).unwrap());
    }
}
