//! The wait of a container for the pull of its image, with the reasons and the back-off of the kubelet. The shell does the pull.

use crate::container::BACK_OFF_MS_MAX;
use crate::message::{Failure, PullSecret};
use domain::id::Name;
use domain::images::PULL_BACK_OFF;

/// The wait after the first failed pull. It doubles with each further one.
pub const PULL_BACK_OFF_MS_FIRST: u64 = 10_000;
/// How long the reason is that of the failure, before it is that of the back-off.
const FAILURE_SHOWN_MS: u64 = 2_000;

/// The pulls of one container since it last started.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pull {
    stage: Stage,
    back_off_ms: u64,
    /// Those with which the last start was tried.
    secrets: Vec<PullSecret>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    None,
    Running,
    Failed {
        shown_until_ms: u64,
    },
    BackingOff,
}

impl Pull {
    /// Whether the shell pulls, and will report the end of that.
    pub(crate) fn is_running(&self) -> bool {
        self.stage == Stage::Running
    }

    /// Whether other secrets are worth another try at once.
    pub(crate) fn is_outdated(&self, secrets: &[PullSecret]) -> bool {
        self.stage != Stage::None && self.secrets != secrets
    }

    pub(crate) fn on_start(&mut self, secrets: Vec<PullSecret>) {
        (self.stage, self.secrets) = (Stage::None, secrets);
    }

    pub(crate) const fn on_begun(&mut self) {
        self.stage = Stage::Running;
    }

    /// Returns the time of the next try.
    pub(crate) fn on_failed(&mut self, now_ms: u64) -> u64 {
        self.stage = Stage::Failed { shown_until_ms: now_ms + FAILURE_SHOWN_MS };
        self.back_off_ms = (2 * self.back_off_ms).clamp(PULL_BACK_OFF_MS_FIRST, BACK_OFF_MS_MAX);
        now_ms + self.back_off_ms
    }

    /// Turns the failure of a pull into that of its back-off, once it is time.
    pub(crate) fn advance(&mut self, now_ms: u64, failure: &mut Failure) {
        if self.next_at_ms().is_some_and(|at_ms| at_ms <= now_ms) {
            self.stage = Stage::BackingOff;
            let message = format!("{}; the next try is {} s later", failure.message, self.back_off_ms / 1_000);
            *failure = Failure { reason: Name::new(PULL_BACK_OFF), message };
        }
    }

    pub(crate) const fn next_at_ms(&self) -> Option<u64> {
        if let Stage::Failed { shown_until_ms } = self.stage { Some(shown_until_ms) } else { None }
    }
}
