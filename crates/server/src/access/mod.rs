//! The callers of this server, and their rights. The [`Guard`] is asked about each request before any service sees it.

mod accounts;
mod authority;
mod connected;
mod ending;
pub(crate) mod own_tokens;
mod refusal;
mod signing;
#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests;

use crate::engine::core::Core;
use crate::engine::forward::Forward;
use crate::net::connections::Origin;
use crate::{AccessConfig, ServerConfig, ServerError};
use ::access::account_token::is_of_account;
use ::access::rights::{is_stream, needed_for};
use ::access::token::NoToken;
use ::access::{Authority, Caller, Fingerprint, Right, Token, same_machine};
use api::ApiError;
use domain::access::{Freshness, Refusal, Verdict};
use domain::id::{Name, Revision};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};
use tokio::time::Instant;
use tonic::codegen::http::{HeaderMap, HeaderValue, header::AUTHORIZATION};

pub(crate) use connected::{Arrival, Connected, Proof};
pub(crate) use ending::Ending;
pub(crate) use refusal::{of_other_name, of_role};
pub(crate) use signing::{sign, sign_with};

/// How long one attempt to get the present state may take.
const CATCH_UP_MAX: Duration = Duration::from_secs(10);
/// The pause after a failed one.
const CATCH_UP_PAUSE: Duration = Duration::from_millis(100);
/// The calls that show why there is no leader. A server that has just started answers them by the tokens that it knows.
const DIAGNOSES: [&str; 2] = ["/holdfast.v1.Cluster/Status", "/holdfast.v1.Cluster/ListMembers"];
/// The file that says that the cluster was closed. It is in the data directory.
const CLOSED: &str = "tokens-required";
/// The start of the header with a token.
const BEARER: &str = "Bearer ";

/// Finds the caller of each request, and checks its right: a shared handle.
#[derive(Clone, Debug)]
pub(crate) struct Guard {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    id: u64,
    config: AccessConfig,
    /// Exists once the cluster was closed, which is for ever.
    closed: PathBuf,
    core: Core,
    /// The authority in the file of this server. It counts while the state has none.
    own: Option<Authority>,
    /// The authorities of the state that were used before.
    read: Mutex<Vec<Authority>>,
    connected: Connected,
    /// Whether this server has had the present state since its start.
    has_caught_up: AtomicBool,
}

/// A request that may be served.
#[derive(Debug)]
pub(crate) struct Admitted {
    pub(crate) caller: Caller,
    /// `None` if the caller may go on for ever.
    pub(crate) basis: Option<Basis>,
}

/// The reason for the right of a caller. A stream ends with it.
#[derive(Clone, Debug)]
pub(crate) enum Basis {
    /// The token counts.
    Token(Token),
    /// Callers need no token.
    OpenServer,
}

/// The credentials in the headers of a request.
enum Sent {
    /// A token that counts.
    Token(Token),
    /// Nothing, or something that is no token of this cluster, for this reason.
    Other(Option<ApiError>),
}

/// The authority of this server, as its file has it. A closed server makes the file if it is missing, because it needs an
/// authority before there is a state.
pub(crate) fn own_authority(config: &AccessConfig) -> Result<Option<Authority>, ServerError> {
    let Some(path) = config.authority.as_ref().filter(|path| config.requires_tokens || path.exists()) else {
        return Ok(None);
    };
    let failed = |source| ServerError::Directory { path: path.clone(), source };
    Authority::load_or_create(path).map(Some).map_err(failed)
}

/// The token in a header `Authorization`.
pub(crate) fn bearer(header: &HeaderValue) -> Option<&str> {
    let (scheme, token) = header.to_str().ok()?.split_at_checked(BEARER.len())?;
    scheme.eq_ignore_ascii_case(BEARER).then_some(token.trim())
}

/// The caller of a request, as the guard has found it.
pub(crate) fn caller<T>(request: &tonic::Request<T>) -> Caller {
    request.extensions().get().cloned().unwrap_or(Caller::Unknown { user: None })
}

/// The name of the caller of a request, for the events that follow from it.
pub(crate) fn caller_name<T>(request: &tonic::Request<T>) -> Name {
    request.extensions().get().map(Caller::to_string).unwrap_or_default().into()
}

impl Guard {
    pub(crate) fn new(config: &ServerConfig, own: Option<Authority>, core: Core) -> Self {
        let (id, closed) = (config.id, config.data_dir.join(CLOSED));
        let mut config = config.access.clone();
        config.requires_tokens |= closed.exists();
        Self {
            shared: Arc::new(Shared {
                id,
                config,
                closed,
                core,
                own,
                read: Mutex::default(),
                connected: Connected::default(),
                has_caught_up: AtomicBool::new(false),
            }),
        }
    }

    /// Whether this server has to know the users of this machine that call it.
    pub(crate) fn asks_for_users(&self) -> bool {
        !self.shared.config.trusted_users.is_empty()
    }

    /// Whether callers need a token, unless they are trusted users of this machine.
    pub(crate) fn is_closed(&self) -> bool {
        self.shared.config.requires_tokens || self.shared.core.access().is_required
    }

    /// The servers and agents that are connected to this server.
    pub(crate) fn connected(&self) -> &Connected {
        &self.shared.connected
    }

    /// The authorities whose tokens count, the newest first.
    pub(crate) fn authorities(&self) -> Vec<Authority> {
        let access = self.shared.core.access();
        if access.authorities.is_empty() {
            return self.shared.own.iter().cloned().collect();
        }
        access.authorities.iter().filter_map(|authority| self.read(authority)).collect()
    }

    /// The authority that signs new tokens and certificates. `None` if the cluster has none.
    pub(crate) fn authority(&self) -> Option<Authority> {
        let access = self.shared.core.access();
        match access.authorities.first() {
            Some(newest) => self.read(newest),
            None => self.shared.own.clone(),
        }
    }

    /// How new the state of this server is, for a call that has just arrived.
    pub(crate) fn freshness(&self, path: &str) -> Freshness {
        let is_recent = self.shared.has_caught_up.load(Ordering::Acquire) || DIAGNOSES.contains(&path);
        if is_recent { Freshness::Recent } else { Freshness::Unconfirmed }
    }

    /// Waits until this server has the [present](Freshness::Present) state.
    pub(crate) async fn catch_up(&self, forward: &Forward) -> Result<(), ApiError> {
        let present = forward.read(false, Instant::now() + CATCH_UP_MAX).await.map_err(refusal::of_unchecked_token)?;
        self.shared.core.state_at(present.revision).await?;
        self.shared.has_caught_up.store(true, Ordering::Release);
        Ok(())
    }

    /// Catches up as soon as there is a leader, so that a later partition keeps no holder of a token out. Never returns.
    pub(crate) async fn catch_up_at_start(&self, forward: Forward) {
        let mut topology = self.shared.core.topology();
        while topology.wait_for(|topology| topology.leader.is_some()).await.is_ok()
            && let Err(error) = self.catch_up(&forward).await
        {
            tracing::debug!(reason = error.message(), "this server does not have the present state yet");
            tokio::time::sleep(CATCH_UP_PAUSE).await;
        }
        std::future::pending().await
    }

    /// Finds the caller of a request, and refuses calls that it may not make. After an error with the reason `BEHIND`, the
    /// server has to [catch up](Self::catch_up) and ask again.
    pub(crate) fn admit(
        &self,
        path: &str,
        headers: &HeaderMap,
        origin: Option<&Origin>,
        freshness: Freshness,
    ) -> Result<Admitted, ApiError> {
        let Some(needed) = needed_for(path) else {
            return Err(ApiError::new(api::reason::UNKNOWN_CALL, format!("this server has no call {path}")));
        };
        let unknown = Origin::default();
        let origin = origin.unwrap_or(&unknown);
        let (caller, token) = match self.find_caller(headers, origin, freshness) {
            Ok(found) => found,
            Err(_) if needed == Right::Anybody => (Caller::Unknown { user: origin.user }, None),
            Err(refused) => return Err(refused),
        };
        if !caller.may(needed) {
            return Err(refusal::of_path(&caller, path, needed));
        }
        let basis = match (&caller, token) {
            (_, Some(token)) => Some(Basis::Token(token)),
            (Caller::Anybody { .. }, None) if needed != Right::Anybody && is_stream(path) => Some(Basis::OpenServer),
            (_, None) => None,
        };
        Ok(Admitted { caller, basis })
    }

    /// The caller, and its token if that is why it may call.
    fn find_caller(
        &self,
        headers: &HeaderMap,
        origin: &Origin,
        freshness: Freshness,
    ) -> Result<(Caller, Option<Token>), ApiError> {
        let user = origin.user;
        let is_plain = !origin.encryption.is_on() && !origin.is_loopback();
        if is_plain && self.is_closed() {
            return Err(refusal::of_plain_call(headers.contains_key(AUTHORIZATION)));
        }
        let refused = match self.find_token(headers, freshness)? {
            Sent::Token(token) => return Ok((Caller::Holder(token.grant.clone()), Some(token))),
            // Programs may send the token of another cluster, or a password for something else. Callers who need no token are
            // served in any case.
            Sent::Other(refused) => refused,
        };
        // The caller asks for the rights of the account, so it must not get those of its user, or those of anybody.
        if headers.get_all(AUTHORIZATION).iter().filter_map(bearer).any(is_of_account) {
            return Err(refusal::of_account());
        }
        let is_trusted = user.is_some_and(|user| self.trusts(user));
        let caller = match user {
            Some(user) if is_trusted => Caller::User { user },
            _ if !self.is_closed() => Caller::Anybody { user },
            _ => {
                return Err(
                    refused.unwrap_or_else(|| refusal::of_missing_token(&self.shared.config.trusted_users, user))
                );
            }
        };
        Ok((caller, None))
    }

    /// The token of a request that needs one, and TLS, also where other callers need neither. `BEHIND` is as for [`Self::admit`].
    pub(crate) fn admit_holder(
        &self,
        headers: &HeaderMap,
        origin: &Origin,
        freshness: Freshness,
    ) -> Result<Token, ApiError> {
        if !origin.encryption.is_on() {
            return Err(refusal::of_plain_request());
        }
        match self.find_token(headers, freshness)? {
            Sent::Token(token) => Ok(token),
            Sent::Other(refused) => Err(refused.unwrap_or_else(refusal::of_anonymous_request)),
        }
    }

    /// Refuses a token that does not count. `BEHIND` is as for [`Self::admit`].
    pub(crate) fn review(&self, token: &Token, freshness: Freshness) -> Result<(), ApiError> {
        let signer = self.signer(token.fingerprint).ok_or_else(refusal::of_other_cluster)?;
        self.check_signed(token, &signer, freshness)
    }

    /// Fails for a token of this cluster that does not count.
    fn find_token(&self, headers: &HeaderMap, freshness: Freshness) -> Result<Sent, ApiError> {
        let mut refused = None;
        // Servers and agents send a token of each authority that they know.
        for sent in headers.get_all(AUTHORIZATION) {
            match bearer(sent)
                .ok_or(NoToken)
                .and_then(str::parse::<Token>)
                .map(|token| (self.signer(token.fingerprint), token))
            {
                Ok((Some(signer), token)) => {
                    self.check_signed(&token, &signer, freshness)?;
                    return Ok(Sent::Token(token));
                }
                Ok(_) => refused = Some(refusal::of_other_cluster()),
                Err(NoToken) => refused = Some(refusal::of_no_token()),
            }
        }
        Ok(Sent::Other(refused))
    }

    /// Whether programs of a user of this machine may do everything. Root could read the keys of the cluster anyway.
    fn trusts(&self, user: u32) -> bool {
        self.asks_for_users() && (user == 0 || self.shared.config.trusted_users.contains(&user))
    }

    /// Refuses a token that was admitted, and does not count any more.
    fn check(&self, token: &Token) -> Result<(), ApiError> {
        self.review(token, Freshness::Present)
    }

    /// Refuses a token that names this authority, and does not count.
    fn check_signed(&self, token: &Token, signer: &Authority, freshness: Freshness) -> Result<(), ApiError> {
        if !token.is_signed_with(signer.token_key()) {
            return Err(refusal::of_changed_token());
        }
        let grant = &token.grant;
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        if grant.expires_at_s != 0 && grant.expires_at_s <= now.as_secs() {
            return Err(refusal::of_token(grant, Refusal::Expired, grant.expires_at_s.saturating_mul(1_000), now));
        }
        let access = self.shared.core.access();
        let key = grant.role.key(&grant.name);
        let is_of_restore = || self.shared.core.state().is_token_of_restore(key.as_str(), Revision(grant.number));
        match access.verdict(key.as_str(), grant.number, freshness) {
            Verdict::Counts => Ok(()),
            Verdict::Undecided => Err(ApiError::new(api::reason::BEHIND, "this server may lack the newest tokens")),
            Verdict::Refused(Refusal::Unknown) if is_of_restore() => Ok(()),
            Verdict::Refused(why) => {
                let since_ms = access.tokens.get(&key).map_or(0, |record| record.revoked_at_ms);
                Err(refusal::of_token(grant, why, since_ms, now))
            }
        }
    }

    /// The authority with this fingerprint, if its tokens count.
    fn signer(&self, fingerprint: Fingerprint) -> Option<Authority> {
        let access = self.shared.core.access();
        if access.authorities.is_empty() {
            return self.shared.own.clone().filter(|own| own.fingerprint() == fingerprint);
        }
        let name = fingerprint.to_string();
        self.read(access.authorities.iter().find(|authority| authority.fingerprint.as_str() == name)?)
    }

    /// Reads an authority of the state, or remembers it.
    fn read(&self, record: &domain::access::Authority) -> Option<Authority> {
        let mut read = self.shared.read.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = read.iter().find(|known| known.to_pem() == record.pem.as_str()) {
            return Some(known.clone());
        }
        match Authority::from_pem(record.pem.as_str()) {
            Ok(authority) => {
                let access = self.shared.core.access();
                read.retain(|known| access.authorities.iter().any(|other| other.pem.as_str() == known.to_pem()));
                read.push(authority.clone());
                Some(authority)
            }
            Err(error) => {
                let error = &error as &dyn std::error::Error;
                tracing::error!(error, authority = record.fingerprint.as_str(), "an authority cannot be used");
                None
            }
        }
    }

    /// Waits until a caller has lost its right. Returns the error for it.
    pub(crate) async fn end_of(self, basis: Basis) -> ApiError {
        let mut changes = self.shared.core.access_changes();
        loop {
            changes.mark_unchanged();
            let expires_at_s = match &basis {
                Basis::Token(token) => {
                    if let Err(refused) = self.check(token) {
                        return refused;
                    }
                    token.grant.expires_at_s
                }
                Basis::OpenServer if self.is_closed() => return refusal::of_missing_token(&[], None),
                Basis::OpenServer => 0,
            };
            let ends_at = SystemTime::UNIX_EPOCH + Duration::from_secs(expires_at_s);
            let left = ends_at.duration_since(SystemTime::now()).unwrap_or_default();
            tokio::select! {
                changed = changes.changed() => if changed.is_err() {
                    return ApiError::stopping();
                },
                () = tokio::time::sleep(left), if expires_at_s != 0 => {}
            }
        }
    }

    /// Says in the log which programs may call this server without a token.
    pub(crate) fn announce(&self) {
        if !self.is_closed() {
            tracing::warn!(
                "every program that reaches this server may do everything in the cluster: `holdfast token require` lets only callers \
                 with a token in"
            );
        } else if self.asks_for_users()
            && let Err(error) = same_machine::check()
        {
            let error = &error as &dyn std::error::Error;
            tracing::info!(error, "programs of this machine need a token, too");
        }
    }
}
