//! Reads and answers that wait until a quorum confirms that this server still leads. All that are added in one step
//! share one read index. Answers that can wait use the next read index that is needed anyway, or the next tick, when
//! the leader sends messages to its followers anyway.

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
        self.is_urgent |= !self.queued.is_empty();
    }

    /// The context of a new read index for all that wait, if one is needed now.
    pub(crate) fn next_read_index(&mut self) -> Option<u64> {
        if !std::mem::take(&mut self.is_urgent) {
            return None;
        }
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
