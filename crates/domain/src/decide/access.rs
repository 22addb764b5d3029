//! Decides commands about tokens and the authorities that sign them.

use super::{Decision, not_found};
use crate::access::{
    AUTHORITIES_MAX, Access, PEM_BYTES_MAX, Refusal, Role, TOKENS_MAX, Token, has_tokens_without_record, role_of_key,
};
use crate::command::{Command, Rejection};
use crate::event::Event;
use crate::id::{Name, Revision, ServerId};
use crate::state::State;
use mutants::{Mutant, is_on};

/// The longest name of a token: that of an object.
const NAME_LEN_MAX: usize = 253;

pub(super) fn decide(state: &State, command: &Command, now_ms: u64) -> Decision {
    let access = &*state.access;
    match command {
        Command::AddAuthority { fingerprint, pem } => add_authority(access, fingerprint, pem),
        Command::RemoveAuthority { fingerprint } => remove_authority(access, fingerprint),
        Command::CreateToken { token, role, expires_at_ms } => create(access, token, *role, *expires_at_ms, now_ms),
        Command::RevokeToken { token, by } => {
            check_nobody_is_locked_out(state, token, by, now_ms)?;
            revoke(access, token, now_ms)
        }
        Command::UseToken { token, number } => use_once(access, token, *number, now_ms),
        Command::RequireTokens => require(access),
        _ => unreachable!("decide sends only commands about tokens and authorities here"),
    }
}

fn add_authority(access: &Access, fingerprint: &Name, pem: &Name) -> Decision {
    let refuse = |rule| Err(invalid("authority", fingerprint, "pem", rule));
    if access.authorities.iter().any(|authority| authority.fingerprint == *fingerprint) {
        return Ok(Vec::new());
    }
    if PEM_BYTES_MAX < pem.as_str().len() {
        return refuse(format!("may have {PEM_BYTES_MAX} bytes, and has {}", pem.as_str().len()));
    }
    if AUTHORITIES_MAX <= access.authorities.len() {
        return refuse(format!("there are already {AUTHORITIES_MAX} authorities: remove an old one first"));
    }
    Ok(vec![Event::AuthorityAdded { fingerprint: fingerprint.clone(), pem: pem.clone() }])
}

fn remove_authority(access: &Access, fingerprint: &Name) -> Decision {
    if !access.authorities.iter().any(|authority| authority.fingerprint == *fingerprint) {
        return Err(not_found("authority", fingerprint));
    }
    if access.authorities.len() == 1 {
        let rule = "is the only one, and servers need one to check tokens: add another first".to_owned();
        return Err(invalid("authority", fingerprint, "fingerprint", rule));
    }
    Ok(vec![Event::AuthorityRemoved { fingerprint: fingerprint.clone() }])
}

fn create(access: &Access, key: &Name, role: Role, expires_at_ms: u64, now_ms: u64) -> Decision {
    check_key(key, role)?;
    if expires_at_ms != 0 && expires_at_ms <= now_ms {
        return Err(invalid("token", key, "expires_at_ms", "must be in the future".to_owned()));
    }
    if access.tokens.get(key).is_some_and(|known| access.is_usable(known, now_ms)) {
        return Err(Rejection::AlreadyExists { kind: "token", name: key.to_string() });
    }
    let mut events = make_room(access, key, now_ms)?;
    events.push(Event::TokenCreated { token: key.clone(), role, expires_at_ms });
    Ok(events)
}

/// Refuses a revocation after which nobody could change the cluster.
fn check_nobody_is_locked_out(state: &State, key: &Name, by: &Name, now_ms: u64) -> Result<(), Rejection> {
    let is_last = !by.as_str().is_empty() && state.access.is_last_administrator(key, by, now_ms);
    if is_last && !is_on(Mutant::LastAdministratorRevoked) {
        return Err(Rejection::AdministratorIsLast { token: key.to_string() });
    }
    let voters = || state.servers.iter().filter(|(_, server)| server.is_voter).map(|(id, _)| *id);
    let key_of = |server: ServerId| Role::Server.key(&server.name());
    let Some(server) = voters().find(|server| key_of(*server) == *key) else { return Ok(()) };
    let others =
        voters().filter(|other| *other != server && state.access.refusal(key_of(*other).as_str(), 0).is_none());
    if 2 * others.count() <= voters().count() {
        return Err(Rejection::ServerIsNeeded { server });
    }
    Ok(())
}

/// Tokens of agents, of servers and of the administrator may exist without a record, and newer ones than the record says.
fn revoke(access: &Access, key: &Name, now_ms: u64) -> Decision {
    let revoked = Event::TokenRevoked { token: key.clone() };
    match access.tokens.get(key) {
        Some(known) if known.is_revoked() && !has_tokens_without_record(key.as_str()) => Ok(Vec::new()),
        Some(_) => Ok(vec![revoked]),
        None if has_tokens_without_record(key.as_str()) => {
            check_key(key, role_of_key(key.as_str()))?;
            let mut events = make_room(access, key, now_ms)?;
            events.push(revoked);
            Ok(events)
        }
        None => Err(not_found("token", key)),
    }
}

fn use_once(access: &Access, key: &Name, number: Revision, now_ms: u64) -> Decision {
    let refused = |why| Err(Rejection::TokenRefused { token: key.to_string(), why });
    let Some(record) = access.tokens.get(key) else { return refused(Refusal::Unknown) };
    match access.refusal(key.as_str(), number.0) {
        Some(why) if !(why == Refusal::Used && is_on(Mutant::TokenUsedTwice)) => refused(why),
        _ if number != record.number || !record.role.works_once() => refused(Refusal::Unknown),
        _ if record.has_expired(now_ms) => refused(Refusal::Expired),
        _ => Ok(vec![Event::TokenUsed { token: key.clone() }]),
    }
}

fn require(access: &Access) -> Decision {
    if access.authorities.is_empty() {
        let rule = "there is none yet, so nobody could get in: servers make one when they start".to_owned();
        return Err(invalid("authority", &Name::default(), "fingerprint", rule));
    }
    Ok(if access.is_required { Vec::new() } else { vec![Event::TokensRequired] })
}

/// Forgets the tokens that have expired. If there is still no room for another record, forgets the oldest one that nobody can
/// use any more. The tokens of a forgotten record stay refused, except for those that have no number.
fn make_room(access: &Access, key: &Name, now_ms: u64) -> Decision {
    let revokes_others =
        |(key, record): &(&Name, &Token)| record.revoked != Revision(0) && has_tokens_without_record(key.as_str());
    let others = || access.tokens.iter().map(|(key, record)| (key, &**record)).filter(|(other, _)| *other != key);
    // Without the join token that has followed a revocation, `why` would take the node for refused.
    let removable = || others().filter(|record| !revokes_others(record) && !access.has_joined_again(record.0.as_str()));
    let mut forgotten: Vec<&Name> =
        removable().filter(|(_, record)| record.has_expired(now_ms)).map(|(key, _)| key).collect();
    if TOKENS_MAX <= others().count() - forgotten.len() {
        let over = removable().filter(|(_, record)| !access.is_usable(record, now_ms));
        let Some((oldest, _)) = over.min_by_key(|(_, record)| record.number) else {
            let rule = format!("the cluster already has the maximum of {TOKENS_MAX} tokens: revoke one first");
            return Err(invalid("token", key, "name", rule));
        };
        forgotten.push(oldest);
    }
    Ok(forgotten.into_iter().map(|token| Event::TokenForgotten { token: token.clone() }).collect())
}

/// Refuses names that do not fit into a token, or that are those of another role.
fn check_key(key: &Name, role: Role) -> Result<(), Rejection> {
    let refuse = |rule: &str| Err(invalid("token", key, "name", rule.to_owned()));
    let name = match key.as_str().split_once('/') {
        None => key.as_str(),
        Some((_, name)) => name,
    };
    if role.key(name) != *key {
        return refuse(
            "must begin with \"node/\" for an agent, with \"server/\" for a server, and with neither for others",
        );
    }
    let is_inner = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let is_part =
        |part: &str| part.chars().all(is_inner) && !part.is_empty() && !part.starts_with('-') && !part.ends_with('-');
    if NAME_LEN_MAX < name.len() || !name.split('.').all(is_part) {
        return refuse("must be a DNS subdomain: lower-case letters, digits, '-' and '.'");
    }
    Ok(())
}

fn invalid(kind: &'static str, name: &Name, field: &'static str, rule: String) -> Rejection {
    Rejection::Invalid { kind, name: name.to_string(), field, rule }
}
