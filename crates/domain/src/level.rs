//! Event levels: which kinds of events, and which of their fields, a program knows. Servers of several versions run side by
//! side during an upgrade, so an event is written only once all of them know it.

use crate::command::Rejection;
use crate::id::Uid;
use crate::state::State;
use crate::status::NOTED_SINCE;

/// For each level, the first version of the program that knows its events; the index is the level. A released level gets no more
/// events and fields. `codec::records` marks those that need a level above 0.
const VERSIONS: [&str; 7] = ["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0"];

/// A number for the events and fields that a program knows: those of this level, and of all lower ones.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct EventLevel(pub u32);

impl EventLevel {
    /// The lowest level at which a leader decides, and that a server must know. Stored data may have a lower one: it is read, and
    /// the first leader raises it.
    pub const BASE: Self = Self(5);
    /// The highest level that this program knows.
    pub const NEWEST: Self = Self(VERSIONS.len() as u32 - 1);

    /// The first version of the program that knows this level. No level of this program is higher than [`Self::NEWEST`].
    #[must_use]
    pub fn version(self) -> &'static str {
        VERSIONS[self.0.min(Self::NEWEST.0) as usize]
    }
}

/// Why a server or an agent of this version is refused, with the way to upgrade; `None` if it knows [`EventLevel::BASE`].
#[must_use]
pub fn refusal_of_version(process: &str, version: &str) -> Option<String> {
    VERSIONS[..EventLevel::BASE.0 as usize].contains(&version).then(|| {
        format!(
            "{process} has version {version}, and this cluster needs {} or later: stop all servers and agents, replace the \
             program, and start them again",
            EventLevel::BASE.version()
        )
    })
}

impl State {
    /// Whether the object with this uid was stored below event level 2.
    #[must_use]
    pub fn is_before_level_two(&self, uid: Uid) -> bool {
        self.event_level < NOTED_SINCE || uid.0 < self.level_two_since.0
    }

    /// Refuses a request that needs this level while the state has a lower one.
    ///
    /// # Errors
    /// If the level is higher than that of the state.
    pub fn check_level(&self, needed: EventLevel) -> Result<(), Rejection> {
        let version = needed.max(EventLevel::BASE).version();
        if needed <= self.event_level { Ok(()) } else { Err(Rejection::ServersOutdated { version }) }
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
