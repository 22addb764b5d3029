//! Finds passwords and Secret values in text, however they are quoted or escaped, and redacts them.

pub mod config_files;
pub mod containers;
pub mod passwords;
mod patterns;
pub mod private_keys;
mod spelling;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

pub use api::HIDDEN;
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use consistency::CUT;

use self::patterns::Patterns;
use self::spelling::Plain;

/// A value with fewer bytes is hidden only where it is assigned, because it would also match ordinary text.
pub const VALUE_BYTES_MIN: usize = 4;
/// A value with more bytes is searched for line by line, and in base64.
pub const VALUE_BYTES_MAX: usize = 4_096;
/// The minimum length of a base64 fragment to search for. A shorter one could belong to another value.
const PIECE_CHARS_MIN: usize = 6;
/// The line widths in the output of `base64` and of `openssl base64`.
const BASE64_WIDTHS: [usize; 2] = [76, 64];
/// Keywords of JSON and YAML, which are never hidden.
pub const KEYWORDS: [&str; 3] = ["true", "false", "null"];

/// A secret value that was found in a text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// A value, or one of its lines.
    Text(String),
    /// A value in base64.
    Base64(Vec<u8>),
    /// A part of a value: inside the base64 of a longer text, one line of its own base64, or what is left after truncation.
    Piece,
}

#[derive(Debug, Default)]
pub struct Secrets {
    /// The values as they are, and as messages and command lines quote them.
    exact: Patterns,
    /// The [`Plain`] form of each value, which is the same however the value is quoted.
    plain: Patterns,
    /// The values that are shown even where a step assigns them.
    pub readable: BTreeSet<Vec<u8>>,
}

impl Secrets {
    pub fn new<'a>(values: impl IntoIterator<Item = &'a [u8]>) -> Self {
        let (mut exact, mut plain) = (BTreeMap::new(), BTreeMap::new());
        let mut add = |value: &str, found: &Found| {
            if value.len() < VALUE_BYTES_MIN {
                return;
            }
            let unquoted = Plain::of(value).text.trim().to_owned();
            if unquoted.len() >= VALUE_BYTES_MIN {
                plain.entry(unquoted).or_insert_with(|| found.clone());
            }
            exact.entry(value.to_owned()).or_insert_with(|| found.clone());
            if value.len() <= VALUE_BYTES_MAX {
                for quoted in [value.replace('\'', r"'\''"), value.escape_debug().to_string()] {
                    exact.entry(quoted).or_insert_with(|| found.clone());
                }
            }
        };
        for bytes in values.into_iter().collect::<BTreeSet<_>>() {
            let text = String::from_utf8_lossy(bytes);
            let whole = (text.len() <= VALUE_BYTES_MAX).then_some(&*text);
            for part in text.lines().chain(whole).map(str::trim).map(|part| &part[core(part.as_bytes())]) {
                if !KEYWORDS.contains(&part) {
                    add(part, &Found::Text(part.to_owned()));
                }
            }
            if !bytes.is_empty() {
                add(&STANDARD.encode(bytes), &Found::Base64(bytes.to_vec()));
            }
            for piece in whole.into_iter().flat_map(|_| [pieces_of_base64(bytes), lines_of_base64(bytes)].concat()) {
                add(&piece, &Found::Piece);
            }
        }
        Self { exact: Patterns::new(exact), plain: Patterns::new(plain), readable: BTreeSet::new() }
    }

    /// Replaces each secret value in `text`. Overlapping matches are replaced together, using the match that starts first (the
    /// longest, on a tie).
    pub fn replace(&self, text: &str, by: impl FnMut(&Found, &str) -> String) -> String {
        replace_places(text, self.find(text), by)
    }

    fn find(&self, text: &str) -> Vec<(Range<usize>, &Found)> {
        if self.exact.is_empty() {
            return Vec::new();
        }
        let plain = Plain::of(text);
        let mut places = self.exact.find(text);
        places.extend(self.plain.find(&plain.text).into_iter().map(|(place, found)| (plain.original(place), found)));
        if text.contains(CUT) {
            places.extend(
                self.plain.find_cut(&plain.text).into_iter().map(|place| (plain.original(place), &Found::Piece)),
            );
        }
        places
    }

    pub fn hide(&self, text: &str) -> String {
        self.replace(text, |_, _| HIDDEN.to_owned())
    }

    /// Hides the values, except for a plain word within a longer name. With the password `postgres`, the name `postgres-0` stays
    /// readable.
    pub fn hide_outside_of_names(&self, text: &str) -> String {
        let mut places = self.find(text);
        places.retain(|(place, _)| !is_within_name(text, place));
        replace_places(text, places, |_, _| HIDDEN.to_owned())
    }
}

fn replace_places(
    text: &str,
    mut places: Vec<(Range<usize>, &Found)>,
    mut by: impl FnMut(&Found, &str) -> String,
) -> String {
    places.sort_by_key(|(place, _)| (place.start, std::cmp::Reverse(place.end)));
    let mut replaced = String::new();
    let mut end = 0;
    for (place, found) in places {
        if place.start >= end {
            replaced.push_str(&text[end..place.start]);
            replaced.push_str(&by(found, &text[place.clone()]));
        }
        end = end.max(place.end);
    }
    replaced + &text[end..]
}

fn is_within_name(text: &str, place: &Range<usize>) -> bool {
    let is_of_name = |one: char| one.is_ascii_lowercase() || one.is_ascii_digit();
    let after = &text[place.end..];
    let continues = after.starts_with(is_of_name)
        || after.strip_prefix(['-', '.', '/']).is_some_and(|rest| rest.starts_with(char::is_alphanumeric));
    let follows = text[..place.start].strip_suffix('-').is_some_and(|before| before.ends_with(is_of_name));
    (continues || follows) && text[place.clone()].chars().all(|one| one.is_ascii_lowercase() || one == '-')
}

/// Returns the byte range of `value` to hide. Leading and trailing quotes are excluded, because they may belong to the surrounding text.
pub fn core(value: &[u8]) -> Range<usize> {
    let is_inner = |byte: &u8| !byte.is_ascii_whitespace() && !b"\"'\\".contains(byte);
    match value.iter().position(is_inner).zip(value.iter().rposition(is_inner)) {
        Some((first, last)) if last + 1 - first >= VALUE_BYTES_MIN => first..last + 1,
        Some(_) | None => {
            let start = value.len() - value.trim_ascii_start().len();
            start..start + value.trim_ascii().len()
        }
    }
}

/// Returns the base64 fragments that `value` produces inside any longer text, for each of its three possible byte alignments.
fn pieces_of_base64(value: &[u8]) -> Vec<String> {
    let mut pieces = Vec::new();
    for offset in 0..3_usize {
        let shifted = [&[0; 2][..offset], value].concat();
        for engine in [STANDARD_NO_PAD, URL_SAFE_NO_PAD] {
            let piece = engine.encode(&shifted).get((offset * 8).div_ceil(6)..shifted.len() * 8 / 6).map(str::to_owned);
            pieces.extend(piece.filter(|piece| piece.len() >= PIECE_CHARS_MIN));
        }
    }
    pieces
}

/// Returns the wrapped lines of a long value's base64, encoded with and without a trailing newline. In a log, timestamps separate
/// these lines.
fn lines_of_base64(value: &[u8]) -> Vec<String> {
    let mut lines = Vec::new();
    for encoded in [STANDARD.encode(value), STANDARD.encode([value, b"\n"].concat())] {
        for width in BASE64_WIDTHS.into_iter().filter(|width| *width < encoded.len()) {
            lines.extend(encoded.as_bytes().chunks(width).map(|line| String::from_utf8_lossy(line).into_owned()));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redacts_value_in_every_encoding() {
        let table = [
            ("sword&fish", r#"{"word":"sword\u0026fish"}"#, r#"{"word":"…"}"#),
            ("a<b>c", r#""{\"word\":\"a\\u003cb\\u003ec\"}\n""#, r#""{\"word\":\"…\"}\n""#),
            (r#"say "a\b" twice"#, r#""say \\\"a\\\\b\\\" twice""#, r#""…""#),
            ("it's mine", "word: 'it''s mine'", "word: '…'"),
            ("a long sentence", "word: a long\n    sentence\nnext: 1", "word: …\nnext: 1"),
            ("a long  sentence", "word: \"a long\\\n  \\ sentence\"", "word: \"…\""),
            ("ab\ncd\te", r"ab\ncd\te.", "…."),
            ("grüß 🔑 dich", r"gr\xfc\u00df \ud83d\udd11 dich, gr\u{fc}ß \U0001F511 dich", "…, …"),
            ("esc\u{1b}ape", r"esc\eape esc\u001bape", "… …"),
            ("a/b/c", r"a\/b\/c", "…"),
            ("p@ss wörd/1", "db://u:p%40ss%20w%C3%b6rd%2F1@db ?p%2540ss+w%25C3%25B6rd%252F1&a", "db://u:…@db ?…&a"),
            ("100%41", "100%41 100%2541", "… …"),
            ("swordfish", "c3dvcmRmaXNo dTpzd29yZGZpc2g= YWJjOnN3b3JkZmlzaA==", "… dTp…g= YWJjOn…A=="),
            ("true", "ready: true", "ready: true"),
            ("sword&fish", r"sword fish \u00 \u{ \ud83d \", r"sword fish \u00 \u{ \ud83d \"),
        ];
        for (value, output, expected) in table {
            let secrets = Secrets::new([value.as_bytes()]);
            assert_eq!(secrets.hide(output).replace(HIDDEN, "…"), expected, "{value}");
        }
        let nested = Secrets::new(["sword", "sword&fish"].map(str::as_bytes));
        assert_eq!(nested.hide(r"sword\u0026fish"), HIDDEN, "one value is a part of the other");
    }

    #[test]
    fn keeps_only_plain_words_inside_names() {
        let secrets = Secrets::new(["postgres", "sesame7"].map(str::as_bytes));
        let names = "postgresql pod/postgres-0 charts/postgres/README.md db-postgres postgres.yaml";
        assert_eq!(secrets.hide_outside_of_names(names), names);
        let hidden = secrets.hide_outside_of_names("-ppostgres u:postgres@db postgres. a-sesame7-0");
        assert_eq!(hidden.replace(HIDDEN, "*"), "-p* u:*@db *. a-*-0");
    }

    #[test]
    fn redacts_truncated_and_wrapped_values() {
        let secrets = Secrets::new(["sword&fish-soup".as_bytes()]);
        for (output, expected) in [
            (r#""db://u:sword\u0026fi…" and sword"#, r#""db://u:*…" and sword"#),
            ("…h-soup@db", "…*@db"),
            ("error: …d&fish… twice", "error: …*… twice"),
            ("a swo… fish-soup", "a swo… fish-soup"),
        ] {
            assert_eq!(secrets.hide(output).replace(HIDDEN, "*"), expected);
        }
        let token: String = (100..150).map(|number| number.to_string()).collect();
        let encoded = STANDARD.encode(format!("{token}\n"));
        let log = format!("1 {}\n2 {}\n3 {}\n", &encoded[..76], &encoded[76..152], &encoded[152..]);
        assert_eq!(Secrets::new([token.as_bytes()]).hide(&log).replace(HIDDEN, "*"), "1 *\n2 *\n3 *\n");
    }
}
