//! Turns the batches of a replay into replies, a portion at a time.

use crate::registry::{PastReader, check_role};
use access::Caller;
use api::convert::events_to_wire;
use api::kinds::Verb;
use api::v1::{self, WatchChangesReply};
use domain::consequences::Consequences;
use domain::id::{Key, Revision};
use domain::{Batch, Event, ObjectKind, State};
use prost::Message as _;
use resources::changes::{self, Transition};
use server_store::past::{Past, PastError, Recent, Replay};
use std::collections::VecDeque;

/// A portion ends with the event or the change that brings it to this size. So does a reply.
const PORTION_BYTES: usize = 1 << 20;
/// It also ends after so many batches, which may all be filtered out.
const PORTION_BATCHES_MAX: usize = 4_096;

/// The events and objects that a client wants. An empty field matches everything.
#[derive(Debug)]
pub(super) struct Selection {
    pub(super) caller: Caller,
    pub(super) kinds: Vec<String>,
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) consequences: Option<Consequences>,
    pub(super) events_only: bool,
}

impl Selection {
    fn has(&self, kind: ObjectKind, key: &Key, states: [&State; 2]) -> bool {
        (self.name.is_empty() || self.name == key.name.as_str())
            && (self.namespace.is_empty() || self.namespace == key.namespace.as_str())
            && (self.kinds.is_empty() || self.kinds.iter().any(|name| name == kind.as_str()))
            && self.consequences.as_ref().is_none_or(|consequences| consequences.include(kind, key, states))
    }

    fn choose(&self, states: [&State; 2], all: impl FnOnce() -> Vec<Transition>) -> VecDeque<Transition> {
        let may_read = |one: &Transition| {
            one.resource().is_some_and(|resource| check_role(&self.caller, Verb::Watch, &resource.row).is_ok())
        };
        let all = if self.events_only { Vec::new() } else { all() };
        all.into_iter().filter(|one| self.has(one.kind, &one.key, states) && may_read(one)).collect()
    }
}

/// The position of a watch.
#[derive(Debug)]
pub(super) struct Feed {
    reader: PastReader,
    replay: Replay,
    selection: Selection,
    /// The client has everything up to this revision.
    sent: Revision,
    end: Option<Revision>,
    /// Whether the client began with a revision that it had from before. If the cluster has lost changes, it may have seen these.
    is_resumed: bool,
    /// The end of the batch that has shown such a loss.
    lost_before: Option<Revision>,
    /// The rest of the last batch.
    events: VecDeque<v1::Event>,
    transitions: VecDeque<Transition>,
}

impl Feed {
    /// If `with_objects`, it begins with the objects of the replay's state.
    pub(super) fn new(
        reader: PastReader,
        replay: Replay,
        selection: Selection,
        sent: Revision,
        end: Option<Revision>,
        with_objects: bool,
    ) -> Self {
        let state = replay.state();
        let first = || if with_objects { changes::of_state(reader.definitions(), state) } else { Vec::new() };
        let transitions = selection.choose([state; 2], first);
        let is_resumed = !with_objects && sent != Revision(0) && selection.consequences.is_none();
        let sent = if transitions.is_empty() { sent } else { Revision(0) };
        Self {
            reader,
            replay,
            selection,
            sent,
            end,
            is_resumed,
            lost_before: None,
            events: VecDeque::new(),
            transitions,
        }
    }

    /// The revision up to which the log is read.
    pub(super) const fn revision(&self) -> Revision {
        self.replay.state().revision
    }

    /// Whether the next portion needs a new batch.
    pub(super) fn needs_batch(&self) -> bool {
        self.is_between_batches() && self.lost_before.is_none()
    }

    fn is_between_batches(&self) -> bool {
        self.events.is_empty() && self.transitions.is_empty()
    }

    pub(super) fn is_over(&self) -> bool {
        // A watch of a request has to come to its batch again, also if the client has it.
        let reached = if self.lacks_request() { self.revision() } else { self.revision().max(self.sent) };
        let has_end = self.lost_before.is_none() && self.end.is_some_and(|end| end <= reached);
        self.is_between_batches()
            && (has_end || self.selection.consequences.as_ref().is_some_and(Consequences::is_over))
    }

    /// Whether the client has asked for a request whose batch has not come.
    pub(super) fn lacks_request(&self) -> bool {
        self.selection.consequences.as_ref().is_some_and(Consequences::is_awaited)
    }

    /// A reply that only says how far the client is.
    pub(super) fn bookmark(&self) -> WatchChangesReply {
        let (revision, at_ms) = (self.sent.0, self.replay.state().at_ms);
        WatchChangesReply { revision, at_ms, has_more: !self.is_between_batches(), ..WatchChangesReply::default() }
    }

    /// The next portion. It is empty if the client wants nothing of its batches.
    pub(super) fn next(&mut self, past: &Past, recent: &Recent) -> Result<Vec<WatchChangesReply>, PastError> {
        let (mut replies, mut bytes) = (Vec::new(), 0);
        for _ in 0..PORTION_BATCHES_MAX {
            if let Some(next) = self.lost_before {
                return if replies.is_empty() { Err(PastError::Lost { next }) } else { Ok(replies) };
            }
            if PORTION_BYTES <= bytes || self.is_over() {
                break;
            }
            if self.is_between_batches() {
                let before = self.replay.state().clone();
                match past.step(&mut self.replay, recent) {
                    Ok(Some(batch)) => self.enter(&batch, &before),
                    Ok(None) => break,
                    // The client first gets the batches that there are. The next portion then fails.
                    Err(PastError::Compacted { .. }) if !replies.is_empty() && self.revision() == before.revision => {
                        break;
                    }
                    Err(error) => return Err(error),
                }
            }
            let is_wanted = !self.is_between_batches();
            let reply = self.take_reply();
            if is_wanted {
                bytes += reply.encoded_len();
                replies.push(reply);
            }
        }
        self.replay.share(&recent.state);
        Ok(replies)
    }

    /// Takes the events and the changes of the batch that was just applied.
    fn enter(&mut self, batch: &Batch, before: &State) {
        let states @ [_, after] = [before, self.replay.state()];
        if let Some(consequences) = &mut self.selection.consequences {
            consequences.enter(batch, states);
        }
        if after.revision <= self.sent || self.lacks_request() {
            return;
        }
        if self.is_resumed && batch.events.iter().any(|event| matches!(event, Event::RollCallBegan { .. })) {
            self.lost_before = Some(after.revision);
            return;
        }
        let is_wanted = |revision: Revision, event: &Event, _: &str| {
            let (kind, key) = event.object();
            self.sent < revision && self.selection.has(kind, &key, states)
        };
        self.events = events_to_wire(&after.cluster, batch, &domain::subjects(after, batch), is_wanted).into();
        self.transitions =
            self.selection.choose(states, || changes::of_batch(self.reader.definitions(), batch, states));
    }

    /// Takes as much of the last batch as fits into a reply.
    fn take_reply(&mut self) -> WatchChangesReply {
        let (mut events, mut changes, mut bytes) = (Vec::new(), Vec::new(), 0);
        while bytes < PORTION_BYTES {
            if let Some(event) = self.events.pop_front() {
                bytes += event.encoded_len();
                events.push(event);
            } else if let Some(transition) = self.transitions.pop_front() {
                changes.extend(transition.changes().into_iter().inspect(|change| bytes += change.encoded_len()));
            } else {
                break;
            }
        }
        // The batch of a request may be an earlier one, which only another server has.
        if self.needs_batch() && !self.lacks_request() {
            self.sent = self.sent.max(self.revision());
        }
        WatchChangesReply { events, changes, ..self.bookmark() }
    }
}
