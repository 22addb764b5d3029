//! The replica: converts inputs to calls of raft, and the results of raft to ordered outputs. It never waits, and never
//! fails while it runs: a request that cannot be executed is reported as dropped.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bytes::{BufMut as _, Bytes};
use mutants::{Mutant, is_on};
use raft::eraftpb::{Entry, EntryType, Message, MessageType};
use raft::{INVALID_ID, Progress, ProgressState, RawNode, ReadOnlyOption, Ready, SnapshotStatus, StateRole};

use crate::buffer::Buffers;
use crate::error::ConsensusError;
use crate::incoming;
use crate::interface::{Config, Input, Output};
use crate::leaving::{CommitNotice, Leaving};
use crate::members::{ChangeRefused, MemberChange, Members};
use crate::reads::Reads;
use crate::record;
use crate::recovery::{Folded, Recovered};
use crate::store::{SnapshotMeta, Store};
use crate::succession::Succession;

/// The maximum size of the entries in one append message. With raft's default of 0, each message has one entry.
const MESSAGE_BYTES_MAX: u64 = 1024 * 1024;
/// How many append messages may be on the way to one follower.
const INFLIGHT_MESSAGES_MAX: usize = 256;
/// Proposals are dropped while more bytes than this are proposed and not committed.
const UNCOMMITTED_BYTES_MAX: u64 = 64 * 1024 * 1024;
/// A learner that lacks fewer committed entries than this has caught up.
const CAUGHT_UP_ENTRIES: u64 = 64;

/// One member of a Raft group.
pub struct Replica {
    node: RawNode<Store>,
    seed: u64,
    keep_entries: u64,
    reads: Reads,
    reported_role: Role,
    must_record_reset: bool,
    succession: Succession,
    /// The commit index that is durable: a restart finds at least this one.
    durable_commit: u64,
    /// The last term for which [`Output::Diverged`] was returned.
    diverged_term: u64,
    leaving: Leaving,
    /// The members that have answered a message of this leader since [`Replica::take_answered`].
    answered: BTreeSet<u64>,
    buffers: Buffers,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Role {
    term: u64,
    leader_id: u64,
    is_leader: bool,
}

impl fmt::Debug for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica")
            .field("id", &self.node.raft.id)
            .field("role", &self.role())
            .field("applied", &self.applied())
            .field("last_index", &self.last_index())
            .finish_non_exhaustive()
    }
}

impl Replica {
    /// Starts a replica from the recovered data. The caller rebuilds the state from the snapshot; the first step
    /// returns the committed entries after the snapshot as `Committed`.
    pub fn new(config: Config, recovered: Recovered) -> Result<Self, ConsensusError> {
        let Config { id, voters, election_ticks, heartbeat_ticks, seed, keep_entries, first_term } = config;
        let Folded { mut store, must_record_reset } = recovered.fold(voters)?;
        store.raise_term(first_term);
        let raft_config = raft::Config {
            id,
            election_tick: election_ticks,
            heartbeat_tick: heartbeat_ticks,
            applied: store.snapshot_meta().index,
            max_size_per_msg: MESSAGE_BYTES_MAX,
            max_inflight_msgs: INFLIGHT_MESSAGES_MAX,
            max_uncommitted_size: UNCOMMITTED_BYTES_MAX,
            // Without these two, a member that was cut off returns with a higher term and deposes the leader.
            pre_vote: !is_on(Mutant::NoLeaderCheck),
            check_quorum: !is_on(Mutant::NoLeaderCheck),
            // raft 0.7 appends entries to a waiting message for the same peer even if they do not follow its index. The
            // peer then acknowledges entries that it does not have. Payloads are grouped by `Propose` instead.
            batch_append: false,
            read_only_option: ReadOnlyOption::Safe,
            ..raft::Config::default()
        };
        raft_config.validate().map_err(ConsensusError::Start)?;
        let logger = slog::Logger::root(slog::Discard, slog::o!());
        let node = RawNode::new(&raft_config, store, &logger).map_err(ConsensusError::Start)?;
        let reads = Reads::new(id, seed, election_ticks as u64);
        let durable_commit = node.store().hard_state().commit;
        let reported_role = Role { term: node.raft.term, leader_id: INVALID_ID, is_leader: false };
        let succession = Succession::new(&node);
        let mut replica = Self {
            node,
            seed,
            keep_entries,
            reads,
            reported_role,
            must_record_reset,
            succession,
            durable_commit,
            diverged_term: 0,
            leaving: Leaving::default(),
            answered: BTreeSet::new(),
            buffers: Buffers::default(),
        };
        replica.pin_election_timeout();
        Ok(replica)
    }

    /// Processes one input.
    #[must_use]
    pub fn step(&mut self, input: Input) -> Vec<Output> {
        self.step_all([input])
    }

    /// Processes several inputs as one group, with one record and one sync.
    #[must_use]
    pub fn step_all(&mut self, inputs: impl IntoIterator<Item = Input>) -> Vec<Output> {
        let mut out = Vec::new();
        if std::mem::take(&mut self.must_record_reset) {
            let snapshot = self.node.store().snapshot_meta().clone();
            self.write(Some(&snapshot), &[], true, &mut out);
        }
        for input in inputs {
            self.on_input(input, &mut out);
            self.pin_election_timeout();
        }
        self.start_queued_reads(&mut out);
        self.drain(&mut out);
        self.report_role(&mut out);
        out
    }

    /// The index of the last entry that was returned as `Committed` or is in the snapshot.
    #[must_use]
    pub fn applied(&self) -> u64 {
        self.node.raft.raft_log.applied()
    }

    /// The index of the last entry in the log. The payloads of the next `Propose` that a leader accepts get the
    /// following indexes, in order.
    #[must_use]
    pub fn last_index(&self) -> u64 {
        self.node.raft.raft_log.last_index()
    }

    /// The leader of the current term, if known.
    #[must_use]
    pub fn leader_id(&self) -> Option<u64> {
        Some(self.node.raft.leader_id).filter(|&id| id != INVALID_ID)
    }

    /// The current term.
    #[must_use]
    pub fn term(&self) -> u64 {
        self.node.raft.term
    }

    /// Whether this replica leads in the current term, as far as it knows.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.node.raft.state == StateRole::Leader
    }

    /// The last entry that each member is known to hold; empty unless this replica leads.
    #[must_use]
    pub fn matched(&self) -> BTreeMap<u64, u64> {
        if !self.is_leader() {
            return BTreeMap::new();
        }
        self.node.raft.prs().iter().map(|(member, progress)| (*member, progress.matched)).collect()
    }

    /// The members of the group as of `applied`.
    #[must_use]
    pub fn members(&self) -> &Members {
        self.node.store().members()
    }

    /// Whether the newest durable snapshot lists the current members. If not, a new server may have to wait for the
    /// next snapshot.
    #[must_use]
    pub fn has_snapshot_of_members(&self) -> bool {
        self.node.store().has_snapshot_of_members()
    }

    /// Checks whether a change of the members can be proposed now.
    ///
    /// # Errors
    /// The reason why it cannot.
    pub fn check_change(&self, change: MemberChange) -> Result<(), ChangeRefused> {
        let raft = &self.node.raft;
        if !self.is_leader() {
            return Err(ChangeRefused::NotLeader);
        }
        // Until a leader has committed an entry in its own term, its log may contain an uncommitted change of the
        // members. Two sets of members that are two steps apart need not have a majority in common.
        if raft.has_pending_conf() || !raft.commit_to_current_term() {
            return Err(ChangeRefused::Pending);
        }
        if raft.lead_transferee.is_some() {
            return Err(ChangeRefused::Transferring);
        }
        let members = self.members();
        match change {
            MemberChange::AddLearner(member) if members.contains(member) => Err(ChangeRefused::IsMember),
            MemberChange::Promote(member) if !members.learners.contains(&member) => Err(ChangeRefused::IsNoLearner),
            MemberChange::Remove(member) if !members.contains(member) => Err(ChangeRefused::IsNoMember),
            MemberChange::Remove(member) if members.voters == [member] => Err(ChangeRefused::LastVoter),
            MemberChange::Remove(member) if member == raft.id => Err(ChangeRefused::IsLeader),
            MemberChange::AddLearner(_) | MemberChange::Promote(_) | MemberChange::Remove(_) => Ok(()),
        }
    }

    /// Whether a learner holds nearly all committed entries, so that the group would not have to wait for it as a
    /// voter. Always `false` if this replica does not lead.
    #[must_use]
    pub fn has_caught_up(&self, learner: u64) -> bool {
        let log = &self.node.raft.raft_log;
        let progress = self.node.raft.prs().get(learner).filter(|_| self.is_leader());
        let holds_enough = |progress: &Progress| match progress.state {
            ProgressState::Replicate => log.committed < progress.matched + CAUGHT_UP_ENTRIES,
            // After a snapshot, raft stays in this state until another entry follows. If there is none, the learner has
            // everything.
            ProgressState::Probe => log.last_index() == progress.matched,
            ProgressState::Snapshot => false,
        };
        progress.is_some_and(|progress| progress.recent_active && holds_enough(progress))
    }

    /// The other voter that holds most of the log, and among equals the one with the lowest number. Reachable voters come
    /// first. `None` if this replica does not lead.
    #[must_use]
    pub fn best_successor(&self, is_reachable: impl Fn(u64) -> bool) -> Option<u64> {
        let own_id = self.node.raft.id;
        let matched = self.matched();
        let others = self.members().voters.iter().filter(|voter| **voter != own_id);
        let ranked = others.filter_map(|voter| Some((is_reachable(*voter), matched.get(voter)?, Reverse(*voter))));
        ranked.max().map(|(.., Reverse(voter))| voter)
    }

    /// The members that have answered a message of this leader since the last call, and whose connections have not broken
    /// afterwards. Only an answer shows that messages travel both ways.
    pub fn take_answered(&mut self) -> BTreeSet<u64> {
        std::mem::take(&mut self.answered)
    }

    /// Whether a removed member may leave: another leader must have committed everything that is applied here, so that
    /// the removal cannot be lost.
    #[must_use]
    pub fn may_leave(&self) -> bool {
        self.leaving.may_leave(self.applied())
    }

    /// The newest snapshot known to be durable; index 0 if there is none.
    #[must_use]
    pub fn snapshot_index(&self) -> u64 {
        self.node.store().snapshot_meta().index
    }

    /// Frees the memory of all but the latest applied entries. A follower that needs them waits for a snapshot, so the caller
    /// must soon save one as of `applied` or later.
    pub fn empty_applied(&mut self) {
        let applied = self.applied();
        self.node.mut_store().empty_applied(applied);
    }

    /// The metadata for a snapshot of the state as of `applied`. Store it with the snapshot, and return it in
    /// `Recovered`.
    #[must_use]
    pub fn applied_meta(&self) -> SnapshotMeta {
        let index = self.applied();
        let term = self.node.store().term_at(index).expect("invariant: the applied entry is in the log or is its base");
        SnapshotMeta { index, term, members: self.members().clone() }
    }

    /// The snapshot that this message announces, if it is newer than the log of this replica. Check this before saving
    /// its bytes, because an older snapshot could replace a newer one. `from` is the replica that sent it, if that is known.
    #[must_use]
    pub fn wanted_snapshot(&self, from: Option<u64>, message: &Bytes) -> Option<SnapshotMeta> {
        let message = incoming::accept(self.node.raft.id, from, message, true)?;
        let meta = SnapshotMeta::from_raft(message.get_snapshot().get_metadata());
        let log = &self.node.raft.raft_log;
        let is_current = self.term() <= message.term;
        (is_current && log.committed < meta.index && !log.match_term(meta.index, meta.term)).then_some(meta)
    }

    fn on_input(&mut self, input: Input, out: &mut Vec<Output>) {
        if let Input::Unreachable(peer) | Input::Disconnected(peer) = &input {
            self.answered.remove(peer);
        }
        match input {
            Input::Tick => {
                let expired = self.reads.expire_on_tick();
                out.extend(expired.into_iter().map(|ctx| Output::ReadDropped { ctx }));
                self.buffers.release_one();
                self.node.tick();
                self.succession.tick(&mut self.node);
            }
            Input::Message { from, message } => self.on_message(Some(from), &message, false, out),
            Input::SnapshotReceived { from, message } => self.on_message(from, &message, true, out),
            Input::Propose(payloads) => self.propose(payloads, out),
            Input::ChangeMembers { change, payload } => self.propose_change(change, payload, out),
            Input::ReadIndex(ctx) => self.reads.queue(ctx),
            Input::Unreachable(peer) => self.node.report_unreachable(peer),
            Input::Disconnected(peer) => {
                self.node.report_unreachable(peer);
                // Before this member requests votes, all earlier inputs must be applied and recorded.
                self.drain(out);
                self.succession.on_disconnect(&mut self.node, peer);
            }
            Input::SnapshotSaved { index } => self.compact(index, out),
            Input::SnapshotStatus { peer, ok } => {
                let status = if ok { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
                self.node.report_snapshot(peer, status);
            }
            Input::TransferLeader(member) => self.node.transfer_leader(member),
            Input::Leave => self.ask_for_leader(),
        }
    }

    fn on_message(&mut self, from: Option<u64>, bytes: &Bytes, has_snapshot: bool, out: &mut Vec<Output>) {
        // The decoded entries refer to this copy, and stay in memory. `bytes` may be part of a much larger buffer.
        let own = Bytes::copy_from_slice(bytes);
        if let Some(message) = incoming::accept(self.node.raft.id, from, &own, has_snapshot) {
            let last = self.node.raft.raft_log.last_index();
            let is_current = self.term() <= message.term;
            // The commit index in a heartbeat is never higher than the index that its receiver has acknowledged.
            let is_heartbeat = is_current && message.get_msg_type() == MessageType::MsgHeartbeat;
            if is_heartbeat && last < message.commit && !is_on(Mutant::LossUnnoticed) {
                out.push(Output::Forgotten { acknowledged: message.commit, last });
                return;
            }
            if let Some(index) = self.first_conflict(&message).filter(|_| is_current) {
                let committed = message.commit.max(message.get_snapshot().get_metadata().index);
                let is_certain = index <= committed;
                // An uncommitted entry may come from a leader that was deposed and does not know it yet.
                if is_certain || self.diverged_term != message.term {
                    self.diverged_term = message.term;
                    out.push(Output::Diverged { index, is_certain });
                }
                return;
            }
            let is_answer =
                matches!(message.get_msg_type(), MessageType::MsgAppendResponse | MessageType::MsgHeartbeatResponse);
            if is_answer && is_current && self.members().contains(message.from) {
                self.answered.insert(message.from);
            }
            let notice = CommitNotice::of(&message);
            let is_taken = self.succession.step(&mut self.node, message).is_ok();
            self.leaving.note_commit(notice.filter(|notice| is_taken && notice.is_from_leader(&self.node.raft)));
        }
    }

    /// The index of the first entry that is committed here and differs in a message from a leader. raft does not check
    /// this: it would answer such a leader as if both logs were equal.
    fn first_conflict(&self, message: &Message) -> Option<u64> {
        let first = match message.get_msg_type() {
            MessageType::MsgAppend => (message.index, message.log_term),
            MessageType::MsgSnapshot => {
                let metadata = message.get_snapshot().get_metadata();
                (metadata.index, metadata.term)
            }
            _ => return None,
        };
        let entries = message.entries.iter().map(|entry| (entry.index, entry.term));
        std::iter::once(first)
            .chain(entries)
            .take_while(|(index, _)| *index <= self.node.raft.raft_log.committed)
            .find(|(index, term)| !self.may_have(*index, *term))
            .map(|(index, _)| index)
    }

    /// Whether the log may have an entry of this term at a committed index. If the entry is compacted, only its term is
    /// limited: the terms of a log never go down.
    fn may_have(&self, index: u64, term: u64) -> bool {
        let log = &self.node.raft.raft_log;
        match self.term_of(index) {
            Some(own) => own == term,
            None => log.term(log.first_index() - 1).ok().is_none_or(|oldest_known| term <= oldest_known),
        }
    }

    /// The term of an entry, if the log still has it. Includes entries of this step that are not recorded yet.
    fn term_of(&self, index: u64) -> Option<u64> {
        self.node.raft.raft_log.term(index).ok().filter(|term| *term != 0)
    }

    /// Whether a read index from the leader is valid for the state of this replica. The leader answers only after it
    /// has committed an entry in its own term, so the entry here must have that term, too. Otherwise the two logs
    /// differ.
    fn is_in_leader_log(&self, read_index: u64) -> bool {
        let is_committed = read_index <= self.node.raft.raft_log.committed;
        !is_committed || self.term_of(read_index).is_none_or(|term| term == self.term())
    }

    /// Asks for a leader that knows of the removal of this member. The request goes to the current leader, or if there is
    /// none, to the remaining voters in turn, which then start an election. A removed member cannot become leader itself,
    /// but still votes for others.
    fn ask_for_leader(&mut self) {
        if self.members().contains(self.node.raft.id) {
            return;
        }
        let turn = self.leaving.next_turn(self.members().voters.len());
        let voter = |turn: usize| self.members().voters.get(turn).copied();
        if let Some(to) = turn.and_then(|turn| self.leader_id().or_else(|| voter(turn))) {
            self.node.raft.send_timeout_now(to);
        }
    }

    fn propose(&mut self, payloads: Vec<Bytes>, out: &mut Vec<Output>) {
        assert!(payloads.iter().all(|payload| !payload.is_empty()), "an empty payload marks the start of a term");
        if payloads.is_empty() {
            return;
        }
        // On a follower, raft would forward the proposal to the leader.
        let dropped = !self.is_leader() || {
            let to_entry = |payload: &Bytes| Entry { data: payload.clone(), ..Entry::default() };
            !self.step_proposal(payloads.iter().map(to_entry).collect())
        };
        if dropped {
            out.push(Output::ProposalDropped { payloads });
        }
    }

    fn propose_change(&mut self, change: MemberChange, payload: Bytes, out: &mut Vec<Output>) {
        assert!(!payload.is_empty(), "an empty payload marks the start of a term");
        // If raft refuses a change, it replaces the change by an empty entry, which would look like the start of a
        // term.
        let dropped = self.check_change(change).is_err() || {
            let mut entry = Entry { data: encode(&change.to_raft()), context: payload.clone(), ..Entry::default() };
            entry.set_entry_type(EntryType::EntryConfChange);
            !self.step_proposal(vec![entry])
        };
        if dropped {
            out.push(Output::ProposalDropped { payloads: vec![payload] });
        }
    }

    fn step_proposal(&mut self, entries: Vec<Entry>) -> bool {
        let mut message = Message { from: self.node.raft.id, ..Message::default() };
        message.set_msg_type(MessageType::MsgPropose);
        message.set_entries(entries.into());
        self.node.step(message).is_ok()
    }

    fn compact(&mut self, index: u64, out: &mut Vec<Output>) {
        assert!(index <= self.applied(), "snapshot at {index} is ahead of applied index {}", self.applied());
        if index <= self.snapshot_index() {
            return;
        }
        let keep_entries = self.keep_entries;
        self.node.mut_store().compact(index, keep_entries);
        // Older records may be deleted now, so a newer one must contain the term and the vote.
        self.write(None, &[], true, out);
    }

    fn start_queued_reads(&mut self, out: &mut Vec<Output>) {
        let contexts = self.reads.take_queued();
        if contexts.is_empty() {
            return;
        }
        // A leader that has not committed in its term yet does not know the commit index, and raft does not answer such
        // a request.
        let may_start = self.leader_id().is_some() && (!self.is_leader() || self.node.raft.commit_to_current_term());
        if may_start {
            let round = self.reads.start_round(contexts);
            self.node.read_index(round);
        } else {
            out.extend(contexts.into_iter().map(|ctx| Output::ReadDropped { ctx }));
        }
    }

    fn drain(&mut self, out: &mut Vec<Output>) {
        while self.node.has_ready() {
            self.drain_ready(out);
            self.pin_election_timeout();
        }
    }

    /// Handles one `Ready` of raft. raft is informed immediately that everything is persisted. This is true when the
    /// later outputs are executed, because the caller finishes each `Persist` first.
    fn drain_ready(&mut self, out: &mut Vec<Output>) {
        let mut ready = self.node.ready();
        let answered: Vec<_> = ready.take_read_states().iter().flat_map(|state| self.reads.answer(state)).collect();
        self.report_role(out);
        let committed = ready.take_committed_entries();
        self.persist_change(&committed, out);
        // A leader may replicate entries before it has written them itself, because its own copy counts only
        // afterwards.
        out.extend(ready.take_messages().iter().map(|message| send(&mut self.buffers, message)));
        // These entries are committed, and an earlier record made them durable here. They need not wait for the sync of
        // this record.
        self.commit(committed, out);
        if is_on(Mutant::PersistedMessageEarly) || has_vote(&ready) && is_on(Mutant::VoteBeforeSync) {
            out.extend(ready.take_persisted_messages().iter().map(|message| send(&mut self.buffers, message)));
        }
        self.persist(&ready, out);
        // Votes and acknowledgements are promises. They may only be sent after the record that keeps them.
        out.extend(ready.take_persisted_messages().iter().map(|message| send(&mut self.buffers, message)));
        let mut light = self.node.advance_append(ready);
        if let Some(commit) = light.commit_index() {
            self.node.mut_store().set_commit(commit);
        }
        let committed = light.take_committed_entries();
        self.persist_change(&committed, out);
        out.extend(light.take_messages().iter().map(|message| send(&mut self.buffers, message)));
        self.commit(committed, out);
        self.node.advance_apply();
        out.extend(answered.into_iter().map(|(ctx, index)| {
            if self.is_in_leader_log(index) { Output::ReadReady { ctx, index } } else { Output::ReadDropped { ctx } }
        }));
    }

    /// Makes the commit index durable before a committed change of the members is sent or applied. A removed member
    /// that learns of its removal ends and votes no more, so the remaining members must not forget that the removal is
    /// committed. In a group of two, the remaining member would wait for ever for the vote of the removed one. Other
    /// commit indexes need not be durable, because a majority that has the entries finds them again.
    fn persist_change(&mut self, committed: &[Entry], out: &mut Vec<Output>) {
        let is_change = |entry: &&Entry| entry.get_entry_type() != EntryType::EntryNormal;
        let Some(change) = committed.iter().rfind(is_change) else { return };
        if change.index <= self.durable_commit {
            return;
        }
        let store = self.node.mut_store();
        store.set_commit(change.index.max(store.hard_state().commit));
        self.write(None, &[], true, out);
    }

    fn commit(&mut self, entries: Vec<Entry>, out: &mut Vec<Output>) {
        for entry in entries {
            let Entry { index, term, .. } = entry;
            let (payload, members) = match entry.get_entry_type() {
                EntryType::EntryNormal => (entry.data, None),
                EntryType::EntryConfChange => (entry.context, Some(self.change_members(index, &entry.data))),
                EntryType::EntryConfChangeV2 => panic!("entry {index} is of a kind never proposed here"),
            };
            out.push(Output::Committed { index, term, payload, members });
        }
    }

    /// Returns a record with these entries and the current hard state. If it is synced, it is durable before any later
    /// output.
    fn write(&mut self, reset: Option<&SnapshotMeta>, entries: &[Entry], must_sync: bool, out: &mut Vec<Output>) {
        let hard_state = self.node.store().hard_state();
        if must_sync {
            self.durable_commit = hard_state.commit;
        }
        out.push(Output::Persist {
            record: record::encode_in(&mut self.buffers, hard_state, reset, entries),
            must_sync,
        });
    }

    /// Applies a change of the members. From now on, the new members count for elections, for commits and as receivers.
    fn change_members(&mut self, index: u64, change: &Bytes) -> Members {
        let change = incoming::to_change(change).unwrap_or_else(|| panic!("entry {index} is no change of members"));
        let state = self.node.apply_conf_change(&change);
        let state = state.unwrap_or_else(|error| panic!("entry {index} cannot change the members: {error}"));
        let members = Members::from_raft(&state);
        self.node.mut_store().change_members(index, members.clone());
        if self.is_leader() && !members.voters.contains(&self.node.raft.id) {
            // An earlier leader proposed the removal of the current leader. raft would let it lead without a vote.
            let term = self.term();
            self.node.raft.become_follower(term, INVALID_ID);
        }
        members
    }

    fn persist(&mut self, ready: &Ready, out: &mut Vec<Output>) {
        let reset = (!ready.snapshot().is_empty()).then(|| SnapshotMeta::from_raft(ready.snapshot().get_metadata()));
        if reset.is_none() && ready.entries().is_empty() && (ready.hs().is_none() || is_on(Mutant::VoteNotKept)) {
            return;
        }
        let store = self.node.mut_store();
        if let Some(meta) = reset.clone() {
            store.install(meta);
        }
        store.append(ready.entries());
        if let Some(hard_state) = ready.hs() {
            store.set_hard_state(hard_state.clone());
        }
        // The entries and the hard state are in one record, because a commit index without its entries would prevent
        // the next start.
        if !ready.entries().is_empty() && is_on(Mutant::HardStateBeforeEntries) {
            self.write(reset.as_ref(), &[], true, out);
        }
        let must_sync = ready.must_sync() && (ready.entries().is_empty() || !is_on(Mutant::ReplyBeforeSync));
        self.write(reset.as_ref(), ready.entries(), must_sync, out);
        out.extend(reset.map(|meta| Output::InstallSnapshot { index: meta.index, term: meta.term }));
    }

    fn role(&self) -> Role {
        Role { term: self.term(), leader_id: self.node.raft.leader_id, is_leader: self.is_leader() }
    }

    fn report_role(&mut self, out: &mut Vec<Output>) {
        let role = self.role();
        if role == self.reported_role {
            return;
        }
        self.reported_role = role;
        out.push(Output::Role { term: role.term, leader: self.leader_id(), is_leader: role.is_leader });
        out.extend(self.reads.drop_all().into_iter().map(|ctx| Output::ReadDropped { ctx }));
    }

    /// Replaces raft's random election timeout by one that depends on the seed. raft draws it from the thread's random
    /// generator at every change of the role, so two runs with the same inputs would differ. raft does not use the
    /// value before the next tick, so it can be replaced here. It depends on the term, because two members with equal
    /// timeouts would split the votes for ever.
    fn pin_election_timeout(&mut self) {
        let raft = &mut self.node.raft;
        let base_ticks = raft.election_timeout();
        let spread = match raft.leader_id {
            INVALID_ID => mix(self.seed ^ mix(raft.id) ^ mix(mix(raft.term))) % base_ticks as u64,
            // The succession notices a silent leader earlier.
            _ => base_ticks as u64 - 1,
        };
        raft.set_randomized_election_timeout(
            base_ticks + usize::try_from(spread).expect("invariant: below base_ticks"),
        );
    }
}

fn has_vote(ready: &Ready) -> bool {
    let is_vote = |message: &Message| {
        matches!(message.get_msg_type(), MessageType::MsgRequestVote | MessageType::MsgRequestVoteResponse)
    };
    ready.persisted_messages().iter().any(is_vote)
}

fn send(buffers: &mut Buffers, message: &Message) -> Output {
    use protobuf::Message as _;
    let len = message.compute_size() as usize;
    let bytes = buffers.fill(len, |out| {
        out.put_bytes(0, len);
        let written = message.write_to_with_cached_sizes(&mut protobuf::CodedOutputStream::bytes(out));
        written.expect("invariant: the size of the message was computed");
    });
    if message.get_msg_type() == MessageType::MsgSnapshot {
        let index = message.get_snapshot().get_metadata().index;
        return Output::SendSnapshot { to: message.to, message: bytes, index };
    }
    Output::Send { to: message.to, message: bytes }
}

fn encode(message: &impl protobuf::Message) -> Bytes {
    Bytes::from(message.write_to_bytes().expect("invariant: raft's messages have no required fields"))
}

/// The finalizer of splitmix64, which distributes the bits of small numbers.
const fn mix(value: u64) -> u64 {
    let mixed = value.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}
