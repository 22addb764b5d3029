//! Recognises private keys in the PEM format, also in base64 as the manifest of a Secret has them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The key that selects, in `--public`, a private key that is not stored in a Secret.
pub const PRIVATE_KEY: &str = "private-key";
const BEGIN: &str = "-----BEGIN ";
const DASHES: &str = "-----";
/// The beginning of [`BEGIN`] in base64.
const ENCODED_BEGIN: &str = "LS0tLS1CRUdJTi";
/// A shorter word counts as a line of a PEM key only if it has a digit or padding. This skips placeholders such as `your key here`.
const LINE_CHARS_MIN: usize = 16;
const LAST_LINE_CHARS_MIN: usize = 8;

/// Returns the lines of each PEM private key in a text, and each key that is base64-encoded as a whole.
pub fn private_keys_in(text: &str) -> Vec<&str> {
    let mut found = Vec::new();
    for block in text.split(BEGIN).skip(1) {
        if let Some((label, rest)) = block.split_once(DASHES)
            && let Some((body, _)) = rest.split_once("-----END ")
            && label.contains("PRIVATE KEY")
        {
            let words = body.split("\\n").flat_map(|line| line.split("\\r")).flat_map(str::split_whitespace);
            found.extend(words.map(|word| word.trim_matches(['"', '\'', ',', '\\'])).filter(|word| is_line(word)));
        }
    }
    for (start, _) in text.match_indices(ENCODED_BEGIN) {
        let word = text[start..].split(|one| !is_base64(one)).next().unwrap_or_default();
        if STANDARD.decode(word).is_ok_and(|bytes| String::from_utf8_lossy(&bytes).contains("PRIVATE KEY")) {
            found.push(word);
        }
    }
    found
}

fn is_base64(character: char) -> bool {
    character.is_ascii_alphanumeric() || "+/=".contains(character)
}

fn is_line(word: &str) -> bool {
    let has_digit = word.contains(|one: char| one.is_ascii_digit() || one == '=');
    word.chars().all(is_base64) && word.len() >= if has_digit { LAST_LINE_CHARS_MIN } else { LINE_CHARS_MIN }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_private_key_is_found_in_any_layout_and_a_certificate_is_not() {
        let pem = |label: &str, body: &str| format!("-----BEGIN {label}-----{body}-----END {label}-----");
        for body in ["\nMIIEvQIBADANBgkqhkiG\nAQ3b/w==\n", r"\r\nMIIEvQIBADANBgkqhkiG\r\nAQ3b/w==\r\n"] {
            assert_eq!(private_keys_in(&pem("EC PRIVATE KEY", body)), ["MIIEvQIBADANBgkqhkiG", "AQ3b/w=="]);
            assert_eq!(private_keys_in(&pem("CERTIFICATE", body)), [""; 0]);
        }
        for body in ["\n## your key here\n", "{{ .Values.key | nindent 4 }}"] {
            assert_eq!(private_keys_in(&pem("PRIVATE KEY", body)), [""; 0]);
        }
        let encoded = STANDARD.encode(pem("PRIVATE KEY", "\nMIIE\n"));
        assert_eq!(private_keys_in(&format!("key: \"{encoded}\"")), [encoded]);
    }
}
