//! Reads files with credentials as editors and PowerShell save them: in UTF-8 or UTF-16, after a byte order mark.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

const FILE_MIB_MAX: u64 = 64;

/// Reads a file as UTF-8 without a byte order mark.
///
/// # Errors
/// If it cannot be read, or is larger than 64 MiB.
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if File::open(path)?.take((FILE_MIB_MAX << 20) + 1).read_to_end(&mut bytes)? as u64 > FILE_MIB_MAX << 20 {
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, format!("the file is larger than {FILE_MIB_MAX} MiB")));
    }
    Ok(without_mark(bytes))
}

/// Converts the content of a file to a string without a byte order mark.
///
/// # Errors
/// If it is in neither encoding.
pub fn decode(bytes: Vec<u8>) -> io::Result<String> {
    String::from_utf8(without_mark(bytes))
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error.utf8_error()))
}

/// Invalid UTF-16 stays as it is. Its mark makes it invalid UTF-8, too.
fn without_mark(bytes: Vec<u8>) -> Vec<u8> {
    let converted = match bytes.as_slice() {
        [0xef, 0xbb, 0xbf, rest @ ..] => Some(rest.to_vec()),
        [0xff, 0xfe, rest @ ..] => String::from_utf16le(rest).ok().map(String::into_bytes),
        [0xfe, 0xff, rest @ ..] => String::from_utf16be(rest).ok().map(String::into_bytes),
        _ => None,
    };
    converted.unwrap_or(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_changes_nothing() {
        let marked = "\u{feff}sésame\r\n";
        let little = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();
        let file = tempfile::NamedTempFile::new().unwrap();
        for bytes in [Vec::from("sésame\r\n"), marked.into(), little, big] {
            std::fs::write(&file, bytes).unwrap();
            assert_eq!(read(file.path()).unwrap(), "sésame\r\n".as_bytes());
            assert_eq!(crate::private_file::load(file.path()).unwrap().unwrap(), "sésame\r\n");
        }
    }

    #[test]
    fn other_encodings_are_rejected() {
        for bytes in [&b"s\xe9same"[..], b"\xff\xfea\0b", b"\xff\xfe\0\xdc"] {
            assert_eq!(decode(bytes.to_vec()).unwrap_err().kind(), io::ErrorKind::InvalidData);
        }
    }
}
