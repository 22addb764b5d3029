//! The rules of the lookout. While the responses of the leader are late, it sends fallback heartbeats to all servers, and asks each
//! whether it leads. The core only postpones it, so it also starts while the core waits for the disk.

use crate::backoff::Backoff;
use domain::agent::answer_ms_max;

/// The longest first pause before the lookout connects to a server again.
const RECONNECT_MS_FIRST: u64 = 250;

/// When the lookout runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LookoutPlan {
    /// It runs from this time on, until another plan has a later one.
    pub from_ms: u64,
    /// The time between two heartbeats.
    pub heartbeat_ms: u64,
}

impl LookoutPlan {
    /// The plan of an agent that should send a heartbeat at this time.
    pub(crate) const fn expecting(heartbeat_at_ms: u64, heartbeat_ms: u64) -> Self {
        Self { from_ms: heartbeat_at_ms + answer_ms_max(heartbeat_ms), heartbeat_ms }
    }

    /// Handles the response to a heartbeat. A late one does not stop the lookout: beside a slow leader, it would connect to all
    /// servers anew for each heartbeat.
    pub(crate) const fn on_response(&mut self, now_ms: u64, sent_at_ms: u64, heartbeat_ms: u64) {
        self.heartbeat_ms = heartbeat_ms;
        if now_ms.saturating_sub(sent_at_ms) <= answer_ms_max(heartbeat_ms) {
            *self = Self::expecting(sent_at_ms + heartbeat_ms, heartbeat_ms);
        }
    }

    /// The pauses between the attempts to connect to one server.
    #[must_use]
    pub const fn backoff(self) -> Backoff {
        Backoff::new(RECONNECT_MS_FIRST, 2 * answer_ms_max(self.heartbeat_ms))
    }
}

/// The highest term that a server has named. A leader whose disk stalls claims to lead even after it was replaced.
#[derive(Clone, Copy, Debug, Default)]
pub struct NewestTerm(u64);

impl NewestTerm {
    /// Notes the term of a server, and returns whether no later one is known.
    pub fn accept(&mut self, term: u64) -> bool {
        self.0 = self.0.max(term);
        term == self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_is_ignored_after_its_successor_has_answered() {
        let mut newest = NewestTerm::default();
        assert_eq!([2, 3, 2, 3].map(|term| newest.accept(term)), [true, true, false, true]);
    }
}
