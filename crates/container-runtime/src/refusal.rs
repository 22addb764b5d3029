//! The negative result of a test of the machine, and whether it is an answer at all.

use std::io;

use rustix::io::Errno;
use thiserror::Error;

/// Errors that tell of the present state of a machine, and not of its abilities.
const PASSING: [Errno; 11] = [
    Errno::NOSPC,
    Errno::DQUOT,
    Errno::MFILE,
    Errno::NFILE,
    Errno::NOMEM,
    Errno::NOBUFS,
    Errno::AGAIN,
    Errno::IO,
    Errno::TIMEDOUT,
    Errno::CONNRESET,
    Errno::NOTCONN,
];

/// Why a test of the machine has failed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{reason}")]
pub struct Refusal {
    pub reason: String,
    /// Whether the cause may be over at the next attempt, as with a full disk or a time-out. Then the test has no result.
    pub is_passing: bool,
}

impl Refusal {
    /// Judges the message of an error. It often comes from another process, so it is only a text.
    pub fn of(reason: String) -> Self {
        let has = |errno: &Errno| {
            let text = io::Error::from(*errno).to_string();
            reason.contains(text.split(" (").next().unwrap_or(&text))
        };
        Self { is_passing: PASSING.iter().any(has), reason }
    }

    pub const fn passing(reason: String) -> Self {
        Self { reason, is_passing: true }
    }

    pub const fn lasting(reason: String) -> Self {
        Self { reason, is_passing: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lack_of_resources_passes_and_a_lack_of_rights_does_not() {
        for (reason, is_passing) in [
            ("mkfs.ext4: No space left on device while writing", true),
            ("starting the shim: Too many open files (os error 24)", true),
            ("mounting /proc: Operation not permitted (os error 1)", false),
            ("laying an overlay over /: No such device (os error 19)", false),
        ] {
            assert_eq!(Refusal::of(reason.to_owned()).is_passing, is_passing, "{reason}");
        }
    }
}
