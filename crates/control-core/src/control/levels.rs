//! Raises the event level once every server knows the events of a higher one. A server says its level with its messages.

use super::Control;
use crate::leader::Call;
use domain::extra::TEMPLATE_META_SINCE;
use domain::{Command, EventLevel};
use mutants::{Mutant, is_on};
use std::ops::Bound;

/// Older servers do not know the identity of a cluster.
const IDENTITY_SINCE: EventLevel = EventLevel(1);
/// Older servers know no profiles.
const RULES_SINCE: EventLevel = EventLevel(5);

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

    /// The next request of the leader itself that raises the level, or follows from that.
    pub(super) fn upgrade_call(&mut self) -> Option<Call> {
        self.leader.as_ref().filter(|leader| !leader.was_dropped)?;
        let call = self.level_to_raise().or_else(|| self.identity_to_give());
        call.or_else(|| self.rules_to_set()).or_else(|| self.next_migration())
    }

    /// The request that gives the cluster the rules of this server, as soon as the level allows it.
    fn rules_to_set(&self) -> Option<Call> {
        let draft = self.leader.as_ref()?.draft()?;
        let mut rules = self.config.rules;
        rules.admits_pods &= draft.event_level >= domain::admission::ADMISSION_SINCE;
        let is_due = draft.rules != rules && draft.event_level >= RULES_SINCE;
        is_due.then(|| Call::own(self.config.id, "server", Command::SetRules { rules }))
    }

    /// The request that gives the cluster its identity, as soon as the level allows it.
    fn identity_to_give(&self) -> Option<Call> {
        let (draft, identity) = (self.leader.as_ref()?.draft()?, &self.config.drawn_identity);
        let is_due =
            draft.identity.as_str().is_empty() && IDENTITY_SINCE <= draft.event_level && !identity.as_str().is_empty();
        is_due.then(|| Call::own(self.config.id, "server", Command::IdentifyCluster { identity: identity.clone() }))
    }

    /// The next request that migrates a set, as soon as the level allows it. These precede all waiting calls, so no claim is made
    /// without its owners in between. Each leader looks at all sets, because the former one may have ended halfway.
    fn next_migration(&mut self) -> Option<Call> {
        let leader = self.leader.as_mut()?;
        leader.draft().filter(|draft| TEMPLATE_META_SINCE <= draft.event_level)?;
        let (from, to) = leader.unmigrated.take()?;
        let draft = leader.draft()?;
        let mut sets = draft.sets.range((from, to.clone()));
        let (key, command) =
            sets.find_map(|(key, set)| Some((key.clone(), (self.config.migration)(draft, key, set)?)))?;
        leader.unmigrated = Some((Bound::Excluded(key), to));
        Some(Call::own(self.config.id, "server", command))
    }

    /// The request to raise the level, as soon as every server knows a higher one. It precedes all waiting calls: the nodes of a
    /// new cluster would register at the lower level first, and then once more. A server that is down has not said what it
    /// knows, so it keeps the level as it is: it may come back with an old program.
    fn level_to_raise(&self) -> Option<Call> {
        let draft = self.leader.as_ref()?.draft().filter(|draft| draft.event_level < self.config.event_level)?;
        // Learners count, too: they apply the same events. So does a server until its removal is committed.
        let servers = draft.servers.keys().chain(self.state.servers.keys());
        let others = servers.map(|server| server.0).filter(|server| *server != self.config.id);
        let silent = if is_on(Mutant::SilentServerIgnored) { self.config.event_level } else { EventLevel::default() };
        let said = |server| self.peer_levels.get(&server).copied().filter(|_| self.has_sent_lately(server));
        let level = others.map(|server| said(server).unwrap_or(silent)).fold(self.config.event_level, EventLevel::min);
        let is_due = !draft.servers.is_empty() && draft.event_level < level;
        is_due.then(|| Call::own(self.config.id, "server", Command::RaiseEventLevel { level }))
    }
}
