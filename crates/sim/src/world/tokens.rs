//! Tokens at the servers. People show theirs, and agents show and renew theirs. Signatures are left out: the token of an agent
//! is the fingerprint of its authority. Mirrors `server/src/access/mod.rs` and `agent/src/session/renewal.rs`.

use super::World;
use super::answers::Outcome;
use crate::history::What;
use control_core::Input;
use domain::State;
use domain::access::{Access, Freshness, Role, Verdict};
use domain::id::{Name, Revision};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The tokens that people and agents have.
#[derive(Debug, Default)]
pub(super) struct Tokens {
    /// All that people ever got, also in changes that are lost.
    of_people: BTreeSet<(Name, Revision)>,
    /// By machine, the newest first. An agent without any is let in, as by an open cluster.
    of_agents: BTreeMap<u64, Vec<Name>>,
    /// The authorities of which each agent has ever had a token.
    ever_of_agents: BTreeSet<(u64, Name)>,
}

/// What a server keeps about the tokens of people.
#[derive(Debug, Default)]
pub(super) struct Guard {
    has_caught_up: bool,
    /// The calls that wait for the present state, by the ticket of its read, and when they arrived.
    undecided: BTreeMap<u64, (Vec<(Name, Revision)>, u64)>,
}

impl Tokens {
    /// People get the tokens that a state lists.
    pub(super) fn note(&mut self, access: &Access) {
        let of_people = access.tokens.iter().filter(|(_, token)| token.role == Role::Admin);
        self.of_people.extend(of_people.map(|(key, token)| (key.clone(), token.number)));
    }

    /// After a restore, people give the agents new join tokens if an authority of the backup was removed later. They also
    /// give one to an agent whose first token is of a later authority.
    pub(super) fn help_after_restore(&mut self, saved: &State, lost: &State) {
        let is_known = |state: &State, name: &Name| state.access.authorities.iter().any(|one| one.fingerprint == *name);
        let saved = &saved.access.authorities;
        if saved.is_empty() || !saved.iter().all(|authority| is_known(lost, &authority.fingerprint)) {
            self.of_agents.clear();
        }
        let has_had =
            |machine: u64| saved.iter().any(|one| self.ever_of_agents.contains(&(machine, one.fingerprint.clone())));
        self.of_agents.retain(|machine, _| has_had(*machine));
    }

    /// The authority of which every agent with a token has one, if it is the same for all.
    pub(super) fn signer_of_agents(&self) -> Option<Name> {
        let mut newest = self.of_agents.values().filter_map(|held| held.first());
        let first = newest.next()?;
        newest.all(|other| other == first).then(|| first.clone())
    }
}

impl World<'_> {
    /// Everybody who ever had a token calls a server with it.
    pub(super) fn show_tokens(&mut self, server: u64) {
        let (tokens, now_ms) = (self.tokens.of_people.iter().cloned().collect(), self.now_ms);
        let Some(running) = self.running(server) else { return };
        let freshness = if running.guard.has_caught_up { Freshness::Recent } else { Freshness::Unconfirmed };
        let state = Arc::clone(&running.shown);
        let undecided = self.check_tokens(server, &state, freshness, tokens, now_ms);
        if let Some(running) = self.running(server).filter(|_| !undecided.is_empty()) {
            let ticket = running.draw_ticket();
            running.guard.undecided.insert(ticket, (undecided, now_ms));
            self.give(server, Input::Read { ticket, stale: false });
        }
    }

    /// Checks the tokens that have waited for this read, if any.
    pub(super) fn decide_tokens(&mut self, server: u64, ticket: u64, outcome: &Outcome) {
        let Some(running) = self.running(server) else { return };
        if let (Some((tokens, asked_at_ms)), Outcome::State(state)) = (running.guard.undecided.remove(&ticket), outcome)
        {
            running.guard.has_caught_up |= state.revision <= running.shown.revision;
            self.check_tokens(server, state, Freshness::Present, tokens, asked_at_ms);
        }
    }

    /// Returns the tokens that are undecided.
    fn check_tokens(
        &mut self,
        server: u64,
        state: &State,
        freshness: Freshness,
        mut tokens: Vec<(Name, Revision)>,
        asked_at_ms: u64,
    ) -> Vec<(Name, Revision)> {
        tokens.retain(|(token, number)| {
            let verdict = state.access.verdict(token.as_str(), number.0, freshness);
            if verdict != Verdict::Undecided {
                let (token, number, counts) = (token.clone(), *number, verdict == Verdict::Counts);
                self.tell(What::TokenChecked { server, token, number, asked_at_ms, counts });
            }
            verdict == Verdict::Undecided
        });
        tokens
    }

    /// Whether a server knows the authority of any token of an agent.
    pub(super) fn admits_agent(&mut self, server: u64, machine: u64) -> bool {
        let Some(state) = self.running(server).map(|running| Arc::clone(&running.shown)) else { return false };
        let (Some(held), Some(node)) = (self.tokens.of_agents.get(&machine), self.machines.get(&machine)) else {
            return true;
        };
        let counts = state.access.authorities.iter().any(|authority| held.contains(&authority.fingerprint));
        // The refusal of a server that lags locks nobody out: the agent may have a session with another one.
        if counts || state.access.authorities == self.newest_ever.access.authorities {
            self.tell(What::AgentChecked { server, node: node.name.clone(), counts });
        }
        counts
    }

    /// Gives an agent the tokens that it should have, if the server has the present ones.
    pub(super) fn renew_token(&mut self, server: u64, machine: u64) {
        let Some(access) = self.running(server).map(|running| Arc::clone(&running.shown.access)) else { return };
        let held = self.tokens.of_agents.get(&machine).map_or(&[][..], Vec::as_slice);
        if let Some(renewal) =
            access.renewal(held).filter(|_| access.authorities == self.newest_ever.access.authorities)
        {
            self.tokens.ever_of_agents.insert((machine, renewal.newest.clone()));
            self.tokens.of_agents.insert(machine, [vec![renewal.newest], renewal.former].concat());
            self.tally("token renewed");
        }
    }
}
