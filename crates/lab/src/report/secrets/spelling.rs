//! The form of a text that is the same however JSON, YAML, a shell or a message has quoted it, also several times over.

use std::ops::Range;

/// The letters that stand for a control character after a backslash.
const CONTROL_LETTERS: &str = "0abefnrtv";

/// A text without quotes and backslashes, with its escapes decoded, and with one space for each run of spaces and control characters.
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
            let character = if character.is_whitespace() || character.is_control() { ' ' } else { character };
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
}

/// The first character that a text spells, and the rest. Each quoting doubles the backslashes, so their number does not count.
fn next_character(text: &str) -> Option<(char, &str)> {
    let unescaped = text.trim_start_matches('\\');
    let mut characters = unescaped.chars();
    let first = characters.next()?;
    if unescaped.len() == text.len() {
        return Some((first, characters.as_str()));
    }
    let otherwise = if CONTROL_LETTERS.contains(first) { ' ' } else { first };
    Some(numbered(unescaped).unwrap_or((otherwise, characters.as_str())))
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
