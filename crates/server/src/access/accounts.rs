//! The signatures of the tokens of service accounts.

use super::Guard;
use ::access::account_token::Claims;
use ::access::{Grant, Role, Token};
use api::ApiError;
use domain::access::Freshness;

/// The name of the token with which servers sign. It is that of no server, so the removal of one ends no token of an account.
const SIGNER: &str = "accounts";

impl Guard {
    /// The token of an account that says this.
    pub(crate) fn sign_account(&self, claims: &Claims) -> Result<String, ApiError> {
        let authority = self.authority().ok_or_else(|| ApiError::internal("the cluster has no authority"))?;
        let grant = Grant { role: Role::Server, name: SIGNER.to_owned(), number: 0, expires_at_s: 0 };
        let parent = grant.sign(&authority.fingerprint(), authority.token_key());
        claims.sign(&parent).map_err(|why| ApiError::internal(why.to_string()))
    }

    /// The claims of a token of an account, and the token that has signed them. `None` if the text is none of this cluster.
    pub(crate) fn read_account(&self, text: &str, freshness: Freshness) -> Result<Option<(Claims, Token)>, ApiError> {
        let signed = Claims::verify(text, |parent| Some(self.signer(parent.fingerprint)?.token_key().clone()));
        let Some((claims, parent)) =
            signed.filter(|(_, parent)| [Role::Node, Role::Server].contains(&parent.grant.role))
        else {
            return Ok(None);
        };
        let signer = self.signer(parent.fingerprint).ok_or_else(super::refusal::of_other_cluster)?;
        self.check_signed(&parent, &signer, freshness)?;
        Ok(Some((claims, parent)))
    }
}
