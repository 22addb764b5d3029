//! Raises the event level: to [`EventLevel::BASE`] before any other decision, and further once every server knows the events of a
//! higher one. A server says its level with its messages.

use super::Control;
use crate::leader::{Call, Waiter};
use domain::id::{Revision, ServerId};
use domain::{Command, EventLevel, Request, State};
use mutants::{Mutant, is_on};
use std::ops::Bound;

impl Control {
    pub(super) fn note_event_level(&mut self, peer: u64, level: EventLevel) {
        self.peer_levels.insert(peer, level);
    }

    /// The process of a peer may have ended. The next one may run another version of the program.
    pub(super) fn forget_event_level(&mut self, peer: u64) {
        self.peer_levels.remove(&peer);
    }

    /// Lets all agents connect again if something that they sent was decided without some fields, and the level has been
    /// raised since. They then send everything anew.
    pub(super) fn complete_omitted(&mut self) {
        let Some(leader) = &mut self.leader else { return };
        if leader.omitted_at.is_some_and(|level| level < self.state.event_level) {
            leader.omitted_at = None;
            for session in self.sessions.take_all() {
                self.redirect(session);
            }
        }
    }

    /// The next request of the leader itself that founds the cluster, raises the level, or follows from that.
    pub(super) fn upgrade_call(&mut self) -> Option<Call> {
        let draft = self.leader.as_ref().filter(|leader| !leader.was_dropped)?.draft()?;
        let call = self.founding(draft).or_else(|| self.level_to_raise(draft));
        let call = call.or_else(|| self.identity_to_give(draft)).or_else(|| self.rules_to_set(draft));
        call.or_else(|| self.next_migration())
    }

    /// The next request that founds a new cluster. It has no caller, because it precedes the first raise.
    fn founding(&self, draft: &State) -> Option<Call> {
        let command = if draft.revision == Revision(0) {
            Command::FormCluster { cluster: self.config.cluster.clone() }
        } else if draft.servers.is_empty() {
            Command::FoundServers { servers: self.config.founders.iter().copied().map(ServerId).collect() }
        } else {
            return None;
        };
        Some(Call::new(Waiter::Nobody, Request::new("server", command)))
    }

    /// The request that gives the cluster the rules of this server, as far as the level allows it.
    fn rules_to_set(&self, draft: &State) -> Option<Call> {
        let mut rules = self.config.rules;
        rules.admits_pods &= draft.event_level >= domain::admission::ADMISSION_SINCE;
        (draft.rules != rules).then(|| Call::own(self.config.id, "server", Command::SetRules { rules }))
    }

    /// The request that gives the cluster its identity. It waits for all servers: a missing one may have the identity already,
    /// with changes that the others have lost.
    fn identity_to_give(&self, draft: &State) -> Option<Call> {
        let identity = &self.config.drawn_identity;
        let is_due = draft.identity.as_str().is_empty()
            && !identity.as_str().is_empty()
            && self.level_of_all(draft) >= EventLevel::BASE;
        is_due.then(|| Call::own(self.config.id, "server", Command::IdentifyCluster { identity: identity.clone() }))
    }

    /// The next request that migrates a stored set. These precede all waiting calls, so no claim is made
    /// without its owners in between. Each leader looks at all sets, because the former one may have ended halfway.
    fn next_migration(&mut self) -> Option<Call> {
        let leader = self.leader.as_mut()?;
        let (from, to) = leader.unmigrated.take()?;
        let draft = leader.draft()?;
        let mut sets = draft.sets.range((from, to.clone()));
        let (key, command) =
            sets.find_map(|(key, set)| Some((key.clone(), (self.config.migration)(draft, key, set)?)))?;
        leader.unmigrated = Some((Bound::Excluded(key), to));
        Some(Call::own(self.config.id, "server", command))
    }

    /// The request to raise the level. It precedes all waiting calls: the nodes of a new cluster would register at the lower level
    /// first, and then once more. The base level needs only a majority, because servers that do not know it are refused.
    fn level_to_raise(&self, draft: &State) -> Option<Call> {
        if draft.event_level >= self.config.event_level {
            return None;
        }
        let level = self.level_of_all(draft).max(EventLevel::BASE);
        (draft.event_level < level).then(|| Call::own(self.config.id, "server", Command::RaiseEventLevel { level }))
    }

    /// The highest level that every server has said it knows. A server that is down has said nothing, so it counts as level 0: it
    /// may come back with any program.
    fn level_of_all(&self, draft: &State) -> EventLevel {
        // Learners count, too: they apply the same events. So does a server until its removal is committed.
        let servers = draft.servers.keys().chain(self.state.servers.keys());
        let others = servers.map(|server| server.0).filter(|server| *server != self.config.id);
        let silent = if is_on(Mutant::SilentServerIgnored) { self.config.event_level } else { EventLevel::default() };
        let said = |server| self.peer_levels.get(&server).copied().filter(|_| self.has_sent_lately(server));
        others.map(|server| said(server).unwrap_or(silent)).fold(self.config.event_level, EventLevel::min)
    }
}
