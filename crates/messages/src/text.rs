//! Texts of users within error messages.

use std::borrow::Cow;

/// How many characters of a text a message shows.
const SHOWN_MAX: usize = 100;

/// A text as a message shows it: its beginning if it is long, with control characters written as in Rust.
#[must_use]
pub fn shown(text: &str) -> Cow<'_, str> {
    let is_long = text.char_indices().nth(SHOWN_MAX);
    if is_long.is_none() && !text.contains(char::is_control) {
        return Cow::Borrowed(text);
    }
    let mut shown = String::new();
    for char in text.chars().take(SHOWN_MAX) {
        if char.is_control() { shown.extend(char.escape_default()) } else { shown.push(char) }
    }
    if is_long.is_some() {
        shown.push('…');
    }
    Cow::Owned(shown)
}

/// A text in quotes, cut off if it is long.
#[must_use]
pub fn quoted(text: &str) -> String {
    match text.char_indices().nth(SHOWN_MAX) {
        Some((end, _)) => format!("{:?}…", &text[..end]),
        None => format!("{text:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_texts_are_cut_and_control_characters_are_written_out() {
        assert_eq!(shown("a b"), "a b");
        assert_eq!(shown("a\u{1b}[2J\n"), "a\\u{1b}[2J\\n");
        assert_eq!(shown(&"é".repeat(1000)), format!("{}…", "é".repeat(SHOWN_MAX)));
        assert_eq!(quoted("a\n"), "\"a\\n\"");
        assert_eq!(quoted(&"é".repeat(1000)), format!("\"{}\"…", "é".repeat(SHOWN_MAX)));
    }
}
