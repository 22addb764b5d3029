//! The tokens of callers, and the authorities that sign them. The token of a person or a program counts only while the state
//! lists it. Those of servers and agents count until they are revoked, so that they outlast a restore. `access::rights` says what
//! each role may do.
//!
//! The key of a token is the name that it was made for, such as `anna`, or `node/n7` and `server/s2` for those of agents and
//! servers. Servers and launchers sign tokens of their own without asking the state. These have the number 0, and only keys of
//! nodes and servers, or the key [`ADMINISTRATOR`].

use crate::id::{Name, Revision};
use domain_types::role::is_of_process;
use imbl::OrdMap;
use mutants::{Mutant, is_on};
use std::sync::Arc;

pub use domain_types::role::Role;
pub(crate) use domain_types::role::role_of_key;

/// The key of the token that a new cluster has for the user who started it.
pub const ADMINISTRATOR: &str = "admin";

/// The records of tokens that the state keeps.
pub const TOKENS_MAX: usize = 4_096;

/// The authorities whose tokens count at a time: a new one, and those whose tokens are still being replaced.
pub const AUTHORITIES_MAX: usize = 8;

/// The certificate and the key of an authority.
pub const PEM_BYTES_MAX: usize = 16 << 10;

/// Whether servers and launchers sign tokens with this key without asking the state.
pub(crate) fn has_tokens_without_record(key: &str) -> bool {
    is_of_process(key) || key == ADMINISTRATOR
}

/// The tokens of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// Whether every server refuses callers without a token.
    pub is_required: bool,
    /// The authorities whose tokens count, the newest first. That one signs.
    pub authorities: Vec<Authority>,
    /// The tokens by their keys. Expired ones are forgotten.
    pub tokens: OrdMap<Name, Arc<Token>>,
    /// The revision of the last event that made, revoked or removed a record.
    pub latest: Revision,
}

/// An authority: it signs tokens, and the certificates of servers.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Authority {
    /// Its name in tokens.
    pub fingerprint: Name,
    /// Its certificate and its private key. A secret.
    pub pem: Name,
    /// The revision since which it signs, unless there is a newer one.
    pub since: Revision,
}

/// Without the key, which must not get into logs.
impl std::fmt::Debug for Authority {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Authority").field("fingerprint", &self.fingerprint).finish_non_exhaustive()
    }
}

/// The newest token with a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Token {
    /// What it is for.
    pub role: Role,
    /// The revision of the event that made it. 0 if only tokens without a record were made under this key.
    pub number: Revision,
    /// When it was made.
    pub created_at_ms: u64,
    /// When it ends; 0 for never.
    pub expires_at_ms: u64,
    /// All tokens with this key up to this number are refused; 0 for none.
    pub revoked: Revision,
    /// When that was decided.
    pub revoked_at_ms: u64,
    /// Whether it was used, if it works only once.
    pub is_used: bool,
}

impl Token {
    /// Whether the newest token with this key is revoked.
    #[must_use]
    pub fn is_revoked(&self) -> bool {
        self.revoked != Revision(0) && self.number <= self.revoked
    }

    /// Whether its time is over.
    #[must_use]
    pub const fn has_expired(&self, now_ms: u64) -> bool {
        self.expires_at_ms != 0 && self.expires_at_ms <= now_ms
    }

    /// Whether its holder can still use it.
    #[must_use]
    pub fn is_valid(&self, now_ms: u64) -> bool {
        !self.is_revoked() && !self.is_used && !self.has_expired(now_ms)
    }
}

/// Why a token is refused, although its signature is right.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// A person has revoked it.
    #[error("it was revoked")]
    Revoked,
    /// It works only once.
    #[error("it works only once, and was used already")]
    Used,
    /// A newer token has its key.
    #[error("a newer token of the same name has replaced it")]
    Replaced,
    /// Its time is over.
    #[error("it has expired")]
    Expired,
    /// There is no record of it any more, or it was made before a loss of data.
    #[error("the cluster does not know it")]
    Unknown,
}

/// How new the state is with which a server checks a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// No leader has confirmed it since the server started. It may lack all changes of the time in which the server was down.
    Unconfirmed,
    /// The server follows the log, and may lack the newest changes.
    Recent,
    /// It has every change that was acknowledged before the call arrived.
    Present,
}

/// The result of the check of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Its holder may call.
    Counts,
    /// Its holder may not.
    Refused(Refusal),
    /// Only the [present](Freshness::Present) state can tell.
    Undecided,
}

/// The tokens that an agent should have, by the fingerprints of their authorities.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AgentTokens {
    /// The authority that signs.
    pub newest: Name,
    /// The others of which it has a token, and which still count. A restore may bring back a state that knows only these.
    pub former: Vec<Name>,
}

impl Access {
    /// The authority that signed the token with this number, if it still counts. The tokens of servers and launchers have no
    /// number that says it.
    #[must_use]
    pub fn signer(&self, number: Revision) -> Option<&Authority> {
        self.authorities.iter().find(|authority| authority.since <= number)
    }

    /// Whether the holder can still use a token: it ends with the authority that signed it, too.
    #[must_use]
    pub fn is_usable(&self, token: &Token, now_ms: u64) -> bool {
        token.is_valid(now_ms) && (self.authorities.is_empty() || self.signer(token.number).is_some())
    }

    /// The keys of the listed tokens with which somebody can change the cluster.
    pub fn administrators(&self, now_ms: u64) -> impl Iterator<Item = &Name> {
        let is_administrator = move |token: &Token| token.role == Role::Admin && self.is_usable(token, now_ms);
        self.tokens.iter().filter(move |(_, token)| is_administrator(token)).map(|(key, _)| key)
    }

    /// Whether no administrator would be left after the holder of the token `caller` has revoked `key`. The caller's own token
    /// need not be listed.
    #[must_use]
    pub fn is_last_administrator(&self, key: &Name, caller: &Name, now_ms: u64) -> bool {
        // Since its call was checked, the caller's token may have expired, or ended with its authority.
        let has_ended = |token: &Token| match has_tokens_without_record(caller.as_str()) {
            true => token.is_revoked(),
            false => !self.is_usable(token, now_ms),
        };
        let caller_stays = caller != key && !self.tokens.get(caller).is_some_and(|token| has_ended(token));
        let is_administrator = key.as_str() == ADMINISTRATOR || self.administrators(now_ms).any(|known| known == key);
        is_administrator && !caller_stays && self.administrators(now_ms).all(|known| known == key)
    }

    /// Whether the token of a node was revoked, and its agent has not joined again since.
    #[must_use]
    pub fn is_node_revoked(&self, node: &str) -> bool {
        self.revocation_of(node).is_some() && !self.has_joined_again(node)
    }

    /// Whether the token with this key is the one with which a node has joined after a revocation.
    pub(crate) fn has_joined_again(&self, key: &str) -> bool {
        let used = self.tokens.get(&Name::new(key)).filter(|token| token.is_used);
        used.is_some_and(|token| self.revocation_of(key).is_some_and(|revoked| revoked < token.number))
    }

    fn revocation_of(&self, node: &str) -> Option<Revision> {
        self.tokens.get(&Role::Node.key(node)).filter(|token| token.is_revoked()).map(|token| token.revoked)
    }

    /// Why this state refuses the token with this key and number; `None` if it counts. The signature and the time of a token say
    /// the rest.
    #[must_use]
    pub fn refusal(&self, key: &str, number: u64) -> Option<Refusal> {
        let (number, record) = (Revision(number), self.tokens.get(&Name::new(key)));
        match record {
            Some(record) if record.revoked != Revision(0) && number <= record.revoked => Some(Refusal::Revoked),
            _ if is_of_process(key) || (key == ADMINISTRATOR && number == Revision(0)) => None,
            Some(record) if number == record.number => record.is_used.then_some(Refusal::Used),
            Some(record) if number < record.number && key != ADMINISTRATOR => Some(Refusal::Replaced),
            _ => Some(Refusal::Unknown),
        }
    }

    /// Checks the token of a call. A token that is newer than this state was either made a moment ago, or in changes that are
    /// lost. Servers and agents are never kept waiting: without them, there would be no leader to ask.
    #[must_use]
    pub fn verdict(&self, key: &str, number: u64, freshness: Freshness) -> Verdict {
        let is_newer = self.latest < Revision(number);
        let may_be_revoked = freshness == Freshness::Unconfirmed && !is_on(Mutant::OldStateChecksTokens);
        match self.refusal(key, number) {
            Some(Refusal::Unknown) if is_newer && is_on(Mutant::UnlistedTokenBelieved) => Verdict::Counts,
            Some(Refusal::Unknown) if is_newer && freshness != Freshness::Present => Verdict::Undecided,
            Some(Refusal::Used) | None if may_be_revoked && !is_of_process(key) => Verdict::Undecided,
            // The call that uses a token may be repeated. The decision about it compares the ids of the requests.
            Some(Refusal::Used) | None => Verdict::Counts,
            Some(why) => Verdict::Refused(why),
        }
    }

    /// The tokens that an agent should have in place of those of these authorities, of which it shows the first. `None` if it
    /// has the right ones.
    #[must_use]
    pub fn renewal(&self, held: &[Name]) -> Option<AgentTokens> {
        let (newest, older) = self.authorities.split_first()?;
        let older = older.iter().map(|authority| &authority.fingerprint);
        let former: Vec<Name> =
            older.filter(|known| held.contains(known) && !is_on(Mutant::FormerTokenDropped)).cloned().collect();
        let is_right = held.first() == Some(&newest.fingerprint) && held.len() == 1 + former.len();
        (!is_right).then(|| AgentTokens { newest: newest.fingerprint.clone(), former })
    }
}
