//! Reads and answers that wait until a quorum confirms that this server still leads. All that are added in one step, or
//! while a confirmation is under way, share the next read index. Answers that can wait use the next read index that is needed
//! anyway, or the next tick, when the leader sends messages to its followers anyway.

use crate::leader::{Response, Waiter};
use std::collections::BTreeMap;

/// How many reads may wait.
pub const READS_MAX: usize = 65_536;

/// A request that can be answered from the state once the leadership is confirmed.
#[derive(Clone, Debug)]
pub(crate) enum PendingRead {
    /// A read, identified by its ticket.
    Read(u64),
    /// An answer to a request that changed nothing, so that no entry of the log confirms it.
    Response(Waiter, Response),
}

impl PendingRead {
    /// Whether it can wait for the next tick. A heartbeat can, because it renews the lease from the time at which it
    /// was sent. Otherwise thousands of agents would each cost a round of messages to every server.
    fn can_wait(&self) -> bool {
        match self {
            Self::Response(Waiter::Heartbeat { .. }, _) => true,
            Self::Response(Waiter::Call(_) | Waiter::Register { .. } | Waiter::Report { .. } | Waiter::Nobody, _)
            | Self::Read(_) => false,
        }
    }
}

/// All requests that wait for a confirmation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reads {
    next_context: u64,
    /// Requests for the next read index.
    queued: Vec<PendingRead>,
    /// Whether any of them must not wait for the next tick.
    is_urgent: bool,
    /// Whether any of them has waited for a tick. The confirmation that is under way may be lost, so they wait no longer.
    is_overdue: bool,
    /// Requests whose read index was requested, by its context.
    requested: BTreeMap<u64, Vec<PendingRead>>,
    /// Confirmed requests, by the index that must be applied before they are answered.
    confirmed: BTreeMap<u64, Vec<PendingRead>>,
    count: usize,
}

impl Reads {
    /// Adds a request to the next read index; returns whether there was room.
    pub(crate) fn add(&mut self, waiting: PendingRead) -> bool {
        if self.count == READS_MAX {
            return false;
        }
        self.count += 1;
        self.is_urgent |= !waiting.can_wait();
        self.queued.push(waiting);
        true
    }

    /// Requests the read index for all that wait: a tick has come.
    pub(crate) fn on_tick(&mut self) {
        self.is_overdue = !self.queued.is_empty();
    }

    /// The context of a new read index for all that wait, if one is needed now.
    pub(crate) fn next_read_index(&mut self) -> Option<u64> {
        let is_due = self.is_overdue || (self.is_urgent && !self.requested.contains_key(&self.next_context));
        if !is_due {
            return None;
        }
        (self.is_urgent, self.is_overdue) = (false, false);
        self.next_context += 1;
        self.requested.insert(self.next_context, std::mem::take(&mut self.queued));
        Some(self.next_context)
    }

    /// Handles a read index: its requests can be answered once `index` is applied.
    pub(crate) fn confirm(&mut self, context: u64, index: u64) {
        let waiting = self.requested.remove(&context).unwrap_or_default();
        self.confirmed.entry(index).or_default().extend(waiting);
    }

    /// Returns the requests whose read index was dropped.
    pub(crate) fn take_dropped(&mut self, context: u64) -> Vec<PendingRead> {
        let waiting = self.requested.remove(&context).unwrap_or_default();
        self.count -= waiting.len();
        waiting
    }

    /// Drops the answers that wait for the next read index, and returns their receivers.
    pub(crate) fn take_queued_answers(&mut self) -> Vec<Waiter> {
        let mut waiters = Vec::new();
        for pending in std::mem::take(&mut self.queued) {
            match pending {
                PendingRead::Read(_) => self.queued.push(pending),
                PendingRead::Response(waiter, _) => waiters.push(waiter),
            }
        }
        self.count -= waiters.len();
        waiters
    }

    /// The requests that can be answered now that `applied` is applied.
    pub(crate) fn take_ready(&mut self, applied: u64) -> Vec<PendingRead> {
        let mut ready = Vec::new();
        while let Some(first) = self.confirmed.first_entry()
            && *first.key() <= applied
        {
            ready.extend(first.remove());
        }
        self.count -= ready.len();
        ready
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Reply;
    use domain::id::Revision;

    fn heartbeat(session: u64) -> PendingRead {
        let answer = Ok(Reply { revision: Revision(1), changed: false });
        PendingRead::Response(Waiter::Heartbeat { session, sent_at_ms: 5, heartbeat_ms: 0 }, answer)
    }

    #[test]
    fn heartbeats_request_no_read_index_before_the_next_tick() {
        let mut reads = Reads::default();
        assert!(reads.add(heartbeat(1)) && reads.add(heartbeat(2)));
        assert_eq!(reads.next_read_index(), None);
        reads.on_tick();
        let context = reads.next_read_index().expect("a tick came");
        assert_eq!(reads.next_read_index(), None, "one read index serves all of them");
        reads.confirm(context, 7);
        assert_eq!(reads.take_ready(7).len(), 2);
    }

    #[test]
    fn reads_behind_a_confirmation_share_the_next_one_and_wait_for_a_tick_at_most() {
        let ends: [fn(&mut Reads, u64); 3] = [
            |reads, context| reads.confirm(context, 7),
            |reads, context| drop(reads.take_dropped(context)),
            |reads, _| reads.on_tick(),
        ];
        for end in ends {
            let mut reads = Reads::default();
            assert!(reads.add(PendingRead::Read(1)));
            let first = reads.next_read_index().expect("nothing is under way");
            for ticket in [2, 3] {
                assert!(reads.add(PendingRead::Read(ticket)));
                assert_eq!(reads.next_read_index(), None);
            }
            end(&mut reads, first);
            assert!(matches!(reads.take_ready(7)[..], [] | [PendingRead::Read(1)]), "the others began too late for it");
            let second = reads.next_read_index().expect("the wait is over");
            reads.confirm(second, 7);
            assert!(matches!(reads.take_ready(7)[..], [PendingRead::Read(2), PendingRead::Read(3)]));
            assert!(reads.add(PendingRead::Read(4)));
            assert!(reads.next_read_index().is_some(), "a lost confirmation delays no later read");
        }
    }

    #[test]
    fn a_read_shares_its_read_index_with_waiting_heartbeats() {
        let mut reads = Reads::default();
        assert!(reads.add(heartbeat(1)) && reads.add(PendingRead::Read(9)));
        let context = reads.next_read_index().expect("a read does not wait for a tick");
        reads.confirm(context, 7);
        assert_eq!(reads.take_ready(7).len(), 2);
        reads.on_tick();
        assert_eq!(reads.next_read_index(), None, "nothing was added since");
    }
}
