//! Data that only a leader has: the draft, the batches in flight and the node leases. It is dropped when the leadership
//! ends.

use crate::io::Reply;
use crate::lease::{Leases, Moment};
use crate::level;
use crate::log_time::LogTime;
use crate::no_ops::NoOps;
use crate::quota::Quota;
use bytes::Bytes;
use codec::EntryWriter;
use domain::access::Role;
use domain::id::{Key, NodeName, Revision, ServerId};
use domain::{Batch, Command, Draft, EventLevel, ObjectKind, Outcome, Rejection, Request, Share, State};
use std::collections::VecDeque;
use std::ops::Bound;

/// How many batches may be proposed and not yet applied.
pub const IN_FLIGHT_MAX: usize = 4_096;
/// How many calls may wait to be decided.
pub const CALLS_MAX: usize = 16_384;
/// An entry takes no further batch beyond this size, so that followers can write one entry while the next is being
/// sent.
const ENTRY_BYTES_MAX: usize = 256 * 1024;

/// After this many events, the draft is replaced by a copy of the committed state, which shares its memory. Otherwise
/// the draft would in time become a second full copy.
const REFRESH_EVENTS: u64 = 8_192;
/// The events in flight have to be applied again to the new draft. So each of them postpones the refresh by this many events.
const REFRESH_DELAY_EVENTS: u64 = 16;

/// Planning takes small batches for so long after a client's change that needed none. It is longer if the change has met objects
/// that wait to be planned.
const SHARING_MS: u64 = 10;
const SHARING_AFTER_MEETING_MS: u64 = 1_000;

const ALL_SETS: (Bound<Key>, Bound<Key>) = (Bound::Unbounded, Bound::Unbounded);

/// The receiver of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Waiter {
    /// A call, identified by its ticket.
    Call(u64),
    /// The session of an agent that is registering.
    Register { session: u64, node: NodeName },
    /// An agent's report.
    Report { session: u64, number: u64 },
    /// An agent's heartbeat, and the interval that its lease was renewed for, as in the answer.
    Heartbeat { session: u64, sent_at_ms: u64, heartbeat_ms: u64 },
    /// No receiver: the server made the request itself.
    Nobody,
}

/// The result of a request.
pub(crate) type Response = Result<Reply, Rejection>;

/// A request that waits for a decision.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) waiter: Waiter,
    pub(crate) request: Request,
    /// As in [`Input::Call`](crate::Input::Call).
    pub(crate) sent_after: Option<Revision>,
}

impl Call {
    /// A request that has no id.
    pub(crate) const fn new(waiter: Waiter, request: Request) -> Self {
        Self { waiter, request, sent_after: None }
    }

    /// A request that the leader makes itself. `server` is its number.
    pub(crate) fn own(server: u64, actor: &str, command: Command) -> Self {
        let caller = Role::Server.key(&ServerId(server).name());
        let request = Request { actor: actor.into(), caller, id: None, is_plain: false, expected: None, command };
        Self::new(Waiter::Nobody, request)
    }
}

/// A batch that was decided, with the receivers of answers once it is applied.
#[derive(Clone, Debug)]
pub(crate) struct InFlight {
    pub(crate) batch: Batch,
    /// Receives the result of the batch itself.
    pub(crate) waiter: Waiter,
    /// Answers to other requests that were decided on a draft with this batch.
    pub(crate) answers: Vec<(Waiter, Response)>,
}

/// The result of deciding a request.
#[derive(Debug)]
pub(crate) enum Submitted {
    /// A batch; the next entry will contain it.
    Batch,
    /// No batch; the answer waits for the last batch in flight.
    Attached,
    /// No batch, and none in flight: the answer depends on committed state only.
    Settled(Waiter, Response),
}

/// One term of leadership.
#[derive(Debug)]
pub(crate) struct Leader {
    pub(crate) term: u64,
    /// `None` until all entries of earlier terms are applied.
    draft: Option<Draft>,
    /// Batches that are decided and not yet applied, in order.
    in_flight: VecDeque<InFlight>,
    /// The number of these batches in each proposed entry, in order.
    proposed: VecDeque<usize>,
    /// The next entry to propose, and the number of batches in it: the last ones of `in_flight`.
    next_entry: EntryWriter,
    next_count: usize,
    /// The revision at which the draft was last replaced by a copy of the committed state.
    refreshed_at: Revision,
    /// The revision after the last batch that went on with postponed objects.
    planned_until: Revision,
    /// Until this time, planning leaves room for the changes of clients.
    sharing_until_ms: u64,
    pub(crate) leases: Leases,
    pub(crate) quota: Quota,
    /// The event level at which something that an agent sent was decided without its newest fields.
    pub(crate) omitted_at: Option<EventLevel>,
    /// Whether raft has dropped a proposal in this step, as it does during a transfer of the leadership. The leader's own requests
    /// then wait for the next step: they would be made and dropped without end.
    pub(crate) was_dropped: bool,
    /// The sets that may need a migration. `None` once all were looked at.
    pub(crate) unmigrated: Option<(Bound<Key>, Bound<Key>)>,
    no_ops: NoOps,
    time: LogTime,
    /// The random number of its drafts.
    seed: u64,
}

impl Leader {
    pub(crate) fn new(term: u64, leases: Leases, quota: Quota, at: Moment, seed: u64) -> Self {
        Self {
            term,
            draft: None,
            in_flight: VecDeque::new(),
            proposed: VecDeque::new(),
            next_entry: EntryWriter::default(),
            next_count: 0,
            refreshed_at: Revision::default(),
            planned_until: Revision::default(),
            sharing_until_ms: 0,
            leases,
            quota,
            omitted_at: None,
            was_dropped: false,
            unmigrated: Some(ALL_SETS),
            no_ops: NoOps::default(),
            time: LogTime::new(at),
            seed,
        }
    }

    /// Starts to decide. `state` contains everything that was committed before this term.
    pub(crate) fn begin(&mut self, state: &State) {
        self.draft = Some(Draft::resumed(state.clone()).with_seed(self.seed));
        self.time.advance_to(state.at_ms);
        self.start_leases(state);
    }

    fn start_leases(&mut self, state: &State) {
        for (name, node) in &state.nodes {
            if node.unreachable.is_none() {
                self.leases.start(name, node.silence.is_some());
            }
        }
    }

    /// The state with all batches in flight; `None` until this leader may decide.
    pub(crate) fn draft(&self) -> Option<&State> {
        self.draft.as_ref().map(Draft::state)
    }

    /// Whether there is something to do as time passes: pods become available, and objects wait to be planned.
    pub(crate) fn waits_for_time(&self) -> bool {
        let waits = |draft: &Draft| draft.has_postponed() || draft.state().waits_for_time();
        self.draft.as_ref().is_some_and(waits)
    }

    /// Whether objects wait to be planned, and the batch before is committed. One such batch at a time leaves room for requests.
    pub(crate) fn may_plan(&self, committed: &State) -> bool {
        let has_postponed = self.draft.as_ref().is_some_and(Draft::has_postponed);
        has_postponed && self.may_decide() && self.planned_until <= committed.revision
    }

    /// How much of a batch planning may take.
    pub(crate) const fn share(&self, now_ms: u64) -> Share {
        if now_ms < self.sharing_until_ms { Share::Small } else { Share::Whole }
    }

    /// Whether another request can be decided now.
    pub(crate) fn may_decide(&self) -> bool {
        self.draft.is_some() && self.in_flight.len() < IN_FLIGHT_MAX
    }

    /// The stamp that a batch would get now, minus a time that was measured on the monotonic clock. The difference between the
    /// two stamps is then true even if a wall clock is wrong.
    pub(crate) fn stamp_before(&mut self, at: Moment, elapsed_ms: u64) -> u64 {
        self.time.at_ms(at).saturating_sub(elapsed_ms)
    }

    /// Whether another attempt of a call may have been executed, and its id forgotten.
    pub(crate) fn may_have_forgotten(&self, call: &Call) -> bool {
        let (Some(draft), Some(id), Some(sent_after)) = (self.draft(), &call.request.id, call.sent_after) else {
            return false;
        };
        draft.requests.may_have_forgotten(id, sent_after)
    }

    /// Decides a request.
    pub(crate) fn submit(&mut self, call: Call, at: Moment) -> Submitted {
        let at_ms = self.time.at_ms(at);
        let Call { waiter, request, sent_after } = call;
        let is_planning = request.command == Command::PassTime;
        if waiter != Waiter::Nobody {
            self.look_again_after(&request.command);
        }
        let known = self.known_to_all(&waiter, request);
        let share = self.share(at.now_ms);
        let draft = self.draft.as_mut().expect("invariant: asked only when it may decide");
        draft.set_share(share);
        self.quota.inform(draft);
        let outcome = known.and_then(|request| {
            // A later call with the same id may have taken effect.
            let is_in_log = || request.id.as_ref().is_some_and(|id| draft.state().requests.contains(id));
            let no_op = self.no_ops.get(&request, sent_after).filter(|_| !is_in_log());
            no_op.unwrap_or_else(|| {
                let result = match waiter {
                    Waiter::Call(_) => self.quota.submit(draft, &request, at_ms),
                    _ => draft.submit(&request, at_ms),
                };
                self.no_ops.note(&request, sent_after, &result);
                result
            })
        });
        if is_planning {
            self.planned_until = draft.state().revision;
        } else if matches!((&waiter, &outcome), (Waiter::Call(_), Ok(Outcome::Committed(batch))) if !batch.has_plans())
        {
            let sharing_ms = if draft.has_postponed() { SHARING_AFTER_MEETING_MS } else { SHARING_MS };
            self.sharing_until_ms = self.sharing_until_ms.max(at.now_ms + sharing_ms);
        }
        let answer = match outcome {
            Ok(Outcome::Committed(batch)) => {
                self.next_entry.push(&batch);
                let (needed, level) = (self.next_entry.level(), draft.state().event_level);
                assert!(needed <= level, "an event needs level {}, and some servers know only {}", needed.0, level.0);
                self.next_count += 1;
                self.in_flight.push_back(InFlight { batch, waiter, answers: Vec::new() });
                return Submitted::Batch;
            }
            Ok(Outcome::Unchanged(revision)) => Ok(Reply { revision, changed: false }),
            Ok(Outcome::Repeat(revision)) => Ok(Reply { revision, changed: true }),
            Err(rejection) => Err(rejection),
        };
        match self.in_flight.back_mut() {
            Some(last) => {
                last.answers.push((waiter, answer));
                Submitted::Attached
            }
            None => Submitted::Settled(waiter, answer),
        }
    }

    /// Notes a set that may need its migration after this command. An undo may bring back a template of an earlier release, and a
    /// write may make a set small enough. Most writes are of sets that only gRPC has written, which have nothing to migrate.
    fn look_again_after(&mut self, command: &Command) {
        let is_spelled = |key| {
            let set = self.draft().and_then(|draft| draft.sets.get(key));
            set.is_some_and(|set| !set.meta.extra().details.spelling.is_empty())
        };
        let set = match command {
            Command::UndoRollout { set, .. } => set,
            Command::ApplySet { set, .. }
            | Command::ScaleSet { set, .. }
            | Command::Put { kind: ObjectKind::StatefulSet, object: set, .. }
                if is_spelled(set) =>
            {
                set
            }
            _ => return,
        };
        let only = (Bound::Included(set.clone()), Bound::Included(set.clone()));
        self.unmigrated = Some(if self.unmigrated.is_some() { ALL_SETS } else { only });
    }

    /// The request, if every server knows what it contains. Otherwise a client's request is refused. An agent may be newer
    /// than some servers, which skip the fields that they do not know in its messages: so does the leader.
    fn known_to_all(&mut self, waiter: &Waiter, request: Request) -> Result<Request, Rejection> {
        let draft = self.draft().expect("invariant: asked only when it may decide");
        let level = draft.event_level;
        if level == EventLevel::NEWEST {
            return Ok(request);
        }
        let (_, needed) = codec::encode_with_level(&request);
        match waiter {
            Waiter::Call(_) => level::known_to_all(draft, request),
            Waiter::Register { .. } | Waiter::Report { .. } if level < needed => {
                self.omitted_at = Some(level);
                let outdated = |needed: EventLevel| Rejection::ServersOutdated { version: needed.version() };
                codec::without_fields_above(&request, level).map_err(outdated)
            }
            Waiter::Register { .. } | Waiter::Report { .. } | Waiter::Heartbeat { .. } | Waiter::Nobody => Ok(request),
        }
    }

    /// Whether the next entry is too large for another batch.
    pub(crate) fn is_entry_full(&self) -> bool {
        ENTRY_BYTES_MAX <= self.next_entry.len_bytes()
    }

    /// The next entry to propose: all batches that were decided since the last one.
    pub(crate) fn take_entry(&mut self) -> Option<Bytes> {
        let entry = self.next_entry.take()?;
        self.proposed.push_back(std::mem::take(&mut self.next_count));
        Some(entry.into())
    }

    /// The batches in the entry of `term` that was committed next. The entries of a leader's own term are committed in
    /// the order of their proposal, so the bytes need not be decoded.
    pub(crate) fn take_committed(&mut self, term: u64) -> Option<Vec<InFlight>> {
        if term != self.term {
            return None;
        }
        let count = self.proposed.pop_front()?;
        Some(self.in_flight.drain(..count).collect())
    }

    /// Replaces the draft by a copy of the committed state, if that is due. Both apply every batch separately, so each
    /// object that a batch changes is stored twice until then.
    pub(crate) fn refresh_draft(&mut self, committed: &State) {
        let Some(draft) = &mut self.draft else { return };
        let events_in_flight = draft.state().revision.0.saturating_sub(committed.revision.0);
        let interval = REFRESH_EVENTS.saturating_add(events_in_flight.saturating_mul(REFRESH_DELAY_EVENTS));
        if committed.revision.0.saturating_sub(self.refreshed_at.0) < interval {
            return;
        }
        self.refreshed_at = committed.revision;
        let mut state = committed.clone();
        if self.in_flight.iter().all(|in_flight| state.apply_batch(&in_flight.batch)) {
            draft.replace_state(state);
        }
    }

    /// Withdraws the last `count` entries, which raft did not accept, and makes a new draft without them.
    pub(crate) fn withdraw(&mut self, count: usize, committed: &State) -> Vec<InFlight> {
        let kept = self.proposed.len().checked_sub(count).expect("invariant: only what is proposed is taken back");
        assert_eq!(self.next_count, 0, "what is decided is proposed before anything is taken back");
        let dropped_count: usize = self.proposed.drain(kept..).sum();
        let dropped = self.in_flight.split_off(self.in_flight.len() - dropped_count);
        let mut state = committed.clone();
        for in_flight in &self.in_flight {
            assert!(state.apply_batch(&in_flight.batch), "batches in flight follow each other");
        }
        // Raft would drop the next proposal, too, so planning waits for a tick.
        self.planned_until = Revision(u64::MAX);
        self.was_dropped = true;
        // Some may have been decided on the dropped batches.
        self.no_ops = NoOps::default();
        self.quota.forget();
        self.unmigrated = Some(ALL_SETS);
        self.draft = Some(Draft::resumed(state).with_seed(self.seed));
        // The end of a lease may have been among the dropped batches, and is reported only once.
        self.start_leases(committed);
        dropped.into()
    }

    /// Ends the leadership. The outcome of the returned batches is not known.
    pub(crate) fn into_in_flight(self) -> VecDeque<InFlight> {
        self.in_flight
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::heartbeats::Heartbeats;
    use crate::lease::Timing;
    use crate::testing::{TestCluster, set_of};

    #[test]
    fn the_draft_is_not_refreshed_while_a_large_batch_would_be_applied_again() {
        let (mut committed, at) = (TestCluster::of(1_000).follower, Moment::default());
        assert!(REFRESH_EVENTS < committed.revision.0);
        let mut leader = Leader::new(1, Leases::new(Timing::default(), 0, None), Quota::new(u64::MAX), at, 0);
        leader.begin(&committed);
        assert!(matches!(leader.submit(Call::own(1, "test", set_of(99, 1_000)), at), Submitted::Batch));
        leader.refresh_draft(&committed);
        assert_eq!(leader.refreshed_at, Revision(0));

        leader.take_entry().unwrap();
        assert!(leader.take_committed(1).unwrap().iter().all(|own| committed.apply_batch(&own.batch)));
        assert!(!leader.draft().unwrap().pods.ptr_eq(&committed.pods));
        leader.refresh_draft(&committed);
        assert!(leader.draft().unwrap().pods.ptr_eq(&committed.pods));
    }

    #[test]
    fn the_silence_of_a_node_does_not_depend_on_any_wall_clock() {
        const HOUR_MS: u64 = 3_600_000;
        // A former leader was ahead; the own clock is put forward; it is put back.
        for (log_hours, later_hours) in [(3, 2), (2, 3), (2, 1)] {
            let start = Moment { now_ms: 0, wall_ms: 2 * HOUR_MS };
            let timing = Timing { heartbeat_ms: 1_000, silence_max_ms: 2_500 };
            let mut leader = Leader::new(1, Leases::new(timing, 0, None), Quota::new(u64::MAX), start, 0);
            leader.time.advance_to(log_hours * HOUR_MS);
            leader.leases.renew(&NodeName::new("n1"), timing, 0);
            let later = Moment { now_ms: 2_601, wall_ms: later_hours * HOUR_MS };
            let silent_ms =
                leader.leases.take_expired(timing, &Heartbeats::default(), later.now_ms, |_| 0)[0].silent_ms;
            let heard_at_ms = leader.stamp_before(later, silent_ms);
            assert_eq!(leader.time.at_ms(later) - heard_at_ms, 2_601);
        }
    }
}
