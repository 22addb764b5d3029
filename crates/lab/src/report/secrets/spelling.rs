//! The form of a text that is the same however JSON, YAML, a URL, a shell or a message has quoted it, also several times over.

use std::ops::Range;

use super::{CUT, VALUE_BYTES_MIN};

/// The letters that stand for a control character after a backslash.
const CONTROL_LETTERS: &str = "0abefnrtv";

/// A text without quotes and backslashes, with its escapes decoded, and with one space for each run of spaces and control
/// characters. A plus counts as a space, as in a URL.
#[derive(Debug, Default)]
pub(super) struct Plain {
    pub(super) text: String,
    /// For each byte of `text`, the bytes of the original that its character stands for.
    origins: Vec<Range<usize>>,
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
                plain.text.push(character);
                plain.origins.resize(plain.text.len(), origin);
            }
        }
        plain
    }

    /// The places in the original that spell a plain value, which is not empty.
    pub(super) fn places_of(&self, value: &str) -> impl Iterator<Item = Range<usize>> {
        self.text.match_indices(value).map(|(at, value)| self.origins[at].start..self.origins[at + value.len() - 1].end)
    }

    /// The places that spell what cuts have left of a plain value: its beginning before a mark, its end after one, or its middle
    /// between two.
    pub(super) fn cut_places_of(&self, value: &str) -> Vec<Range<usize>> {
        let (mut places, mut start) = (Vec::new(), 0);
        for part in self.text.split(CUT) {
            let end = start + part.len();
            let (is_after_cut, is_before_cut) = (start > 0, end < self.text.len());
            let longest = |fits: &dyn Fn(usize) -> bool| {
                (VALUE_BYTES_MIN..=part.len().min(value.len())).rev().find(|length| fits(*length))
            };
            let (bytes, own) = (value.as_bytes(), part.as_bytes());
            if is_before_cut {
                places.extend(longest(&|length| own.ends_with(&bytes[..length])).map(|length| end - length..end));
            }
            if is_after_cut {
                let rest = longest(&|length| own.starts_with(&bytes[bytes.len() - length..]));
                places.extend(rest.map(|length| start..start + length));
            }
            if is_after_cut && is_before_cut && part.len() >= VALUE_BYTES_MIN && value.contains(part) {
                places.push(start..end);
            }
            start = end + CUT.len_utf8();
        }
        places.into_iter().map(|place| self.origins[place.start].start..self.origins[place.end - 1].end).collect()
    }
}

/// The first character that a text spells, and the rest. Each quoting doubles the backslashes, so their number does not count.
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

/// The character of escapes such as `%C3%B6`, and the rest.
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

/// The byte after a percent sign. Each further encoding has put `25` before it.
fn percent_byte(mut text: &str) -> Option<(u8, &str)> {
    let has_byte =
        |text: &&str| text.as_bytes().get(..2).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit));
    while let Some(rest) = text.strip_prefix("25").filter(has_byte) {
        text = rest;
    }
    let (digits, rest) = Some(text).filter(has_byte)?.split_at(2);
    Some((u8::from_str_radix(digits, 16).ok()?, rest))
}

/// The character of an escape such as `u0026`, and the rest. JSON writes some characters as two such escapes.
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
