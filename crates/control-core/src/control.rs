//! [`Control`]: takes inputs in groups, decides, proposes, applies and answers. Knows no transport and no disk.

mod agents;
mod leases;
mod levels;
mod members;
mod roll_call;

use crate::congestion::Congestion;
use crate::heartbeats::Heartbeats;
use crate::io::{CallError, Config, Input, Output, RecoverError, Recovered, SnapshotBytes};
use crate::leader::{CALLS_MAX, Call, InFlight, Leader, Response, Submitted, Waiter};
use crate::lease::{Leases, Moment};
use crate::quota::Quota;
use crate::read::{PendingRead, Reads};
use crate::session::Sessions;
use bytes::Bytes;
use consensus::{Input as ReplicaInput, Output as ReplicaOutput, Replica, SnapshotMeta};
use domain::agent::ToAgent;
use domain::change::Pending;
use domain::id::Revision;
use domain::{AppliedBatch, Batch, Command, Event, EventLevel, Rejection, Share, State, Touched};
use mutants::{Mutant, is_on};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// A peer that has not answered for this long is shown as unreachable.
const PEER_SILENCE_MS: u64 = 2_000;

/// The control logic of one server.
#[derive(Debug)]
pub struct Control {
    config: Config,
    replica: Replica,
    /// The committed entries, as far as this server has applied them.
    state: State,
    /// A copy of `state`, made when it is first needed after a change: all readers until the next change share it.
    shared_state: Option<Arc<State>>,
    applied: u64,
    applied_term: u64,
    /// Batches that did nothing, because the state had moved past their base revision. The same number on every server.
    skipped_batches: u64,
    leader_id: Option<u64>,
    leader: Option<Leader>,
    calls: VecDeque<Call>,
    reads: Reads,
    sessions: Sessions,
    heartbeats: Heartbeats,
    congestion: Congestion,
    /// The time of the last message from a leader.
    led_at_ms: Option<u64>,
    /// The nodes whose agents may need a new assignment.
    touched: Touched,
    snapshots: Snapshots,
    /// A snapshot from the leader, between its arrival and its installation.
    received_snapshot: Option<(SnapshotMeta, State)>,
    /// The last entry covered by a snapshot that became durable since the last step.
    compacted: Option<u64>,
    transfers: members::Transfers,
    peer_message_at_ms: BTreeMap<u64, u64>,
    /// When each peer last answered a message of this leader, until its connection breaks.
    peer_answer_at_ms: BTreeMap<u64, u64>,
    /// When this server last became the leader.
    elected_at_ms: u64,
    /// The event level that each peer said with its latest message, until its connection ends.
    peer_levels: BTreeMap<u64, EventLevel>,
    at: Moment,
    raft_inputs: Vec<ReplicaInput>,
    /// Whether a batch was applied since the last [`Output::Applied`].
    is_state_unpublished: bool,
    /// Whether there was an [`Output::Undecodable`]: nothing is applied after it.
    has_failed: bool,
    out: Vec<Output>,
}

/// When to write the next snapshot.
#[derive(Debug, Default)]
struct Snapshots {
    is_writing: bool,
    /// Whether the members have changed since the newest snapshot. The next one is then due at once, because a new
    /// server can only start from a snapshot that lists it as a member.
    have_members_changed: bool,
    entries: u64,
    bytes: u64,
}

/// The state of a server and its Raft group, as this server knows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// This server.
    pub id: u64,
    /// Its current term.
    pub term: u64,
    /// The leader, if known.
    pub leader: Option<u64>,
    /// Whether the log has any entry, committed or not.
    pub has_data: bool,
    /// The last log entry applied here.
    pub applied: u64,
    /// The revision of the state here.
    pub revision: Revision,
    /// The last log entry that each server is known to hold; empty on a server that does not lead.
    pub matched: BTreeMap<u64, u64>,
    /// On the leader, the other servers that have answered it lately; elsewhere, those that have sent any message.
    pub reachable: Vec<u64>,
    /// The voting members of the group.
    pub voters: Vec<u64>,
    /// The learners: members that receive the log and do not vote.
    pub learners: Vec<u64>,
    /// The members that lack more than a few committed entries; empty on a server that does not lead.
    pub lagging: Vec<u64>,
    /// How many agents are registered and connected; 0 on a server that does not lead.
    pub agents: usize,
    /// Batches that did nothing, because the state had moved past their base revision.
    pub skipped_batches: u64,
}

impl Control {
    /// Continues from the recovered data; the first step returns the entries after the snapshot.
    ///
    /// # Errors
    /// If durable data is missing or damaged.
    pub fn recover(config: Config, recovered: Recovered) -> Result<Self, RecoverError> {
        let Recovered { records, snapshot } = recovered;
        let mut state = State::default();
        let mut meta = None;
        if let Some(SnapshotBytes { index, term, bytes }) = snapshot {
            state =
                decode_state(&bytes, config.event_level).map_err(|source| RecoverError::Snapshot { index, source })?;
            meta = Some(SnapshotMeta { index, term, members: members::of_state(&state, &config) });
        }
        let (applied, applied_term) = meta.as_ref().map_or((0, 0), |meta| (meta.index, meta.term));
        let replica_config = consensus::Config {
            election_ticks: config.election_ticks,
            heartbeat_ticks: config.peer_heartbeat_ticks,
            keep_entries: config.keep_entries,
            first_term: config.first_term,
            ..consensus::Config::new(config.id, config.founders.clone(), config.seed)
        };
        let replica = Replica::new(replica_config, consensus::Recovered { records, snapshot: meta })?;
        Ok(Self {
            config,
            replica,
            state,
            shared_state: None,
            applied,
            applied_term,
            skipped_batches: 0,
            leader_id: None,
            leader: None,
            calls: VecDeque::new(),
            reads: Reads::default(),
            sessions: Sessions::default(),
            heartbeats: Heartbeats::default(),
            congestion: Congestion::default(),
            led_at_ms: None,
            touched: Touched::default(),
            snapshots: Snapshots::default(),
            received_snapshot: None,
            compacted: None,
            transfers: members::Transfers::default(),
            peer_message_at_ms: BTreeMap::new(),
            peer_answer_at_ms: BTreeMap::new(),
            elected_at_ms: 0,
            peer_levels: BTreeMap::new(),
            at: Moment::default(),
            raft_inputs: Vec::new(),
            is_state_unpublished: false,
            has_failed: false,
            out: Vec::new(),
        })
    }

    /// The committed state, as far as it is applied on this server.
    #[must_use]
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// The state of this server and its Raft group, as this server knows it.
    #[must_use]
    pub fn status(&self) -> Status {
        let consensus::Members { voters, learners } = self.replica.members().clone();
        Status {
            id: self.config.id,
            term: self.replica.term(),
            leader: self.leader_id,
            has_data: self.replica.last_index() != 0,
            applied: self.applied,
            revision: self.state.revision,
            matched: self.replica.matched(),
            reachable: self.peer_message_at_ms.keys().copied().filter(|peer| self.is_peer_reachable(*peer)).collect(),
            lagging: self.lagging(),
            agents: self.sessions.registered(),
            voters,
            learners,
            skipped_batches: self.skipped_batches,
        }
    }

    /// Processes all inputs that arrived since the last step as one group: one proposal, one record, one sync, and at most one
    /// read index for its reads. `now_ms` is monotonic; `wall_ms` counts from 1970.
    #[must_use]
    pub fn step(&mut self, now_ms: u64, wall_ms: u64, inputs: impl IntoIterator<Item = Input>) -> Vec<Output> {
        let elapsed_ms = now_ms.saturating_sub(self.at.now_ms);
        self.at = Moment { now_ms, wall_ms };
        if let Some(leader) = &mut self.leader {
            leader.was_dropped = false;
        }
        self.on_stall(elapsed_ms);
        for input in inputs {
            self.on_input(input);
        }
        if self.has_work() {
            self.calls.push_back(Call::own(self.config.id, "clock", Command::PassTime));
        }
        self.run_until_idle();
        self.publish_state();
        self.send_assignments();
        if self.is_removed() && self.replica.may_leave() {
            self.out.push(Output::Removed);
        }
        if let Some(index) = self.compacted.take() {
            self.out.push(Output::Compacted { index });
        }
        std::mem::take(&mut self.out)
    }

    /// Whether the next step has something to do without an input: it goes on with objects that did not fit into a batch.
    #[must_use]
    pub fn has_work(&self) -> bool {
        self.leader.as_ref().is_some_and(|leader| leader.may_plan(&self.state))
    }

    /// How much of a step work in bulk should take: little while clients make small changes.
    #[must_use]
    pub fn share(&self) -> Share {
        self.leader.as_ref().map_or(Share::Whole, |leader| leader.share(self.at.now_ms))
    }

    /// Takes back the emptied outputs of a step, so that the next step does not need new memory.
    pub fn reuse(&mut self, outputs: Vec<Output>) {
        assert!(outputs.is_empty() && self.out.is_empty(), "an output would be lost or repeated");
        self.out = outputs;
    }

    fn on_input(&mut self, input: Input) {
        match input {
            Input::Tick => self.on_tick(),
            Input::ConnectionsStalled { stall_ms } => self.on_stall(stall_ms),
            Input::PeerMessages { from, event_level, messages } => {
                self.peer_message_at_ms.insert(from, self.at.now_ms);
                if self.leader_id == Some(from) {
                    self.led_at_ms = Some(self.at.now_ms);
                }
                self.note_event_level(from, event_level);
                let input = |message| ReplicaInput::Message { from, message };
                self.raft_inputs.extend(messages.into_iter().map(input));
            }
            Input::PeerHeartbeats(heartbeats) => self.on_peer_heartbeats(heartbeats),
            Input::FallbackHeartbeats(heartbeats) => self.on_fallback_heartbeats(heartbeats),
            Input::PeerUnreachable { peer } => {
                self.peer_answer_at_ms.remove(&peer);
                self.raft_inputs.push(ReplicaInput::Unreachable(peer));
            }
            Input::PeerDisconnected { peer } => {
                self.peer_answer_at_ms.remove(&peer);
                self.forget_event_level(peer);
                self.raft_inputs.push(ReplicaInput::Disconnected(peer));
            }
            Input::SnapshotReceived { from, message, bytes, decoded } => {
                self.on_snapshot(from, message, bytes, decoded)
            }
            Input::SnapshotWritten { index } => {
                self.snapshots.is_writing = false;
                self.compacted = Some(index);
                self.raft_inputs.push(ReplicaInput::SnapshotSaved { index });
            }
            Input::SnapshotSent { to, ok } => self.raft_inputs.push(ReplicaInput::SnapshotStatus { peer: to, ok }),
            Input::Call { ticket, request, sent_after } => {
                self.on_call(Call { waiter: Waiter::Call(ticket), request, sent_after });
            }
            Input::Read { ticket, stale } if stale || is_on(Mutant::StaleRead) => {
                let state = self.shared_state();
                self.out.push(Output::ReadReady { ticket, state });
            }
            Input::Read { ticket, .. } => {
                if !self.reads.add(PendingRead::Read(ticket)) {
                    self.out.push(Output::Replied { ticket, result: Err(CallError::Overloaded) });
                }
            }
            Input::TransferLeader { ticket, to } => self.on_transfer(ticket, to),
            Input::AgentOpened { session, caller } => self.on_agent_opened(session, caller),
            Input::AgentFrame { session, frame } => self.on_agent_frame(session, frame),
            Input::AgentClosed { session } => self.close(session),
        }
    }

    fn on_tick(&mut self) {
        self.raft_inputs.push(ReplicaInput::Tick);
        if self.is_removed() {
            self.raft_inputs.push(ReplicaInput::Leave);
        }
        self.reads.on_tick();
        self.write_snapshot_if_due();
        // The log grows faster than snapshots are written. The next one begins as soon as the present one is saved.
        if self.snapshots.bytes >= self.config.snapshot_bytes_of(self.object_count()) {
            self.replica.empty_applied();
        }
        self.expire_transfers();
        self.promote_learners();
        self.complete_omitted();
        self.congestion.on_tick(self.at.now_ms);
        self.heartbeats.limit(&self.state);
        let Some(leader) = &mut self.leader else { return };
        if leader.draft().is_none() {
            return;
        }
        // A step that has work passes the time at its end, and a second batch would double the share of planning.
        if leader.waits_for_time() && !leader.may_plan(&self.state) {
            self.calls.push_back(Call::own(self.config.id, "clock", Command::PassTime));
        }
        self.expire_leases(None);
    }

    fn on_call(&mut self, call: Call) {
        if self.leader.is_none() {
            self.give_up(call.waiter);
        } else if CALLS_MAX <= self.calls.len() {
            self.refuse_overload(call.waiter);
        } else {
            self.expire_lease_for(&call.request.command);
            self.calls.push_back(call);
        }
    }

    fn on_snapshot(&mut self, from: Option<u64>, message: Bytes, bytes: Bytes, decoded: Option<Box<State>>) {
        // Whether the snapshot is wanted depends on all inputs before it.
        self.run_until_idle();
        if let Some(meta) = self.replica.wanted_snapshot(from, &message) {
            let decoded = decoded.filter(|state| state.event_level <= self.config.event_level);
            let state = match decoded.map_or_else(|| decode_state(&bytes, self.config.event_level), |state| Ok(*state))
            {
                Ok(state) => state,
                Err(source) if source.needs_newer_version() => {
                    self.fail(meta.index, source);
                    return;
                }
                Err(source) => {
                    self.out.push(Output::SnapshotRefused { index: meta.index, source });
                    return;
                }
            };
            if !state.requests.can_follow(&self.state.requests) && !is_on(Mutant::RequestsForgottenOnSnapshot) {
                // The replica compares terms alone, and the leader has compacted the entries that differ.
                self.out.push(Output::Diverged { index: self.applied, is_certain: true });
                return;
            }
            assert_eq!(members::of_state(&state, &self.config), meta.members, "a snapshot's state knows its members");
            self.out.push(Output::SaveSnapshot(SnapshotBytes { index: meta.index, term: meta.term, bytes }));
            self.received_snapshot = Some((meta, state));
        }
        self.raft_inputs.push(ReplicaInput::SnapshotReceived { from, message });
        self.run_until_idle();
        self.received_snapshot = None;
    }

    /// Proposes and applies until no work is left.
    fn run_until_idle(&mut self) {
        loop {
            self.decide_calls();
            if let Some(context) = self.reads.next_read_index() {
                self.share_heartbeats();
                self.raft_inputs.push(ReplicaInput::ReadIndex(context));
            }
            if self.raft_inputs.is_empty() {
                return;
            }
            let outputs = self.replica.step_all(std::mem::take(&mut self.raft_inputs));
            self.note_answers();
            for output in outputs {
                self.on_replica(output);
            }
            for waiting in self.reads.take_ready(self.applied) {
                match waiting {
                    PendingRead::Read(ticket) => {
                        let state = self.shared_state();
                        self.out.push(Output::ReadReady { ticket, state });
                    }
                    PendingRead::Response(waiter, answer) => self.answer(waiter, answer),
                }
            }
        }
    }

    /// Decides the waiting calls, and proposes all their batches at once, in as few entries as possible.
    fn decide_calls(&mut self) {
        let mut entries = Vec::new();
        while let Some(call) = self.next_call()
            && let Some(leader) = &mut self.leader
        {
            if let Waiter::Call(ticket) = call.waiter
                && leader.may_have_forgotten(&call)
            {
                self.out.push(Output::Replied { ticket, result: Err(CallError::Expired) });
                continue;
            }
            if domain::changes_members(&call.request.command) {
                // A change of the members is proposed alone. Raft may drop one proposal and accept the next, and a
                // batch must not be decided on one that was dropped.
                entries.extend(leader.take_entry());
                if !entries.is_empty() {
                    self.calls.push_front(call);
                    break;
                }
                self.decide_change(call);
                if !self.raft_inputs.is_empty() {
                    return;
                }
                continue;
            }
            match leader.submit(call, self.at) {
                Submitted::Batch if leader.is_entry_full() => entries.extend(leader.take_entry()),
                Submitted::Batch | Submitted::Attached => {}
                Submitted::Settled(waiter, answer) => self.answer_confirmed(waiter, answer),
            }
        }
        entries.extend(self.leader.as_mut().and_then(Leader::take_entry));
        if !entries.is_empty() {
            self.raft_inputs.push(ReplicaInput::Propose(entries));
        }
    }

    /// The next call to decide, if another one can be decided now.
    fn next_call(&mut self) -> Option<Call> {
        let draft = self.leader.as_ref().filter(|leader| leader.may_decide())?.draft()?;
        if draft.event_level < EventLevel::BASE {
            return self.upgrade_call();
        }
        loop {
            let call = self.upgrade_call().or_else(|| self.calls.pop_front())?;
            if let Some(call) = self.unless_data_is_old(call) {
                return Some(call);
            }
        }
    }

    /// Answers once a quorum confirms that this server still led when it decided.
    fn answer_confirmed(&mut self, waiter: Waiter, answer: Response) {
        if waiter == Waiter::Nobody {
            return;
        }
        if is_on(Mutant::AnswerUnconfirmed) {
            self.answer(waiter, answer);
            return;
        }
        if !self.reads.add(PendingRead::Response(waiter.clone(), answer)) {
            self.refuse_overload(waiter);
        }
    }

    fn on_replica(&mut self, output: ReplicaOutput) {
        match output {
            ReplicaOutput::Send { to, message } => self.out.push(Output::Send { to, message }),
            ReplicaOutput::Persist { record, must_sync } => {
                // Committed changes are published now: they need not wait for the sync of uncommitted entries.
                self.publish_state();
                self.out.push(Output::Persist { record, must_sync });
            }
            ReplicaOutput::SendSnapshot { to, message, index } => {
                self.out.push(Output::SendSnapshot { to, message, index });
            }
            ReplicaOutput::InstallSnapshot { index, term } => self.install(index, term),
            ReplicaOutput::Committed { index, term, payload, members } => {
                self.on_committed(index, term, &payload, members.as_ref());
            }
            ReplicaOutput::Forgotten { acknowledged, last } => {
                self.out.push(Output::Forgotten { acknowledged, last });
            }
            ReplicaOutput::Diverged { index, is_certain } => {
                self.out.push(Output::Diverged { index, is_certain });
            }
            ReplicaOutput::ReadReady { ctx, index } => self.reads.confirm(ctx, index),
            ReplicaOutput::ReadDropped { ctx } => {
                for waiting in self.reads.take_dropped(ctx) {
                    match waiting {
                        PendingRead::Read(ticket) => self.give_up(Waiter::Call(ticket)),
                        PendingRead::Response(waiter, _) => self.give_up(waiter),
                    }
                }
            }
            ReplicaOutput::ProposalDropped { payloads } => {
                let Some(leader) = &mut self.leader else { return };
                for dropped in leader.withdraw(payloads.len(), &self.state) {
                    self.give_up(dropped.waiter);
                    dropped.answers.into_iter().for_each(|(waiter, _)| self.give_up(waiter));
                }
            }
            ReplicaOutput::Role { term, leader, is_leader } => self.on_role(term, leader, is_leader),
        }
    }

    fn on_role(&mut self, term: u64, leader: Option<u64>, is_leader: bool) {
        self.leader_id = leader;
        if let Some(leader) = leader.filter(|_| !is_leader) {
            self.send_heartbeats(leader, self.heartbeats.all(self.at.now_ms));
        }
        self.out.push(Output::Role { term, leader, is_leader });
        let is_same_term = is_leader && self.leader.as_ref().is_some_and(|current| current.term == term);
        if is_same_term {
            return;
        }
        if let Some(former) = self.leader.take() {
            self.lose_leadership(former);
        }
        if leader.is_some() && !is_leader {
            self.finish_transfers();
        }
        if is_leader {
            self.elected_at_ms = self.at.now_ms;
            let leases = Leases::new(self.timing(), self.at.now_ms, self.led_at_ms.take());
            let mut leader = Leader::new(term, leases, Quota::new(self.config.quota_bytes), self.at, self.config.seed);
            if is_on(Mutant::DecidesTooEarly) || is_on(Mutant::BatchAtWrongBase) {
                leader.begin(&self.state);
            }
            self.leader = Some(leader);
        }
    }

    fn lose_leadership(&mut self, former: Leader) {
        for in_flight in former.into_in_flight() {
            if is_on(Mutant::DraftKept) {
                self.shared_state = None;
                self.state.apply_batch(&in_flight.batch);
            }
            if let Waiter::Call(ticket) = in_flight.waiter {
                self.out.push(Output::Replied { ticket, result: Err(CallError::OutcomeUnknown) });
            }
            in_flight.answers.into_iter().for_each(|(waiter, _)| self.give_up(waiter));
        }
        for call in std::mem::take(&mut self.calls) {
            self.give_up(call.waiter);
        }
        // These answers may be of an old state. A follower gets a read index from the new leader, which would confirm them.
        // The replica drops the read indexes that are under way.
        for waiter in self.reads.take_queued_answers() {
            self.give_up(waiter);
        }
        for session in self.sessions.take_all() {
            self.redirect(session);
        }
        self.touched.clear();
    }

    fn on_committed(&mut self, index: u64, term: u64, payload: &Bytes, members: Option<&consensus::Members>) {
        if self.has_failed {
            return;
        }
        (self.applied, self.applied_term) = (index, term);
        self.snapshots.entries += 1;
        self.snapshots.bytes += payload.len() as u64;
        if is_on(Mutant::SnapshotMissesLast) {
            self.write_snapshot_if_due();
        }
        if payload.is_empty() {
            self.on_term_begun(term);
        } else {
            match self.leader.as_mut().and_then(|leader| leader.take_committed(term)) {
                Some(own) => {
                    let log_bytes = payload.len() / own.len().max(1);
                    own.into_iter().for_each(|own| self.apply_own(own, log_bytes));
                    if let Some(leader) = &mut self.leader {
                        leader.refresh_draft(&self.state);
                    }
                }
                None => {
                    let batches = match codec::decode_entry(payload, self.config.event_level) {
                        Ok(batches) => batches,
                        Err(source) => return self.fail(index, source),
                    };
                    let log_bytes = payload.len() / batches.len().max(1);
                    for batch in batches {
                        self.apply(batch, log_bytes);
                    }
                }
            }
        }
        if let Some(members) = members {
            assert_eq!(members::of_state(&self.state, &self.config), *members, "entry {index} changed both alike");
            self.snapshots.have_members_changed = true;
        }
        self.write_snapshot_if_due();
    }

    /// Ends this server before an entry that it cannot decode. The shell does not execute any output after this one.
    fn fail(&mut self, index: u64, source: codec::CodecError) {
        self.has_failed = true;
        self.out.push(Output::Undecodable { index, source });
    }

    fn apply_own(&mut self, own: InFlight, log_bytes: usize) {
        let revision = own.batch.revision();
        assert!(self.apply(own.batch, log_bytes), "a leader's own batch follows the state it was decided on");
        self.answer(own.waiter, Ok(crate::Reply { revision, changed: true }));
        own.answers.into_iter().for_each(|(waiter, answer)| self.answer(waiter, answer));
    }

    fn on_term_begun(&mut self, term: u64) {
        let Some(leader) = self.leader.as_mut().filter(|leader| leader.term == term) else { return };
        leader.begin(&self.state);
        if self.state.revision == Revision(0) {
            for command in self.config.first_commands.iter().rev() {
                self.calls.push_front(Call::own(self.config.id, "server", command.clone()));
            }
        }
    }

    /// Applies a batch, unless its base revision is not the revision of the state.
    fn apply(&mut self, batch: Batch, log_bytes: usize) -> bool {
        // The state before the batch tells which nodes lose a pod, the state after it which nodes get one. No copy of
        // the state is kept in between, so that it is changed in place.
        let mut touched = Touched::default();
        if self.leader.is_some() {
            touched.note(&self.state, &batch);
        }
        let pending = Pending::of(&self.state, &batch);
        self.shared_state = None;
        if !self.state.apply_batch(&batch) {
            self.skipped_batches += 1;
            return false;
        }
        if self.leader.is_some() {
            touched.note(&self.state, &batch);
            self.touched.extend(touched);
        }
        self.is_state_unpublished = true;
        if batch.events.iter().any(Event::is_of_servers) {
            self.out.push(Output::ServersChanged { servers: members::addresses(&self.state) });
        }
        let changes = pending.map(|pending| pending.into_changes(&self.state));
        if let Some(leader) = &mut self.leader {
            leader.quota.note_applied(self.state.revision, changes.as_deref());
        }
        self.out.push(Output::Changed { revision: self.state.revision, changes, log_bytes });
        self.out.push(Output::Published(Arc::new(AppliedBatch::new(batch, &self.state, log_bytes))));
        true
    }

    fn object_count(&self) -> u64 {
        let State { pods, claims, volumes, .. } = &self.state;
        (pods.len() + claims.len() + volumes.len()) as u64
    }

    fn write_snapshot_if_due(&mut self) {
        let objects = self.object_count();
        let is_due = self.snapshots.have_members_changed
            || self.config.snapshot_entries_of(objects) <= self.snapshots.entries
            || self.config.snapshot_bytes_of(objects) <= self.snapshots.bytes;
        if is_due && !self.snapshots.is_writing {
            self.snapshots = Snapshots { is_writing: true, ..Snapshots::default() };
            let (index, term) = (self.applied, self.applied_term);
            let state = self.shared_state();
            self.out.push(Output::WriteSnapshot { index, term, state });
            if is_on(Mutant::JournalCutTooEarly) {
                self.compacted = Some(index);
            }
        }
    }

    fn publish_state(&mut self) {
        if std::mem::take(&mut self.is_state_unpublished) {
            let state = self.shared_state();
            self.out.push(Output::Applied { state });
        }
    }

    /// The current state, for readers outside of this core.
    fn shared_state(&mut self) -> Arc<State> {
        Arc::clone(self.shared_state.get_or_insert_with(|| Arc::new(self.state.clone())))
    }

    fn install(&mut self, index: u64, term: u64) {
        let (meta, state) = self.received_snapshot.take().expect("invariant: only a received snapshot is installed");
        assert_eq!((meta.index, meta.term), (index, term), "the snapshot that was received is the one installed");
        (self.state, self.shared_state) = (state, None);
        (self.applied, self.applied_term) = (index, term);
        self.snapshots = Snapshots { is_writing: self.snapshots.is_writing, ..Snapshots::default() };
        self.compacted = Some(index);
        self.out.push(Output::ServersChanged { servers: members::addresses(&self.state) });
        let state = self.shared_state();
        self.out.push(Output::Restored { state });
    }

    fn answer(&mut self, waiter: Waiter, answer: Response) {
        match (waiter, answer) {
            (Waiter::Call(ticket), answer) => {
                self.out.push(Output::Replied { ticket, result: answer.map_err(CallError::Rejected) });
            }
            (Waiter::Register { session, node }, Ok(reply)) => self.finish_registration(session, &node, reply.changed),
            (Waiter::Register { session, .. }, Err(Rejection::FollowsOtherBoot { actual, .. })) => {
                self.send_to_agent(session, ToAgent::KnownIn { boot_id: actual });
            }
            (Waiter::Register { session, .. }, Err(Rejection::RollCallUnanswered { .. })) => {
                self.send_to_agent(session, ToAgent::RollCall);
            }
            (Waiter::Register { session, .. }, Err(rejection)) => {
                self.send_to_agent(session, ToAgent::Refused { reason: rejection.to_string() });
                self.close(session);
            }
            // The agent connects again, and repeats its report.
            (
                Waiter::Report { session, .. },
                Err(Rejection::IncarnationSuperseded { .. } | Rejection::ServersOutdated { .. }),
            ) => self.redirect(session),
            (Waiter::Report { session, number }, _) => self.send_to_agent(session, ToAgent::ReportAcked { number }),
            (Waiter::Heartbeat { session, sent_at_ms, heartbeat_ms }, _) => {
                let seen = self.state.seen();
                self.send_to_agent(session, ToAgent::HeartbeatAcked { sent_at_ms, seen, heartbeat_ms });
            }
            (Waiter::Nobody, _) => {}
        }
    }

    /// Ends a wait without an answer; the request had no effect.
    fn give_up(&mut self, waiter: Waiter) {
        match waiter {
            Waiter::Call(ticket) => self.out.push(Output::NotLeader { ticket, leader: self.leader_id }),
            Waiter::Register { session, .. } => self.redirect(session),
            // The agent repeats both.
            Waiter::Report { .. } | Waiter::Heartbeat { .. } | Waiter::Nobody => {}
        }
    }

    fn refuse_overload(&mut self, waiter: Waiter) {
        match waiter {
            Waiter::Call(ticket) => self.out.push(Output::Replied { ticket, result: Err(CallError::Overloaded) }),
            other => self.give_up(other),
        }
    }
}

/// Decodes the state in a snapshot.
fn decode_state(bytes: &[u8], known: EventLevel) -> Result<State, codec::CodecError> {
    let mut state = codec::decode_state(bytes, known)?;
    if is_on(Mutant::RequestsForgottenOnSnapshot) {
        state.requests = domain::Requests::default();
    }
    Ok(state)
}
