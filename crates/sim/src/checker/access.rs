//! `token-listed`: the token of a person counts only if the present log has made it, and has not ended it before the server
//! started. `nobody-locked-out`: a caller who needs a token always leaves an administrator, and in the end the servers let
//! every agent in.

use super::{Checker, Committed};
use crate::history::{Fact, Question, What};
use crate::scene::Scene;
use domain::access::{Access, Role};
use domain::id::{Name, NodeName, Revision};
use domain::{Command, Event};
use std::collections::{BTreeMap, BTreeSet};

/// The time in which the log lists a token.
#[derive(Debug)]
struct Life {
    began_at_ms: u64,
    ended_at_ms: Option<u64>,
}

/// See the module.
#[derive(Debug, Default)]
pub struct TokenListed {
    judged_count: u64,
    tokens: BTreeMap<(Name, Revision), Life>,
    started_at_ms: BTreeMap<u64, u64>,
}

impl TokenListed {
    fn note(&mut self, access: &Access, at_ms: u64) {
        let listed = access.tokens.iter().filter(|(_, token)| token.revoked < token.number);
        let listed: BTreeSet<_> = listed.map(|(key, token)| (key.clone(), token.number)).collect();
        for (_, life) in self.tokens.iter_mut().filter(|(token, _)| !listed.contains(token)) {
            life.ended_at_ms.get_or_insert(at_ms);
        }
        for token in listed {
            self.tokens.entry(token).or_insert(Life { began_at_ms: at_ms, ended_at_ms: None });
        }
    }
}

impl Checker for TokenListed {
    fn name(&self) -> &'static str {
        "token-listed"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        self.note(&committed.after.access, committed.at_ms);
        Ok(())
    }

    fn on_fact(&mut self, _: &Scene, fact: &Fact) -> Result<(), String> {
        match &fact.what {
            What::WentBack { state } => self.note(&state.access, fact.at_ms),
            What::ServerStarted { server, .. } => drop(self.started_at_ms.insert(*server, fact.at_ms)),
            What::TokenChecked { server, token, number, asked_at_ms, counts } => {
                self.judged_count += 1;
                let started_at_ms = self.started_at_ms.get(server).copied().unwrap_or_default();
                let wrong = match (self.tokens.get(&(token.clone(), *number)), counts) {
                    (None, true) => "accepts it, and the log has not made it",
                    (Some(Life { ended_at_ms: Some(at_ms), .. }), true) if *at_ms < started_at_ms => {
                        "accepts it, and the log had ended it before the server started"
                    }
                    (Some(Life { began_at_ms, ended_at_ms: None }), false) if began_at_ms < asked_at_ms => {
                        "refuses it, and the log lists it"
                    }
                    _ => return Ok(()),
                };
                return Err(format!("token {token} {number}: s{server} {wrong}"));
            }
            _ => {}
        }
        Ok(())
    }
}

/// See the module.
#[derive(Debug, Default)]
pub struct NobodyLockedOut {
    judged_count: u64,
    /// The tokens that such callers have asked to revoke. The owner of a local cluster may revoke all.
    guarded: BTreeSet<Name>,
    /// The nodes whose last attempt was refused, and that have heard from no server since.
    refused: BTreeSet<NodeName>,
}

impl Checker for NobodyLockedOut {
    fn name(&self) -> &'static str {
        "nobody-locked-out"
    }

    fn judged_count(&self) -> u64 {
        self.judged_count
    }

    fn on_committed(&mut self, _: &Scene, committed: &Committed<'_>) -> Result<(), String> {
        let has_administrator = |access: &Access| {
            // A token has also ended with the authority that signed it.
            let is_signed = |number| access.authorities.is_empty() || access.signer(number).is_some();
            let mut administrators = access.tokens.values().filter(|token| token.role == Role::Admin);
            administrators.any(|token| token.revoked < token.number && is_signed(token.number))
        };
        for step in committed.steps() {
            let Event::TokenRevoked { token } = step.event else { continue };
            self.judged_count += 1;
            let was_last = has_administrator(&step.before.access) && !has_administrator(&step.after.access);
            if was_last && self.guarded.contains(token) {
                return Err(format!("token {token} was revoked, and no administrator is left"));
            }
        }
        Ok(())
    }

    fn on_fact(&mut self, _: &Scene, fact: &Fact) -> Result<(), String> {
        match &fact.what {
            What::Asked { question: Question::Change(request), .. } => {
                if let Command::RevokeToken { token, by } = &request.command
                    && !by.as_str().is_empty()
                {
                    self.guarded.insert(token.clone());
                }
            }
            What::AgentChecked { node, counts: true, .. } => {
                self.judged_count += 1;
                self.refused.remove(node);
            }
            What::AgentChecked { node, counts: false, .. } => drop(self.refused.insert(node.clone())),
            // An agent with a join token is let in without such a check.
            What::Assigned { node, .. } => drop(self.refused.remove(node)),
            What::Rest => {
                if let Some(node) = self.refused.first() {
                    return Err(format!("the servers know the authority of no token of node {node}"));
                }
            }
            _ => {}
        }
        Ok(())
    }
}
