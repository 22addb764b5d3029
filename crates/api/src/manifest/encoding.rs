//! The text of a file: its encoding and its line ends.
//!
//! A file is in UTF-8, or in UTF-16 with a byte order mark. Other encodings, tabs, no-break spaces, Unicode line separators and code fences are
//! rejected with their line.

/// A file that is not a text in a known encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    /// The first line that cannot be read, from 1.
    #[error("line {0} is not valid UTF-8: save the file in UTF-8")]
    Utf8(usize),
    /// It begins with a byte order mark of UTF-16.
    #[error("it is not valid UTF-16: save the file in UTF-8")]
    Utf16,
}

/// Reads UTF-8, or UTF-16 with a byte order mark, as kubectl does. The text has no such mark, and its lines end with `\n`.
///
/// # Errors
/// If the bytes are in neither encoding.
pub fn decode(bytes: &[u8]) -> Result<String, EncodingError> {
    let text = match bytes {
        [0xff, 0xfe, rest @ ..] => String::from_utf16le(rest).map_err(|_| EncodingError::Utf16)?,
        [0xfe, 0xff, rest @ ..] => String::from_utf16be(rest).map_err(|_| EncodingError::Utf16)?,
        [0xef, 0xbb, 0xbf, rest @ ..] | rest => str::from_utf8(rest)
            .map_err(|error| EncodingError::Utf8(rest[..error.valid_up_to()].split(|byte| *byte == b'\n').count()))?
            .to_owned(),
    };
    Ok(if text.contains('\r') { text.replace("\r\n", "\n").replace('\r', "\n") } else { text })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_read_in_utf8_and_utf16() {
        let text = "a: é\r\nb: 🔧\rc: 1\n";
        let read = Ok("a: é\nb: 🔧\nc: 1\n".to_owned());
        let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        assert_eq!(decode(text.as_bytes()), read);
        assert_eq!(decode(format!("\u{feff}{text}").as_bytes()), read);
        assert_eq!(decode(&[&[0xff, 0xfe], &little[..]].concat()), read);
        assert_eq!(decode(&[&[0xfe, 0xff], &big[..]].concat()), read);
        assert_eq!(decode(b""), Ok(String::new()));
    }

    #[test]
    fn other_encodings_are_refused() {
        assert_eq!(decode(b"a: 1\nb: \xe9\n"), Err(EncodingError::Utf8(2)));
        assert_eq!(decode(b"\xff\xfea\0\n\0b"), Err(EncodingError::Utf16));
        assert_eq!(decode(b"\xff\xfe\n\0\x00\xdca\0"), Err(EncodingError::Utf16));
    }
}
