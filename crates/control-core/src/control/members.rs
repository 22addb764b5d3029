//! The members of the control plane: decides one change at a time, promotes learners, and transfers the leadership.
//! Keeps no list of its own: raft and the state each have one, and a single entry changes both.

use super::{Control, PEER_SILENCE_MS};
use crate::io::{CallError, Config, Output, Reply};
use crate::leader::{Call, Submitted, Waiter};
use consensus::{ChangeRefused, Input as ReplicaInput, MemberChange, Members};
use domain::id::ServerId;
use domain::{Command, Rejection, State};
use std::collections::BTreeMap;

/// A transfer has failed if the other server does not lead after this many election timeouts.
const TRANSFER_TIMEOUTS: u64 = 3;
/// How many transfers may wait; more are refused.
const TRANSFERS_MAX: usize = 64;

/// The calls that wait until another server leads.
#[derive(Debug, Default)]
pub(super) struct Transfers {
    waiting: Vec<Transfer>,
}

#[derive(Debug)]
struct Transfer {
    ticket: u64,
    ticks_left: u64,
}

/// The members according to a state. If the state is older than the event that lists them, they are the founders.
pub(super) fn of_state(state: &State, config: &Config) -> Members {
    if state.servers.is_empty() {
        return Members::of_voters(config.founders.clone());
    }
    let ids = |is_voter| {
        let ids = state.servers.iter().filter(move |(_, server)| server.is_voter == is_voter);
        ids.map(|(id, _)| id.0).collect()
    };
    Members { voters: ids(true), learners: ids(false) }
}

/// The address of each server.
pub(super) fn addresses(state: &State) -> BTreeMap<u64, String> {
    state.servers.iter().map(|(id, server)| (id.0, server.address.to_string())).collect()
}

impl Control {
    /// The servers in the applied state, with their addresses; empty while the state lists none.
    #[must_use]
    pub fn servers(&self) -> BTreeMap<u64, String> {
        addresses(&self.state)
    }

    /// Whether this server was a member and is not any more. A new server may read a log in which it is not a member
    /// yet; its number is then higher than any number in that log.
    pub(super) fn is_removed(&self) -> bool {
        let own = ServerId(self.config.id);
        let State { servers, last_server, .. } = &self.state;
        !servers.is_empty() && !servers.contains_key(&own) && own <= *last_server
    }

    /// On the leader only answers count: a server that nobody reaches still sends its requests for votes.
    pub(super) fn is_peer_reachable(&self, peer: u64) -> bool {
        match self.leader {
            Some(_) => self.peer_answer_at_ms.get(&peer).is_some_and(|at_ms| self.is_recent(*at_ms)),
            None => self.has_sent_lately(peer),
        }
    }

    pub(super) fn has_sent_lately(&self, peer: u64) -> bool {
        self.peer_message_at_ms.get(&peer).is_some_and(|at_ms| self.is_recent(*at_ms))
    }

    pub(super) fn note_answers(&mut self) {
        for peer in self.replica.take_answered() {
            self.peer_answer_at_ms.insert(peer, self.at.now_ms);
        }
    }

    const fn is_recent(&self, at_ms: u64) -> bool {
        self.at.now_ms < at_ms + PEER_SILENCE_MS
    }

    fn best_successor(&self) -> Option<u64> {
        self.replica.best_successor(|voter| self.is_peer_reachable(voter))
    }

    pub(super) fn lagging(&self) -> Vec<u64> {
        let Members { voters, learners } = self.replica.members();
        let others = voters.iter().chain(learners).copied().filter(|member| *member != self.config.id);
        let mut lagging: Vec<u64> = others.filter(|_| self.leader.is_some()).collect();
        lagging.retain(|member| !self.replica.has_caught_up(*member));
        lagging.sort_unstable();
        lagging
    }

    /// Decides a command that changes the members, and proposes it as one entry with the change for raft and the batch.
    pub(super) fn decide_change(&mut self, call: Call) {
        let Some(leader) = &mut self.leader else { return self.give_up(call.waiter) };
        let draft = leader.draft().expect("invariant: asked only when it may decide");
        let is_repeat = call.request.id.as_ref().is_some_and(|id| draft.requests.contains(id));
        let change = change_of(&call.request.command, draft);
        let checked = self.replica.check_change(change);
        if matches!(checked, Ok(()) | Err(ChangeRefused::IsLeader))
            && let Err(rejection) = self.check_quorum_without(change)
        {
            // The first answers to a new leader may still be on their way, so the caller has to try again.
            if self.is_recent(self.elected_at_ms) {
                return self.give_up(call.waiter);
            }
            return self.answer_confirmed(call.waiter, Err(rejection));
        }
        match checked {
            Err(ChangeRefused::Pending) if !is_repeat => {
                return self.answer_confirmed(call.waiter, Err(Rejection::ServersChanging));
            }
            // Like any other call during a transfer, it has to be sent again to the new leader.
            Err(ChangeRefused::Transferring) if !is_repeat => return self.give_up(call.waiter),
            Err(ChangeRefused::IsLeader) if !is_repeat => return self.transfer_first(call.waiter),
            // For the other refusals of raft, the decision below finds the same reason in the state, with a clearer
            // message.
            Err(_) | Ok(()) => {}
        }
        let leader = self.leader.as_mut().expect("invariant: just seen");
        match leader.submit(call, self.at) {
            Submitted::Batch => {
                let payload = leader.take_entry().expect("invariant: a batch was just decided");
                self.raft_inputs.push(ReplicaInput::ChangeMembers { change, payload });
            }
            Submitted::Attached => {}
            Submitted::Settled(waiter, answer) => self.answer_confirmed(waiter, answer),
        }
    }

    /// Starts a transfer, because this leader is to be removed. The caller has to send the call to the new leader, as
    /// after any call to a server that does not lead.
    fn transfer_first(&mut self, waiter: Waiter) {
        let successor = self.best_successor();
        self.raft_inputs.extend(successor.map(ReplicaInput::TransferLeader));
        match waiter {
            Waiter::Call(ticket) => self.out.push(Output::NotLeader { ticket, leader: successor }),
            other => self.give_up(other),
        }
    }

    /// Invariant `a-removal-keeps-a-quorum`: the remaining voters must be able to commit the next entry.
    fn check_quorum_without(&self, change: MemberChange) -> Result<(), Rejection> {
        let MemberChange::Remove(removed) = change else { return Ok(()) };
        let voters = &self.replica.members().voters;
        if !voters.contains(&removed) {
            return Ok(());
        }
        let rest = || voters.iter().copied().filter(|voter| *voter != removed);
        let alive = rest().filter(|voter| *voter == self.config.id || self.is_peer_reachable(*voter)).count();
        let (remaining, needed) = (rest().count(), rest().count() / 2 + 1);
        if alive < needed {
            return Err(Rejection::WouldLoseQuorum { server: ServerId(removed), remaining, alive, needed });
        }
        Ok(())
    }

    /// Promotes a learner that has caught up. Checked at every tick, so a change of the leader cannot prevent it.
    pub(super) fn promote_learners(&mut self) {
        if self.leader.as_ref().is_none_or(|leader| leader.draft().is_none()) {
            return;
        }
        let is_due = |learner: &u64| {
            self.replica.has_caught_up(*learner) && self.replica.check_change(MemberChange::Promote(*learner)).is_ok()
        };
        if let Some(learner) = self.replica.members().learners.iter().copied().find(is_due) {
            self.calls.push_back(Call::own(
                self.config.id,
                "server",
                Command::PromoteServer { server: ServerId(learner) },
            ));
        }
    }

    pub(super) fn on_transfer(&mut self, ticket: u64, to: Option<u64>) {
        let unchanged = Ok(Reply { revision: self.state.revision, changed: false });
        if self.leader.is_none() {
            self.out.push(Output::NotLeader { ticket, leader: self.leader_id });
            return;
        }
        let successor = to.or_else(|| self.best_successor());
        let result = match successor {
            Some(successor) if successor == self.config.id => unchanged,
            // The only voter stays the leader.
            None => unchanged,
            Some(successor) if !self.replica.members().voters.contains(&successor) => {
                let name = ServerId(successor).name();
                Err(CallError::Rejected(Rejection::NotFound { kind: "voting server", name }))
            }
            Some(_) if self.transfers.waiting.len() == TRANSFERS_MAX => Err(CallError::Overloaded),
            Some(successor) => {
                self.raft_inputs.push(ReplicaInput::TransferLeader(successor));
                let ticks_left = TRANSFER_TIMEOUTS * self.config.election_ticks as u64;
                self.transfers.waiting.push(Transfer { ticket, ticks_left });
                return;
            }
        };
        self.out.push(Output::Replied { ticket, result });
    }

    /// Answers the waiting calls, because another server leads.
    pub(super) fn finish_transfers(&mut self) {
        for Transfer { ticket, .. } in std::mem::take(&mut self.transfers.waiting) {
            let result = Ok(Reply { revision: self.state.revision, changed: true });
            self.out.push(Output::Replied { ticket, result });
        }
    }

    pub(super) fn expire_transfers(&mut self) {
        for transfer in std::mem::take(&mut self.transfers.waiting) {
            match transfer.ticks_left.checked_sub(1) {
                Some(ticks_left) => self.transfers.waiting.push(Transfer { ticks_left, ..transfer }),
                None => {
                    let result = Err(CallError::NotTakenOver);
                    self.out.push(Output::Replied { ticket: transfer.ticket, result });
                }
            }
        }
    }
}

/// The change that raft has to make for this command.
fn change_of(command: &Command, draft: &State) -> MemberChange {
    match command {
        Command::AddServer { server, .. } => {
            MemberChange::AddLearner(server.unwrap_or_else(|| draft.last_server.next()).0)
        }
        Command::PromoteServer { server } => MemberChange::Promote(server.0),
        Command::RemoveServer { server } => MemberChange::Remove(server.0),
        other => unreachable!("{other:?} changes no members"),
    }
}
