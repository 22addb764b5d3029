//! The texts of the tokens that the state lists.

use ::access::{Authority, Grant};
use api::ApiError;
use domain::access::{Access, Token};
use domain::id::Name;

/// The name that a token was made for, without the part of its key that says its role.
fn plain_name(key: &Name) -> &str {
    key.as_str().rsplit_once('/').map_or(key.as_str(), |(_, name)| name)
}

/// The text of the newest token with this key.
pub(crate) fn sign(access: &Access, key: &Name, token: &Token) -> Result<String, ApiError> {
    let signer = access.signer(token.number).map(|authority| Authority::from_pem(authority.pem.as_str()));
    let signer = match signer {
        Some(Ok(signer)) => signer,
        Some(Err(error)) => return Err(ApiError::internal(format!("reading the authority: {error}"))),
        None => return Err(ApiError::not_found("token", key.as_str())),
    };
    Ok(sign_with(&signer, key, token))
}

/// The same, signed by this authority.
pub(crate) fn sign_with(signer: &Authority, key: &Name, token: &Token) -> String {
    let (name, number) = (plain_name(key).to_owned(), token.number.0);
    let grant = Grant { role: token.role, name, number, expires_at_s: token.expires_at_ms / 1_000 };
    grant.sign(&signer.fingerprint(), signer.token_key())
}
