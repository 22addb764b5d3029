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
    use proptest::prelude::*;

    use super::*;

    /// A header, the headers of two sections of which the second has the names, and these names.
    fn go_program() -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        bytes.resize(192, 0);
        let fields = [
            (SECTIONS_AT, 64),
            (SECTION_BYTES_AT, 64),
            (NAMES_INDEX_AT, 1),
            (128 + OFFSET_AT, 192),
            (128 + SIZE_AT, 15),
        ];
        for (at, value) in fields {
            bytes[at as usize] = value;
        }
        [&bytes, &[0][..], GO_SECTION, &[0]].concat()
    }

    fn is_go_with(bytes: &[u8]) -> io::Result<bool> {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(bytes, 0).unwrap();
        is_go(&file)
    }

    proptest! {
        #[test]
        fn a_damaged_file_is_go_only_if_it_still_has_the_section(
            changes in prop::collection::vec((0..207_usize, any::<u8>()), 0..24),
            cut in prop::option::of(0..207_usize),
        ) {
            let mut bytes = go_program();
            prop_assert!(is_go_with(&bytes).unwrap());
            changes.into_iter().for_each(|(at, byte)| bytes[at] = byte);
            bytes.truncate(cut.unwrap_or(usize::MAX));
            let has_name = bytes.windows(GO_SECTION.len()).any(|name| name == GO_SECTION);
            prop_assert!(has_name || !is_go_with(&bytes).unwrap_or(false));
        }
    }

    #[test]
    fn a_program_that_only_contains_the_name_of_the_section_is_not_go() {
        assert!(!is_go(&File::open("/proc/self/exe").unwrap()).unwrap());
    }
}
