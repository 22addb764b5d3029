//! Decides when a member starts an election while there is no leader. A group that has just started, or whose leader
//! has ended, need not wait for a full election timeout.
//!
//! This module holds the turns of the members, and a pre-vote request that arrived too early. It neither counts votes
//! nor casts them: raft does.
//!
//! The members start elections in turn, because if all started at once, each would vote for itself. Turns are measured
//! in ticks, but no tick is needed to replace a leader that has ended, however many members there are:
//! * The first member in the order starts an election as soon as its connection from the leader breaks, or as soon as the leader
//!   has been silent for longer than the election timeout.
//! * A member that notices this later keeps the request until then.
//! * A member that refuses the request because it holds more of the log starts an election itself.
//! * Of several that ask for pre-votes, the one with the highest [`Rank`] goes on. The others withdraw when they get its request.
//! * If the votes are split nevertheless, the candidate with the highest rank starts again.
//!
//! An election starts with raft's pre-vote, which cannot depose a leader: members that still receive its messages
//! refuse.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use raft::eraftpb::{Message, MessageType};
use raft::{INVALID_ID, RawNode, StateRole};

use crate::store::Store;

/// The election order, as one member sees it.
#[derive(Clone, Debug)]
pub(crate) struct Succession {
    /// Ticks without a leader until this member starts an election.
    wait_ticks: u64,
    /// The last leader whose connection broke. Its turn is skipped.
    lost_leader: u64,
    /// A pre-vote request that arrived while there was a leader, and the number of ticks for which it is kept.
    early_request: Option<(Message, u64)>,
    precedence: Precedence,
    /// Whether this member leaves the election to another one, until its next turn.
    is_deferring: bool,
    /// Whether it has withdrawn since it last had a leader. It does so only once, because the other one may reach no majority.
    has_withdrawn: bool,
    /// The members that have answered the present request for votes.
    answered: BTreeSet<u64>,
}

/// The end of a member's log, and among equal logs its place in the order.
type Rank = (u64, u64, Reverse<u64>);

/// How a member treats pre-vote requests of members that started an election at the same time, and come after it in the
/// order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Precedence {
    /// There was no such request yet.
    Unused,
    /// It does not answer them, so that exactly one of the members is elected.
    Asserted,
    /// It has had its turn, and answers them. If it cannot reach a majority itself, it must not prevent the election of
    /// another member.
    Spent,
}

impl Succession {
    /// The election order for a member that has just started.
    pub(crate) fn new(node: &RawNode<Store>) -> Self {
        Self {
            wait_ticks: 1 + position(node, &[]),
            lost_leader: INVALID_ID,
            early_request: None,
            precedence: Precedence::Unused,
            is_deferring: false,
            has_withdrawn: false,
            answered: BTreeSet::new(),
        }
    }

    /// Handles a tick.
    pub(crate) fn tick(&mut self, node: &mut RawNode<Store>) {
        self.early_request =
            self.early_request.take().and_then(|(request, ticks)| Some((request, ticks.checked_sub(1)?)));
        if has_leader(node) {
            self.wait_ticks = period_ticks(node);
            (self.precedence, self.is_deferring, self.has_withdrawn) = (Precedence::Unused, false, false);
            if node.raft.election_timeout() < node.raft.election_elapsed {
                self.on_disconnect(node, node.raft.leader_id);
            }
            return;
        }
        if self.precedence == Precedence::Asserted {
            self.precedence = Precedence::Spent;
        }
        self.wait_ticks = self.wait_ticks.saturating_sub(1);
        self.campaign_if_due(node);
    }

    /// Handles a broken connection from a member. If that member was the leader, an election may start at once.
    pub(crate) fn on_disconnect(&mut self, node: &mut RawNode<Store>, member: u64) {
        if node.raft.leader_id != member || node.raft.state == StateRole::Leader {
            return;
        }
        node.raft.become_follower(node.raft.term, INVALID_ID);
        (self.lost_leader, self.is_deferring, self.has_withdrawn) = (member, false, false);
        self.wait_ticks = position(node, &[member]);
        match self.early_request.take() {
            // The request may be an old one, and raft would count its refusal against the sender's next request.
            Some((request, _)) if is_behind(node, &request) => self.wait_ticks = 0,
            // raft returns no errors for a pre-vote request.
            Some((request, _)) => drop(self.on_pre_vote(node, request)),
            None => {}
        }
        self.campaign_if_due(node);
    }

    /// Gives raft a message of another member.
    pub(crate) fn step(&mut self, node: &mut RawNode<Store>, message: Message) -> raft::Result<()> {
        match message.get_msg_type() {
            MessageType::MsgRequestPreVote => self.on_pre_vote(node, message),
            MessageType::MsgRequestVote => self.on_vote_request(node, message),
            MessageType::MsgRequestVoteResponse => self.on_vote(node, message),
            _ => node.step(message),
        }
    }

    fn on_pre_vote(&mut self, node: &mut RawNode<Store>, request: Message) -> raft::Result<()> {
        let is_following = has_leader(node) && node.raft.state == StateRole::Follower;
        if is_following && node.raft.election_timeout() <= node.raft.election_elapsed {
            // The ticks of the members differ, so the other one has noticed the silence first.
            self.early_request = Some((request, 0));
            self.on_disconnect(node, node.raft.leader_id);
            return Ok(());
        }
        if has_leader(node) {
            self.early_request = Some((request.clone(), period_ticks(node)));
            return node.step(request);
        }
        let is_asking = node.raft.state == StateRole::PreCandidate;
        if self.precedence != Precedence::Spent && has_precedence(node, &request) {
            self.precedence = Precedence::Asserted;
            return Ok(());
        }
        node.step(request)?;
        let is_grant =
            |answer: &Message| answer.get_msg_type() == MessageType::MsgRequestPreVoteResponse && !answer.reject;
        if node.raft.msgs.last().is_some_and(is_grant) {
            self.defer(node);
            if is_asking && !std::mem::replace(&mut self.has_withdrawn, true) {
                node.raft.become_follower(node.raft.term, INVALID_ID);
            }
        } else if !self.is_deferring && !is_asking {
            self.wait_ticks = 0;
            self.campaign_if_due(node);
        }
        Ok(())
    }

    fn on_vote_request(&mut self, node: &mut RawNode<Store>, request: Message) -> raft::Result<()> {
        let (from, is_higher) = (request.from, own_rank(node) < rank_of(&request));
        node.step(request)?;
        if is_higher || node.raft.vote == from {
            self.defer(node);
        }
        Ok(())
    }

    fn on_vote(&mut self, node: &mut RawNode<Store>, vote: Message) -> raft::Result<()> {
        if vote.term == node.raft.term {
            self.answered.insert(vote.from);
        }
        node.step(vote)?;
        // A candidate that a majority has refused is a follower by now. So no other one has won either.
        let is_open = |voter: &u64| ![node.raft.id, self.lost_leader].contains(voter) && !self.answered.contains(voter);
        let is_split = node.raft.state == StateRole::Candidate && !node.store().members().voters.iter().any(is_open);
        if is_split && !self.is_deferring {
            self.campaign(node);
        }
        Ok(())
    }

    fn defer(&mut self, node: &RawNode<Store>) {
        (self.wait_ticks, self.is_deferring) = (period_ticks(node), true);
    }

    fn campaign_if_due(&mut self, node: &mut RawNode<Store>) {
        if self.wait_ticks != 0 {
            return;
        }
        self.wait_ticks = period_ticks(node);
        // An election that has started is not interrupted: raft repeats it if it fails.
        if node.raft.state != StateRole::Candidate {
            self.campaign(node);
        }
    }

    fn campaign(&mut self, node: &mut RawNode<Store>) {
        self.is_deferring = false;
        self.answered.clear();
        if node.raft.promotable() {
            // This returns no errors here.
            let _ = node.campaign();
        }
    }
}

fn own_rank(node: &RawNode<Store>) -> Rank {
    (node.raft.raft_log.last_term(), node.raft.raft_log.last_index(), Reverse(node.raft.id))
}

fn rank_of(request: &Message) -> Rank {
    (request.log_term, request.index, Reverse(request.from))
}

/// Whether raft would refuse a pre-vote request for its term or its log.
fn is_behind(node: &RawNode<Store>, request: &Message) -> bool {
    request.term <= node.raft.term || !node.raft.raft_log.is_up_to_date(request.index, request.log_term)
}

fn has_leader(node: &RawNode<Store>) -> bool {
    node.raft.leader_id != INVALID_ID
}

/// Whether this member started an election at the same time as the other, has an equal log, and comes first in the
/// order. One of the two has to yield.
fn has_precedence(node: &RawNode<Store>, request: &Message) -> bool {
    let raft = &node.raft;
    let own_end = (raft.raft_log.last_term(), raft.raft_log.last_index());
    raft.state == StateRole::PreCandidate && raft.id < request.from && own_end == (request.log_term, request.index)
}

/// The number of voters before this one in the order, without the ones in `passed_over`.
fn position(node: &RawNode<Store>, passed_over: &[u64]) -> u64 {
    let voters = node.store().members().voters.iter();
    voters.filter(|&&voter| voter < node.raft.id && !passed_over.contains(&voter)).count() as u64
}

/// Ticks between two elections that one member starts. It differs between members, so that two that start at the same
/// time do not do so for ever.
fn period_ticks(node: &RawNode<Store>) -> u64 {
    node.store().members().voters.len() as u64 + position(node, &[])
}
