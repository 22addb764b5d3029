//! The text of a file: its encoding and its line ends.
//!
//! A file is in UTF-8 or UTF-16. Other encodings, tabs, no-break spaces, Unicode line separators and code fences are
//! rejected with their line.

const UTF8_MARK: &[u8] = "\u{feff}".as_bytes();

/// A file that is not a text in a known encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not valid UTF-8: save the file in UTF-8")]
pub struct EncodingError {
    /// The first line that cannot be read, from 1.
    pub line: usize,
}

/// Reads UTF-8, or UTF-16 with or without a byte-order mark, as YAML allows. The text has no such mark, and its lines end with `\n`.
///
/// # Errors
/// If the bytes are in neither encoding.
pub fn decode(mut bytes: Vec<u8>) -> Result<String, EncodingError> {
    if bytes.starts_with(UTF8_MARK) {
        bytes.drain(..UTF8_MARK.len());
    }
    let text = match bytes[..] {
        [0xff, 0xfe, ..] => decode_utf16(&bytes[2..], u16::from_le_bytes)?,
        [0xfe, 0xff, ..] => decode_utf16(&bytes[2..], u16::from_be_bytes)?,
        // Both YAML and JSON begin with a character of ASCII.
        [first, 0, ..] if first != 0 => decode_utf16(&bytes, u16::from_le_bytes)?,
        [0, second, ..] if second != 0 => decode_utf16(&bytes, u16::from_be_bytes)?,
        _ => String::from_utf8(bytes).map_err(|error| {
            let valid = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            EncodingError { line: line_after(&String::from_utf8_lossy(valid)) }
        })?,
    };
    Ok(if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n") } else { text })
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, EncodingError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let mut text = String::with_capacity(bytes.len());
    for char in char::decode_utf16(pairs.iter().map(|pair| unit(*pair))) {
        text.push(char.map_err(|_| EncodingError { line: line_after(&text) })?);
    }
    if rest.is_empty() { Ok(text) } else { Err(EncodingError { line: line_after(&text) }) }
}

/// The number of the line that follows a text.
fn line_after(text: &str) -> usize {
    text.matches('\n').count() + 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_read_in_every_encoding_of_yaml() {
        let text = "a: é\r\nb: 🔧\rc: 1\n";
        let read = Ok("a: é\nb: 🔧\nc: 1\n".to_owned());
        let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        assert_eq!(decode(text.into()), read);
        assert_eq!(decode([UTF8_MARK, text.as_bytes()].concat()), read);
        assert_eq!(decode([&[0xff, 0xfe], &little[..]].concat()), read);
        assert_eq!(decode([&[0xfe, 0xff], &big[..]].concat()), read);
        assert_eq!(decode(little), read);
        assert_eq!(decode(big), read);
        assert_eq!(decode(Vec::new()), Ok(String::new()));
    }

    #[test]
    fn other_encodings_are_refused_with_the_line() {
        assert_eq!(decode(b"a: 1\nb: \xe9\n".into()), Err(EncodingError { line: 2 }));
        assert_eq!(decode(b"\xff\xfea\0\n\0b".into()), Err(EncodingError { line: 2 }));
        assert_eq!(decode(b"\xff\xfe\n\0\x00\xdca\0".into()), Err(EncodingError { line: 2 }));
    }
}
