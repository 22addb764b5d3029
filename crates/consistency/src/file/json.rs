//! Finds the end of a JSON object in a stream, and lets `serde_json` parse it.

use super::record::Record;
use super::source::{Source, SyntaxError};

/// Parses an object whose `{` is consumed.
pub(super) fn object(source: &mut Source<'_>) -> Result<Record, SyntaxError> {
    let mut text = vec![b'{'];
    let mut depth = 1_usize;
    let mut is_in_string = false;
    let mut previous = b'{';
    while depth > 0
        && let Some(byte) = source.take()?
    {
        text.push(byte);
        if !is_in_string {
            source.values.add_json(byte)?;
        }
        match (byte, is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => text.extend(source.take()?),
            (b'{', false) if b":,[".contains(&previous) => depth += 1,
            (b'}', false) => depth -= 1,
            // The line was cut off. The parser says so, without the rest of the file.
            (b'\n', true) | (b'{', false) => break,
            _ => {}
        }
        if !byte.is_ascii_whitespace() {
            previous = byte;
        }
    }
    Ok(serde_json::from_slice(text.trim_ascii_end())?)
}
