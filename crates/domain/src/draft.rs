//! The leader's draft: the committed state plus the leader's own batches in flight. Decides a request, then runs the
//! planners until no event follows, so that one batch contains everything that follows from one command.

use crate::command::{Command, Rejection, Request};
use crate::decide::decide;
use crate::event::{Batch, Event};
use crate::id::{ClassName, Key, Revision};
use crate::level::EventLevel;
use crate::plan::notes::Unnoted;
use crate::plan::placement::Memo;
use crate::plan::rosters::Rosters;
use crate::plan::turn::{CALL_WORK, EVENT_WORK, Planner, ROSTER_WORK, Share, TURNS, Turn};
use crate::plan::{self, Awaited, Dirty};
use crate::state::State;
use crate::workload::WorkloadKind;
use mutants::{Mutant, is_on};

/// While objects are postponed, those that wait for time are marked at most so often. Otherwise many of them would never all be
/// planned.
const TIME_STEP_MS: u64 = 200;

/// The state after all batches in flight are committed.
#[derive(Clone, Debug, Default)]
pub struct Draft {
    state: State,
    /// The events of the current batch. The allocation is kept for the next one, so that each batch needs no spare
    /// capacity.
    events: Vec<Event>,
    /// The changes of the current event that objects wait for. Empty between events; the allocation is kept.
    changes: Vec<Awaited>,
    pub(crate) dirty: Dirty,
    /// What the current batch has touched.
    unnoted: Unnoted,
    /// The objects that did not fit into earlier batches. The next `PassTime` plans them.
    postponed: Dirty,
    /// The objects that a former leader may have left unplanned. They are planned as time passes, or with the next command that
    /// concerns them.
    inherited: Dirty,
    /// Whether every pod without a node is about to be planned. Then further events need not wake all of them again, which may
    /// be many.
    are_unplaced_awake: bool,
    /// Whether the next batch is the first one of a leader.
    begins_term: bool,
    turns: [Turn; TURNS],
    /// The turn of the object that is being planned.
    turn: usize,
    pub(crate) share: Share,
    /// Whether the objects have reached their quota.
    pub(crate) is_full: bool,
    pub(crate) memo: Memo,
    rosters: Rosters,
    /// When the objects that wait for time were last marked.
    time_passed_at_ms: u64,
    /// The source of the random part in the names of new volumes.
    pub(crate) seed: u64,
}

/// The result of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The request led to this batch.
    Committed(Batch),
    /// There was nothing to change, as of this revision.
    Unchanged(Revision),
    /// The same request was applied before, and led to this revision.
    Repeat(Revision),
}

impl Draft {
    /// A draft without batches in flight.
    #[must_use]
    pub fn new(state: State) -> Self {
        Self { state, ..Self::default() }
    }

    /// The draft of a new leader. The former one may have ended before it had planned everything, so each object that may wait
    /// for a planner is planned again.
    #[must_use]
    pub fn resumed(state: State) -> Self {
        let mut inherited = Dirty::all(&state);
        inherited.sets.extend(state.sets_with_failing_pods());
        Self { state, inherited, begins_term: true, ..Self::default() }
    }

    /// The same draft with a random number, which must differ between two starts of a server.
    #[must_use]
    pub fn with_seed(self, seed: u64) -> Self {
        Self { seed, ..self }
    }

    /// Whether objects wait to be planned: the next [`PassTime`](Command::PassTime) continues with them.
    #[must_use]
    pub fn has_postponed(&self) -> bool {
        !self.postponed.is_empty() || !self.inherited.is_empty()
    }

    /// Sets how much planning the next batches take.
    pub const fn set_share(&mut self, share: Share) {
        self.share = share;
    }

    /// Sets whether the objects have reached their quota. Cron jobs then skip their times.
    pub const fn set_full(&mut self, is_full: bool) {
        self.is_full = is_full;
    }

    /// Replaces the state by an equal one that was built elsewhere: the two share their memory until one of them is
    /// changed.
    pub fn replace_state(&mut self, same: State) {
        assert_eq!(self.state.revision, same.revision, "a draft goes on where it was");
        self.state = same;
    }

    /// The state after all batches in flight are committed.
    #[must_use]
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// The state, and the summaries of its pods.
    pub(crate) const fn with_rosters(&mut self) -> (&State, &mut Rosters) {
        (&self.state, &mut self.rosters)
    }

    /// Whether the indexes and the summaries match the objects. Checks all objects; for tests.
    #[must_use]
    pub fn is_indexed(&self) -> bool {
        self.state.is_indexed() && self.rosters.agree_with(&self.state)
    }

    /// Decides a request, and all that follows from it. The batch is already applied to the draft.
    ///
    /// # Errors
    /// The reason for the rejection.
    pub fn submit(&mut self, request: &Request, at_ms: u64) -> Result<Outcome, Rejection> {
        if let Some(id) = &request.id
            && let Some((revision, earlier)) = self.state.requests.of_name(id)
            && !is_on(Mutant::RequestAppliedTwice)
        {
            // A client that reads the object again before it repeats a change sends another one, which has nothing left to do.
            let is_done = || decide(&self.state, request, at_ms).is_ok_and(|events| events.is_empty());
            if earlier.is_same_change(id) || is_done() {
                return Ok(Outcome::Repeat(revision));
            }
            let change = request.command.summary();
            return Err(Rejection::RequestIdReused { id: id.name().to_owned(), revision, change });
        }
        let base = self.state.revision;
        // The batches that found a cluster precede its first raise, and level 0 records no terms.
        let begins_term = self.begins_term && self.state.event_level >= EventLevel::BASE;
        let events = decide(&self.state, request, at_ms)?;
        if request.is_plain && !events.is_empty() && !request.command.is_exit() {
            self.state.requests.check_room_for_plain(self.state.at_ms.max(at_ms))?;
        }
        self.state.at_ms = self.state.at_ms.max(at_ms);
        self.record_all(events);
        let asked = self.events.len();
        if request.command == Command::PassTime {
            if self.postponed.is_empty() || self.time_passed_at_ms + TIME_STEP_MS <= at_ms {
                self.time_passed_at_ms = at_ms;
                self.dirty.pods.extend(self.state.ready_unavailable().cloned());
                self.dirty.sets.extend(self.state.sets_with_stuck_pods());
                self.dirty.workloads[WorkloadKind::Job]
                    .extend(plan::due::workloads(&self.state, WorkloadKind::Job).cloned());
                self.dirty.workloads[WorkloadKind::CronJob]
                    .extend(plan::due::workloads(&self.state, WorkloadKind::CronJob).cloned());
                self.dirty.collected.extend(plan::namespace::waiting(&self.state));
                let due = plan::due::timed(&self.state).filter(|(at_ms, _)| *at_ms <= self.state.at_ms);
                self.record_all(due.map(|(_, event)| event).collect());
            }
            self.dirty.append(&mut self.postponed);
            self.dirty.append(&mut self.inherited);
        }
        self.reconcile();
        if self.state.open_roll_call().is_some() && self.state.roll_call_obstacles().next().is_none() {
            self.record(Event::RollCallEnded { is_asserted: false });
            self.reconcile();
        }
        if self.events.is_empty() {
            return Ok(Outcome::Unchanged(base));
        }
        self.note();
        if begins_term {
            self.begins_term = false;
            self.state.note_term(base, at_ms);
        }
        if let Some(id) = &request.id {
            self.state.remember(id, request.is_plain);
        }
        let planned = u32::try_from(self.events.len() - asked).unwrap_or(u32::MAX);
        Ok(Outcome::Committed(Batch {
            base,
            at_ms,
            actor: request.actor.clone(),
            request: request.id.clone(),
            #[expect(clippy::drain_collect, reason = "the allocation is kept for the next batch")]
            events: self.events.drain(..).collect(),
            planned,
            caller: request.caller.clone(),
            begins_term,
            is_plain: request.is_plain,
        }))
    }

    /// Decides the request of a dry run. A leader ends its patience with a silent node before it decides an exit, and so does this.
    ///
    /// # Errors
    /// The reason for the rejection.
    pub fn try_out(&mut self, request: &Request, at_ms: u64) -> Result<Outcome, Rejection> {
        if let Some(node) = request.command.node_given_up().filter(|node| self.state.is_silent(node)) {
            let incarnation = self.state.nodes[&node].incarnation;
            let modified = self.state.nodes[&node].meta.modified;
            self.submit(
                &Request::new("leases", Command::NoteSilence { node, incarnation, heard_at_ms: at_ms }),
                at_ms,
            )?;
            // The hold changes the node, and must not fail a precondition that holds otherwise.
            let expected = request.expected.filter(|expected| *expected < modified);
            return self.submit(&Request { expected, ..request.clone() }, at_ms);
        }
        self.submit(request, at_ms)
    }

    /// Applies an event, and marks the objects that wait for something that it changes.
    pub(crate) fn record(&mut self, event: Event) {
        plan::note_changes(&self.state, &event, &mut self.changes);
        self.memo.note(&event);
        self.unnoted.see(&self.state, &event);
        self.count_work(EVENT_WORK);
        self.rosters.apply(&mut self.state, &event);
        for changed in self.changes.drain(..) {
            let is_room = changed == Awaited::Nodes;
            if !(is_room && self.are_unplaced_awake) {
                self.dirty.wake(&self.state, changed);
            }
            self.are_unplaced_awake |= is_room;
        }
        self.events.push(event);
    }

    pub(crate) fn record_all(&mut self, events: Vec<Event>) {
        events.into_iter().for_each(|event| self.record(event));
    }

    /// Ends a batch with its notes. No planner waits for them.
    fn note(&mut self) {
        self.rosters.update_sets(&self.state);
        for event in std::mem::take(&mut self.unnoted).into_events(&self.state, &mut self.rosters) {
            self.state.apply(&event);
            self.events.push(event);
        }
    }

    /// The events that would follow if all objects were planned again: none, unless an object waits for something that is
    /// already there. Other reasons for the same wait, and the mere passing of time, do not count. Checks all objects; for
    /// tests.
    #[must_use]
    pub fn overlooked(&self) -> Vec<Event> {
        let mut again = self.clone();
        again.rosters = Rosters::default();
        again.unnoted = Unnoted::everything();
        again.note();
        again.dirty = Dirty::all(&self.state);
        again.reconcile();
        again.events.retain(|event| !matches!(event, Event::PodUnplaced { .. }));
        again.events
    }

    /// Counts the nodes or pods that a planner has looked at.
    pub(crate) const fn count_work(&mut self, work: u64) {
        self.turns[self.turn].count(work.saturating_mul(self.share.divisor() as u64));
    }

    /// Leaves no more room in the batch for this kind of object.
    pub(crate) const fn end_turn(&mut self) {
        self.turns[self.turn].use_up();
    }

    /// Whether the batch has no more room for this kind of object. A planner that has not finished then marks its object again.
    pub(crate) const fn is_turn_over(&self) -> bool {
        self.turns[self.turn].is_over()
    }

    /// Takes the next object that is to be planned, with the number of its turn.
    fn next_object(&mut self) -> Option<(usize, Key, Planner)> {
        let mut objects = self.dirty.by_turn().into_iter().zip(&self.turns).enumerate();
        objects.find_map(|(turn, ((waiting, plan), share))| Some((turn, share.next(waiting)?, plan)))
    }

    /// Runs the planners until no event follows, or until the batch is full.
    fn reconcile(&mut self) {
        // Objects that are already postponed stay postponed, even if this request concerns them. Otherwise each request
        // would take as long as a whole batch may.
        self.dirty.leave_out(&mut self.postponed);
        self.turns.iter_mut().for_each(Turn::begin);
        let mut last: [Option<Key>; TURNS] = Default::default();
        while let Some((turn, key, plan)) = self.next_object() {
            self.turn = turn;
            self.are_unplaced_awake = false;
            self.count_work(CALL_WORK);
            plan(self, &key);
            let summarised = self.rosters.take_work();
            self.count_work(ROSTER_WORK * summarised);
            last[turn] = Some(key);
        }
        for ((waiting, _), (turn, last)) in self.dirty.by_turn().into_iter().zip(self.turns.iter_mut().zip(last)) {
            turn.end(last, waiting.is_empty());
        }
        self.postponed.append(&mut self.dirty);
    }
}

/// The name of an object for messages, with its namespace unless that is the default one.
pub(crate) fn display_name(key: &Key) -> String {
    if key.namespace.as_str() == "default" { key.name.to_string() } else { key.to_string() }
}

/// The class that a claim requests, or the default class; `None` if it does not exist.
pub(crate) fn class_of<'a>(
    state: &'a State,
    class: Option<&ClassName>,
) -> Option<(&'a ClassName, &'a crate::object::Class)> {
    match class {
        Some(name) => state.classes.get_key_value(name).map(|(name, class)| (name, &**class)),
        // As in Kubernetes, the newest of several default classes counts, so a user's own one replaces the built-in one.
        None => {
            let defaults = state.classes.iter().filter(|(_, class)| class.spec.is_default);
            defaults.max_by_key(|(_, class)| class.meta.uid).map(|(name, class)| (name, &**class))
        }
    }
}

/// The name of the class that a new claim gets: the requested one, or the default class if there is one.
pub(crate) fn class_or_default(state: &State, class: Option<&ClassName>) -> Option<ClassName> {
    class.cloned().or_else(|| class_of(state, None).map(|(name, _)| name.clone()))
}
