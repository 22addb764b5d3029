//! Who calls: the holder of a token with a role, or a service account.

use super::failure::Failure;
use super::{Call, Shared, tokens};
use crate::access::{Basis, bearer};
use crate::net::connections::Origin;
use access::Caller;
use access::account_token::{API_AUDIENCE, Claims};
use api::{ApiError, reason};
use domain::access::Freshness;
use hyper::HeaderMap;
use hyper::header::AUTHORIZATION;
use monitoring::clock::wall_ms;
use resources::rights::User;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How often a stream of an account looks whether its token still counts.
const RECHECK_AFTER: Duration = Duration::from_secs(1);

/// Why a caller is known.
#[derive(Clone, Debug)]
pub(super) struct Credentials {
    /// Its token, or the one that has signed its claims.
    pub(super) basis: Basis,
    /// Those of an account.
    pub(super) claims: Option<Box<Claims>>,
}

/// Asks the guard, and again after the server has caught up if that is necessary.
pub(super) async fn ask_guard<T>(kube: &Shared, ask: impl Fn(Freshness) -> Result<T, ApiError>) -> Result<T, ApiError> {
    match ask(kube.guard.freshness("")) {
        Err(refused) if refused.reason() == reason::BEHIND => {
            kube.guard.catch_up(kube.registry.forward()).await?;
            ask(Freshness::Present)
        }
        answer => answer,
    }
}

/// The caller of a request. An account is [permitted](Caller::Permitted) before its roles are asked: [`Call::authorize`] must follow.
pub(super) async fn find(
    kube: &Shared,
    headers: &HeaderMap,
    origin: &Origin,
    deadline: Instant,
) -> Result<(Credentials, Caller, User), Failure> {
    let text = headers.get(AUTHORIZATION).and_then(bearer).filter(|_| origin.encryption.is_on()).unwrap_or_default();
    if let Some((claims, token)) = ask_guard(kube, |freshness| kube.guard.read_account(text, freshness)).await? {
        if !claims.aud.iter().any(|audience| audience == API_AUDIENCE) {
            return Err(Failure::unauthorized("the token is for another audience"));
        }
        let user = kube
            .check(deadline, |state| tokens::user_of(state, &claims, &token, wall_ms()).map_err(Failure::unauthorized))
            .await?;
        let caller =
            Caller::Permitted(format!("account/{}/{}", claims.bound.namespace, claims.bound.serviceaccount.name));
        return Ok((Credentials { basis: Basis::Token(token), claims: Some(Box::new(claims)) }, caller, user));
    }
    let token = ask_guard(kube, |freshness| kube.guard.admit_holder(headers, origin, freshness)).await?;
    let caller = Caller::Holder(token.grant.clone());
    let user = User::named(&caller.to_string());
    Ok((Credentials { basis: Basis::Token(token), claims: None }, caller, user))
}

impl Call {
    /// Waits until the token of the caller counts no more, and says why.
    pub(super) fn end(&self) -> impl Future<Output = ApiError> + use<> {
        let (kube, Credentials { basis, claims }) = (Arc::clone(&self.kube), self.credentials.clone());
        async move {
            let of_account = async {
                let (Some(claims), Basis::Token(token)) = (claims, &basis) else { return std::future::pending().await };
                loop {
                    tokio::time::sleep(RECHECK_AFTER).await;
                    let state = kube.registry.forward().core().state();
                    // As in Kubernetes, a stream outlasts the time of its token. The program has a newer one by then.
                    if let Err(why) = tokens::bound_user(&state, &claims.bound, token, wall_ms()) {
                        return ApiError::new(reason::TOKEN_REFUSED, why);
                    }
                }
            };
            tokio::select! {
                why = kube.guard.clone().end_of(basis.clone()) => why,
                why = of_account => why,
            }
        }
    }
}
