//! Normalizes a text by removing the quoting and escaping of JSON, YAML, URLs and shells, so that a secret is found in any
//! encoding.

use std::ops::Range;

/// The letters that stand for a control character after a backslash.
const CONTROL_LETTERS: &str = "0abefnrtv";

/// A normalized text: without quotes and backslashes, with escapes decoded, and with each run of spaces and control characters as
/// one space. A plus counts as a space, as in a URL.
#[derive(Debug, Default)]
pub(super) struct Plain {
    pub(super) text: String,
    /// Maps positions in `text` to byte ranges in the original. Letters and digits between these positions are copied unchanged.
    origins: Vec<(usize, Range<usize>)>,
}

impl Plain {
    pub(super) fn of(original: &str) -> Self {
        let mut plain = Self::default();
        let mut rest = original;
        while let Some((character, after)) = next_character(rest) {
            let origin = original.len() - rest.len()..original.len() - after.len();
            rest = after;
            let is_space = character.is_whitespace() || character.is_control() || character == '+';
            let character = if is_space { ' ' } else { character };
            let is_quoting = matches!(character, '"' | '\'' | '\\');
            let is_further_space = character == ' ' && plain.text.ends_with(' ');
            if !is_quoting && !is_further_space {
                plain.origins.push((plain.text.len(), origin));
                plain.text.push(character);
                let run = rest.bytes().position(|byte| !byte.is_ascii_alphanumeric()).unwrap_or(rest.len());
                plain.text.push_str(&rest[..run]);
                rest = &rest[run..];
            }
        }
        plain
    }

    /// Maps a non-empty range of the normalized text to its range in the original.
    pub(super) fn original(&self, part: Range<usize>) -> Range<usize> {
        self.origin_of(part.start).start..self.origin_of(part.end - 1).end
    }

    fn origin_of(&self, at: usize) -> Range<usize> {
        let (start, origin) = &self.origins[self.origins.partition_point(|(start, _)| *start <= at) - 1];
        let copies_start = start + self.text[*start..].chars().next().map_or(0, char::len_utf8);
        at.checked_sub(copies_start).map_or(origin.clone(), |copied| origin.end + copied..origin.end + copied + 1)
    }
}

/// Decodes the first character, and returns it with the rest. Any number of backslashes counts as one, because each level of
/// quoting doubles them.
fn next_character(text: &str) -> Option<(char, &str)> {
    if let Some(decoded) = percent_encoded(text) {
        return Some(decoded);
    }
    let unescaped = text.trim_start_matches('\\');
    let mut characters = unescaped.chars();
    let first = characters.next()?;
    if unescaped.len() == text.len() {
        return Some((first, characters.as_str()));
    }
    let otherwise = if CONTROL_LETTERS.contains(first) { ' ' } else { first };
    Some(numbered(unescaped).unwrap_or((otherwise, characters.as_str())))
}

/// Decodes a leading percent-encoded character such as `%C3%B6`, and returns it with the remaining text.
fn percent_encoded(mut text: &str) -> Option<(char, &str)> {
    let mut bytes = Vec::new();
    while bytes.len() < 4 {
        let (byte, rest) = percent_byte(text.strip_prefix('%')?)?;
        bytes.push(byte);
        text = rest;
        if let Ok(character) = str::from_utf8(&bytes) {
            return Some((character.chars().next()?, text));
        }
    }
    None
}

/// Decodes the byte after a percent sign. Each further level of encoding adds a `25` before it.
fn percent_byte(mut text: &str) -> Option<(u8, &str)> {
    let has_byte =
        |text: &&str| text.as_bytes().get(..2).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit));
    while let Some(rest) = text.strip_prefix("25").filter(has_byte) {
        text = rest;
    }
    let (digits, rest) = Some(text).filter(has_byte)?.split_at(2);
    Some((u8::from_str_radix(digits, 16).ok()?, rest))
}

/// Decodes a numeric escape such as `u0026`, and returns the character with the remaining text. Also handles JSON's surrogate pairs.
fn numbered(escape: &str) -> Option<(char, &str)> {
    let (first, rest) = number(escape)?;
    if let Some(character) = char::from_u32(first) {
        return Some((character, rest));
    }
    let (second, rest) = number(rest.trim_start_matches('\\'))?;
    Some((char::decode_utf16([first.try_into().ok()?, second.try_into().ok()?]).next()?.ok()?, rest))
}

fn number(escape: &str) -> Option<(u32, &str)> {
    let (digits, rest) = match escape.split_at_checked(1)? {
        ("x", rest) => rest.split_at_checked(2)?,
        ("U", rest) => rest.split_at_checked(8)?,
        ("u", rest) => match rest.strip_prefix('{') {
            Some(rest) => {
                let (digits, rest) = rest.split_at(rest.find(|digit: char| !digit.is_ascii_hexdigit())?);
                (digits, rest.strip_prefix('}')?)
            }
            None => rest.split_at_checked(4)?,
        },
        _ => return None,
    };
    Some((u32::from_str_radix(digits, 16).ok()?, rest))
}
