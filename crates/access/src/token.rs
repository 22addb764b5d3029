//! Tokens: a text with the role of its holder, signed by the authority of the cluster. Every server can check one
//! without asking the others, also before there is a leader. The replicated state only has to name those that are revoked.
//!
//! ```text
//! hf1.FINGERPRINT.ROLE.NUMBER.EXPIRY.NAME.SIGNATURE
//! ```

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use domain_types::role::Role;
use ring::hmac;

use crate::authority::Fingerprint;

/// The beginning of all tokens of this form.
const PREFIX: &str = "hf1";
/// A longer text is no token.
const BYTES_MAX: usize = 1_024;

/// The content of a token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Its purpose.
    pub role: Role,
    /// Whom it was made for: `anna`, `n7`, `s2`.
    pub name: String,
    /// The revision of the event that made it. A revoked name refuses all tokens up to a number. 0 for tokens that servers and
    /// launchers make for themselves.
    pub number: u64,
    /// When it ends, in seconds since 1970; 0 for never.
    pub expires_at_s: u64,
}

impl Grant {
    /// The token that says this.
    #[must_use]
    pub fn sign(&self, fingerprint: &Fingerprint, key: &hmac::Key) -> String {
        let Self { role, name, number, expires_at_s } = self;
        let signed = format!("{PREFIX}.{fingerprint}.{}.{number}.{expires_at_s}.{name}", role.word());
        let signature = URL_SAFE_NO_PAD.encode(hmac::sign(key, signed.as_bytes()));
        format!("{signed}.{signature}")
    }
}

/// A token that was read, and not checked yet.
#[derive(Clone, PartialEq, Eq)]
pub struct Token {
    /// The authority that it names.
    pub fingerprint: Fingerprint,
    /// Its content. Believe it only after [`Token::is_signed_with`].
    pub grant: Grant,
    signed: String,
    signature: Vec<u8>,
}

impl Token {
    /// Whether the owner of the key has made it.
    #[must_use]
    pub fn is_signed_with(&self, key: &hmac::Key) -> bool {
        hmac::verify(key, self.signed.as_bytes(), &self.signature).is_ok()
    }
}

/// Without the signature, which must not get into logs.
impl fmt::Debug for Token {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Token").field("grant", &self.grant).finish_non_exhaustive()
    }
}

/// A text is no token.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a token: expected {PREFIX}.…, as `holdfast token create` prints it")]
pub struct NoToken;

impl FromStr for Token {
    type Err = NoToken;

    fn from_str(text: &str) -> Result<Self, NoToken> {
        if BYTES_MAX < text.len() {
            return Err(NoToken);
        }
        // The name may have dots.
        let (signed, signature) = text.rsplit_once('.').ok_or(NoToken)?;
        let [prefix, fingerprint, role, number, expires_at_s, name] =
            signed.splitn(6, '.').collect::<Vec<_>>().try_into().map_err(|_| NoToken)?;
        let count = |text: &str| text.parse().map_err(|_| NoToken);
        let grant = Grant {
            role: Role::of_word(role).ok_or(NoToken)?,
            name: name.to_owned(),
            number: count(number)?,
            expires_at_s: count(expires_at_s)?,
        };
        if prefix != PREFIX {
            return Err(NoToken);
        }
        Ok(Self {
            fingerprint: fingerprint.parse().map_err(|_| NoToken)?,
            grant,
            signed: signed.to_owned(),
            signature: URL_SAFE_NO_PAD.decode(signature).map_err(|_| NoToken)?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(text: &str) -> hmac::Key {
        hmac::Key::new(hmac::HMAC_SHA256, text.as_bytes())
    }

    #[test]
    fn a_token_says_what_was_signed_and_nothing_else() {
        let fingerprint = Fingerprint::of(b"certificate");
        for (role, name) in Role::ALL.into_iter().zip(["anna", "grafana", "n7.example.com", "s2", "x", "n-8"]) {
            let grant = Grant { role, name: name.to_owned(), number: 7, expires_at_s: 1_800_000_000 };
            let text = grant.sign(&fingerprint, &key("a"));
            let token: Token = text.parse().unwrap();
            assert_eq!((&token.grant, token.fingerprint), (&grant, fingerprint));
            assert!(token.is_signed_with(&key("a")) && !token.is_signed_with(&key("b")));
            assert!(!format!("{token:?}").contains(text.rsplit('.').next().unwrap()));
            for at in 0..text.len() {
                let mut changed = text.clone().into_bytes();
                changed[at] = if changed[at] == b'A' { b'B' } else { b'A' };
                // The last letter of the signature has two bits that say nothing; the parser refuses them.
                let read = String::from_utf8(changed).unwrap().parse::<Token>();
                assert!(!read.is_ok_and(|token| token.is_signed_with(&key("a"))), "letter {at} of {text}");
            }
        }
    }

    #[test]
    fn other_texts_are_no_tokens() {
        let long = format!("hf1.{}", "x".repeat(BYTES_MAX));
        for text in ["", ".", "hf1", "hf1......", "hf2.a.admin.1.0.anna.a", "hf1.a.root.1.0.anna.a", &long] {
            assert_eq!(text.parse::<Token>(), Err(NoToken), "{text}");
        }
    }
}
