//! Decides when an agent waits longer for a server. Short timeouts get it past a dead server quickly, but on a slow link they would
//! end every attempt before its response arrives.

/// One late attempt is the usual sign of a dead server. So many in a row suggest a slow link.
const LATE_ATTEMPTS_MIN: u32 = 2;

/// The recent attempts at one step of connecting, at any server.
#[derive(Clone, Copy, Debug, Default)]
pub struct Patience {
    late_count: u32,
}

impl Patience {
    /// Records an attempt. It is late if it has timed out, or has succeeded only slowly.
    pub const fn note(&mut self, is_late: bool) {
        self.late_count = if is_late { self.late_count.saturating_add(1) } else { 0 };
    }

    /// Whether the next attempt gets the longer timeout.
    #[must_use]
    pub const fn is_extended(self) -> bool {
        self.late_count >= LATE_ATTEMPTS_MIN
    }
}
