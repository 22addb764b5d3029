//! Event levels: which kinds of events, and which of their fields, a program knows. Servers of several versions run side by
//! side during an upgrade, so an event is written only once all of them know it.

use crate::command::Rejection;
use crate::id::Uid;
use crate::state::State;
use crate::status::NOTED_SINCE;

/// For each level, the first version of the program that knows its events; the index is the level. Level 0 is the released
/// program (`docs/reference/compatibility.md`), and a released level gets no more events and fields. `codec::records` marks
/// those that need a higher one.
const VERSIONS: [&str; 7] = ["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0"];

/// A number for the events and fields that a program knows: those of this level, and of all lower ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventLevel(pub u32);

impl EventLevel {
    /// The highest level that this program knows.
    pub const NEWEST: Self = Self(VERSIONS.len() as u32 - 1);

    /// The first version of the program that knows this level. No level of this program is higher than [`Self::NEWEST`].
    #[must_use]
    pub fn version(self) -> &'static str {
        VERSIONS[self.0.min(Self::NEWEST.0) as usize]
    }
}

impl State {
    /// Whether the object with this uid was made before all servers knew event level 2.
    #[must_use]
    pub fn is_before_level_two(&self, uid: Uid) -> bool {
        self.event_level < NOTED_SINCE || uid.0 < self.level_two_since.0
    }

    /// Refuses a request that needs this level while a server may not know it.
    ///
    /// # Errors
    /// If the level is higher than that of the state.
    pub fn check_level(&self, needed: EventLevel) -> Result<(), Rejection> {
        if needed <= self.event_level { Ok(()) } else { Err(Rejection::ServersOutdated { version: needed.version() }) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_level_belongs_to_a_version_that_is_not_there_yet() {
        let number = |version: &str| version.split('.').map(|part| part.parse().unwrap()).collect::<Vec<u32>>();
        assert!(VERSIONS.is_sorted_by_key(|version| number(version)));
        let own = env!("CARGO_PKG_VERSION");
        assert!(number(EventLevel::NEWEST.version()) <= number(own), "Cargo.toml has version {own}: raise it");
    }
}
