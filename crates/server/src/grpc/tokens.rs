//! Tokens. The state knows their names, and which are used or revoked; this server signs the texts, with the authority that the state
//! names.

use super::Api;
use crate::access::{Guard, Proof, caller, caller_name, sign};
use crate::engine::forward::{Backoff, deadline};
use crate::registry::{Committed, name_of};
use ::access::{Authority, Caller, Fingerprint};
use api::ApiError;
use api::reason;
use api::v1::tokens_client::TokensClient;
use api::v1::{
    self, Connection, CreateTokenReply, CreateTokenRequest, GetAuthorityReply, GetAuthorityRequest, ListTokensReply,
    ListTokensRequest, RequireTokensReply, RequireTokensRequest, RevokeTokenReply, RevokeTokenRequest,
    RotateAuthorityReply, RotateAuthorityRequest, tokens_server,
};
use domain::access::{Access, Role, Token};
use domain::id::{Name, RequestId, Revision};
use domain::{Command, Rejection, State};
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};
use tokio::time::{Instant, timeout_at};
use tonic::{Code, Request, Response, Status};

/// The roles that callers can make tokens for. Agents get theirs when they join, and servers make their own.
const ROLES: [Role; 4] = [Role::Admin, Role::View, Role::JoinNode, Role::JoinServer];
/// How long a token for joining counts, if the caller does not say it.
const JOIN_SECONDS: u64 = 3_600;
/// A hundred years: a longer time is a mistake.
const EXPIRES_SECONDS_MAX: u64 = 100 * 365 * 24 * 3_600;
/// How long a call waits for the authority of a new cluster.
const AUTHORITY_WAIT: Duration = Duration::from_secs(5);
/// How many names an error lists.
const NAMES_MAX: usize = 10;

/// The service.
#[derive(Clone, Debug)]
pub(super) struct Tokens {
    api: Api,
    guard: Guard,
}

impl Tokens {
    pub(super) const fn new(api: Api, guard: Guard) -> Self {
        Self { api, guard }
    }

    /// The leader of a new cluster makes its authority soon after the start.
    async fn wait_for_authority(&self, until: Instant) -> Result<(), ApiError> {
        let mut access = self.api.forward.core().access_changes();
        let made = access.wait_for(|access| !access.authorities.is_empty());
        match timeout_at(until.min(Instant::now() + AUTHORITY_WAIT), made).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(ApiError::stopping()),
            Err(_) => Err(no_authority()),
        }
    }

    /// The connections of the leader, which all servers and agents have.
    async fn connections(&self, until: Instant) -> Result<Vec<Connection>, ApiError> {
        let (core, mut backoff) = (self.api.forward.core(), Backoff::new(until));
        loop {
            let leader = core.status().leader;
            if leader == Some(self.api.config.id) {
                return Ok(self.own_connections());
            }
            if let Some(channel) = leader.and_then(|leader| self.api.channels.get(leader)) {
                let request = self.api.channels.call(ListTokensRequest { stale: true });
                match timeout_at(until, TokensClient::new(channel).list(request)).await {
                    Ok(Ok(reply)) => return Ok(reply.into_inner().connections),
                    Ok(Err(status)) if status.code() != Code::Unavailable => {
                        return Err(ApiError::from_status(&status));
                    }
                    // It may lead no more.
                    _ => {}
                }
            }
            if !backoff.wait().await {
                return Err(ApiError::not_leader(leader));
            }
        }
    }

    fn own_connections(&self) -> Vec<Connection> {
        let connected = self.guard.connected().list().into_iter();
        // Servers send no token while the cluster is open. They make theirs themselves as soon as it is closed.
        let will_have_one = |name: &str, proof| proof == Proof::None && name.starts_with("server/");
        connected
            .filter(|(name, proof)| !will_have_one(name, *proof))
            .map(|(name, proof)| Connection {
                name,
                authority: match proof {
                    Proof::Token(signer) => signer.to_string(),
                    Proof::User | Proof::None => String::new(),
                },
                trusted: proof == Proof::User,
            })
            .collect()
    }

    /// Refuses a change while a server cannot be reached. That server has to learn of the present authority before the others
    /// refuse callers without one of its tokens: they would not even hear which entries of the log it lacks.
    async fn check_servers(&self, until: Instant) -> Result<(), ApiError> {
        let members = self.api.list_members(false, until).await?.members;
        let absent: Vec<String> = members.into_iter().filter(|one| !one.reachable).map(|one| one.name).collect();
        refuse_if_any(&absent, "these servers cannot be reached, so start or remove them first")
    }

    /// The key of the caller's token, if nobody could get in without a token.
    fn only_way_in(&self, caller: &Caller) -> Option<Name> {
        let Caller::Holder(grant) = caller else { return None };
        (self.guard.is_closed() && !self.guard.asks_for_users()).then(|| grant.role.key(&grant.name))
    }

    /// The command that revokes a token. The leader refuses it if no administrator would be left.
    async fn revocation(&self, token: Name, by: Option<Name>, until: Instant) -> Result<Command, ApiError> {
        self.check_majority_without(&token, until).await?;
        Ok(Command::RevokeToken { token, by: by.unwrap_or_default() })
    }

    /// Refuses to revoke the token of a server that the reachable ones need for their majority.
    async fn check_majority_without(&self, token: &Name, until: Instant) -> Result<(), ApiError> {
        let Some(name) = token.as_str().strip_prefix("server/") else { return Ok(()) };
        let members = self.api.list_members(false, until).await?.members;
        let voters = || members.iter().filter(|member| !member.learner);
        let other_count = voters().filter(|voter| voter.reachable && voter.name != name).count();
        match voters().find(|voter| voter.name == name) {
            Some(voter) if 2 * other_count <= voters().count() => {
                Err(Rejection::ServerIsNeeded { server: domain::id::ServerId(voter.id) }.into())
            }
            _ => Ok(()),
        }
    }

    /// Refuses to close a cluster for a caller without a token, while no administrator has one.
    async fn check_administrator(&self, until: Instant) -> Result<(), ApiError> {
        if self.guard.asks_for_users()
            || self.api.read(false, until).await?.access.administrators(now_ms()).next().is_some()
        {
            return Ok(());
        }
        let text = "no administrator has a token, so nobody could change the cluster any more: make one first (holdfast token \
                    create NAME --role admin)";
        Err(ApiError::new(reason::WOULD_LOCK_OUT, text))
    }

    /// Removes all authorities but the newest.
    async fn finish_rotation(
        &self,
        request: &RotateAuthorityRequest,
        (caller, signer): (&Name, Option<Fingerprint>),
        until: Instant,
    ) -> Result<Committed, ApiError> {
        let state = self.api.read(false, until).await?;
        let former: Vec<Name> =
            state.access.authorities.iter().skip(1).map(|authority| authority.fingerprint.clone()).collect();
        if former.is_empty() {
            if state.requests.contains(&RequestId::new(&request.request_id)) {
                return Ok(Committed::unchanged(state));
            }
            let text = "no authority is being replaced: `holdfast token rotate` begins that";
            return Err(ApiError::new(api::reason::NOT_ROTATING, text));
        }
        if !request.force {
            let signer = signer.map(|signer| Name::new(&signer.to_string()));
            let own = signer.filter(|signer| former.contains(signer)).map(|_| caller.to_string());
            refuse_if_any(own.as_slice(), "this call comes with a token of the old authority")?;
            self.check_servers(until).await?;
            let late = late_nodes(&state, &self.connections(until).await?);
            refuse_if_any(&late, "these agents do not have a token of the new authority yet, or are not connected")?;
        }
        let mut done = Committed::unchanged(state);
        for (number, fingerprint) in former.into_iter().enumerate() {
            // Each change needs an id of its own.
            let id = match number {
                _ if request.request_id.is_empty() => String::new(),
                0 => request.request_id.clone(),
                _ => format!("{}.{number}", request.request_id),
            };
            let command = Command::RemoveAuthority { fingerprint };
            done = self.api.registry.submit(&id, command, caller.clone(), until).await?;
        }
        Ok(done)
    }

    /// Adds an authority. Its key is made here, and is in the state from then on.
    async fn begin_rotation(
        &self,
        request: &RotateAuthorityRequest,
        caller: &Name,
        until: Instant,
    ) -> Result<Committed, ApiError> {
        let state = self.api.read(false, until).await?;
        let is_repeated = state.requests.contains(&RequestId::new(&request.request_id));
        if 1 < state.access.authorities.len() && !is_repeated && !request.force {
            let text = "an authority is being replaced already: `holdfast token rotate --finish` ends that";
            return Err(ApiError::new(api::reason::ROTATING, text));
        }
        if !is_repeated && !request.force {
            self.check_servers(until).await?;
        }
        let authority =
            Authority::generate().map_err(|error| ApiError::internal(format!("making an authority: {error}")))?;
        let (fingerprint, pem) = (authority.fingerprint().to_string().into(), authority.to_pem().into());
        let command = Command::AddAuthority { fingerprint, pem };
        self.api.registry.submit(&request.request_id, command, caller.clone(), until).await
    }
}

/// The nodes whose agents need one of the former authorities, or may need it because they are not connected.
fn late_nodes(state: &State, connections: &[Connection]) -> Vec<String> {
    let newest = state.access.authorities.first().map_or("", |authority| authority.fingerprint.as_str());
    let connections: BTreeMap<&str, &Connection> =
        connections.iter().map(|connection| (connection.name.as_str(), connection)).collect();
    let names = state.nodes.keys().map(|node| format!("node/{node}"));
    let is_late = |name: &String| {
        connections.get(name.as_str()).is_none_or(|known| !known.authority.is_empty() && known.authority != newest)
    };
    names.filter(is_late).collect()
}

/// Refuses a change that would lock somebody out.
fn refuse_if_any(names: &[String], what: &str) -> Result<(), ApiError> {
    if names.is_empty() {
        return Ok(());
    }
    let (listed, others) = names.split_at(names.len().min(NAMES_MAX));
    let others = if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
    let text = format!("{what}: {}{others}. They would be refused", listed.join(", "));
    Err(ApiError::new(reason::WOULD_LOCK_OUT, text))
}

fn now_ms() -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(now.as_millis()).unwrap_or(u64::MAX)
}

/// When a new token ends, in whole seconds, because its text has no smaller unit; 0 for never. It never ends early.
fn end_of(role: Role, seconds: u64, now_ms: u64) -> Result<u64, ApiError> {
    if EXPIRES_SECONDS_MAX < seconds {
        return Err(ApiError::invalid("expiresInSeconds", &format!("must be at most {EXPIRES_SECONDS_MAX}")));
    }
    let seconds = if seconds == 0 && role.works_once() { JOIN_SECONDS } else { seconds };
    Ok(if seconds == 0 { 0 } else { (now_ms.div_ceil(1_000) + seconds) * 1_000 })
}

fn role_of(word: &str) -> Result<Role, ApiError> {
    let role = Role::of_word(word).filter(|role| ROLES.contains(role));
    role.ok_or_else(|| ApiError::invalid("role", &format!("must be one of {}", ROLES.map(Role::word).join(", "))))
}

fn token_to_wire(access: &Access, key: &Name, token: &Token, now_ms: u64) -> v1::Token {
    let signer = access.signer(token.number);
    // Tokens without a record of their making have no number.
    let is_made = token.number != Revision(0);
    let status = if token.is_revoked() || (is_made && signer.is_none() && !token.is_used) {
        "Revoked"
    } else if token.is_used {
        "Used"
    } else if token.has_expired(now_ms) {
        "Expired"
    } else {
        "Valid"
    };
    v1::Token {
        name: key.to_string(),
        role: token.role.word().to_owned(),
        created_at_ms: token.created_at_ms,
        expires_at_ms: token.expires_at_ms,
        status: status.to_owned(),
        revoked_at_ms: if token.is_revoked() { token.revoked_at_ms } else { 0 },
        authority: signer.filter(|_| is_made).map(|signer| signer.fingerprint.to_string()).unwrap_or_default(),
    }
}

/// The authorities without their keys.
fn authorities_to_wire(access: &Access) -> Vec<v1::Authority> {
    let read = access.authorities.iter().filter_map(|authority| Authority::from_pem(authority.pem.as_str()).ok());
    read.map(|authority| authority_to_wire(&authority)).collect()
}

fn authority_to_wire(authority: &Authority) -> v1::Authority {
    let fingerprint: Fingerprint = authority.fingerprint();
    v1::Authority { fingerprint: fingerprint.to_string(), certificate: authority.certificate_pem().to_owned() }
}

impl tokens_server::Tokens for Tokens {
    async fn create(&self, request: Request<CreateTokenRequest>) -> Result<Response<CreateTokenReply>, Status> {
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let (role, now_ms) = (role_of(&request.role)?, now_ms());
        let expires_at_ms = end_of(role, request.expires_in_seconds, now_ms)?;
        let key = role.key(name_of(&request.name)?);
        let state = self.api.read(false, until).await?;
        if state.access.authorities.is_empty() {
            self.wait_for_authority(until).await?;
        }
        let command = Command::CreateToken { token: key.clone(), role, expires_at_ms };
        let done = self.api.registry.submit(&request.request_id, command, caller, until).await?;
        let access = &done.state.access;
        // After a repeated request, another token may have this name already.
        let made = access.tokens.get(&key).filter(|token| token.number <= done.revision && token.role == role);
        let made = made.ok_or_else(|| ApiError::not_found("token", key.as_str()))?;
        Ok(Response::new(CreateTokenReply {
            revision: done.revision.0,
            token: sign(access, &key, made)?,
            object: Some(token_to_wire(access, &key, made, now_ms)),
        }))
    }

    async fn list(&self, request: Request<ListTokensRequest>) -> Result<Response<ListTokensReply>, Status> {
        let (until, request) = (deadline(&request), request.into_inner());
        let state = self.api.read(request.stale, until).await?;
        let connections = if request.stale { self.own_connections() } else { self.connections(until).await? };
        let (access, now_ms) = (&state.access, now_ms());
        Ok(Response::new(ListTokensReply {
            revision: state.revision.0,
            items: access.tokens.iter().map(|(key, token)| token_to_wire(access, key, token, now_ms)).collect(),
            authorities: authorities_to_wire(access),
            connections,
            required: access.is_required,
        }))
    }

    async fn revoke(&self, request: Request<RevokeTokenRequest>) -> Result<Response<RevokeTokenReply>, Status> {
        let by = self.only_way_in(&caller(&request));
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let command = self.revocation(name_of(&request.name)?.into(), by, until).await?;
        let done = self.api.registry.submit(&request.request_id, command, caller, until).await?;
        Ok(Response::new(RevokeTokenReply { revision: done.revision.0 }))
    }

    async fn require(&self, request: Request<RequireTokensRequest>) -> Result<Response<RequireTokensReply>, Status> {
        let has_token = matches!(caller(&request), Caller::Holder(_));
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        if !request.force {
            if !has_token {
                self.check_administrator(until).await?;
            }
            self.check_servers(until).await?;
            let without = self.connections(until).await?.into_iter();
            let without = without.filter(|connection| connection.authority.is_empty() && !connection.trusted);
            let names: Vec<String> = without.map(|connection| connection.name).collect();
            refuse_if_any(&names, "these are connected without a token")?;
        }
        let command = Command::RequireTokens;
        let done = self.api.registry.submit(&request.request_id, command, caller, until).await?;
        Ok(Response::new(RequireTokensReply { revision: done.revision.0 }))
    }

    async fn rotate(&self, request: Request<RotateAuthorityRequest>) -> Result<Response<RotateAuthorityReply>, Status> {
        let signer = request.extensions().get::<Fingerprint>().copied();
        let (caller, until, request) = (caller_name(&request), deadline(&request), request.into_inner());
        let done = if request.finish {
            self.finish_rotation(&request, (&caller, signer), until).await?
        } else {
            self.begin_rotation(&request, &caller, until).await?
        };
        let authorities = authorities_to_wire(&done.state.access);
        Ok(Response::new(RotateAuthorityReply { revision: done.revision.0, authorities }))
    }

    async fn get_authority(&self, _: Request<GetAuthorityRequest>) -> Result<Response<GetAuthorityReply>, Status> {
        let authorities = self.guard.authorities();
        let (newest, former) = authorities.split_first().ok_or_else(no_authority)?;
        let (object, former) = (Some(authority_to_wire(newest)), former.iter().map(authority_to_wire).collect());
        Ok(Response::new(GetAuthorityReply { object, former }))
    }
}

fn no_authority() -> ApiError {
    let text =
        "this cluster has no authority yet, which signs tokens: the servers make one once all of them have started";
    ApiError::new(api::reason::NO_AUTHORITY, text)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may fail where it stands")]
mod tests {
    use super::*;
    use domain::event::Event;

    /// A state with an authority at revision 1, a token for Anna, another authority, and a token for Grafana.
    fn state() -> (State, [Authority; 2]) {
        let authorities = [Authority::generate().unwrap(), Authority::generate().unwrap()];
        let mut state = State::default();
        for (authority, (token, role)) in authorities.iter().zip([("anna", Role::Admin), ("grafana", Role::View)]) {
            let (fingerprint, pem) = (authority.fingerprint().to_string().into(), authority.to_pem().into());
            state.apply(&Event::AuthorityAdded { fingerprint, pem });
            state.apply(&Event::TokenCreated { token: token.into(), role, expires_at_ms: 0 });
        }
        (state, authorities)
    }

    #[test]
    fn a_token_is_signed_by_the_authority_of_its_time_and_ends_with_it() {
        let (mut state, [old, new]) = state();
        let text =
            |state: &State, name: &str| sign(&state.access, &name.into(), &state.access.tokens[&Name::new(name)]);
        for (name, authority, other) in [("anna", &old, &new), ("grafana", &new, &old)] {
            let token: ::access::Token = text(&state, name).unwrap().parse().unwrap();
            assert!(token.is_signed_with(authority.token_key()) && !token.is_signed_with(other.token_key()), "{name}");
            assert_eq!((token.fingerprint, token.grant.name.as_str()), (authority.fingerprint(), name));
            assert_eq!(text(&state, name).unwrap(), text(&state, name).unwrap(), "a repeated call gets the same");
        }
        state.apply(&Event::AuthorityRemoved { fingerprint: old.fingerprint().to_string().into() });
        assert_eq!(text(&state, "anna").unwrap_err().code(), Code::NotFound);
        let status =
            |name: &str| token_to_wire(&state.access, &name.into(), &state.access.tokens[&Name::new(name)], 1).status;
        assert_eq!([status("anna"), status("grafana")], ["Revoked", "Valid"]);
    }

    #[test]
    fn the_list_has_no_keys() {
        let (state, [old, new]) = state();
        let shown = authorities_to_wire(&state.access);
        assert_eq!(
            shown.iter().map(|one| &one.fingerprint).collect::<Vec<_>>(),
            [&new.fingerprint().to_string(), &old.fingerprint().to_string()]
        );
        assert!(
            shown.iter().all(|one| one.certificate.contains("CERTIFICATE") && !one.certificate.contains("PRIVATE"))
        );
    }

    #[test]
    fn tokens_for_joining_end_after_an_hour_and_others_when_the_caller_says_so() {
        let now_ms = 1_500;
        assert_eq!(end_of(Role::Admin, 0, now_ms).unwrap(), 0);
        assert_eq!(end_of(Role::View, 60, now_ms).unwrap(), 62_000);
        assert_eq!(end_of(Role::JoinNode, 0, now_ms).unwrap(), 3_602_000);
        assert_eq!(end_of(Role::JoinServer, 60, now_ms).unwrap(), 62_000);
        assert!(end_of(Role::Admin, u64::MAX, now_ms).is_err());
        assert!(role_of("node").is_err() && role_of("root").is_err() && role_of("join-node").is_ok());
    }

    #[test]
    fn agents_without_a_token_of_the_new_authority_are_named() {
        let (mut state, [old, new]) = state();
        for node in ["n1", "n2", "n3", "n4"] {
            let (node, registration) = (node.into(), domain::event::Registration::default());
            state.apply(&Event::NodeRegistered { node, incarnation: domain::id::Incarnation(1), registration });
        }
        let connection = |name: &str, authority: &str| Connection {
            name: name.to_owned(),
            authority: authority.to_owned(),
            trusted: false,
        };
        let connections = [
            connection("node/n1", &new.fingerprint().to_string()),
            connection("node/n2", &old.fingerprint().to_string()),
            connection("node/n3", ""),
        ];
        assert_eq!(late_nodes(&state, &connections), ["node/n2", "node/n4"]);
        let refused = refuse_if_any(&late_nodes(&state, &connections), "late").unwrap_err();
        assert!(refused.message().contains("node/n2, node/n4"), "{}", refused.message());
    }
}
