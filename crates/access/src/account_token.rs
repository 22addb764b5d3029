//! The tokens of service accounts: JWTs with the claims of Kubernetes, because programs read them.
//!
//! The key of one is the signature of another token, and its `kid` is the rest of that token. An agent signs with the token of its node,
//! so a pod starts without a call, and its token is renewed during a partition. A server signs with a token that it makes for itself.
//! Every server can compute both keys, and revoking a node ends the tokens of its pods.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::token::{NoToken, Token};

/// The issuer of all tokens, and the audience of those for the API.
pub const API_AUDIENCE: &str = "https://kubernetes.default.svc.cluster.local";
/// A longer text is no token.
const BYTES_MAX: usize = 16 << 10;
const ALGORITHM: &str = "HS256";

#[derive(Serialize, Deserialize)]
struct Header {
    alg: String,
    kid: String,
}

/// The content of a token. Times are in seconds since 1970.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Claims {
    /// Whom it may be shown to.
    pub aud: Vec<String>,
    /// When it ends.
    pub exp: u64,
    iat: u64,
    nbf: u64,
    iss: String,
    sub: String,
    /// The objects with which it ends.
    #[serde(rename = "kubernetes.io")]
    pub bound: Bound,
}

/// The account of a token, and the other objects that it needs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bound {
    pub namespace: String,
    pub serviceaccount: Reference,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pod: Option<Reference>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<Reference>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<Reference>,
}

/// An object. Without a uid, any of this name will do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reference {
    pub name: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub uid: String,
}

impl Bound {
    /// The name of the account as a user.
    #[must_use]
    pub fn user(&self) -> String {
        format!("system:serviceaccount:{}:{}", self.namespace, self.serviceaccount.name)
    }
}

impl Claims {
    /// Those of a token that lasts so long from now. Without audiences, it is for the API.
    #[must_use]
    pub fn new(bound: Bound, audiences: Vec<String>, now_s: u64, lasts_s: u64) -> Self {
        let aud = if audiences.is_empty() { vec![API_AUDIENCE.to_owned()] } else { audiences };
        let (iss, sub) = (API_AUDIENCE.to_owned(), bound.user());
        Self { aud, exp: now_s.saturating_add(lasts_s), iat: now_s, nbf: now_s, iss, sub, bound }
    }

    /// The token that says this, signed with another one.
    ///
    /// # Errors
    /// If `parent` is no token.
    pub fn sign(&self, parent: &str) -> Result<String, NoToken> {
        let (kid, secret) = parent.rsplit_once('.').ok_or(NoToken)?;
        let key = hmac::Key::new(hmac::HMAC_SHA256, &URL_SAFE_NO_PAD.decode(secret).map_err(|_| NoToken)?);
        let signed = format!("{}.{}", encode(&Header { alg: ALGORITHM.to_owned(), kid: kid.to_owned() }), encode(self));
        Ok(format!("{signed}.{}", URL_SAFE_NO_PAD.encode(hmac::sign(&key, signed.as_bytes()))))
    }

    /// Reads a token, and returns the one that it was signed with, too. `key_of` gives the key of that one's authority. `None` if the
    /// text is no token of these authorities.
    pub fn verify(text: &str, key_of: impl FnOnce(&Token) -> Option<hmac::Key>) -> Option<(Self, Token)> {
        let (signed, signature) = text.rsplit_once('.').filter(|_| text.len() <= BYTES_MAX)?;
        let (header, claims) = signed.split_once('.')?;
        let Header { alg, kid } = decode(header)?;
        let secret = hmac::sign(&key_of(&format!("{kid}.").parse().ok()?)?, kid.as_bytes());
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_ref());
        hmac::verify(&key, signed.as_bytes(), &URL_SAFE_NO_PAD.decode(signature).ok()?)
            .ok()
            .filter(|()| alg == ALGORITHM)?;
        Some((decode(claims)?, format!("{kid}.{}", URL_SAFE_NO_PAD.encode(secret)).parse().ok()?))
    }
}

/// Whether a text has the form of the token of an account, of any cluster. It may have ended, or be damaged.
#[must_use]
pub fn is_of_account(text: &str) -> bool {
    let header = text.split_once('.').and_then(|(header, _)| decode::<Header>(header));
    header.is_some_and(|header| format!("{}.", header.kid).parse::<Token>().is_ok())
}

fn encode(value: &impl Serialize) -> String {
    URL_SAFE_NO_PAD.encode(serde_json::to_vec(value).expect("invariant: these types are plain JSON"))
}

fn decode<T: DeserializeOwned>(part: &str) -> Option<T> {
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(part).ok()?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Authority, Grant, Role};

    #[test]
    fn a_token_counts_only_unchanged_and_under_its_own_authority() {
        let [own, other] = [(); 2].map(|()| Authority::generate().unwrap());
        let grant = Grant { role: Role::Node, name: "n1.example".to_owned(), number: 7, expires_at_s: 0 };
        let parent = grant.sign(&own.fingerprint(), own.token_key());
        let claims = Claims::new(Bound { namespace: "shop".to_owned(), ..Bound::default() }, Vec::new(), 10, 600);
        let token = claims.sign(&parent).unwrap();
        let verify = |text: &str, authority: &Authority| Claims::verify(text, |_| Some(authority.token_key().clone()));
        assert_eq!(verify(&token, &own), Some((claims, parent.parse().unwrap())));
        assert_eq!(verify(&token, &other), None);
        assert!(is_of_account(&token) && !is_of_account(&parent) && !is_of_account("a.b.c"));
        assert!(!token.contains(parent.rsplit('.').next().unwrap()));
        for at in 0..token.len() {
            let changed = [&token[..at], if &token[at..=at] == "A" { "B" } else { "A" }, &token[at + 1..]].concat();
            assert_eq!((verify(&changed, &own), verify(&token[..at], &own)), (None, None), "{at}");
        }
    }
}
